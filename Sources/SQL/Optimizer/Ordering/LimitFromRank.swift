import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Turns an upper bound on `row_number()` or `rank()` into a limit between the window and the condition.
///
///     WHERE row_number <= 40   ─►   LIMIT 40             WHERE rank <= 3   ─►   FETCH FIRST 3 ROWS WITH TIES
///
/// Valid because both functions exceed n for every row after the first n and their peers. It must not apply with PARTITION BY,
/// after which the numbers start again, or to `dense_rank()`.
struct LimitFromRank {
  let planner: any InputPlanner

  /// Returns a logical limit over a window, or nil if the conditions above that window imply none.
  func limit(over logical: Plan, _ conditions: [Expression]) throws -> Plan? {
    guard case .window(let window, let calls) = logical.operation, window.partition.isEmpty, !conditions.isEmpty,
      planner.rules.allows(.limitFromRank), !logical.isVolatile
    else { return nil }
    for call in calls {
      guard case .window(let function) = call.function.body, function == .rowNumber || function == .rank,
        let bound = conditions.compactMap({ upperBound(of: call.column, in: $0, logical) }).first
      else { continue }
      let count = try planner.environment.folder.fold(.rowBound(bound, plus: Expression(.int(0), type: .int8)))
      return Plan(.limit(count: count, offset: nil, ties: function == .rank ? [call.column] : []), logical).marked(
        .limitFromRank)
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
