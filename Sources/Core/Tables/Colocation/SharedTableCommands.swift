import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The commands of a shared shard. They own the entries that define and close its tables, and `TableTotals`.
///
///     define ─► serving ─► close ─► purge … purge          the table is dropped
///                  └─────► detach (`ShardSplitter`)        the table gets a shard of its own
struct SharedTableCommands {
  let area: StagingArea

  private var lockCommands: TableLockCommands { TableLockCommands(area: area) }
  private var transactions: TransactionLookup { TransactionLookup(applied: area.applied) }

  /// A purge command stops after the row that takes it beyond this many bytes.
  private static let purgedBytesMax: UInt64 = 128 << 10

  func sharedTable(_ reader: inout ByteReader) throws(PrepareFailure) -> CommandResult {
    guard area.state.isShared, let command = try? SharedTableCommand(from: &reader), reader.isAtEnd else {
      return .malformed
    }
    guard let parent = area.catalog.ownTable?.id else { return .closed }
    switch command {
    case .define(let description):
      let isChild = description.colocation?.parent == parent && description.id > parent
      return isChild ? .definitionPending(description.id) : .malformed
    case .close(let id): return try closeTable(id)
    case .purge: return try purge()
    }
  }

  /// Stages the definition of a table that the shard has never had.
  func define(_ description: TableDescription) throws(PrepareFailure) {
    try area.stageMetadata(TableKey.definition(description.id)) { $0.append(contentsOf: description.encoded()) }
    var next = area.totals.tables
    next.entries += 1
    next.lastDefined = description.id
    area.stage(contentsOf: [.defined(Table(description, like: area.catalog.tableIndex.last)), .tableTotalsSet(next)])
  }

  /// Whether a transaction has intents in the table, or depends on its keys to be resolved.
  func hasTransactions(on table: TableID) throws(PrepareFailure) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.detachIgnoresIntents.isPlanted { return false }
    #endif
    return try staging { () throws(PageMissing) in try transactions.participants().contains { $0.uses(table) } }
  }

  private func closeTable(_ id: TableID) throws(PrepareFailure) -> CommandResult {
    guard area.state.hasDefined(id) else { return .tableNotDefined }
    guard area.state.hosts(id) else { return .closed }
    guard try !hasTransactions(on: id), try lockCommands.closeTableLock(of: id) else { return .transactionsPending }
    try area.stageMetadata(TableKey.closed(id)) { _ in }
    var next = area.totals.tables
    next.entries += 1
    area.stage(contentsOf: [.closed(id), .tableTotalsSet(next)])
    return .closed
  }

  /// Removes the first rows of the oldest closed table or, if it has none, its definition. Old versions expire normally.
  private func purge() throws(PrepareFailure) -> CommandResult {
    guard let id = area.catalog.dropping.first else { return .purged }
    let prefix = StateKey.rowPrefix(id)
    var end = StateKey.rowsEnd(of: id)
    var sums = (count: UInt64(0), bytes: UInt64(0), hash: UInt64(0))
    try staging { () throws(PageMissing) in
      let cursor = try area.applied.cursor()
      var isOn = try cursor.seek(atOrAfter: prefix)
      while isOn, try StateKey.hasRowPrefix(cursor.key(), id) {
        guard sums.bytes < Self.purgedBytesMax else {
          end = Array(try cursor.key())
          return
        }
        let (key, value) = try cursor.row()
        sums = (
          sums.count + 1, sums.bytes + UInt64(key.count + value.count), sums.hash &+ entryHash(key: key, value: value)
        )
        isOn = try cursor.next()
      }
    }
    guard sums.count == 0 else {
      try area.dropRange(from: prefix, to: end, sums)
      return .purged
    }
    for key in [TableKey.definition(id), TableKey.closed(id)] {
      guard let entry = try area.entry(key) else { preconditionFailure("a closed table has both of its entries") }
      try area.remove(entry)
    }
    try TransactionEntryWriter(area: area).removeSchemaEpoch(of: id)
    var next = area.totals.tables
    next.entries -= 2
    area.stage(contentsOf: [.removed(id), .fenceSet(id, TableFence()), .tableTotalsSet(next)])
    return .purged
  }
}
