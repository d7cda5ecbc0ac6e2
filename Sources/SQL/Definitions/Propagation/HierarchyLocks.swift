import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Locks the tables above and below a table, in the editor's mode. Partitions and inheritors are treated alike.
///
/// Invariant: a change of a table's children raises the revision of that table and of all tables above it. The lock on the table that a
/// statement names thus pins the set of tables that the statement reads and writes.
struct HierarchyLocks {
  private let editor: SchemaEditor
  private var catalog: StoredCatalog { editor.names.catalog.stored }

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Locks all tables below a locked one, and returns their current descriptors from the top down.
  @discardableResult func lockTables(below oid: OID) throws -> [TableDescriptor] {
    func tables() -> [TableDescriptor] { catalog.table(oid).map(catalog.tables(below:)) ?? [] }
    let keys: [CatalogKey] = tables().map { .object($0.oid) }
    guard !keys.isEmpty else { return [] }
    try editor.lock(keys, SessionLock(editor.schemaLock.mode))
    return tables()
  }

  /// Like `lockTables(below:)`, for the indexes, foreign keys and triggers that only partitions share with their parent.
  @discardableResult func lockPartitions(below oid: OID) throws -> [TableDescriptor] {
    try catalog.table(oid)?.isPartitioned == true ? lockTables(below: oid) : []
  }

  /// Locks the tables above the one with this name from the top down, as writers do. Throws 42501 without the right to that table.
  func lockTables(above name: Syntax.Name, for right: SchemaEditor.Right) throws {
    guard case .table(let table)? = try editor.names.find(name), !table.allParents.isEmpty else { return }
    try editor.require(right, to: .table(table))
    // As in PostgreSQL, the readers of a parent can continue while it loses an inheritor.
    let lock: SchemaLock = table.partitionOf == nil ? .againstWriters : editor.schemaLock
    for other in catalog.tables(above: table).reversed() {
      try editor.lock([.object(other.oid)], SessionLock(lock.mode))
    }
  }

  /// Makes the writers of a table and of all its partitions read the catalog again.
  func invalidateWriters(below oid: OID) throws {
    for var table in try [editor.lockTable(oid)] + lockPartitions(below: oid) {
      table.revision &+= 1
      try editor.save(.table(table))
    }
    try editor.refreshNames()
  }

  /// Makes the writers of a table and of all tables above it read the catalog again. Each change of its children calls this.
  func invalidateWriters(above oid: OID) throws {
    var pending = [oid]
    var seen: Set<OID> = [oid]
    while let next = pending.popLast() {
      try editor.updateTable(next) { table in
        table.revision &+= 1
        pending += table.allParents.filter { seen.insert($0).inserted }
      }
    }
  }
}
