import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Decides to which tables of a hierarchy a part of ALTER TABLE applies, like `PartitionRecursion`.
///
/// A *part* is a column or a check. Only the table at the top of its inheritance can rename, retype or drop it. New parts are passed
/// on by `InheritedParts` instead.
struct InheritanceRecursion {
  private enum Part {
    case column(String)
    case check(String)

    var description: String {
      switch self {
      case .column(let name): "column \"\(name)\""
      case .check(let name): "constraint \"\(name)\""
      }
    }
  }

  private let editor: SchemaEditor
  private let oid: OID
  private let isOnly: Bool
  private var catalog: StoredCatalog { editor.names.catalog.stored }

  /// Locks the inheritors of a locked table. Returns nil for a table outside any hierarchy.
  init?(of table: TableDescriptor, isOnly: Bool, _ editor: SchemaEditor) throws {
    guard table.isInHierarchy else { return nil }
    _ = try InheritanceEditor(editor).lockInheritors(of: table.oid)
    self.editor = editor
    self.isOnly = isOnly
    oid = table.oid
  }

  /// Returns the tables on which the change runs. The named table is the last. Throws 42P16 or 42501.
  func targets(of change: Syntax.TableChange) throws -> [OID] {
    let table = try editor.lockTable(oid)
    switch change {
    case .addColumn(let column, _, _) where isOnly && table.hasChildren && !table.hasColumn(column.name.name):
      throw SQLError.mustRecurse("column must be added to child tables too")
    case .dropColumn(let name, _, _) where table.hasColumn(name): return try tables(losing: .column(name), with: table)
    case .dropConstraint(let name, _, _) where table.inheritableCheck(name) != nil:
      return try tables(losing: .check(name), with: table)
    case .validateConstraint(let name) where table.inheritableCheck(name)?.isValidated == false:
      return try wholeHierarchy(below: table, to: "validate constraint \"\(name)\"")
    case .alterColumn(let name, let change) where table.hasColumn(name):
      return try targets(of: change, column: name, in: table)
    default: return [oid]
    }
  }

  private func targets(of change: Syntax.ColumnChange, column name: String, in table: TableDescriptor) throws -> [OID] {
    switch change {
    case .setType: return try tables(sharing: .column(name), with: table, to: "alter")
    case .dropExpression:
      guard !isOnly || !table.hasChildren else {
        throw SQLError.unsupported("DROP EXPRESSION without the child tables", hint: "Omit ONLY.")
      }
      return try tables(sharing: .column(name), with: table, to: "drop the expression of")
    case .setDefault, .setExpression, .setNotNull:
      return try isOnly ? [oid] : wholeHierarchy(below: table, to: "alter column \"\(name)\"")
    default: return [oid]
    }
  }

  /// Must follow a drop. The parts that the remaining tables no longer inherit become their own.
  func finishDrop() throws {
    for inheritor in try InheritanceEditor(editor).lockInheritors(of: oid) {
      try InheritanceEditor(editor).adoptOrphanedParts(of: inheritor.oid)
    }
  }

  /// Returns the tables other than the named one in which a column or a check has to be renamed too.
  func otherTables(renaming given: Syntax.Object.Part) throws -> [OID] {
    let table = try editor.lockTable(oid)
    let part: Part
    switch given {
    case .column(let name) where table.hasColumn(name): part = .column(name)
    case .constraint(let name) where table.inheritableCheck(name) != nil: part = .check(name)
    default: return []
    }
    return try tables(sharing: part, with: table, to: "rename").dropLast()
  }

  // MARK: - Sets of tables

  private func parents(of table: TableDescriptor, with part: Part) -> [OID] {
    switch part {
    case .column(let name): catalog.parents(of: table, withColumn: name)
    case .check(let name): catalog.parents(of: table, withCheck: name)
    }
  }

  private func isOnlyInherited(_ part: Part, in table: TableDescriptor) -> Bool {
    switch part {
    case .column(let name): table.columns.contains { $0.name == name && $0.isOnlyInherited == true }
    case .check(let name): table.inheritableCheck(name)?.isOnlyInherited == true
    }
  }

  private func inherited(_ part: Part, of table: TableDescriptor, to action: String) -> SQLError {
    SQLError(
      .invalidTableDefinition, "cannot \(action) inherited \(part.description) of relation \"\(table.name)\"",
      hint: "Change the parent, or use NO INHERIT.")
  }

  private func wholeHierarchy(below table: TableDescriptor, to action: String) throws -> [OID] {
    guard !isOnly || !table.hasChildren else { throw SQLError.mustRecurse("cannot \(action) without the child tables") }
    return try owned(catalog.inheritors(of: table))
  }

  /// Returns the inheritors from the lowest level up, and then the named table. Throws 42501 unless the current role owns them.
  private func owned(_ inheritors: [TableDescriptor]) throws -> [OID] {
    for inheritor in inheritors { try editor.require(.ownership, to: .table(inheritor)) }
    return inheritors.reversed().map { $0.oid } + [oid]
  }

  /// Returns the table and all its inheritors, none of which may also inherit the part from elsewhere.
  private func tables(sharing part: Part, with table: TableDescriptor, to action: String) throws -> [OID] {
    let members = [table] + catalog.inheritors(of: table)
    let oids = Set(members.map { $0.oid })
    for member in members where !parents(of: member, with: part).allSatisfy(oids.contains) {
      throw inherited(part, of: member, to: action)
    }
    return try wholeHierarchy(below: table, to: "\(action) \(part.description)")
  }

  /// Returns the table, and the inheritors that have the part only because of it.
  private func tables(losing part: Part, with table: TableDescriptor) throws -> [OID] {
    guard parents(of: table, with: part).isEmpty else { throw inherited(part, of: table, to: "drop") }
    guard !isOnly else { return [oid] }
    var losing: [TableDescriptor] = [table]
    var oids: Set<OID> = [oid]
    var position = 0
    // A child is examined after each of its parents that loses the part, and so also after the last one.
    while position < losing.count {
      for child in losing[position].children.compactMap(catalog.table(_:)) where !oids.contains(child.oid) {
        try editor.require(.ownership, to: .table(child))
        guard isOnlyInherited(part, in: child), parents(of: child, with: part).allSatisfy(oids.contains) else {
          continue
        }
        losing.append(child)
        oids.insert(child.oid)
      }
      position += 1
    }
    return try owned(Array(losing.dropFirst()))
  }
}
