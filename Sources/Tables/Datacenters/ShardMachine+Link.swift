import FSPrimitives
import FSSchema
import FSStore

// The commands of a link between datacenters.
//
// The oracle marks the timestamps that it issues while the cluster is fenced, and the mark is part of each log entry.
// Clients' writes fail in a marked entry, and replicated writes in any other. One command in the system shard therefore
// stops the writes of all shards at one point in timestamp order.

extension ShardMachine {
  /// Whether the command is a client's write of rows. The writes of transactions are checked where they are decoded.
  func writesRows(_ command: UnsafeRawBufferPointer) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.fenceIgnored.isPlanted { return false }
    #endif
    return command.count > 1
      && [.operation, .batch, .idempotent, .concludeBatch].contains(CommandKind(rawValue: command[1]))
  }

  func link(_ reader: inout ByteReader, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> CommandResult {
    guard catalog.isSystemCatalog, let command = try? LinkCommand(from: &reader) else { return .malformed }
    if case .set(let record) = command {
      guard reader.isAtEnd else { return .malformed }
      guard record.epoch == (catalog.link?.epoch ?? 0) + 1, record.phase != .copying || canBecomeStandby else {
        return .linkChanged
      }
      try stagePut(SystemTables.link, LinkRecord.key, record.row, version, store)
      buffers.staging.catalogChanges.append(.linkSet(record))
      return .linkSet
    }
    guard catalog.link?.phase.isStandby == true else { return .linkChanged }
    switch command {
    case .create(let description, let lineage):
      guard let voters = try? InitialPlacement.initialVoters(from: &reader), reader.isAtEnd else { return .malformed }
      guard catalog.placement(lineage: lineage) == nil else { return .linkSet }
      return try create(description, on: voters, lineage: lineage, version, store)
    case .publish(let id, let hasRows): return try publish(id, hasRows: hasRows, version, store)
    case .drop(let id):
      guard catalog.placement(id)?.state == .pending else { return try drop(id, version, store) }
      return try markDropping(id, version, store)
    case .set: return .malformed
    }
  }

  /// A first copy would replace the cluster's own tables.
  private var canBecomeStandby: Bool { catalog.link?.phase == .copying || catalog.userTables.isEmpty }

  private func publish(_ id: TableID, hasRows: Bool, _ version: Timestamp, _ store: Store) throws(PrepareFailure)
    -> CommandResult
  {
    guard let table = catalog.table(id), var placement = catalog.placement(id), placement.state == .pending else {
      return .linkSet
    }
    guard catalog.table(named: table.name) == nil, !catalog.isDroppingTable(table.nameBytes) else {
      return .tableDropping
    }
    try stageDelete(SystemTables.tables, placement.rowKey(of: table), version, store)
    (placement.state, placement.createdAt) = (.ready, version)
    try stageState(placement, of: table, version, store)
    if hasRows { try raiseChangeHorizon(to: version, version, store) }
    return .linkSet
  }

  // MARK: Replicated rows

  func areValidReplicated(_ writes: [RowWrite]) -> Bool {
    writes.allSatisfy { write in
      guard let table = table(StateKey.table(of: write.key)), !table.id.isSystem,
        write.key.withBytes({ table.isValidKey($0.rest(StateKey.rowPrefixBytes)) }),
        let replicated = write.row?.withBytes({ ReplicatedRow($0) })
      else { return false }
      guard case .put(let row, _)? = replicated.change else { return true }
      return row.withBytes { table.isValidRow($0) }
    }
  }

  /// Applies a replicated intent of a transaction that has committed at `timestamp`. Returns the size of the old row.
  func writeReplicated(
    _ key: [UInt8], _ intent: ArraySlice<UInt8>, at timestamp: Timestamp, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> Int {
    guard let replicated = intent.withUnsafeBytes({ ReplicatedRow($0) }) else {
      preconditionFailure("a replicated intent was validated when it was stored")
    }
    for case let record? in replicated.records.map(CarriedRecord.init) {
      let result = record.result(for: key)
      if try obstacle(to: result, store) == nil { try remember(result, version, store) }
    }
    switch replicated.change {
    case .put(let row, let etag)?: return try writeLate(key, row[...], etag: etag, at: timestamp, version, store)
    case .delete?: return try writeLate(key, nil, at: timestamp, version, store)
    case nil: return 0
    }
  }
}
