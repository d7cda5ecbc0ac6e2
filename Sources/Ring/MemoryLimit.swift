import Glibc

/// The memory that this process may use. Sizes are in bytes.
package struct MemoryLimit: Equatable, Sendable {
  /// The machine's physical memory.
  package var machine: UInt64
  /// The lowest limit of the process's control groups (v1 or v2) and their ancestors, or nil if there is none. It also
  /// covers the kernel's memory and the file cache.
  package var controlGroup: UInt64?

  package init(machine: UInt64, controlGroup: UInt64?) {
    self.machine = machine
    self.controlGroup = controlGroup
  }

  /// Reads the limits of this process.
  package static var current: MemoryLimit {
    let machine = UInt64(sysconf(Int32(_SC_PHYS_PAGES))) * UInt64(sysconf(Int32(_SC_PAGESIZE)))
    let limits = files(text(of: "/proc/self/cgroup")).compactMap { limit(text(of: $0)) }
    return MemoryLimit(machine: machine, controlGroup: limits.min())
  }

  /// Returns the limit files for the contents of /proc/self/cgroup. Inside a container, the group's own directory is
  /// often mounted as the root, so the root is always included.
  package static func files(_ groups: String) -> [String] {
    groups.split(separator: "\n").flatMap { line -> [String] in
      let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
      guard fields.count == 3 else { return [] }
      if fields[1].isEmpty {
        return ancestors(fields[2]).flatMap { ["/sys/fs/cgroup\($0)/memory.max", "/sys/fs/cgroup\($0)/memory.high"] }
      }
      guard fields[1].split(separator: ",").contains("memory") else { return [] }
      return ancestors(fields[2]).map { "/sys/fs/cgroup/memory\($0)/memory.limit_in_bytes" }
    }
  }

  /// Parses the contents of a limit file. `max` and implausibly large numbers mean no limit.
  package static func limit(_ text: String) -> UInt64? {
    guard let bytes = UInt64(text.filter { !$0.isWhitespace }), bytes < 1 << 60 else { return nil }
    return bytes
  }

  /// Returns a path and its ancestors: `/a/b`, `/a` and the root, whose path is empty.
  private static func ancestors(_ path: Substring) -> [String] {
    let names = path.split(separator: "/")
    return (0...names.count).reversed().map { names[..<$0].map { "/" + $0 }.joined() }
  }

  /// Returns the start of a file that does not report its size, or an empty string if it cannot be read.
  private static func text(of path: String) -> String {
    guard let file = try? File(path, .read) else { return "" }
    var bytes = [UInt8](repeating: 0, count: 16 << 10)
    let count = bytes.withUnsafeMutableBytes { read(file.descriptor, $0.baseAddress, $0.count) }
    return String(decoding: bytes[..<max(0, count)], as: UTF8.self)
  }
}
