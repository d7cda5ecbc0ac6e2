import FSSQLTypes

/// WITH RECURSIVE. It returns the rows of the first term, and then runs the recursive term again and again, each time on the rows
/// of the previous round, until a round returns none. Without ALL, a round returns only rows that no round has returned before.
///
/// Rows are returned as they are computed, so a LIMIT ends an infinite recursion.
final class RecursiveUnionOperator: UnaryOperator {
  private enum Term { case first, recursive }

  private let recursiveTerm: Operator
  /// The output, under the union's own columns.
  private let rows: VectorSet
  private let workTable: ColumnID
  /// Changes with each round, so that results which depend on the previous round are not reused.
  private let roundNumber: OuterValue
  /// Nil with ALL.
  private let seen: SeenRows?
  private var term = Term.first
  /// The rows of the current round so far.
  private var round: Batch
  private var memory: MemoryReservation?

  /// Both terms have the same number of columns.
  init(first: Operator, recursive: Operator, columns: [ColumnID], workTable: ColumnID, isAll: Bool) {
    recursiveTerm = recursive
    self.workTable = workTable
    roundNumber = first.context.outerValue(of: workTable)
    seen = isAll ? nil : SeenRows(width: columns.count, first.context)
    round = Batch(nulls: 0, in: columns)
    rows = VectorSet(columns)
    super.init(first, filling: rows)
  }

  override func produce(wanted: Int) throws -> Int? {
    let source = term == .first ? input : recursiveTerm
    guard let produced = try source.next(wanted) else {
      guard round.count > 0 else { return nil }
      try startRound()
      return 0
    }
    rows.appendColumns(of: source.output, count: produced)
    let count = try seen?.removeSeen(from: rows, count: produced, keys: rows.vectors) ?? produced
    // The previous round is still in memory too.
    try context.reservation(&memory).add(2 * rows.byteCount(rows: count))
    rows.copy(count: count, to: &round)
    return count
  }

  private func startRound() throws {
    let previous = roundNumber.current
    context.assign(.int(previous.isNull ? 1 : previous.int + 1), to: roundNumber)
    context.workTables[workTable] = round
    round = Batch(nulls: 0, in: round.columns)
    memory?.releaseAll()
    term = .recursive
    try recursiveTerm.open()
  }

  override func release() {
    super.release()
    recursiveTerm.close()
    seen?.reset()
    term = .first
    round.removeAll()
    memory = nil
  }
}

/// Returns the rows of the previous round of a recursive query.
final class WorkTableScanOperator: Operator {
  private let workTable: ColumnID
  /// Nil once they have been returned.
  private var rows: Batch?

  init(_ workTable: ColumnID, columns: [ColumnID], _ context: ExecutionContext) {
    self.workTable = workTable
    super.init(filling: VectorSet(columns), context)
  }

  override func start() throws { rows = context.workTables[workTable] }

  override func produce(wanted: Int) throws -> Int? {
    guard let batch = rows.take() else { return nil }
    output.append(batch)
    return batch.count
  }

  override func release() { rows = nil }
}
