import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Rewrites a statement's plan: turns subqueries into joins, removes unused columns, folds constants, pushes conditions toward the
/// scans, and chooses the order of joins and the indexes by their estimated costs.
package final class Optimizer {
  private let folder: ConstantFolder
  private let context: any PlanningContext
  private var columns: [ColumnInfo]
  private var estimator: Estimator
  private var nodeCount = 0
  private var used: Set<ColumnID> = []
  /// The subqueries and common tables that have been found, in the order in which they were first used.
  private var subqueries: [Subquery] = []
  private var commonTables: [CommonTable] = []

  /// Changes a plan that the binder has just made, and returns it. `literals` is the binder's tracker.
  package static func optimize(
    _ statement: StatementPlan, literals: LiteralTracker? = nil, _ context: any PlanningContext
  ) throws -> StatementPlan {
    guard let memory = statement.memory else { preconditionFailure("the plan has not been shared") }
    let optimizer = Optimizer(columns: statement.columns, memory, literals, context)
    let result = statement
    optimizer.used = Set(statement.outputs)
    // A locked row is checked again with the original conditions, so these must stay as they are.
    if statement.lockedTables.isEmpty {
      result.plan = try Decorrelator.rewrite(result.plan, newColumn: optimizer.newColumn)
    }
    result.plan = try optimizer.prune(result.plan)
    for table in statement.sideEffects { try optimizer.note(table) }
    result.plan = try optimizer.finish(result.plan)
    for subquery in optimizer.subqueries {
      subquery.plan = try optimizer.finish(subquery.plan, isLimited: subquery.kind == .exists)
    }
    for table in optimizer.commonTables { table.plan = try optimizer.finish(table.plan) }
    result.columns = optimizer.columns
    result.needsSnapshot =
      !optimizer.subqueries.isEmpty || !statement.sideEffects.isEmpty || !accessesOneRow(&result.plan)
    let parts = [result.plan] + optimizer.subqueries.map(\.plan) + optimizer.commonTables.map(\.plan)
    result.scannedTables = ScannedTables(parts, written: result.lockedTables.map(\.table))
    result.isCacheable =
      result.needsSnapshot && result.usesCatalog && !result.hasTransientValues && result.lockedTables.isEmpty
      && parts.allSatisfy(isImmutable)
    return result
  }

  private func finish(_ plan: Plan, isLimited: Bool = false) throws -> Plan {
    let optimized = numbered(try optimize(plan, isLimited: isLimited))
    let planner = PushdownPlanner(estimator: estimator, reference: reference) { [self] in
      newColumn(like: Expression(.null, type: $0))
    }
    return planner.annotated(optimized)
  }

  /// Whether a plan reads only tables and calls only immutable functions, apart from its subqueries and common tables.
  private static func isImmutable(_ plan: Plan) -> Bool {
    switch plan.operation {
    case .catalogScan: return false
    case .aggregate(_, let calls), .window(_, let calls):
      guard calls.allSatisfy({ $0.function.traits.isDisjoint(with: [.stable, .volatile]) }) else { return false }
    default: break
    }
    return !plan.expressions.contains { $0.contains(where: \.dependsOnSession) } && plan.inputs.allSatisfy(isImmutable)
  }

  private init(
    columns: [ColumnInfo], _ memory: MemoryReservation, _ literals: LiteralTracker?, _ context: any PlanningContext
  ) {
    estimator = Estimator(literals: literals)
    self.columns = columns
    self.context = context
    folder = ConstantFolder(context, charging: memory)
  }

  /// Returns whether a plan reads no row, or one by its primary key. If that row is changed without any further condition, the scan
  /// is marked as locking it.
  private static func accessesOneRow(_ plan: inout Plan, isChanged: Bool = false) -> Bool {
    switch plan.operation {
    case .scan(var scan):
      guard scan.access.isPoint, scan.access.index == nil, !scan.access.prefix.contains(where: \.isList) else {
        return false
      }
      scan.locksRow = isChanged
      plan.operation = .scan(scan)
      return true
    case .modify(let change):
      guard change.source != nil else { return change.onConflict == nil && isValues(plan.inputs[0]) }
      guard case .filter(let conditions) = plan.inputs[0].operation,
        case .scan(let scan) = plan.inputs[0].inputs[0].operation,
        conditions.count == scan.access.prefix.count
      else { return false }
      return accessesOneRow(&plan.inputs[0].inputs[0], isChanged: true)
    case .filter, .project, .limit:
      return !plan.expressions.contains(where: \.isVolatile) && accessesOneRow(&plan.inputs[0])
    default: return false
    }
  }

  private static func isValues(_ plan: Plan) -> Bool { if case .values = plan.operation { true } else { false } }

  // MARK: - Unused columns

  /// Works from the top down, so every use of a column is known before the node that produces it is reached.
  private func prune(_ original: Plan) throws -> Plan {
    try StackGuard.check()
    var plan = original
    switch plan.operation {
    case .project(let projections):
      let needed = projections.filter { used.contains($0.column) || $0.value.isVolatile }
      guard !needed.isEmpty else { return try prune(plan.inputs[0]) }
      plan.operation = .project(needed)
    case .scan(var scan):
      (scan.positions, scan.returnsStoredRow) = (
        scan.positions.filter { used.contains(scan.columns[$0]) }, used.contains(scan.keyColumn)
      )
      plan.operation = .scan(scan)
    case .catalogScan(let relation, let columns, let positions):
      let kept = positions.indices.filter { used.contains(columns[$0]) }
      plan.operation = .catalogScan(
        relation, kept.map { columns[$0] } + columns.suffix(1), positions: kept.map { positions[$0] })
    case .commonTable(let table, let outputs):
      guard table.references > 1 || table.plan.isVolatile else {
        return try prune(
          table.plan.projecting(zip(outputs, table.columns).map { Projection(column: $0, value: reference($1)) }))
      }
      try note(table)
    default: break
    }
    used.formUnion(plan.usedColumns)
    for expression in plan.expressions { try expression.forEach(noteUses) }
    // A lateral input on the right uses columns of the left one.
    for position in plan.inputs.indices.reversed() { plan.inputs[position] = try prune(plan.inputs[position]) }
    return plan
  }

  private func noteUses(_ expression: Expression) throws {
    if let column = expression.column { used.insert(column) }
    guard let subquery = expression.subquery, !subqueries.contains(subquery) else { return }
    subqueries.append(subquery)
    used.formUnion(subquery.columns + subquery.outerColumns)
    subquery.plan = try prune(subquery.plan)
  }

  private func note(_ table: CommonTable) throws {
    guard !commonTables.contains(where: { $0 === table }) else { return }
    commonTables.append(table)
    used.formUnion(table.columns + table.outerColumns)
    table.plan = try prune(table.plan)
  }

  private func reference(_ id: ColumnID) -> Expression {
    Expression(.column(id), type: columns[id].type, modifier: columns[id].modifier)
  }

  private func newColumn(like value: Expression) -> Expression {
    columns.append(
      ColumnInfo(
        name: value.column.map { columns[$0].name } ?? "key", qualifier: value.column.flatMap { columns[$0].qualifier },
        type: value.type, modifier: -1, fields: [], depth: 0))
    return reference(columns.count - 1)
  }

  // MARK: - Conditions and order

  /// Returns a plan for the rows of `original` that satisfy `conditions`. A scan provides `order` if it can do so cheaply.
  private func optimize(
    _ original: Plan, _ conditions: [Expression] = [], order: [SortColumn] = [], isLimited: Bool = false
  ) throws -> Plan {
    estimated(try rewrite(original, conditions, order: order, isLimited: isLimited))
  }

  private func estimated(_ original: Plan) -> Plan {
    guard original.estimatedRows == nil else { return original }
    var plan = original
    plan.inputs = plan.inputs.map(estimated)
    estimator.add(plan)
    plan.estimatedRows = estimator.rows(of: plan)
    return plan
  }

  private func numbered(_ original: Plan) -> Plan {
    var plan = original
    nodeCount += 1
    plan.id = nodeCount
    plan.inputs = plan.inputs.map(numbered)
    return plan
  }

  private func rewrite(_ original: Plan, _ conditions: [Expression], order: [SortColumn], isLimited: Bool) throws
    -> Plan
  {
    try StackGuard.check()
    try context.checkInterrupt()
    var plan = original
    try plan.updateExpressions(folder.fold)
    if conditions.contains(where: { $0.constant != nil }) {
      return Plan(.values(try optimize(original).outputColumns, rows: []))
    }
    var pushed = [Expression]()
    var kept = conditions
    func push(if isSafe: (Set<ColumnID>) -> Bool) {
      let movable = conditions.map { !$0.isVolatile && isSafe($0.freeColumns) }
      (pushed, kept) = (
        zip(conditions, movable).filter(\.1).map(\.0), zip(conditions, movable).filter { !$0.1 }.map(\.0)
      )
    }
    switch plan.operation {
    case .filter(let own):
      return try optimize(
        plan.inputs[0], own.flatMap(\.factoredConjuncts) + conditions, order: order, isLimited: isLimited)
    case .scan(var scan):
      estimator.add(plan)
      for position in scan.indexes.indices where scan.indexes[position].isComputed {
        scan.indexes[position].keys = try scan.indexes[position].keys.map(folder.fold)
        scan.indexes[position].predicate = try scan.indexes[position].predicate.flatMap {
          try folder.fold($0).conjuncts
        }
      }
      scan = AccessChooser(scan, conditions: conditions, estimator).choose(order: order, isLimited: isLimited).scan
      return Plan(.scan(scan)).filtered(by: Self.cheapestFirst(conditions))
    case .join(let join):
      estimator.literals?.noteChoice()
      return join.kind == .inner
        ? try optimizeInnerJoins(plan, conditions)
        : try optimizeOuterJoin(join, plan, conditions, isLimited: isLimited && order.isEmpty)
    case .project(let projections):
      return try optimizeProjection(projections, plan.inputs[0], conditions, order: order, isLimited: isLimited)
    case .sort(let keys):
      let input = try optimize(plan.inputs[0], conditions, order: keys, isLimited: isLimited)
      return Self.provides(input, keys) ? input : Plan(plan.operation, input)
    case .aggregate(let keys, _) where !keys.isEmpty: push { $0.isDisjoint(with: plan.newColumns) }
    case .modify(var modification):
      plan.inputs[0] = try optimize(plan.inputs[0])
      modification.buffersInput = modification.buffersInput || Self.movesRowsAhead(modification, plan.inputs[0])
      plan.operation = .modify(modification)
      return plan.filtered(by: conditions)
    default: break
    }
    let limits: Bool =
      switch plan.operation {
      case .limit: true
      case .lock: isLimited
      default: false
      }
    plan.inputs = try plan.inputs.map { try optimize($0, pushed, isLimited: limits) }
    return plan.filtered(by: Self.cheapestFirst(kept))
  }

  private static func cheapestFirst(_ conditions: [Expression]) -> [Expression] {
    conditions.filter { !$0.hasSubquery } + conditions.filter(\.hasSubquery)
  }

  /// Columns that only rename others do not stop conditions or an order.
  private func optimizeProjection(
    _ projections: [Projection], _ input: Plan, _ conditions: [Expression], order: [SortColumn], isLimited: Bool
  ) throws -> Plan {
    let renamed = Self.renames(projections)
    var pushed = [Expression]()
    var kept = [Expression]()
    for condition in conditions {
      let rewritten = condition.replacing { $0.column.flatMap { renamed[$0] }.map(reference) }
      if !condition.isVolatile, rewritten.freeColumns.isDisjoint(with: projections.map(\.column)) {
        pushed.append(rewritten)
      } else {
        kept.append(condition)
      }
    }
    let inner = try optimize(input, pushed, order: Self.rename(order, renamed), isLimited: isLimited)
    return inner.projecting(projections).filtered(by: Self.cheapestFirst(kept))
  }

  private static func renames(_ projections: [Projection]) -> [ColumnID: ColumnID] {
    Dictionary(
      uniqueKeysWithValues: projections.compactMap { projection in
        projection.value.column.map { (projection.column, $0) }
      })
  }

  private static func rename(_ order: [SortColumn], _ renamed: [ColumnID: ColumnID]) -> [SortColumn] {
    order.map {
      SortColumn(column: renamed[$0.column] ?? $0.column, isDescending: $0.isDescending, nullsFirst: $0.nullsFirst)
    }
  }

  private static func provides(_ plan: Plan, _ order: [SortColumn]) -> Bool {
    switch plan.operation {
    case .scan(let scan):
      scan.access.direction(providing: order, in: scan) == (scan.access.isBackward ? .backward : .forward)
    case .filter: provides(plan.inputs[0], order)
    case .project(let projections): provides(plan.inputs[0], rename(order, renames(projections)))
    default: false
    }
  }

  /// Whether an UPDATE can move a row to a place that its scan has yet to reach, or that a repeated scan reads again.
  private static func movesRowsAhead(_ modification: Modification, _ input: Plan) -> Bool {
    guard let source = modification.source else { return false }
    var moves = modification.mayRepeatRows
    input.forEach { node in
      guard case .scan(let scan) = node.operation, scan.keyColumn == source.keyColumn, let values = modification.values
      else { return }
      let keys = ((scan.access.index?.usedColumns ?? []) + (scan.table.primaryKey?.columns.map(\.id) ?? [])).map(
        scan.table.position)
      moves = moves || keys.contains { values[$0].column != scan.columns[$0] }
    }
    return moves
  }

  // MARK: - Joins

  private func optimizeOuterJoin(_ join: Join, _ plan: Plan, _ conditions: [Expression], isLimited: Bool) throws -> Plan
  {
    let left = Set(plan.inputs[0].outputColumns)
    let right = Set(plan.inputs[1].outputColumns)
    func divide(_ list: [Expression], avoiding other: Set<ColumnID>) -> (pushed: [Expression], kept: [Expression]) {
      func isMovable(_ condition: Expression) -> Bool {
        join.kind != .full && !condition.isVolatile && condition.freeColumns.isDisjoint(with: other)
      }
      return (list.filter(isMovable), list.filter { !isMovable($0) })
    }
    let above = divide(conditions, avoiding: right)
    let within = divide(join.conditions.flatMap(\.factoredConjuncts), avoiding: left)
    let inputs = (try optimize(plan.inputs[0], above.pushed), try optimize(plan.inputs[1], within.pushed))
    return makeJoin(join.kind, JoinInput(inputs.0), JoinInput(inputs.1), within.kept, isLimited: isLimited).plan
      .filtered(by: Self.cheapestFirst(above.kept))
  }

  private struct JoinInput {
    let plan: Plan
    let columns: Set<ColumnID>
    let freeColumns: Set<ColumnID>

    init(_ plan: Plan) { (self.plan, columns, freeColumns) = (plan, Set(plan.outputColumns), plan.freeColumns) }

    var rows: Double { plan.estimatedRows ?? 1 }
  }

  /// Joins the inputs of adjacent inner joins one at a time.
  private func optimizeInnerJoins(_ plan: Plan, _ outer: [Expression]) throws -> Plan {
    var leaves = [Plan]()
    var all = [Expression]()
    func flatten(_ plan: Plan) throws {
      try StackGuard.check()
      guard case .join(let join) = plan.operation, join.kind == .inner else { return leaves.append(plan) }
      for input in plan.inputs { try flatten(input) }
      all += try join.conditions.flatMap { try folder.fold($0).factoredConjuncts }
    }
    try flatten(plan)
    let local = Set(leaves.flatMap(\.outputColumns))
    // A volatile condition must be evaluated for each row of the result.
    var pending = (all + outer).map {
      (condition: $0, needs: $0.isVolatile ? local : $0.freeColumns.intersection(local))
    }
    func takeConditions(within available: Set<ColumnID>) -> [Expression] {
      defer { pending.removeAll { $0.needs.isSubset(of: available) } }
      return pending.filter { $0.needs.isSubset(of: available) }.map(\.condition)
    }
    let inputs = try leaves.map { leaf in
      let columns = Set(leaf.outputColumns)
      let own = takeConditions(within: columns)
      return JoinInput(try optimize(leaf, own + pending.compactMap { $0.condition.weakened(to: columns) }))
    }
    var result: JoinInput?
    for next in order(inputs, pending).map({ inputs[$0] }) {
      try context.checkInterrupt()
      result = result.map { makeJoin(.inner, $0, next, takeConditions(within: $0.columns.union(next.columns))) } ?? next
    }
    return result?.plan ?? plan
  }

  private func order(_ inputs: [JoinInput], _ conditions: [(condition: Expression, needs: Set<ColumnID>)]) -> [Int] {
    let owners = Dictionary(inputs.enumerated().flatMap { position, input in input.columns.map { ($0, position) } }) {
      first, _ in first
    }
    func owning(_ columns: Set<ColumnID>) -> Set<Int> { Set(columns.compactMap { owners[$0] }) }
    let links = conditions.map { condition, needs in
      var link = JoinOrder.Condition(inputs: owning(needs), value: condition)
      let pair = link.inputs.sorted()
      if pair.count == 2, let key = Join.key(condition, left: inputs[pair[0]].columns, right: inputs[pair[1]].columns) {
        link.sides = zip(pair, [key.left, key.right]).map { ($0, $1, lookup(in: inputs[$0], by: $1, count: 1)?.cost) }
      }
      return link
    }
    context.charge(work: JoinOrder.work(inputCount: inputs.count, conditionCount: links.count))
    return JoinOrder(
      inputs: inputs.map { JoinOrder.Input(rows: $0.rows, cost: cost(of: $0), dependencies: owning($0.freeColumns)) },
      conditions: links,
      estimator: estimator
    ).best()
  }

  /// The cost of running an input once.
  private func cost(of input: JoinInput) -> Double {
    input.plan.tableScan.map {
      AccessChooser($0.scan, conditions: $0.conditions, estimator).choose(order: [], isLimited: false).cost
    } ?? input.rows
  }

  private func makeJoin(
    _ kind: JoinKind, _ left: JoinInput, _ right: JoinInput, _ conditions: [Expression], isLimited: Bool = false
  ) -> JoinInput {
    var join = Join(kind: kind, conditions: [], isLateral: !right.freeColumns.isDisjoint(with: left.columns))
    for condition in Self.cheapestFirst(conditions) {
      if let key = Join.key(condition, left: left.columns, right: right.columns) {
        join.keys.append(key)
      } else {
        join.conditions.append(condition)
      }
    }
    let rows = estimator.rows(of: join, left: left.rows, right: right.rows)
    func result(_ first: Plan, _ second: Plan) -> JoinInput {
      var plan = Plan(.join(join), first, second)
      plan.estimatedRows = rows
      return JoinInput(plan)
    }
    let lookups = join.keys.indices.compactMap { key in
      kind == .full || join.isLateral
        ? nil
        : lookup(in: right, by: join.keys[key].right, count: isLimited ? min(left.rows, 20) : left.rows).map {
          (key, $0)
        }
    }
    if let (key, best) = lookups.min(by: { $0.1.cost < $1.1.cost }), best.cost <= cost(of: right) {
      join.lookup = (key, best.column)
      return result(left.plan, estimated(best.plan))
    }
    // The right input is held in memory, so it should be the smaller one.
    guard kind == .inner, !join.isLateral, left.rows < right.rows else { return result(left.plan, right.plan) }
    join.keys = join.keys.map { ($0.right, $0.left) }
    return result(right.plan, left.plan)
  }

  /// Returns a plan that reads only the rows of a table that match a list of values, and its cost for `count` values. Returns nil if
  /// no index finds them.
  private func lookup(in input: JoinInput, by key: Expression, count: Double) -> (
    plan: Plan, column: ColumnID, cost: Double
  )? {
    guard let (scan, conditions, projections) = input.plan.tableScan, !scan.access.isPoint,
      let arrayType = key.type.array,
      let equals = FunctionTable.standard.named("=").first,
      let value = projections.reversed().reduce(Optional(key), { $0?.inlining($1) })
    else { return nil }
    let column = columns.count
    let list = Expression(.column(columns.count), type: arrayType)
    let condition = Expression(.arrayComparison(equals, isAll: false), [value, list], type: .bool)
    estimator.listLengths[column] = count
    let (chosen, cost) = AccessChooser(scan, conditions: [condition] + conditions, estimator).choose(
      order: [], isLimited: false)
    estimator.listLengths[column] = nil
    guard chosen.access.conditions.contains(condition) else { return nil }
    estimator.listLengths[column] = min(count, Double(SQLLimits.batchRowsMax))
    columns.append(ColumnInfo(name: "batch keys", type: arrayType, modifier: -1, fields: [], depth: 0))
    return (projections.reduce(Plan(.scan(chosen)).filtered(by: conditions)) { $0.projecting($1) }, column, cost)
  }
}

extension Expression {
  /// Like `conjuncts`, but a condition that all branches of an OR have is moved out of it, where it can become a join key.
  fileprivate var factoredConjuncts: [Expression] {
    conjuncts.flatMap { condition -> [Expression] in
      guard condition.operation == .or, condition.size < 10_000, !condition.isVolatile else { return [condition] }
      let branches = condition.arguments.map(\.conjuncts)
      let common = branches[0].filter { shared in branches.allSatisfy { $0.contains(shared) } }
      let rest = branches.map { $0.filter { !common.contains($0) } }
      return common.isEmpty
        ? [condition] : rest.contains(where: \.isEmpty) ? common : common + [.any(rest.map(Expression.all))]
    }
  }

  /// Returns a condition on only these columns that follows from an OR, if each of its branches compares one with a constant.
  fileprivate func weakened(to columns: Set<ColumnID>) -> Expression? {
    guard operation == .or else { return nil }
    let branches = arguments.map { branch in
      branch.conjuncts.filter {
        $0.function?.comparison != nil && $0.arguments[1].isKnown
          && $0.arguments[0].underlyingColumn.map(columns.contains) == true
      }
    }
    return branches.contains(where: \.isEmpty) ? nil : .any(branches.map(Expression.all))
  }
}
