/// Joins each batch of the left input with rows of the right input that are held in memory and hashed by the join keys.
///
/// The right input runs once, or for each batch if it is an index lookup, or for each row if it is lateral.
final class JoinOperator {
  private struct Table {
    let rows: Batch
    /// The rows for each key. Without keys, all rows match the empty one. Never iterated.
    let buckets: [[Datum]: [Int]]
    let memory: MemoryReservation
  }

  /// A batch of the left input, and how far it has been joined.
  private struct Probe {
    let rows: Batch
    let keys: [[Datum]]
    var isMatched: [Bool]
    var row = 0
    var candidates: ArraySlice<Int>?
  }

  private let join: Join
  private let evaluator: Evaluator
  private let left: Operator
  private let plan: Plan
  private let lateralColumns: [ColumnID]
  private var table: Table?
  private var probe: Probe?
  private var isRightMatched: [Bool] = []
  private var isFinished = false

  init(_ join: Join, _ plan: Plan, _ context: ExecutionContext) throws {
    (self.join, self.plan, evaluator, left) = (join, plan, Evaluator(context), try context.open(plan.inputs[0]))
    lateralColumns = join.isLateral ? plan.inputs[1].freeColumns.sorted() : []
  }

  func produce(wanted: Int) throws -> Batch? {
    guard var probe = try probe.take() ?? nextProbe(wanted: wanted), let table else { return try unmatchedRightRows() }
    guard probe.row < probe.rows.count else {
      let unmatched = join.kind == .inner ? [] : probe.isMatched.indices.filter { !probe.isMatched[$0] }
      return probe.rows.selecting(unmatched).beside(
        Batch(nulls: unmatched.count, in: unmatched.isEmpty ? [] : plan.inputs[1].outputColumns))
    }
    var (leftRows, rightRows) = ([Int](), [Int]())
    while probe.row < probe.rows.count, leftRows.count < Batch.sizeMax {
      let candidates = probe.candidates ?? table.buckets[probe.keys.row(probe.row)]?[...] ?? []
      let taken = candidates.prefix(Batch.sizeMax - leftRows.count)
      leftRows += repeatElement(probe.row, count: taken.count)
      rightRows += taken
      probe.candidates = taken.count == candidates.count ? nil : candidates.dropFirst(taken.count)
      if probe.candidates == nil { probe.row += 1 }
    }
    let pairs = probe.rows.selecting(leftRows).beside(table.rows.selecting(rightRows))
    let matches = try evaluator.matches(join.conditions, in: pairs)
    for pair in matches where join.kind != .inner {
      probe.isMatched[leftRows[pair]] = true
      if join.kind == .full { isRightMatched[rightRows[pair]] = true }
    }
    self.probe = probe
    return matches.count == pairs.count ? pairs : pairs.selecting(matches)
  }

  private func nextProbe(wanted: Int) throws -> Probe? {
    let isHopeless = join.kind == .inner && !join.isLateral && join.lookup == nil && table?.rows.count == 0
    guard !isHopeless, let rows = try left.next(join.isLateral ? 1 : wanted) else { return nil }
    let keys = try evaluator.vectors(join.keys.map(\.left), rows)
    evaluator.context.bind(lateralColumns, to: 0, of: rows)
    if let (key, column) = join.lookup {
      evaluator.context.outerValues[column] = .list(keys[key], of: join.keys[key].left.type)
    }
    if table == nil || join.isLateral || join.lookup != nil { try build() }
    return Probe(rows: rows, keys: keys, isMatched: Array(repeating: false, count: rows.count))
  }

  private func build() throws {
    table = nil
    let memory = MemoryReservation(evaluator.context.session.memory)
    let rows = try evaluator.context.open(plan.inputs[1]).collect(memory)
    try memory.add(rows.count * (join.keys.isEmpty ? 8 : 128))
    let keys = try evaluator.vectors(join.keys.map(\.right), rows)
    var buckets: [[Datum]: [Int]] = [:]
    for row in 0..<rows.count {
      let key = keys.row(row)
      if !key.contains(where: \.isNull) { buckets[key, default: []].append(row) }
    }
    table = Table(rows: rows, buckets: buckets, memory: memory)
    if join.kind == .full { isRightMatched = Array(repeating: false, count: rows.count) }
  }

  private func unmatchedRightRows() throws -> Batch? {
    guard join.kind == .full, !isFinished else { return nil }
    isFinished = true
    if table == nil { try build() }
    let unmatched = isRightMatched.indices.filter { !isRightMatched[$0] }
    return table.map {
      Batch(nulls: unmatched.count, in: plan.inputs[0].outputColumns).beside($0.rows.selecting(unmatched))
    }
  }
}
