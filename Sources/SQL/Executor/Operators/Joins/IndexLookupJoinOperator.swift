import FSSQLPlanner
import FSSQLTypes

/// Looks up the rows of the right input that match each batch of the left input.
///
/// The values that the batch has for the join keys become arrays, which the right input's scan takes as the alternatives of its
/// index conditions. The scan sorts them and removes duplicates (`ScanKeys`), so one run of the right input serves a whole batch in one
/// pass over the index. Its rows are hashed, and the batch is joined with them as in a hash join.
final class IndexLookupJoinOperator: UnaryOperator {
  private let right: Operator
  private let probe: JoinProbe
  private let lists: KeyLists

  init(_ join: Join, left: Operator, right: Operator, _ plans: PlanCompiler) throws {
    let batches = CoalescingOperator(left, needed: plans.demand.ofInputs)
    self.right = right
    probe = try JoinProbe(join, left: batches.output, right: right.output, plans)
    lists = KeyLists(join.lookups, types: join.keys.map { $0.left.type }, plans.context)
    super.init(batches, filling: probe.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    if !probe.isPairing {
      guard let count = try input.next(wanted) else { return nil }
      try probe.leftKeys.evaluate(count: count)
      lists.assign(probe.leftKeys.vectors)
      try probe.begin(count: count, reading: right)
    }
    return try probe.step(wanted: wanted)
  }

  override func release() {
    super.release()
    right.close()
    probe.reset()
  }
}
