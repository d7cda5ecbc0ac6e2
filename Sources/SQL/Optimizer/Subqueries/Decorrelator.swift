import FSSQLPlanner
import FSSQLTypes

/// Turns subqueries into joins, so that they do not run once for each row.
///
///     x IN (uncorrelated)                       an inner join with the subquery's distinct values
///     [NOT] EXISTS, and IN, with an equality    a semi join or an anti join
///     a scalar aggregate with equalities        a left join with the grouped aggregate, unless an index serves the subquery
///
/// The first two apply only to a whole condition of WHERE. The last computes groups that no outer row needs, so it applies only if
/// that cannot raise an error. All other subqueries stay in their expressions, and may get a hash table (`CorrelatedFilter`).
struct Decorrelator {
  private let newColumn: (Expression) -> Expression
  /// How often each subquery occurs in the statement. One that is shared stays as it is. Never iterated.
  private var occurrences: [ObjectIdentifier: Int] = [:]
  private var visited: Set<ObjectIdentifier> = []

  /// `newColumn` returns a reference to a new column for the values of an expression.
  static func rewrite(_ plan: Plan, newColumn: @escaping (Expression) -> Expression) throws -> Plan {
    var decorrelator = Decorrelator(newColumn: newColumn)
    plan.forEachNested { node in
      for subquery in node.expressions.flatMap(\.subqueries) {
        decorrelator.occurrences[ObjectIdentifier(subquery), default: 0] += 1
      }
    }
    return decorrelator.occurrences.isEmpty ? plan : try decorrelator.rewrite(plan)
  }

  private mutating func rewrite(_ original: Plan) throws -> Plan {
    try StackGuard.check()
    var plan = original
    plan.inputs = try plan.inputs.map { try rewrite($0) }
    if case .commonTable(let table, _) = plan.operation, visited.insert(ObjectIdentifier(table)).inserted {
      table.plan = try rewrite(table.plan)
    }
    let subqueries = plan.expressions.flatMap(\.subqueries)
    for subquery in subqueries where visited.insert(ObjectIdentifier(subquery)).inserted {
      subquery.plan = try rewrite(subquery.kind == .exists ? subquery.plan.existenceTest : subquery.plan)
    }
    // A join would not keep the order.
    guard !subqueries.isEmpty, !plan.isSorted else { return plan }
    switch plan.operation {
    case .filter(let conditions):
      var input = plan.inputs[0]
      var kept = conditions.filter { !joinDistinct($0, to: &input) }
      kept = kept.filter { !joinExisting($0, to: &input) }.map { joinAggregates(in: $0, to: &input) }
      return input.filtered(by: kept)
    case .project(let projections):
      var input = plan.inputs[0]
      let rewritten = projections.map { Projection(column: $0.column, value: joinAggregates(in: $0.value, to: &input)) }
      return input.projecting(rewritten)
    default: return plan
    }
  }

  private func movable(_ expression: Expression) -> Subquery? {
    expression.subquery.flatMap { !expression.isVolatile && occurrences[ObjectIdentifier($0)] == 1 ? $0 : nil }
  }

  private func joinDistinct(_ condition: Expression, to input: inout Plan) -> Bool {
    guard let subquery = movable(condition), subquery.kind == .any, subquery.outerColumns.isEmpty else { return false }
    let outer = Set(input.outputColumns)
    let tests = condition.subqueryTests
    let keys = tests.compactMap { Join.key($0, left: outer, right: Set(subquery.columns)) }
    guard !keys.isEmpty, keys.count == tests.count else { return false }
    let (projections, conditions) = grouping(by: keys, of: tests)
    let values = Plan(.aggregate(keys: projections.map(\.column), []), subquery.plan.projecting(projections))
    input = Plan(.join(Join(kind: .inner, conditions: conditions)), input, values)
    return true
  }

  /// Returns a new column for the right side of each equality, and the equalities with those columns.
  private func grouping(by keys: [(left: Expression, right: Expression)], of equalities: [Expression]) -> (
    projections: [Projection], conditions: [Expression]
  ) {
    let columns = keys.map { newColumn($0.right) }
    let projections = zip(columns, keys).compactMap { column, key in
      column.column.map { Projection(column: $0, value: key.right) }
    }
    return (projections, keys.indices.map { equalities[$0].with([keys[$0].left, columns[$0]]) })
  }

  private func joinExisting(_ condition: Expression, to input: inout Plan) -> Bool {
    let test = condition.operation == .not ? condition.arguments[0] : condition
    let outer = Set(input.outputColumns)
    guard let subquery = movable(test),
      subquery.kind == .exists || subquery.kind == .any && condition.operation != .not,
      let (plan, correlated) = separate(subquery.plan, from: outer), !correlated.isEmpty
    else { return false }
    let conditions = correlated + test.subqueryTests
    guard conditions.contains(where: { Join.key($0, left: outer, right: Set(plan.outputColumns)) != nil }) else {
      return false
    }
    input = Plan(.join(Join(kind: condition.operation == .not ? .anti : .semi, conditions: conditions)), input, plan)
    return true
  }

  /// Removes the conditions that use outer columns. Returns nil if anything else uses them.
  private func separate(_ plan: Plan, from outer: Set<ColumnID>) -> (plan: Plan, conditions: [Expression])? {
    guard !plan.freeColumns.isDisjoint(with: outer) else { return (plan, []) }
    func isLocal(_ expression: Expression) -> Bool { expression.freeColumns.isDisjoint(with: outer) }
    switch plan.operation {
    case .filter(let conditions):
      return separate(plan.inputs[0], from: outer).map {
        ($0.plan.filtered(by: conditions.filter(isLocal)), $0.conditions + conditions.filter { !isLocal($0) })
      }
    case .project(let projections) where projections.allSatisfy({ isLocal($0.value) }):
      return separate(plan.inputs[0], from: outer).map { ($0.plan.projecting(projections), $0.conditions) }
    default: return nil
    }
  }

  private func joinAggregates(in expression: Expression, to input: inout Plan) -> Expression {
    expression.replacing { node in movable(node).flatMap { $0.kind == .scalar ? joinAggregate($0, to: &input) : nil } }
  }

  /// Returns the expression that replaces the subquery.
  private func joinAggregate(_ subquery: Subquery, to input: inout Plan) -> Expression? {
    var top = subquery.plan
    var value = Expression(.column(subquery.columns[0]), type: .unknown)
    let outer = Set(input.outputColumns)
    while case .project(let projections) = top.operation, !projections.contains(where: \.value.hasSubquery) {
      guard let inlined = value.inlining(projections) else { return nil }
      value = inlined
      top = top.inputs[0]
    }
    guard case .aggregate([], let calls) = top.operation,
      top.expressions.allSatisfy({ $0.freeColumns.isDisjoint(with: outer) }),
      top.cannotFail,
      let (plan, correlated) = separate(top.inputs[0], from: outer), !correlated.isEmpty
    else { return nil }
    let keys = correlated.compactMap { Join.key($0, left: outer, right: Set(plan.outputColumns)) }
    guard keys.count == correlated.count, !keys.contains(where: { Self.isIndexed($0.right, in: plan) }) else {
      return nil
    }
    let (projections, conditions) = grouping(by: keys, of: correlated)
    input = Plan(
      .join(Join(kind: .left, conditions: conditions)), input,
      Plan(.aggregate(keys: projections.map(\.column), calls), plan.projecting(projections)))
    // A row without a group gets nulls, but the count of no rows is zero.
    return value.replacing { node in
      calls.contains { $0.column == node.column && $0.function.name == "count" }
        ? Expression(.coalesce, [node, Expression(.int(0), type: .int8)], type: .int8) : nil
    }
  }

  /// Whether the result for no rows is null or zero, and accumulating cannot overflow.
  fileprivate static func isGroupable(_ call: AggregateCall) -> Bool {
    switch call.function.name {
    case "count", "min", "max": true
    case "sum", "avg": call.type.isInteger || call.type == .numeric
    default: false
    }
  }

  private static func isIndexed(_ value: Expression, in plan: Plan) -> Bool {
    var isIndexed = false
    plan.forEach { node in
      if case .scan(let scan) = node.operation,
        scan.indexes.contains(where: { $0.keys[0].withoutCasts == value.withoutCasts })
      {
        isIndexed = true
      }
      if case .catalogScan(let scan) = node.operation, value.underlyingColumn.flatMap(scan.key) != nil {
        isIndexed = true
      }
    }
    return isIndexed
  }
}

extension Expression {
  /// The subqueries in this expression, but not those within them.
  var subqueries: [Subquery] {
    var found: [Subquery] = []
    forEach { if let subquery = $0.subquery { found.append(subquery) } }
    return found
  }

  /// For ANY: the conditions that a row of the subquery must satisfy.
  fileprivate var subqueryTests: [Expression] {
    arguments.flatMap { ($0.operation == .rowComparison ? $0.arguments[0] : $0).conjuncts }
  }
}

extension Join {
  /// Returns the sides of an equality, if one uses only columns of the left input, and the other only those of the right.
  static func key(_ condition: Expression, left: Set<ColumnID>, right: Set<ColumnID>) -> (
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
  /// The plan without the last steps that cannot change whether it has a row. PostgreSQL omits the same steps.
  fileprivate var existenceTest: Plan {
    switch operation {
    case .sort, .distinct: return inputs[0].existenceTest
    case .project(let projections) where !projections.contains(where: \.value.isVolatile):
      return inputs[0].existenceTest
    case .limit(let count?, offset: nil, _):
      guard case .int(let rows)? = count.withoutCasts.pinValue(), rows > 0 else { return self }
      return inputs[0].existenceTest
    default: return self
    }
  }

  /// Whether no row can make the plan raise an error.
  fileprivate var cannotFail: Bool {
    switch operation {
    case .commonTable(let table, _): table.references == 1 && table.plan.cannotFail
    case .aggregate(_, let calls) where !calls.allSatisfy(Decorrelator.isGroupable): false
    case .window, .limit: false
    default: expressions.allSatisfy(\.cannotFail) && inputs.allSatisfy(\.cannotFail)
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
