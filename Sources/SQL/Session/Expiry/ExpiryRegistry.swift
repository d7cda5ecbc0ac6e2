import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// The stored table that lists the databases in which rows may expire, so that no other catalog has to be read (Docs/Decisions/0220).
/// It exists once a table has had an expiry column.
///
/// Invariant: it lists every database that has such a table. A transaction that writes the table's descriptor also locks and writes
/// the database's row here, and that row is removed only after a look at the catalog under the same lock.
package struct ExpiryRegistry {
  package static let tableName = KeyValueTable.namePrefix + "expiry"
  private static let prefix = "database/"

  private let table: ServiceTable
  private let node: NodeClient

  /// Returns nil if the session's directory has no such table.
  package init?(_ node: NodeClient) {
    guard let table = ServiceTable(Self.tableName, node) else { return nil }
    self.table = table
    self.node = node
  }

  private static func key(of database: OID) -> String { prefix + String(database) }

  /// Lists a database as part of a transaction.
  static func add(_ database: OID, in transaction: SQLTransaction) throws {
    let table = try ServiceTable(creating: tableName, transaction.node)
    guard try table.lock([key(of: database)], in: transaction.storage)[0] == nil else { return }
    try table.write([(key(of: database), [])], in: transaction.storage)
  }

  /// Returns the listed databases, and removes those that have been dropped.
  package func databases() throws -> [DatabaseDescriptor] {
    let oids = try node.autonomously { storage in
      var oids: [OID] = []
      try storage.scan(table.range(Self.prefix), .never) { rows in
        oids += rows.compactMap { OID(table.decode($0).key.dropFirst(Self.prefix.count)) }
      }
      return oids
    }
    guard !oids.isEmpty else { return [] }
    // This snapshot is the later one, so it lacks a listed database only after its drop.
    let existing = try node.databases()
    var listed: [DatabaseDescriptor] = []
    for oid in oids {
      if let database = existing.first(where: { $0.oid == oid }) {
        listed.append(database)
      } else {
        try node.autonomously { try table.write([(Self.key(of: oid), nil)], in: $0) }
      }
    }
    return listed
  }

  /// Removes the transaction's database unless one of its tables has an expiry column. The transaction must be at read committed.
  package func removeIfUnused(in transaction: SQLTransaction) throws {
    let key = Self.key(of: transaction.database.oid)
    try table.lock([key], in: transaction.storage)
    try transaction.renewSnapshot()
    try transaction.confirmCatalog()
    guard transaction.stored.tablesWithExpiry.isEmpty, !transaction.stored.isProvisional else { return }
    try table.write([(key, nil)], in: transaction.storage)
  }
}
