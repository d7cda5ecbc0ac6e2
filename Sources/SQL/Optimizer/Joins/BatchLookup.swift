import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// The right input of an index join: a plan that finds the rows for the keys of a batch of left rows.
///
/// The input is planned again with a condition `key = ANY (batch keys)` for each key, which moves toward the scans like any other.
/// The rule `subplan_lookup` allows that for more than one table: for unions, groups, windows and nested joins.
///
///     c JOIN (SELECT k, sum(x) FROM t GROUP BY k) s ON s.k = c.id   ─►   … FROM t WHERE k = ANY (the batch's c.id) GROUP BY k
///
/// It is valid because the conditions remove only rows that match no row of the batch. The join itself still compares the keys, so
/// the plan may return any further rows. It must not apply to `c JOIN (SELECT … FOR UPDATE) s`, or to another input with effects,
/// which has to run exactly once.
struct BatchLookup {
  /// It has the estimates for one key.
  private let plan: Plan
  let lookups: [KeyLookup]
  let costPerBatch: Double
  let costPerKey: Double
  /// Whether each key finds a few rows of a system table. Computing them costs the same as in a scan, so a join within the
  /// catalog uses the lookup whatever the estimates are. It then also profits if an enclosing join restricts its left input.
  let findsFewCatalogRows: Bool

  /// Returns the lookup by some links that are keys of an input, or nil if no index finds them.
  static func find(in input: Int, by links: [Int], _ inputs: JoinInputs) throws -> BatchLookup? {
    let planner = inputs.planner
    let whole = inputs.whole[input]
    let batch = planner.columns.all.count
    var lookups: [KeyLookup] = []
    var conditions: [Expression] = []
    for (position, number) in links.enumerated() {
      let link = inputs.graph.links[number]
      guard let key = link.key(for: input)?.right, !key.hasSubquery, let type = key.type.array,
        let equals = link.condition.function
      else { continue }
      let list = planner.columns.addBatchList(of: type)
      planner.estimator.batchLists[list] = Estimator.BatchList(batch: batch)
      lookups.append(KeyLookup(key: position, column: list))
      conditions.append(
        Expression(.arrayComparison(equals, isAll: false), [key, planner.columns.reference(list)], type: .bool))
    }
    if whole.readsOnlyCatalog, let found = inCatalog(whole, lookups, conditions, planner) { return found }

    let isSubplan = whole.tableScan == nil
    guard !lookups.isEmpty, !isSubplan || planner.rules.allows(.subplanLookup),
      let restricted = try inputs.replan(input, adding: conditions), restricted.looksUp(lookups)
    else { return nil }
    let plan = removingTests(of: lookups, from: restricted, isTop: true)
    let fixed = fixedCost(of: plan, lookups)
    return BatchLookup(
      plan: isSubplan ? plan.marked(.subplanLookup) : plan, lookups: lookups, costPerBatch: max(Cost.request, fixed),
      costPerKey: max(Cost.pointRead, plan.runCost.total - fixed), findsFewCatalogRows: false)
  }

  /// Uses the one key of a system table that finds the fewest rows. It needs no further planning.
  private static func inCatalog(
    _ whole: Plan, _ lookups: [KeyLookup], _ conditions: [Expression], _ planner: any InputPlanner
  ) -> BatchLookup? {
    var best: BatchLookup?
    for (lookup, condition) in zip(lookups, conditions) {
      guard let (plan, reach) = whole.lookingUp(condition.arguments[0], in: condition.arguments[1]),
        Estimator.rows(of: reach) < best?.costPerKey ?? .infinity
      else { continue }
      best = BatchLookup(
        plan: planner.estimated(plan), lookups: [lookup], costPerBatch: Cost.request,
        costPerKey: Estimator.rows(of: reach), findsFewCatalogRows: reach != .many)
    }
    return best
  }

  /// Removes the tests of the lists where they save nothing: directly below the join, and above a scan that has looked them up.
  private static func removingTests(of lookups: [KeyLookup], from original: Plan, isTop: Bool) -> Plan {
    var plan = original
    let isProjection = if case .project = plan.operation { true } else { false }
    plan.inputs = plan.inputs.map { removingTests(of: lookups, from: $0, isTop: isTop && isProjection) }
    guard case .filter(let conditions) = plan.operation else { return plan }
    let source = plan.inputs[0]
    let kept = conditions.filter { condition in
      guard let list = condition.arguments.last?.column, let lookup = lookups.first(where: { $0.column == list }) else {
        return true
      }
      return !isTop && !(source.inputs.isEmpty && source.looksUp([lookup]))
    }
    plan.operation = .filter(kept)
    return kept.isEmpty ? source : plan
  }

  /// The part of a plan's cost that does not grow with the number of keys: requests, and whatever is read without the keys.
  private static func fixedCost(of plan: Plan, _ lookups: [KeyLookup]) -> Double {
    guard plan.looksUp(lookups) else { return plan.runCost.total }
    switch plan.operation {
    case .scan(let scan): return scan.access.isPoint ? 0 : Cost.request
    case .join(let join) where join.isLateral || !join.lookups.isEmpty:
      return fixedCost(of: plan.inputs[0], lookups) + Cost.request
    default: return plan.inputs.reduce(0) { $0 + fixedCost(of: $1, lookups) }
    }
  }

  /// The cost of the lookups for some left rows.
  func cost(ofKeys keys: Double) -> Double {
    (keys / Double(SQLLimits.plannedBatchRows)).rounded(.up) * costPerBatch + keys * costPerKey
  }

  /// Returns the plan with the estimates for one batch.
  func plan(forKeys keys: Double) -> Plan { scaled(plan, by: max(1, min(keys, Double(SQLLimits.plannedBatchRows)))) }

  private func scaled(_ original: Plan, by keys: Double) -> Plan {
    guard keys > 1, original.looksUp(lookups) else { return original }
    var plan = original
    plan.inputs = plan.inputs.map { scaled($0, by: keys) }
    plan.estimatedRows = original.rowCount * keys
    plan.cost?.total += (keys - 1) * min(costPerKey, original.runCost.total)
    return plan
  }
}

extension Plan {
  /// Whether a scan finds the values of any of these lists by a key.
  fileprivate func looksUp(_ lookups: [KeyLookup]) -> Bool {
    keyValues.contains { value in lookups.contains { $0.column == value.column } }
  }
}
