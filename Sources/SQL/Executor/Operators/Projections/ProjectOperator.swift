import FSSQLStorage
import FSSQLTypes

/// Adds computed columns to those of its input. A projection that only renames columns needs no operator.
final class ProjectOperator: UnaryOperator {
  private let values: ExpressionList
  /// Set by a sort for which this operator computes collation keys.
  var cutoff: CollationCutoff?

  init(_ input: Operator, _ values: ExpressionList, as columns: [ColumnID]) {
    self.values = values
    super.init(input, passingOn: input.output.adding(columns, from: values))
  }

  override func expect(_ limit: RowSorter.Limit) { input.expect(limit) }

  override func produce(wanted: Int) throws -> Int? {
    let count = if let cutoff { try cutoff.read(input, wanted: wanted) } else { try input.next(wanted) }
    guard let count, count > 0 else { return count }
    TrapSite.operator.reach()
    try values.evaluate(count: count)
    return count
  }

  override func release() {
    super.release()
    values.reset()
    cutoff?.reset()
  }
}
