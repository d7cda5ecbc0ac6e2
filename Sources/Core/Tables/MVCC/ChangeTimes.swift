import FSPrimitives
import FSSchema

/// An upper bound on the timestamp of the last change to each table of a shard. It validates cached results
/// (Docs/Decisions/0058).
///
/// It is only in memory. A shard starts to keep it with the first read that has a timestamp, and discards it whenever rows change
/// in bulk.
final class ChangeTimes {
  /// The bound for tables without an entry.
  private let start: Timestamp
  /// The most recent change. It overrides the table's entry in `others`.
  @exclusivity(unchecked) private var latest: (table: TableID, timestamp: Timestamp)?
  private var others = SortedMap<TableID, Timestamp>()

  init(since start: Timestamp) { self.start = start }

  /// Whether dropped tables have left so many entries that it is time to start again.
  var isOverfull: Bool { others.count > 2 * TableCapacity.storedTablesMax }

  subscript(table: TableID) -> Timestamp {
    max(start, latest.flatMap { $0.table == table ? $0.timestamp : nil } ?? others[table] ?? start)
  }

  /// The timestamps of successive calls must not decrease.
  func note(_ table: TableID, changedAt timestamp: Timestamp) {
    if let latest, latest.table != table { others[latest.table] = latest.timestamp }
    latest = (table, timestamp)
  }

  /// Notes the rows that the command `version` has staged one by one.
  func noteStagedRows(in buffers: StagingBuffers, at version: Timestamp) {
    for step in buffers.staging.steps where step.isRow {
      #if PLANTED_BUGS
        if PlantedBug.deletionKeepsCache.isPlanted, step.value == nil { continue }
      #endif
      note(TableID(buffers.staging.bytes.withBytes { $0.bigEndian(step.key.lowerBound + 1) }), changedAt: version)
    }
  }
}
