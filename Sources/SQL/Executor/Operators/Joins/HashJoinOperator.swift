import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Reads the right input once into a hash table, and probes the table with each batch of the left input.
///
///     starting ── first left batch; build ──► probing ── end of the left input ──► finished
///        ▲  │                                                                         │
///        │  └── the right input is too large: partition both inputs ──┐               │
///        └──────────────── the next pair of partitions ◄──────────────┴───────────────┘
///
/// The right input is not read if the left one is empty, unless the join is a full one. Without keys, every row of the table is a
/// candidate for every left row, so this is also the nested loop join over a materialized input.
///
/// If the table outgrows `spillBytes`, a `GraceJoin` divides both inputs, and each pair of partitions takes their place in turn.
final class HashJoinOperator: Operator {
  private enum State {
    case starting
    case probing
    /// All rows of the current inputs have been returned.
    case finished
  }

  private let kind: JoinKind
  private let hasKeys: Bool
  private let probe: JoinProbe
  private let original: InputPair
  /// The original inputs, or a pair of their partitions.
  private var inputs: InputPair
  private var grace: GraceJoin?
  private var state = State.starting

  init(_ join: Join, left: Operator, right: Operator, _ plans: PlanCompiler) throws {
    kind = join.kind
    hasKeys = !join.keys.isEmpty
    probe = try JoinProbe(join, left: left.output, right: right.output, plans)
    original = InputPair(left: left, right: right, level: 0)
    inputs = original
    super.init(filling: probe.output, plans.context)
  }

  override func start() throws { try inputs.left.open() }

  override func produce(wanted: Int) throws -> Int? {
    if probe.isPairing { return try probe.step(wanted: wanted) }
    if case .finished = state { return try startNextPartition() ? 0 : nil }
    guard mayReturnRows, let count = try inputs.left.next(wanted) else { return try finish() }
    try probe.leftKeys.evaluate(count: count)
    if case .starting = state {
      guard try build(firstLeftCount: count) else {
        state = .finished
        return 0
      }
      state = .probing
    }
    probe.begin(count: count)
    return try probe.step(wanted: wanted)
  }

  /// False if the table is empty and only matches are returned. The rest of the left input is then not read.
  private var mayReturnRows: Bool {
    guard case .probing = state, kind == .inner || kind == .semi else { return true }
    return probe.table.count > 0
  }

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

  /// Returns the rows that follow the last left row.
  private func finish() throws -> Int {
    let hasTable = state == .probing
    state = .finished
    guard kind == .full else { return 0 }
    if !hasTable {
      try inputs.right.open()
      try probe.table.fill(from: inputs.right)
    }
    return probe.addUnmatchedRightRows()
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
    grace = nil
  }
}
