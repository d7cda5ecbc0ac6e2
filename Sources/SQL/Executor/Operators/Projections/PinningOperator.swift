import FSSQLPlanner

/// Computes the `pinnedValues` of a scan before each run of its input reads a row. The input reads them as outer values.
final class PinningOperator: UnaryOperator {
  private let values: [(expression: ScalarExpression, target: OuterValue)]
  private var isPinned = false

  init(_ input: Operator, _ values: [Projection], _ compiler: ExpressionCompiler) throws {
    self.values = try values.map { (try ScalarExpression($0.value, compiler), input.context.outerValue(of: $0.column)) }
    super.init(input, passingOn: input.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    if !isPinned {
      for (expression, target) in values { context.assign(try expression.value(), to: target) }
      isPinned = true
    }
    return try input.next(wanted)
  }

  override func release() {
    super.release()
    isPinned = false
  }
}
