/// Drops the rows that do not satisfy some conditions. The others move to the front of the input's vectors.
final class FilterOperator: UnaryOperator {
  private let conditions: Conjunction

  init(_ input: Operator, _ conditions: Conjunction) {
    self.conditions = conditions
    super.init(input, passingOn: input.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let count = try input.next(wanted) else { return nil }
    return try conditions.filter(output, count: count)
  }

  override func release() {
    super.release()
    conditions.reset()
  }
}
