import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes
import FSVectors

/// Joins one batch of the left input with the rows of a `JoinTable`. All join operators share it, and differ in how they fill the
/// table.
///
///     idle ── begin ──► pairing ── no candidate is left ──► idle
///                        ▲   │
///                        └───┘ the table is refilled with the next part of the right input
///
/// Each left row has a candidate: the next row of the table with its key. While pairing, each step chooses the positions of up to a
/// batch of pairs. It copies only the columns of the remaining conditions in order to test them, and then copies the columns that the
/// join's consumers need for the pairs that match. The last step returns the left rows that depend on whether they had any match:
/// those without one for an outer join or an anti join, and those with one for a semi join.
final class JoinProbe {
  /// Some columns of one side of the join, and the vectors to which their values are copied.
  private struct Copy {
    let source: VectorSet
    let target: VectorSet

    init(_ columns: Set<ColumnID>?, of side: VectorSet) {
      source = side.restricted(to: columns)
      target = source.withNewVectors()
    }

    func gather(_ rows: Selection) { target.gather(rows.rows, of: source) }
  }

  let table: JoinTable
  /// The columns of the left input that the join uses or returns.
  let left: VectorSet
  /// The join keys of the left input's current batch.
  let leftKeys: ExpressionList
  let output: VectorSet
  private let kind: JoinKind
  private let returnedLeft: Copy
  private let returnedRight: Copy
  private let testedLeft: Copy
  private let testedRight: Copy
  private let conditions: Conjunction
  private let context: ExecutionContext

  /// The left rows whose candidates have not all been paired. Nil while idle.
  private var unpaired: Range<Int>?
  /// For each left row, its candidate or -1.
  private let candidates = Selection()
  /// For each left row, 1 if it has had a match. Not used by an inner join.
  private let leftMatches = Selection()
  /// For a full join: whether each row of the table has had a match. Empty until one has.
  private var isRightMatched: [Bool] = []
  /// The rows of the current pairs.
  private let leftRows = Selection()
  private let rightRows = Selection()
  /// The right input, if the table has only a part of its rows, and the outer values with which it was opened.
  private var unread: (right: Operator, outer: OuterBinding?)?

  /// The compiler must be at the join's node.
  init(_ join: Join, left leftInput: VectorSet, right rightInput: VectorSet, _ plans: PlanCompiler) throws {
    let right = rightInput.restricted(to: plans.demand.ofInputs)
    let returned = plans.demand.ofOutput
    let tested = join.conditions.reduce(into: Set<ColumnID>()) { $0.formUnion($1.freeColumns) }
    context = plans.context
    kind = join.kind
    left = leftInput.restricted(to: plans.demand.ofInputs)
    leftKeys = try ExpressionList(join.keys.map { $0.left }, plans.expressions(for: left))
    let rightKeys = try ExpressionList(join.keys.map { $0.right }, plans.expressions(for: right))
    table = JoinTable(for: right, keys: rightKeys, plans.context)
    returnedLeft = Copy(returned, of: left)
    returnedRight = Copy(join.kind == .semi || join.kind == .anti ? [] : returned, of: table.rows)
    output = returnedLeft.target.beside(returnedRight.target)
    testedLeft = Copy(tested, of: left)
    testedRight = Copy(tested, of: table.rows)
    conditions = try Conjunction(join.conditions, plans.expressions(for: testedLeft.target.beside(testedRight.target)))
  }

  var isPairing: Bool { unpaired != nil }
  private var returnsPairs: Bool { kind != .semi && kind != .anti }

  /// Starts to join the left input's `count` rows. `leftKeys` must have been evaluated for them, and the table must be complete.
  func begin(count: Int) {
    if kind != .inner { leftMatches.resize(to: count).update(repeating: 0, count: count) }
    findCandidates(count: count)
  }

  /// Like the other `begin`, but first runs the right input in order to fill the table. If its rows exceed `spillBytes`, they are
  /// joined a part at a time. `outer` passes it the values of the left input's only row.
  func begin(count: Int, reading right: Operator, outer: OuterBinding? = nil) throws {
    outer?.bind(row: 0)
    try right.open()
    unread =
      try table.fill(from: right, bytesMax: kind == .full ? .max : context.environment.spillBytes)
      ? nil : (right, outer)
    begin(count: count)
  }

  private func findCandidates(count: Int) {
    table.findCandidates(for: leftKeys.vectors, count: count, in: candidates)
    unpaired = 0..<count
  }

  /// Takes one step, and returns the number of rows that it has put into the output, which must be empty.
  func step(wanted: Int) throws -> Int {
    guard let rows = unpaired, !rows.isEmpty else { return try readNextPart() ? 0 : finish() }
    choosePairs(among: rows, countMax: context.runsRowByRow ? min(wanted, Batch.sizeMax) : Batch.sizeMax)
    context.environment.charge(work: (rows.count + leftRows.count) / 4)
    if !conditions.isEmpty, leftRows.count > 0 { try removeFailingPairs() }
    if kind != .inner { noteMatches() }
    if kind == .inner, unread == nil, unpaired?.isEmpty == true { unpaired = nil }
    guard returnsPairs, leftRows.count > 0 else { return 0 }
    returnedLeft.gather(leftRows)
    returnedRight.gather(rightRows)
    return leftRows.count
  }

  private func choosePairs(among rows: Range<Int>, countMax: Int) {
    // Only a semi join or an anti join can be decided before all candidates have been tried.
    let needsAllCandidates = returnsPairs || !conditions.isEmpty
    let skipsMatchedRows = !returnsPairs
    let capacity = table.count <= countMax ? min(countMax, rows.count * table.count) : countMax
    let lefts = leftRows.resize(to: capacity)
    let rights = rightRows.resize(to: capacity)
    let candidates = candidates.resize(to: candidates.count)
    let successors = table.successors
    var count = 0
    var row = capacity == 0 ? rows.upperBound : rows.lowerBound
    while row < rows.upperBound {
      let candidate = candidates[row]
      if candidate < 0 || skipsMatchedRows && leftMatches[row] != 0 {
        row &+= 1
        continue
      }
      guard count < capacity else { break }
      lefts[count] = row
      rights[count] = candidate
      count &+= 1
      candidates[row] = needsAllCandidates ? successors[candidate] : -1
    }
    leftRows.truncate(to: count)
    rightRows.truncate(to: count)
    unpaired = row..<rows.upperBound
  }

  private func removeFailingPairs() throws {
    context.environment.charge(
      work: leftRows.count * (testedLeft.target.vectors.count + testedRight.target.vectors.count))
    testedLeft.gather(leftRows)
    testedRight.gather(rightRows)
    let matches = try conditions.select(Rows(count: leftRows.count))
    testedLeft.target.vectors.removeValues()
    testedRight.target.vectors.removeValues()
    guard matches.count < leftRows.count else { return }
    for index in 0..<matches.count {
      leftRows[index] = leftRows[matches[index]]
      rightRows[index] = rightRows[matches[index]]
    }
    leftRows.truncate(to: matches.count)
    rightRows.truncate(to: matches.count)
  }

  private func noteMatches() {
    for index in 0..<leftRows.count { leftMatches[leftRows[index]] = 1 }
    guard kind == .full else { return }
    if isRightMatched.isEmpty { isRightMatched = Array(repeating: false, count: table.count) }
    for index in 0..<rightRows.count { isRightMatched[rightRows[index]] = true }
  }

  /// Refills the table, unless the right input has no more rows or they cannot change the result.
  private func readNextPart() throws -> Bool {
    guard let (right, outer) = unread else { return false }
    guard returnsPairs || (0..<leftMatches.count).contains(where: { leftMatches[$0] == 0 }) else {
      right.close()
      unread = nil
      return false
    }
    // A consumer's subquery may have assigned other values meanwhile.
    outer?.bind(row: 0)
    if try table.fill(from: right, bytesMax: context.environment.spillBytes) { unread = nil }
    findCandidates(count: candidates.count)
    return true
  }

  private func finish() -> Int {
    unpaired = nil
    guard kind != .inner else { return 0 }
    let wanted = kind == .semi ? 1 : 0
    leftRows.removeAll()
    for row in 0..<leftMatches.count where leftMatches[row] == wanted { leftRows.append(row) }
    returnedLeft.gather(leftRows)
    appendNulls(count: leftRows.count, to: returnedRight)
    return leftRows.count
  }

  /// For a full join, after the last left row: puts the table's rows that had no match into the output, and returns their number.
  func addUnmatchedRightRows() -> Int {
    rightRows.removeAll()
    for row in 0..<table.count where isRightMatched.isEmpty || !isRightMatched[row] { rightRows.append(row) }
    appendNulls(count: rightRows.count, to: returnedLeft)
    returnedRight.gather(rightRows)
    return rightRows.count
  }

  /// The nulls are typed if the other values are, so that the consumers' kernels can take them.
  private func appendNulls(count: Int, to copy: Copy) {
    guard count > 0 else { return }
    for (target, source) in zip(copy.target.vectors, copy.source.vectors) {
      if let column = source.column { target.beginTyped(column.type, scale: column.scale) }
      target.append(.null, count: count)
    }
  }

  /// Also empties the table and the output. The owner closes the right input.
  func reset() {
    unpaired = nil
    unread = nil
    table.reset()
    leftKeys.reset()
    output.vectors.reset()
    testedLeft.target.vectors.reset()
    testedRight.target.vectors.reset()
    conditions.reset()
    candidates.reset()
    leftMatches.reset()
    isRightMatched = []
    leftRows.reset()
    rightRows.reset()
  }
}
