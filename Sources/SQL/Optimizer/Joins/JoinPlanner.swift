import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// An optimized plan that is about to be joined.
struct JoinInput {
  let plan: Plan
  let columns: Set<ColumnID>
  let freeColumns: Set<ColumnID>

  init(_ plan: Plan) {
    self.plan = plan
    columns = Set(plan.outputColumns)
    freeColumns = plan.freeColumns
  }

  var rows: Double { plan.estimatedRows ?? 1 }
}

/// Builds the joins of optimized inputs. It chooses their order, between a hash join and an index join, and the side that is hashed.
struct JoinPlanner {
  /// A scan that finds the rows for the keys of a batch in an index.
  private struct IndexLookup {
    let plan: Plan
    /// The types of the arrays of all keys, whose columns have yet to be added to the statement.
    let listTypes: [SQLType]
    /// The keys whose arrays the scan reads. Those that the index uses come first.
    let lookups: [KeyLookup]
    let costPerKey: Double
    /// Whether each key finds a few rows of a system table. Computing them costs the same as in a scan, so a join within the
    /// catalog uses the lookup whatever the estimates are. It then also profits if an enclosing join restricts its left input.
    var findsFewCatalogRows = false
  }

  /// It must know the columns of the inputs.
  let estimator: Estimator
  let columns: StatementColumns
  let context: any PlanningContext

  /// The left rows that a join under a LIMIT is expected to read.
  private static let limitedRows = 20.0
  /// The work of choosing an index (`WorkCounter`).
  private static let accessWork = 256

  // MARK: - Inner joins

  /// Joins the optimized inputs of a graph one at a time.
  func join(_ inputs: [JoinInput], by graph: JoinGraph) throws -> Plan {
    let steps = try order(inputs, graph)
    // The expensive conditions that apply to the input of each step, and to its result.
    var before = steps.map { _ in [Expression]() }
    var after = before
    for (position, step) in steps.enumerated() {
      let conditions = graph.inputs[step.input].expensiveConditions
      guard !conditions.isEmpty else { continue }
      if let later = Self.smallestResult(from: position, in: steps, inputRows: inputs[step.input].rows) {
        after[later] += conditions
      } else {
        before[position] = conditions
      }
    }
    var result = filter(inputs[steps[0].input], by: after[0])
    for (position, step) in steps.enumerated().dropFirst() {
      try context.checkInterrupt()
      let right = filter(inputs[step.input], by: before[position])
      let conditions = step.links.map { graph.links[$0].condition }
      result = filter(join(.inner, result, right, on: conditions, selectivity: step.selectivity), by: after[position])
    }
    return result.plan
  }

  /// Returns the step after which an expensive condition on the input of step `first` should be evaluated, or nil if it should be
  /// before that input is joined. The condition also removes rows, so it moves only if that at least halves its evaluations.
  private static func smallestResult(from first: Int, in steps: [JoinOrder.Step], inputRows: Double) -> Int? {
    var best = first
    for position in steps.indices.dropFirst(first + 1) where 2 * steps[position].rows < steps[best].rows {
      best = position
    }
    return first > 0 && 2 * inputRows < steps[best].rows ? nil : best
  }

  private func filter(_ input: JoinInput, by conditions: [Expression]) -> JoinInput {
    conditions.isEmpty ? input : JoinInput(estimator.estimated(input.plan.filtered(by: conditions)))
  }

  private func order(_ inputs: [JoinInput], _ graph: JoinGraph) throws -> [JoinOrder.Step] {
    let described = inputs.map {
      JoinOrder.Input(rows: $0.rows, cost: cost(of: $0), dependencies: graph.inputs(returning: $0.freeColumns))
    }
    let links = graph.links.map {
      JoinOrder.Link(inputs: $0.inputs, estimate: estimate($0), equivalence: $0.equivalence)
    }
    var order = JoinOrder(inputs: described, links: links) { input, keys in
      let values = keys.map { graph.links[$0].sides[graph.links[$0].inputs[0] == input ? 0 : 1] }
      return lookup(in: inputs[input], by: values)?.costPerKey
    }
    order.disabled = estimator.disabled
    return try order.best(context)
  }

  private func estimate(_ link: JoinGraph.Link) -> JoinOrder.Link.Estimate {
    guard link.sides.isEmpty else { return .key(estimator.key(link.sides[0], link.sides[1])) }
    // The estimates of the inputs already include the implied conditions.
    let implied = link.implied.isEmpty ? 1 : max(estimator.selectivity(of: link.implied), .leastNormalMagnitude)
    return .condition(selectivity: min(1, estimator.selectivity(of: [link.condition]) / implied))
  }

  /// The cost of running an input once.
  private func cost(of input: JoinInput) -> Double {
    guard let (scan, conditions, _) = input.plan.tableScan else {
      return max(input.rows, input.plan.computedCatalogRows)
    }
    return AccessChooser(scan, conditions: conditions, estimator).choose(order: [], isLimited: false).cost
  }

  // MARK: - One join

  /// `selectivity` is that of the conditions, if it is already known. If `isLimited`, only the first rows are needed.
  func join(
    _ kind: JoinKind, _ left: JoinInput, _ right: JoinInput, on conditions: [Expression], selectivity: Double? = nil,
    isLimited: Bool = false
  ) -> JoinInput {
    var join = Join(kind: kind, conditions: [], isLateral: !right.freeColumns.isDisjoint(with: left.columns))
    for condition in conditions.cheapestFirst {
      if let key = Join.key(condition, left: left.columns, right: right.columns) {
        join.keys.append(key)
      } else {
        join.conditions.append(condition)
      }
    }
    let share = selectivity ?? estimator.selectivity(of: join, left: left.rows, right: right.rows)
    let rows = Estimator.rows(of: kind, left: left.rows, right: right.rows, selectivity: share)
    // The right input is held in memory, so it should be the smaller one.
    let exchangesInputs = kind == .inner && !join.isLateral && left.rows < right.rows
    var inputs = exchangesInputs ? [right.plan, left.plan] : [left.plan, right.plan]

    let leftRows = isLimited ? min(left.rows, Self.limitedRows) : left.rows
    let matches = rows * leftRows / max(1, left.rows)
    if kind != .full, !join.isLateral, let lookup = lookup(in: right, by: join.keys.map(\.right)),
      lookup.findsFewCatalogRows && left.plan.readsOnlyCatalog
        || Cost.indexJoin(left: leftRows, result: matches, perKey: lookup.costPerKey)
          + estimator.disabled.penalty(for: .indexJoin)
          <= Cost.hashJoin(
            hashed: exchangesInputs ? leftRows : right.rows, probing: exchangesInputs ? right.rows : leftRows,
            result: matches, reading: cost(of: right)) + estimator.disabled.penalty(for: .hashJoin)
    {
      join.lookups = lookup.lookups
      inputs = [left.plan, adopt(lookup, batchRows: leftRows)]
    } else if exchangesInputs {
      join.keys = join.keys.map { ($0.right, $0.left) }
    }
    var plan = Plan(.join(join), inputs[0], inputs[1])
    plan.estimatedRows = rows
    return JoinInput(plan)
  }

  /// Returns a plan that reads only the rows of a table whose `keys` have the values of some row of a batch. Returns nil if no index
  /// finds them. The result is valid until a column is added to the statement.
  private func lookup(in input: JoinInput, by keys: [Expression]) -> IndexLookup? {
    guard !keys.isEmpty else { return nil }
    guard let (scan, conditions, projections) = input.plan.tableScan else { return catalogLookup(in: input, by: keys) }
    guard !scan.access.isPoint, let equals = FunctionTable.standard.named("=").first else { return nil }
    context.charge(work: Self.accessWork)
    let batch = columns.all.count
    var estimator = estimator
    var listTypes: [SQLType] = []
    var candidates: [KeyLookup] = []
    // These conditions only select the access and the partitions. The join itself compares the keys.
    var listConditions: [Expression] = []
    for (position, key) in keys.enumerated() {
      guard let type = key.type.array, let value = projections.reversed().reduce(Optional(key), { $0?.inlining($1) })
      else { continue }
      let column = batch + listTypes.count
      estimator.batchLists[column] = Estimator.BatchList(batch: batch)
      listTypes.append(type)
      candidates.append(KeyLookup(key: position, column: column))
      listConditions.append(
        Expression(
          .arrayComparison(equals, isAll: false), [value, Expression(.column(column), type: type)], type: .bool))
    }
    let (chosen, cost) = AccessChooser(scan, conditions: listConditions + conditions, estimator)
      .choose(order: [], isLimited: false)
    func isIndexed(_ lookup: KeyLookup) -> Bool { chosen.access.prefix.contains { $0.value.column == lookup.column } }
    var lookups = candidates.filter(isIndexed)
    guard !lookups.isEmpty else { return nil }
    // Any level of a partitioned table may be pruned by the other keys, so the join must supply their arrays too.
    if chosen.pruning != nil { lookups += candidates.filter { !isIndexed($0) } }
    let plan = projections.reduce(Plan(.scan(chosen)).filtered(by: conditions)) { $0.projecting($1) }
    return IndexLookup(
      plan: plan, listTypes: listTypes, lookups: lookups, costPerKey: chosen.access.isPoint ? cost : cost - Cost.request
    )
  }

  /// Like `lookup`, for an input that reads system tables. It uses the one key that finds the fewest rows.
  private func catalogLookup(in input: JoinInput, by keys: [Expression]) -> IndexLookup? {
    guard input.plan.readsOnlyCatalog, !input.plan.isVolatile else { return nil }
    context.charge(work: Self.accessWork)
    let column = columns.all.count
    var best: IndexLookup?
    for (position, key) in keys.enumerated() {
      guard let type = key.type.array,
        let (plan, reach) = input.plan.lookingUp(key, in: Expression(.column(column), type: type)),
        Estimator.rows(of: reach) < best?.costPerKey ?? .infinity
      else { continue }
      best = IndexLookup(
        plan: plan, listTypes: [type], lookups: [KeyLookup(key: position, column: column)],
        costPerKey: Estimator.rows(of: reach), findsFewCatalogRows: reach != .many)
    }
    return best
  }

  /// Adds the columns of a lookup to the statement, and returns its plan with the estimates for one batch.
  private func adopt(_ lookup: IndexLookup, batchRows: Double) -> Plan {
    let batch = columns.all.count
    var estimator = estimator
    for type in lookup.listTypes {
      estimator.batchLists[columns.addBatchList(of: type)] = Estimator.BatchList(batch: batch)
    }
    // The lists are read side by side, so only one of them multiplies the rows.
    estimator.batchLists[lookup.lookups[0].column]?.length = min(batchRows, Double(SQLLimits.batchRowsMax))
    return estimator.estimated(lookup.plan)
  }
}
