import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Estimates the share of rows that satisfy conditions, much as PostgreSQL's `clausesel.c` and `selfuncs.c` do.
///
/// Conditions are taken to be independent, except for bounds on the same value, and for those that a statistics object covers
/// (`GroupEstimator`). An operand is examined only if its value can matter, because a cached plan must then check it for each use.
struct ConditionEstimator {
  let estimator: Estimator
  private var sources: ValueSources { estimator.sources }

  /// The shares for which there are no statistics or no values.
  private enum Guess {
    static let bound = 0.3
    static let range = 0.005
    static let null = 0.05
    static let pattern = 0.05
    static let containment = 0.01
    static let other = 0.2
    /// A range outside the histogram, such as the latest dates, may have been filled since ANALYZE.
    static let unsampledRange = 0.0005
  }

  /// The elements of a longer list are not looked up.
  static let listedValuesMax = 100

  func share(ofAll conditions: [Expression]) -> Double {
    var result = 1.0
    var tests: [ValueTest] = []
    for condition in conditions {
      if let test = ValueTest(condition, sources) { tests.append(test) } else { result *= share(of: condition) }
    }
    while let group = GroupEstimator(takingFrom: &tests, self) { result *= group.share() }
    return result * share(ofIndependent: tests)
  }

  func share(ofIndependent tests: [ValueTest]) -> Double {
    var result = 1.0
    var ranges: [[ValueTest]] = []
    for test in tests {
      if test.kind.bound == nil { result *= share(of: test) } else { add(bound: test, to: &ranges) }
    }
    return ranges.reduce(result) { $0 * share(within: $1) }
  }

  /// Returns a share that depends on the values of operands, or nil if those are not known.
  func share(of table: ValueSources.Table, given operands: [Expression], _ share: @escaping ([Datum]) -> Double)
    -> Double?
  {
    let rows = max(table.rows, Cost.tableRowsMin)
    return estimator.rows(given: operands) { rows * share($0) }.map { $0 / rows }
  }

  // MARK: - Other conditions

  private func share(of condition: Expression) -> Double {
    let arguments = condition.arguments
    switch condition.operation {
    case .constant(let constant): return constant.value.isTrue ? 1 : 0
    case .and: return share(ofAll: arguments)
    case .or: return 1 - arguments.reduce(1) { $0 * (1 - share(ofAll: [$1])) }
    case .not: return 1 - share(ofAll: arguments)
    case .isTruth(let truth?, let isNegated):
      let matching = share(ofAll: truth ? arguments : [Expression(.not, arguments, type: .bool)])
      return isNegated ? 1 - matching : matching
    case .isDistinct: return 1 - share(of: ValueTest(arguments[0], .comparison(.equal), arguments[1], sources))
    case .call(let function):
      if let syntax = PatternPrefix.syntax(of: condition) {
        return share(of: arguments[0], matching: arguments[1], syntax)
      }
      if IndexMethod.invertedOperators.contains(function.name) || function.name == "<@"
        || function.comparison == nil && function.parameters.first?.isOfLtree == true
      {
        return Guess.containment
      }
      return function.name.hasPrefix("!~")
        ? 1 - Guess.pattern : function.name.hasPrefix("~") ? Guess.pattern : Guess.other
    case .subquery: return 0.5
    default: return Guess.other
    }
  }

  private func share(of target: Expression, matching pattern: Expression, _ syntax: PatternPrefix.Syntax) -> Double {
    guard let source = sources.source(of: target), let statistics = source.statistics else { return Guess.pattern }
    let known = share(of: source.table, given: [pattern]) { values in
      guard case let start = PatternPrefix.prefix(of: values[0], syntax), !start.isEmpty else { return Guess.pattern }
      let between =
        statistics.share(below: .bytes(PatternPrefix.end(of: start))) - statistics.share(below: .bytes(start))
      return max(between, statistics.rareShare, Guess.unsampledRange)
    }
    return known ?? Guess.pattern
  }

  // MARK: - Equalities and nulls

  private func share(of test: ValueTest) -> Double {
    let statistics = test.source?.statistics
    if case .isNull(let isNegated) = test.kind {
      let nulls = statistics?.nullShare ?? Guess.null
      return isNegated ? 1 - nulls : nulls
    }
    let present = 1 - (statistics?.nullShare ?? 0)
    let equal = min(present, share(matching: test, statistics))
    return test.kind.isEquality ? equal : present - equal
  }

  /// Returns the share of rows that equal the operand, or one of its elements.
  private func share(matching test: ValueTest, _ statistics: ColumnStatistics?) -> Double {
    let isList = if case .member = test.kind { true } else { false }
    var distinct = test.source?.distinctValues ?? (test.target.type == .bool ? 2 : Estimator.distinctValues)
    if !isList, let other = sources.source(of: test.operand) {
      if test.target.hasSameLiterals(as: test.operand) { return 1 }
      distinct = max(distinct, other.distinctValues ?? 1)
    }
    let mean = (test.source?.isUnique == true ? 1 : 1 - (statistics?.nullShare ?? 0)) / distinct
    if let source = test.source, let statistics, !source.isUnique,
      test.operand.constant != nil || isSkewed(statistics, in: source.table)
    {
      let known = share(of: source.table, given: [test.operand]) { values in
        guard isList, case .array(let list) = values[0] else { return statistics.share(equalTo: values[0]) }
        guard list.elements.count <= Self.listedValuesMax else { return Double(list.elements.count) * mean }
        return list.elements.reduce(0) { $0 + statistics.share(equalTo: $1) }
      }
      if let known { return known }
    }
    return isList ? estimator.length(of: test.operand) * mean : mean
  }

  /// Whether two values can need different plans.
  private func isSkewed(_ statistics: ColumnStatistics, in table: ValueSources.Table) -> Bool {
    let rows = max(table.rows, Cost.tableRowsMin)
    return estimator.literals?.mode.areSimilar(rows * statistics.largestShare, rows * statistics.rareShare) == false
  }

  // MARK: - Ranges

  /// Groups bounds by their targets. In `low <= x AND high > x`, the shared value is the second operand of both.
  private func add(bound: ValueTest, to ranges: inout [[ValueTest]]) {
    func forms(_ test: ValueTest) -> [ValueTest] {
      guard !test.operand.isEstimable else { return [test] }
      var commuted = test
      commuted.commute(sources)
      return [test, commuted]
    }
    for position in ranges.indices.prefix(Self.listedValuesMax) {
      let range = ranges[position]
      for first in range.count == 1 ? forms(range[0]) : [range[0]] {
        let target = first.target.withoutCasts
        guard let match = forms(bound).first(where: { $0.target.withoutCasts.hasSameLiterals(as: target) }) else {
          continue
        }
        ranges[position][0] = first
        ranges[position].append(match)
        return
      }
    }
    ranges.append([bound])
  }

  private func share(within bounds: [ValueTest]) -> Double {
    let sides = bounds.map { $0.kind.bound?.holds(for: -1) }
    let guess = sides.contains(true) && sides.contains(false) ? Guess.range : Guess.bound
    let known = bounds.filter { $0.operand.isEstimable }
    guard let source = known.first?.source, let statistics = source.statistics else { return guess }
    let comparisons = known.compactMap { $0.kind.bound }
    let measured = share(of: source.table, given: known.map { $0.operand }) { values in
      var start = 0.0
      var end = 1 - statistics.nullShare
      for (comparison, value) in zip(comparisons, values) {
        guard !value.isNull else { return 0 }
        let cut = statistics.share(below: value, orEqual: comparison == .lessOrEqual || comparison == .greater)
        if comparison.holds(for: -1) { end = min(end, cut) } else { start = max(start, cut) }
      }
      let reachesEnd = start == 0 || end >= 1 - statistics.nullShare - 1e-9
      return max(end - start, reachesEnd || end <= start ? Guess.unsampledRange : statistics.rareShare)
    }
    return measured.map { known.count == bounds.count ? $0 : min($0, guess) } ?? guess
  }
}
