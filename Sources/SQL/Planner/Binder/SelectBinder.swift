import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// Binds the clauses of one SELECT, and builds its plan in this order:
///
///     FROM ─► WHERE ─► GROUP BY ─► HAVING ─► windows ─► set-returning functions ─► DISTINCT, ORDER BY ─► locks ─► LIMIT
struct SelectBinder {
  private let binder: Binder
  private let query: Syntax.Query
  private let scope: Scope
  private var plan = Plan.unit
  /// The outputs, followed by the expressions that only other clauses need.
  private var items: [Output] = []
  private var outputCount = 0

  init(_ binder: Binder, _ query: Syntax.Query, in parent: Scope) {
    self.binder = binder
    self.query = query
    scope = Scope(parent: parent)
  }

  mutating func bind(_ select: Syntax.Select) throws -> BoundQuery {
    scope.level.locking = query.locking
    let source = try binder.bind(select.from, in: scope)
    scope.add(source?.ranges ?? [], visible: source?.visible ?? [])
    for window in select.windows {
      guard !scope.level.namedWindows.contains(where: { $0.name === window.name }) else {
        throw SQLError(.windowingError, "window \"\(window.name ?? "")\" is already defined", at: window.location)
      }
      scope.level.namedWindows.append(try binder.extend(window, in: scope.level))
    }
    items = try binder.bind(select.targets, in: scope, clause: .select)
    for column in scope.level.carriedColumns { items.append(Output(name: "", value: binder.reference(column))) }
    outputCount = items.count
    var conditions = try binder.bindCondition(select.condition, in: scope, clause: .condition)
    let having = try binder.bindCondition(select.having, in: scope, clause: .having)
    let order = try bindOrder()
    let groups = try GroupingSets(select) { try groupKey($0) }
    let distinct = try select.distinct.map {
      try $0.isEmpty ? Array(0..<outputCount) : $0.map { try item(for: $0, in: "DISTINCT ON") }
    }
    let limit = try bindLimit()
    plan = source?.plan ?? .unit
    var joinConditions = source?.conditions ?? []
    var inner = SubqueryLocks()
    if !query.locking.isEmpty, scope.ranges.contains(where: { $0.isSubquery }) {
      inner = try SubqueryLocks(from: &plan, usedBy: items.map { $0.value } + conditions, in: scope)
      conditions = conditions.map(inner.inlined)
      joinConditions = joinConditions.map(inner.inlined)
      for position in items.indices { items[position].value = inner.inlined(items[position].value) }
    }
    let joins = try query.locking.isEmpty ? JoinRecheck() : JoinRecheck(of: &plan, binder)
    plan = plan.filtered(by: conditions)
    let isGrouped = !select.groups.isEmpty || select.having != nil || !scope.level.aggregates.isEmpty
    guard
      query.locking.isEmpty
        || !isGrouped && distinct == nil && scope.level.windows.isEmpty && !items.contains(where: \.value.returnsSet)
    else {
      throw SQLError(
        .featureNotSupported,
        "FOR UPDATE and FOR SHARE are not allowed with grouping, DISTINCT, window functions or set-returning functions")
    }
    if isGrouped { try addGrouping(groups, having: having) } else { try addWindows { $0 } }
    // As in PostgreSQL, outputs that ORDER BY and DISTINCT do not use are computed after both, but only if there is an ORDER BY.
    let expandsLast = !order.isEmpty && !(order.map(\.item) + (distinct ?? [])).contains { items[$0].value.returnsSet }
    if !expandsLast { addSetReturningFunctions() }
    if order.isEmpty, distinct != nil { computeVolatileOutputs() }
    let ties = try addOrder(order, distinct: distinct, isDistinctOn: select.distinct?.isEmpty == false)
    if expandsLast { addSetReturningFunctions() }
    if !query.locking.isEmpty { try addLocks(inner, joins, recheck: joinConditions + conditions) }
    // The rows that OFFSET skips and the row that ends the ties are computed too.
    if limit.offset != nil || query.includesTies { computeVolatileOutputs() }
    return finish(limit, ties: ties)
  }

  /// Applies ORDER BY and LIMIT to the result of VALUES or a set operation.
  mutating func bindOrderAndLimit(of body: BoundQuery) throws -> BoundQuery {
    (plan, items, outputCount) = (body.plan, body.outputs, body.outputs.count)
    scope.add([], visible: items)
    let order = try bindOrder()
    let isValues = if case .values = query.body { true } else { false }
    guard isValues || items.count == outputCount, scope.level.aggregates.isEmpty, scope.level.windows.isEmpty,
      !items.contains(where: \.value.returnsSet)
    else {
      throw SQLError(
        .featureNotSupported, "invalid UNION/INTERSECT/EXCEPT ORDER BY clause",
        detail: "Only result column names can be used, not expressions or functions.")
    }
    let limit = try bindLimit()
    let ties = try addOrder(order, distinct: nil, isDistinctOn: false)
    return finish(limit, ties: ties)
  }

  private func finish(_ limit: (count: Expression?, offset: Expression?), ties: [ColumnID]) -> BoundQuery {
    var result = BoundQuery(plan: plan, outputs: items.count == outputCount ? items : Array(items[..<outputCount]))
    if limit.count != nil || limit.offset != nil {
      result.plan = Plan(.limit(count: limit.count, offset: limit.offset, ties: query.includesTies ? ties : []), plan)
    }
    return result
  }

  // MARK: - References to outputs

  /// Returns the output that a plain name or a number refers to.
  private func output(for syntax: Syntax.Expression, in clause: String) throws -> Int? {
    switch syntax.kind {
    case .column(let parts) where parts.count == 1:
      let matches = items[..<outputCount].indices.filter { items[$0].name === parts[0] }
      guard matches.allSatisfy({ items[$0].value == items[matches[0]].value }) else {
        throw SQLError(.ambiguousColumn, "\(clause) \"\(parts[0])\" is ambiguous", at: syntax.location)
      }
      return matches.first
    case .number(let text) where Int32(text) != nil:
      guard let number = Int(text), number >= 1, number <= outputCount else {
        throw SQLError(.invalidColumnReference, "\(clause) position \(text) is not in select list", at: syntax.location)
      }
      return number - 1
    case .number, .string, .null, .bool:
      throw SQLError(.syntaxError, "non-integer constant in \(clause)", at: syntax.location)
    default: return nil
    }
  }

  /// Returns the position in `items` of an expression in ORDER BY or DISTINCT ON.
  private mutating func item(for syntax: Syntax.Expression, in clause: String) throws -> Int {
    if let position = try output(for: syntax, in: clause) { return position }
    let value = try binder.bind(syntax, in: scope, clause: .select)
    if let position = items.firstIndex(where: { $0.value == value && CollationBinder(binder).agree($0.value, value) }) {
      return position
    }
    items.append(Output(name: "", value: value))
    return items.count - 1
  }

  private mutating func bindOrder() throws -> [(item: Int, order: SortOrder)] {
    var order: [(item: Int, order: SortOrder)] = []
    for key in query.order {
      var position = try item(for: key.expression, in: "ORDER BY")
      let value = try binder.sortable(items[position].value, by: key)
      if value.collation != items[position].value.collation {
        items.append(items[position])
        position = items.count - 1
      }
      items[position].value = value
      order.append((position, SortOrder(isDescending: key.isDescending, nullsFirst: key.nullsFirst)))
    }
    return order
  }

  private func bindLimit() throws -> (count: Expression?, offset: Expression?) {
    func bound(_ syntax: Syntax.Expression?, _ clause: String) throws -> Expression? {
      guard let syntax else { return nil }
      let value = try binder.require(binder.bind(syntax, in: scope, clause: .limit), toBe: .int8, in: clause)
      guard !value.freeColumns.contains(where: { binder.columns[$0].depth == scope.depth }) else {
        throw SQLError(.invalidColumnReference, "argument of \(clause) must not contain variables", at: syntax.location)
      }
      return value
    }
    let offset = try bound(query.offset, "OFFSET")
    return (try bound(query.limit, "LIMIT"), offset)
  }

  // MARK: - Grouping

  /// In GROUP BY, a column of the input hides an output of the same name.
  private mutating func groupKey(_ syntax: Syntax.Expression) throws -> GroupingSets.Key {
    var isInput = false
    if case .column(let parts) = syntax.kind { isInput = scope.visible.contains { [$0.name] === parts } }
    guard !isInput, let position = try output(for: syntax, in: "GROUP BY") else {
      return .init(value: try binder.comparable(binder.bind(syntax, in: scope, clause: .groupBy)))
    }
    items[position].value = try binder.comparable(items[position].value)
    let value = items[position].value
    let used = items[position].value.freeColumns
    guard !scope.level.aggregates.contains(where: { used.contains($0.column) }) else {
      throw SQLError(.groupingError, "aggregate functions are not allowed in GROUP BY", at: value.location)
    }
    guard !scope.level.windowColumns.contains(where: used.contains) else {
      throw SQLError(.windowingError, "window functions are not allowed in GROUP BY", at: value.location)
    }
    let isRepeated = items[..<position].contains { $0.value == value }
    return .init(value: value, repeatedOutput: isRepeated ? position : nil)
  }

  private mutating func addGrouping(_ groups: GroupingSets, having: [Expression]) throws {
    let grouping = GroupingBinder(groups, over: plan, in: scope, binder)
    let rewrite = grouping.rewrite
    for position in items.indices {
      items[position].value = try grouping.rewriteOutput(items[position].value, at: position)
    }
    let conditions = try having.map(rewrite)
    // The windows may need further keys, which must be known before the aggregation is built.
    for window in scope.level.windows {
      _ = try ((window.partition + window.orderValues).map(rewrite), window.calls.map { try $0.updating(rewrite) })
    }
    plan = try grouping.finish().filtered(by: conditions)
    try addWindows(rewrite: rewrite)
  }

  private mutating func addWindows(rewrite: (Expression) throws -> Expression) throws {
    guard !scope.level.windows.isEmpty else { return }
    // Set-returning functions in the keys come before all windows, and the select list shares their rows.
    let sets: [Expression] = try scope.level.windows.flatMap { $0.partition + $0.orderValues }.map(rewrite).filter {
      $0.returnsSet
    }
    var expanded = sets
    Projector(binder, depth: scope.depth).expandSets(in: &expanded, over: &plan)
    func sharing(_ value: Expression) -> Expression { value.replacing { sets.firstIndex(of: $0).map { expanded[$0] } } }
    for position in items.indices { items[position].value = sharing(items[position].value) }
    for window in scope.level.windows {
      try binder.countRelation()
      plan = try binder.addWindow(window, to: plan, depth: scope.depth) { sharing(try rewrite($0)) }
    }
  }

  private mutating func addSetReturningFunctions() {
    guard items.indices.contains(where: { items[$0].value.returnsSet }) else { return }
    var values: [Expression] = items.map { $0.value }
    // As in PostgreSQL, each volatile output makes its own call, unless some set is an argument of an expression.
    let hasNestedSets = values.contains { value in
      value.returnsSet && (value.function?.returnsSet != true || value.arguments.contains(where: \.returnsSet))
    }
    let unshared: [Int] = hasNestedSets ? [] : (0..<outputCount).filter { values[$0].isVolatile }
    Projector(binder, depth: scope.depth).expandSets(in: &values, over: &plan, unshared: unshared)
    for position in items.indices { items[position].value = values[position] }
  }

  /// If any output is volatile, computes all that can affect each other now, before a later step drops rows.
  private mutating func computeVolatileOutputs() {
    guard items.contains(where: \.value.isVolatile) else { return }
    var projector = Projector(binder, depth: scope.depth)
    for position in items.indices where !items[position].value.isImmutable {
      items[position].value = binder.reference(projector.column(for: items[position].value))
    }
    plan = plan.projecting(projector.projections)
  }

  // MARK: - Order, DISTINCT and locks

  /// Returns the sort columns.
  private mutating func addOrder(_ order: [(item: Int, order: SortOrder)], distinct: [Int]?, isDistinctOn: Bool) throws
    -> [ColumnID]
  {
    guard !order.isEmpty || distinct != nil else { return [] }
    var projector = Projector(binder, depth: scope.depth)
    var columns = [Int: ColumnID]()
    for position in (order.map(\.item) + (distinct ?? [])).sorted() where columns[position] == nil {
      let value = try binder.comparable(items[position].value)
      let column = projector.column(for: value)
      // A locked row may change, and its outputs are then computed again.
      (columns[position], items[position].value) = (
        column, query.locking.isEmpty || value.isVolatile ? binder.reference(column, replacing: value) : value
      )
    }
    plan = plan.projecting(projector.projections)
    let keys = order.map {
      SortColumn(column: columns[$0.item] ?? -1, isDescending: $0.order.isDescending, nullsFirst: $0.order.nullsFirst)
    }
    if let unique = distinct?.compactMap({ columns[$0] }) {
      let leading = keys.prefix { unique.contains($0.column) }.map(\.column)
      guard leading.count == keys.count || isDistinctOn && unique.allSatisfy(leading.contains) else {
        throw SQLError(
          .invalidColumnReference,
          isDistinctOn
            ? "SELECT DISTINCT ON expressions must match initial ORDER BY expressions"
            : "for SELECT DISTINCT, ORDER BY expressions must appear in select list")
      }
      guard !isDistinctOn else {
        plan = Plan(
          .distinct(unique, isSorted: true),
          Plan(.sort(keys + unique.filter { !leading.contains($0) }.map { SortColumn(column: $0) }), plan))
        return keys.map(\.column)
      }
      plan = Plan(.distinct(unique, isSorted: false), plan)
    }
    if !keys.isEmpty { plan = Plan(.sort(keys), plan) }
    return keys.map(\.column)
  }

  private mutating func addLocks(_ inner: SubqueryLocks, _ joins: JoinRecheck, recheck: [Expression]) throws {
    for name in query.locking.flatMap(\.tables) where !scope.ranges.contains(where: { $0.alias === name.name }) {
      throw SQLError(
        .undefinedTable, "relation \"\(name.name)\" in FOR UPDATE clause not found in FROM clause", at: name.location)
    }
    let locks = try scope.ranges.compactMap { range -> (scan: Scan, lock: RowLock)? in
      guard let lock = scope.level.lock(for: range.alias), range.isSubquery || range.scan != nil else { return nil }
      guard !range.isJoin else { throw SQLError.unsupported("locking the rows of a join that has an alias") }
      let clause = lock.strength.clause
      guard !range.isNullable else {
        throw SQLError(.featureNotSupported, "\(clause) cannot be applied to the nullable side of an outer join")
      }
      guard let scan = range.scan else { return nil }
      try scan.table.checkIsNotMaterialized(to: "lock rows in")
      binder.need(.update, on: .table(scan.table), columns: UsedColumns())
      binder.lockedTables.append(LockedTable(table: scan.table, command: "SELECT " + clause, isWritten: false))
      return (scan, lock)
    }
    guard !locks.isEmpty || !inner.locks.isEmpty else { return }
    plan = try PolicyBinder.locking(locks, recheck: inner.recheck + joins.conditions + recheck, plan, binder)
    guard case .lock(let own, let policies, let conditions) = plan.operation else {
      preconditionFailure("the plan ends with its locks")
    }
    plan.operation = .lock(own + inner.locks, steps: policies + inner.steps + joins.steps, recheck: conditions)
  }
}

extension Binder {
  /// Binds the list after SELECT or RETURNING.
  func bind(_ targets: [Syntax.Target], in scope: Scope, clause: Clause) throws -> [Output] {
    scope.level.clause = clause
    var outputs: [Output] = []
    for target in targets {
      let expanded = try expand(target.expression, in: scope)
      outputs +=
        expanded.count == 1 ? [Output(name: target.name ?? expanded[0].name, value: expanded[0].value)] : expanded
      guard outputs.count <= SQLLimits.columnsMax else {
        throw SQLError(.tooManyColumns, "target lists can have at most \(SQLLimits.columnsMax) entries")
      }
    }
    return outputs
  }
}
