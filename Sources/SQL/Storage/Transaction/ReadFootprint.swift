import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// The rows on which a result depends, and the snapshot at which they were read.
package struct ReadExtent: Sendable {
  package let snapshot: Timestamp
  package let tables: [TableID]
  /// For each table, a range that contains all keys that were read. Nil stands for the whole tables.
  fileprivate let narrowRanges: [KeyRange]?

  package var ranges: [KeyRange] {
    narrowRanges ?? tables.map { KeyRange(lower: StateKey.rowPrefix($0), upper: StateKey.rowsEnd(of: $0)) }
  }

  /// The approximate memory, in bytes.
  package var byteCount: Int {
    let tableBytes = 32 + MemoryLayout<TableID>.stride * tables.count
    return narrowRanges?.reduce(tableBytes) { $0 + 96 + $1.lower.count + $1.upper.count } ?? tableBytes
  }
}

extension ReadExtent {
  init(whole table: TableID, at snapshot: Timestamp) {
    self.init(snapshot: snapshot, tables: [table], narrowRanges: nil)
  }
}

/// Collects what a statement reads.
package final class ReadFootprint {
  private var snapshot: Timestamp?
  /// For each stored table, in the order of their first reads.
  private var ranges: [KeyRange] = []
  /// The tables of a local snapshot. They are in one shard, so narrower ranges would not make the validation cheaper.
  private var wholeTables: [TableID]?
  /// False if the statement has done anything but read at one snapshot.
  private var isComplete = true

  package init() {}

  /// Nil unless the statement has read something, and has done nothing but read at one snapshot.
  package var extent: ReadExtent? {
    guard isComplete, let snapshot else { return nil }
    if let wholeTables { return ReadExtent(snapshot: snapshot, tables: wholeTables, narrowRanges: nil) }
    return ReadExtent(snapshot: snapshot, tables: ranges.map { StateKey.table(of: $0.lower) }, narrowRanges: ranges)
  }

  func add(_ calls: [SessionCall], at timestamp: Timestamp?) {
    for call in calls {
      guard let read = call.snapshotRanges else {
        isComplete = false
        return
      }
      for range in read { add(range, at: timestamp) }
    }
  }

  /// Notes a read at a local snapshot, which cannot read any other tables.
  func add(_ local: LocalSnapshot) {
    note(local.timestamp)
    if wholeTables == nil { wholeTables = local.tables }
  }

  func add(_ range: KeyRange, at timestamp: Timestamp?) {
    note(timestamp)
    let table = StateKey.table(of: range.lower)
    guard let position = ranges.lastIndex(where: { StateKey.table(of: $0.lower) == table }) else {
      return ranges.append(KeyRange(lower: range.lower, upper: range.upper))
    }
    if range.lower.compare(ranges[position].lower) < 0 { ranges[position].lower = range.lower }
    if range.upper.compare(ranges[position].upper) > 0 { ranges[position].upper = range.upper }
  }

  /// Notes a read that is not at the snapshot.
  func invalidate() { isComplete = false }

  private func note(_ timestamp: Timestamp?) {
    if let snapshot, snapshot != timestamp { isComplete = false }
    snapshot = timestamp
  }
}

extension SessionCall {
  /// The ranges whose rows the call returns as of the snapshot. Nil if it does anything else.
  var snapshotRanges: [KeyRange]? {
    switch self {
    case .get(let keys): keys.map { KeyRange(only: $0) }
    case .scan(let range, _, _), .listChanges(let range, _): [range]
    case .scanRanges(let ranges, _, _), .evaluate(let ranges, _, _): ranges
    default: nil
    }
  }
}
