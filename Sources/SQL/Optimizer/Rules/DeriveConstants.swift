import FSSQLPlanner
import FSSQLTypes

/// `derive_constants`: copies the comparison of a column with a fixed value to the columns that are equal to it.
///
///     a LEFT JOIN totals t ON t.id = a.id WHERE a.id = 5   ─►   … ON t.id = a.id AND t.id = 5 WHERE a.id = 5
///
/// It is valid because the built-in equality is transitive. A *region* is a tree of filters, projections, inner joins and the left
/// sides of other joins: a row that leaves it satisfies all of its conditions. The right side of a left, semi or anti join forms a
/// further region with the join's conditions. It inherits the values, because only the matches of the remaining rows matter.
///
/// It must not derive `a.id = 5` from `a LEFT JOIN b ON b.id = a.id AND b.id = 5`. It must not pass a security barrier, where the
/// rows that lose their matches could become visible.
struct DeriveConstants: LogicalRule {
  private struct Edge: Hashable {
    let from: ColumnID
    let to: ColumnID
  }

  private let environment: RuleEnvironment
  /// For each column with a fixed value, an equality whose second argument is that value. Never iterated.
  private var fixed: [ColumnID: Expression] = [:]
  /// The equalities between two columns, in both directions. A renamed column has no condition.
  private var edges: [(edge: Edge, condition: Expression?)] = []
  /// The conditions that have yet to be placed beside the equalities from which they follow. Never iterated.
  private var derived: [Edge: Expression] = [:]
  /// The conditions `coalesce(a, b) = value`, as on the column of FULL JOIN … USING.
  private var merged: [Expression] = []

  static func apply(to parts: StatementParts, _ environment: RuleEnvironment) throws {
    guard parts.hasJoins, environment.rules.allows(.deriveConstants) else { return }
    try parts.updatePlans { try DeriveConstants(environment, fixed: [:]).region($0).plan }
  }

  private init(_ environment: RuleEnvironment, fixed: [ColumnID: Expression]) {
    self.environment = environment
    self.fixed = fixed
  }

  /// Rewrites a region that inherits this one's values. `conditions` are those of the join whose right side it is.
  private func region(_ plan: Plan, on conditions: [Expression] = []) throws -> (plan: Plan, conditions: [Expression]) {
    var region = DeriveConstants(environment, fixed: fixed)
    region.collect(conditions)
    try region.collect(plan)
    try region.propagate(within: plan)
    let extended = region.extending(conditions)
    return (try region.rewrite(plan), extended)
  }

  private mutating func collect(_ plan: Plan) throws {
    try StackGuard.check()
    switch plan.operation {
    case .filter(let conditions): collect(conditions)
    case .project(let projections):
      for projection in projections {
        if let source = projection.value.underlyingColumn { link(projection.column, source, by: nil) }
      }
    case .join(let join) where join.kind == .inner:
      collect(join.conditions)
      try collect(plan.inputs[1])
    case .join(let join) where join.kind != .full: break
    default: return
    }
    try collect(plan.inputs[0])
  }

  private mutating func collect(_ conditions: [Expression]) {
    for condition in conditions where condition.function?.comparison == .equal {
      let sides = condition.arguments
      guard sides[0].type == sides[1].type, !sides[0].type.isRow else { continue }
      switch (sides[0].underlyingColumn, sides[1].underlyingColumn) {
      case (let first?, let second?): link(first, second, by: condition)
      case (let column?, nil) where fixed[column] == nil && isFixed(sides[1]): fixed[column] = condition
      case (nil, let column?) where fixed[column] == nil && isFixed(sides[0]):
        fixed[column] = condition.with([sides[1], sides[0]])
      case (nil, nil) where sides[0].operation == .coalesce && isFixed(sides[1]): merged.append(condition)
      default: break
      }
    }
  }

  private func isFixed(_ value: Expression) -> Bool {
    !value.contains { $0.column != nil || $0.subquery != nil }
      && (environment.statement.runsRowByRow ? value.isImmutable : !value.isVolatile)
  }

  private mutating func link(_ first: ColumnID, _ second: ColumnID, by condition: Expression?) {
    edges.append((Edge(from: first, to: second), condition))
    edges.append((Edge(from: second, to: first), condition))
  }

  private mutating func propagate(within plan: Plan) throws {
    guard edges.contains(where: { fixed[$0.edge.from] != nil }) else { return }
    let own = ColumnSet(plan.outputColumns)
    var earlierCount: Int
    repeat {
      try environment.context.checkInterrupt()
      earlierCount = fixed.count
      for (edge, equality) in edges where fixed[edge.to] == nil && own.contains(edge.to) {
        guard let known = fixed[edge.from] else { continue }
        guard let equality else {
          fixed[edge.to] = known
          continue
        }
        derived[edge] = comparing(edge.to, with: known.arguments[1], byOneOf: [equality, known])
        fixed[edge.to] = derived[edge]
      }
    } while fixed.count > earlierCount
    for (edge, equality) in edges where equality != nil && fixed[edge.from] != nil && fixed[edge.to] != nil {
      environment.columns.constants.insert(edge.to)
    }
  }

  /// Uses the operator of the first equality whose type can hold both operands.
  private func comparing(_ column: ColumnID, with value: Expression, byOneOf equalities: [Expression]) -> Expression? {
    let operands = [environment.columns.reference(column), value]
    for equality in equalities {
      let type = equality.arguments[0].type
      guard !type.hasDomains || operands.allSatisfy({ $0.type == type }),
        operands.allSatisfy({ Cast.preservesValues(from: $0.type, to: type) })
      else { continue }
      return equality.with(
        operands.map { $0.type == type ? $0 : Expression(.cast(isExplicit: false), [$0], type: type) })
    }
    return nil
  }

  private mutating func extending(_ conditions: [Expression]) -> [Expression] {
    var result = conditions
    for condition in conditions where !derived.isEmpty && condition.function?.comparison == .equal {
      guard let first = condition.arguments[0].underlyingColumn, let second = condition.arguments[1].underlyingColumn,
        let added = derived.removeValue(forKey: Edge(from: first, to: second))
          ?? derived.removeValue(forKey: Edge(from: second, to: first))
      else { continue }
      result.append(added)
      environment.rules.record(.deriveConstants)
    }
    return result
  }

  /// If a full join has the condition `a = b`, then `coalesce(a, b)` is the value of each side that a row of the result has.
  private func restrict(_ inputs: inout [Plan], ofFullJoin join: Join) {
    for condition in merged where condition.arguments[0].arguments.count == 2 {
      let sides = condition.arguments[0].arguments
      let columns = sides.compactMap { $0.underlyingColumn }
      let isJoinKey = join.conditions.contains { key in
        key.function?.comparison == .equal
          && ColumnSet(key.arguments.compactMap { $0.underlyingColumn }) == ColumnSet(columns)
      }
      guard columns.count == 2, isJoinKey, zip(inputs, columns).allSatisfy({ $0.outputColumns.contains($1) }) else {
        continue
      }
      inputs = zip(inputs, sides).map { $0.filtered(by: [condition.with([$1, condition.arguments[1]])]) }
      environment.rules.record(.deriveConstants)
    }
  }

  private mutating func rewrite(_ original: Plan) throws -> Plan {
    try StackGuard.check()
    var plan = original
    switch plan.operation {
    case .filter(let conditions): plan.operation = .filter(extending(conditions))
    case .project: break
    case .join(var join) where join.kind == .inner:
      join.conditions = extending(join.conditions)
      plan.inputs[1] = try rewrite(plan.inputs[1])
      plan.operation = .join(join)
    case .join(var join) where join.kind != .full:
      (plan.inputs[1], join.conditions) = try region(plan.inputs[1], on: join.conditions)
      plan.operation = .join(join)
    default:
      if case .join(let join) = plan.operation { restrict(&plan.inputs, ofFullJoin: join) }
      plan.inputs = try plan.inputs.map { try DeriveConstants(environment, fixed: [:]).region($0).plan }
      return plan
    }
    plan.inputs[0] = try rewrite(plan.inputs[0])
    return plan
  }
}
