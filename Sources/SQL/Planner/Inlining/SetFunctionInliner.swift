import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes

/// `inline_set_function`: replaces a set-returning function in FROM by its query, which conditions and joins can then enter.
///
///     FROM tenant_orders(1) WHERE id = 5   ─►   FROM (SELECT * FROM orders WHERE tenant_id = 1) WHERE id = 5
///
/// It is valid because a stable function reads at the statement's snapshot. The privileges and the policies of the body's tables
/// are those of the current role, also within a view. Compare `inline_set_returning_function` in PostgreSQL's `clauses.c`.
///
/// It must not apply to a volatile function, which sees the statement's writes, or to a strict one, which has no rows for a null.
struct SetFunctionInliner {
  let binder: Binder

  private static let argumentSizeMax = 100

  /// Returns the rows of a call, and the value of each field of its result. `depth` is that of the calling query.
  func body(of expression: Expression, depth: Int) throws -> (plan: Plan, values: [Expression])? {
    guard let bound = expression.routine, case let routine = bound.descriptor, routine.returnsSet,
      routine.volatility != .volatile, !routine.isStrict,
      expression.arguments.allSatisfy({ !$0.hasSubquery && $0.size <= Self.argumentSizeMax }),
      // The function of a policy may read the policy's own table.
      !binder.security.isInPolicy, let call = try InlinableCall(expression, by: .inlineSetFunction, binder)
    else { return nil }
    let fields = routine.result.isRow ? bound.fields : [Field("", routine.result)]
    guard let tried = try InlinableCall.attempt({ try call.trial.bind(.query(call.query)) }),
      tried.lockedTables.isEmpty, !tried.runsRowByRow, !tried.plan.isVolatile, tried.outputs.count == fields.count,
      zip(tried.outputs, fields).allSatisfy({ InlinableCall.convert(call.trial.reference($0), to: $1) != nil }),
      // A single column can also be the whole row.
      fields.count != 1 || !fields[0].type.isRow
    else { return nil }
    let (plan, columns) = try bind(call, depth: depth)
    binder.inlining.applied.formUnion(RuleSet(.inlineSetFunction))
    return (plan, zip(columns, fields).compactMap { InlinableCall.convert(binder.reference($0), to: $1) })
  }

  /// The arguments are substituted last, so that they cannot affect the levels of aggregates or the collations in the body.
  private func bind(_ call: InlinableCall, depth: Int) throws -> (plan: Plan, columns: [ColumnID]) {
    let view = exchange(&binder.view, with: nil)
    let resolver = exchange(&binder.variableResolver, with: call.trial.variableResolver)
    let variables = exchange(&binder.variables, with: [])
    let transitionTables = exchange(&binder.transitionTables, with: [])
    binder.inlining.routines.append(call.routine.oid)
    defer {
      binder.view = view
      binder.variableResolver = resolver
      binder.variables = variables
      binder.transitionTables = transitionTables
      binder.inlining.routines.removeLast()
    }
    binder.pinNames(of: call.routine)
    let (plan, columns) = try binder.materialize(binder.bind(call.query, in: Scope(level: Scope.Level(depth: depth))))
    var rewriter = ExpressionRewriter { [own = binder.variables] in call.substituting(in: $0, own) }
    return (try rewriter.rewrite(plan), columns)
  }
}
