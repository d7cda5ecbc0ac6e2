import FSEncoding
import FSSchema

/// Checks a shard's state entry by entry, in key order, without a store or a node. It classifies and validates each
/// entry, and computes the sums that the shard's totals must equal. `fscluster verify` and `fscluster dump` use it.
/// Invalid data never traps; the caller reports it.
package struct StateAudit {
  package enum Entry: Equatable {
    /// A row of a table that exists.
    case row(TableID)
    /// A valid entry that is not a row: an old row version, a tombstone, an idempotency record, a part of a batch,
    /// an entry of a transaction or of the change index, or a table's definition.
    case history
    /// An invalid entry, with a description of the problem.
    case wrong(String)
  }

  /// The catalog built from the system rows seen so far. They sort before the rows of all other tables.
  package private(set) var catalog: Catalog
  package private(set) var stateHash: UInt64 = 0
  /// The number of rows in all tables, including system tables and dropped tables.
  package private(set) var rows: UInt64 = 0
  /// The number of old row versions.
  package private(set) var retainedVersions: UInt64 = 0
  /// The entries for idempotency keys and staged batches.
  package private(set) var idempotency: (entries: UInt64, bytes: UInt64) = (0, 0)
  package private(set) var transactions = TransactionTotals()
  /// The entries that define or close a table.
  package private(set) var tableEntries: UInt32 = 0
  /// The size of the change index.
  package private(set) var changeBytes: UInt64 = 0
  /// The tables that those entries define. They sort before all rows. Never iterated.
  private var defined: [TableID: Table] = [:]
  private var lastTable: Table?

  /// Creates an audit. Pass the `catalog` of a user shard; the system shard's catalog is built from its rows.
  package init(_ catalog: Catalog = Catalog()) { self.catalog = catalog }

  package mutating func take(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) -> Entry {
    stateHash &+= entryHash(key: key, value: value)
    guard let kind = key.first else { return .wrong("an entry without a key") }
    if kind == StateKey.rowKind { return row(key, value) }
    if kind == TableKey.kind {
      guard let entry = TableEntry(key, value) else { return .wrong("an invalid table definition") }
      if case .definition(let description, _) = entry { defined[description.id] = makeTable(description) }
      tableEntries += 1
      return .history
    }
    if ChangeKey.isEntry(key, value) {
      changeBytes += UInt64(key.count + value.count)
      return .history
    }
    if IdempotencyRecord.isEntry(key, value) {
      idempotency = (idempotency.entries + 1, idempotency.bytes + UInt64(key.count + value.count))
      return .history
    }
    if TransactionKey.isEntry(key, value) {
      transactions.count(key: key, valueBytes: value.count)
      return .history
    }
    if kind == HistoryKey.retainedKind { retainedVersions += 1 }
    return isHistory(kind, key, value) ? .history : .wrong("a malformed entry or an unknown entry kind")
  }

  /// Compares the computed sums with the totals saved with the applied index, and describes each difference.
  package func differences(from totals: ShardTotals) -> [String] {
    var found: [String] = []
    if rows != totals.rows { found.append("\(rows) rows, not \(totals.rows)") }
    if retainedVersions != totals.history.records {
      found.append("\(retainedVersions) older versions, not \(totals.history.records)")
    }
    if idempotency.bytes != totals.idempotency.bytes {
      found.append("\(idempotency.bytes) bytes for idempotency keys, not \(totals.idempotency.bytes)")
    }
    if transactions != totals.transactions {
      found.append("\(transactions.bytes) bytes for transactions, not \(totals.transactions.bytes)")
    }
    if tableEntries != totals.tables.entries {
      found.append("\(tableEntries) table definitions, not \(totals.tables.entries)")
    }
    if changeBytes != totals.changes.bytes {
      found.append("\(changeBytes) bytes of changes, not \(totals.changes.bytes)")
    }
    if stateHash != totals.stateHash {
      found.append("state hash \(String(stateHash, radix: 16)), not \(String(totals.stateHash, radix: 16))")
    }
    return found
  }

  /// Appends the row as one JSON object. `take` must have classified the entry as a row of this table.
  package func appendJSON(
    _ table: Table, key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, to out: inout [UInt8]
  ) {
    table.appendJSON(
      key: key.rest(StateKey.rowPrefixBytes), row: StoredValue.row(value), columns: nil, to: &out)
  }

  // MARK: Rows

  private mutating func row(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Entry {
    rows += 1
    guard key.count >= StateKey.rowPrefixBytes, StoredValue.hasHeader(value) else {
      return .wrong("a truncated row")
    }
    let id = TableID(key.bigEndian(1, as: UInt32.self))
    guard let table = defined[id] ?? catalog.table(id) else {
      return .wrong("a row of a table that does not exist (\(id.rawValue))")
    }
    guard table.isValidKey(key.rest(StateKey.rowPrefixBytes)), RowView(StoredValue.row(value), table).isValid() else {
      return .wrong("an invalid row in table \(table.name)")
    }
    if let wrong = learn(table, key, value) { return .wrong(wrong) }
    return .row(id)
  }

  /// Validates a system table row and updates the catalog. Returns a description of the problem if the row is invalid.
  private mutating func learn(
    _ table: Table, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer
  ) -> String? {
    guard table.id.isSystem else { return nil }
    let (key, row) = (table.values(key: key.rest(StateKey.rowPrefixBytes)), table.values(row: StoredValue.row(value)))
    switch table.id {
    case SystemTables.tables.id: return learnTable(row)
    case SystemTables.nodes.id: return NodeRecord(key: key, row: row) == nil ? "an invalid node record" : nil
    case SystemTables.snapshots.id:
      return SnapshotPin(key: key, row: row) == nil ? "an invalid snapshot pin" : nil
    case SystemTables.shards.id:
      guard let record = ShardRecord(key: key, row: row) else { return "an invalid shard record" }
      catalog.set(record)
      return nil
    case SystemTables.jobs.id: return Job(key: key, row: row) == nil ? "an invalid job record" : nil
    case SystemTables.joins.id: return JoinRecord(key: key, row: row) == nil ? "an invalid join record" : nil
    case SystemTables.link.id: return LinkRecord(row: row) == nil ? "an invalid link record" : nil
    case SystemTables.subscriptions.id: return Subscription(key: key, row: row) == nil ? "an invalid subscription" : nil
    default: return nil
    }
  }

  /// Consecutive tables usually have the same columns, and then share their layout.
  private mutating func makeTable(_ description: TableDescription) -> Table {
    let table = Table(description, like: lastTable)
    lastTable = table
    return table
  }

  private mutating func learnTable(_ row: [Value]) -> String? {
    guard row.count == 10, case .bytes(let definition) = row[3] else { return "a table without a definition" }
    do throws(DecodeError) {
      let table = makeTable(
        try decode(definition) { (reader) throws(DecodeError) in try TableDescription(from: &reader) })
      guard let placement = InitialPlacement(table: table.id, columns: row[4...]) else {
        return "a table with an invalid initial placement"
      }
      guard catalog.table(table.id) == nil,
        placement.droppedAt != nil || placement.state == .pending || catalog.table(named: table.name) == nil,
        !table.id.isSystem
      else { return "a table with a duplicate name or id" }
      catalog.add(table, placement)
      return nil
    } catch { return "an invalid table definition: \(error.message)" }
  }

  // MARK: History

  private func isHistory(_ kind: UInt8, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
    switch kind {
    case HistoryKey.retainedKind: key.count == 11 && StoredValue.hasHeader(value)
    case HistoryKey.deletedKind: key.count >= 8 + StateKey.rowPrefixBytes && (value.count == 2 || value.count == 10)
    case HistoryKey.deletionKind:
      key.count == 11 && value.count >= StateKey.rowPrefixBytes && value.count <= StateKey.bytesMax + 8
        && (value[0] == StateKey.rowKind || value[0] == HistoryKey.deletedKind && value.count >= 13)
    case HistoryKey.chunkKind: key.count == 9 && HistoryChunk(value) != nil
    default: false
    }
  }
}
