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
    let limits = files(ControlGroups.own).compactMap { limit(ControlGroups.text(of: $0)) }
    return MemoryLimit(machine: machine, controlGroup: limits.min())
  }

  /// Returns the limit files for the contents of /proc/self/cgroup.
  package static func files(_ groups: String) -> [String] {
    ControlGroups.directories(groups, controller: "memory").flatMap { path, isUnified in
      (isUnified ? ["/memory.max", "/memory.high"] : ["/memory.limit_in_bytes"]).map { path + $0 }
    }
  }

  /// Parses the contents of a limit file. `max` and implausibly large numbers mean no limit.
  package static func limit(_ text: String) -> UInt64? {
    guard let bytes = UInt64(text.filter { !$0.isWhitespace }), bytes < 1 << 60 else { return nil }
    return bytes
  }
}
