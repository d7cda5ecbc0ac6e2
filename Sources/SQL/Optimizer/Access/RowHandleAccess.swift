import FSSQLPlanner
import FSSQLTypes

/// Finds rows by `ctid`, which the session maps to their stored keys (Docs/Decisions/0229).
///
///     ctid = $1      ctid = ANY ($1)      ctid = $1 OR ctid = $2
///
/// The filter above the scan still compares each row's `ctid`, because a row that has changed has another one.
struct RowHandleAccess {
  private let scan: Scan
  private let functions: SystemColumnFunctions
  private let estimator: Estimator

  init(_ scan: Scan, _ planner: any InputPlanner) {
    self.scan = scan
    functions = planner.environment.context.systemColumns
    estimator = planner.estimator
  }

  /// Returns the scan without a filter, or nil if no condition names its rows.
  func plan(for conditions: [Expression]) -> Plan? {
    for condition in conditions {
      guard let handles = handles(in: condition) else { continue }
      let isList = handles.type.element != nil
      let function = isList ? functions.storedKeys : functions.storedKey
      var chosen = scan
      chosen.access.storedKey = Expression(.call(function), [handles], type: function.result)
      chosen.access.isPoint = true
      chosen.access.conditions = [condition]
      let rows = isList ? estimator.length(of: handles) : 1
      var plan = Plan(.scan(chosen))
      plan.estimatedRows = rows
      plan.cost = PlanCost(startup: 0, total: rows * Cost.pointRead)
      return plan
    }
    return nil
  }

  /// Returns a `tid`, or an array of them.
  private func handles(in condition: Expression) -> Expression? {
    let operands = condition.arguments
    switch condition.operation {
    case .call(let function) where function.comparison == .equal:
      return value(operands[1], comparedWith: operands[0]) ?? value(operands[0], comparedWith: operands[1])
    case .arrayComparison(let function, isAll: false) where function.comparison == .equal:
      return value(operands[1], comparedWith: operands[0])
    case .or:
      let values = operands.compactMap { $0.function == nil ? nil : handles(in: $0) }
      return values.count == operands.count ? Expression(.array, values, type: .tidArray) : nil
    default: return nil
    }
  }

  private func value(_ value: Expression, comparedWith target: Expression) -> Expression? {
    guard target.function === functions.ctid, target.arguments[0].column == scan.keyColumn, scan.isFixed(value) else {
      return nil
    }
    return value
  }
}
