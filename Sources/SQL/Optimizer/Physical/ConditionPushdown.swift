import FSSQLPlanner
import FSSQLTypes

/// Divides the conditions above an operation into those that its inputs can evaluate and those that must stay above it.
struct ConditionPushdown {
  /// The conditions for each input.
  private(set) var pushed: [[Expression]]
  private(set) var kept: [Expression]
  /// The rule that has pushed any conditions.
  private(set) var rules: RuleSet = []

  /// Pushing conditions below a lock also adds them to its recheck, and so changes `plan`.
  init(_ conditions: [Expression], through plan: inout Plan, _ environment: RuleEnvironment) throws {
    pushed = plan.inputs.map { _ in [] }
    kept = conditions
    guard !conditions.isEmpty else { return }
    switch plan.operation {
    case .aggregate(let keys, _): push(.pushIntoGroups, keys: keys, of: plan, environment)
    case .window(let window, _): push(.pushIntoWindow, keys: window.partition, of: plan, environment)
    case .distinct(let keys, _): push(.pushIntoDistinct, keys: keys, of: plan, environment)
    case .projectSet(let calls):
      push(.pushIntoProjectSet, environment) { PushIntoProjectSet.applies(to: $0, below: calls) }
    case .setOperation(let kind, let isAll, let set):
      for condition in exchange(&kept, with: []) {
        guard !condition.isVolatile,
          let sides = PushIntoSetOperation.rewrite(condition, kind, isAll: isAll, set, environment.columns),
          environment.rules.allows(.pushIntoSetOperation)
        else {
          kept.append(condition)
          continue
        }
        for side in sides.indices { pushed[side].append(sides[side]) }
        rules = RuleSet(.pushIntoSetOperation)
      }
    case .lock(let tables, let steps, let recheck):
      // Only the rows that the enclosing query wants are locked.
      push { _ in !conditions.contains { $0.hasSubquery } }
      plan.operation = .lock(tables, steps: steps, recheck: recheck + pushed[0])
    case .values, .functions, .hashedRows, .limit, .recursion, .workTable, .commonTable: break
    case .scan, .catalogScan, .filter, .barrier, .project, .join, .sort, .modify:
      preconditionFailure("the planner of this operation places its conditions")
    }
  }

  private mutating func push(_ rule: OptimizerRule, keys: [ColumnID], of plan: Plan, _ environment: RuleEnvironment) {
    push(rule, environment) { PushIntoGroups.applies(to: $0, keys: keys, of: plan, environment.columns) }
  }

  private mutating func push(_ rule: OptimizerRule, _ environment: RuleEnvironment, if isSafe: (Expression) -> Bool) {
    guard environment.rules.allows(rule) else { return }
    push(if: isSafe)
    if !pushed[0].isEmpty { rules = RuleSet(rule) }
  }

  private mutating func push(if isSafe: (Expression) -> Bool) {
    for condition in exchange(&kept, with: []) {
      if !condition.isVolatile, isSafe(condition) { pushed[0].append(condition) } else { kept.append(condition) }
    }
  }
}
