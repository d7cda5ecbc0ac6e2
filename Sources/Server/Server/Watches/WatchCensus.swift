import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema

/// The owner and the subject of a watch or a change feed, as its request has named them. It has no keys, which are row data.
struct WatchLabel: Hashable, Sendable {
  enum Kind: String { case watch, feed }

  let kind: Kind
  let user: Name
  /// Nil stands for the default database, or for the default schema.
  let database: Name?
  let schema: Name?
  /// Nil for a feed of all tables, of a bookmark or of stored tables.
  let table: Name?
  let bookmark: Name?

  init(_ kind: Kind, _ options: FeedOptions, in scope: TableScope?) {
    self.kind = kind
    user = Name(options.user)
    database = scope?.database.map { Name($0) }
    schema = scope?.schema.map { Name($0) }
    // No report shows the name of a stored table.
    table = scope == .storage ? nil : options.table.map { Name($0) }
    bookmark = options.subscription.map { Name($0) }
  }
}

/// Counts the open watches and change feeds of a lane or a node, for `GET /v1/nodes/{node}/watches`.
///
/// A lane can have 20,000 watches, so those with the same label and client address form a group. Only the `groupsMax` largest groups
/// leave a lane, and only as many are reported.
struct WatchCensus: Sendable {
  private struct Key: Hashable, Sendable {
    let label: WatchLabel
    let address: String
  }

  private struct Tally: Sendable {
    var count = 0
    /// Those that wait for their client to read.
    var blockedCount = 0
    var longestAge = Nanoseconds(0)

    mutating func add(_ other: Tally) {
      count += other.count
      blockedCount += other.blockedCount
      longestAge = max(longestAge, other.longestAge)
    }
  }

  static let groupsMax = 1_000

  private var groups: [Key: Tally] = [:]
  /// Includes the watches and feeds of the groups that were dropped.
  private var total = 0

  init() {}

  /// Counts the watches and feeds of a lane whose responses have begun. Their names have therefore been checked.
  init(of connections: ConnectionTable, at now: Instant) {
    for case let connection? in connections.slots {
      for watch in connection.watches.values where watch.isRunning {
        add(watch.label, from: connection.address, age: now - watch.openedAt, isBlocked: watch.isBlocked)
      }
      for feed in connection.feeds.values where feed.hasBegun {
        add(feed.label, from: connection.address, age: now - feed.openedAt, isBlocked: feed.next != nil)
      }
    }
    if groups.count > Self.groupsMax {
      groups = Dictionary(uniqueKeysWithValues: largestGroups.map { ($0.key, $0.value) })
    }
  }

  /// Combines the counts of a node's lanes.
  init(merging lanes: [WatchCensus]) {
    for lane in lanes {
      total += lane.total
      for (key, tally) in lane.groups { groups[key, default: Tally()].add(tally) }
    }
  }

  mutating func add(_ label: WatchLabel, from address: String, age: Nanoseconds, isBlocked: Bool) {
    total += 1
    let tally = Tally(count: 1, blockedCount: isBlocked ? 1 : 0, longestAge: age)
    groups[Key(label: label, address: address), default: Tally()].add(tally)
  }

  /// Of groups with the same size, the older one comes first.
  private var largestGroups: ArraySlice<(key: Key, value: Tally)> {
    let sorted = groups.sorted { ($0.value.count, $0.value.longestAge) > ($1.value.count, $1.value.longestAge) }
    return sorted.prefix(Self.groupsMax)
  }

  /// `{"watches":[…],"omitted":0}`, as Docs/API/Watches.md describes.
  var json: [UInt8] {
    var rows: [[UInt8]] = []
    var omitted = total
    for (key, tally) in largestGroups {
      var row = JSONObjectWriter()
      row.add("kind", key.label.kind.rawValue)
      row.add("user", key.label.user.text)
      row.add("address", key.address)
      row.add("database", key.label.database?.text)
      row.add("schema", key.label.schema?.text)
      row.add("table", key.label.table?.text)
      row.add("bookmark", key.label.bookmark?.text)
      row.add("count", UInt64(tally.count))
      row.add("blocked", UInt64(tally.blockedCount))
      row.add("age_ms", tally.longestAge.rawValue / 1_000_000)
      rows.append(row.finish())
      omitted -= tally.count
    }
    var report = JSONObjectWriter()
    report.add("watches", rows)
    report.add("omitted", UInt64(omitted))
    return report.finish()
  }
}
