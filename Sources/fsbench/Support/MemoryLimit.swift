import Foundation

/// The control group (v1 or v2) memory limit of this process, which includes the page cache.
enum MemoryLimit {
  /// Returns the limit in bytes, or nil if there is none.
  static func current() -> Int? {
    let groups = (try? String(contentsOfFile: "/proc/self/cgroup", encoding: .utf8)) ?? ""
    let limits = files(groups).compactMap { limit((try? String(contentsOfFile: $0, encoding: .utf8)) ?? "") }
    return limits.min()
  }

  /// Returns the limit files of the process's control groups and their ancestors.
  static func files(_ groups: String) -> [String] {
    groups.split(separator: "\n").flatMap { line in
      let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false).map(String.init)
      guard fields.count == 3 else { return [String]() }
      if fields[1].isEmpty { return ancestors(fields[2]).map { "/sys/fs/cgroup\($0)/memory.max" } }
      guard fields[1].split(separator: ",").contains("memory") else { return [] }
      return ancestors(fields[2]).map { "/sys/fs/cgroup/memory\($0)/memory.limit_in_bytes" }
    }
  }

  /// Returns a path and its ancestors: `/a/b`, `/a` and the root, whose path is empty.
  private static func ancestors(_ path: String) -> [String] {
    var names = path.split(separator: "/")
    var paths: [String] = []
    while !names.isEmpty {
      paths.append("/" + names.joined(separator: "/"))
      names.removeLast()
    }
    return paths + [""]
  }

  /// Parses a limit. `max` and implausibly large numbers mean no limit.
  static func limit(_ text: String) -> Int? {
    guard let bytes = Int(text.filter { !$0.isWhitespace }), bytes < 1 << 60 else { return nil }
    return bytes
  }
}
