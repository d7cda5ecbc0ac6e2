import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Divides the conditions above an operation into those that its inputs can evaluate and those that must stay above it.
struct ConditionPushdown {
  /// The conditions for each input.
  private(set) var pushed: [[Expression]]
  private(set) var kept: [Expression]

  /// Pushing conditions below a lock also adds them to its recheck, and so changes `plan`.
  init(_ conditions: [Expression], through plan: inout Plan, _ environment: RuleEnvironment) throws {
    pushed = plan.inputs.map { _ in [] }
    kept = conditions
    guard !conditions.isEmpty else { return }
    switch plan.operation {
    case .aggregate(let keys, _):
      if !keys.isEmpty { push { $0.freeColumns.isDisjoint(with: plan.newColumns) } }
    case .lock(let tables, let steps, let recheck):
      // Only the rows that the enclosing query wants are locked.
      push { _ in !conditions.contains { $0.hasSubquery } }
      plan.operation = .lock(tables, steps: steps, recheck: recheck + pushed[0])
    case .values, .functions, .projectSet, .hashedRows, .window, .distinct, .limit, .setOperation, .recursion,
      .workTable,
      .commonTable:
      break
    case .scan, .catalogScan, .filter, .barrier, .project, .join, .sort, .modify:
      preconditionFailure("the planner of this operation places its conditions")
    }
  }

  private mutating func push(if isSafe: (Expression) -> Bool) {
    for condition in exchange(&kept, with: []) {
      if !condition.isVolatile, isSafe(condition) { pushed[0].append(condition) } else { kept.append(condition) }
    }
  }
}
