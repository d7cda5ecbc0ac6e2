import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Takes the locks of one CREATE TABLE in a few requests, if another lane leads the catalog's shard (Docs/Decisions/0203).
///
/// An editor locks each name and each new row when it needs it, and compares the catalog's version after each lock. That is a round
/// trip each. This object takes the same locks earlier, and lets the editor skip the steps that have been done:
///
///     lockNames     the schema, the names that the statement will probably choose, and then the version
///     lockNewRows   the descriptors and claims of the next reserved OIDs, which no other transaction can want
///
/// A wrong guess costs one needless lock, or the usual round trips.
///
/// Invariant: `checkedVersion` was the latest version at some time after the statement had taken all its locks on existing objects
/// and on names.
package final class CreationLocks {
  private let transaction: SQLTransaction
  private let table: CatalogTable
  /// Never iterated.
  private var held: [CatalogKey: LockMode] = [:]
  /// The new rows that are locked, and have not been written yet. Never iterated.
  private var unwritten: Set<CatalogKey> = []
  private var checkedVersion: [UInt8]?

  /// The OIDs that one request covers. They are enough for a table with a sequence and two indexes.
  private static let oidsPerRequest = 12

  /// Returns nil if the locks can be direct calls, or if the transaction reads the catalog at a snapshot of its own.
  package init?(_ transaction: SQLTransaction) throws {
    let storage = transaction.storage
    guard storage.isolation == .readCommitted, storage.outer == nil else { return nil }
    table = try transaction.catalogTable()
    guard storage.needsRequest(toLock: table.key(.version)) else { return nil }
    self.transaction = transaction
  }

  /// Like `SQLTransaction.confirmLatestCatalog`, but makes no request if nothing has been locked since the last one.
  package func confirmCatalog() throws {
    if !isChecked {
      do { _ = try transaction.definitions.requestLatest([]) } catch is StaleCatalog { try transaction.reloadCatalog() }
      checkedVersion = transaction.stored.version
    }
    transaction.definitions.noteCheckedByLocks()
  }

  private var isChecked: Bool { checkedVersion != nil && checkedVersion == transaction.stored.version }

  /// Locks the names of new relations, and keeps their schema from being dropped. Throws as any lock does.
  package func lockNames(_ names: [String], in schema: OID) throws {
    let keys: [CatalogKey] = names.map { .name(schema: schema, $0) }
    let results = try transaction.storage.execute([
      .lock([table.key(.object(schema))], SessionLock(.share)), .lock(keys.map(table.key), SessionLock(.update)),
      .inspect([table.key(.version)], .latest),
    ])
    held[.object(schema)] = .share
    for key in keys { held[key] = .update }
    checkedVersion = results[2].rows[0]
  }

  /// Whether this object has locked all these rows.
  package func holds(_ keys: [CatalogKey], _ mode: LockMode) -> Bool {
    keys.allSatisfy { held[$0]?.covers(mode) == true }
  }

  /// Called after any other lock. The catalog may have changed while the statement waited for it.
  package func noteOtherLock() { checkedVersion = nil }

  /// Called with an OID that has just been allocated. Locks its rows, unless that has been done, and those of the following ones.
  package func lockNewRows(of oid: OID, followedBy unused: Range<OID>) throws {
    guard held[.object(oid)] == nil else { return }
    let oids = [oid] + unused.prefix(Self.oidsPerRequest - 1)
    let keys: [CatalogKey] = oids.flatMap { [.object($0), .claim($0)] }
    try transaction.lockCatalogRows(keys.map(table.key), SessionLock(.update))
    for key in keys { held[key] = .update }
    unwritten.formUnion(keys)
  }

  /// Returns true if the row can be written without another lock. That holds only for its first write, because the node may store
  /// a write and release its lock.
  package func takeUnwritten(_ key: CatalogKey) -> Bool { unwritten.remove(key) != nil }
}
