import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Places the reader's conditions so that they reveal nothing about a row which a policy or a security barrier view hides
/// (Docs/Decisions/0263). No other rule moves a condition through a barrier.
///
/// The *guard* is the input of the barrier. A condition can reveal a hidden row by its own error or effect. It can also do so by
/// deciding whether the row reaches a guard that fails. A scan's filter evaluates its conditions in order, which prevents the first
/// kind. But every condition in that filter may also *narrow* the scan: it may choose an index, prune partitions, or run in the
/// shards. So the guard decides which conditions may be in that filter:
///
///     guard                                        conditions that may narrow the scan
///     cannot fail:     owner = current_user        all
///     fails only in values that no row affects:    all. Those values are pinned: they are computed once, before the first row
///                      tenant = current_setting('app.tenant')::int
///     anything else:   is_mine(tenant)             the leakproof ones, as in PostgreSQL
///
///     filter [secret LIKE 'a%']                    a second filter never narrows the scan
///       filter [is_mine(tenant), id = 7]
///         scan by id
struct SecurityBarrier {
  let planner: any InputPlanner

  /// Returns the plan for those rows of a barrier's input that satisfy the conditions.
  func plan(_ input: Plan, _ conditions: [Expression], _ goal: PlanGoal) throws -> Plan {
    let isGuardHarmless = conditions.isEmpty || input.isHarmless
    func passes(_ condition: Expression) -> Bool { isGuardHarmless ? condition.isHarmless : condition.passesAnyBarrier }
    let visible = try planner.plan(input, conditions.filter(passes), goal)
    return try appending(conditions.filter { !passes($0) }.cheapestFirst, to: visible, goal)
  }

  /// Returns whether a condition on the rows of a scan may narrow that scan. `guards` are the conditions that precede it.
  static func mayNarrow(_ scan: Scan, by condition: Expression, after guards: [Expression]) -> Bool {
    condition.isLeakproof(for: ColumnSet(scan.columns)) || valuesToPin(in: guards, of: scan) != nil
  }

  /// Returns an optimized plan with further conditions, which see only the rows that the plan returns.
  private func appending(_ conditions: [Expression], to plan: Plan, _ goal: PlanGoal) throws -> Plan {
    guard !conditions.isEmpty, let (original, guards, projections) = plan.tableScan else {
      return plan.filtered(by: conditions)
    }
    let renames: [[Projection]] = projections.reversed().map { $0.filter { $0.value.column != nil } }
    let projected = ColumnSet(projections.joined().map { $0.column })
    let rowColumns = ColumnSet(original.columns)
    let values = Self.valuesToPin(in: guards, of: original)
    var narrowing: [Expression] = []
    var above: [Expression] = []
    for condition in conditions {
      let moved: Expression? = renames.reduce(Optional(condition)) { $0?.inlining($1) }
      if let moved, moved.freeColumns.isDisjoint(with: projected), values != nil || moved.isLeakproof(for: rowColumns) {
        narrowing.append(moved)
      } else {
        above.append(condition)
      }
    }
    guard !narrowing.isEmpty else { return plan.filtered(by: above) }
    var scan = original
    scan.access = Access()
    scan.isIndexOnly = false
    if let values, !narrowing.allSatisfy({ $0.isLeakproof(for: rowColumns) }) { scan.pinnedValues = values.map(pin) }
    let scanGoal = projections.reversed().reduce(goal) { $0.below($1) }
    let chosen: Scan = try planner.plan(Plan(.scan(scan)), guards + narrowing, scanGoal).tableScan?.scan ?? original
    let filtered = Plan(.scan(chosen)).filtered(by: guards + narrowing)
    return projections.reduce(filtered) { $0.projecting($1) }.filtered(by: above)
  }

  private func pin(_ value: Expression) -> Projection {
    guard let column = planner.columns.add(like: value).column else { preconditionFailure("a new column is a column") }
    return Projection(column: column, value: value)
  }

  /// Returns the values without which the guards are harmless, or nil if a row can make a guard fail.
  ///
  /// Only a whole condition or an operand of its comparison is pinned. A value within OR or CASE may not be meant to be computed.
  private static func valuesToPin(in guards: [Expression], of scan: Scan) -> [Expression]? {
    let rowColumns = ColumnSet(scan.columns + scan.outputColumns + scan.hiddenColumns.all)
    var values: [Expression] = []
    for condition in guards {
      let isComparison = condition.appliedFunction?.comparison != nil && condition.isHarmlessOperation
      for part in isComparison ? condition.arguments : [condition] where !part.isHarmless {
        guard part.isFixed(for: rowColumns) else { return nil }
        values.append(part)
      }
    }
    return values
  }
}

extension Expression {
  /// Whether a condition may be evaluated before any guard, and in any order with it.
  var passesAnyBarrier: Bool { isHarmless && isLeakproof(for: freeColumns) }

  /// Whether the expression cannot fail and has no effect.
  ///
  /// Even a call without arguments is not harmless: whether it is reached can depend on the row.
  var isHarmless: Bool {
    if case .keyword = operation { return true }
    return isHarmlessOperation && arguments.allSatisfy { $0.isHarmless }
  }

  /// Like `isHarmless`, for this node without its arguments.
  fileprivate var isHarmlessOperation: Bool {
    switch operation {
    case .constant, .column, .parameter, .and, .or, .not, .isNull, .isTruth, .coalesce: return true
    case .cast:
      let source = arguments[0].type
      let isTotal = type == .text && (source.isWholeNumber || source == .uuid)
      return modifier < 0 && (isTotal || Cast.preservesValues(from: source, to: type))
    case .call(let function), .arrayComparison(let function, _):
      guard function.definition == nil else { return isDeclaredLeakproof }
      guard function.comparison != nil else { return collationConversion == .key || function.name == "now" }
      return !(arguments[0].type.element ?? arguments[0].type).isRow
    // A scalar subquery fails if it has two rows.
    case .subquery(let subquery): return [.exists, .any, .all].contains(subquery.kind) && subquery.plan.isHarmless
    default: return false
    }
  }

  /// Whether PostgreSQL lets a condition precede a policy, because it passes the columns of the row only to leakproof functions
  /// (`contain_leaked_vars` in src/backend/optimizer/util/clauses.c). Its other parts may fail.
  fileprivate func isLeakproof(for rowColumns: ColumnSet) -> Bool {
    guard !isFixed(for: rowColumns) else { return true }
    let isSafe: Bool
    switch operation {
    case .column, .and, .or, .not, .isNull, .isTruth, .coalesce, .array: isSafe = true
    case .cast: isSafe = modifier < 0 && Cast.preservesValues(from: arguments[0].type, to: type)
    case .isDistinct: isSafe = arguments[0].type.hasLeakproofComparisons
    case .call(let function), .arrayComparison(let function, _):
      let isListed = function.comparison != nil || collationConversion == .key || function.name == "^@"
      isSafe = function.definition == nil ? isListed && arguments[0].type.hasLeakproofComparisons : isDeclaredLeakproof
    default: isSafe = false
    }
    return isSafe && arguments.allSatisfy { $0.isLeakproof(for: rowColumns) }
  }

  private var isDeclaredLeakproof: Bool { routine?.declared.isLeakproof == true && !isVolatile }

  fileprivate func isFixed(for rowColumns: ColumnSet) -> Bool {
    !isVolatile && freeColumns.isDisjoint(with: rowColumns)
  }
}

extension Plan {
  /// Whether the plan cannot fail and has no effect, whichever rows its tables have.
  fileprivate var isHarmless: Bool {
    switch operation {
    case .aggregate(_, let calls)
    where !calls.allSatisfy({ $0.function.name == "count" && $0.function.definition == nil }):
      false
    case .values, .scan, .filter, .barrier, .project, .join, .hashedRows, .aggregate, .sort, .distinct, .setOperation:
      expressions.allSatisfy { $0.isHarmless } && inputs.allSatisfy { $0.isHarmless }
    case .catalogScan, .functions, .projectSet, .window, .limit, .recursion, .workTable, .commonTable, .lock, .modify:
      false
    }
  }
}

extension SQLType {
  /// Whether the comparison operators of the type have `proleakproof` in PostgreSQL 15. Those of `numeric`, `jsonb`, enums, arrays,
  /// ranges and the types of extensions do not.
  fileprivate var hasLeakproofComparisons: Bool {
    switch base {
    case .bool, .int2, .int4, .int8, .float4, .float8, .money, .text, .varchar, .bpchar, .name, .bytea, .uuid, .date,
      .time, .timetz, .timestamp, .timestamptz, .interval, .inet, .cidr, .macaddr, .bit, .varbit:
      true
    default: base.isOID
    }
  }
}
