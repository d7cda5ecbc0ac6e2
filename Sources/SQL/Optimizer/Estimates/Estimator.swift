import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Estimates how many rows the nodes of a plan return. It uses the tables' statistics, and fixed guesses where there are none.
/// Conditions on different columns are taken to be independent.
struct Estimator {
  private struct Source {
    let statistics: ColumnStatistics?
    let tableRows: Double
    let isUnique: Bool
    /// Set for a key of a system table.
    var reach: SystemTableDescriptor.Key.Reach?
  }

  /// An array in which a batch of rows passes its values of one key (`KeyLookup`).
  struct BatchList {
    /// The same for all lists of one batch.
    let batch: ColumnID
    var length = 1.0
  }

  /// What the statistics say about an equality between two inputs. Each field is nil if they say nothing.
  struct Key {
    /// The larger of the two sides' numbers of different values.
    let distinctValues: Double?
    /// The rows of the smaller table.
    let tableRows: Double?
  }

  /// The columns whose values come from a table unchanged. Never iterated.
  private var sources: [ColumnID: Source] = [:]
  /// By their columns. Never iterated.
  var batchLists: [ColumnID: BatchList] = [:]
  /// Records the estimates that depend on literals.
  let literals: LiteralTracker?
  let rules: RuleLog
  /// See `StatementColumns.constants`.
  var constantColumns: Set<ColumnID> = []
  var disabled: PlanMethods = []
  /// Set while an estimate is repeated for the literals of another statement: the values of the parameters.
  private var parameters: [Datum]?

  private static let tableRows = 10_000.0
  private static let distinctValues = 100.0
  private static let range = 0.3
  private static let other = 0.2

  init(literals: LiteralTracker?, rules: RuleLog) {
    self.literals = literals
    self.rules = rules
  }

  /// Learns where the columns of a node come from. Its inputs must have been added.
  mutating func add(_ plan: Plan) {
    switch plan.operation {
    case .scan(let scan):
      for (column, id) in zip(scan.table.columns, scan.columns) {
        let isUnique = scan.indexes.contains {
          $0.index.isUnique && $0.predicate.isEmpty && $0.index.columns.map(\.id) == [column.id]
        }
        sources[id] = Source(
          statistics: scan.statistics?.columns.first { $0.id == column.id }, tableRows: rows(of: scan),
          isUnique: isUnique)
      }
    case .catalogScan(let scan):
      for id in scan.columns {
        guard let key = scan.key(of: id) else { continue }
        sources[id] = Source(statistics: nil, tableRows: Self.tableRows, isUnique: false, reach: key.reach)
      }
    case .project(let projections):
      for projection in projections { sources[projection.column] = source(of: projection.value) }
    default: break
    }
  }

  private func source(of value: Expression) -> Source? { value.underlyingColumn.flatMap { sources[$0] } }

  /// Returns the value of a constant or a literal. `isRelevant` says that another value could give another estimate.
  private func value(of expression: Expression, isRelevant: Bool) -> Datum? {
    guard let number = expression.literalParameter else { return expression.constant }
    if let parameters { return parameters[number] }
    if isRelevant { literals?.noteEstimated(expression) }
    return literals?.uncheckedValue(of: expression)
  }

  /// Whether some values are known to be more common than others.
  private func isSkewed(_ target: Expression) -> Bool {
    source(of: target).map { !$0.isUnique && $0.statistics?.hasCommonValues == true } ?? false
  }

  func rows(of scan: Scan) -> Double { scan.statistics.map { max(1, $0.rows) } ?? Self.tableRows }

  /// System tables have no statistics. One that has keys is taken to be large, so that a plan stays good as the catalog grows.
  private func rows(of scan: CatalogScan) -> Double {
    guard !scan.lookups.isEmpty else { return scan.keys.isEmpty ? 100 : Self.tableRows }
    var rows = 0.0
    for lookup in scan.lookups {
      rows += Self.rows(of: lookup.key.reach) * (lookup.isList ? length(of: lookup.value) : 1)
    }
    return min(rows, Self.tableRows)
  }

  /// The rows of a system table that have one value of a key.
  static func rows(of reach: SystemTableDescriptor.Key.Reach) -> Double {
    switch reach {
    case .one: 1
    case .few: 4
    case .many: tableRows / 4
    }
  }

  func length(of list: Expression) -> Double {
    literals?.pinLength(of: list)
    if case .array(let array)? = value(of: list, isRelevant: false) { return Double(max(1, array.elements.count)) }
    return batchList(list)?.length ?? (list.operation == .array ? Double(list.arguments.count) : 5)
  }

  func batchList(_ list: Expression) -> BatchList? { list.column.flatMap { batchLists[$0] } }

  /// The number of different values, before any condition is applied. Nil if nothing is known.
  func distinctValues(of value: Expression) -> Double? {
    guard let source = source(of: value) else { return nil }
    if let reach = source.reach { return source.tableRows / Self.rows(of: reach) }
    return source.isUnique ? source.tableRows : source.statistics.map { max(1, $0.distinctValues) }
  }

  /// The number of rows of a table that have one combination of these values, before any condition is applied.
  func rowsPerValue(of values: [Expression]) -> Double {
    let rows = values.compactMap { source(of: $0)?.tableRows }.max() ?? Self.tableRows
    return values.reduce(rows) { $0 / (distinctValues(of: $1) ?? Self.distinctValues) }
  }

  // MARK: - Conditions

  func selectivity(of conditions: [Expression]) -> Double {
    let result = selectivity(ofAll: conditions)
    literals?.finishEstimate(result) { [self] parameters in
      var estimator = self
      estimator.parameters = parameters
      return estimator.selectivity(ofAll: conditions)
    }
    return result
  }

  private func selectivity(ofAll conditions: [Expression]) -> Double {
    var result = 1.0
    var bounds = [(column: ColumnID, isUpper: Bool, share: Double)]()
    for condition in conditions {
      let share = selectivity(of: condition)
      guard let (target, comparison, value) = comparison(in: condition), comparison != .equal, comparison != .notEqual,
        value.isKnown, let column = target.underlyingColumn, sources[column]?.statistics != nil
      else {
        result *= share
        continue
      }
      // Two bounds of one column select the values between them.
      let isUpper = comparison.holds(for: -1)
      if let opposite = bounds.firstIndex(where: { $0.column == column && $0.isUpper != isUpper }) {
        result *= max(share + bounds.remove(at: opposite).share - 1, 0.002)
      } else {
        bounds.append((column, isUpper, share))
      }
    }
    return bounds.reduce(result) { $0 * $1.share }
  }

  /// Returns a comparison with its column on the left, if it has one.
  private func comparison(in condition: Expression) -> (Expression, Comparison, Expression)? {
    guard let comparison = condition.function?.comparison else { return nil }
    let left = condition.arguments[0]
    let right = condition.arguments[1]
    return source(of: left) == nil && source(of: right) != nil
      ? (right, comparison.commuted, left) : (left, comparison, right)
  }

  private func selectivity(of condition: Expression) -> Double {
    let arguments = condition.arguments
    switch condition.operation {
    case .constant(let constant): return constant.value.isTrue ? 1 : 0
    case .and: return selectivity(ofAll: arguments)
    case .or: return 1 - arguments.reduce(1) { $0 * (1 - selectivity(of: $1)) }
    case .not: return 1 - selectivity(of: arguments[0])
    case .column: return source(of: condition)?.statistics?.share(equalTo: .bool(true)) ?? 0.5
    case .isNull(let isNegated):
      let nulls = source(of: arguments[0])?.statistics?.nullShare ?? 0.05
      return isNegated ? 1 - nulls : nulls
    case .arrayComparison(let function, let isAll) where function.comparison == (isAll ? .notEqual : .equal):
      var share = length(of: arguments[1]) * self.share(of: arguments[0], equalTo: nil)
      if case .array(let array)? = value(of: arguments[1], isRelevant: isSkewed(arguments[0])),
        array.elements.count <= 100
      {
        share = array.elements.reduce(0) { $0 + self.share(of: arguments[0], equalTo: $1) }
      }
      return isAll ? max(0, 1 - share) : min(1, share)
    case .call(let function) where function.comparison == nil:
      return IndexMethod.invertedOperators.contains(function.name) || function.name == "<@"
        ? 0.01 : function.name.hasPrefix("!~") ? 0.95 : function.name.hasPrefix("~") ? 0.05 : Self.other
    default: break
    }
    guard let (target, comparison, operand) = comparison(in: condition) else {
      return condition.subquery == nil ? Self.other : 0.5
    }
    if comparison == .equal || comparison == .notEqual {
      let equal = share(of: target, equalTo: value(of: operand, isRelevant: isSkewed(target)))
      return comparison == .equal ? equal : 1 - equal
    }
    guard let statistics = source(of: target)?.statistics, let bound = value(of: operand, isRelevant: true),
      !bound.isNull
    else {
      return Self.range
    }
    let below =
      statistics.share(below: bound)
      + (comparison == .lessOrEqual || comparison == .greater ? statistics.share(equalTo: bound) : 0)
    return max(0.0005, min(1, comparison.holds(for: -1) ? below : 1 - statistics.nullShare - below))
  }

  /// A nil value is not known yet.
  private func share(of target: Expression, equalTo value: Datum?) -> Double {
    if let value, let source = source(of: target), !source.isUnique, let statistics = source.statistics {
      return value.isNull ? 0 : statistics.share(equalTo: value)
    }
    return 1 / (distinctValues(of: target) ?? Self.distinctValues)
  }

  func key(_ left: Expression, _ right: Expression) -> Key {
    if [left, right].allSatisfy({ $0.underlyingColumn.map(constantColumns.contains) ?? false }) {
      return Key(distinctValues: 1, tableRows: 1)
    }
    let tables = [left, right].compactMap { source(of: $0)?.tableRows }
    return Key(
      distinctValues: [left, right].compactMap { distinctValues(of: $0) }.max(),
      tableRows: tables.count == 2 ? tables.min() : nil)
  }

  /// The share of all pairs of rows that have equal keys. The rows are those of the inputs.
  static func selectivity(of keys: [Key], leftRows: Double, rightRows: Double) -> Double {
    let smaller = max(1, min(leftRows, rightRows))
    var largestCount = 1.0
    var combinations = 1.0
    var tableRows = 1.0
    for key in keys {
      let count = key.distinctValues ?? smaller
      largestCount = max(largestCount, count)
      combinations *= count
      tableRows = max(tableRows, key.tableRows ?? smaller)
    }
    // The columns of a composite key are not independent: together they identify at most one row of the smaller table.
    return 1 / max(largestCount, min(combinations, tableRows))
  }

  // MARK: - Plans

  /// Returns the plan with an estimate for each node that lacks one. The sources of its columns must have been added.
  func estimated(_ original: Plan) -> Plan {
    guard original.estimatedRows == nil else { return original }
    var plan = original
    plan.inputs = plan.inputs.map(estimated)
    plan.estimatedRows = rows(of: plan)
    plan.cost = plan.cost ?? CostModel(estimator: self).cost(of: plan)
    return plan
  }

  /// The inputs must have their estimates.
  func rows(of plan: Plan) -> Double {
    let input = plan.inputs.first?.estimatedRows ?? 1
    switch plan.operation {
    case .values(_, let rows): return Double(rows.count)
    case .scan(let scan):
      let rows = self.rows(of: scan) * selectivity(of: scan.access.conditions)
      return scan.access.isPoint && !scan.access.prefix.contains(where: \.isList) ? 1 : max(1, rows)
    case .catalogScan(let scan): return rows(of: scan)
    case .functions(let calls, _): return max(calls[0].call.routine?.descriptor.rows ?? 100, 1)
    case .workTable, .commonTable: return 100
    case .filter(let conditions):
      if case .catalogScan(let scan) = plan.inputs[0].operation, !scan.lookups.isEmpty {
        return max(1, min(input, Self.tableRows * selectivity(of: conditions)))
      }
      guard case .scan(let scan) = plan.inputs[0].operation else { return max(1, input * selectivity(of: conditions)) }
      return max(1, min(input, rows(of: scan) * selectivity(of: conditions)))
    case .aggregate(let keys, _), .distinct(let keys, _):
      let groups = keys.reduce(1) {
        $0 * (distinctValues(of: Expression(.column($1), type: .unknown)) ?? max(1, input / 10))
      }
      return max(1, min(input, groups))
    case .limit(let count, _, _): return min(input, count.flatMap(limit) ?? 100)
    case .setOperation(.union, _, _): return input + (plan.inputs[1].estimatedRows ?? 1)
    default: return input
    }
  }

  func limit(_ count: Expression) -> Double? {
    guard case .int(let rows)? = value(of: count, isRelevant: true) else { return nil }
    if let number = count.literalParameter { literals?.finishEstimate(Double(rows)) { Double($0[number].int) } }
    return Double(rows)
  }

  static func rows(of kind: JoinKind, left: Double, right: Double, selectivity: Double) -> Double {
    let pairs = left * right * selectivity
    let rows =
      switch kind {
      case .inner: pairs
      case .left: max(left, pairs)
      case .right: max(right, pairs)
      case .full: max(left, right, pairs)
      case .semi: min(left, pairs)
      case .anti: left / 2
      }
    return max(1, min(rows, 1e15))
  }
}
