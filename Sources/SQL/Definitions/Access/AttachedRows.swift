import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// Finds the tables whose rows have been attached to leases (Docs/Decisions/0223). A row that has been deleted or written again since can
/// still count until its lease ends.
struct AttachedRows {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Returns a lease that has a row in one of these tables or below them, or nil if there is none. The result stays valid only while the
  /// tables are locked against writers.
  func lease(withRowsIn oids: [OID]) throws -> (id: String, table: TableDescriptor)? {
    let catalog = editor.names.catalog.stored
    return try lease(withRowsNamedBy: Set(oids + oids.flatMap { catalog.descendants(of: $0) }.map { $0.oid }))
  }

  /// Like `lease(withRowsIn:)`, but only for rows whose write has named one of these partitions. Such a row is no longer found once it has
  /// left that partition.
  func lease(withRowsWrittenTo partitions: [TableDescriptor]) throws -> (id: String, table: TableDescriptor)? {
    // No write names a generated partition.
    try lease(withRowsNamedBy: Set(partitions.filter { !$0.isGeneratedPartition }.map { $0.oid }))
  }

  private func lease(withRowsNamedBy wanted: Set<OID>) throws -> (id: String, table: TableDescriptor)? {
    guard !wanted.isEmpty else { return nil }
    try editor.node.perform(.refreshDirectory)
    guard let stored = ServiceTable(ClientLeaseTable.name, editor.node) else { return nil }
    return try editor.node.autonomously { storage -> (id: String, table: TableDescriptor)? in
      for id in try leases(in: stored, storage) {
        let table = try tables(ofLease: id, in: stored, storage).first { wanted.contains($0.oid) }
        if let table { return (id, table) }
      }
      return nil
    }
  }

  /// Returns the leases that have rows in the transaction's database.
  func leases(in leases: ServiceTable, _ storage: StorageTransaction) throws -> [String] {
    let prefix = "count/"
    var ids: [String] = []
    try storage.scan(leases.range(prefix), .never) { rows in
      for (key, value) in rows.map(leases.decode) where Self.leadingOID(of: value) == editor.transaction.database.oid {
        ids.append(String(key.dropFirst(prefix.count)))
      }
    }
    return ids
  }

  func tables(ofLease id: String, in leases: ServiceTable, _ storage: StorageTransaction) throws
    -> [TableDescriptor]
  {
    try editor.statement.checkInterrupt()
    var oids: Set<OID> = []
    try storage.scan(leases.range("list/\(id)/"), .never) { rows in
      oids.formUnion(rows.compactMap { Self.leadingOID(of: leases.decode($0).value) })
    }
    return oids.sorted().compactMap { editor.names.catalog.table($0) }
  }

  /// The value of a count begins with the database, and that of an entry with the table (`LeaseAttachments`).
  private static func leadingOID(of value: [UInt8]) -> OID? {
    value.count < 4 ? nil : value.withBytes { $0.littleEndian(0, as: UInt32.self) }
  }
}
