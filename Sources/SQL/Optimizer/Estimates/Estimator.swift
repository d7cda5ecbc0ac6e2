import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Estimates how many rows the nodes of a plan return. It uses the tables' statistics, and fixed guesses where there are none.
struct Estimator {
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

  let sources = ValueSources()
  /// By their columns. Never iterated.
  var batchLists: [ColumnID: BatchList] = [:]
  /// Records the estimates that depend on literals and parameters.
  let literals: LiteralTracker?
  let rules: RuleLog
  /// See `StatementColumns.constants`.
  var constantColumns: ColumnSet = []
  var disabled: PlanMethods = []
  /// See `PlanningContext.readsPast`.
  var readsPast = false

  static let tableRows = 10_000.0
  static let distinctValues = 100.0
  /// The guess for a function or a query whose rows are unknown.
  private static let resultRows = 100.0

  /// Learns where the columns of a node come from. Its inputs must have been added.
  mutating func add(_ plan: Plan) { sources.add(plan) }

  private func source(of value: Expression) -> ValueSources.Source? { sources.source(of: value) }

  /// Returns a number of rows that depends on the values of operands, or nil if those are not known. A cached plan retains
  /// `rows`, and calls it for the values of other statements.
  func rows(given operands: [Expression], _ rows: @escaping ([Datum]) -> Double) -> Double? {
    let constants = operands.compactMap { $0.constant }
    return constants.count == operands.count ? rows(constants) : literals?.estimate(on: operands, rows: rows)
  }

  func rows(of scan: Scan) -> Double { scan.statistics?.knownRows.map { max(1, $0) } ?? Self.tableRows }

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
    switch list.operation {
    case .array where !list.stacksArrays: return Double(max(1, list.arguments.count))
    case .cast where list.arguments[0].type.element != nil: return length(of: list.arguments[0])
    case .column: return batchList(list)?.length ?? 5
    default:
      let known = rows(given: [list]) { if case .array(let array) = $0[0] { Double(array.elements.count) } else { 0 } }
      return max(1, known ?? 5)
    }
  }

  func batchList(_ list: Expression) -> BatchList? { list.column.flatMap { batchLists[$0] } }

  /// The number of different values, before any condition is applied. Nil if nothing is known.
  func distinctValues(of value: Expression) -> Double? { source(of: value)?.distinctValues }

  /// The number of rows of a table that have one combination of these values, before any condition is applied.
  func rowsPerValue(of values: [Expression]) -> Double {
    let rows = values.compactMap { source(of: $0)?.tableRows }.max() ?? Self.tableRows
    return rows / sources.combinations(of: values, guess: Self.distinctValues)
  }

  // MARK: - Conditions

  func selectivity(of conditions: [Expression]) -> Double {
    conditions.isEmpty ? 1 : ConditionEstimator(estimator: self).share(ofAll: conditions)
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
    case .values(_, let rows, _): return Double(rows.count)
    case .scan(let scan):
      if scan.access.isPoint, !scan.access.prefix.contains(where: \.isList) { return 1 }
      return max(1, rows(of: scan) * selectivity(of: scan.access.conditions))
    case .catalogScan(let scan): return rows(of: scan)
    case .functions(let calls, _): return calls.reduce(1) { max($0, rows(ofCall: $1.call)) }
    case .projectSet(let calls): return min(1e15, input * calls.reduce(1) { max($0, rows(ofCall: $1.value)) })
    case .commonTable(let table, _): return table.estimatedRows ?? Self.resultRows
    case .workTable: return Self.resultRows
    case .recursion: return input + (plan.inputs[1].estimatedRows ?? 1)
    case .filter(let conditions):
      if input <= 1 { return 1 }
      if case .catalogScan(let scan) = plan.inputs[0].operation, !scan.lookups.isEmpty {
        return max(1, min(input, Self.tableRows * selectivity(of: conditions)))
      }
      guard case .scan(let scan) = plan.inputs[0].operation else { return max(1, input * selectivity(of: conditions)) }
      return max(1, min(input, rows(of: scan) * selectivity(of: conditions)))
    case .aggregate(let keys, _), .distinct(let keys, _):
      let values = keys.map { Expression(.column($0), type: .unknown) }
      return max(1, min(input, sources.combinations(of: values, guess: max(1, input / 10))))
    case .limit(let count, _, _): return min(input, count.flatMap(limit) ?? 100)
    case .setOperation(.union, _, _): return input + (plan.inputs[1].estimatedRows ?? 1)
    default: return input
    }
  }

  /// Returns the value of LIMIT or OFFSET, or nil if it is unknown or null.
  func limit(_ count: Expression) -> Double? {
    let unlimited = 1e30
    let known = rows(given: [count]) { if case .int(let rows) = $0[0] { Double(max(0, rows)) } else { unlimited } }
    return known == unlimited ? nil : known
  }

  private func rows(ofCall call: Expression) -> Double {
    guard let function = call.function, function.returnsSet else { return 1 }
    if let routine = call.routine { return routine.descriptor.rows }
    if function.name == "unnest" { return length(of: call.arguments[0]) }
    guard function.name == "generate_series" else { return Self.resultRows }
    let known = rows(given: call.arguments) { values in
      guard case .int(let first) = values[0], case .int(let last) = values[1] else { return Self.resultRows }
      var step = 1.0
      if values.count > 2, case .int(let size) = values[2] { step = Double(size) }
      if values.count > 2, case .interval(let size) = values[2] { step = Double(size.span) }
      return step == 0 ? 1 : max(1, min(1e15, (Double(last) - Double(first)) / step + 1))
    }
    return known ?? Self.resultRows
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
