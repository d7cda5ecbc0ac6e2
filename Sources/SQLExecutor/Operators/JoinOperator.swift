import FSSQLPlanner
import FSSQLTypes

/// Joins each batch of the left input with rows of the right input that are held in memory and hashed by the join keys.
///
/// The right input runs once, or for each batch if it is an index lookup, or for each row if it is lateral. If it runs once and is
/// too large, both inputs are partitioned on disk by their keys, and the partitions are joined in turn (a Grace hash join).
final class JoinOperator {
  private struct Table {
    let rows: Batch
    let keys: KeyTable
    /// The first row with each key, and for each row the next one with its key; -1 ends the list.
    let first: [Int]
    let next: [Int]
    let memory: MemoryReservation
  }

  /// A batch of the left input, and how far it has been joined.
  private struct Probe {
    let rows: Batch
    /// For each row, the next row of the table to pair it with, or -1.
    var candidates: [Int]
    var isMatched: [Bool]
    var row = 0
  }

  private let join: Join
  private let plan: Plan
  private let left: Operator
  private let right: () throws -> Operator
  private let evaluator: Evaluator
  /// How often the inputs have been partitioned.
  private let level: Int
  private let lateralColumns: [ColumnID]
  private var table: Table?
  private var probe: Probe?
  private var isRightMatched: [Bool] = []
  private var isFinished = false
  private var spilled: Operator?

  init(
    _ join: Join, _ plan: Plan, left: Operator, right: @escaping () throws -> Operator, level: Int = 0,
    _ context: ExecutionContext
  ) {
    (self.join, self.plan, self.left, self.right, self.level, evaluator) = (
      join, plan, left, right, level, Evaluator(context)
    )
    lateralColumns = join.isLateral ? plan.inputs[1].freeColumns.sorted() : []
  }

  private var environment: any ExecutionEnvironment { evaluator.context.environment }
  private var returnsPairs: Bool { join.kind != .semi && join.kind != .anti }

  func produce(wanted: Int) throws -> Batch? {
    guard spilled == nil, var probe = try probe.take() ?? nextProbe(wanted: wanted), let table else {
      return try spilled == nil ? unmatchedRightRows() : spilled?.next(wanted)
    }
    guard probe.row < probe.rows.count else { return finish(probe) }
    var (leftRows, rightRows) = ([Int](), [Int]())
    let pairsMax = evaluator.context.runsRowByRow ? wanted : Batch.sizeMax
    while probe.row < probe.rows.count, leftRows.count < pairsMax {
      let candidate = probe.candidates[probe.row]
      guard candidate >= 0, returnsPairs || !probe.isMatched[probe.row] else {
        probe.row += 1
        continue
      }
      leftRows.append(probe.row)
      rightRows.append(candidate)
      probe.candidates[probe.row] = returnsPairs || !join.conditions.isEmpty ? table.next[candidate] : -1
    }
    let pairs = probe.rows.selecting(leftRows).beside(table.rows.selecting(rightRows))
    let matches = try evaluator.matches(join.conditions, in: pairs)
    for pair in matches where join.kind != .inner {
      probe.isMatched[leftRows[pair]] = true
      if join.kind == .full { isRightMatched[rightRows[pair]] = true }
    }
    self.probe = probe
    return !returnsPairs ? Batch(nulls: 0, in: []) : matches.count == pairs.count ? pairs : pairs.selecting(matches)
  }

  /// Returns the rows that depend on whether they have had any match.
  private func finish(_ probe: Probe) -> Batch {
    let rows = join.kind == .inner ? [] : probe.isMatched.indices.filter { probe.isMatched[$0] == (join.kind == .semi) }
    guard returnsPairs, !rows.isEmpty else { return probe.rows.selecting(rows) }
    return probe.rows.selecting(rows).beside(Batch(nulls: rows.count, in: plan.inputs[1].outputColumns))
  }

  private func nextProbe(wanted: Int) throws -> Probe? {
    let runsOnce = !join.isLateral && join.lookup == nil
    let isHopeless = (join.kind == .inner || join.kind == .semi) && runsOnce && table?.rows.count == 0
    guard !isHopeless, let rows = try left.next(join.isLateral ? 1 : wanted) else { return nil }
    let keys = try evaluator.vectors(join.keys.map(\.left), rows)
    evaluator.context.bind(lateralColumns, to: 0, of: rows)
    if let (key, column) = join.lookup {
      evaluator.context.outerValues[column] = .list(keys[key], of: join.keys[key].left.type)
    }
    if table == nil || !runsOnce { try build(spillingWith: runsOnce ? rows : nil) }
    guard let table else { return nil }
    let candidates = table.keys.find(keys, count: rows.count).enumerated().map { row, number in
      number < 0 || keys.contains { $0[row].isNull } ? -1 : table.first[number]
    }
    return Probe(rows: rows, candidates: candidates, isMatched: Array(repeating: false, count: rows.count))
  }

  /// Sets `table`, or `spilled` if the first batch of the left input is given and the right input is too large.
  private func build(spillingWith leftStart: Batch?) throws {
    table = nil
    let (memory, source) = (MemoryReservation(environment.memory), try right())
    var (rows, keys, numbers) = (Batch(nulls: 0, in: []), KeyTable(width: join.keys.count), [Int]())
    while let batch = try source.next() {
      rows.append(batch)
      let bytes = batch.byteCount + 16 * batch.count
      // Partitioning cannot divide rows that all have one key.
      if let leftStart, memory.bytes + bytes > environment.spillBytes, !join.keys.isEmpty, keys.count != 1,
        level < Partitions.levelsMax
      {
        return try spill(left: leftStart, right: rows, source)
      }
      try memory.add(bytes)
      numbers += try keys.insert(evaluator.vectors(join.keys.map(\.right), batch), count: batch.count, memory)
    }
    var (first, next) = ([Int](repeating: -1, count: keys.count), [Int](repeating: -1, count: rows.count))
    for row in numbers.indices.reversed() { (next[row], first[numbers[row]]) = (first[numbers[row]], row) }
    table = Table(rows: rows, keys: keys, first: first, next: next, memory: memory)
    if join.kind == .full { isRightMatched = Array(repeating: false, count: rows.count) }
  }

  private func spill(left leftStart: Batch, right rightStart: Batch, _ rightRest: Operator) throws {
    func partition(_ start: Batch, _ rest: Operator, by keys: [Expression]) throws -> [Operator] {
      let (partitions, first) = (Partitions(level: level, environment), Operator(environment, all: { _ in start }))
      while let batch = try first.next() ?? rest.next() {
        try partitions.add(batch, keys: evaluator.vectors(keys, batch))
      }
      return try partitions.readers()
    }
    let rights = try partition(rightStart, rightRest, by: join.keys.map(\.right))
    let joins = zip(try partition(leftStart, left, by: join.keys.map(\.left)), rights).map { left, right in
      Operator(
        environment,
        produce: JoinOperator(join, plan, left: left, right: { right }, level: level + 1, evaluator.context).produce)
    }
    spilled = Operator(environment, concatenating: joins)
  }

  private func unmatchedRightRows() throws -> Batch? {
    guard join.kind == .full, !isFinished else { return nil }
    isFinished = true
    if table == nil { try build(spillingWith: nil) }
    let unmatched = isRightMatched.indices.filter { !isRightMatched[$0] }
    return table.map {
      Batch(nulls: unmatched.count, in: plan.inputs[0].outputColumns).beside($0.rows.selecting(unmatched))
    }
  }
}
