import Primitives
import Store

// Commands that change the system tables, and the catalog with them.

extension ShardMachine {
  func createTable(
    _ reader: inout ByteReader, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> Reply {
    guard catalog.isOfSystem, let founders = founders(&reader), var description = description(&reader), reader.isAtEnd,
      !Name(description.name).isReserved, description.schema == 1
    else { return .malformed }
    if catalog.table(named: description.name) != nil { return .tableExists }
    if catalog.isNameLeaving(Array(description.name.utf8)) { return .tableLeaving }
    guard catalog.homes.count < TableLimits.tablesMax else { return .tooManyTables }
    description.id = catalog.nextTable
    let table = Table(description, like: catalog.allTables.last)
    let home = TableHome(table: table.id, founders: founders)
    guard try stagePut(table, home, version, store) else { return .malformed }
    try stageNextNumber(version, store)
    room.staging.catalogChanges.append(.added(table, home))
    return .tableCreated(description)
  }

  /// `catalog.nextTable` is taken.
  func stageNextNumber(_ version: Timestamp, _ store: Store) throws(PrepareFailure) {
    let next = Array(String(catalog.nextTable.rawValue + 1).utf8)
    try stagePut(SystemTables.settings, [.string(SystemTables.nextTableSetting)], [.json(next)], version, store)
    let generation = Generation(of: version)
    guard generation > .zero, !catalog.hasGivenIDs(in: generation) else { return }
    let (name, first) = ("\(SystemTables.firstTableSetting)\(generation)", String(catalog.nextTable.rawValue))
    try stagePut(SystemTables.settings, [.string(name)], [.json(Array(first.utf8))], version, store)
    room.staging.catalogChanges.append(.firstTableSet(catalog.nextTable, generation))
  }

  /// False when its description is too long.
  private func stagePut(
    _ table: Table, _ home: TableHome, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> Bool {
    var json: [UInt8] = []
    table.description.appendJSON(to: &json)
    guard json.count <= TableLimits.descriptionJSONBytesMax else { return false }
    let row: [Value] = [
      .int64(Int64(table.id.rawValue)), .int64(Int64(table.schema)), .json(json), .bytes(table.description.encoded()),
    ]
    try stagePut(SystemTables.tables, [.text(table.nameBytes)], row + home.columns, version, store)
    return true
  }

  private func founders(_ reader: inout ByteReader) -> [TableHome.Founder]? {
    do throws(DecodeError) { return try TableHome.founders(from: &reader) } catch { return nil }
  }

  private func description(_ reader: inout ByteReader) -> TableDescription? {
    do throws(DecodeError) { return try TableDescription(from: &reader) } catch { return nil }
  }

  /// Nobody finds the table by its name any more. Its shard is to be closed, and then it goes (`removeTable`).
  func dropTable(
    _ reader: inout ByteReader, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> Reply {
    guard let number = number(&reader, as: UInt32.self), reader.isAtEnd else { return .malformed }
    let id = TableID(number)
    guard let table = catalog.table(id), var home = catalog.home(id), !home.isLeaving else { return .tableNotFound }
    home.isLeaving = true
    guard try stagePut(table, home, version, store) else { return .malformed }
    room.staging.catalogChanges.append(.leaving(id))
    return .tableDropped(id)
  }

  /// A shard of a dropped table takes no commands any more, and can go. The first one goes last, and the table with it.
  func removeTable(
    _ reader: inout ByteReader, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> Reply {
    guard let number = number(&reader, as: UInt32.self), reader.isAtEnd else { return .malformed }
    let id = TableID(number)
    guard let record = catalog.shard(id.shard), let table = catalog.table(record.table),
      catalog.leaving.contains(table.id),
      !record.isFirst || !catalog.isSplit(id)
    else { return .tableNotFound }
    try stageRemoval(of: record, version, store)
    guard record.isFirst else { return .tableRemoved(id) }
    try stageDelete(SystemTables.tables, [.text(table.nameBytes)], version, store)
    room.staging.catalogChanges.append(.removed(id))
    return .tableRemoved(id)
  }

  /// In a table's own shard: nothing is found there from here on.
  func close(_ reader: ByteReader) -> Reply {
    guard !catalog.isOfSystem, reader.isAtEnd else { return .malformed }
    for table in catalog.allTables { room.staging.catalogChanges.append(.removed(table.id)) }
    return .closed
  }

  func revoke(
    _ reader: inout ByteReader, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> Reply {
    guard let (revocation, expires) = revocation(&reader), reader.isAtEnd else { return .malformed }
    try stagePut(
      SystemTables.revoked, [.string(revocation.kind.name), .string(revocation.serial)],
      [expires.map { .timestamp($0) } ?? .null], version, store)
    room.staging.catalogChanges.append(.revoked(revocation))
    return .revoked
  }

  private func revocation(_ reader: inout ByteReader) -> (Revocation, Moment?)? {
    do throws(DecodeError) {
      guard let kind = Revocation.Kind(rawValue: try reader.read()) else { return nil }
      let expires = Moment(microseconds: try reader.read())
      let serial = try reader.readText(limit: TableLimits.serialBytesMax)
      guard !serial.isEmpty else { return nil }
      if expires.microseconds == .min { return (Revocation(kind, serial), nil) }
      return expires.isPrintable ? (Revocation(kind, serial), expires) : nil
    } catch { return nil }
  }

  func setNode(
    _ reader: inout ByteReader, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> Reply {
    guard let record = nodeRecord(&reader), reader.isAtEnd else { return .malformed }
    guard catalog.node(record.node) != nil || catalog.nodes.count < TableLimits.nodesMax else { return .tooManyNodes }
    try stagePut(SystemTables.nodes, record.key, record.row, version, store)
    room.staging.catalogChanges.append(.nodeSet(record))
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
      let (previous, kept) = displace(found, version)
      let start = room.staging.beginValue(version, previous: previous)
      table.row(row).withBytes { room.staging.appendValue($0) }
      try room.staging.put(stateKey, valueStart: start, old: found?.hash, keeping: kept, shard: shard, store: store)
    }
  }

  func stageDelete(
    _ table: Table, _ key: [Value], _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) {
    let stateKey = StateKey.rowPrefix(table.id) + table.key(key)
    try stateKey.withBytes { (stateKey) throws(PrepareFailure) in
      guard let found = try find(stateKey, store) else { preconditionFailure("the catalog is what the tree says") }
      try delete(stateKey, found, version, store)
    }
  }
}
