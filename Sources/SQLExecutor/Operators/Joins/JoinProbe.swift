import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes
import FSVectors

/// Joins one batch of the left input with the rows of a `JoinTable`. All join operators share it, and differ in how they fill the
/// table.
///
///     idle ── begin ──► pairing ── no candidate is left ──► idle
///
/// Each left row has a candidate: the next row of the table with its key. While pairing, each step copies up to a batch of pairs to
/// the output, evaluates the remaining conditions for them, and keeps those that match. The last step returns the left rows that
/// depend on whether they had any match: those without one for an outer join or an anti join, and those with one for a semi join.
final class JoinProbe {
  let table: JoinTable
  /// The join keys of the left input's current batch.
  let leftKeys: ExpressionList
  /// The pairs, or only their left columns for a semi join or an anti join.
  let output: VectorSet
  private let kind: JoinKind
  private let left: VectorSet
  /// The two sides of the pairs, and both together.
  private let pairedLeft: VectorSet
  private let pairedRight: VectorSet
  private let pairs: VectorSet
  private let conditions: Conjunction
  private let context: ExecutionContext

  /// The left rows whose candidates have not all been paired. Nil while idle.
  private var unpaired: Range<Int>?
  /// For each left row, its candidate or -1, and whether it has had a match.
  private let candidates = Selection()
  private var isLeftMatched: [Bool] = []
  /// For a full join: whether each row of the table has had a match. Empty until one has.
  private var isRightMatched: [Bool] = []
  /// The rows of the current pairs.
  private let leftRows = Selection()
  private let rightRows = Selection()

  init(_ join: Join, left: VectorSet, right: VectorSet, _ plans: PlanCompiler) throws {
    context = plans.context
    kind = join.kind
    self.left = left
    leftKeys = try ExpressionList(join.keys.map { $0.left }, plans.expressions(for: left))
    let rightKeys = try ExpressionList(join.keys.map { $0.right }, plans.expressions(for: right))
    table = JoinTable(for: right, keys: rightKeys, plans.context)
    pairedLeft = left.withNewVectors()
    pairedRight = right.withNewVectors()
    pairs = pairedLeft.beside(pairedRight)
    output = join.kind == .semi || join.kind == .anti ? pairedLeft : pairs
    conditions = try Conjunction(join.conditions, plans.expressions(for: pairs))
  }

  var isPairing: Bool { unpaired != nil }
  private var returnsPairs: Bool { kind != .semi && kind != .anti }

  /// Starts to join the left input's `count` rows. `leftKeys` must have been evaluated for them, and the table must be complete.
  func begin(count: Int) {
    table.findCandidates(for: leftKeys.vectors, count: count, in: candidates)
    isLeftMatched.recycle()
    isLeftMatched.append(contentsOf: repeatElement(false, count: count))
    unpaired = 0..<count
  }

  /// Takes one step, and returns the number of rows that it has put into the output, which must be empty.
  func step(wanted: Int) throws -> Int {
    guard let rows = unpaired, !rows.isEmpty else { return finish() }
    choosePairs(among: rows, countMax: context.runsRowByRow ? wanted : Batch.sizeMax)
    // A semi join or an anti join needs the values of a pair only for its conditions.
    if returnsPairs || !conditions.isEmpty {
      pairedLeft.append(leftRows.rows, of: left)
      pairedRight.append(rightRows.rows, of: table.rows)
    }
    let matches = try conditions.select(Rows(count: leftRows.count))
    if kind != .inner { note(matches) }
    guard returnsPairs else {
      context.environment.charge(work: leftRows.count * max(1, pairs.vectors.count))
      pairs.vectors.removeValues()
      return 0
    }
    if matches.count < leftRows.count { pairs.keep(matches) }
    return matches.count
  }

  private func choosePairs(among rows: Range<Int>, countMax: Int) {
    leftRows.removeAll()
    rightRows.removeAll()
    let needsAllCandidates = returnsPairs || !conditions.isEmpty
    var row = rows.lowerBound
    while row < rows.upperBound, leftRows.count < countMax {
      let candidate = candidates[row]
      guard candidate >= 0, returnsPairs || !isLeftMatched[row] else {
        row += 1
        continue
      }
      leftRows.append(row)
      rightRows.append(candidate)
      candidates[row] = needsAllCandidates ? table.row(after: candidate) : -1
    }
    unpaired = row..<rows.upperBound
  }

  private func note(_ matches: Rows) {
    if kind == .full, isRightMatched.isEmpty { isRightMatched = Array(repeating: false, count: table.count) }
    for index in 0..<matches.count {
      isLeftMatched[leftRows[matches[index]]] = true
      if kind == .full { isRightMatched[rightRows[matches[index]]] = true }
    }
  }

  private func finish() -> Int {
    unpaired = nil
    guard kind != .inner else { return 0 }
    leftRows.removeAll()
    for row in isLeftMatched.indices where isLeftMatched[row] == (kind == .semi) { leftRows.append(row) }
    pairedLeft.take(leftRows.rows, from: left)
    if returnsPairs { pairedRight.appendNulls(count: leftRows.count) }
    return leftRows.count
  }

  /// For a full join, after the last left row: puts the table's rows that had no match into the output, and returns their number.
  func addUnmatchedRightRows() -> Int {
    rightRows.removeAll()
    for row in 0..<table.count where isRightMatched.isEmpty || !isRightMatched[row] { rightRows.append(row) }
    pairedLeft.appendNulls(count: rightRows.count)
    pairedRight.take(rightRows.rows, from: table.rows)
    return rightRows.count
  }

  /// Also empties the table and the output.
  func reset() {
    unpaired = nil
    table.reset()
    leftKeys.reset()
    pairs.vectors.reset()
    conditions.reset()
    candidates.reset()
    isLeftMatched.recycle()
    isRightMatched = []
    leftRows.reset()
    rightRows.reset()
  }
}
