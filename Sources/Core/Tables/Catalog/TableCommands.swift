import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The commands that create, drop and remove tables. They own `fs_tables` and the allocation of table ids. All run in
/// the system shard, except `close`, which a dropped table's own shards apply before they are removed.
struct TableCommands {
  let area: StagingArea

  private var systemRows: SystemRows { SystemRows(area: area) }
  private var lockCommands: TableLockCommands { TableLockCommands(area: area) }
  private var subscriptions: SubscriptionCommands { SubscriptionCommands(area: area) }
  private var jobs: JobCommands { JobCommands(area: area) }
  private var transactionEntries: TransactionEntryWriter { TransactionEntryWriter(area: area) }
  private var transactions: TransactionLookup { TransactionLookup(applied: area.applied) }

  func createTable(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard area.catalog.isSystemCatalog, let initialVoters = initialVoters(&reader),
      let description = description(&reader), reader.isAtEnd,
      !Name(description.name).isReserved, description.schema == 1
    else { return .malformed }
    if area.catalog.rejectsClientWrites { return .fenced }
    if area.catalog.table(named: description.name) != nil { return .tableExists }
    if area.catalog.isDroppingTable(Array(description.name.utf8)) { return .tableDropping }
    return try create(description, on: initialVoters, lineage: nil, version)
  }

  /// With a lineage, the table copies one of another cluster and starts as `pending`.
  func create(
    _ wanted: TableDescription, on initialVoters: [InitialPlacement.InitialVoter], lineage: Timestamp?,
    _ version: Timestamp
  ) throws(PrepareFailure) -> CommandResult {
    var description = wanted
    guard description.colocation?.parent.rawValue ?? 0 == 0 else { return .malformed }
    let parent = area.catalog.parent(for: description)
    var new = [TableDescription]()
    if let group = description.colocation?.group {
      if parent == nil {
        new.append(.parent(area.catalog.nextTable, of: group, replicas: description.ownReplicas))
        new[0].database = description.database
      }
      description.colocation?.parent = parent?.id ?? area.catalog.nextTable
    }
    description.id = TableID(area.catalog.nextTable.rawValue + UInt32(new.count))
    new.append(description)
    guard area.catalog.capacity.hasSpace(for: new) else { return .tooManyTables }
    let voters = parent.flatMap { area.catalog.placement($0.id) }?.initialVoters ?? initialVoters
    // Only the user's description can be rejected, so it is staged first.
    for description in new.reversed() {
      let table = Table(description, like: area.catalog.tableIndex.last)
      var placement = InitialPlacement(table: table.id, initialVoters: voters)
      placement.createdAt = version
      placement.isCaptured = area.catalog.subscriptions.contains { $0.covers(description, in: area.catalog) }
      placement.lineage = lineage ?? version
      if lineage != nil, !description.isParent { placement.state = .pending }
      guard try stagePut(table, placement, version) else { return .malformed }
      area.stage(.added(table, placement))
    }
    try stageNextTableID(count: UInt32(new.count), version)
    return .tableCreated(description)
  }

  /// Marks `count` ids, from `catalog.nextTable` on, as allocated.
  func stageNextTableID(count: UInt32 = 1, _ version: Timestamp) throws(PrepareFailure) {
    let next = Array(String(area.catalog.nextTable.rawValue + count).utf8)
    try systemRows.stagePut(SystemTables.settings, [.string(SystemTables.nextTableSetting)], [.json(next)], version)
    let generation = Generation(of: version)
    guard generation > .zero, !area.catalog.hasAllocatedIDs(in: generation) else { return }
    let name = "\(SystemTables.firstTableSetting)\(generation)"
    let first = String(area.catalog.nextTable.rawValue)
    try systemRows.stagePut(SystemTables.settings, [.string(name)], [.json(Array(first.utf8))], version)
    area.stage(.firstTableSet(area.catalog.nextTable, generation))
  }

  /// Stages the table's row in `fs_tables`. Returns false if its description is too long.
  private func stagePut(
    _ table: Table, _ placement: InitialPlacement, _ version: Timestamp
  ) throws(PrepareFailure) -> Bool {
    var json: [UInt8] = []
    table.description.appendJSON(to: &json)
    guard json.count <= TableLimits.descriptionJSONBytesMax else { return false }
    let row: [Value] = [
      .int64(Int64(table.id.rawValue)), .int64(Int64(table.schema)), .json(json), .bytes(table.description.encoded()),
    ]
    try systemRows.stagePut(SystemTables.tables, placement.rowKey(of: table), row + placement.columns, version)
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
  func dropTable(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let number = try? reader.read(UInt32.self), reader.isAtEnd else { return .malformed }
    return area.catalog.rejectsClientWrites ? .fenced : try drop(TableID(number), version)
  }

  func drop(_ id: TableID, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let table = area.catalog.table(id), !table.description.isParent,
      var placement = area.catalog.placement(table.id), placement.state == .ready
    else { return .tableNotFound }
    guard subscriptions.mustRetain(table.id, at: version) else { return try markDropping(table.id, version) }
    placement.state = .closing
    try stageState(placement, of: table, version)
    return .tableDropped(table.id)
  }

  /// Starts dropping the parent of a shared shard if `table` was the last one in it and no other detach is unfinished.
  func dropGroupIfEmpty(
    _ shared: ShardID, without table: TableID, after ended: Job? = nil, _ version: Timestamp
  ) throws(PrepareFailure) {
    guard let parent = area.catalog.shard(shared)?.table,
      area.catalog.firstTable(sharing: shared, where: { $0 != table }) == nil,
      !area.catalog.jobs.contains(where: {
        $0.kind == .detach && $0.shard == shared && !$0.isOver && $0.id != ended?.id
      })
    else { return }
    _ = try markDropping(parent, version)
  }

  func markDropping(_ id: TableID, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let table = area.catalog.table(id), var placement = area.catalog.placement(id), !placement.isDropping else {
      return .tableNotFound
    }
    let wasPending = placement.state == .pending
    if wasPending {
      try systemRows.stageDelete(SystemTables.tables, placement.rowKey(of: table), version)
      placement.droppedAt = version
    }
    placement.state = .leaving
    placement.replacedAt = nil
    try stageState(placement, of: table, version)
    if !table.description.isParent, !wasPending {
      let droppedAt = placement.droppedAt ?? version
      try subscriptions.raiseChangeHorizon(to: droppedAt, version)
      // Slots ignore the horizon, because the drops in other databases raise it too.
      try subscriptions.removeSubscriptions(
        where: { $0.isForSlot && $0.cursor < droppedAt && $0.covers(table.description, in: area.catalog) }, version)
    }
    return .tableDropped(id)
  }

  func stageState(_ placement: InitialPlacement, of table: Table, _ version: Timestamp) throws(PrepareFailure) {
    let isStored = try stagePut(table, placement, version)
    precondition(isStored, "a description that was stored once is within its limit")
    area.stage(.stateSet(placement))
  }

  /// Removes a closed shard of a dropped table. The first shard is removed last, together with the table. For a
  /// colocated table, the number is the table's, and only the table is removed.
  func removeTable(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let number = try? reader.read(UInt32.self), reader.isAtEnd else { return .malformed }
    let id = TableID(number)
    let record = area.catalog.shard(id.shard)
    guard let table = area.catalog.table(record?.table ?? id), let placement = area.catalog.placement(table.id),
      placement.isDropping, !area.catalog.isDetaching(table.id)
    else { return .tableNotFound }
    if let record {
      guard !record.isFirst || !area.catalog.isSplit(table.id) else { return .tableNotFound }
      try jobs.stageRemoval(of: record, version)
      // The shard's transaction records are lost, so a missing record no longer proves that a transaction was aborted.
      // A shared shard's records were copied by its last detach, or were accounted for below.
      if !table.description.isParent { try transactionEntries.raiseRecordHorizon(to: version) }
      guard record.isFirst else { return .tableRemoved(id) }
    } else {
      guard let shared = area.catalog.sharedShard(of: id) else { return .tableNotFound }
      // Only a detach that has yet to begin is certain to copy the records of this table's transactions.
      if area.catalog.firstTable(sharing: shared, where: { $0 != id && !area.catalog.isDetaching($0) }) == nil {
        try transactionEntries.raiseRecordHorizon(to: version)
      }
      try dropGroupIfEmpty(shared, without: id, version)
    }
    try systemRows.stageDelete(SystemTables.tables, placement.rowKey(of: table), version)
    try subscriptions.removeSubscriptions(where: { $0.table == table.id }, version)
    area.stage(.removed(table.id))
    return .tableRemoved(table.id)
  }

  /// Closes a user shard. Later commands and reads find no table in it.
  func close(_ reader: ByteReader) throws(PrepareFailure) -> CommandResult {
    guard !area.catalog.isSystemCatalog, reader.isAtEnd else { return .malformed }
    guard try staging({ () throws(PageMissing) in try transactions.participants() }).isEmpty else {
      return .transactionsPending
    }
    if let table = area.catalog.ownTable, try !lockCommands.closeTableLock(of: table.id) {
      return .transactionsPending
    }
    for table in area.catalog.allTables { area.stage(.removed(table.id)) }
    return .closed
  }

  /// Starts dropping a table as if a subscription covered it.
  func retire(_ id: TableID, replacedAt: Timestamp?, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard replacedAt ?? .zero < version else { return .malformed }
    guard replacedAt != nil || !area.catalog.rejectsClientWrites else { return .fenced }
    guard let table = area.catalog.table(id), !table.description.isParent, var placement = area.catalog.placement(id),
      placement.state == .ready
    else {
      guard let replacedAt else { return .tableNotFound }
      return try dropReplacedTable(id, at: replacedAt, version)
    }
    placement.state = .closing
    placement.replacedAt = replacedAt
    try stageState(placement, of: table, version)
    return .tableDropped(id)
  }

  /// Starts dropping a table that a transaction has replaced. Change feeds show the drop at that transaction's timestamp.
  ///
  /// It is not fenced, because the transaction was not, and a switchover waits for the feed.
  func dropReplacedTable(_ id: TableID, at timestamp: Timestamp, _ version: Timestamp)
    throws(PrepareFailure) -> CommandResult
  {
    guard timestamp < version else { return .malformed }
    guard let table = area.catalog.table(id), var placement = area.catalog.placement(id) else { return .tableNotFound }
    if placement.state == .closing || placement.state == .ready && subscriptions.mustRetain(id, at: version) {
      placement.state = .closing
      placement.replacedAt = timestamp
      try stageState(placement, of: table, version)
    } else if placement.state == .ready {
      return try drop(id, version)
    }
    return .tableDropped(id)
  }
}
