import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Adds computed columns to those of its input. A projection that only renames columns needs no operator.
final class ProjectOperator: UnaryOperator {
  private let evaluation: BoundedEvaluation
  /// Set by a sort for which this operator computes collation keys.
  var cutoff: CollationCutoff?

  init(_ input: Operator, _ values: ExpressionList, of projections: [Projection]) {
    evaluation = BoundedEvaluation(values, of: projections, input.context)
    super.init(input, passingOn: input.output.adding(projections.map { $0.column }, from: values))
  }

  override func expect(_ limit: RowSorter.Limit) { input.expect(limit) }

  override func produce(wanted: Int) throws -> Int? {
    if let error = evaluation.deferredError { throw error }
    let count = try readInput(wanted: wanted)
    guard let count, count > 0 else { return count }
    TrapSite.operator.reach()
    return try evaluation.evaluate(input.output, count: count)
  }

  private func readInput(wanted: Int) throws -> Int? {
    if evaluation.hasDeferredRows { return evaluation.restoreRows(to: input.output, wanted: wanted) }
    if let cutoff { return try cutoff.read(input, wanted: wanted) }
    return try input.next(wanted)
  }

  override func release() {
    super.release()
    evaluation.reset()
    cutoff?.reset()
  }
}
