import FSPrimitives
import FSSchema

/// An upper bound on the timestamp of the last change to each table of a shard. It validates cached results
/// (Docs/Decisions/0058). Once a cache has asked which keys of a table have changed, that table is *followed*: its changes also go
/// to the `ChangedKeyLog`.
///
/// It is only in memory. A shard starts to keep it with the first read that has a timestamp, and discards it whenever rows change
/// in bulk.
final class ChangeTimes {
  /// The bound for tables without an entry.
  private let start: Timestamp
  /// The most recent change. It overrides the table's entry in `others`.
  @exclusivity(unchecked) private var latest: (table: TableID, timestamp: Timestamp)?
  private var others = SortedMap<TableID, Timestamp>()
  /// The last change of each table that is followed.
  @exclusivity(unchecked) private var followed = SortedMap<TableID, ChangedKeyLog.Link>()
  private let log: ChangedKeyLog

  init(since start: Timestamp, log: ChangedKeyLog) {
    self.start = start
    self.log = log
  }

  /// Whether dropped tables have left so many entries that it is time to start again.
  var isOverfull: Bool { max(others.count, followed.count) > 2 * TableCapacity.storedTablesMax }

  subscript(table: TableID) -> Timestamp {
    max(start, latest.flatMap { $0.table == table ? $0.timestamp : nil } ?? others[table] ?? start)
  }

  /// Returns the state keys that commands after `timestamp` have changed in a table, once for each change. Returns nil if they are not
  /// all known, or are more than `countMax`. The table is followed from now on.
  func keys(of table: TableID, changedAfter timestamp: Timestamp, countMax: Int) -> [[UInt8]]? {
    let last = followed[table] ?? ChangedKeyLog.Link(unloggedThrough: self[table])
    if !followed.contains(table) { followed[table] = last }
    return log.keys(through: last, after: timestamp, countMax: countMax)
  }

  /// Notes the change of the row with this state key. The timestamps of successive calls must not decrease.
  func note(_ key: UnsafeRawBufferPointer, changedAt timestamp: Timestamp) {
    let table = StateKey.table(of: key)
    note(table, changedAt: timestamp)
    if !followed.isEmpty { logIfFollowed(key, of: table, at: timestamp) }
  }

  /// Notes the rows that the command `version` has staged one by one.
  func noteStagedRows(in buffers: StagingBuffers, at version: Timestamp) {
    for step in buffers.staging.steps where step.isRow {
      #if PLANTED_BUGS
        if PlantedBug.deletionKeepsCache.isPlanted, step.value == nil { continue }
      #endif
      buffers.staging.bytes.withBytes { note($0.part(step.key.lowerBound, step.key.count), changedAt: version) }
    }
  }

  /// Notes sorted changes of the command `version`, if they are rows.
  func note(_ changes: SortedChanges, at version: Timestamp) {
    guard let table = changes.table else { return }
    note(table, changedAt: version)
    if followed.contains(table) { changes.forEach { key, _ in logIfFollowed(key, of: table, at: version) } }
  }

  private func note(_ table: TableID, changedAt timestamp: Timestamp) {
    if let latest, latest.table != table { others[latest.table] = latest.timestamp }
    latest = (table, timestamp)
  }

  @inline(never) private func logIfFollowed(_ key: UnsafeRawBufferPointer, of table: TableID, at version: Timestamp) {
    guard let previous = followed[table] else { return }
    followed[table] = log.append(key, at: version, after: previous)
  }
}
