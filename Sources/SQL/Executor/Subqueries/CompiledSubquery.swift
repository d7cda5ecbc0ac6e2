import FSSQLPlanner
import FSSQLTypes

/// The rows of a subquery for one combination of outer values.
final class SubqueryResult {
  let rows: Batch
  /// Pays for the rows, and for everything that is derived from them.
  let memory: MemoryReservation
  /// Whether the subquery keeps the result until the execution ends.
  fileprivate(set) var isKept = false
  /// For a simple ANY or ALL: the right operand for each row, and for IN and NOT IN the set of them.
  var operands: [Datum]?
  var set: Set<Datum>?
  /// For IN with several columns.
  var rowSet: RowSet?
  /// For an uncorrelated ARRAY. It shares its elements with `rows`.
  var array: Datum?

  init(_ rows: Batch, _ memory: MemoryReservation) {
    self.rows = rows
    self.memory = memory
  }
}

/// The operators of a subquery, and its results so far. All expressions that contain the subquery share one instance.
///
/// Each run opens the same operators again, and closes them before it returns. A result is kept until the execution ends if
/// running the subquery again with the same outer values is certain to give the same rows.
final class CompiledSubquery: ExecutionCache {
  let subquery: Subquery
  /// Returns the subquery's columns.
  let root: Operator
  /// The hash tables in the plan whose keys depend only on the subquery's outer values.
  let tables: [HashedRowsOperator]
  private let outer: [OuterValue]
  private let context: ExecutionContext
  private var isRegistered = false
  /// Never iterated.
  private var results: [OuterValues: SubqueryResult] = [:]
  /// The result of a volatile subquery that further expressions of the current row use.
  private var shared: (result: SubqueryResult, usesLeft: Int)?

  /// The results of correlated subqueries are kept for reuse up to this size.
  private static let retainedResultBytesMax = 4 << 20
  /// The memory of a kept result, apart from its rows and its outer values.
  private static let resultOverheadBytes = 128

  init(_ subquery: Subquery, root: Operator, tables: [HashedRowsOperator], _ context: ExecutionContext) {
    self.subquery = subquery
    self.root = root
    self.tables = tables
    self.context = context
    outer = subquery.outerColumns.map(context.outerValue)
  }

  func clear() {
    isRegistered = false
    results = [:]
    shared = nil
  }

  /// Whether the rows for the current outer values are known, and will stay so until the execution ends.
  var hasResult: Bool { !results.isEmpty && results[OuterValues(outer)] != nil }

  /// Returns the rows for the current outer values.
  func result() throws -> SubqueryResult {
    let key = OuterValues(outer)
    if let known = results[key] { return known }
    if let (result, usesLeft) = shared {
      shared = usesLeft > 1 ? (result, usesLeft - 1) : nil
      return result
    }
    if !isRegistered { context.register(self) }
    isRegistered = true
    let memory = MemoryReservation(context.environment.memory)
    let result = SubqueryResult(try context.runningSubquery { try run(charging: memory) }, memory)
    if subquery.usesPerRow > 1 { shared = (result, subquery.usesPerRow - 1) }
    // In a statement that runs row by row, even a stable function can give another result for the next row.
    if outer.isEmpty
      || !subquery.isVolatile && !context.runsRowByRow && context.subqueryResultBytes < Self.retainedResultBytesMax
    {
      try memory.add(row: key.values)
      try memory.add(Self.resultOverheadBytes)
      results[key] = result
      result.isKept = true
      if !outer.isEmpty { context.subqueryResultBytes += memory.bytes }
    }
    return result
  }

  /// Reads only as many rows as the kind of subquery needs.
  private func run(charging memory: MemoryReservation) throws -> Batch {
    defer { root.close() }
    try root.open()
    let limit = subquery.kind == .exists ? 1 : subquery.kind == .scalar ? 2 : Int.max
    var rows = Batch(nulls: 0, in: subquery.columns)
    while rows.count < limit, let count = try root.next(min(limit - rows.count, Batch.sizeMax)) {
      try memory.add(root.output.byteCount(rows: count))
      root.output.copy(count: count, to: &rows)
    }
    guard subquery.kind != .scalar || rows.count < 2 else { throw SQLError.severalSubqueryRows }
    return rows
  }
}

extension SQLError {
  static var severalSubqueryRows: SQLError {
    SQLError(.cardinalityViolation, "more than one row returned by a subquery used as an expression")
  }
}
