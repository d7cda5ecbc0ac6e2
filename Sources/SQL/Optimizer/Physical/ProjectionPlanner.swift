import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Plans a projection and its input.
struct ProjectionPlanner {
  let planner: any InputPlanner

  /// Columns that only rename others do not stop conditions or an order.
  func plan(
    _ projections: [Projection], _ input: Plan, _ conditions: [Expression], _ goal: PlanGoal
  ) throws -> Plan {
    let renamed = Self.renames(projections)
    var pushed = [Expression]()
    var kept = [Expression]()
    for condition in conditions {
      let rewritten = condition.replacing { $0.column.flatMap { renamed[$0] }.map(planner.columns.reference) }
      if !condition.isVolatile, rewritten.freeColumns.isDisjoint(with: projections.map(\.column)) {
        pushed.append(rewritten)
      } else {
        kept.append(condition)
      }
    }
    let inner = try planner.plan(input, pushed, goal.below(projections))
    return inner.projecting(projections).filtered(by: kept.cheapestFirst)
  }

  private static func renames(_ projections: [Projection]) -> [ColumnID: ColumnID] {
    Dictionary(
      uniqueKeysWithValues: projections.compactMap { projection in
        projection.value.column.map { (projection.column, $0) }
      })
  }

}
