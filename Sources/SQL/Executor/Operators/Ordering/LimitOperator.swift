import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// OFFSET, LIMIT and FETCH FIRST WITH TIES.
///
///     starting ──► skipping ──► returning ──► the rows that tie with the last one
///
/// It never asks its input for more rows than it can use, so later rows are neither computed nor locked. A sort below it
/// learns how many rows are needed.
final class LimitOperator: Operator {
  private enum State {
    /// The numbers have not been evaluated, and the input is not open.
    case starting
    case skipping(Int, thenReturning: Int)
    case returning(Int)
  }

  private let input: Operator
  private let announcesLimit: Bool
  private let mayStartEarly: Bool
  private let count: ScalarExpression?
  private let offset: ScalarExpression?
  /// The columns in which a further row must equal the last one. Nil without WITH TIES.
  private let ties: ExpressionList?
  private var state = State.starting
  private var lastTies: [Datum]?

  /// Stands for no limit. Two such numbers can be added.
  private static let numberMax = 1 << 60

  /// With ties, `announcesLimit` requires that the input is a sort by exactly these columns.
  init(
    _ input: Operator, announcesLimit: Bool, count: Expression?, offset: Expression?, ties: [ColumnID],
    _ plans: PlanCompiler
  ) throws {
    let compiler = plans.expressions(for: VectorSet([]))
    self.input = input
    self.announcesLimit = announcesLimit
    mayStartEarly = count?.isHarmless != false && offset?.isHarmless != false
    self.count = try count.map { try ScalarExpression($0, compiler) }
    self.offset = try offset.map { try ScalarExpression($0, compiler) }
    self.ties = ties.isEmpty ? nil : ExpressionList(columns: ties, plans.expressions(for: input.output))
    super.init(passingOn: input.output, plans.context)
  }

  override func produce(wanted: Int) throws -> Int? {
    if case .starting = state { try openInput() }
    switch state {
    case .starting: preconditionFailure("the input is open")
    case .skipping(let skipped, let returned):
      guard let count = try input.next(min(skipped, Batch.sizeMax)) else { return nil }
      state = count < skipped ? .skipping(skipped - count, thenReturning: returned) : .returning(returned)
      return 0
    case .returning(0):
      guard let lastTies, try input.next(1) != nil, try tiesOfLastRow(count: 1) == lastTies else { return nil }
      return 1
    case .returning(let left):
      guard let count = try input.next(min(left, wanted)) else { return nil }
      state = .returning(left - count)
      lastTies = try tiesOfLastRow(count: count)
      return count
    }
  }

  override func addReads(to reads: ExtraReads, wanted: Int) throws {
    if case .starting = state {
      guard mayStartEarly, try FanOut.startsEarly({ try openInput() }) else { return input.close() }
    }
    switch state {
    case .starting, .returning(0): break
    case .skipping(let skipped, let returned):
      try input.offerReads(to: reads, wanted: min(skipped + returned, Batch.sizeMax))
    case .returning(let left): try input.offerReads(to: reads, wanted: min(left, wanted))
    }
  }

  private func openInput() throws {
    let skipped = try number(offset, "OFFSET", .invalidRowCountInOffset) ?? 0
    let returned = try number(count, "LIMIT", .invalidRowCountInLimit) ?? Self.numberMax
    if announcesLimit { input.expect(RowSorter.Limit(count: skipped + returned, includesTies: ties != nil)) }
    try input.open()
    state = skipped > 0 && returned > 0 ? .skipping(skipped, thenReturning: returned) : .returning(returned)
  }

  private func number(_ expression: ScalarExpression?, _ clause: String, _ state: @autoclosure () -> SQLState) throws
    -> Int?
  {
    guard let value = try expression?.value(), !value.isNull else { return nil }
    guard value.int >= 0 else { throw SQLError(state(), "\(clause) must not be negative") }
    return min(value.index, Self.numberMax)
  }

  private func tiesOfLastRow(count: Int) throws -> [Datum]? {
    try ties?.evaluate(count: count)
    return ties?.vectors.row(count - 1)
  }

  override func release() {
    input.close()
    ties?.reset()
    state = .starting
    lastTies = nil
  }
}
