import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes
import FSVectors

/// Joins one batch of the left input with the rows of a `JoinTable`. The hash join and the index join share it, and differ in how
/// they fill the table. Here the hashed input is always called the right one, also for `Join.hashesLeft`.
///
///     idle ── begin ──► pairing ── no candidate is left ──► idle
///                        ▲   │
///                        └───┘ the table is refilled with the next part of the right input
///
/// Each left row has a candidate: the next row of the table with its key. While pairing, each step chooses the positions of up to a
/// batch of pairs. It copies only the columns of the remaining conditions in order to test them, and then copies the columns that the
/// join's consumers need for the pairs that match. An outer join adds the left rows without a match in their places. A semi join or
/// an anti join returns its rows in a last step.
///
/// Invariant: unless the table is refilled, rows are returned in the order of the left rows.
final class JoinProbe {
  /// The rows of one input that are returned without a partner.
  private enum Singles { case nothing, matched, unmatched }

  let table: JoinTable
  /// The columns of the left input that the join uses or returns.
  let left: VectorSet
  /// The join keys of the left input's current batch.
  let leftKeys: ExpressionList
  let output: VectorSet
  private let returnsPairs: Bool
  private let leftSingles: Singles
  private let rightSingles: Singles
  private let returnedLeft: JoinColumns
  private let returnedRight: JoinColumns
  private let testedLeft: JoinColumns
  private let testedRight: JoinColumns
  private let conditions: Conjunction
  private let context: ExecutionContext

  /// The left rows that are being joined.
  private var slice = 0..<0
  /// Those whose candidates have yet to be paired. Nil while idle.
  private var unpaired: Range<Int>?
  /// For each left row, its candidate or -1.
  private let candidates = Selection()
  /// The number of candidates that a left row tries in one pass over the slice. If one match decides a row, it starts small.
  private var candidatesPerPass = 0
  /// For each left row, 1 if it has had a match. Used only for `leftSingles`.
  private let leftMatches = Selection()
  /// For `rightSingles`: whether each row of the table has had a match. Empty until the first left batch.
  private var isRightMatched: [Bool] = []
  /// The number of leading rows of the table that have all had a match.
  private var matchedPrefix = 0
  /// The rows of the current pairs.
  private let leftRows = Selection()
  private let rightRows = Selection()
  /// The right input, if the table has only a part of its rows.
  private var unread: Operator?

  /// The compiler must be at the join's node.
  init(_ join: Join, left leftInput: VectorSet, right rightInput: VectorSet, _ plans: PlanCompiler) throws {
    let numbers = join.keepsOrder ? [OrderedHashJoinOperator.rowNumber] : []
    let right = rightInput.restricted(to: plans.demand.ofInputs)
    let returned = plans.demand.ofOutput?.union(numbers)
    let tested = join.conditions.reduce(into: ColumnSet()) { $0.formUnion($1.freeColumns) }
    let first: Singles = join.kind == .inner ? .nothing : join.kind == .semi ? .matched : .unmatched
    let second: Singles = join.kind == .full ? .unmatched : .nothing
    let keys = join.hashesLeft ? join.keys.map { (left: $0.right, right: $0.left) } : join.keys
    context = plans.context
    returnsPairs = join.kind.returnsPairs
    leftSingles = join.hashesLeft ? second : first
    rightSingles = join.hashesLeft ? first : second
    left = leftInput.restricted(to: plans.demand.ofInputs?.union(numbers))
    leftKeys = try ExpressionList(keys.map { $0.left }, plans.expressions(for: left))
    let rightKeys = try ExpressionList(keys.map { $0.right }, plans.expressions(for: right))
    table = JoinTable(for: right, keys: rightKeys, plans.context)
    returnedLeft = JoinColumns(join.kind.returnsPairs || !join.hashesLeft ? returned : [], of: left)
    returnedRight = JoinColumns(join.kind.returnsPairs || join.hashesLeft ? returned : [], of: table.rows)
    output = returnedLeft.target.beside(returnedRight.target)
    testedLeft = JoinColumns(tested, of: left)
    testedRight = JoinColumns(tested, of: table.rows)
    conditions = try Conjunction(join.conditions, plans.expressions(for: testedLeft.target.beside(testedRight.target)))
  }

  var isPairing: Bool { unpaired != nil }
  /// False if the table is empty and only matches are returned, or if the join selects right rows and all have had a match.
  var needsLeftRows: Bool { returnsUnmatchedLeftRows || matchedPrefix < table.count }
  private var returnsUnmatchedLeftRows: Bool { leftSingles == .unmatched }
  var returnsUnmatchedRightRows: Bool { rightSingles == .unmatched }
  /// Whether the first match of a left row makes its other candidates irrelevant.
  private var stopsAtFirstMatch: Bool { !returnsPairs && leftSingles != .nothing }

  /// Starts to join some of the left input's `count` rows. `leftKeys` must have been evaluated for all of them, and the table must
  /// be finished. `unread` is the right input if it has further rows, which are then joined a part at a time.
  func begin(_ rows: Range<Int>, of count: Int, unread: Operator? = nil) {
    precondition(unread == nil || rightSingles == .nothing, "the matches of right rows are noted in one table")
    if leftSingles != .nothing { leftMatches.resize(to: count).update(repeating: 0, count: count) }
    if rightSingles != .nothing, isRightMatched.isEmpty { isRightMatched = Array(repeating: false, count: table.count) }
    slice = rows
    self.unread = unread
    findCandidates(count: count)
  }

  private func findCandidates(count: Int) {
    table.findCandidates(for: leftKeys.vectors, count: count, in: candidates)
    unpaired = slice
    candidatesPerPass = stopsAtFirstMatch && !context.runsRowByRow ? 2 : .max
  }

  /// Takes one step, and returns the number of rows that it has put into the output, which must be empty.
  func step(wanted: Int) throws -> Int {
    guard let rows = unpaired, !rows.isEmpty else { return try startNextPass() || readNextPart() ? 0 : finish() }
    guard returnsPairs || !conditions.isEmpty else {
      noteEqualKeys(among: rows)
      unpaired = rows.suffix(0)
      return unread == nil ? finish() : 0
    }
    let end = choosePairs(among: rows, countMax: context.runsRowByRow ? min(wanted, Batch.sizeMax) : Batch.sizeMax)
    unpaired = end..<rows.upperBound
    context.environment.charge(work: (rows.count + leftRows.count) / 4)
    if !conditions.isEmpty, leftRows.count > 0 { try removeFailingPairs() }
    noteMatches()
    guard returnsPairs else { return 0 }
    if unread == nil {
      if returnsUnmatchedLeftRows { insertUnmatchedLeftRows(among: rows.lowerBound..<end) }
      if end == rows.upperBound { unpaired = nil }
    }
    guard leftRows.count > 0 else { return 0 }
    returnedLeft.gather(leftRows)
    returnedRight.gather(rightRows)
    return leftRows.count
  }

  /// Without conditions, a semi join or an anti join needs no pairs.
  private func noteEqualKeys(among rows: Range<Int>) {
    context.environment.charge(work: rows.count / 4)
    guard !stopsAtFirstMatch else {
      for row in rows where candidates[row] >= 0 { leftMatches[row] = 1 }
      return
    }
    for row in rows {
      var candidate = candidates[row]
      while candidate >= 0, !isRightMatched[candidate] {
        isRightMatched[candidate] = true
        candidate = table.row(after: candidate)
      }
    }
  }

  /// Returns the first left row that has further candidates in this pass.
  private func choosePairs(among rows: Range<Int>, countMax: Int) -> Int {
    let skipsMatchedRows = stopsAtFirstMatch
    let triedMax = candidatesPerPass
    let capacity = table.count <= countMax ? min(countMax, rows.count * table.count) : countMax
    let lefts = leftRows.resize(to: capacity)
    let rights = rightRows.resize(to: capacity)
    let candidates = candidates.resize(to: candidates.count)
    let successors = table.successors
    var count = 0
    var tried = 0
    var row = capacity == 0 ? rows.upperBound : rows.lowerBound
    while row < rows.upperBound {
      let candidate = candidates[row]
      if candidate < 0 || skipsMatchedRows && (tried == triedMax || leftMatches[row] != 0) {
        row &+= 1
        tried = 0
        continue
      }
      guard count < capacity else { break }
      lefts[count] = row
      rights[count] = candidate
      count &+= 1
      tried &+= 1
      candidates[row] = successors[candidate]
    }
    leftRows.truncate(to: count)
    rightRows.truncate(to: count)
    return row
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
    if leftSingles != .nothing { for index in 0..<leftRows.count { leftMatches[leftRows[index]] = 1 } }
    if rightSingles != .nothing { for index in 0..<rightRows.count { isRightMatched[rightRows[index]] = true } }
  }

  /// Pairs each of these left rows that has had no match with the table's row of nulls. It merges from the end, in place.
  private func insertUnmatchedLeftRows(among rows: Range<Int>) {
    var source = leftRows.count
    var target = source + rows.count(where: { leftMatches[$0] == 0 })
    guard target > source else { return }
    let nulls = table.addNullRow()
    let lefts = leftRows.resize(to: target)
    let rights = rightRows.resize(to: target)
    for row in rows.reversed() where leftMatches[row] == 0 {
      while source > 0, lefts[source - 1] > row {
        source -= 1
        target -= 1
        lefts[target] = lefts[source]
        rights[target] = rights[source]
      }
      target -= 1
      lefts[target] = row
      rights[target] = nulls
    }
  }

  /// Lets the undecided left rows try further candidates. Returns false if there are none.
  private func startNextPass() -> Bool {
    guard stopsAtFirstMatch, let first = slice.first(where: { leftMatches[$0] == 0 && candidates[$0] >= 0 }) else {
      return false
    }
    candidatesPerPass = 2 * min(candidatesPerPass, Batch.sizeMax)
    unpaired = first..<slice.upperBound
    return true
  }

  /// Refills the table, unless the right input has no more rows or they cannot change the result.
  private func readNextPart() throws -> Bool {
    guard let right = unread else { return false }
    guard returnsPairs || slice.contains(where: { leftMatches[$0] == 0 }) else {
      right.close()
      unread = nil
      return false
    }
    if try table.fill(from: right, bytesMax: context.environment.spillBytes) { unread = nil }
    findCandidates(count: candidates.count)
    return true
  }

  private func finish() -> Int {
    unpaired = nil
    assert(!returnsPairs, "a join that returns pairs ends with its last pair")
    while matchedPrefix < isRightMatched.count, isRightMatched[matchedPrefix] { matchedPrefix += 1 }
    guard stopsAtFirstMatch else { return 0 }
    let wanted = leftSingles == .matched ? 1 : 0
    leftRows.removeAll()
    for row in slice where leftMatches[row] == wanted { leftRows.append(row) }
    returnedLeft.gather(leftRows)
    return leftRows.count
  }

  /// The number of the table's rows that `addRightSingles` must see after the last left row.
  var rightSinglesMax: Int { rightSingles == .nothing ? 0 : table.count }

  /// Puts those of these rows of the table into the output that are returned without a partner, and returns their number.
  func addRightSingles(among rows: Range<Int>) -> Int {
    let wanted = rightSingles == .matched
    rightRows.removeAll()
    for row in rows where (!isRightMatched.isEmpty && isRightMatched[row]) == wanted { rightRows.append(row) }
    returnedLeft.fillWithNulls(count: rightRows.count)
    returnedRight.gather(rightRows)
    return rightRows.count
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
    matchedPrefix = 0
    leftRows.reset()
    rightRows.reset()
  }
}
