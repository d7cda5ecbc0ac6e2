import FSSQLPlanner
import FSSQLTypes

/// Looks up the rows of the right input that match each batch of the left input.
///
/// The values that the batch has for the join keys become arrays, which the right input's scans take as the alternatives of their
/// index conditions. A scan sorts them and removes duplicates (`ScanKeys`), so one run of the right input serves a whole batch in one
/// pass over the index. Its rows are hashed, and the batch is joined with them as in a hash join.
///
/// Matches that exceed `spillBytes` are joined a part at a time, which passes over the left rows repeatedly. A join that must keep
/// their order instead looks up a smaller slice of the batch, down to a single row.
final class IndexLookupJoinOperator: UnaryOperator {
  private let right: Operator
  private let probe: JoinProbe
  private let lists: KeyLists
  private let slicesBatches: Bool
  private var batches: LeftBatches
  /// The rows of the left batch that have not been looked up, and the number that one lookup takes.
  private var remaining = 0..<0
  private var sliceRows = 0

  private static let slicesPerOverflow = 8

  /// The rows of an `Access.Ranking` are joined as they come, because its scan reads on until they have reached their sort.
  init(_ join: Join, left: Operator, isRanked: Bool, _ batches: LeftBatches, right: Operator, _ plans: PlanCompiler)
    throws
  {
    let coalesced = CoalescingOperator(left, needed: plans.demand.ofInputs, combinesBatches: !isRanked)
    self.right = right
    self.batches = batches
    probe = try JoinProbe(join, left: coalesced.output, right: right.output, plans)
    lists = KeyLists(join.lookups, types: join.keys.map { $0.left.type }, plans.context)
    slicesBatches = join.keepsOrder && join.kind.returnsPairs
    super.init(coalesced, filling: probe.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    if probe.isPairing { return try probe.step(wanted: wanted) }
    if remaining.isEmpty {
      guard let count = try batches.next(of: input, wanted: wanted) else { return nil }
      try probe.leftKeys.evaluate(count: count)
      remaining = 0..<count
      sliceRows = count
    }
    let slice = remaining.prefix(sliceRows)
    lists.assign(probe.leftKeys.vectors, rows: slice)
    try right.open()
    let isComplete = try probe.table.fill(from: right, bytesMax: context.environment.spillBytes)
    if !isComplete, slicesBatches, slice.count > 1 {
      sliceRows = max(1, slice.count / Self.slicesPerOverflow)
      return 0
    }
    probe.begin(slice, of: remaining.upperBound, unread: isComplete ? nil : right)
    remaining = remaining.dropFirst(slice.count)
    return try probe.step(wanted: wanted)
  }

  override func release() {
    super.release()
    right.close()
    probe.reset()
    batches.reset()
    remaining = 0..<0
  }
}
