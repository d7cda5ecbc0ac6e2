import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Several expressions that are evaluated for the same rows, each into a vector.
///
/// An expression that is only a column of the input is not evaluated: its vector is the input's own.
final class ExpressionList {
  /// One vector for each expression.
  let vectors: [Vector]
  /// For each vector that belongs to the input, its position there.
  let inputPositions: [Int?]
  private let computed: [(expression: CompiledExpression, result: Vector)]
  /// The vectors of `computed`.
  private let results: [Vector]
  private let isImmutable: Bool
  private let context: ExecutionContext
  /// The vector of the expression that has thrown last.
  private var failedResult: Vector?

  /// With `copiesColumns`, every vector is the list's own, as it must be if only some rows of the input are evaluated.
  convenience init(_ expressions: [Expression], copiesColumns: Bool = false, _ compiler: ExpressionCompiler) throws {
    self.init(
      try expressions.map(compiler.compile),
      expressions.map { copiesColumns ? nil : $0.column.flatMap(compiler.position) },
      isImmutable: expressions.allSatisfy { $0.isImmutable }, compiler.context)
  }

  /// Creates a list of columns, each of which belongs to the input or to an enclosing query.
  convenience init(columns: [ColumnID], _ compiler: ExpressionCompiler) {
    self.init(
      columns.map { compiler.compile(column: $0) }, columns.map(compiler.position), isImmutable: true, compiler.context)
  }

  /// Creates the list of a modification's new values for the columns at `positions`. `all` has an expression for each of the
  /// table's columns. The generated columns are evaluated last, and read the vectors of the others.
  static func newValues(
    _ all: [Expression], at positions: [Int]? = nil, _ rules: TableRules, over input: VectorSet, _ plans: PlanCompiler
  ) throws -> ExpressionList {
    let compiler = plans.expressions(for: input)
    guard !rules.generated.isEmpty else { return try ExpressionList(positions?.map { all[$0] } ?? all, compiler) }
    let listed = positions ?? Array(all.indices)
    let isGenerated: [Bool] = listed.map { rules.table.columns[$0].generation != nil }
    let given: [Int] = zip(listed, isGenerated).compactMap { $1 ? nil : $0 }
    let generated: [Expression] = zip(listed, isGenerated).compactMap { $1 ? all[$0] : nil }
    let first = try ExpressionList(given.map { all[$0] }, compiler)
    let rows = input.adding(given.map { rules.columns[$0] }, from: first, replaces: true)
    let second = try ExpressionList(generated, copiesColumns: true, plans.expressions(for: rows))
    return ExpressionList(first, second, isFromSecond: isGenerated)
  }

  /// Interleaves the vectors of two lists, of which the first is evaluated first.
  private init(_ first: ExpressionList, _ second: ExpressionList, isFromSecond: [Bool]) {
    func interleaved<Element>(_ one: [Element], _ other: [Element]) -> [Element] {
      var rest = (one: one[...], other: other[...])
      return isFromSecond.map { $0 ? rest.other.removeFirst() : rest.one.removeFirst() }
    }
    vectors = interleaved(first.vectors, second.vectors)
    inputPositions = interleaved(first.inputPositions, second.inputPositions)
    computed = first.computed + second.computed
    results = first.results + second.results
    // COPY evaluates the list row by row in order to find the line of an error.
    isImmutable = false
    context = first.context
  }

  private init(
    _ expressions: [CompiledExpression], _ inputPositions: [Int?], isImmutable: Bool, _ context: ExecutionContext
  ) {
    var vectors: [Vector] = []
    var computed: [(expression: CompiledExpression, result: Vector)] = []
    for (expression, position) in zip(expressions, inputPositions) {
      let vector = position == nil ? Vector() : expression.vector
      vectors.append(vector)
      if position == nil { computed.append((expression, vector)) }
    }
    self.vectors = vectors
    self.computed = computed
    results = computed.map { $0.result }
    self.inputPositions = inputPositions
    self.isImmutable = isImmutable
    self.context = context
  }

  /// Whether all vectors belong to the input.
  var computesNothing: Bool { computed.isEmpty }

  /// The approximate memory of the computed values. It takes time for each of them.
  var computedBytes: Int { results.byteCount(rows: 0) }

  /// Replaces the values with those for the input's `count` rows.
  func evaluate(count: Int) throws { try evaluate(Rows(count: count)) }

  /// Replaces the values with those for some rows. Unless these are all rows, the list must copy its columns.
  func evaluate(_ rows: Rows) throws { try evaluate(rows, isRowByRow: context.runsRowByRow) }

  /// Like `evaluate`, for consecutive rows and a list that was compiled from `projections`. If an error may be deferred, this returns it
  /// and keeps the values of the rows before it.
  @inline(__always) func evaluateUntilError(_ rows: Rows, of projections: [Projection]) throws -> RowError? {
    do { try evaluate(rows) } catch { return try completeRows(before: error, among: rows, of: projections) }
    return nil
  }

  /// The expressions before the one that has failed have all their values. Each of the others is evaluated for the rows that remain.
  @inline(never) private func completeRows(before error: any Error, among all: Rows, of projections: [Projection])
    throws -> RowError
  {
    guard context.mayDefer(error), isImmutable || !context.runsRowByRow, let rows = all.range, rows.upperBound > 1,
      let failed = results.firstIndex(where: { $0 === failedResult })
    else { throw error }
    let sources: [Expression] = zip(projections, inputPositions).compactMap { $1 == nil ? $0.value : nil }
    var stop = RowError(row: rows.upperBound, error: error)
    func appends(_ part: Range<Int>, at position: Int) throws -> Bool {
      let (expression, result) = computed[position]
      do { try context.evaluating { try expression.append(Rows(part), to: result) } } catch {
        guard context.mayDefer(error) else { throw error }
        stop.error = error
        return false
      }
      return true
    }
    for position in failed..<computed.count {
      let remaining = rows.lowerBound..<stop.row
      if position > failed, try appends(remaining, at: position) { continue }
      let (expression, result) = computed[position]
      if sources[position].isRepeatable {
        result.removeAll()
        let row = try remaining.first { try !appends($0..<$0 + 1, at: position) }
        stop.row = row ?? remaining.upperBound
      } else {
        stop.row = rows.lowerBound + (expression.appendsInOrder ? result.count : 0)
      }
    }
    for result in results { result.keep(Rows(count: stop.row - rows.lowerBound)) }
    return stop
  }

  /// Like `evaluateUntilError`, but the new values follow the present ones. No expression may read the result of another.
  func evaluateFurther(_ rows: Rows, of projections: [Projection]) throws -> RowError? {
    // A kernel needs an empty vector.
    let earlier = [Vector](width: results.count)
    for (aside, result) in zip(earlier, results) { aside.swapContents(with: result) }
    let stop = try evaluateUntilError(rows, of: projections)
    earlier.takeAll(from: results)
    for (all, result) in zip(earlier, results) { all.swapContents(with: result) }
    return stop
  }

  /// Like `evaluate`. After an error, the shortest vector has the rows before the one that has failed.
  func evaluateRowByRow(count: Int) throws { try evaluate(Rows(count: count), isRowByRow: true) }

  @inline(__always) private func evaluate(_ rows: Rows, isRowByRow: Bool) throws {
    guard !computed.isEmpty else { return }
    results.removeValues()
    context.environment.charge(work: rows.count * computed.count)
    try context.evaluating {
      guard isRowByRow, rows.count > 1, !isImmutable else { return try append(rows) }
      for index in 0..<rows.count {
        var single = Rows(only: rows[index])
        single.following = rows.following + rows.count - 1 - index
        try append(single)
      }
    }
  }

  /// Like `evaluate`, for expressions that the statement might not reach. Returns false in place of an error that depends on the rows.
  func evaluateEarly(_ rows: Rows) throws -> Bool {
    do { try evaluate(rows) } catch let error as SQLError where error.dependsOnRows { return false }
    return true
  }

  private func append(_ rows: Rows) throws {
    for (expression, result) in computed {
      do { try expression.append(rows, to: result) } catch {
        failedResult = result
        throw error
      }
    }
  }

  /// Releases the values.
  func reset() { results.reset() }
}

/// Conditions that must all hold. Each is evaluated only for the rows that satisfy the earlier ones.
final class Conjunction {
  private let sources: [Expression]
  private let conditions: [CompiledExpression]
  private let matches = Selection()
  private let context: ExecutionContext

  init(_ conditions: [Expression], _ compiler: ExpressionCompiler) throws {
    sources = conditions
    self.conditions = try conditions.map(compiler.compile)
    context = compiler.context
  }

  var isEmpty: Bool { conditions.isEmpty }

  /// Returns those of the rows that satisfy the conditions. The result is valid as long as `rows` is, and until the next
  /// call or `reset`.
  func select(_ rows: Rows) throws -> Rows {
    guard !conditions.isEmpty else { return rows }
    defer { context.releaseScratch() }
    var remaining = rows
    for condition in conditions where remaining.count > 0 {
      defer { condition.discard() }
      select(among: remaining, where: try condition.values(remaining))
      // While all rows match, they may still be a range, which kernels read in place.
      if matches.count < remaining.count { remaining = matches.rows }
    }
    return remaining
  }

  /// The rows may be a view of `matches`, which then shrinks in place. No position is overwritten before its value has been read.
  private func select(among rows: Rows, where values: Values) {
    if let truths = values.typed { return LogicKernels.select(rows, where: truths, into: matches) }
    let target = matches.resize(to: rows.count)
    var kept = 0
    for index in 0..<rows.count where values.isTrue(at: index) {
      target[kept] = rows[index]
      kept += 1
    }
    matches.truncate(to: kept)
  }

  /// Removes the rows that fail from the `count` rows of the input, and returns the number that remain.
  func filter(_ input: VectorSet, count: Int) throws -> Int {
    let rows = try select(Rows(count: count))
    if rows.count < count { input.keep(rows) }
    return rows.count
  }

  /// Continues after `filter` has thrown. Keeps the matching rows before the one that has failed, and returns their number as the
  /// position of the error. Throws the error if it cannot be deferred.
  @inline(never) func filter(_ input: VectorSet, count: Int, before error: any Error) throws -> RowError {
    guard count > 1, context.mayDefer(error), sources.allSatisfy({ $0.isRepeatable }) else { throw error }
    let kept = Selection()
    var first = error
    do {
      for row in 0..<count where try select(Rows(only: row)).count > 0 { kept.append(row) }
    } catch {
      guard context.mayDefer(error) else { throw error }
      first = error
    }
    withExtendedLifetime(kept) { input.keep(kept.rows) }
    return RowError(row: kept.count, error: first)
  }

  func reset() { matches.reset() }
}

/// An expression that uses no columns except outer ones.
package struct ScalarExpression {
  private let expression: CompiledExpression
  private let context: ExecutionContext

  init(_ expression: Expression, _ compiler: ExpressionCompiler) throws {
    self.expression = try compiler.compile(expression)
    context = compiler.context
  }

  package func value() throws -> Datum {
    guard expression.isComputed else { return try expression.value(at: 0) }
    return try context.evaluating { try expression.value(at: 0) }
  }
}
