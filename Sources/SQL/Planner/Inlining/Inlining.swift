import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// The state of the rules that the binder applies, because they have to resolve names (Docs/Decisions/0178).
package struct Inlining {
  /// Nested definitions can grow exponentially, so their number is limited.
  var attemptsLeft = 0
  /// The functions whose bodies are being inlined, from the outside in.
  var routines: [OID] = []
  var applied: RuleSet = []

  private static let attemptsMax = 128

  /// Allows inlining. The plan must be meant to run, because a stored definition has to keep its calls.
  package mutating func enable() { attemptsLeft = Self.attemptsMax }
}

/// The call of a function whose body is one query, and which runs with the rights and the settings of its caller.
///
/// The statement still counts as calling the function. It therefore needs the privilege EXECUTE, and checks its catalog.
struct InlinableCall {
  let routine: RoutineDescriptor
  let query: Syntax.Query
  /// With exactly the types of the parameters.
  let arguments: [Expression]
  /// A separate binder for the body, which leaves no trace in the statement.
  let trial: Binder

  private static let sourceBytesMax = 16 << 10

  init?(_ call: Expression, by rule: OptimizerRule, _ binder: Binder) throws {
    guard let routine = call.routine?.descriptor, routine.language == .sql, routine.kind == .function,
      !routine.isSecurityDefiner, routine.settings.isEmpty, routine.result != .void, !routine.result.isDomain,
      routine.source.utf8.count <= Self.sourceBytesMax, !binder.inlining.routines.contains(routine.oid),
      call.arguments.elementsEqual(routine.inputTypes, by: { $0.type.oid == $1.oid || Self.canRelabel($0, as: $1) }),
      call.function?.patternPin?.isForeign != true, !call.arguments.contains(where: { $0.isVolatile }),
      binder.mayInline(by: rule)
    else { return nil }
    binder.context.charge(work: Parser.work(bytes: routine.source.utf8.count))
    guard let query = try Self.attempt({ try Parser.query(text: routine.source) }) else { return nil }
    self.routine = routine
    self.query = query
    arguments = zip(call.arguments, routine.inputTypes).map { Self.convert($0, to: Field("", $1)) ?? $0 }
    trial = Binder(binder.context, names: binder.resolver)
    trial.variableResolver = RoutineParameters(routine)
    trial.pinNames(of: routine)
  }

  private static func canRelabel(_ value: Expression, as type: SQLType) -> Bool {
    !type.hasDomains && !type.isRow && Cast.preservesValues(from: value.type, to: type)
  }

  /// Returns nil if the function's body has an error. The call then remains, and raises that error if it is evaluated.
  static func attempt<Result>(_ step: () throws -> Result?) throws -> Result? {
    do { return try step() } catch let error as SQLError
      where error.severity == .error && ["0A", "22", "3D", "3F", "42", "54", "55"].contains(error.state.code.prefix(2))
    {
      return nil
    }
  }

  /// Applies the assignment cast that a call applies to its result. Returns nil if a plain cast is not enough.
  static func convert(_ value: Expression, to field: Field) -> Expression? {
    if value.type.oid == field.type.oid, field.modifier < 0 || field.modifier == value.modifier { return value }
    guard !field.type.hasDomains, !field.type.isRow, !value.type.isRow,
      Cast.isAllowed(from: value.type, to: field.type, in: .assignment)
    else { return nil }
    return Expression(.cast(isExplicit: false), [value], type: field.type, modifier: field.modifier)
  }

  /// Replaces the parameters in an expression of the body. `variables` are those that binding the body has found.
  func substituting(in expression: Expression, _ variables: [Variable]) -> Expression {
    expression.replacing { node in
      guard case .parameter(let number) = node.operation else { return nil }
      return arguments[variables[number].slot]
    }
  }
}

/// Replaces the expressions of a bound plan, including those of its subqueries and common tables.
struct ExpressionRewriter {
  private let update: (Expression) throws -> Expression
  /// Never iterated.
  private var visited: Set<ObjectIdentifier> = []

  init(_ update: @escaping (Expression) throws -> Expression) { self.update = update }

  mutating func rewrite(_ original: Plan) throws -> Plan {
    try StackGuard.check()
    var plan = original
    if case .commonTable(let table, _) = plan.operation, visited.insert(ObjectIdentifier(table)).inserted {
      table.plan = try rewrite(table.plan)
      table.outerColumns = table.plan.freeColumns.sorted()
    }
    for position in plan.inputs.indices { plan.inputs[position] = try rewrite(plan.inputs[position]) }
    try plan.updateExpressions { expression in
      try expression.forEach { node in
        guard let subquery = node.subquery, visited.insert(ObjectIdentifier(subquery)).inserted else { return }
        subquery.plan = try rewrite(subquery.plan)
        subquery.outerColumns = subquery.plan.freeColumns.sorted()
        // The expressions that share one run for each row rely on its results not being cached.
        subquery.isVolatile = subquery.plan.isVolatile || subquery.usesPerRow > 1
      }
      return try update(expression)
    }
    return plan
  }
}
