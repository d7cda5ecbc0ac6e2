import FSPrimitives
import FSSchema
import FSStore

// The life cycle of a table in a shared shard.
//
//     define ─► serving ─► close ─► purge … purge          the table is dropped
//                  └─────► detach (`ShardSplitter`)        the table gets a shard of its own

extension ShardMachine {
  /// A purge command stops after the row that takes it beyond this many bytes.
  private static let purgedBytesMax: UInt64 = 128 << 10

  func sharedTable(_ reader: inout ByteReader, _ store: Store) throws(PrepareFailure) -> CommandResult {
    guard isShared, let command = try? SharedTableCommand(from: &reader), reader.isAtEnd else { return .malformed }
    guard !isClosed else { return .closed }
    switch command {
    case .define(let description):
      let parent = catalog.allTables[0].id
      let isChild = description.colocation?.parent == parent && description.id > parent
      return isChild ? .definitionPending(description.id) : .malformed
    case .close(let id): return try closeTable(id, store)
    case .purge: return try purge(store)
    }
  }

  /// Completes a command to which `apply` replied `.definitionPending`. Throws like `apply`.
  package func define(_ command: UnsafeRawBufferPointer, store: Store) throws(PrepareFailure) {
    var reader = ByteReader(command, offset: 2)
    guard case .define(let description)? = try? SharedTableCommand(from: &reader) else {
      preconditionFailure("only a define command leaves a definition pending")
    }
    guard !hasDefined(description.id) else { return }
    try staged(store) { () throws(PrepareFailure) in
      try stageMetadata(TableKey.definition(description.id), store) { $0.append(contentsOf: description.encoded()) }
      var next = totals.tables
      (next.entries, next.lastDefined) = (next.entries + 1, description.id)
      buffers.staging.catalogChanges += [
        .defined(Table(description, like: catalog.allTables.last)), .tableTotalsSet(next),
      ]
    }
  }

  /// Whether this shared shard has or once had the table.
  package func hasDefined(_ table: TableID) -> Bool { totals.tables.lastDefined.map { table <= $0 } ?? false }

  /// Whether this is a shared shard that serves the table.
  func hosts(_ table: TableID) -> Bool { isShared && catalog.table(table)?.description.isParent == false }

  /// Whether a transaction has intents in the table, or depends on its keys to be resolved.
  func hasTransactions(on table: TableID, _ store: Store) throws(PrepareFailure) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.detachIgnoresIntents.isPlanted { return false }
    #endif
    return try staging { () throws(PageMissing) in try participants(store).contains { $0.uses(table) } }
  }

  /// Returns the entry that defines the table, if the tree has one.
  func definition(of table: TableID, _ store: Store) throws(PrepareFailure) -> Entry? {
    guard totals.tables.entries > 0, case let key = TableKey.definition(table) else { return nil }
    return try staging { () throws(PageMissing) in try store.get(shard, key).map { Entry(key: key, value: Array($0)) } }
  }

  private func closeTable(_ id: TableID, _ store: Store) throws(PrepareFailure) -> CommandResult {
    guard hasDefined(id) else { return .tableNotDefined }
    guard hosts(id) else { return .closed }
    guard try !hasTransactions(on: id, store), try closeTableLock(of: id, store) else { return .transactionsPending }
    try stageMetadata(TableKey.closed(id), store) { _ in }
    var next = totals.tables
    next.entries += 1
    buffers.staging.catalogChanges += [.closed(id), .tableTotalsSet(next)]
    return .closed
  }

  /// Removes the first rows of the oldest closed table or, if it has none, its definition. Old versions expire normally.
  private func purge(_ store: Store) throws(PrepareFailure) -> CommandResult {
    guard let id = catalog.dropping.first else { return .purged }
    let prefix = StateKey.rowPrefix(id)
    var (end, sums) = (StateKey.rowsEnd(of: id), (count: UInt64(0), bytes: UInt64(0), hash: UInt64(0)))
    try staging { () throws(PageMissing) in
      let cursor = try store.cursor(shard)
      var isOn = try cursor.seek(atOrAfter: prefix)
      while isOn, try StateKey.hasRowPrefix(cursor.key(), id) {
        guard sums.bytes < Self.purgedBytesMax else { return end = Array(try cursor.key()) }
        let (key, value) = try cursor.row()
        sums = (
          sums.count + 1, sums.bytes + UInt64(key.count + value.count), sums.hash &+ entryHash(key: key, value: value)
        )
        isOn = try cursor.next()
      }
    }
    guard sums.count == 0 else {
      try buffers.staging.dropRange(from: prefix, to: end, sums, shard: shard, store: store)
      return .purged
    }
    for key in [TableKey.definition(id), TableKey.closed(id)] {
      guard let entry = try entry(key, store) else { preconditionFailure("a closed table has both of its entries") }
      try remove(entry, store)
    }
    var next = totals.tables
    next.entries -= 2
    buffers.staging.catalogChanges += [.removed(id), .tableTotalsSet(next)]
    return .purged
  }
}
