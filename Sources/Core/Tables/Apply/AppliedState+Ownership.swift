import FSEncoding
import FSPrimitives
import FSSchema

// Which tables, keys and timestamps a shard serves.

extension AppliedState {
  /// Whether this is a user shard that no longer accepts commands.
  var isClosed: Bool { catalog.hasNoTables }

  func owns(_ view: OperationView) -> Bool { spanHolds(view.key) && (!isShared || catalog.hasTable(view.table)) }

  /// Whether the row with this state key belongs to this shard.
  func owns(_ key: UnsafeRawBufferPointer) -> Bool {
    hasRows(of: StateKey.table(of: key)) && spanHolds(key.rest(StateKey.rowPrefixBytes))
  }

  func owns(_ key: [UInt8]) -> Bool { key.withBytes { owns($0) } }

  /// Whether all rows of the table belong to this shard.
  func ownsWhole(_ table: TableID) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.localSnapshotAfterSplit.isPlanted { return hasRows(of: table) && !span.isFrozen }
    #endif
    return hasRows(of: table) && span.isWhole
  }

  @inline(__always) private func spanHolds(_ key: UnsafeRawBufferPointer) -> Bool { span.isWhole || span.holds(key) }

  /// Whether the table's rows are in this shard. The system shard's catalog also describes all other tables.
  private func hasRows(of id: TableID) -> Bool { id.isSystem == catalog.isSystemCatalog && catalog.hasTable(id) }

  /// Returns a table whose rows are in this shard.
  func table(_ id: TableID) -> Table? { id.isSystem == catalog.isSystemCatalog ? catalog.table(id) : nil }

  /// Returns the response to a request that this shard cannot serve, or nil if it can.
  func misrouting(of request: ShardRequest) -> ShardResponse? {
    let table = request.table
    return hasRows(of: table) && (span.isWhole || request.place.isIn(span)) ? nil : rejection(for: table)
  }

  /// Like `misrouting(of:)`, for a request that starts at this state key.
  func misrouting(ofKey key: UnsafeRawBufferPointer) -> ShardResponse? {
    owns(key) ? nil : rejection(for: StateKey.table(of: key))
  }

  private func rejection(for table: TableID) -> ShardResponse {
    isShared || catalog.hasTable(table) ? .wrongShard : .tableDropped
  }

  /// Whether a transaction may write the row at this state key, or with nil delete it.
  func isValidWrite(of row: UnsafeRawBufferPointer?, at key: UnsafeRawBufferPointer) -> Bool {
    guard !catalog.isSystemCatalog, let table = catalog.table(StateKey.table(of: key)),
      table.isValidKey(key.rest(StateKey.rowPrefixBytes))
    else { return false }
    return row.map { table.isValidRow($0) || ChangeNote.isValid($0, in: table) } ?? true
  }

  /// Whether this shared shard has or once had the table.
  func hasDefined(_ table: TableID) -> Bool { totals.tables.lastDefined.map { table <= $0 } ?? false }

  /// Whether this is a shared shard that serves the table.
  func hosts(_ table: TableID) -> Bool { isShared && catalog.table(table)?.description.isParent == false }

  func canRead(at timestamp: Timestamp?) -> Bool {
    timestamp.map { totals.history.isRetained && $0 >= totals.history.horizon } ?? true
  }

  /// Returns the first part of `wanted` if its changes are in this shard, and otherwise nil. A shared shard forgets the
  /// tables that it has closed, so `isClosedHere` says which of the tables that it lacks were closed and not detached.
  func covering(_ wanted: ChangeSpan, isClosedHere: (TableID) -> Bool) -> ChangeSpan? {
    guard !isShared else {
      let tables = wanted.tables.filter { hosts($0) || hasDefined($0) && isClosedHere($0) }
      return tables.first == wanted.tables[0] ? ChangeSpan(tables, start: wanted.start, end: wanted.end) : nil
    }
    guard span.holds(wanted.start) else { return nil }
    let endsHere = !span.end.isEmpty && (wanted.end.isEmpty || span.end.lexicographicallyPrecedes(wanted.end))
    return ChangeSpan([wanted.tables[0]], start: wanted.start, end: endsHere ? span.end : wanted.end)
  }

  @inline(__always) var hasRaisedFences: Bool { fences.raisedCount > 0 }

  /// Whether the table accepts only the writes that pass its fence.
  @inline(__always) func fencesWrites(to table: TableID) -> Bool { hasRaisedFences && fences[table].level != .open }
}
