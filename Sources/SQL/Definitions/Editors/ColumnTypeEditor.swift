import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// ALTER COLUMN … TYPE. The rows are rewritten unless their stored values stay valid.
struct ColumnTypeEditor {
  private let editor: SchemaEditor
  private var columns: ColumnEditor { ColumnEditor(editor) }

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Returns the names of the columns that the USING clauses of some type changes read.
  func columnsRead(by changes: [Syntax.TypeChange], in table: TableDescriptor) throws -> [String] {
    let binder = Binder(editor.statement, names: editor.names)
    let (scope, ids) = binder.scope(for: table)
    let read = try changes.compactMap(\.using).map { try binder.bind($0, in: scope, clause: .transform).freeColumns }
    return zip(table.columns, ids).filter { _, id in read.contains { $0.contains(id) } }.map(\.0.name)
  }

  /// A table with new types, and the way to its new rows.
  struct Retyping {
    var table: TableDescriptor
    let binder: Binder
    /// The columns of an old row, and the values of the new one.
    let ids: [ColumnID]
    let values: [Expression]
    /// The positions of the columns that were named.
    let changed: [Int]

    /// Whether a column's values stay the same, in the same stored form.
    func keepsValues(at position: Int) -> Bool { ColumnTypeEditor.keepsValues(values[position], of: ids[position]) }
  }

  /// Checks the type changes of one statement, and changes nothing. Each USING clause sees the original row.
  func retyping(_ old: TableDescriptor, by changes: [(column: String, change: Syntax.TypeChange)]) throws -> Retyping {
    var table = old
    let binder = Binder(editor.statement, names: editor.names)
    let (scope, ids) = binder.scope(for: old)
    var values = ids.map(binder.reference)
    var changed = [Int]()
    for (name, change) in changes {
      try old.checkIsNoSystemColumn(name)
      let position = try old.position(of: Syntax.Name(name: name))
      try old.checkIsOutsidePartitionKey(name)
      guard change.using == nil || old.columns[position].generation == nil else {
        throw SQLError(.invalidColumnDefinition, "cannot specify USING when altering type of generated column")
      }
      guard !changed.contains(position) else {
        throw SQLError(.featureNotSupported, "cannot alter type of column \"\(name)\" twice")
      }
      (table.columns[position].type, table.columns[position].modifier) = try binder.resolve(change.type)
      table.columns[position].collation = try columns.collation(
        change.type.collation, for: table.columns[position].type)
      let source = try change.using.map { try bind(using: $0, in: scope, binder) } ?? values[position]
      values[position] = try conversion(of: source, to: table.columns[position], binder)
      changed.append(position)
    }
    for position in changed { try checkDependents(of: old.columns[position], in: old.oid) }
    try rebindExpressions(of: &table, changed: changed.map { table.columns[$0] })
    return Retyping(table: table, binder: binder, ids: ids, values: values, changed: changed)
  }

  /// Applies the type changes of one statement together.
  func setTypes(_ changes: [(column: String, change: Syntax.TypeChange)], of oid: OID) throws {
    let old = try editor.lockTable(oid)
    let retyping = try retyping(old, by: changes)
    var table = retyping.table
    let changed = retyping.changed
    for position in changed where table.columns[position].identity != nil {
      try table.columns[position].type.checkCanBeCounted(as: "identity column")
    }
    let keepsOrder = old.allIndexes.elementsEqual(table.allIndexes) {
      $0.columns.map(\.collator) == $1.columns.map(\.collator)
    }
    let keepsRows = table.fitsStorage && keepsOrder && changed.allSatisfy(retyping.keepsValues)
    let converted = changed.filter { position in
      let (before, after) = (old.columns[position].type, table.columns[position].type)
      let keepsType = before == after || before.category == .string && after.category == .string
      return !keepsRows || !keepsType
    }
    if !converted.isEmpty {
      try editor.transaction.foreignKeys.checkPending(holding: converted.map { old.columns[$0].name }, of: old)
    }
    if keepsRows {
      try validateChecks(of: table, afterChangingTypesOf: old)
    } else {
      try TableEditor(editor).rewrite(old, as: &table, values: (retyping.ids, retyping.values))
    }
    try editor.save(.table(table))
    for column in changed.map({ table.columns[$0] }) {
      if let sequence = columns.identitySequence(of: column) {
        try editor.alterSequence(
          editor.qualifiedName(sequence), [Syntax.Option(name: "as", values: [column.type.name], location: -1)],
          ifExists: false)
      }
      // A computed key can change although the column's values do not.
      for index in table.indexes
      where keepsRows && index.expressions.contains(where: { $0.columns.contains(column.id) }) {
        try IndexEditor(editor).rebuild(index.oid, of: oid)
      }
    }
  }

  /// Throws 42501 unless the current role may use the routines and schemas that the clause names, even if the table is empty.
  private func bind(using syntax: Syntax.Expression, in scope: Scope, _ binder: Binder) throws -> Expression {
    let earlierCount = binder.requirements.count
    let value = try binder.bind(syntax, in: scope, clause: .transform)
    try editor.access.authorize(Array(binder.requirements.dropFirst(earlierCount)))
    return value
  }

  /// Throws 0A000 if something uses the column that cannot follow a change of its type.
  private func checkDependents(of column: ColumnDescriptor, in table: OID) throws {
    let catalog = editor.names.catalog
    for dependent in catalog.dependencies(on: .column(column.id, of: table)).map({ $0.dependent }) {
      let user: String
      switch dependent.part {
      case .check, .index, .primaryKey, .columnDefault, .ownedSequence:
        // `setTypes` converts these.
        continue
      case .foreignKey, .parameter:
        // A `CatalogReaction` checks these against the new type.
        continue
      case .statistics:
        let expressions = catalog.addOn(dependent.object)?.statistics?.expressions ?? []
        guard expressions.contains(where: { $0.columns.contains(column.id) }) else { continue }
        user = "an expression of a statistics object"
      case .view: user = "a view or rule"
      case .routine: user = "a function or procedure"
      case .policy: user = "a policy"
      case .trigger: user = "a trigger"
      case .generatedColumn: user = "a generated column"
      case .publishedTable: user = "a publication"
      case .partitionKey:
        // Only an online rewrite gets here, and it converts the key.
        continue
      case .partition, .child, .typedTable, .addOn, .type, .attribute, .domainCheck, .column, .publishedSchema,
        .rewrite:
        preconditionFailure("this kind of dependent uses no column")
      }
      throw SQLError(
        .featureNotSupported, "cannot alter type of a column used by \(user)",
        detail: "\(editor.names.describe(dependent)) depends on column \"\(column.name)\"",
        hint: "Drop it, and create it again afterwards.")
    }
  }

  /// With another collation or another overload of a routine, a check can reject a value that it has accepted. Throws 23514.
  private func validateChecks(of table: TableDescriptor, afterChangingTypesOf old: TableDescriptor) throws {
    let changed = zip(old.columns, table.columns).filter { $0.collation != $1.collation }.map(\.1.id)
    var affected: [String] = []
    for (before, check) in zip(old.checks, table.checks) where check.isValidated {
      let usesOtherObjects = before.expression.objects != check.expression.objects
      if usesOtherObjects || check.expression.columns.contains(where: changed.contains) { affected.append(check.name) }
    }
    if !affected.isEmpty { try editor.rebuilder.validate(table, checks: affected) }
  }

  /// Returns the expression for a column's new values. Throws if the column cannot get its new type.
  private func conversion(of source: Expression, to column: ColumnDescriptor, _ binder: Binder) throws -> Expression {
    try columns.check([column])
    guard let value = try binder.coerce(source, to: column.type, modifier: column.modifier, in: .assignment) else {
      throw SQLError(
        .datatypeMismatch, "column \"\(column.name)\" cannot be cast automatically to type \(column.type.displayName)",
        hint: "You might need to specify \"USING \(Quoting.identifier(column.name))::\(column.type.displayName)\".")
    }
    return value
  }

  /// Whether an expression returns a column's values unchanged, in the same stored form.
  private static func keepsValues(_ value: Expression, of column: ColumnID) -> Bool {
    guard case .cast = value.operation else { return value.column == column }
    let source = value.arguments[0]
    guard Cast.preservesValues(from: source.type, to: value.type), !source.type.isFloat || source.type == value.type,
      keepsValues(source, of: column)
    else { return false }
    guard value.modifier >= 0 else { return true }
    guard source.type == value.type else { return false }
    if [.time, .timetz, .timestamp, .timestamptz].contains(value.type) {
      return value.modifier >= (source.modifier < 0 ? 6 : source.modifier)
    }
    guard source.modifier >= 0 else { return false }
    guard value.type == .numeric else {
      let isLimit = value.type == .varchar || value.type == .varbit
      return isLimit ? source.modifier <= value.modifier : source.modifier == value.modifier
    }
    let old = TypeModifier.numeric(source.modifier)
    let new = TypeModifier.numeric(value.modifier)
    return old.scale == new.scale && old.precision <= new.precision
  }

  /// Checks that the table's expressions and indexes are valid for the columns' new types, and stores them with their new casts.
  private func rebindExpressions(of table: inout TableDescriptor, changed: [ColumnDescriptor]) throws {
    let binder = Binder(editor.statement, names: editor.names)
    for column in changed {
      do { _ = try binder.defaultValue(of: column, in: table) } catch let error as SQLError
        where error.state == .datatypeMismatch
      {
        throw SQLError(
          .datatypeMismatch,
          "default for column \"\(column.name)\" cannot be cast automatically to type \(column.type.displayName)")
      }
    }
    binder.resolvesOverloadsAgain = true
    let rules = try binder.rules(for: table)
    for position in table.checks.indices {
      table.checks[position].expression = try binder.stored(rules.checks[position])
    }
    for index in table.allIndexes {
      let rule = try binder.rule(for: index, of: table, columns: rules.columns)
      try IndexEditor.check(rule)
      let predicate = try index.predicate.map { try binder.condition($0, in: table, columns: rules.columns) }
      try table.updateIndex(index.oid) { index in
        try CollationEditor.assignCollators(to: &index, boundAs: rule, binder)
        for position in index.columns.indices where index.columns[position].id == 0 {
          index.columns[position].expression = try binder.stored(rule.keys[position])
        }
        index.predicate = try predicate.map { try binder.stored($0) }
      }
    }
  }
}
