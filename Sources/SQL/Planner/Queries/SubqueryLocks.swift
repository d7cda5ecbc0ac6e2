import FSSQLSyntax
import FSSQLTypes

/// Moves the locks of views and subqueries in FROM to the query whose locking clause applies to them.
///
/// Such an item is bound as if it had the clause itself, which checks its privileges and its form. It would then also lock the rows
/// that a join or a LIMIT of the outer query drops. So the item is merged into that query where that is simple:
///
///     input ─► lock ─► project ─► join ─► sort        becomes        input ─► join ─► sort ─► lock
///
/// The projections are written into the outer expressions, which are therefore computed from the locked version of a row.
struct SubqueryLocks {
  private(set) var locks: [(scan: Scan, lock: RowLock)] = []
  private(set) var steps: [JoinRecheck.Step] = []
  private(set) var recheck: [Expression] = []
  private var projections: [Projection] = []
  /// The columns of the items that the query locks, except for those that subqueries and lateral items use. Never iterated.
  private var movable: ColumnSet = []

  init() {}

  /// Takes the locks out of the plan of FROM. `users` are the other expressions of the query, which must then be `inlined`.
  init(from plan: inout Plan, usedBy users: [Expression], in scope: Scope) throws {
    for range in scope.ranges where range.isSubquery && scope.level.lock(for: range.alias) != nil {
      movable.formUnion(range.columns.compactMap { $0.value.column })
    }
    var expressions = users
    plan.forEach { node in
      guard case .join(let join) = node.operation else { return }
      expressions += join.conditions
      movable.subtract(node.inputs[1].freeColumns)
    }
    for expression in expressions { expression.forEach { movable.subtract($0.subquery?.outerColumns ?? []) } }
    try take(from: &plan)
  }

  func inlined(_ expression: Expression) -> Expression {
    expression.replacing { node in
      guard var value = projections.first(where: { $0.column == node.column })?.value else { return nil }
      value.collation = node.collation ?? value.collation
      return value
    }
  }

  private mutating func take(from plan: inout Plan) throws {
    try StackGuard.check()
    switch plan.operation {
    case .join:
      for position in plan.inputs.indices { try take(from: &plan.inputs[position]) }
      try plan.updateExpressions(inlined)
    case .project(let own):
      guard case .lock(let tables, let ownSteps, let conditions) = plan.inputs[0].operation, own.allSatisfy(canInline)
      else { return }
      locks += tables
      steps += ownSteps
      recheck += conditions
      projections += own
      // The projections remain for the dependencies of a view. The optimizer removes them.
      plan.inputs = plan.inputs[0].inputs
    default: break
    }
  }

  private func canInline(_ projection: Projection) -> Bool {
    let value = projection.value
    return movable.contains(projection.column) && !value.isVolatile && !value.hasSubquery && value.size <= 100
  }
}
