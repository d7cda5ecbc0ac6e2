import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Makes tables inherit from others, and ends that (Docs/Decisions/0230).
///
/// # Invariants
///
/// 1. A child names its parents, and each parent names the child. There is no cycle.
/// 2. A child has every column of its parents, with the same type and collation, and every check that is not NO INHERIT.
struct InheritanceEditor {
  private let editor: SchemaEditor
  private var catalog: StoredCatalog { editor.names.catalog.stored }

  init(_ editor: SchemaEditor) { self.editor = editor }

  // MARK: - Locks

  /// Locks the tables of INHERITS. Throws 42501, 42809 or 42P07.
  func lockParents(_ names: [Syntax.Name]) throws -> [TableDescriptor] {
    var parents: [TableDescriptor] = []
    for name in names {
      try editor.hierarchy.lockTables(above: name, for: .ownership)
      guard let parent = try editor.locking(.againstWriters).lockTable(name) else {
        preconditionFailure("a missing table is an error")
      }
      guard !parent.isPartitioned, parent.partitionOf == nil else {
        throw SQLError(
          .wrongObjectType, "cannot inherit from \"\(parent.name)\", which is partitioned or a partition",
          hint: parent.isPartitioned ? "Use PARTITION OF or ATTACH PARTITION." : nil)
      }
      guard !parents.contains(where: { $0.oid == parent.oid }) else { throw Self.inheritedTwice(parent) }
      parents.append(parent)
    }
    return parents
  }

  private static func inheritedTwice(_ parent: TableDescriptor) -> SQLError {
    SQLError(.duplicateTable, "relation \"\(parent.name)\" would be inherited from more than once")
  }

  // MARK: - Adding a parent

  /// ALTER TABLE … INHERIT.
  func addParent(_ name: Syntax.Name, to oid: OID) throws {
    try Self.checkParentsCanChange(of: editor.lockTable(oid))
    let parent = try lockParents([name])[0]
    let child = try editor.lockTable(oid)
    try Self.checkPersistence(of: oid, below: parent)
    guard !([parent] + catalog.tables(above: parent)).contains(where: { $0.oid == oid }) else {
      throw SQLError(
        .duplicateTable, "circular inheritance not allowed",
        detail: "\"\(parent.name)\" is already a child of \"\(child.name)\".")
    }
    guard !child.parents.contains(parent.oid) else { throw Self.inheritedTwice(parent) }
    try checkHasParts(child, of: parent)
    // A column or a check that has lost its parents through a cascade is the table's own, and must stay so.
    try adoptOrphanedParts(of: oid)
    try link(oid, to: parent)
  }

  /// Records the edge in both tables. The child must already have the parent's columns.
  func link(_ oid: OID, to parent: TableDescriptor) throws {
    try Self.checkPersistence(of: oid, below: parent)
    for trigger in try parent.triggers + editor.lockTable(oid).triggers { try Self.checkIsSupported(trigger) }
    try editor.updateTable(oid) { $0.parents.append(parent.oid) }
    // A trigger of the parent may create a child. The running statements continue with the tables that they have.
    var adding = editor
    adding.admitsActiveQueries = true
    try InheritanceEditor(adding).changeChildren(of: parent.oid) { $0 = ($0 + [oid]).sorted() }
  }

  private func changeChildren(of oid: OID, _ change: (inout [OID]) -> Void) throws {
    let parentEditor = editor.locking(.againstWriters)
    try parentEditor.updateTable(oid) { change(&$0.children) }
    try parentEditor.hierarchy.invalidateWriters(above: oid)
    try editor.refresh()
  }

  private static func checkParentsCanChange(of table: TableDescriptor) throws {
    guard table.isPartitioned || table.partitionOf != nil || table.ofType != nil else { return }
    let kind = table.ofType != nil ? "typed table" : table.partitionOf != nil ? "partition" : "partitioned table"
    throw SQLError(.wrongObjectType, "cannot change inheritance of \(kind) \"\(table.name)\"")
  }

  /// A permanent parent would have to name a child that only one session knows.
  static func checkPersistence(of oid: OID, below parent: TableDescriptor) throws {
    guard oid.isTemporary != parent.oid.isTemporary else { return }
    guard parent.oid.isTemporary else {
      throw SQLError.unsupported("a temporary table that inherits from a permanent one")
    }
    throw SQLError(.wrongObjectType, "cannot inherit from temporary relation \"\(parent.name)\"")
  }

  /// Throws 0A000 for a trigger that no table of a hierarchy can have.
  static func checkIsSupported(_ trigger: TriggerDescriptor) throws {
    guard trigger.isForEachRow, trigger.oldTable != nil || trigger.newTable != nil else { return }
    throw SQLError.unsupported("a row trigger with transition tables on a table with a parent or a child")
  }

  /// Throws 42804, 42P21 or 42P17 unless the second invariant would hold.
  private func checkHasParts(_ child: TableDescriptor, of parent: TableDescriptor) throws {
    for column in parent.columns { try PartitionRequirements.check(column, existsIn: child) }
    let copier = try DefinitionCopier(fromParent: parent, to: child, editor)
    for (column, position) in zip(parent.columns, copier.positions) where column.generation != nil {
      guard try copier.isSame(column.generation, as: child.columns[position].generation) else {
        throw SQLError(
          .datatypeMismatch, "column \"\(column.name)\" must be generated in the same way as in the parent")
      }
    }
    for check in parent.checks where check.isNoInherit != true {
      guard let own = child.checks.first(where: { $0.name === check.name }),
        try copier.isSame(check.expression, as: own.expression)
      else {
        throw SQLError(
          .datatypeMismatch, "table \"\(child.name)\" must have the parent's check constraint \"\(check.name)\"")
      }
      try own.checkCanStand(for: check, in: child)
    }
  }

  // MARK: - Removing a parent

  /// ALTER TABLE … NO INHERIT. The table keeps its columns and checks.
  func removeParent(_ name: Syntax.Name, from oid: OID) throws {
    let child = try editor.lockTable(oid)
    if child.partitionOf != nil { try Self.checkParentsCanChange(of: child) }
    let parent = try editor.names.relation(name).identity.oid
    guard child.parents.contains(parent) else {
      throw SQLError(.undefinedTable, "relation \"\(name.name)\" is not a parent of relation \"\(child.name)\"")
    }
    try editor.updateTable(oid) { $0.parents.removeAll { $0 == parent } }
    try changeChildren(of: parent) { $0.removeAll { $0 == oid } }
    try adoptOrphanedParts(of: oid)
  }

  /// Must precede the drop of a locked table.
  func prepareDrop(of table: TableDescriptor, outside dropped: Set<OID>) throws {
    for parent in table.parents where !dropped.contains(parent) {
      try changeChildren(of: parent) { $0.removeAll { $0 == table.oid } }
    }
  }

  /// Makes the columns and checks that a table no longer inherits its own.
  func adoptOrphanedParts(of oid: OID) throws {
    try editor.updateTable(oid) { table in table.adoptParts(missingFrom: table.parents.compactMap(catalog.table(_:))) }
  }

  /// Throws 0A000 if a cascade from `dropped` would take a generated column from a child, but leave it in a parent. The parent's
  /// expression can differ from the child's.
  func checkCascadeCanDrop(_ column: ColumnDescriptor, of table: TableDescriptor, with dropped: Referent) throws {
    for parent in table.parents.compactMap(catalog.table(_:)) {
      guard let inherited = parent.columns.first(where: { $0.name === column.name }) else { continue }
      if case .column(let id, _) = dropped {
        let inputs: [String] = inherited.generation?.columns.map { parent.column($0).name } ?? []
        if inputs.contains(exactly: table.column(id).name) { continue }
      } else if inherited.generation?.objects.contains(dropped.object) == true {
        continue
      }
      throw SQLError.unsupported(
        "dropping the inherited column \"\(column.name)\" of table \"\(table.name)\" by a cascade",
        hint: "Use NO INHERIT first.")
    }
  }
}

extension CheckDescriptor {
  /// Throws 42P17 unless this check of a child promises as much as an inherited one with the same expression.
  func checkCanStand(for inherited: CheckDescriptor, in child: TableDescriptor) throws {
    guard isNoInherit == true || !isValidated && inherited.isValidated else { return }
    throw SQLError(
      .invalidObjectDefinition,
      "constraint \"\(name)\" conflicts with a \(isNoInherit == true ? "NO INHERIT" : "NOT VALID") constraint on table \"\(child.name)\""
    )
  }
}
