import FSSQLFunctions
import FSSQLTypes

/// Aggregates the input of grouping sets by all their keys, so that only these groups are repeated for each set (Gray and others,
/// "Data cube", 1997, section 5).
///
///     avg(x) GROUP BY CUBE (a, b)   ─►   count(x) and sum(x) GROUP BY a, b, which each set combines
struct FinestGrouping {
  let plan: Plan
  /// The aggregates over `plan` that replace the original ones.
  private(set) var calls: [AggregateCall] = []

  /// Returns nil unless all aggregates can be combined exactly.
  init?(of input: Plan, by keys: [ColumnID], _ original: [AggregateCall], depth: Int, _ binder: Binder) {
    guard !keys.isEmpty, original.allSatisfy(Self.isCombinable) else { return nil }
    var partials: [AggregateCall] = []
    func partial(_ call: AggregateCall, _ function: Function, _ type: SQLType) -> Expression {
      var partial = call
      partial.column = binder.newColumn(function.name, type: type, depth: depth)
      partial.function = function
      partial.type = type
      partials.append(partial)
      return binder.reference(partial.column)
    }
    let table = FunctionTable.standard
    for call in original {
      var combined = call
      combined.filter = nil
      combined.function = Function.combining(call.function) ?? call.function
      switch call.function.name {
      case "count":
        combined.arguments = Array(repeating: partial(call, call.function, call.type), count: 2)
      case "sum", "avg":
        guard let count = table.named("count").first(where: { $0.parameters.count == 1 }),
          let sum = table.named("sum").first(where: { $0.parameters == call.function.parameters })
        else { return nil }
        combined.arguments = [partial(call, count, count.result), partial(call, sum, sum.result)]
      default: combined.arguments = [partial(call, call.function, call.type)]
      }
      calls.append(combined)
    }
    plan = Plan(.aggregate(keys: keys, partials), input)
  }

  private static func isCombinable(_ call: AggregateCall) -> Bool {
    let inputs = call.arguments + (call.filter.map { [$0] } ?? [])
    guard call.function.definition == nil, !call.isDistinct, call.order.isEmpty,
      !inputs.contains(where: { $0.isVolatile || $0.hasSubquery })
    else { return false }
    switch call.function.name {
    case "count": return true
    case "sum", "avg": return call.type.isInteger || call.type == .numeric
    case "min", "max": return call.type.isNumber || call.type.category == .dateTime
    default: return false
    }
  }
}
