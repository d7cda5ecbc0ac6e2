import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// The subscription has been changed, or another worker has taken it over.
struct Superseded: Error {}

/// The stored `SubscriptionPosition`. It is in the catalog of the subscription's database, so that it usually shares a shard with
/// the tables, and a commit takes one phase.
struct PositionRow {
  private let key: [UInt8]

  init(of subscription: OID, in database: DatabaseDescriptor, _ directory: TableDirectory) throws {
    guard let catalog = CatalogTable(database, in: directory) else {
      throw SQLError(.serializationFailure, "the SQL catalog was dropped concurrently")
    }
    key = catalog.key(.subscription(subscription))
  }

  func lock(in storage: StorageTransaction) throws -> SubscriptionPosition? {
    let row = try storage.lock([key], SessionLock(.update, ignoresSnapshot: true))[0]
    return try row.map { try SubscriptionPosition(json: Array(KeyValueTable.value(in: $0))) }
  }

  /// Nil deletes the row.
  func write(_ position: SubscriptionPosition?, in storage: StorageTransaction) throws {
    _ = try lock(in: storage)
    try storage.write([(key, position.map { KeyValueTable.row($0.json) })])
  }

  /// Throws `Superseded` unless `old` is stored.
  func replace(_ old: SubscriptionPosition, with new: SubscriptionPosition, in storage: StorageTransaction) throws {
    guard try lock(in: storage) == old else { throw Superseded() }
    try storage.write([(key, KeyValueTable.row(new.json))])
  }

  /// Keeps all workers so far from committing.
  @discardableResult func beginEpoch(in storage: StorageTransaction) throws -> SubscriptionPosition {
    guard var position = try lock(in: storage) else { throw SQLError.invalidCatalog }
    position.epoch += 1
    try storage.write([(key, KeyValueTable.row(position.json))])
    return position
  }
}
