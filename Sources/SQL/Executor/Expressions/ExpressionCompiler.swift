import FSSQLFunctions
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Compiles the expressions of one operator for the vectors of its input.
///
/// Temporary vectors are assigned like the slots of a stack: a node's operands use the slots above the node's own. Their number
/// therefore depends on the depth of an expression, not on its size. All expressions of one compiler start at the same slot, so only
/// one of them can be evaluated at a time.
final class ExpressionCompiler {
  let context: ExecutionContext
  private let input: VectorSet
  /// Compiles subqueries. Nil outside a plan, where expressions have none.
  let plans: PlanCompiler?
  private lazy var constants = Vector()
  private var temporaries: [Vector] = []

  /// Estimates of the memory of a compiled expression, and of the node within it, in bytes.
  private static let expressionBytes = 64
  private static let nodeBytes = 320

  init(for input: VectorSet, _ context: ExecutionContext, plans: PlanCompiler? = nil) {
    self.input = input
    self.context = context
    self.plans = plans
  }

  /// Returns the vector of the input that has the values of a column, by its position. Returns nil for an outer column.
  func position(of column: ColumnID) -> Int? { input.position(of: column) }

  func compile(column: ColumnID) -> CompiledExpression {
    if let vector = input[column] { return CompiledExpression(column: vector) }
    return CompiledExpression(valueAt: 0, in: context.outerValue(of: column).vector)
  }

  func compile(_ expression: Expression) throws -> CompiledExpression { try compile(expression, slot: 0) }

  private func compile(_ expression: Expression, slot: Int) throws -> CompiledExpression {
    try StackGuard.check()
    try context.environment.checkInterruptOccasionally()
    context.compiledBytes += Self.expressionBytes
    switch expression.operation {
    case .constant(let constant): return compile(constant: constant.value)
    case .parameter(let number): return CompiledExpression(valueAt: number, in: context.parameters)
    case .column(let column): return compile(column: column)
    case .keyword, .rowComparison: return try compile(expression.arguments[0], slot: slot)
    case .cast
    where expression.modifier < 0 && Cast.preservesValues(from: expression.arguments[0].type, to: expression.type):
      return try compile(expression.arguments[0], slot: slot)
    case .subquery(let subquery):
      let isUniform = subquery.outerColumns.isEmpty && expression.arguments.isEmpty
      return compiled(try node(for: subquery, in: expression, slot: slot), isUniform: isUniform, slot: slot)
    default:
      let node =
        try expression.operation == .nullIf
        ? nullIfNode(for: expression, slot: slot) : node(for: expression, slot: slot)
      let isUniform =
        node.operands.allSatisfy { $0.isUniform }
        && (!expression.dependsOnSession || context.sharesStableResults && !expression.isVolatile)
      guard isUniform, context.sharesStableResults, expression.routine != nil, expression.freeColumns.isEmpty else {
        return compiled(node, isUniform: isUniform, slot: slot)
      }
      return compiled(CachedCallNode(node, context), isUniform: true, slot: slot)
    }
  }

  private func compile(constant: Datum) -> CompiledExpression {
    if !constant.isScalar, case let bytes = constant.byteCount, bytes > context.constantBytesMax {
      context.constantBytesMax = bytes
      context.environment.noteValue(bytes: bytes)
    }
    constants.append(constant)
    return CompiledExpression(valueAt: constants.count - 1, in: constants)
  }

  private func compiled(_ node: ExpressionNode, isUniform: Bool, slot: Int) -> CompiledExpression {
    context.compiledBytes += Self.nodeBytes
    while temporaries.count <= slot { temporaries.append(Vector()) }
    return CompiledExpression(node, isUniform: isUniform, temporary: temporaries[slot])
  }

  private func operands(_ arguments: [Expression], above slot: Int) throws -> [CompiledExpression] {
    var next = slot + 1
    return try arguments.map { argument in
      let operand = try compile(argument, slot: next)
      if operand.isComputed { next += 1 }
      return operand
    }
  }

  @inline(never) private func node(for expression: Expression, slot: Int) throws -> ExpressionNode {
    if let access = DocumentAccess(expression) {
      return DocumentNode(access, try operands([access.document] + access.operands, above: slot), context)
    }
    let arguments = expression.arguments
    let operands = try operands(arguments, above: slot)
    switch expression.operation {
    case .call(let function):
      if let comparison = function.comparison { return ComparisonNode(comparison, operands, context) }
      if case .query(let query, let input)? = function.construct {
        let site = CallSite(function, arguments: arguments, result: expression.type)
        return JSONQueryNode(query, input, site, operands, context)
      }
      return CallNode(function, expression, operands, context)
    case .cast(let isExplicit): return CastNode(expression, isExplicit: isExplicit, operands, context)
    case .and: return LogicNode(decisive: false, operands, context)
    case .or: return LogicNode(decisive: true, operands, context)
    case .conditional, .simpleCase: return CaseNode(type: expression.type, operands, context)
    case .coalesce: return CoalesceNode(type: expression.type, operands, context)
    case .not: return TestNode(.not, operands, context)
    case .isNull(let isNegated): return TestNode(.isNull(isNegated: isNegated), operands, context)
    case .isTruth(let wanted, let isNegated): return TestNode(.isTruth(wanted, isNegated: isNegated), operands, context)
    case .isDistinct: return TestNode(.isDistinct, operands, context)
    case .arrayComparison(let function, let isAll):
      let types = [arguments[0].type, arguments[1].type.element ?? .text]
      return ArrayComparisonNode(ListComparison(function, isAll: isAll, types: types), operands, context)
    case .extremum, .array, .row, .wholeRow, .field, .element, .slice, .replacePart, .domainCheck:
      return CompositeNode(expression, operands, context)
    case .constant, .parameter, .column, .keyword, .rowComparison, .subquery, .nullIf:
      preconditionFailure("the caller compiles these operations")
    }
  }

  /// The comparison of NULLIF repeats the value, which must be evaluated only once if it is volatile.
  @inline(never) private func nullIfNode(for expression: Expression, slot: Int) throws -> ExpressionNode {
    let value = expression.arguments[0]
    let test = expression.arguments[1]
    if test.function?.comparison != nil, Cast.preservesValues(from: value.type, to: test.arguments[0].type) {
      return TestNode(.nullIfEqual, try operands([value, test.arguments[1]], above: slot), context)
    }
    guard test.function != nil, value.isVolatile else {
      return TestNode(.nullIfTrue, try operands([value, test], above: slot), context)
    }
    let pair = VectorSet([0, 1])
    let converted = test.arguments[0].replacing { $0 == value ? Expression(.column(0), type: value.type) : nil }
    let pairTest = test.with([converted, Expression(.column(1), type: test.arguments[1].type)])
    return NullIfNode(
      try operands([value, test.arguments[1]], above: slot),
      test: try ExpressionCompiler(for: pair, context).compile(pairTest), over: pair, context)
  }

  @inline(never) private func node(for subquery: Subquery, in expression: Expression, slot: Int) throws
    -> ExpressionNode
  {
    guard let plans else { preconditionFailure("only the expressions of a plan have subqueries") }
    let query = try plans.compile(subquery)
    guard let test = expression.arguments.first else {
      return SubqueryNode(
        try SubqueryCall(query, from: input, plans), itemType: subquery.itemType, context)
    }
    let rows = VectorSet(subquery.columns)
    let inner = ExpressionCompiler(for: rows, context, plans: plans)
    // In the usual comparison, only the right operand uses the subquery.
    if let function = test.function, test.arguments.count == 2,
      test.arguments[0].freeColumns.isDisjoint(with: subquery.columns)
    {
      return SubqueryComparisonNode(
        try SubqueryCall(query, from: input, plans),
        ListComparison(function, isAll: subquery.kind == .all, types: test.arguments.map { $0.type }),
        left: try compile(test.arguments[0], slot: slot + 1), right: try inner.compile(test.arguments[1]), over: rows,
        context)
    }
    if let node = try RowMembershipNode(query, test: test, from: input, plans) { return node }
    let testColumns = test.freeColumns.subtracting(subquery.columns).sorted()
    return RowSubqueryNode(
      try SubqueryCall(query, from: input, alsoBinding: testColumns, plans), test: try inner.compile(test), over: rows,
      context)
  }
}
