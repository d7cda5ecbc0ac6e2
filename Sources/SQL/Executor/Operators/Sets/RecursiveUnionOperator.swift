import FSSQLTypes
import FSVectors

/// WITH RECURSIVE. It returns the rows of the first term, and then runs the recursive term again and again, each time on the rows
/// of the previous round, until a round returns none. Without ALL, a round returns only rows that no round has returned before.
///
/// Rows are returned as they are computed, so a LIMIT ends an infinite recursion. The rows of a round spill to disk. The values that
/// UNION has seen do not, as in PostgreSQL, because every round has to search them all.
final class RecursiveUnionOperator: UnaryOperator {
  private enum Term { case first, recursive }

  private let recursiveTerm: Operator
  /// The output, under the union's own columns.
  private let rows: VectorSet
  private let workTable: ColumnID
  /// Changes with each round, so that results which depend on the previous round are not reused.
  private let roundNumber: OuterValue
  /// Nil with ALL.
  private let seen: KeySet?
  private var term = Term.first
  /// The rows of the previous round, and those of the current one so far. Nil if there are none.
  private var previousRound: RowStore?
  private var round: RowStore?
  /// Pays for `seen`.
  private var memory: MemoryReservation?

  /// Both terms have the same number of columns.
  init(first: Operator, recursive: Operator, columns: [ColumnID], workTable: ColumnID, isAll: Bool) {
    recursiveTerm = recursive
    self.workTable = workTable
    roundNumber = first.context.outerValue(of: workTable)
    seen = isAll ? nil : KeySet(first.context)
    rows = VectorSet(columns)
    super.init(first, filling: rows)
  }

  override func produce(wanted: Int) throws -> Int? {
    let source = term == .first ? input : recursiveTerm
    guard let produced = try source.next(wanted) else {
      guard round != nil else { return nil }
      try startRound()
      return 0
    }
    rows.appendColumns(of: source.output, count: produced)
    let count = try removeSeenRows(count: produced)
    guard count > 0 else { return 0 }
    // The previous round is still there too.
    if round == nil { round = RowStore(width: rows.vectors.count, share: 2, context) }
    try round?.append(count: count, from: rows.vectors)
    return count
  }

  private func removeSeenRows(count: Int) throws -> Int {
    guard let seen else { return count }
    try seen.insert(rows.vectors, count: count, context.reservation(&memory))
    if seen.newRows.count < count { rows.keep(seen.newRows.rows) }
    return seen.newRows.count
  }

  private func startRound() throws {
    let previous = roundNumber.current
    context.assign(.int(previous.isNull ? 1 : previous.int + 1), to: roundNumber)
    previousRound = round.take()
    context.workTables[workTable] = previousRound
    term = .recursive
    try recursiveTerm.open()
  }

  override func release() {
    super.release()
    recursiveTerm.close()
    seen?.reset()
    term = .first
    round = nil
    if let last = previousRound.take(), context.workTables[workTable] === last { context.workTables[workTable] = nil }
    memory = nil
  }
}

/// Returns the rows of the previous round of a recursive query.
final class WorkTableScanOperator: Operator {
  private let workTable: ColumnID
  private var rows: RowStore?
  private var nextRow = 0

  init(_ workTable: ColumnID, columns: [ColumnID], _ context: ExecutionContext) {
    self.workTable = workTable
    super.init(filling: VectorSet(columns), context)
  }

  override func start() throws { rows = context.workTables[workTable] }

  override func produce(wanted: Int) throws -> Int? {
    guard let rows, nextRow < rows.count else { return nil }
    let count = try rows.read(from: nextRow, wanted: wanted, appendingTo: output.vectors)
    nextRow += count
    return count
  }

  override func release() {
    rows = nil
    nextRow = 0
  }
}
