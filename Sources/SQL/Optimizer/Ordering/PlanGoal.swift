import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// What the consumer of a plan would profit from. A goal affects only the choice of a plan, never the rows that it returns.
struct PlanGoal {
  /// The order in which the consumer needs the rows. It sorts them as far as the plan does not provide that order.
  var order: [SortColumn] = []
  /// The number of rows, in that order, that the consumer is expected to read. Nil for all.
  var rows: Double?

  var isLimited: Bool { rows != nil }

  /// The number of different values of a key without statistics.
  private static let distinctValues = 100.0

  // MARK: - Costs

  /// Returns the cost of meeting the goal with an optimized plan, including any sort above it.
  func cost(of plan: Plan, _ estimator: Estimator) -> Double {
    cost(of: plan.runCost, rows: plan.rowCount, plan.match(order), estimator)
  }

  /// The same for a plan that has not been built. `match` is that of `order`, or of a prefix of it.
  func cost(of cost: PlanCost, rows available: Double, _ match: OrderMatch, _ estimator: Estimator) -> Double {
    guard match.count < order.count else { return cost.partial(share(of: available)) }
    var share = 1.0
    if match.isRanked || estimator.rules.allows(.incrementalSort) {
      share = min(1, self.share(of: available) + Self.shareOfRun(match, estimator))
    }
    return cost.partial(share) + share * available * Cost.sortedRow + estimator.disabled.penalty(for: .sort)
  }

  /// The part of some rows that the consumer reads.
  func share(of available: Double) -> Double { rows.map { min(1, $0 / max(1, available)) } ?? 1 }

  /// The part of all rows that are equal in the sorted keys. It must be read before the first of them is known.
  static func shareOfRun(_ match: OrderMatch, _ estimator: Estimator) -> Double {
    match.keys.reduce(match.isRanked ? 0 : 1) { (share: Double, key: SortColumn) -> Double in
      let value = key.value?.withoutCollationKey ?? Expression(.column(key.column), type: .unknown)
      return share / (estimator.distinctValues(of: value) ?? distinctValues)
    }
  }

  // MARK: - The goals of inputs

  /// The goal for a plan that cannot provide any order. If the consumer then has to sort, it reads all rows.
  var ignoringOrder: PlanGoal { order.isEmpty ? self : PlanGoal() }

  /// Returns the same goal for the input of some projections.
  func below(_ projections: [Projection]) -> PlanGoal {
    PlanGoal(order: Self.order(order, below: projections), rows: rows).lacking(projections.map(\.column))
  }

  /// Returns the same goal for an input above which some columns are computed. A key that uses one of them loses its expression, so
  /// that no input provides it. Otherwise a scan would take the column for a value of an outer query.
  func lacking(_ columns: [ColumnID]) -> PlanGoal {
    var goal = self
    for position in order.indices where order[position].value?.freeColumns.isDisjoint(with: columns) == false {
      goal.order[position].value = nil
    }
    return goal
  }

  /// Expresses an order by the columns from which projections compute its keys. A key that is volatile or has a subquery stays
  /// as it is, so no input provides it. The operand of a distance is exempt if it uses no columns, as in `v <-> (SELECT …)`.
  static func order(_ order: [SortColumn], below projections: [Projection]) -> [SortColumn] {
    order.map { (key: SortColumn) -> SortColumn in
      let value = (key.value ?? Expression(.column(key.column), type: .unknown)).inlining(projections)
      guard let value, !value.isVolatile, !value.hasSubquery || value.isDistanceFromSubquery else { return key }
      return key.sorting(by: value)
    }
  }

  /// Returns the leading keys of an order that are among some columns.
  static func prefix(of order: [SortColumn], among columns: [ColumnID]) -> [SortColumn] {
    Array(order.prefix { $0.value == nil && columns.contains($0.column) })
  }

  /// Returns the leading keys of an order that can be computed from some columns. A key may be replaced by a value that equals it
  /// in every row.
  static func prefix(
    of order: [SortColumn], using columns: ColumnSet, _ equalities: [(left: Expression, right: Expression)] = []
  ) -> [SortColumn] {
    var prefix: [SortColumn] = []
    for key in order {
      var candidates = [key]
      for (left, right) in equalities {
        if key.sorts(by: left), !right.hasSubquery { candidates.append(key.sorting(by: right)) }
        if key.sorts(by: right), !left.hasSubquery { candidates.append(key.sorting(by: left)) }
      }
      guard let usable = candidates.first(where: { $0.freeColumns.isSubset(of: columns) }) else { break }
      prefix.append(usable)
    }
    return prefix
  }
}

extension Expression {
  fileprivate var isDistanceFromSubquery: Bool {
    function?.metric != nil && arguments.contains { !$0.hasSubquery }
      && !contains { $0.subquery?.outerColumns.isEmpty == false }
  }
}
