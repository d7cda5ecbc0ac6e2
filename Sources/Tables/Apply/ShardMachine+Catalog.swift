import FSPrimitives
import FSSchema
import FSStore

// Commands that change the system tables and the in-memory catalog.

extension ShardMachine {
  func createTable(
    _ reader: inout ByteReader, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> CommandResult {
    guard catalog.isSystemCatalog, let initialVoters = initialVoters(&reader), let description = description(&reader),
      reader.isAtEnd,
      !Name(description.name).isReserved, description.schema == 1
    else { return .malformed }
    if catalog.isFenced { return .fenced }
    if catalog.table(named: description.name) != nil { return .tableExists }
    if catalog.isDroppingTable(Array(description.name.utf8)) { return .tableDropping }
    return try create(description, on: initialVoters, lineage: nil, version, store)
  }

  /// With a lineage, the table copies one of another cluster and starts as `pending`.
  func create(
    _ wanted: TableDescription, on initialVoters: [InitialPlacement.InitialVoter], lineage: Timestamp?,
    _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> CommandResult {
    var description = wanted
    guard description.colocation?.parent.rawValue ?? 0 == 0 else { return .malformed }
    let parent = catalog.parent(for: description)
    var new = [TableDescription]()
    if let group = description.colocation?.group {
      if parent == nil { new.append(.parent(catalog.nextTable, of: group, replicas: description.replicas)) }
      description.colocation?.parent = parent?.id ?? catalog.nextTable
    }
    description.id = TableID(catalog.nextTable.rawValue + UInt32(new.count))
    new.append(description)
    guard catalog.placements.count + new.count <= TableLimits.tablesMax else { return .tooManyTables }
    let voters = parent.flatMap { catalog.placement($0.id) }?.initialVoters ?? initialVoters
    // Only the user's description can be rejected, so it is staged first.
    for description in new.reversed() {
      let table = Table(description, like: catalog.allTables.last)
      var placement = InitialPlacement(table: table.id, initialVoters: voters)
      (placement.createdAt, placement.isCaptured) = (version, catalog.subscriptions.contains { $0.table == nil })
      placement.lineage = lineage ?? version
      if lineage != nil, !description.isParent { placement.state = .pending }
      guard try stagePut(table, placement, version, store) else { return .malformed }
      buffers.staging.catalogChanges.append(.added(table, placement))
    }
    try stageNextTableID(count: UInt32(new.count), version, store)
    return .tableCreated(description)
  }

  /// Marks `count` ids, from `catalog.nextTable` on, as allocated.
  func stageNextTableID(count: UInt32 = 1, _ version: Timestamp, _ store: Store) throws(PrepareFailure) {
    let next = Array(String(catalog.nextTable.rawValue + count).utf8)
    try stagePut(SystemTables.settings, [.string(SystemTables.nextTableSetting)], [.json(next)], version, store)
    let generation = Generation(of: version)
    guard generation > .zero, !catalog.hasAllocatedIDs(in: generation) else { return }
    let (name, first) = ("\(SystemTables.firstTableSetting)\(generation)", String(catalog.nextTable.rawValue))
    try stagePut(SystemTables.settings, [.string(name)], [.json(Array(first.utf8))], version, store)
    buffers.staging.catalogChanges.append(.firstTableSet(catalog.nextTable, generation))
  }

  /// Stages the table's row in `fs_tables`. Returns false if its description is too long.
  private func stagePut(
    _ table: Table, _ placement: InitialPlacement, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> Bool {
    var json: [UInt8] = []
    table.description.appendJSON(to: &json)
    guard json.count <= TableLimits.descriptionJSONBytesMax else { return false }
    let row: [Value] = [
      .int64(Int64(table.id.rawValue)), .int64(Int64(table.schema)), .json(json), .bytes(table.description.encoded()),
    ]
    try stagePut(SystemTables.tables, placement.rowKey(of: table), row + placement.columns, version, store)
    return true
  }

  private func initialVoters(_ reader: inout ByteReader) -> [InitialPlacement.InitialVoter]? {
    do throws(DecodeError) { return try InitialPlacement.initialVoters(from: &reader) } catch { return nil }
  }

  private func description(_ reader: inout ByteReader) -> TableDescription? {
    do throws(DecodeError) { return try TableDescription(from: &reader) } catch { return nil }
  }

  /// Starts dropping a table, so that its name no longer resolves. Its shards are then closed and removed
  /// (`removeTable`).
  func dropTable(
    _ reader: inout ByteReader, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> CommandResult {
    guard let number = number(&reader, as: UInt32.self), reader.isAtEnd else { return .malformed }
    return catalog.isFenced ? .fenced : try drop(TableID(number), version, store)
  }

  func drop(_ id: TableID, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> CommandResult {
    guard let table = catalog.table(id), !table.description.isParent,
      var placement = catalog.placement(table.id), placement.state == .ready
    else { return .tableNotFound }
    guard mustRetain(table.id, at: version) else { return try markDropping(table.id, version, store) }
    placement.state = .closing
    try stageState(placement, of: table, version, store)
    return .tableDropped(table.id)
  }

  /// Starts dropping the parent of a shared shard if `table` was the last one in it and no other detach is unfinished.
  func dropGroupIfEmpty(
    _ shard: ShardID, without table: TableID, after ended: Job? = nil, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) {
    guard let parent = catalog.shard(shard)?.table, catalog.tables(sharing: shard).allSatisfy({ $0 == table }),
      !catalog.jobs.contains(where: { $0.kind == .detach && $0.shard == shard && !$0.isOver && $0.id != ended?.id })
    else { return }
    _ = try markDropping(parent, version, store)
  }

  func markDropping(_ id: TableID, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> CommandResult {
    guard let table = catalog.table(id), var placement = catalog.placement(id), !placement.isDropping else {
      return .tableNotFound
    }
    let wasPending = placement.state == .pending
    if wasPending {
      try stageDelete(SystemTables.tables, placement.rowKey(of: table), version, store)
      placement.droppedAt = version
    }
    (placement.state, placement.replacedAt) = (.leaving, nil)
    try stageState(placement, of: table, version, store)
    if !table.description.isParent, !wasPending {
      try raiseChangeHorizon(to: placement.droppedAt ?? version, version, store)
    }
    return .tableDropped(id)
  }

  func stageState(_ placement: InitialPlacement, of table: Table, _ version: Timestamp, _ store: Store)
    throws(PrepareFailure)
  {
    let isStored = try stagePut(table, placement, version, store)
    precondition(isStored, "a description that was stored once is within its limit")
    buffers.staging.catalogChanges.append(.stateSet(placement))
  }

  /// Removes a closed shard of a dropped table. The first shard is removed last, together with the table. For a
  /// colocated table, the number is the table's, and only the table is removed.
  func removeTable(
    _ reader: inout ByteReader, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> CommandResult {
    guard let number = number(&reader, as: UInt32.self), reader.isAtEnd else { return .malformed }
    let id = TableID(number)
    let record = catalog.shard(id.shard)
    guard let table = catalog.table(record?.table ?? id), let placement = catalog.placement(table.id),
      placement.isDropping, !catalog.isDetaching(table.id)
    else { return .tableNotFound }
    if let record {
      guard !record.isFirst || !catalog.isSplit(table.id) else { return .tableNotFound }
      try stageRemoval(of: record, version, store)
      // The shard's transaction records are lost, so a missing record no longer proves that a transaction was aborted.
      // A shared shard's records were copied by its last detach, or were accounted for below.
      if !table.description.isParent { try raiseRecordHorizon(to: version, store) }
      guard record.isFirst else { return .tableRemoved(id) }
    } else {
      guard let shared = catalog.sharedShard(of: id) else { return .tableNotFound }
      // Only a detach that has yet to begin is certain to copy the records of this table's transactions.
      if catalog.tables(sharing: shared).allSatisfy({ $0 == id || catalog.isDetaching($0) }) {
        try raiseRecordHorizon(to: version, store)
      }
      try dropGroupIfEmpty(shared, without: id, version, store)
    }
    try stageDelete(SystemTables.tables, placement.rowKey(of: table), version, store)
    try removeSubscriptions(where: { $0.table == table.id }, version, store)
    buffers.staging.catalogChanges.append(.removed(table.id))
    return .tableRemoved(table.id)
  }

  /// Closes a user shard. Later commands and reads find no table in it.
  func close(_ reader: ByteReader, _ store: Store) throws(PrepareFailure) -> CommandResult {
    guard !catalog.isSystemCatalog, reader.isAtEnd else { return .malformed }
    guard try staging({ () throws(PageMissing) in try participants(store) }).isEmpty else {
      return .transactionsPending
    }
    if let table = catalog.allTables.first, try !closeTableLock(of: table.id, store) { return .transactionsPending }
    for table in catalog.allTables { buffers.staging.catalogChanges.append(.removed(table.id)) }
    return .closed
  }

  func revoke(
    _ reader: inout ByteReader, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> CommandResult {
    guard let (revocation, expires) = revocation(&reader), reader.isAtEnd else { return .malformed }
    try stagePut(
      SystemTables.revoked, [.string(revocation.kind.name), .string(revocation.serial)],
      [expires.map { .timestamp($0) } ?? .null], version, store)
    buffers.staging.catalogChanges.append(.revoked(revocation))
    return .revoked
  }

  private func revocation(_ reader: inout ByteReader) -> (Revocation, DateTime?)? {
    do throws(DecodeError) {
      guard let kind = Revocation.Kind(rawValue: try reader.read()) else { return nil }
      let expires = DateTime(microseconds: try reader.read())
      let serial = try reader.readText(limit: TableLimits.serialBytesMax)
      guard !serial.isEmpty else { return nil }
      if expires.microseconds == .min { return (Revocation(kind, serial), nil) }
      return expires.isPrintable ? (Revocation(kind, serial), expires) : nil
    } catch { return nil }
  }

  func setNode(
    _ reader: inout ByteReader, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> CommandResult {
    guard let record = nodeRecord(&reader), reader.isAtEnd else { return .malformed }
    guard catalog.node(record.node) != nil || catalog.nodes.count < TableLimits.nodesMax else { return .tooManyNodes }
    try stagePut(SystemTables.nodes, record.key, record.row, version, store)
    buffers.staging.catalogChanges.append(.nodeSet(record))
    return .nodeSet
  }

  private func nodeRecord(_ reader: inout ByteReader) -> NodeRecord? {
    do throws(DecodeError) { return try NodeRecord(command: &reader) } catch { return nil }
  }

  // MARK: System rows

  func stagePut(
    _ table: Table, _ key: [Value], _ row: [Value], _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) {
    let stateKey = StateKey.rowPrefix(table.id) + table.key(key)
    try stateKey.withBytes { (stateKey) throws(PrepareFailure) in
      let found = try find(stateKey, store)
      let (previous, retained) = displace(found, version)
      let start = buffers.staging.beginValue(version, previous: previous)
      table.row(row).withBytes { buffers.staging.appendValue($0) }
      try buffers.staging.put(
        stateKey, valueStart: start, old: found?.hash, retaining: retained, shard: shard, store: store)
    }
  }

  func stageDelete(
    _ table: Table, _ key: [Value], _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) {
    let stateKey = StateKey.rowPrefix(table.id) + table.key(key)
    try stateKey.withBytes { (stateKey) throws(PrepareFailure) in
      guard let found = try find(stateKey, store) else { preconditionFailure("the catalog must match the tree") }
      try delete(stateKey, found, version, store)
    }
  }
}
