import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

extension SchemaEditor {
  /// Throws 55006 if ALTER TABLE reaches a partition or an inheritor that has pending trigger events. All of these must be locked.
  func checkHasNoEvents(below table: TableDescriptor, reachedBy changes: [Syntax.TableChange]) throws {
    guard changes.contains(where: { $0.reachesTables(below: table) }) else { return }
    for other in names.catalog.stored.tables(below: table) {
      try transaction.triggers.checkHasNoEvents(.table(other), command: "ALTER TABLE")
    }
  }
}

extension Syntax.TableChange {
  /// Whether the change alters the columns of the tables below the named one, or the constraints on their values. As in PostgreSQL,
  /// an index does not count.
  fileprivate func reachesTables(below table: TableDescriptor) -> Bool {
    // The partitions already have each NOT NULL of their parent, which an inheritor may have dropped.
    func addsNotNull(to name: String) -> Bool {
      !table.isPartitioned || !table.columns.contains { $0.name == name && $0.isNotNull }
    }
    switch self {
    case .addColumn(let column, _, _): return !table.hasColumn(column.name.name)
    case .dropColumn(let name, _, _): return table.hasColumn(name)
    case .alterColumn(let name, let change):
      switch change {
      case .setNotNull(true): return addsNotNull(to: name)
      case .setNotNull(false), .setType, .setDefault, .setExpression, .dropExpression: return true
      case .addIdentity, .setIdentity, .dropIdentity: return false
      }
    case .addConstraint(let constraint):
      switch constraint.kind {
      case .check(_, let isNoInherit): return !isNoInherit
      case .primaryKey(let index): return index.nameParts.contains(where: addsNotNull)
      case .foreignKey: return table.isPartitioned
      case .unique: return false
      }
    case .addIndexConstraint(let constraint): return constraint.isPrimaryKey
    case .dropConstraint(let name, _, _): return table.isPartitioned || table.inheritableCheck(name) != nil
    case .validateConstraint, .alterConstraint, .setRowType, .setParent, .hint, .setTriggerMode, .rowSecurity:
      return false
    }
  }
}
