import FoundationEssentials
import Glibc

/// The C library's time zone, with the rules of the system's tzdata. A process has only one.
enum ProcessTimeZone {
  static let directory = "/usr/share/zoneinfo"

  static var isDatabaseInstalled: Bool { access(directory, F_OK) == 0 }

  /// Whether `name` is an IANA name such as `Europe/Berlin` that has a zone file. The C library takes any other name for UTC.
  static func exists(_ name: String) -> Bool {
    // Each part of an IANA name begins with a capital. That excludes `..` and the copies under `posix` and `right`.
    let parts = name.split(separator: "/", omittingEmptySubsequences: false)
    guard parts.count > 1, parts.allSatisfy({ $0.first?.isUppercase == true }) else { return false }
    return FileManager.default.contents(atPath: "\(directory)/\(name)")?.starts(with: "TZif".utf8) == true
  }

  /// Selects a zone that exists. This changes the environment, so no other thread may be running.
  static func select(_ name: String) {
    setenv("TZ", ":\(directory)/\(name)", 1)
    tzset()
  }

  /// The offset in seconds east of UTC at a time in seconds since 1970.
  static func offset(at seconds: Int) -> Int {
    var time = seconds
    var fields = tm()
    localtime_r(&time, &fields)
    return fields.tm_gmtoff
  }
}
