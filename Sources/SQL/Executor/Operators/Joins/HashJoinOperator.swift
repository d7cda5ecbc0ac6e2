import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Reads the right input once into a hash table, and probes the table with each batch of the left input.
///
///     starting ── first left batch; build ──► probing ──► returningTable ────────► finished
///        ▲  │                                                                         │
///        │  └── the right input is too large: partition both inputs ──┐               │
///        └──────────────── the next pair of partitions ◄──────────────┴───────────────┘
///
/// The right input is not read if the left one is empty, unless its unmatched rows are returned. Without keys, every row of the table is a
/// candidate for every left row, so this is also the nested loop join over a materialized input.
///
/// If the table outgrows `spillBytes`, a `GraceJoin` divides both inputs, and each pair of partitions takes their place in turn.
///
/// For `Join.hashesLeft`, the inputs are exchanged, so that the hashed one is still called the right one.
final class HashJoinOperator: Operator {
  private enum State {
    case starting
    case probing
    /// The left input has ended. The table's rows from this one on may have to be returned without a partner.
    case returningTable(next: Int)
    /// All rows of the current inputs have been returned.
    case finished
  }

  private let hasKeys: Bool
  private let probe: JoinProbe
  private let original: InputPair
  /// The original inputs, or a pair of their partitions.
  private var inputs: InputPair
  private var batches: LeftBatches
  private var grace: GraceJoin?
  private var state = State.starting

  init(_ join: Join, left: Operator, _ batches: LeftBatches, right: Operator, _ plans: PlanCompiler) throws {
    hasKeys = !join.keys.isEmpty
    self.batches = batches
    original = InputPair(left: join.hashesLeft ? right : left, right: join.hashesLeft ? left : right, level: 0)
    probe = try JoinProbe(join, left: original.left.output, right: original.right.output, plans)
    inputs = original
    super.init(filling: probe.output, plans.context)
  }

  /// Whether this run has partitioned its inputs, which it decides before it returns a row.
  var hasSpilled: Bool { grace != nil }

  override func start() throws { try inputs.left.open() }

  override func addReads(to reads: ExtraReads, wanted: Int) throws {
    try original.right.offerReads(to: reads, wanted: Batch.sizeMax)
    try original.left.offerReads(to: reads, wanted: wanted)
  }

  override func produce(wanted: Int) throws -> Int? {
    if probe.isPairing { return try probe.step(wanted: wanted) }
    switch state {
    case .finished: return try startNextPartition() ? 0 : nil
    case .returningTable(let next): return try returnTable(from: next)
    case .starting, .probing: break
    }
    guard needsLeftRows, let count = try batches.next(of: inputs.left, wanted: wanted) else {
      if case .starting = state, probe.returnsUnmatchedRightRows { try inputs.right.open() }
      return try returnTable(from: 0)
    }
    try probe.leftKeys.evaluate(count: count)
    if case .starting = state {
      guard try build(firstLeftCount: count) else {
        state = .finished
        return 0
      }
      state = .probing
    }
    probe.begin(0..<count, of: count)
    return try probe.step(wanted: wanted)
  }

  private var needsLeftRows: Bool { if case .probing = state { probe.needsLeftRows } else { true } }

  /// Fills the table. Returns false if it has partitioned the inputs instead.
  private func build(firstLeftCount: Int) throws -> Bool {
    let table = probe.table
    try inputs.right.open()
    while let count = try inputs.right.next() {
      let bytes = table.byteCount(adding: count)
      // Partitioning cannot divide rows that all have one key.
      if hasKeys, table.keyCount != 1, table.reservedBytes + bytes > Partitions.bytesMax(at: inputs.level, context) {
        let grace = grace ?? GraceJoin(context)
        self.grace = grace
        try grace.partition(inputs, leftCount: firstLeftCount, rightCount: count, probe)
        return false
      }
      try table.add(count: count, bytes: bytes)
    }
    table.finish()
    return true
  }

  /// Returns a batch of the rows that follow the last left row.
  private func returnTable(from next: Int) throws -> Int {
    let rows = (next..<probe.rightSinglesMax).prefix(Batch.sizeMax)
    guard rows.isEmpty else {
      state = .returningTable(next: rows.upperBound)
      return probe.addRightSingles(among: rows)
    }
    // The right input is still open only if there was no left row. It then passes through the table a batch at a time.
    if probe.returnsUnmatchedRightRows { try probe.table.fill(from: inputs.right, bytesMax: 0) }
    state = probe.returnsUnmatchedRightRows && probe.table.count > 0 ? .returningTable(next: 0) : .finished
    return 0
  }

  private func startNextPartition() throws -> Bool {
    guard let partitions = grace?.nextInputs() else { return false }
    closeInputs()
    inputs = partitions
    try inputs.left.open()
    return true
  }

  private func closeInputs() {
    inputs.left.close()
    inputs.right.close()
    probe.reset()
    state = .starting
  }

  override func release() {
    closeInputs()
    inputs = original
    batches.reset()
    grace = nil
  }
}
