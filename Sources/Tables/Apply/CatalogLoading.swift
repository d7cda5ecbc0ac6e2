import FSPrimitives
import FSSchema
import FSStore

// Loads the catalog from the tree at startup. The result must equal the catalog that applying commands built
// incrementally.

func loadCatalog(_ shard: ShardID, _ store: Store) throws(PageMissing) -> Catalog {
  // Every missing page restarts this function, so parse nothing until all rows have been read.
  var stored: [(table: Table, key: [UInt8], value: [UInt8])] = []
  for table in SystemTables.all {
    try forEachRow(table, shard, store) { stored.append((table, $0, $1)) }
  }
  var catalog = Catalog()
  for (table, key, value) in stored {
    catalog.take(
      table, key.withBytes { table.values(key: $0.rest(StateKey.rowPrefixBytes)) },
      value.withBytes { table.values(row: StoredValue.row($0)) })
  }
  return catalog
}

/// Calls `body` with the stored key and value of every row of `table`.
private func forEachRow(
  _ table: Table, _ shard: ShardID, _ store: Store, _ body: ([UInt8], [UInt8]) -> Void
) throws(PageMissing) {
  let prefix = StateKey.rowPrefix(table.id)
  let cursor = try store.cursor(shard)
  var isOnRow = try prefix.withBytes { (prefix) throws(PageMissing) in try cursor.seek(atOrAfter: prefix) }
  while isOnRow {
    let key = Array(try cursor.key())
    guard key.starts(with: prefix) else { return }
    body(key, Array(try cursor.value()))
    isOnRow = try cursor.next()
  }
}

extension Catalog {
  /// Adds one row of a system table to the catalog.
  fileprivate mutating func take(_ table: Table, _ key: [Value], _ row: [Value]) {
    switch table.id {
    case SystemTables.tables.id:
      guard case .bytes(let definition) = row[3], case let table = Table(described(definition), like: allTables.last),
        let placement = InitialPlacement(table: table.id, columns: row[4...])
      else { break }
      return add(table, placement)
    case SystemTables.settings.id:
      guard case .text(let name) = key[0], case .json(let value) = row[0] else { break }
      return set(name, value)
    case SystemTables.nodes.id:
      guard let record = NodeRecord(key: key, row: row) else { break }
      return set(record)
    case SystemTables.snapshots.id:
      guard let pin = SnapshotPin(key: key, row: row) else { break }
      return add(pin)
    case SystemTables.shards.id:
      guard let record = ShardRecord(key: key, row: row) else { break }
      return set(record)
    case SystemTables.jobs.id:
      guard let job = Job(key: key, row: row) else { break }
      return directory.set(job)
    case SystemTables.joins.id:
      guard let join = JoinRecord(key: key, row: row) else { break }
      return add(join)
    case SystemTables.link.id:
      guard let record = LinkRecord(row: row) else { break }
      return link = record
    case SystemTables.subscriptions.id:
      guard let subscription = Subscription(key: key, row: row) else { break }
      return set(subscription)
    default:
      guard case .text(let kind) = key[0], case .text(let serial) = key[1] else { break }
      let isToken = kind.elementsEqual(Revocation.Kind.token.name.utf8)
      return add(Revocation(isToken ? .token : .certificate, String(decoding: serial, as: UTF8.self)))
    }
    preconditionFailure("system table rows must match their compiled-in types")
  }

  private func described(_ definition: [UInt8]) -> TableDescription {
    do throws(DecodeError) {
      return try decode(definition) { (reader) throws(DecodeError) in try TableDescription(from: &reader) }
    } catch { preconditionFailure("a stored table definition must be decodable: \(error.message)") }
  }

  private mutating func set(_ name: [UInt8], _ value: [UInt8]) {
    var id: TableID {
      guard let id = UInt32(String(decoding: value, as: UTF8.self)) else {
        preconditionFailure("a stored table id must be a number")
      }
      return TableID(id)
    }
    if name.elementsEqual(SystemTables.nextTableSetting.utf8) { return setNextTable(id) }
    if name.elementsEqual(SystemTables.changeHorizonSetting.utf8) {
      guard let number = UInt64(String(decoding: value, as: UTF8.self)) else {
        preconditionFailure("a stored timestamp must be a number")
      }
      return changeHorizon = Timestamp(number)
    }
    if name.elementsEqual(SystemTables.clusterVersionSetting.utf8) {
      guard let version = ClusterVersion(String(decoding: value, as: UTF8.self)) else {
        preconditionFailure("a stored cluster version must be a number")
      }
      return clusterVersion = version
    }
    let prefix = SystemTables.firstTableSetting.utf8
    guard name.starts(with: prefix), let number = UInt8(String(decoding: name.dropFirst(prefix.count), as: UTF8.self))
    else { return }
    setFirstTable(id, of: Generation(number))
  }
}
