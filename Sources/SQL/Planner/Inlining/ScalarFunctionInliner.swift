import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes

/// `inline_scalar_function`: replaces the call of a function whose body is `SELECT expression` by that expression.
///
///     with_tax(price)   ─►   round(price * 1.19, 2)
///
/// It is valid because the body is bound as a call would bind it, and because no argument is volatile, so that it may be evaluated
/// any number of times. A strict function gets a test for nulls unless its body is strict too. Compare `inline_function` in
/// PostgreSQL's `clauses.c`.
///
/// It must not apply to `twice(random())` with the body `x + x`, or to a function with SECURITY DEFINER or SET.
struct ScalarFunctionInliner {
  private let binder: Binder
  /// The functions in the keys of the statement's indexes and partitions, which match only the calls. Never iterated.
  private var keyFunctions: Set<OID> = []

  private static let sizeMax = 500
  private static let repeatedSizeMax = 12

  static func rewrite(_ plan: Plan, _ binder: Binder) throws -> Plan {
    guard binder.inlining.attemptsLeft > 0 else { return plan }
    var rewriter = ExpressionRewriter(ScalarFunctionInliner(binder).inlineCalls)
    let result = try rewriter.rewrite(plan)
    // A modification also evaluates expressions that are not in its plan.
    if binder.volatileCalls.callsRoutine, binder.lockedTables.isEmpty, !result.callsVolatileFunction {
      binder.volatileCalls.callsRoutine = false
    }
    return result
  }

  private init(_ binder: Binder) {
    self.binder = binder
    let catalog = binder.resolver.catalog
    for table in binder.referencedTables.compactMap({ catalog.table($0) }) {
      for member in [table] + catalog.stored.tables(below: table) {
        for index in member.indexes { keyFunctions.formUnion(index.usedObjects) }
        for column in member.partitionKey?.columns ?? [] { keyFunctions.formUnion(column.expression?.objects ?? []) }
      }
    }
  }

  private func inlineCalls(in expression: Expression) throws -> Expression {
    try StackGuard.check()
    guard expression.contains(where: { $0.function?.definition != nil }) else { return expression }
    return try expression.replacing { node in
      guard let routine = node.routine?.declared else {
        // The executor takes the test of NULLIF, ANY and ALL apart, so it has to remain a call.
        let hasTest = node.operation == .nullIf || node.subquery != nil
        return hasTest && node.arguments.last?.routine != nil ? node : nil
      }
      let call = node.with(try node.arguments.map(inlineCalls))
      guard !routine.returnsSet, !routine.isLeakproof, !call.type.isRow, !keyFunctions.contains(routine.oid),
        isAuthorizedByStatement(routine), let inlinable = try InlinableCall(call, by: .inlineScalarFunction, binder)
      else { return call }
      return try body(of: inlinable) ?? call
    }
  }

  /// False for a call in a default or another stored expression, whose privilege is checked when it is evaluated.
  private func isAuthorizedByStatement(_ routine: RoutineDescriptor) -> Bool {
    let key = Securable(routine, in: binder.context.database).key
    return binder.requirements.contains { $0.privileges == .execute && $0.role == nil && $0.object.key == key }
  }

  private func body(of call: InlinableCall) throws -> Expression? {
    let routine = call.routine
    guard let (bound, requirements) = try InlinableCall.attempt({ try call.trial.bindSimple(call.query) }),
      var value = InlinableCall.convert(bound, to: Field("", routine.result)), value.size <= Self.sizeMax,
      !value.isVolatile, routine.volatility != .immutable || value.isImmutable,
      // A volatile function would give the functions that it calls a newer snapshot.
      routine.volatility == .stable || !call.trial.routineCalls.includeStable
    else { return nil }
    let variables = call.trial.variables
    var nullTests: [Expression] = []
    for (slot, argument) in call.arguments.enumerated() {
      let parameter = Expression.Operation.parameter(variables.firstIndex { $0.slot == slot } ?? -1)
      var uses = 0
      value.forEach { if $0.operation == parameter { uses += 1 } }
      if routine.isStrict, !(Self.isStrictThroughout(value) && uses > 0) {
        // IS NULL is also true for a row of nulls.
        guard !argument.type.isRow else { return nil }
        nullTests.append(Expression(.isNull(isNegated: false), [argument], type: .bool))
        uses += 1
      }
      guard uses <= 1 || Self.isCheap(argument) else { return nil }
    }
    value = call.substituting(in: value, variables)
    if !nullTests.isEmpty {
      value = Expression(.conditional, [.any(nullTests), Expression(.null, type: value.type), value], type: value.type)
    }
    guard value.height <= SQLLimits.heightMax / 2 else { return nil }
    try value.forEach(binder.count)
    binder.requirements += requirements
    binder.inlining.applied.formUnion(RuleSet(.inlineScalarFunction))
    binder.inlining.routines.append(routine.oid)
    defer { binder.inlining.routines.removeLast() }
    return try inlineCalls(in: value)
  }

  /// Whether each operation returns null if any of its operands is null.
  private static func isStrictThroughout(_ value: Expression) -> Bool {
    switch value.operation {
    case .constant, .parameter: true
    case .call(let function) where function.traits.contains(.acceptsNull): false
    case .call, .cast, .not, .field: value.arguments.allSatisfy(isStrictThroughout)
    default: false
    }
  }

  private static func isCheap(_ argument: Expression) -> Bool {
    argument.size <= repeatedSizeMax
      && !argument.contains { $0.subquery != nil || $0.appliedFunction?.definition != nil }
  }
}

extension Plan {
  fileprivate var callsVolatileFunction: Bool {
    var isFound = false
    forEachNested { node in
      if node.expressions.contains(where: { $0.isVolatile }) { isFound = true }
      switch node.operation {
      case .aggregate(_, let calls), .window(_, let calls):
        if calls.contains(where: { $0.function.definition != nil }) { isFound = true }
      default: break
      }
    }
    return isFound
  }
}
