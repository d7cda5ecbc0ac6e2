import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Ends a window at an upper bound on one of its ranks. The condition itself stays above the window.
///
///     WHERE row_number <= 40    ─►   LIMIT 40
///     WHERE rank <= 3           ─►   FETCH FIRST 3 ROWS WITH TIES
///     WHERE dense_rank <= 3     ─►   the window ends after three groups of peers
///
/// Valid because ranks never decrease. It must not apply with PARTITION BY, after which they start again.
struct LimitFromRank {
  let planner: any InputPlanner

  /// The guess for the number of rows in the first groups of peers.
  private static let rowsOfGroups = 100.0

  /// Plans a window. Returns nil if the conditions above it imply no limit.
  func plan(_ logical: Plan, _ conditions: ConditionPushdown) throws -> Plan? {
    guard case .window(var window, let calls) = logical.operation, window.partition.isEmpty, !conditions.kept.isEmpty,
      planner.rules.allows(.limitFromRank), !logical.isVolatile
    else { return nil }
    for call in calls {
      guard case .window(let function) = call.function.body, [.rowNumber, .rank, .denseRank].contains(function),
        let bound = conditions.kept.compactMap({ upperBound(of: call.column, in: $0, logical) }).first
      else { continue }
      let count = try planner.environment.folder.fold(.rowBound(bound, plus: Expression(.int(0), type: .int8)))
      guard function != .denseRank else {
        window.groupsMax = count
        let bounded = Plan(.window(window, calls), logical.inputs[0])
        return try planner.plan(bounded, conditions.pushed[0], PlanGoal(rows: Self.rowsOfGroups)).marked(.limitFromRank)
      }
      let limit = Plan(.limit(count: count, offset: nil, ties: function == .rank ? [call.column] : []), logical)
      return try LimitPlanner(planner: planner).plan(limit, conditions.pushed[0], PlanGoal()).marked(.limitFromRank)
    }
    return nil
  }

  private func upperBound(of column: ColumnID, in condition: Expression, _ window: Plan) -> Expression? {
    guard let comparison = condition.function?.comparison,
      let side = condition.arguments.firstIndex(where: { $0.column == column }),
      !comparison.holds(for: side == 0 ? 1 : -1)
    else { return nil }
    let bound = condition.arguments[1 - side]
    return bound.type.isInteger && bound.cannotFail && bound.freeColumns.isDisjoint(with: window.outputColumns)
      ? bound : nil
  }
}
