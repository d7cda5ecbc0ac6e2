import FSSQLTypes

/// How a row of FROM follows a change of its locked rows, at read committed.
///
/// As in PostgreSQL's EvalPlanQual, no table is searched again: the new version is joined with the same rows of the other tables. A row
/// that no longer matches an outer join is extended with nulls, and a row that had no match gets none.
///
///     a LEFT JOIN b ON a.x = b.x                          unless a.x = b.x, the columns of b become null
///     a, LATERAL (SELECT a.y + c.y FROM c WHERE c.x = a.x)    the sum is computed again, and the row must satisfy c.x = a.x
///
/// Functions in FROM, and the rows below a LIMIT, a grouping or the like, stay as they were.
package struct JoinRecheck {
  package enum Step {
    /// Drops the row unless all conditions hold. No later step sees a dropped row.
    case filter([Expression])
    /// Computes columns again.
    case compute([Projection])
    /// Sets the columns to null unless all conditions hold.
    case outerJoin(conditions: [Expression], nullable: [ColumnID])

    func updating(_ update: (Expression) throws -> Expression) rethrows -> Step {
      switch self {
      case .filter(let conditions): .filter(try conditions.map(update))
      case .compute(let projections):
        .compute(try projections.map { Projection(column: $0.column, value: try update($0.value)) })
      case .outerJoin(let conditions, let nullable):
        .outerJoin(conditions: try conditions.map(update), nullable: nullable)
      }
    }
  }

  /// In the order of evaluation, from the leaves of FROM upward.
  private(set) var steps: [Step] = []
  /// The conditions of lateral items that the row must satisfy after the steps.
  private(set) var conditions: [Expression] = []

  init() {}

  /// Analyzes the plan of FROM, which may get further columns.
  init(of plan: inout Plan, _ binder: Binder) throws { conditions = try add(&plan, isLateral: false, binder) }

  /// Adds the steps for a part of FROM. Returns the conditions without which that part has no row, apart from those of the inner joins
  /// outside lateral items, which the query rechecks with its WHERE.
  private mutating func add(_ plan: inout Plan, isLateral: Bool, _ binder: Binder) throws -> [Expression] {
    try StackGuard.check()
    switch plan.operation {
    case .join(let join) where join.kind == .inner || join.kind == .left:
      let left = try add(&plan.inputs[0], isLateral: isLateral, binder)
      let usesOtherItems = !plan.inputs[1].freeColumns.isEmpty
      guard join.kind == .left else {
        return try left + add(&plan.inputs[1], isLateral: usesOtherItems, binder) + (isLateral ? join.conditions : [])
      }
      // The nullable side has no locked rows, so it changes only through the columns that it uses.
      let own = try usesOtherItems ? addNullable(lateral: &plan.inputs[1], binder) : []
      steps.append(.outerJoin(conditions: own + join.conditions, nullable: plan.inputs[1].outputColumns))
      return left
    case .filter(let own) where isLateral: return try add(&plan.inputs[0], isLateral: true, binder) + own
    case .project(let projections) where isLateral:
      let below = try add(&plan.inputs[0], isLateral: true, binder)
      steps.append(.compute(projections.filter { !$0.value.isVolatile }))
      return below
    default: return []
    }
  }

  /// The steps of a lateral item would also compute values for a row without a match. A constant column identifies such a row, because
  /// the outer join has made it null.
  private mutating func addNullable(lateral plan: inout Plan, _ binder: Binder) throws -> [Expression] {
    let conditions = try add(&plan, isLateral: true, binder)
    let constant = Expression(.bool(true), type: .bool)
    let hasMatch = binder.newColumn("matched", of: nil, like: constant, depth: .max)
    plan = plan.projecting([Projection(column: hasMatch, value: constant)])
    return [binder.reference(hasMatch)] + conditions
  }
}
