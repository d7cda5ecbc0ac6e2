import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// To which tables of a hierarchy a change applies. The rules are PostgreSQL's (Docs/Internals/Schema-changes.md).
struct ChangeScope {
  enum Reach {
    /// The change runs on the named table alone.
    case namedTable
    /// It runs on the named table, and the tables below then inherit what it has added or altered (`InheritedParts`).
    case passedOn
    /// It is repeated on all tables below, which the role must own.
    case tablesBelow
    /// Likewise, but no table may also inherit the part from elsewhere.
    case sharing(InheritedPart)
    /// It removes the part, and is repeated on the tables that have the part only because of the named one.
    case losing(InheritedPart)
    /// It is repeated on all partitions, whoever owns them, because it changes their copies of the named table's parts.
    case partitions
  }

  /// What ONLY does if the table has children.
  enum OnlyClause {
    case limitsReach
    case isRejected(SQLState)
  }

  let reach: Reach
  var only = OnlyClause.limitsReach
  /// Whether pending trigger events of a table below make the change fail with 55006.
  var conflictsWithEvents = true

  private static let required = OnlyClause.isRejected(.invalidTableDefinition)
  private static let namedTable = ChangeScope(reach: .namedTable, conflictsWithEvents: false)

  /// Returns the scope of an action of ALTER TABLE. No switch here has a default, so a new action does not compile without a scope. If the
  /// table lacks the named column or constraint, the scope is that table, whose editor reports the error.
  static func of(_ change: Syntax.TableChange, on table: TableDescriptor, in catalog: StoredCatalog) -> ChangeScope {
    switch change {
    case .addColumn(let column, _, _):
      guard !table.hasColumn(column.name.name) else { return ChangeScope(reach: .passedOn, conflictsWithEvents: false) }
      return ChangeScope(reach: .passedOn, only: required)
    case .dropColumn(let name, _, _): return table.hasColumn(name) ? dropping(.column(name), of: table) : namedTable
    case .alterColumn(let name, let change):
      return table.hasColumn(name) ? of(change, column: name, on: table, in: catalog) : namedTable
    case .addConstraint(let constraint): return adding(constraint, to: table)
    case .addIndexConstraint, .alterConstraint: return ChangeScope(reach: .passedOn, conflictsWithEvents: false)
    case .dropConstraint(let name, _, _):
      guard !table.has(.check(name)) else { return dropping(.check(name), of: table) }
      return table.isPartitioned ? ChangeScope(reach: .passedOn) : namedTable
    case .validateConstraint(let name):
      guard table.inheritableCheck(name)?.isValidated == false else {
        return ChangeScope(reach: .passedOn, conflictsWithEvents: false)
      }
      return ChangeScope(reach: .tablesBelow, only: required, conflictsWithEvents: false)
    case .setTriggerMode: return ChangeScope(reach: .partitions, conflictsWithEvents: false)
    case .hint(let hint): return of(hint)
    case .setRowType, .setParent, .rowSecurity: return namedTable
    }
  }

  /// Returns the scope of RENAME COLUMN or RENAME CONSTRAINT.
  static func renaming(_ part: InheritedPart, of table: TableDescriptor) -> ChangeScope {
    table.has(part) ? ChangeScope(reach: .sharing(part), only: required, conflictsWithEvents: false) : namedTable
  }

  private static func of(
    _ change: Syntax.ColumnChange, column name: String, on table: TableDescriptor, in catalog: StoredCatalog
  ) -> ChangeScope {
    switch change {
    case .setType: return ChangeScope(reach: .sharing(.column(name)), only: required)
    case .dropExpression: return ChangeScope(reach: .sharing(.column(name)), only: .isRejected(.featureNotSupported))
    case .setDefault, .setExpression: return ChangeScope(reach: .tablesBelow)
    case .setNotNull(let isNotNull):
      // An inheritor can differ from its parent. A partition has each NOT NULL of its parent.
      guard table.isPartitioned else { return ChangeScope(reach: .tablesBelow) }
      guard isNotNull, catalog.tables(below: table).allSatisfy({ $0.isNotNull(name) }) else {
        return ChangeScope(reach: .tablesBelow, only: required)
      }
      return ChangeScope(reach: .namedTable, conflictsWithEvents: !table.isNotNull(name))
    case .addIdentity, .setIdentity, .dropIdentity: return namedTable
    }
  }

  private static func of(_ change: Syntax.HintChange) -> ChangeScope {
    switch change {
    case .columnProperty(_, let property, _):
      property == .compression ? namedTable : ChangeScope(reach: .tablesBelow, conflictsWithEvents: false)
    case .parameters, .setLogged, .cluster, .replicaIdentity, .columnParameters: namedTable
    }
  }

  private static func adding(_ constraint: Syntax.Constraint, to table: TableDescriptor) -> ChangeScope {
    switch constraint.kind {
    case .check(_, isNoInherit: true): return ChangeScope(reach: .passedOn, conflictsWithEvents: false)
    case .check:
      // A table may declare a check that it has only inherited. Its children have that check already.
      let exists = constraint.name.flatMap(table.inheritableCheck) != nil
      return ChangeScope(reach: .passedOn, only: exists ? .limitsReach : required)
    case .foreignKey: return ChangeScope(reach: .passedOn, conflictsWithEvents: table.isPartitioned)
    case .primaryKey, .unique: return ChangeScope(reach: .passedOn, conflictsWithEvents: false)
    }
  }

  /// With ONLY, the inheritors keep the part as their own. A partition cannot.
  private static func dropping(_ part: InheritedPart, of table: TableDescriptor) -> ChangeScope {
    ChangeScope(reach: .losing(part), only: table.isPartitioned ? required : .limitsReach)
  }
}

extension TableDescriptor {
  func isNotNull(_ column: String) -> Bool { columns.contains { $0.name === column && $0.isNotNull } }
}
