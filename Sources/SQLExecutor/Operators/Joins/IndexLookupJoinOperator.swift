import FSSQLPlanner
import FSSQLTypes

/// Looks up the rows of the right input that match each batch of the left input.
///
/// The values that the batch has for one join key become an array, which the right input's scan takes as the alternatives of an
/// index condition. One run of the right input thus serves a whole batch, with few requests. Its rows are hashed, and the batch is
/// joined with them as in a hash join.
final class IndexLookupJoinOperator: UnaryOperator {
  private let right: Operator
  private let probe: JoinProbe
  /// The values of the key in the left batch, and their type.
  private let keys: Vector
  private let keyType: SQLType
  /// The place in which the right input finds the array.
  private let keyArray: OuterValue

  init(_ join: Join, lookup: (key: Int, column: ColumnID), left: Operator, right: Operator, _ plans: PlanCompiler)
    throws
  {
    self.right = right
    probe = try JoinProbe(join, left: left.output, right: right.output, plans)
    keys = probe.leftKeys.vectors[lookup.key]
    keyType = join.keys[lookup.key].left.type
    keyArray = plans.context.outerValue(of: lookup.column)
    super.init(left, filling: probe.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    if !probe.isPairing {
      guard let count = try input.next(wanted) else { return nil }
      try probe.leftKeys.evaluate(count: count)
      context.assign(.list(keys.array, of: keyType), to: keyArray)
      try probe.table.build(from: right)
      probe.begin(count: count)
    }
    return try probe.step(wanted: wanted)
  }

  override func release() {
    super.release()
    right.close()
    probe.reset()
  }
}
