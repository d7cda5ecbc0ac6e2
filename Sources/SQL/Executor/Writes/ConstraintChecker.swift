import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// Checks NOT NULL, CHECK and partition constraints. Each constraint is checked for all rows before the next one.
package final class ConstraintChecker {
  private let rules: TableRules
  private let notNullPositions: [Int]
  /// Set for a partition.
  let partition: PartitionChecker?
  let normalizer: TypedNormalizer?
  private let context: ExecutionContext
  /// One list of one expression for each check, and the rows for which they were compiled. Set by the first use.
  private var compiled: (checks: [ExpressionList], rows: VectorSet)?

  package init(_ rules: TableRules, _ evaluator: Evaluator) {
    let columns = rules.table.columns
    self.rules = rules
    notNullPositions = columns.indices.filter { columns[$0].isNotNull }
    context = evaluator.context
    normalizer = TypedNormalizer(forChecksOf: rules.table)
    partition = rules.partition == nil ? nil : PartitionChecker(rules, evaluator.context)
  }

  /// The ids of the columns that the checks and the partition constraint use.
  var usedColumns: Set<UInt16> {
    Set(rules.table.checks.flatMap { $0.expression.columns }).union(partition?.usedColumns ?? [])
  }

  /// With `isExisting`, the errors say that the table already contains the row.
  package func check(_ rows: [[Datum]], isExisting: Bool = false) throws {
    for position in notNullPositions {
      for row in rows where row[position].isNull { throw try nullViolation(row, at: position, isExisting: isExisting) }
    }
    if !rules.checks.isEmpty { try evaluateChecks(rows, isExisting: isExisting) }
    if let partition { try rows.forEach(partition.check) }
  }

  /// Checks the new rows of some changes.
  func check(_ changes: [TableWriter.Change]) throws {
    for position in notNullPositions {
      for index in changes.indices {
        guard let row = changes[index].new, row[position].isNull else { continue }
        if changes[index].largeValues?.keeps(position) == true { continue }
        if changes[index].carried?.includes(column: rules.table.columns[position].id) == true { continue }
        throw try nullViolation(row, at: position, isExisting: false)
      }
    }
    if !rules.checks.isEmpty { try evaluateChecks(changes.compactMap { $0.new }, isExisting: false) }
    guard let partition else { return }
    for index in changes.indices { if let row = changes[index].new { try partition.check(row) } }
  }

  private func evaluateChecks(_ given: [[Datum]], isExisting: Bool) throws {
    guard !given.isEmpty else { return }
    let rows = try normalizer.map { try given.map($0.apply) } ?? given
    let (checks, batch) = try compiled ?? compile()
    defer { batch.vectors.reset() }
    for row in rows { batch.append(row: row) }
    for (number, check) in checks.enumerated() {
      defer { check.reset() }
      try check.evaluate(count: rows.count)
      let results = check.vectors[0]
      for row in rows.indices where results[row].isFalse {
        throw try checkViolation(rows[row], of: rules.table.checks[number].name, isExisting: isExisting)
      }
    }
  }

  private func compile() throws -> (checks: [ExpressionList], rows: VectorSet) {
    let rows = VectorSet(rules.columns)
    let compiler = ExpressionCompiler(for: rows, context)
    let checks = try rules.checks.map { try ExpressionList([$0], compiler) }
    compiled = (checks, rows)
    return (checks, rows)
  }

  private var tableName: String { context.environment.catalog.stored.logicalTable(of: rules.table).name }

  private func nullViolation(_ row: [Datum], at position: Int, isExisting: Bool) throws -> SQLError {
    let column = rules.table.columns[position].name
    let place = "column \"\(column)\" of relation \"\(tableName)\""
    var error = try violation(
      .notNullViolation,
      isExisting ? "\(place) contains null values" : "null value in \(place) violates not-null constraint", row)
    error.column = column
    return error
  }

  private func checkViolation(_ row: [Datum], of name: String, isExisting: Bool) throws -> SQLError {
    let message =
      isExisting
      ? "check constraint \"\(name)\" of relation \"\(tableName)\" is violated by some row"
      : "new row for relation \"\(tableName)\" violates check constraint \"\(name)\""
    var error = try violation(.checkViolation, message, row)
    error.constraint = name
    return error
  }

  private func violation(_ state: SQLState, _ message: String, _ row: [Datum]) throws -> SQLError {
    try rules.violation(state, message, by: row, context.environment)
  }
}
