import FSSQLTypes

// Converts between the planner's statistics and the form that they have in PostgreSQL's views and dumps (Docs/Decisions/0384).

extension TableStatistics {
  /// More rows would only risk an overflow in the estimates.
  private static var rowsMax: Double { 1e13 }

  /// Like `column`, but ignores the entries that ANALYZE leaves for an empty table, which say nothing.
  package func measuredColumn(_ id: UInt16) -> ColumnStatistics? {
    column(id).flatMap { rows != 0 || $0.restoredDistinct != nil ? $0 : nil }
  }

  /// Sets the number of rows, which is negative if it is unknown. The numbers of values that grow with the table follow.
  package mutating func restore(rows new: Double) {
    let old = rows
    columns = columns.filter { measuredColumn($0.id) != nil }
    rows = new < 0 ? -1 : min(new, Self.rowsMax)
    for position in columns.indices {
      let distinct = columns[position].postgresDistinct(tableRows: old)
      columns[position].restore(distinct: distinct, tableRows: rows)
    }
  }

  /// Returns the id of an expression, which it adds if necessary.
  package mutating func addExpression(_ text: String) -> UInt16 {
    if let id = id(ofExpression: text) { return id }
    let known = expressions ?? []
    expressions = known + [text]
    return Self.id(ofExpressionAt: known.count)
  }

  /// Changes the statistics of a column or an expression, which it adds if necessary.
  package mutating func changeColumn(_ id: UInt16, _ change: (inout ColumnStatistics) throws -> Void) rethrows {
    var changed = ColumnStatistics(id: id, sample: [], tableRows: 0, detail: 1)
    changed.restore(distinct: 0, tableRows: rows)
    if let known = measuredColumn(id) { changed = known }
    try change(&changed)
    columns.removeAll { $0.id == id }
    columns.insert(changed, at: columns.firstIndex { $0.id > id } ?? columns.count)
  }
}

extension ColumnStatistics {
  /// The guesses for an unknown number of rows, of values, and of bytes.
  private static var guesses: (rows: Double, values: Double, width: Int) { (10_000, 200, 32) }
  /// The key of a string is so much longer than PostgreSQL's stored form.
  private static var extraKeyBytes: Int { 2 }

  /// Returns `n_distinct`. A number of values that is likely to grow with the table is a negative share of its rows.
  package func postgresDistinct(tableRows: Double) -> Double {
    restoredDistinct
      ?? (tableRows > 0 && distinctValues > tableRows / 10 ? -distinctValues / tableRows : distinctValues)
  }

  /// Takes `n_distinct`, which is 0 if it is unknown.
  package mutating func restore(distinct: Double, tableRows: Double) {
    restoredDistinct = distinct
    let rows = tableRows < 0 ? Self.guesses.rows : tableRows
    distinctValues = distinct > 0 ? distinct : distinct < 0 ? (min(1, -distinct) * rows).rounded() : Self.guesses.values
  }

  /// Returns `avg_width`, in bytes.
  package func postgresWidth(of type: SQLType) -> Int {
    type.length > 0 ? Int(type.length) : averageBytes.map { max(0, $0 - Self.extraKeyBytes) } ?? Self.guesses.width
  }

  package mutating func restore(width: Int, of type: SQLType) {
    averageBytes = max(0, min(width, 1 << 30)) + (type.length > 0 ? 1 : Self.extraKeyBytes)
  }

  /// Keeps the `detail` most common values. There is one share from 0 to 1 for each value.
  package mutating func restore(commonValues values: [Datum], shares: [Double], detail: Int) {
    let kept = shares.indices.sorted { (shares[$1], $0) < (shares[$0], $1) }.prefix(detail)
    commonValues = kept.map { SampledValue.start(of: values[$0]) }
    commonShares = kept.map { shares[$0] }
  }

  /// Keeps enough bounds for `detail` groups. They are sorted again, because they may be in the order of a collation.
  package mutating func restore(histogram bounds: [Datum], detail: Int) {
    var buffer: [UInt8] = []
    var sorted = bounds.map { SampledValue($0, using: &buffer) }
    sorted.sort()
    let groups = min(detail, sorted.count - 1)
    histogram = groups > 0 ? (0...groups).map { sorted[$0 * (sorted.count - 1) / groups].start } : []
  }
}
