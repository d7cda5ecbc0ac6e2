import FSSQLTypes

/// Adds computed columns to those of its input. A projection that only renames columns needs no operator.
final class ProjectOperator: UnaryOperator {
  private let values: ExpressionList

  init(_ input: Operator, _ values: ExpressionList, as columns: [ColumnID]) {
    self.values = values
    super.init(input, passingOn: input.output.adding(columns, from: values))
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let count = try input.next(wanted) else { return nil }
    TrapSite.operator.reach()
    try values.evaluate(count: count)
    return count
  }

  override func release() {
    super.release()
    values.reset()
  }
}
