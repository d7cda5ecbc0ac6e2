import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Places conditions so that none can observe a row which a policy or a security barrier view hides.
///
/// A leakproof condition has no effect and cannot fail, so it moves down as usual. Every other condition is evaluated after the whole
/// input of the barrier. If that input reads one table, such a condition can still choose the index: the scan computes its keys
/// once, and evaluates nothing for the rows that it finds.
///
///     filter [tenant = current_user, id = 7, f(secret)]      a filter evaluates its conditions in order
///       scan by (tenant, id)
struct SecurityBarrier {
  /// Returns the best plan for the rows of a scan that satisfy some conditions, in whichever order it evaluates them.
  let planScan: (Scan, [Expression]) throws -> Plan

  /// Returns an optimized plan with further conditions, which see only the rows that the plan returns.
  func appending(_ conditions: [Expression], to plan: Plan) throws -> Plan {
    guard !conditions.isEmpty, let (original, own, projections) = plan.tableScan else {
      return plan.filtered(by: conditions)
    }
    let renames: [[Projection]] = projections.reversed().map { $0.filter { $0.value.column != nil } }
    let projected = Set(projections.joined().map { $0.column })
    var ordered = own
    var above: [Expression] = []
    for condition in conditions {
      let moved: Expression? = renames.reduce(Optional(condition)) { $0?.inlining($1) }
      if let moved, moved.freeColumns.isDisjoint(with: projected) {
        ordered.append(moved)
      } else {
        above.append(condition)
      }
    }
    var scan = original
    scan.access = Access()
    scan.isIndexOnly = false
    let chosen: Scan = try planScan(scan, ordered).tableScan?.scan ?? original
    return projections.reduce(Plan(.scan(chosen)).filtered(by: ordered)) { $0.projecting($1) }.filtered(by: above)
  }
}

extension Expression {
  /// Whether evaluating the expression reveals nothing except by its result.
  ///
  /// Even a call without arguments is not leakproof: whether it is reached can depend on the row.
  var isLeakproof: Bool {
    let isSafe: Bool
    switch operation {
    case .constant, .column, .parameter, .and, .or, .not, .isNull, .isTruth, .coalesce: isSafe = true
    case .cast: isSafe = modifier < 0 && Cast.preservesValues(from: arguments[0].type, to: type)
    case .call(let function), .arrayComparison(let function, _):
      let comparesScalars = function.comparison != nil && !(arguments[0].type.element ?? arguments[0].type).isRow
      isSafe = function.definition == nil ? comparesScalars : routine?.declared.isLeakproof == true && !isVolatile
    default: isSafe = false
    }
    return isSafe && arguments.allSatisfy { $0.isLeakproof }
  }
}
