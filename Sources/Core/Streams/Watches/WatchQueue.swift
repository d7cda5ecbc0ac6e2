import FSAPI
import FSPrimitives
import FSSchema

/// The watchers that wait for a feed to be opened. Those that differ only in their keys form a group, which opens one feed.
///
/// A watcher joins a group only before its feed is opened, so "the present" is never earlier than its request.
struct WatchQueue {
  final class Group {
    fileprivate let key: Key
    let options: FeedOptions
    let scope: TableScope
    let claimant: Claimant
    let deadline: Instant
    /// Some may have ended.
    fileprivate(set) var watchers: [Watcher] = []

    fileprivate init(_ key: Key, _ options: FeedOptions, _ scope: TableScope, for claimant: Claimant, deadline: Instant)
    {
      self.key = key
      self.options = options
      self.scope = scope
      self.claimant = claimant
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

  private var groups = ClaimQueue<Group>()
  /// The groups that take further watchers. Never iterated.
  private var joinable: [Key: Group] = [:]

  /// Bounds the work for the keys of one group.
  private static let groupSizeMax = 256

  var isEmpty: Bool { groups.isEmpty }

  mutating func add(
    _ watcher: Watcher, _ options: FeedOptions, in scope: TableScope, for claimant: Claimant, timeout: Nanoseconds,
    at now: Instant
  ) {
    let key = Key(
      table: Name(options.table ?? ""), scope: WatchScope(scope), after: options.after, follows: options.follows,
      timeout: timeout)
    // A snapshot reads only the keys of its watcher.
    let isAlone = options.startsWithSnapshot
    if !isAlone, let group = joinable[key], group.watchers.count < Self.groupSizeMax {
      return group.watchers.append(watcher)
    }
    let group = Group(key, options, scope, for: claimant, deadline: now + timeout)
    group.watchers = [watcher]
    groups.append(group, for: claimant, at: now)
    if !isAlone { joinable[key] = group }
  }

  /// Removes and returns the oldest group that still has watchers, of the first claimant in turn that `isAllowed`.
  mutating func popFirst(where isAllowed: (Claimant) -> Bool) -> Group? {
    while let group = groups.popFirst(where: isAllowed)?.element {
      if joinable[group.key] === group { joinable[group.key] = nil }
      group.watchers.removeAll { $0.output == nil }
      if !group.watchers.isEmpty { return group }
    }
    return nil
  }

  /// Removes the groups whose deadline has passed, and returns their watchers. Also drops the groups whose watchers have all ended.
  mutating func removeExpired(at now: Instant) -> [Watcher] {
    let expired = groups.removeAll { $0.deadline <= now || $0.watchers.allSatisfy { $0.output == nil } }
    for group in expired where joinable[group.key] === group { joinable[group.key] = nil }
    return expired.flatMap(\.watchers)
  }
}
