import FSSQLPlanner
import FSSQLTypes

/// Turns subqueries into joins, from the inside out, by `SubqueryToSemiJoin` and `SubqueryToGroupedJoin`. All other subqueries stay
/// in their expressions, and may get a hash table (`CorrelatedFilter`).
///
/// In a statement that locks or writes, the join finds the rows at the snapshot. The recheck keeps the original condition with its
/// subquery, which runs only for a row that has changed since.
struct Decorrelator: LogicalRule {
  private let parts: StatementParts
  private let environment: RuleEnvironment
  /// How often each subquery occurs, apart from rechecks. One that is shared stays as it is. These three are never iterated.
  private var occurrences: [ObjectIdentifier: Int] = [:]
  private var rechecked: Set<ObjectIdentifier> = []
  private var visited: Set<ObjectIdentifier> = []
  private var joinCount = 0
  /// The comparisons so far that cannot pass a barrier, in terms of the columns below the projections so far.
  private var comparisonsAboveBarriers: [Expression] = []

  static func apply(to parts: StatementParts, _ environment: RuleEnvironment) throws {
    guard parts.subqueries.contains(where: { $0.kind == .any || !$0.outerColumns.isEmpty }) else { return }
    var decorrelator = Decorrelator(parts, environment)
    environment.statement.plan = try decorrelator.rewrite(environment.statement.plan)
    for table in parts.commonTables { table.plan = try decorrelator.rewrite(table.plan) }
  }

  private init(_ parts: StatementParts, _ environment: RuleEnvironment) {
    self.parts = parts
    self.environment = environment
    parts.forEachNode { node in
      for subquery in node.expressions.flatMap({ $0.subqueries }) {
        switch node.operation {
        // Unless the input is read first, a recheck can run while the join is using the same work table.
        case .lock where subquery.plan.hasRecursion,
          .modify where environment.statement.runsRowByRow && subquery.plan.hasRecursion:
          occurrences[ObjectIdentifier(subquery), default: 0] += 1
        case .lock, .modify: rechecked.insert(ObjectIdentifier(subquery))
        default: occurrences[ObjectIdentifier(subquery), default: 0] += 1
        }
      }
    }
  }

  private mutating func rewrite(_ original: Plan) throws -> Plan {
    try StackGuard.check()
    var plan = original
    if environment.statement.hidesRows, mustRemainScan(plan) { return plan }
    let earlierJoins = joinCount
    plan.inputs = try plan.inputs.map { try rewrite($0) }
    if case .modify(var change) = plan.operation, change.source != nil, joinCount > earlierJoins {
      // A join can scan the table repeatedly, and would then find the statement's own writes.
      change.buffersInput = true
      plan.operation = .modify(change)
    }
    let subqueries = plan.expressions.flatMap { $0.subqueries }
    for subquery in subqueries where visited.insert(ObjectIdentifier(subquery)).inserted {
      subquery.plan = try rewrite(subquery.plan)
    }
    // A join would not keep the order, and would read ahead of a LIMIT.
    guard !subqueries.isEmpty, !plan.isSorted, environment.statement.lockedTables.isEmpty || !plan.locksRows else {
      return plan
    }
    switch plan.operation {
    case .filter(let conditions):
      var input = plan.inputs[0]
      let kept = conditions.filter { !joinTest($0, to: &input) }.map { joinAggregates(in: $0, to: &input) }
      return input.filtered(by: kept)
    case .project(let projections):
      var input = plan.inputs[0]
      let rewritten = projections.map { Projection(column: $0.column, value: joinAggregates(in: $0.value, to: &input)) }
      return input.projecting(rewritten)
    case .join(let join) where join.kind == .inner || join.kind == .left: return joinTests(of: join, plan)
    default: return plan
    }
  }

  /// A test in ON that uses only one input is a filter of that input, unless the join keeps all of its rows.
  private mutating func joinTests(of original: Join, _ originalPlan: Plan) -> Plan {
    var join = original
    var plan = originalPlan
    for side in join.kind == .inner ? [0, 1] : [1] where !plan.inputs[side].isSorted {
      let other = plan.inputs[1 - side].outputColumns
      join.conditions.removeAll { $0.freeColumns.isDisjoint(with: other) && joinTest($0, to: &plan.inputs[side]) }
    }
    plan.operation = .join(join)
    return plan
  }

  /// A condition that is not harmless can choose an index only if its barrier covers a plain scan (`SecurityBarrier`). Returns
  /// whether this node is such a barrier. The nodes must be passed from the top down.
  private mutating func mustRemainScan(_ plan: Plan) -> Bool {
    switch plan.operation {
    case .filter(let conditions):
      comparisonsAboveBarriers += conditions.filter { $0.arguments.count == 2 && !$0.isHarmless }
    case .project(let projections): noteSources(of: projections)
    case .barrier:
      guard let (scan, guards, projections) = plan.inputs[0].tableScan else { break }
      for list in projections.reversed() { noteSources(of: list) }
      return comparisonsAboveBarriers.contains { comparison in
        let used = comparison.freeColumns
        return scan.indexes.contains { !$0.keys[0].freeColumns.isDisjoint(with: used) }
          && SecurityBarrier.mayNarrow(scan, by: comparison, after: guards)
      }
    default: break
    }
    return false
  }

  private mutating func noteSources(of projections: [Projection]) {
    comparisonsAboveBarriers = comparisonsAboveBarriers.compactMap { $0.inlining(projections) }
  }

  private mutating func joinTest(_ condition: Expression, to input: inout Plan) -> Bool {
    let isNegated = condition.operation == .not
    let test = isNegated ? condition.arguments[0] : condition
    guard let subquery = movable(test),
      let joined = SubqueryToSemiJoin.rewrite(test, isNegated: isNegated, over: input),
      environment.rules.use(.subqueryToSemiJoin)
    else { return false }
    input = joined
    noteJoined(subquery)
    return true
  }

  private mutating func joinAggregates(in expression: Expression, to input: inout Plan) -> Expression {
    expression.replacing { node in
      guard let subquery = movable(node),
        let (joined, value) = SubqueryToGroupedJoin.rewrite(subquery, over: input, environment.columns),
        environment.rules.use(.subqueryToGroupedJoin)
      else { return nil }
      input = joined
      noteJoined(subquery)
      return value
    }
  }

  private func movable(_ expression: Expression) -> Subquery? {
    guard let subquery = expression.subquery, !expression.isVolatile, occurrences[ObjectIdentifier(subquery)] == 1
    else { return nil }
    return subquery
  }

  private mutating func noteJoined(_ subquery: Subquery) {
    joinCount += 1
    parts.hasJoins = true
    if !rechecked.contains(ObjectIdentifier(subquery)) { parts.subqueries.removeAll { $0 === subquery } }
  }
}

extension Expression {
  /// The subqueries in this expression, but not those within them.
  var subqueries: [Subquery] {
    var found: [Subquery] = []
    forEach { if let subquery = $0.subquery { found.append(subquery) } }
    return found
  }
}

extension Join {
  /// Returns the sides of an equality, if one uses only columns of the left input, and the other only those of the right.
  static func key(_ condition: Expression, left: ColumnSet, right: ColumnSet) -> (
    left: Expression, right: Expression
  )? {
    guard condition.function?.comparison == .equal, !condition.isVolatile else { return nil }
    let sides = condition.arguments.map(\.freeColumns).map {
      (left: !$0.isDisjoint(with: left), right: !$0.isDisjoint(with: right))
    }
    guard sides[0].left != sides[0].right, sides[1].left != sides[1].right, sides[0].left != sides[1].left else {
      return nil
    }
    return sides[0].left
      ? (condition.arguments[0], condition.arguments[1]) : (condition.arguments[1], condition.arguments[0])
  }
}

extension Plan {
  /// Removes the conditions that use outer columns. Returns nil if anything else uses them.
  func separatingConditions(on outer: ColumnSet) -> (plan: Plan, conditions: [Expression])? {
    guard !freeColumns.isDisjoint(with: outer) else { return (self, []) }
    func isLocal(_ expression: Expression) -> Bool { expression.freeColumns.isDisjoint(with: outer) }
    switch operation {
    case .filter(let conditions):
      return inputs[0].separatingConditions(on: outer).map {
        ($0.plan.filtered(by: conditions.filter(isLocal)), $0.conditions + conditions.filter { !isLocal($0) })
      }
    case .project(let projections) where projections.allSatisfy({ isLocal($0.value) }):
      return inputs[0].separatingConditions(on: outer).map { ($0.plan.projecting(projections), $0.conditions) }
    default: return nil
    }
  }

  fileprivate var hasRecursion: Bool {
    if case .recursion = operation { true } else { inputs.contains { $0.hasRecursion } }
  }

  /// Whether reading more rows of the plan can lock or change more rows.
  fileprivate var locksRows: Bool {
    switch operation {
    case .lock, .modify: true
    case .commonTable(let table, _): table.plan.isVolatile
    default: inputs.contains { $0.locksRows }
    }
  }

  fileprivate var isSorted: Bool {
    switch operation {
    case .sort: true
    case .project, .projectSet, .filter, .barrier, .limit, .distinct, .lock: inputs[0].isSorted
    default: false
    }
  }
}
