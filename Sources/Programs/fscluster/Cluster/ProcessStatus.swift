import FoundationEssentials

/// The first fields of `/proc/PID/stat`.
struct ProcessStatus {
  /// False for a zombie.
  let isAlive: Bool
  let parent: Int32

  /// Returns nil if the process does not exist or is not visible to this user.
  init?(of pid: Int32) {
    // The fields follow the program's name, which is in parentheses and can have any bytes.
    guard let bytes = FileManager.default.contents(atPath: "/proc/\(pid)/stat"),
      let nameEnd = bytes.lastIndex(of: UInt8(ascii: ")"))
    else { return nil }
    let fields = String(decoding: bytes[nameEnd...].dropFirst(), as: UTF8.self).split(separator: " ")
    guard fields.count > 1, let parent = Int32(fields[1]) else { return nil }
    isAlive = fields[0] != "Z" && fields[0] != "X"
    self.parent = parent
  }
}
