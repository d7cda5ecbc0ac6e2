import FSAPI
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Makes the commit of a serializable transaction validate the definitions behind its reads (Docs/Decisions/0163).
///
/// The node validates ranges of stored tables. That finds a later write only if the write goes to the same stored table, which it does
/// not after TRUNCATE, a rebuilt index, a new partition or an exchange of names. Readers take no lock that would delay these. Instead:
///
/// 1. The transaction notes the relations that its plans use, and the stored tables that it reads.
/// 2. Before it commits, it reads the latest descriptors of these relations and of their schemas. The node validates that read like
///    any other, so they are still the latest at the commit timestamp.
/// 3. If one differs from the snapshot's in a way that concerns the reads, the node has to validate it since the snapshot. That fails
///    unless the transaction has no writes, in which case it is serialized at its snapshot.
///
/// A table that the transaction has locked for writing cannot have changed, and is left out.
package struct DefinitionReads {
  /// The sets are iterated only if followed by a sort.
  struct State {
    fileprivate var used: Set<OID> = []
    /// The objects that the node already validates since the snapshot.
    fileprivate var validated: Set<OID> = []
  }

  private let transaction: SQLTransaction
  private let locks: DescriptorLocks
  private var storage: StorageTransaction { transaction.storage }

  /// The node handles a request in one turn of its event loop.
  private static let keysPerRequest = 256

  init(_ transaction: SQLTransaction, _ locks: DescriptorLocks) {
    self.transaction = transaction
    self.locks = locks
  }

  func note(_ plan: StatementPlan) {
    transaction.definitions.reads.used.formUnion(plan.namedObjects)
    transaction.definitions.reads.used.formUnion(plan.referencedTables)
  }

  /// Makes the commit fail after any change of a table's descriptor. It is for a call within a transaction of the row API, whose
  /// commit does not pass through SQL.
  package func validateAtCommit(_ table: TableDescriptor) throws {
    let oids = needingValidation(among: [table.oid, table.schema])
    guard !oids.isEmpty, !table.isImplicit else { return }
    _ = try storage.get(keys(of: oids))
    transaction.definitions.reads.validated.formUnion(oids)
  }

  /// Steps 2 and 3. No read may follow.
  func validateAtCommit() throws {
    guard storage.mustCommit else { return }
    try transaction.confirmCatalog()
    let catalog = transaction.stored
    let read = storageNames
    let oids = needingValidation(among: usedObjects(reading: read, in: catalog))
    for part in oids.chunks(ofCount: Self.keysPerRequest) {
      let keys = try keys(of: part)
      for (position, latest) in try storage.inspect(keys, .validatedLatest).enumerated()
      where try !catalog.keepsReads(of: part[position], from: read, afterChangeTo: latest.row) {
        try storage.execute([.scan(KeyRange(only: keys[position]), limit: 1, .always)])
      }
    }
  }

  /// Whether the reads so far would have the same results with the newer definitions of some tables.
  func areKept(by newer: StoredCatalog, of tables: [OID]) throws -> Bool {
    let catalog = transaction.stored
    let read = storageNames
    let owners = Set(read.compactMap { catalog.table(owning: $0.text)?.oid })
    return try tables.allSatisfy { oid in
      try !owners.contains(oid) || catalog.keepsReads(of: oid, from: read, afterChangeTo: newer.row(of: oid))
    }
  }

  /// The names of the stored tables that have been read. Iterated only where the order does not matter.
  private var storageNames: Set<Name> {
    let directory = transaction.node.directory
    return Set(storage.validatedTables.compactMap { directory.table($0).map { Name($0.name) } })
  }

  /// Returns the tables and the views that the transaction has used, also through other views, and their schemas.
  private func usedObjects(reading storageNames: Set<Name>, in catalog: StoredCatalog) -> [OID] {
    var waiting =
      transaction.definitions.reads.used.sorted() + storageNames.compactMap { catalog.table(owning: $0.text)?.oid }
    var found: Set<OID> = []
    while let oid = waiting.popLast() {
      guard !found.contains(oid) else { continue }
      switch catalog.relation(oid) {
      case .table(let table)?: found.formUnion([oid, table.schema])
      case .view(let view)?:
        found.formUnion([oid, view.schema])
        waiting += view.dependencies
      default: break
      }
    }
    return found.sorted()
  }

  /// The schema `public` cannot be renamed, and cannot be dropped without its relations.
  private func needingValidation(among oids: [OID]) -> [OID] {
    transaction.locks.settlePending()
    return oids.filter { oid in
      !oid.isTemporary && oid != .publicSchema && !transaction.definitions.reads.validated.contains(oid)
        && !locks.isLocked(oid, .share, in: transaction.stored)
    }
  }

  private func keys(of oids: [OID]) throws -> [[UInt8]] {
    let table = try transaction.catalogTable()
    return oids.map { table.key(.object($0)) }
  }
}
