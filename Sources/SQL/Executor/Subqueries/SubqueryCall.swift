import FSSQLPlanner
import FSSQLTypes
import FSVectors

/// Obtains the results of a subquery for the rows of one input.
///
/// The subquery runs for one row at a time. Before that, its hash tables learn about the whole batch, so that they can decide to hash
/// all rows, or fetch the rows for the batch together. Only the rows that reach the expression count: one under OR or CASE causes no
/// work and no error for the others.
final class SubqueryCall {
  let query: CompiledSubquery
  /// Set if the subquery consists of nothing but one hash table, whose matches are its rows.
  let wholeTable: HashedRowsOperator?
  private let outer: OuterBinding
  /// Whether every row has the same result, and binds no values.
  private let isUncorrelated: Bool
  /// Each of the subquery's tables, and its keys for the input's rows.
  private let tables: [(table: HashedRowsOperator, keys: ExpressionList)]
  private let unknownRows = Selection()

  /// `alsoBinding` are further columns of the input that become outer values.
  init(_ query: CompiledSubquery, from input: VectorSet, alsoBinding more: [ColumnID] = [], _ plans: PlanCompiler)
    throws
  {
    let columns = query.subquery.outerColumns + more
    self.query = query
    wholeTable = query.tables.first.flatMap { $0 === query.root && !$0.hasConditions ? $0 : nil }
    outer = OuterBinding(columns, from: input, plans.context)
    isUncorrelated = columns.isEmpty
    tables = try query.tables.map {
      ($0, try ExpressionList($0.outerKeys, copiesColumns: true, plans.expressions(for: input)))
    }
  }

  /// Calls `body` with the index of each row and its result, while that row's values are bound.
  func forEachResult(_ rows: Rows, _ body: (Int, SubqueryResult) throws -> Void) throws {
    if isUncorrelated {
      let result = try query.result()
      for index in 0..<rows.count { try body(index, result) }
      return
    }
    defer { endBatch() }
    if rows.count > 1 { try announce(rows) }
    for index in 0..<rows.count {
      outer.bind(row: rows[index])
      try body(index, query.result())
    }
  }

  /// Calls `body` with each row's first match in `wholeTable`, or -1. Returns false, without a call, unless the table has the
  /// matches of all rows.
  func withFirstMatches(_ rows: Rows, _ body: (Selection) throws -> Void) throws -> Bool {
    guard rows.count > 1, wholeTable != nil else { return false }
    let (table, keys) = tables[0]
    defer { endBatch() }
    try table.expect(runs: rows.count)
    guard table.isLoaded || table.awaitsBatch, try keys.evaluateEarly(rows) else { return false }
    if table.awaitsBatch { try table.loadBatch(keys.vectors, count: rows.count) }
    guard table.isLoaded else { return false }
    try body(table.firstMatches(of: keys.vectors, count: rows.count))
    return true
  }

  private func announce(_ rows: Rows) throws {
    var needsKeys = false
    for (table, _) in tables {
      try table.expect(runs: rows.count)
      needsKeys = needsKeys || table.awaitsBatch
    }
    guard needsKeys else { return }
    for index in 0..<rows.count {
      outer.bind(row: rows[index])
      if !query.hasResult { unknownRows.append(rows[index]) }
    }
    guard unknownRows.count > 1 else { return }
    for (table, keys) in tables where table.awaitsBatch {
      if try keys.evaluateEarly(unknownRows.rows) { try table.loadBatch(keys.vectors, count: unknownRows.count) }
    }
  }

  private func endBatch() {
    guard !tables.isEmpty else { return }
    unknownRows.reset()
    for (table, keys) in tables {
      table.endBatch()
      keys.reset()
    }
  }
}

extension SQLError {
  /// Whether a plan that computes fewer rows might not raise this error. Cancellations, conflicts and faults are never ignored.
  var dependsOnRows: Bool {
    cause == nil && severity == .error && !requiresRollback
      && ["0A", "21", "22", "3D", "3F", "42", "53", "54"].contains(state.code.prefix(2))
  }
}
