import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes

/// The catalog of a transaction's snapshot, with the latest definitions of the tables that it writes or locks (Docs/Decisions/0163).
///
/// Above read committed, a writer can find that a table's descriptor has changed since the snapshot. It has to maintain the new indexes
/// and obey the new constraints, so its statement is planned again with that descriptor. `DefinitionAdoption` decides whether the
/// descriptor still describes the rows of the snapshot.
///
/// Invariant: a transaction either adopts definitions or changes permanent objects, never both.
final class AdoptedDefinitions {
  let catalog: StoredCatalog
  /// The node's transaction, to whose snapshot `catalog` belongs.
  let transaction: Timestamp?

  /// Adopts the definitions of those `tables` that have changed. Returns nil if there are none.
  ///
  /// Throws 40001 if the transaction cannot continue. It has then been rolled back.
  init?(of tables: [OID], in transaction: SQLTransaction) throws {
    let storage = transaction.storage
    let table = try transaction.catalogTable()
    let oids = tables.filter { !$0.isTemporary }
    let keys = oids.map { table.key(.object($0)) }
    let known = transaction.definitions.adopted?.catalog ?? transaction.stored.withoutLayers
    // Within the action of a foreign key, the catalog may have been loaded at a newer snapshot.
    if !storage.readsNewSnapshots {
      let changed = zip(oids, try storage.getLatest(keys)).compactMap { oid, row in
        row == known.row(of: oid) ? nil : oid
      }
      guard !changed.isEmpty else { return nil }
      if let catalog = try Self.adopting(changed, into: known, transaction) {
        self.catalog = catalog
        self.transaction = storage.beginTimestamp
        return
      }
    }
    // Unlike the lock that has failed, this one conflicts with any change since the snapshot.
    _ = try storage.lock(keys, SessionLock(.keyShare))
    return nil
  }

  private static func adopting(_ tables: [OID], into known: StoredCatalog, _ transaction: SQLTransaction) throws
    -> StoredCatalog?
  {
    let node = transaction.node
    // Each call within a transaction of the row API starts again from the snapshot's catalog, and does not know the earlier reads.
    let isOneCall = transaction.storage.outer != nil
    let reads = transaction.definitionReads
    guard !transaction.hasPrivateCatalog, !isOneCall || reads == nil else { return nil }
    let latest = try node.autonomously {
      try CatalogReader(transaction.catalogTable(), in: $0, node).loadCommitted(transaction.database)
    }
    guard let adoption = DefinitionAdoption(of: tables, from: latest, into: known),
      !isOneCall || adoption.removesNothing, try reads?.areKept(by: latest, of: adoption.changedTables) ?? true
    else { return nil }
    return adoption.catalog()
  }
}
