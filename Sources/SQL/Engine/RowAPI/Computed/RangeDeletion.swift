import FSEncoding
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Deletes the rows in a range of keys as one statement, like a DELETE whose condition is that range.
///
/// It lists the keys at a snapshot before it changes anything, so it never meets the rows that its own triggers insert. It then locks
/// and deletes them in key order. A row that has vanished meanwhile, that a policy hides, or that a trigger keeps is not counted.
struct RangeDeletion {
  enum Rows {
    case range(KeyRange)
    case leaves(PartitionScan)
  }

  let rows: Rows
  /// The maximum number of rows. Nil for all.
  let limit: Int?

  /// The memory of a listed key beyond its bytes.
  private static let keyOverheadBytes = 48
  /// The work that is counted for each column of a row (`WorkCounter`).
  private static let columnWork = 8

  /// Nil unless the table is partitioned.
  var scan: PartitionScan? { if case .leaves(let scan) = rows { scan } else { nil } }

  /// The writer must be running. Returns the JSON of the result.
  func run(_ call: RowCall, _ permit: RowPermit, _ table: RowTable, _ writer: RowTableWriter) throws -> [UInt8] {
    let memory = MemoryReservation(call.session.memory)
    defer { memory.releaseAll() }
    let listed = try listKeys(call, permit, table, memory)
    let keys = listed.prefix(limit ?? .max)
    let hasTriggers =
      !table.descriptor.triggers.isEmpty || scan?.leaves.contains { !$0.descriptor.triggers.isEmpty } == true
    var count: UInt64 = 0
    try writer.interceptor?.beginDeletion()
    // A trigger sees the deletions of the earlier rows.
    for part in Array(keys).chunks(ofCount: hasTriggers ? 1 : Batch.sizeMax) {
      try call.node.checkInterrupt()
      let (changes, leaves) = try lock(Array(part), call, permit, table, writer, hasTriggers: hasTriggers)
      try writer.apply(changes, by: leaves) { _ in }
      try writer.context.flushWrites()
      if hasTriggers, let change = changes.first { try (leaves.first ?? writer).interceptor?.recordRow(change) }
      writer.largeValues.release()
      count += UInt64(changes.count)
    }
    try writer.interceptor?.endDeletion()
    try writer.context.finishWrites()
    return Array(#"{"deleted":\#(count),"more":\#(listed.count > keys.count)}"#.utf8)
  }

  /// Returns the keys of the visible rows, of which at least one is beyond the limit if there are any.
  private func listKeys(_ call: RowCall, _ permit: RowPermit, _ table: RowTable, _ memory: MemoryReservation) throws
    -> [[UInt8]]
  {
    let storage = call.currentTransaction.storage
    // The snapshot must be later than the lock on the table's definition, or a rewritten table would appear empty.
    storage.beginStatement()
    var keys: [[UInt8]] = []
    func add(_ row: KeyedRow, in partition: @autoclosure () -> RowPartition?) throws {
      guard try permit.violation(by: row, of: table, in: partition(), for: .delete, from: .snapshot) == nil else {
        return
      }
      try memory.add(row.key.count + Self.keyOverheadBytes)
      keys.append(row.key)
    }
    var wanted: Int { min((limit ?? .max) - keys.count, SQLLimits.batchRowsMax - 1) + 1 }
    switch rows {
    case .range(let range):
      var rest: KeyRange? = range
      while let part = rest, !part.isEmpty, keys.count <= limit ?? .max {
        try call.node.checkInterrupt()
        let page = try storage.execute([.scan(part, limit: wanted, .ifSerializable)])[0].page
        call.node.charge(work: 4 * page.rows.count)
        for row in page.rows { try add(row, in: nil) }
        rest = page.rest
      }
    case .leaves(let scan):
      let merge = PartitionMerge(scan, rows: wanted, call)
      while keys.count <= limit ?? .max, let entry = try merge.next() {
        try add(KeyedRow(key: entry.rowKey, row: entry.stored), in: scan.routes[entry.rowKey])
      }
    }
    return keys
  }

  /// Locks rows, and returns the deletions of those that are still to be deleted, with their writers as `RowTableWriter.apply` takes them.
  private func lock(
    _ keys: [[UInt8]], _ call: RowCall, _ permit: RowPermit, _ table: RowTable, _ writer: RowTableWriter,
    hasTriggers: Bool
  ) throws -> (changes: [TableWriter.Change], leaves: [RowTableWriter]) {
    let writes = writer.context.writes
    let routes = scan?.routes
    try writes.lock(keys, .update)
    // A policy can run a statement, after which the set has forgotten its rows.
    let rows = keys.compactMap { key in writes[key].map { KeyedRow(key: key, row: $0) } }
    var changes: [TableWriter.Change] = []
    var leaves: [RowTableWriter] = []
    for row in rows {
      call.node.charge(work: Self.columnWork * table.allPositions.count)
      if row.row.count > SQLLimits.smallValueBytes { call.node.noteValue(bytes: row.row.count) }
      let partition = routes?[row.key]
      guard try permit.violation(by: row, of: table, in: partition, for: .delete, from: .lockedRow) == nil else {
        continue
      }
      let target = try writer.target(partition)
      let layout = target.writer.primary
      var change = TableWriter.Change(old: (row.key, try layout.decodeInline(key: row.key, row: row.row)), new: nil)
      change.largeValues = try ReplacedValues.of(row.row, in: layout, unchanged: [])
      if hasTriggers, let triggers = target.interceptor {
        guard let allowed = try triggers.intercept(deletion: target.withLargeValues(change), of: row) else { continue }
        change = allowed
      }
      changes.append(try target.writer.prepare(change, checking: target.checker, target.largeValues))
      if partition != nil { leaves.append(target) }
    }
    return (changes, leaves)
  }
}
