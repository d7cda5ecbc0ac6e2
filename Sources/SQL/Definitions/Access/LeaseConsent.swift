import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// An object whose new owner has more rights than its former one.
struct RaisedCode {
  let oid: OID
  let formerOwner: Principal
}

/// Keeps a change of owner from letting the end of a lease run the former owner's code (Docs/Decisions/0256).
///
/// For example, `eve` adds a trigger to a table in which the administrator holds a lock, and the administrator then takes over her
/// objects. The end of that lease would trust the trigger. A lease cannot pause as expiry does, so the change of owner fails instead.
struct LeaseConsent {
  private let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Throws 55006 if deleting the rows of a lease can reach some of the code, unless the former owner could become the lease's owner.
  func check(_ raised: [RaisedCode]) throws {
    try editor.node.perform(.refreshDirectory)
    guard let leases = ServiceTable(ClientLeaseTable.name, editor.node) else { return }
    let attached = AttachedRows(editor)
    // Never iterated.
    var reachedByTable: [OID: [RaisedCode]] = [:]
    try editor.node.autonomously { storage in
      for id in try attached.leases(in: leases, storage) {
        let row = try storage.get([leases.key(ClientLeaseTable.leasePrefix + id)])[0]
        guard let owner = row.flatMap({ ClientLeaseRecord(value: Array(KeyValueTable.value(in: $0))) })?.owner else {
          continue
        }
        for table in try attached.tables(ofLease: id, in: leases, storage) {
          let reached = reachedByTable[table.oid] ?? code(among: raised, reachedFrom: table)
          reachedByTable[table.oid] = reached
          guard let code = reached.first(where: { !$0.formerOwner.canSetRole(owner) }) else { continue }
          throw SQLError(
            .objectInUse,
            "cannot change the owner, because a lease of role \"\(owner)\" has rows in table \"\(table.name)\"",
            detail: "The end of lease \(id) would run code that role \"\(code.formerOwner.name)\" has written.",
            hint: "Review the table's triggers, indexes and policies, and the foreign keys that refer to it. "
              + "Then drop those, or wait until the lease has ended.")
        }
      }
    }
  }

  /// A plain table of locks has no code, and so can change its owner at any time.
  private func code(among raised: [RaisedCode], reachedFrom table: TableDescriptor) -> [RaisedCode] {
    let ancestors = catalog.stored.ancestors(of: table)
    guard
      !table.triggers.isEmpty || table.rowSecurity.isEnabled
        || table.indexes.contains(where: { !$0.expressions.isEmpty })
        || ([table] + ancestors).contains(where: { !$0.referencedBy.isEmpty })
    else { return [] }
    let reached = catalog.objects(reachedByDeletingFrom: table.oid).union(ancestors.map { $0.oid })
    editor.statement.charge(work: 64 * reached.count)
    return raised.filter { reached.contains($0.oid) }
  }
}
