import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// Keeps the access list of dropped storage from applying to new storage with the same name (Docs/Decisions/0173).
///
/// The commit frees the name, but nodes use the old list until their leases on the policy have expired. So the transaction also writes
/// the name's row in the catalog, and deletes it after that time. A creation that finds the row waits for the leases itself.
package struct FreedNames {
  private let transaction: SQLTransaction
  private var node: NodeClient { transaction.node }

  private static let lock = SessionLock(.update, ignoresSnapshot: true)

  package init(_ transaction: SQLTransaction) { self.transaction = transaction }

  /// Called before a commit that seals this storage and takes privileges away.
  func record(_ sealed: [Table]) throws {
    guard !sealed.isEmpty else { return }
    let keys = try sealed.map { try key(of: $0.name) }
    _ = try transaction.storage.lock(keys, Self.lock)
    try transaction.storage.write(zip(keys, sealed).map { ($0, Self.row(of: $1)) })
  }

  /// Called once the leases have expired. A row that is left only delays one creation.
  func release(_ sealed: [Table]) throws {
    guard !sealed.isEmpty else { return }
    let keys = try sealed.map { try key(of: $0.name) }
    try node.autonomously { storage in
      let rows = try storage.lock(keys, SessionLock(.update, waits: false))
      // A later table with the name may have been dropped by now.
      try storage.write(keys.indices.filter { rows[$0] == Self.row(of: sealed[$0]) }.map { (keys[$0], nil) })
    }
  }

  /// Waits until no node uses the access list of earlier storage with this name. The default database must have a catalog.
  package func awaitReuse(of name: String) throws {
    guard node.directory.table(named: AccessPolicy.tableName) != nil, case let key = try key(of: name),
      try transaction.storage.lock([key], Self.lock)[0] != nil
    else { return }
    try node.timer.sleep(AccessPolicy.revocationWait)
    try transaction.storage.write([(key, nil)])
  }

  private func key(of name: String) throws -> [UInt8] {
    try transaction.catalogTable().key(.name(schema: .publicSchema, name))
  }

  private static func row(of storage: Table) -> [UInt8] { KeyValueTable.row(Array(String(storage.id.rawValue).utf8)) }
}
