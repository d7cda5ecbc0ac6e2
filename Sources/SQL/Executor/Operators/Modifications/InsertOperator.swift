import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// INSERT and COPY FROM. It computes all columns of the new rows, including defaults.
///
/// An INSERT locks and writes a batch at a time, until it has turned out to be large. It then continues as an `InsertLoad`, which
/// COPY is from the start.
final class InsertOperator: ModifyOperator {
  /// One expression for each of the table's columns.
  private let values: ExpressionList
  private let rules: TableRules
  /// The output before a consumer has renamed it.
  private let rows: VectorSet
  /// Set for COPY.
  private let source: (any FieldSource)?
  /// Whether COPY has a default that can fail for any row, such as `nextval`. Computing it row by row shows the line.
  private let evaluatesRowByRow: Bool
  private var load: InsertLoad?
  /// The size of the batches before the load. A first batch of one row counts as no bytes.
  private var rowCount = 0
  private var byteCount = 0

  init(_ input: Operator, _ modification: Modification, source: (any FieldSource)?, _ plans: PlanCompiler) throws {
    let expressions = modification.values ?? []
    let values = try ExpressionList.newValues(expressions, modification.rules, over: input.output, plans)
    let rows = input.output.adding(modification.columns, from: values)
    self.values = values
    self.rows = rows
    self.source = source
    rules = modification.rules
    evaluatesRowByRow =
      source != nil && (expressions.contains { $0.isVolatile } || !modification.rules.generated.isEmpty)
    try super.init(input, modification, output: rows)
  }

  override func readInput(wanted: Int) throws -> Int? {
    guard let load else { return try input.next(wanted) }
    let count: Int?
    do { count = try input.next(wanted) } catch let error as SQLError where error.concernsRow {
      throw try load.abandon(afterLastRow: error)
    }
    if count == nil { try load.finish() }
    return count
  }

  override func apply(count: Int) throws -> Int {
    if load == nil, source != nil { try beginLoad() }
    if let load {
      try load.write(count: count, failure: evaluateForLoad(count: count))
      try recordLoadedRows(count: count)
      return count
    }
    try values.evaluate(count: count)
    rowCount += count
    if rowCount > 1, isLarge() {
      try beginLoad().write(count: count, failure: nil)
      try recordLoadedRows(count: count)
      return count
    }
    for row in 0..<count { changes.append(TableWriter.Change(new: values.vectors.row(row))) }
    try applyChanges()
    return count
  }

  private func recordLoadedRows(count: Int) throws {
    guard let triggers, triggers.rules.usesRows else { return }
    for row in 0..<count { try triggers.record(old: nil, new: values.vectors.row(row)) }
  }

  /// Writes that have to stay invisible until the statement ends cannot be sent as runs.
  private func isLarge() -> Bool {
    let settings = context.environment.loadSettings
    guard policies == nil, writer.log == nil, !context.holdsWrites, !context.callsVolatileRoutine else {
      return false
    }
    for vector in values.vectors { byteCount += vector.byteCount }
    return rowCount >= settings.rowsMin || byteCount >= settings.runBytes
  }

  @discardableResult private func beginLoad() throws -> InsertLoad {
    let begun = try InsertLoad(rules, rows: rows, source: source, context)
    load = begun
    return begun
  }

  /// Returns the first row whose values are incomplete, if there is one.
  private func evaluateForLoad(count: Int) throws -> RowFailure? {
    do {
      if evaluatesRowByRow { try values.evaluateRowByRow(count: count) } else { try values.evaluate(count: count) }
      return nil
    } catch let error as SQLError where error.concernsRow {
      let complete = evaluatesRowByRow ? values.vectors.reduce(count - 1) { min($0, $1.count) } : 0
      return RowFailure(row: complete, error: error)
    }
  }

  override func release() {
    super.release()
    values.reset()
    load = nil
    rowCount = 0
    byteCount = 0
  }
}
