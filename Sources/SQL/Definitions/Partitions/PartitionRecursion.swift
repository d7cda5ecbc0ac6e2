import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Decides to which tables of a partition tree a part of ALTER TABLE applies.
///
/// The tables of a tree have the same columns, and a partition has all constraints of its parent. A change that would break this
/// is rejected: on a partition, or with ONLY. New columns and constraints are copied by `PartitionInheritance` instead of repeated.
struct PartitionRecursion {
  private let editor: SchemaEditor
  private let oid: OID
  private let isOnly: Bool
  /// The lowest level comes first.
  private let descendants: [OID]

  /// Locks the partitions of a locked table.
  init(of oid: OID, isOnly: Bool, _ editor: SchemaEditor) throws {
    let tables = try editor.lockDescendants(of: oid)
    self.editor = editor
    self.oid = oid
    self.isOnly = isOnly
    descendants = tables.reversed().map { $0.oid }
  }

  /// Returns nil for a table outside any tree.
  private func currentTables() throws -> (table: TableDescriptor, parent: TableDescriptor?)? {
    guard let known = editor.names.catalog.table(oid), known.isPartitioned || known.partitionOf != nil else {
      return nil
    }
    let table = try editor.lockTable(oid)
    return (table, table.partitionOf.flatMap { editor.names.catalog.table($0.parent) })
  }

  /// Returns the whole tree, for a change that must start at the top of its inheritance and reach every partition.
  private func wholeTree(_ action: String, isInherited: Bool) throws -> [OID] {
    guard !isInherited else {
      throw SQLError(
        .invalidTableDefinition, "cannot \(action), which is inherited", hint: "Change the partitioned table.")
    }
    guard !isOnly || descendants.isEmpty else { throw SQLError.mustRecurse("cannot \(action) without its partitions") }
    return try ownedTree()
  }

  /// Throws 42501 unless the current role owns all partitions.
  private func ownedTree() throws -> [OID] {
    for partition in descendants.compactMap({ editor.names.catalog.relation($0) }) {
      try editor.access.requireOwnership(of: editor.access.securable(partition))
    }
    return descendants + [oid]
  }

  /// Returns the tables on which the change runs. The named table is the last, so it sees the others in their new form.
  func targets(of change: Syntax.TableChange) throws -> [OID] {
    guard let (table, parent) = try currentTables() else { return [oid] }
    switch change {
    case .addColumn:
      guard parent == nil else { throw SQLError(.wrongObjectType, "cannot add column to a partition") }
      _ = try wholeTree("add a column to a table", isInherited: false)
    case .dropColumn(let name, _, _) where table.hasColumn(name):
      try table.checkIsOutsidePartitionKey(name)
      return try wholeTree("drop column \"\(name)\"", isInherited: parent != nil)
    case .alterColumn(let name, let change): return try targets(of: change, column: name, in: table, parent)
    case .addConstraint(let constraint) where table.isPartitioned:
      if case .check = constraint.kind { _ = try wholeTree("add a check to a table", isInherited: false) }
      if case .foreignKey = constraint.kind, isOnly || !constraint.checksExistingRows {
        throw SQLError(
          .wrongObjectType, "cannot use ONLY or NOT VALID for a foreign key of partitioned table \"\(table.name)\"")
      }
    case .addIndexConstraint where table.isPartitioned:
      throw SQLError.unsupported("ADD CONSTRAINT … USING INDEX on a partitioned table")
    case .dropConstraint(let name, _, _):
      let isInherited = table.inheritsConstraint(named: name, from: parent)
      if isInherited || table.hasCheck(name) {
        return try wholeTree("drop constraint \"\(name)\"", isInherited: isInherited)
      }
    case .validateConstraint(let name) where table.checks.contains(where: { $0.name == name && !$0.isValidated }):
      return try wholeTree("validate constraint \"\(name)\"", isInherited: false)
    case .alterConstraint(let name, _, _)
    where table.foreignKeys.contains(where: { $0.name == name && $0.inheritedFrom != nil }):
      throw SQLError(
        .objectNotInPrerequisiteState, "cannot alter constraint \"\(name)\", which is inherited",
        hint: "Change the partitioned table.")
    default: break
    }
    return [oid]
  }

  private func targets(
    of change: Syntax.ColumnChange, column name: String, in table: TableDescriptor, _ parent: TableDescriptor?
  )
    throws -> [OID]
  {
    try table.checkIsNoSystemColumn(name)
    _ = try table.position(of: Syntax.Name(name: name))
    func isNotNull(in table: TableDescriptor?) -> Bool {
      table?.columns.contains { $0.name == name && $0.isNotNull } ?? false
    }
    switch change {
    case .setType, .dropExpression:
      if case .setType = change { try table.checkIsOutsidePartitionKey(name) }
      return try wholeTree("alter column \"\(name)\"", isInherited: parent != nil)
    case .setDefault, .setExpression: return try isOnly ? [oid] : ownedTree()
    case .setNotNull(true):
      if descendants.allSatisfy({ isNotNull(in: editor.names.catalog.table($0)) }) { return [oid] }
      return try wholeTree("add NOT NULL to a table", isInherited: false)
    case .setNotNull(false):
      return try wholeTree("drop NOT NULL of column \"\(name)\"", isInherited: isNotNull(in: parent))
    default: return [oid]
    }
  }

  /// Returns the partitions in which a column or a check has to be renamed too.
  func otherTables(renaming part: Syntax.Object.Part) throws -> [OID] {
    guard let (table, parent) = try currentTables() else { return [] }
    switch part {
    case .column(let name) where table.hasColumn(name):
      return try wholeTree("rename column \"\(name)\"", isInherited: parent != nil).dropLast()
    case .constraint(let name) where table.hasCheck(name):
      return try wholeTree("rename constraint \"\(name)\"", isInherited: parent?.hasCheck(name) == true).dropLast()
    default: return []
    }
  }
}

extension TableDescriptor {

  fileprivate func hasCheck(_ name: String) -> Bool { checks.contains { $0.name == name } }

  /// Throws 42P16 if the partition key uses the column.
  func checkIsOutsidePartitionKey(_ name: String) throws {
    guard partitionKey?.usedColumns.contains(where: { column($0).name == name }) == true else { return }
    throw SQLError(
      .invalidTableDefinition,
      "cannot change column \"\(name)\" because it is part of the partition key of relation \"\(self.name)\"")
  }
}

extension SQLError {
  static func mustRecurse(_ message: String) -> SQLError {
    SQLError(.invalidTableDefinition, message, hint: "Omit ONLY.")
  }
}
