import FSEncoding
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
  let range: KeyRange
  /// The maximum number of rows. Nil for all.
  let limit: Int?

  /// The memory of a listed key beyond its bytes.
  private static let keyOverheadBytes = 48
  /// The work that is counted for each column of a row (`WorkCounter`).
  private static let columnWork = 8

  /// The writer must be running. Returns the JSON of the result.
  func run(_ call: RowCall, _ permit: RowPermit, _ table: RowTable, _ writer: RowTableWriter) throws -> [UInt8] {
    let memory = MemoryReservation(call.session.memory)
    defer { memory.releaseAll() }
    let listed = try listKeys(call, permit, table, memory)
    let keys = listed.prefix(limit ?? .max)
    let triggers = table.descriptor.triggers.isEmpty ? nil : writer.interceptor
    var count: UInt64 = 0
    try triggers?.beginDeletion()
    // A trigger sees the deletions of the earlier rows.
    for part in Array(keys).chunks(ofCount: triggers == nil ? Batch.sizeMax : 1) {
      try call.node.checkInterrupt()
      let changes = try lock(Array(part), call, permit, table, writer, triggers)
      try writer.writer.apply(changes)
      try writer.context.flushWrites()
      try triggers?.recordRows(changes)
      writer.largeValues.release()
      count += UInt64(changes.count)
    }
    try triggers?.endDeletion()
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
    var rest: KeyRange? = range
    while let part = rest, !part.isEmpty, keys.count <= limit ?? .max {
      try call.node.checkInterrupt()
      let wanted = min((limit ?? .max) - keys.count, SQLLimits.batchRowsMax - 1) + 1
      let page = try storage.execute([.scan(part, limit: wanted, .ifSerializable)])[0].page
      call.node.charge(work: 4 * page.rows.count)
      for row in page.rows where try permit.violation(by: row, of: table, for: .delete, from: .snapshot) == nil {
        try memory.add(row.key.count + Self.keyOverheadBytes)
        keys.append(row.key)
      }
      rest = page.rest
    }
    return keys
  }

  /// Locks rows, and returns the deletions of those that are still to be deleted.
  private func lock(
    _ keys: [[UInt8]], _ call: RowCall, _ permit: RowPermit, _ table: RowTable, _ writer: RowTableWriter,
    _ triggers: RowInterceptor?
  ) throws -> [TableWriter.Change] {
    let writes = writer.context.writes
    let layout = writer.writer.primary
    try writes.lock(keys, .update)
    // A policy can run a statement, after which the set has forgotten its rows.
    let rows = keys.compactMap { key in writes[key].map { KeyedRow(key: key, row: $0) } }
    return try rows.compactMap { row -> TableWriter.Change? in
      call.node.charge(work: Self.columnWork * table.allPositions.count)
      if row.row.count > SQLLimits.smallValueBytes { call.node.noteValue(bytes: row.row.count) }
      guard try permit.violation(by: row, of: table, for: .delete, from: .lockedRow) == nil else { return nil }
      var change = TableWriter.Change(old: (row.key, try layout.decodeInline(key: row.key, row: row.row)), new: nil)
      change.largeValues = try ReplacedValues.of(row.row, in: layout, unchanged: [])
      if let triggers {
        guard let allowed = try triggers.intercept(deletion: writer.withLargeValues(change), of: row) else {
          return nil
        }
        change = allowed
      }
      return try writer.writer.prepare(change, checking: writer.checker, writer.largeValues)
    }
  }
}
