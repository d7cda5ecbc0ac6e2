import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

// Generated columns (Docs/Decisions/0128).

extension Binder {
  /// Checks the expression of a new generated column, and returns its stored form. `generated` has the positions of all
  /// generated columns. Throws 42P17.
  package func storedGeneration(
    _ syntax: Syntax.Expression, of column: ColumnDescriptor, in table: TableDescriptor, generated: [Int]
  ) throws -> StoredExpression {
    let (scope, ids) = scope(for: table)
    let value = try bind(syntax, in: scope, clause: .generation)
    let used = value.freeColumns
    for position in generated where used.contains(ids[position]) {
      throw SQLError(
        .invalidObjectDefinition,
        "cannot use generated column \"\(table.columns[position].name)\" in column generation expression")
    }
    _ = try assign(value, to: column)
    guard value.isImmutable else { throw SQLError(.invalidObjectDefinition, "generation expression is not immutable") }
    return try stored(
      value.type == .unknown ? coerce(value, to: column.type, modifier: -1) ?? value : value, assignedTo: column.type)
  }

  func generatedValues(of table: TableDescriptor, columns ids: [ColumnID]) throws -> [(
    position: Int, value: Expression
  )] {
    var values: [(position: Int, value: Expression)] = []
    for (position, column) in table.columns.enumerated() {
      guard let stored = column.generation else { continue }
      values.append((position, try assign(stored: bind(stored, in: table, columns: ids), to: column)))
    }
    return values
  }

  /// Returns the expression of one table for another, whose columns at `positions` take the place of the first one's.
  package func copy(
    _ original: StoredExpression, of source: TableDescriptor, to table: TableDescriptor, positions: [Int]
  )
    throws -> StoredExpression
  {
    let ids = scope(for: table).columns
    return try stored(bind(original, in: source, columns: positions.map { ids[$0] }))
  }
}

extension TableRules {
  /// Notes the ids of the columns in SET. As in PostgreSQL, the update then evaluates only the generated columns that may follow them.
  ///
  /// That is a matter of rights too: the action of a foreign key evaluates them as the table's owner, with the caller's search path.
  mutating func noteUpdate(assigning assigned: [UInt16]) {
    guard !generated.isEmpty, !assigned.isEmpty else { return }
    let updated = table.updatedColumns(assigning: assigned)
    keptGenerated = generated.map { $0.position }.filter { !updated.contains(table.columns[$0].id) }
  }
}

extension Modification {
  /// Puts the expressions of the generated columns among the new values. An update keeps those whose inputs it keeps. If a
  /// trigger can still change the row, they are null until it has run.
  mutating func addGeneratedValues() {
    let rules = rules
    let isPostponed = isIntercepted
    func completed(_ given: [Expression]) -> [Expression] {
      let changed = Set(zip(rules.columns, given).filter { $0 != $1.column }.map { $0.0 })
      var values = given
      for (position, value) in rules.generated {
        if isPostponed {
          values[position] = Expression(.null, type: value.type)
        } else if changed.contains(rules.columns[position]) || !changed.isDisjoint(with: value.freeColumns) {
          values[position] = value
        }
      }
      return values
    }
    values = values.map(completed)
    let updated = onConflict?.values.map(completed)
    onConflict?.values = updated
  }
}

extension ColumnDescriptor {
  /// The error for a value that a client gives to a generated column.
  package var givenValueError: SQLError {
    SQLError(
      .generatedAlways, "cannot insert a non-DEFAULT value into column \"\(name)\"",
      detail: "Column \"\(name)\" is a generated column.")
  }
}

extension TableDescriptor {
  /// Returns the columns that COPY transfers: the named ones, or all that are not generated. Throws 42P10.
  package func copiedColumns(_ names: [Syntax.Name]) throws -> [Syntax.Name] {
    for column in columns where column.generation != nil && names.contains(where: { $0.name === column.name }) {
      throw SQLError(
        .invalidColumnReference, "column \"\(column.name)\" is a generated column",
        detail: "Generated columns cannot be used in COPY.")
    }
    return names.isEmpty ? columns.filter { $0.generation == nil }.map { Syntax.Name(name: $0.name) } : names
  }
}
