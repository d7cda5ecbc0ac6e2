import FSSQLTypes

// What the catalog says about the expiry of rows (Docs/Decisions/0220).
//
// Invariant: a table that stores rows has an `expiryIndex` for each of its `expiryColumns` at the end of every statement.

extension TableDescriptor {
  /// The storage parameter that names the `expiryColumn`.
  package static let expiryParameter = "expiry_column"

  /// Returns an index whose first entries are those of the rows with the earliest times in a column.
  package func expiryIndex(on column: UInt16) -> IndexDescriptor? { indexes.first { $0.isInOrder(of: column) } }

  /// Returns the id that this table has for the expiry column of `source`, which is the table itself or one above it.
  func column(matchingExpiryColumnOf source: TableDescriptor) -> UInt16? {
    guard let name = source.expiryColumn.map({ source.column($0).name }) else { return nil }
    return columns.first { $0.name === name }?.id
  }

  /// The items of `pg_class.reloptions`. An interval that has lost its column is left out, because no statement could set it.
  package var expiryParameters: [String] {
    var items: [String] = []
    if let expiryColumn {
      items.append("\(Self.expiryParameter)=\(column(expiryColumn).name)")
      if let interval = expiryOptions.intervalText { items.append("\(ExpiryOptions.intervalParameter)=\(interval)") }
    }
    if expiryOptions.isPaused { items.append("\(ExpiryOptions.pauseParameter)=true") }
    return items
  }

  /// Throws 42804 unless the expiry column, if there is one, has the type `timestamptz`.
  package func checkExpiryColumn() throws {
    guard let column = expiryColumn.map(column), column.type.isDomain || column.type != .timestamptz else { return }
    throw SQLError(
      .datatypeMismatch,
      "expiry column \"\(column.name)\" of table \"\(name)\" must have type timestamp with time zone",
      hint: "Choose another column, or RESET (expiry_column) before you change the type.")
  }
}

extension IndexDescriptor {
  /// Whether the index has all rows, in ascending order of a column and with the nulls last.
  package func isInOrder(of column: UInt16) -> Bool {
    let first = columns[0]
    return isValid && method == .btree && predicate == nil && first.id == column && !first.isDescending
      && !first.nullsFirst
  }
}
