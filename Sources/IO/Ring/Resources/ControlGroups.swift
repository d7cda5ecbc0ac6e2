import Glibc

/// Finds the files of the process's control groups, version 1 or 2.
enum ControlGroups {
  /// The contents of /proc/self/cgroup.
  static var own: String { text(of: "/proc/self/cgroup") }

  /// Returns the directories of the groups in `groups` and of their ancestors. Inside a container, the group's own directory is
  /// often mounted as the root, so the root is always included.
  static func directories(_ groups: String, controller: String) -> [(path: String, isUnified: Bool)] {
    groups.split(separator: "\n").flatMap { line -> [(path: String, isUnified: Bool)] in
      let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
      guard fields.count == 3 else { return [] }
      if fields[1].isEmpty { return ancestors(fields[2]).map { ("/sys/fs/cgroup\($0)", true) } }
      guard fields[1].split(separator: ",").contains(controller[...]) else { return [] }
      return ancestors(fields[2]).map { ("/sys/fs/cgroup/\(controller)\($0)", false) }
    }
  }

  /// Returns a path and its ancestors: `/a/b`, `/a` and the root, whose path is empty.
  private static func ancestors(_ path: Substring) -> [String] {
    let names = path.split(separator: "/")
    return (0...names.count).reversed().map { names[..<$0].map { "/" + $0 }.joined() }
  }

  /// Returns the start of a file that does not report its size, or an empty string if it cannot be read.
  static func text(of path: String) -> String {
    guard let file = try? File(path, .read) else { return "" }
    var bytes = [UInt8](repeating: 0, count: 16 << 10)
    let count = bytes.withUnsafeMutableBytes { read(file.descriptor, $0.baseAddress, $0.count) }
    return String(decoding: bytes[..<max(0, count)], as: UTF8.self)
  }
}
