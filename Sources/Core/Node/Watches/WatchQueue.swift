import DequeModule
import FSAPI
import FSPrimitives
import FSSchema

/// The watchers that wait for a feed to be opened. Those that differ only in their keys form a group, which opens one feed.
///
/// A watcher joins a group only before its feed is opened, so "the present" is never earlier than its request. Each role has a line
/// of its own, and the lines take turns.
struct WatchQueue {
  final class Group {
    fileprivate let key: Key
    let options: FeedOptions
    let scope: TableScope
    let deadline: Instant
    /// Some may have ended.
    fileprivate(set) var watchers: [Watcher] = []

    fileprivate init(_ key: Key, _ options: FeedOptions, _ scope: TableScope, deadline: Instant) {
      self.key = key
      self.options = options
      self.scope = scope
      self.deadline = deadline
    }
  }

  fileprivate struct Key: Hashable {
    let table: Name
    let scope: WatchScope
    let after: Timestamp?
    let follows: Bool
    let timeout: Nanoseconds
  }

  /// No line is empty. Never iterated.
  private var lines: [Name?: Deque<Group>] = [:]
  /// The roles that have lines, with the next to be served first.
  private var turns: Deque<Name?> = []
  /// The groups that take further watchers. Never iterated.
  private var joinable: [Key: Group] = [:]

  /// Bounds the work for the keys of one group.
  private static let groupSizeMax = 256

  var isEmpty: Bool { turns.isEmpty }

  mutating func add(
    _ watcher: Watcher, _ options: FeedOptions, in scope: TableScope, timeout: Nanoseconds, at now: Instant
  ) {
    let key = Key(
      table: Name(options.table ?? ""), scope: WatchScope(scope), after: options.after, follows: options.follows,
      timeout: timeout)
    // A snapshot reads only the keys of its watcher.
    let isAlone = options.startsWithSnapshot
    if !isAlone, let group = joinable[key], group.watchers.count < Self.groupSizeMax {
      return group.watchers.append(watcher)
    }
    let group = Group(key, options, scope, deadline: now + timeout)
    group.watchers = [watcher]
    if lines[scope.role] == nil { turns.append(scope.role) }
    lines[scope.role, default: []].append(group)
    if !isAlone { joinable[key] = group }
  }

  /// Removes and returns the oldest group that still has watchers, of the first role in turn that `isAllowed`.
  mutating func popFirst(ofRoleWhere isAllowed: (Name?) -> Bool) -> Group? {
    for _ in 0..<turns.count {
      let role = turns.removeFirst()
      let group = isAllowed(role) ? popFirst(of: role) : nil
      if lines[role]?.isEmpty == false { turns.append(role) } else { lines[role] = nil }
      if let group { return group }
    }
    return nil
  }

  private mutating func popFirst(of role: Name?) -> Group? {
    while let group = lines[role]?.popFirst() {
      if joinable[group.key] === group { joinable[group.key] = nil }
      group.watchers.removeAll { $0.output == nil }
      if !group.watchers.isEmpty { return group }
    }
    return nil
  }

  /// Removes the groups whose deadline has passed, and returns their watchers. Also drops the groups whose watchers have all ended.
  mutating func removeExpired(at now: Instant) -> [Watcher] {
    var expired: [Watcher] = []
    for role in exchange(&turns, with: []) {
      for group in lines.removeValue(forKey: role) ?? [] {
        if group.deadline > now, group.watchers.contains(where: { $0.output != nil }) {
          lines[role, default: []].append(group)
          continue
        }
        if joinable[group.key] === group { joinable[group.key] = nil }
        expired += group.watchers
      }
      if lines[role] != nil { turns.append(role) }
    }
    return expired
  }
}
