/// Rewrites a statement's plan: removes unused columns, folds constants, pushes conditions toward the scans, orders joins, and
/// chooses indexes. There are no statistics yet, so it estimates sizes from the kinds of conditions.
final class Optimizer {
  private let folder: ConstantFolder
  private let session: SessionState
  private var columns: [ColumnInfo]
  private var used: Set<ColumnID> = []
  /// The subqueries and common tables that have been found, in the order in which they were first used.
  private var subqueries: [Subquery] = []
  private var commonTables: [CommonTable] = []

  static func optimize(_ statement: StatementPlan, _ session: SessionState) throws -> StatementPlan {
    let optimizer = Optimizer(columns: statement.columns, session)
    var result = statement
    optimizer.used = Set(statement.outputs)
    result.plan = optimizer.prune(statement.plan)
    for table in statement.sideEffects { optimizer.note(table) }
    result.plan = try optimizer.optimize(result.plan)
    for subquery in optimizer.subqueries {
      subquery.plan = try optimizer.optimize(subquery.plan, isLimited: subquery.kind == .exists)
    }
    for table in optimizer.commonTables { table.plan = try optimizer.optimize(table.plan) }
    result.columns = optimizer.columns
    result.isSingleRead = optimizer.subqueries.isEmpty && statement.sideEffects.isEmpty && isSingleRead(result.plan)
    return result
  }

  private init(columns: [ColumnInfo], _ session: SessionState) {
    (self.columns, self.session, folder) = (columns, session, ConstantFolder(session))
  }

  private static func isSingleRead(_ plan: Plan) -> Bool {
    switch plan.operation {
    case .scan(let scan):
      scan.access.isPoint && scan.access.index == nil && !scan.access.prefix.contains(where: \.isList)
    case .filter, .project, .limit: !plan.isVolatile && isSingleRead(plan.inputs[0])
    default: false
    }
  }

  // MARK: - Unused columns

  /// Works from the top down, so every use of a column is known before the node that produces it is reached.
  private func prune(_ original: Plan) -> Plan {
    var plan = original
    switch plan.operation {
    case .project(let projections):
      let needed = projections.filter { used.contains($0.column) || $0.value.isVolatile }
      guard !needed.isEmpty else { return prune(plan.inputs[0]) }
      plan.operation = .project(needed)
    case .scan(var scan):
      (scan.positions, scan.returnsStoredRow) = (
        scan.positions.filter { used.contains(scan.columns[$0]) }, used.contains(scan.keyColumn)
      )
      plan.operation = .scan(scan)
    case .commonTable(let table, let outputs):
      guard table.references > 1 || table.plan.isVolatile else {
        return prune(
          table.plan.projecting(zip(outputs, table.columns).map { Projection(column: $0, value: reference($1)) }))
      }
      note(table)
    default: break
    }
    used.formUnion(plan.usedColumns)
    for expression in plan.expressions { expression.forEach(noteUses) }
    // A lateral input on the right uses columns of the left one.
    for position in plan.inputs.indices.reversed() { plan.inputs[position] = prune(plan.inputs[position]) }
    return plan
  }

  private func noteUses(_ expression: Expression) {
    if let column = expression.column { used.insert(column) }
    guard let subquery = expression.subquery, !subqueries.contains(subquery) else { return }
    subqueries.append(subquery)
    used.formUnion(subquery.columns + subquery.outerColumns)
    subquery.plan = prune(subquery.plan)
  }

  private func note(_ table: CommonTable) {
    guard !commonTables.contains(where: { $0 === table }) else { return }
    commonTables.append(table)
    used.formUnion(table.columns + table.outerColumns)
    table.plan = prune(table.plan)
  }

  private func reference(_ id: ColumnID) -> Expression {
    Expression(.column(id), type: columns[id].type, modifier: columns[id].modifier)
  }

  // MARK: - Conditions and order

  /// Returns a plan for the rows of `original` that satisfy `conditions`. A scan provides `order` if it can do so cheaply.
  private func optimize(
    _ original: Plan, _ conditions: [Expression] = [], order: [SortColumn] = [], isLimited: Bool = false
  ) throws -> Plan {
    try session.checkInterrupt()
    var plan = original
    try plan.updateExpressions(folder.fold)
    if conditions.contains(where: { $0.constant != nil }) {
      return Plan(.values(try optimize(original).outputColumns, rows: []))
    }
    var (pushed, kept) = ([Expression](), conditions)
    func push(if isSafe: (Set<ColumnID>) -> Bool) {
      let movable = conditions.map { !$0.isVolatile && isSafe($0.freeColumns) }
      (pushed, kept) = (
        zip(conditions, movable).filter(\.1).map(\.0), zip(conditions, movable).filter { !$0.1 }.map(\.0)
      )
    }
    switch plan.operation {
    case .filter(let own):
      return try optimize(plan.inputs[0], own.flatMap(\.conjuncts) + conditions, order: order, isLimited: isLimited)
    case .scan(var scan):
      scan.access = AccessChooser(scan, conditions: conditions).choose(order: order, isLimited: isLimited)
      return Plan(.scan(scan)).filtered(by: Self.cheapestFirst(conditions))
    case .join(let join):
      return join.kind == .inner
        ? try optimizeInnerJoins(plan, conditions) : try optimizeOuterJoin(join, plan, conditions)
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
    var (pushed, kept) = ([Expression](), [Expression]())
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
      let keys = ((scan.access.index?.columns ?? []) + (scan.table.primaryKey?.columns ?? [])).map {
        scan.table.position(ofColumn: $0.id)
      }
      moves = moves || keys.contains { values[$0].column != scan.columns[$0] }
    }
    return moves
  }

  // MARK: - Joins

  private func optimizeOuterJoin(_ join: Join, _ plan: Plan, _ conditions: [Expression]) throws -> Plan {
    let (left, right) = (Set(plan.inputs[0].outputColumns), Set(plan.inputs[1].outputColumns))
    func divide(_ list: [Expression], avoiding other: Set<ColumnID>) -> (pushed: [Expression], kept: [Expression]) {
      func isMovable(_ condition: Expression) -> Bool {
        join.kind == .left && !condition.isVolatile && condition.freeColumns.isDisjoint(with: other)
      }
      return (list.filter(isMovable), list.filter { !isMovable($0) })
    }
    let (above, within) = (
      divide(conditions, avoiding: right), divide(join.conditions.flatMap(\.conjuncts), avoiding: left)
    )
    let inputs = (try optimize(plan.inputs[0], above.pushed), try optimize(plan.inputs[1], within.pushed))
    return makeJoin(join.kind, JoinInput(inputs.0), JoinInput(inputs.1), within.kept).plan.filtered(
      by: Self.cheapestFirst(above.kept))
  }

  private struct JoinInput {
    let plan: Plan
    let columns: Set<ColumnID>
    let freeColumns: Set<ColumnID>
    let rows: Double

    init(_ plan: Plan, rows: Double? = nil) {
      (self.plan, columns, freeColumns, self.rows) = (
        plan, Set(plan.outputColumns), plan.freeColumns, rows ?? plan.estimatedRows
      )
    }
  }

  /// Joins the inputs of adjacent inner joins one at a time, starting with the smallest and preferring those that a condition
  /// connects to the result so far.
  private func optimizeInnerJoins(_ plan: Plan, _ outer: [Expression]) throws -> Plan {
    var (leaves, all) = ([Plan](), [Expression]())
    func flatten(_ plan: Plan) throws {
      guard case .join(let join) = plan.operation, join.kind == .inner else { return leaves.append(plan) }
      for input in plan.inputs { try flatten(input) }
      all += try join.conditions.flatMap { try folder.fold($0).conjuncts }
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
    var waiting = try leaves.map { JoinInput(try optimize($0, takeConditions(within: Set($0.outputColumns)))) }
    var result: JoinInput?
    while !waiting.isEmpty {
      try session.checkInterrupt()
      let available = result?.columns ?? []
      let linked = pending.filter { !$0.needs.isDisjoint(with: available) }.map { $0.needs.subtracting(available) }
      let ranks = waiting.map { input -> (Int, Double) in
        let isBlocked = !input.freeColumns.intersection(local).isSubset(of: available)
        return (isBlocked ? 2 : linked.contains { $0.isSubset(of: input.columns) } ? 0 : 1, input.rows)
      }
      let next = waiting.remove(at: ranks.indices.min { ranks[$0] < ranks[$1] } ?? 0)
      result = result.map { makeJoin(.inner, $0, next, takeConditions(within: available.union(next.columns))) } ?? next
    }
    return result?.plan ?? plan
  }

  private func makeJoin(_ kind: JoinKind, _ left: JoinInput, _ right: JoinInput, _ conditions: [Expression])
    -> JoinInput
  {
    var join = Join(kind: kind, conditions: [], isLateral: !right.freeColumns.isDisjoint(with: left.columns))
    for condition in Self.cheapestFirst(conditions) {
      if let key = Self.joinKey(condition, left.columns, right.columns) {
        join.keys.append(key)
      } else {
        join.conditions.append(condition)
      }
    }
    let rows = min(
      join.keys.isEmpty ? left.rows * right.rows * (conditions.isEmpty ? 1 : 0.3) : max(left.rows, right.rows / 10),
      1e15)
    if kind != .full, !join.isLateral, let (key, plan, column) = lookup(right, by: join.keys, leftRows: left.rows) {
      join.lookup = (key, column)
      return JoinInput(Plan(.join(join), left.plan, plan), rows: rows)
    }
    // The right input is held in memory, so it should be the smaller one.
    guard kind == .inner, !join.isLateral, left.rows < right.rows else {
      return JoinInput(Plan(.join(join), left.plan, right.plan), rows: rows)
    }
    join.keys = join.keys.map { ($0.right, $0.left) }
    return JoinInput(Plan(.join(join), right.plan, left.plan), rows: rows)
  }

  private static func joinKey(_ condition: Expression, _ left: Set<ColumnID>, _ right: Set<ColumnID>) -> (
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

  /// Returns a plan that reads only the rows of a table that match a batch of join keys, if an index makes that worthwhile.
  private func lookup(_ right: JoinInput, by keys: [(left: Expression, right: Expression)], leftRows: Double) -> (
    Int, Plan, ColumnID
  )? {
    var (base, conditions) = (right.plan, [Expression]())
    if case .filter(let own) = base.operation { (base, conditions) = (base.inputs[0], own) }
    guard case .scan(var scan) = base.operation, !scan.access.isPoint else { return nil }
    for (position, key) in keys.enumerated() {
      guard let arrayType = key.right.type.array, let equals = Function.named("=").first else { continue }
      let list = Expression(.column(columns.count), type: arrayType)
      let condition = Expression(.arrayComparison(equals, isAll: false), [key.right, list], type: .bool)
      scan.access = AccessChooser(scan, conditions: [condition] + conditions).choose(order: [], isLimited: false)
      guard scan.access.conditions.contains(condition), scan.access.isPoint || 4 * leftRows <= right.rows else {
        continue
      }
      columns.append(ColumnInfo(name: "batch keys", type: arrayType, modifier: -1, fields: [], depth: 0))
      return (position, Plan(.scan(scan)).filtered(by: conditions), columns.count - 1)
    }
    return nil
  }
}

extension Plan {
  /// A guess at the number of rows, which only has to order the inputs of a join.
  var estimatedRows: Double {
    switch operation {
    case .values(_, let rows): Double(rows.count)
    case .scan(let scan): scan.access.isPoint ? 1 : 10_000
    case .catalogScan, .functions, .workTable, .commonTable: 100
    case .filter(let conditions):
      max(
        1,
        conditions.reduce(inputs[0].estimatedRows) {
          $0 * ($1.function?.comparison == .equal ? 0.01 : $1.operation == .or ? 0.3 : 0.2)
        })
    case .aggregate(let keys, _): keys.isEmpty ? 1 : max(1, inputs[0].estimatedRows / 10)
    case .limit(let count, _, _):
      min(inputs[0].estimatedRows, count?.constant.flatMap { $0.isNull ? nil : Double($0.int) } ?? 100)
    case .join(let join) where join.lookup != nil: inputs[0].estimatedRows
    default: inputs.map(\.estimatedRows).max() ?? 1
    }
  }
}
