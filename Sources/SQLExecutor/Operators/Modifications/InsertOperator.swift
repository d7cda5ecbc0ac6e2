import FSSQLPlanner

/// INSERT and COPY FROM. It computes all columns of the new rows, including defaults, and writes a batch at a time.
final class InsertOperator: ModifyOperator {
  /// One expression for each of the table's columns.
  private let values: ExpressionList

  init(_ input: Operator, _ modification: Modification, _ plans: PlanCompiler) throws {
    values = try ExpressionList(modification.values ?? [], plans.expressions(for: input.output))
    try super.init(input, modification, output: input.output.adding(modification.columns, from: values))
  }

  override func apply(count: Int) throws -> Int {
    try values.evaluate(count: count)
    for row in 0..<count { changes.append(TableWriter.Change(new: values.vectors.row(row))) }
    try applyChanges()
    return count
  }

  override func release() {
    super.release()
    values.reset()
  }
}
