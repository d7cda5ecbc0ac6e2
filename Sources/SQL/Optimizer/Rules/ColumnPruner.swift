import FSSQLPlanner
import FSSQLTypes

/// Removes the columns that a statement does not use, and finds the subqueries and common tables that remain.
///
/// On its way it applies the rules in Pruning/, which need to know what the rest of the statement uses.
struct ColumnPruner {
  private let environment: RuleEnvironment
  private let parts: StatementParts
  /// Never iterated.
  private var used: ColumnSet
  private var isBelowBarrier = false

  static func prune(_ environment: RuleEnvironment) throws -> StatementParts {
    let statement = environment.statement
    var pruner = ColumnPruner(environment)
    statement.plan = try pruner.prune(statement.plan)
    for table in statement.sideEffects { try pruner.note(table) }
    return pruner.parts
  }

  private init(_ environment: RuleEnvironment) {
    self.environment = environment
    parts = StatementParts(of: environment.statement)
    used = ColumnSet(environment.statement.outputs)
  }

  /// Works from the top down, so every use of a column is known before the node that produces it is reached.
  private mutating func prune(_ original: Plan) throws -> Plan {
    try StackGuard.check()
    var plan = original
    switch plan.operation {
    case .project(let projections):
      var needed = projections
      if !projections.indices.allSatisfy({ used.contains(projections[$0].column) }) {
        needed.removeAll { !used.contains($0.column) && !$0.value.isVolatile }
        plan.operation = .project(needed)
      }
      guard !needed.isEmpty else { return try prune(plan.inputs[0]) }
      if isBelowBarrier { environment.columns.guarded.formUnion(needed.map { $0.column }) }
    case .scan(var scan):
      scan.positions = scan.positions.filter { used.contains(scan.columns[$0]) }
      scan.returnsVersion = environment.statement.usesSystemColumns && used.contains(scan.versionColumn)
      scan.returnsStoredRow = scan.returnsVersion || used.contains(scan.keyColumn)
      plan.operation = .scan(scan)
    case .modify where environment.statement.usesSystemColumns: pruneHiddenColumns(of: &plan)
    case .catalogScan(var scan):
      let kept = scan.positions.indices.filter { used.contains(scan.columns[$0]) }
      scan.columns = kept.map { scan.columns[$0] } + scan.columns.suffix(1)
      scan.positions = kept.map { scan.positions[$0] }
      plan.operation = .catalogScan(scan)
    case .commonTable(let table, let outputs):
      if let inlined = InlineCommonTable.rewrite(table, as: outputs, environment) { return try prune(inlined) }
      try note(table)
    case .barrier:
      let outer = exchange(&isBelowBarrier, with: true)
      defer { isBelowBarrier = outer }
      return Plan(.barrier, try prune(plan.inputs[0]))
    case .filter(let conditions):
      if let anti = LeftJoinToAntiJoin.rewrite(conditions, over: plan.inputs[0], used: used, environment.rules) {
        return try prune(anti)
      }
    case .join(let join):
      if RemoveLeftJoin.applies(to: join, right: plan.inputs[1], used: used, environment.rules) {
        return try prune(plan.inputs[0])
      }
      parts.hasJoins = true
      if join.kind == .left || join.kind == .full { parts.hasOuterJoins = true }
    case .aggregate, .window, .setOperation:
      if let narrower = PruneUnusedResults.rewrite(plan, used: used, environment.rules) { return try prune(narrower) }
    default: break
    }
    used.formUnion(plan.usedColumns)
    if case .modify(var change) = plan.operation {
      for expression in change.computedExpressions { try expression.forEach { try noteUses($0) } }
      let columns = change.columns
      change.onConflict?.usedPositions = columns.indices.filter { used.contains(columns[$0]) }
      plan.operation = .modify(change)
    } else {
      try plan.forEachExpression { try $0.forEach { try noteUses($0) } }
    }
    // A lateral input on the right uses columns of the left one.
    for position in plan.inputs.indices.reversed() {
      plan.inputs[position] = try prune(plan.inputs[position])
      if case .join = plan.operation { keepLateral(&plan.inputs[position], like: original.inputs[position]) }
    }
    return plan
  }

  @inline(never) private mutating func keepLateral(_ input: inout Plan, like original: Plan) {
    let lost = original.outerColumns(lostIn: input)
    guard !lost.isEmpty else { return }
    used.formUnion(lost)
    input = input.using(outerColumns: lost, environment.columns)
  }

  /// So far, only RETURNING can have used the hidden columns of a modification's table.
  @inline(never) private mutating func pruneHiddenColumns(of plan: inout Plan) {
    guard case .modify(var change) = plan.operation,
      let hidden = change.returnedHiddenColumns ?? change.source?.hiddenColumns
    else { return }
    change.returnedHiddenColumns = used.isDisjoint(with: hidden.all) ? nil : hidden
    // Only a deleted row keeps the version that it had.
    if !change.events.contains(.delete) { used.remove(hidden.version) }
    plan.operation = .modify(change)
  }

  private mutating func noteUses(_ expression: Expression) throws {
    switch expression.operation {
    case .column(let column): used.insert(column)
    case .call, .cast: EvaluateStableOnce.consider(expression, environment)
    case .subquery(let subquery) where !parts.subqueries.contains(subquery):
      parts.subqueries.append(subquery)
      used.formUnion(subquery.columns + subquery.outerColumns)
      subquery.plan = try prune(
        subquery.kind == .exists ? subquery.plan.existenceTest(environment.literals) : subquery.plan)
    default: break
    }
  }

  private mutating func note(_ table: CommonTable) throws {
    guard !parts.commonTables.contains(where: { $0 === table }) else { return }
    parts.commonTables.append(table)
    used.formUnion(table.columns + table.outerColumns)
    table.plan = try prune(table.plan)
  }

}

extension Plan {
  /// The plan without the last steps that cannot change whether it has a row. PostgreSQL omits the same steps.
  fileprivate func existenceTest(_ literals: LiteralTracker?) -> Plan {
    switch operation {
    case .sort, .distinct: return inputs[0].existenceTest(literals)
    case .project(let projections) where !projections.contains(where: \.value.isVolatile):
      return inputs[0].existenceTest(literals)
    case .limit(let count?, offset: nil, _):
      func keepsRow(_ limit: Datum) -> Bool { limit.isNull || limit.int > 0 }
      guard count.withoutCasts.constant.map(keepsRow) ?? literals?.decide(on: [count], { keepsRow($0[0]) }) == true
      else { return self }
      return inputs[0].existenceTest(literals)
    default: return self
    }
  }
}
