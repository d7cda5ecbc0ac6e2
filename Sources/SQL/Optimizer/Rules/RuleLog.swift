import FSSQLPlanner

/// Says which rules may be used for one statement, and records those that were.
final class RuleLog {
  private let disabled: RuleSet
  private(set) var applied: RuleSet = []

  init(disabled: RuleSet) { self.disabled = disabled }

  func allows(_ rule: OptimizerRule) -> Bool { !disabled.contains(RuleSet(rule)) }

  /// Records a rewrite that is final. One of several alternatives marks its node instead (`Plan.marked`, `Access.rules`).
  func record(_ rule: OptimizerRule) { applied.formUnion(RuleSet(rule)) }

  /// Returns whether a rule is allowed, and if so records it. It is the last test before a rewrite.
  func use(_ rule: OptimizerRule) -> Bool {
    guard allows(rule) else { return false }
    record(rule)
    return true
  }

  /// Records the marks of a node of the final plan.
  func recordMarks(of node: Plan) {
    applied.formUnion(node.rules)
    if case .scan(let scan) = node.operation { applied.formUnion(scan.access.rules) }
  }
}
