import Glibc

/// The process that listens on a local port, for "address in use" errors. It is looked up in /proc, where only root can
/// see the descriptors of other users' processes.
package struct PortHolder: Equatable, Sendable, CustomStringConvertible {
  package let process: Int32
  package let name: String

  package var description: String { "\(name) (process \(process))" }

  /// Returns nil if no process listens on the port or the process cannot be identified.
  package static func find(port: UInt16) -> PortHolder? {
    let sockets = listening(on: port, in: "/proc/net/tcp") + listening(on: port, in: "/proc/net/tcp6")
    guard !sockets.isEmpty, let names = try? FileSystem.list("/proc") else { return nil }
    for process in names.compactMap({ Int32($0) }) where holds(process, sockets) {
      let name = String(decoding: readProc("/proc/\(process)/comm"), as: UTF8.self)
      return PortHolder(process: process, name: String(name.prefix { $0 != "\n" }))
    }
    return nil
  }

  /// Returns the listening sockets as `socket:[INODE]`, the form used by links in /proc.
  private static func listening(on port: UInt16, in table: String) -> [String] {
    String(decoding: readProc(table), as: UTF8.self).split(separator: "\n").dropFirst().compactMap { line in
      let fields = line.split(separator: " ")
      // Field 1 is the local address:port in hexadecimal, field 3 the state (0A is listening) and field 9 the inode.
      guard fields.count > 9, fields[3] == "0A", let colon = fields[1].lastIndex(of: ":"),
        UInt16(fields[1][fields[1].index(after: colon)...], radix: 16) == port
      else { return nil }
      return "socket:[\(fields[9])]"
    }
  }

  private static func holds(_ process: Int32, _ sockets: [String]) -> Bool {
    let directory = "/proc/\(process)/fd"
    guard let descriptors = try? FileSystem.list(directory) else { return false }
    var target = [CChar](repeating: 0, count: 64)
    for descriptor in descriptors {
      let count = readlink("\(directory)/\(descriptor)", &target, target.count)
      guard count > 0 else { continue }
      let link = String(decoding: target[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
      if sockets.contains(link) { return true }
    }
    return false
  }

  /// Reads up to 4 MiB of a /proc file, which reports no size. Returns no bytes if the file cannot be read.
  private static func readProc(_ path: String) -> [UInt8] {
    guard let file = try? File(path, .read) else { return [] }
    let chunk = AlignedBuffer(count: 64 << 10)
    var bytes: [UInt8] = []
    while bytes.count < 4 << 20 {
      let count = Glibc.read(file.descriptor, chunk.bytes.baseAddress, chunk.bytes.count)
      guard count > 0 else { break }
      bytes.append(contentsOf: chunk.bytes[..<count])
    }
    return bytes
  }
}
