import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Runs the actions of one ALTER TABLE in PostgreSQL's order. `Propagation` chooses the tables, and an editor changes each of them.
///
/// Each action reads the table's current descriptor and saves it again, because an action can change the table through a foreign key.
struct TableAlteration {
  /// The actions of a statement run in this order, and within a pass in the order in which they were written.
  private enum Pass {
    case drops, typeChanges, newColumns, promotedIndexes, others
  }

  private let editor: SchemaEditor
  private let table: TableDescriptor
  private let propagation: Propagation

  static func run(_ changes: [Syntax.TableChange], on name: Syntax.Name, ifExists: Bool, _ editor: SchemaEditor) throws
  {
    if case .view? = try editor.names.find(name) {
      return try ViewEditor(editor).alter(Syntax.Object(kind: .view, name: name, ifExists: ifExists), changes)
    }
    guard let table = try editor.lockTable(name, ifExists: ifExists) else { return }
    try editor.transaction.triggers.checkHasNoEvents(.table(table), command: "ALTER TABLE")
    for change in changes { try TypedTables.check(change, of: table) }
    let propagation = Propagation(from: table, named: name, editor)
    try TableAlteration(editor: editor, table: table, propagation: propagation).run(changes)
    let hints: [Syntax.HintChange] = changes.compactMap { if case .hint(let hint) = $0 { hint } else { nil } }
    try TableOptions.apply(hints, to: name, editor)
  }

  private func run(_ changes: [Syntax.TableChange]) throws {
    func actions(in pass: Pass) -> [Syntax.TableChange] { changes.filter { Self.pass(of: $0) == pass } }
    // A USING clause sees the original row, so a dropped column that it reads remains until the types have changed.
    let stillRead = try columnsOnlyRead(by: actions(in: .typeChanges))
    var postponed: [Syntax.TableChange] = []
    for change in actions(in: .drops) {
      guard case .dropColumn(let name, _, let cascades) = change, stillRead.contains(exactly: name) else {
        try apply(change)
        continue
      }
      let dropper = ObjectDropper(editor, cascades: cascades)
      try propagation.run([change]) { try dropper.dropDependents(ofColumn: name, of: $0) }
      postponed.append(change)
    }
    try changeTypes(actions(in: .typeChanges))
    try postponed.forEach(apply)
    try addColumns(actions(in: .newColumns))
    try (actions(in: .promotedIndexes) + actions(in: .others)).forEach(apply)
  }

  private static func pass(of change: Syntax.TableChange) -> Pass {
    switch change {
    case .dropColumn, .dropConstraint, .alterColumn(_, .setDefault(nil)), .alterColumn(_, .setNotNull(false)),
      .alterColumn(_, .dropIdentity), .alterColumn(_, .dropExpression):
      .drops
    case .alterColumn(_, .setType): .typeChanges
    case .addColumn: .newColumns
    case .addIndexConstraint: .promotedIndexes
    default: .others
    }
  }

  private func apply(_ change: Syntax.TableChange) throws {
    if case .validateConstraint(let name) = change {
      try PatternConverter(editor).convertCheck(name, of: table.oid, propagation)
    }
    try propagation.run([change]) { try edit($0, by: change) }
    // A later action can look for the keys to a table, or call a function that deletes referenced rows.
    if case .addConstraint(let constraint) = change, case .foreignKey = constraint.kind { try editor.runReactions() }
  }

  /// Applies an action to one table.
  private func edit(_ oid: OID, by change: Syntax.TableChange) throws {
    switch change {
    case .addColumn: preconditionFailure("the new columns of a statement are added together")
    case .dropColumn(let name, let ifExists, let cascades):
      try ObjectDropper(editor, cascades: cascades).dropColumn(name, of: oid, ifExists: ifExists)
    case .alterColumn(let name, let change): try ColumnEditor(editor).alter(name, of: oid, change)
    case .addConstraint(let constraint): try ConstraintEditor(editor).add(constraint, to: oid, isEmpty: false)
    case .addIndexConstraint(let constraint): try IndexPromotion(constraint, editor).run(on: oid)
    case .dropConstraint(let name, let ifExists, let cascades):
      try ObjectDropper(editor, cascades: cascades).dropConstraint(name, of: oid, ifExists: ifExists)
    case .validateConstraint(let name): try ConstraintEditor(editor).validate(name, of: oid)
    case .alterConstraint(let name, let isDeferrable, let isDeferred):
      try ConstraintEditor(editor).setTiming(
        of: name, in: oid, isDeferrable: isDeferrable, isInitiallyDeferred: isDeferred)
    case .setRowType(let type): try TypedTables(editor).setType(type, of: oid)
    case .setParent(let parent, isInherited: true): try InheritanceEditor(editor).addParent(parent, to: oid)
    case .setParent(let parent, isInherited: false): try InheritanceEditor(editor).removeParent(parent, from: oid)
    case .rowSecurity(let change): try RowPolicyEditor(editor).apply(change, to: oid)
    case .setTriggerMode(let selection, let mode):
      try TriggerEditor(editor).setMode(mode, of: selection, on: oid, named: editor.lockTable(table.oid))
    case .hint(let hint): try HintEditor(editor).store(hint, ofTable: oid)
    }
  }

  // MARK: - Actions that are applied together

  private static func types(in changes: [Syntax.TableChange]) -> [(column: String, change: Syntax.TypeChange)] {
    changes.compactMap { if case .alterColumn(let name, .setType(let type)) = $0 { (name, type) } else { nil } }
  }

  /// Returns the columns that the USING clauses read, and whose own types do not change.
  private func columnsOnlyRead(by changes: [Syntax.TableChange]) throws -> [String] {
    let types = Self.types(in: changes)
    guard !types.isEmpty else { return [] }
    let read = try ColumnTypeEditor(editor).columnsRead(by: types.map { $0.change }, in: table)
    return read.filter { name in !types.contains { $0.column === name } }
  }

  private func changeTypes(_ changes: [Syntax.TableChange]) throws {
    guard !changes.isEmpty else { return }
    try propagation.run(changes) { try ColumnTypeEditor(editor).setTypes(Self.types(in: changes), of: $0) }
  }

  private func addColumns(_ changes: [Syntax.TableChange]) throws {
    guard !changes.isEmpty else { return }
    var additions: [ColumnEditor.Addition] = []
    for case .addColumn(let column, let constraints, let ifNotExists) in changes {
      additions.append(ColumnEditor.Addition(column: column, constraints: constraints, ifNotExists: ifNotExists))
    }
    var constraints: [Syntax.Constraint] = []
    try propagation.run(changes) { constraints = try ColumnEditor(editor).add(additions, to: $0) }
    for constraint in constraints.sorted(by: { $0.rank < $1.rank }) { try apply(.addConstraint(constraint)) }
  }
}
