import FSSQLFunctions
import FSSQLTypes

/// A typed expression whose names are resolved and whose casts are explicit.
///
/// An expression is a value. Its copies share one node until one of them changes, because planning copies expressions far more often
/// than it creates them.
@usableFromInline package struct Expression: Equatable {
  @usableFromInline package struct Constant: Equatable {
    package let value: Datum

    @usableFromInline package static func == (a: Constant, b: Constant) -> Bool { a.value.isIdentical(to: b.value) }
  }

  /// Leads from a value to a part of it.
  @usableFromInline package enum Step: Equatable {
    case field(position: Int)
    /// An element of an array, or a member of a `jsonb` document.
    case element(operands: Int)
    case slice(operands: Int)
  }

  @usableFromInline package enum Operation: Equatable {
    case constant(Constant)
    case column(ColumnID)
    /// Counted from 0.
    case parameter(Int)
    case call(Function)
    /// Converts the argument to the expression's type and modifier.
    case cast(isExplicit: Bool)
    case and, or, not
    case isNull(isNegated: Bool)
    case isTruth(Bool?, isNegated: Bool)
    case isDistinct
    /// The arguments are the value, and the condition on which it becomes null.
    case nullIf
    /// The arguments are pairs of a condition and a result, and finally the default.
    case conditional
    /// A CASE whose operand must be evaluated only once. The arguments are the operand, pairs of a value of the same type and a
    /// result, and finally the default.
    case simpleCase
    case coalesce
    case extremum(isGreatest: Bool)
    case array
    case row
    /// The row of an item in FROM. The first argument is null if an outer join has found no row, and the others are the fields.
    case wholeRow
    case field(Int)
    /// The arguments are an array and its subscripts, or two bounds for each dimension. An omitted bound is a limit of `Int32`.
    case element, slice
    /// The arguments are a value, the new value of a part of it, and the subscripts of all steps that lead to that part.
    case replacePart([Step])
    /// Gives the argument the expression's type, after checking the domains in that (`FunctionContext.conform`).
    case domainCheck
    /// Compares the first argument with the elements of the second.
    case arrayComparison(Function, isAll: Bool)
    /// For ANY and ALL, the argument is the comparison, which refers to the subquery's columns.
    case subquery(Subquery)
    /// The argument, which is written as this keyword.
    case keyword(String)
    /// The first argument, which compares two rows. The others are the fields, kept so that constant folding raises their errors.
    case rowComparison
  }

  /// A node is changed only while it has one reference.
  @usableFromInline final class Node {
    @usableFromInline let operation: Operation
    @usableFromInline let arguments: [Expression]
    @usableFromInline let type: SQLType
    let size: Int
    let height: Int32
    var modifier: Int32
    var collation: Collation?
    var fields: [Field] = []
    var location = -1
    var access: ColumnTracker.Tag?
    var literals: LiteralTracker?

    init(_ operation: Operation, _ arguments: [Expression], type: SQLType, modifier: Int32) {
      self.operation = operation
      self.arguments = arguments
      self.type = type
      self.modifier = modifier
      size = min(arguments.reduce(1) { $0 + $1.size }, 1 << 40)
      let subqueryHeight: Int32 = if case .subquery(let subquery) = operation { subquery.height } else { 0 }
      height = 1 + arguments.reduce(subqueryHeight) { max($0, $1.height) }
    }
  }

  @usableFromInline var node: Node

  /// The approximate memory of one node and of the reference to it, in bytes.
  static var nodeBytes: Int { 144 }

  @inlinable package var operation: Operation { node.operation }
  @inlinable package var arguments: [Expression] { node.arguments }
  @inlinable package var type: SQLType { node.type }
  /// The number of nodes, counting shared ones repeatedly.
  package var size: Int { node.size }
  /// The number of levels, including those of subqueries. It bounds the depth of every recursion over the expression.
  var height: Int32 { node.height }
  package var modifier: Int32 {
    get { node.modifier }
    set { if newValue != node.modifier { ownNode().modifier = newValue } }
  }
  /// The collation of a COLLATE clause. The binder applies it by choosing variants of functions, so it is ignored when
  /// expressions are compared, planned and evaluated.
  package var collation: Collation? {
    get { node.collation }
    set { ownNode().collation = newValue }
  }
  /// The fields of a record, if they are known.
  package var fields: [Field] {
    get { node.fields }
    set { ownNode().fields = newValue }
  }
  var location: Int {
    get { node.location }
    set { if newValue != node.location { ownNode().location = newValue } }
  }
  /// Set for a column that a table or a view offers to a query.
  var access: ColumnTracker.Tag? {
    get { node.access }
    set { ownNode().access = newValue }
  }
  /// Set for a parameter that stands for a literal.
  package var literals: LiteralTracker? {
    get { node.literals }
    set { ownNode().literals = newValue }
  }

  package init(_ operation: Operation, _ arguments: [Expression] = [], type: SQLType, modifier: Int32 = -1) {
    node = Node(operation, arguments, type: type, modifier: modifier)
  }

  /// Returns the node, after copying it if other expressions share it.
  private mutating func ownNode() -> Node {
    if !isKnownUniquelyReferenced(&node) {
      let copy = with(arguments).node
      copy.access = access
      node = copy
    }
    return node
  }

  package init(_ value: Datum, type: SQLType, modifier: Int32 = -1) {
    self.init(.constant(Constant(value: value)), type: type, modifier: modifier)
  }

  /// While a statement is planned, literals are compared by their values, and their tracker records the outcome.
  @usableFromInline package static func == (a: Expression, b: Expression) -> Bool {
    guard a.size == b.size, a.type == b.type, a.modifier == b.modifier else { return false }
    if let areIdentical = (a.literals ?? b.literals)?.haveIdenticalValues(a, b) { return areIdentical }
    return (a.operation == b.operation || a.isPlainCast && b.isPlainCast) && a.arguments == b.arguments
  }

  /// Without a modifier, an explicit cast does the same as an implicit one. The catalog stores every cast as an explicit one.
  private var isPlainCast: Bool { if case .cast = operation { modifier < 0 } else { false } }

  package static func all(_ conditions: [Expression]) -> Expression {
    conditions.count == 1
      ? conditions[0]
      : conditions.isEmpty ? Expression(.bool(true), type: .bool) : Expression(.and, conditions, type: .bool)
  }

  package static func any(_ conditions: [Expression]) -> Expression {
    conditions.count == 1 ? conditions[0] : Expression(.or, conditions, type: .bool)
  }

  // Swift 6.3's optimizer crashes in some of the functions into which it inlines these.
  @inline(never) package var constant: Datum? {
    if case .constant(let constant) = operation { constant.value } else { nil }
  }
  @inline(never) package var column: ColumnID? { if case .column(let id) = operation { id } else { nil } }
  @inline(never) package var function: Function? { if case .call(let function) = operation { function } else { nil } }
  /// The function of a call, or the operator of ANY or ALL.
  @inline(never) package var appliedFunction: Function? {
    switch operation {
    case .call(let function), .arrayComparison(let function, _): function
    default: nil
    }
  }
  @inline(never) package var subquery: Subquery? {
    if case .subquery(let subquery) = operation { subquery } else { nil }
  }

  /// The fields of a composite value, or those of an anonymous record if they are known.
  package var recordFields: [Field] { type.fields ?? fields }
  /// For an array constructor: whether its arguments are arrays, to which it adds a dimension.
  package var stacksArrays: Bool { arguments.first?.type == type }

  /// The column whose values this expression returns unchanged.
  package var underlyingColumn: ColumnID? { withoutCasts.column }

  /// The conditions that must all hold.
  package var conjuncts: [Expression] {
    operation == .and ? arguments.flatMap(\.conjuncts) : constant?.isTrue == true ? [] : [self]
  }

  package func with(_ arguments: [Expression]) -> Expression {
    let copy = Expression(operation, arguments, type: type, modifier: modifier)
    copy.node.fields = fields
    copy.node.location = location
    copy.node.collation = collation
    copy.node.literals = literals
    return copy
  }

  /// Visits this node and all below it, but not the plans of subqueries.
  package func forEach(_ visit: (Expression) throws -> Void) rethrows {
    try visit(self)
    for position in arguments.indices { try arguments[position].forEach(visit) }
  }

  package func contains(where matches: (Expression) -> Bool) -> Bool {
    matches(self) || arguments.indices.contains { arguments[$0].contains(where: matches) }
  }

  /// Replaces the topmost nodes for which `replacement` returns an expression.
  package func replacing(_ replacement: (Expression) throws -> Expression?) rethrows -> Expression {
    try replacement(self) ?? (arguments.isEmpty ? self : with(arguments.map { try $0.replacing(replacement) }))
  }

  /// Replaces the columns that `projections` compute by their values. Returns nil if the result is too large: a chain of
  /// projections can double its size at each step.
  package func inlining(_ projections: [Projection]) -> Expression? {
    let result = replacing { node in projections.first { $0.column == node.column }?.value }
    return result.size <= Self.inlinedSizeMax ? result : nil
  }

  private static let inlinedSizeMax = 1_000

  /// The columns that must be available to evaluate the expression.
  package var freeColumns: ColumnSet {
    if case .column(let id) = operation {
      var only = ColumnSet()
      only.insert(id)
      return only
    }
    var used = ColumnSet()
    var bound = ColumnSet()
    forEach { node in
      if let id = node.column { used.insert(id) }
      guard let subquery = node.subquery else { return }
      used.formUnion(subquery.outerColumns)
      bound.formUnion(subquery.columns)
    }
    return used.subtracting(bound)
  }

  package var isVolatile: Bool {
    contains { $0.appliedFunction?.traits.contains(.volatile) == true || $0.subquery?.isVolatile == true }
  }
  /// Whether the result depends only on the values of the columns.
  package var isImmutable: Bool { !contains { $0.subquery != nil || $0.dependsOnSession } }

  /// Whether the expression can be part of an index or a partition key. The text of `money` or of an array is stable in
  /// PostgreSQL. Explicit casts of these remain allowed, because release 1.1 has stored keys with them.
  package var isAllowedInKey: Bool {
    isImmutable
      && !contains { (node: Expression) -> Bool in
        guard node.appliedFunction?.traits.contains(.castsToText) == true else { return false }
        return node.arguments.contains { $0.type.base == .money || $0.type.base.isPlainArray }
      }
  }

  /// Whether this node itself is a stable or volatile operation.
  package var dependsOnSession: Bool {
    if case .cast = operation { return Cast.isStable(from: arguments[0].type, to: type) }
    guard let traits = appliedFunction?.traits else { return false }
    if traits.contains(.castsToText) { return arguments.contains { Cast.isStable(from: $0.type, to: .text) } }
    return traits.contains(.stable) || traits.contains(.volatile)
  }

  /// Whether simple rules show that no row can make the expression raise an error. It may then be evaluated for more rows than the
  /// statement requires.
  package var cannotFail: Bool {
    switch operation {
    case .constant, .column, .parameter: return true
    case .subquery: return false
    default: break
    }
    // Folding raises the errors of constants in any case.
    if !contains(where: { $0.column != nil || $0.appliedFunction?.definition != nil }), isImmutable { return true }
    let isSafe: Bool =
      switch operation {
      case .and, .or, .not, .isNull, .isTruth, .isDistinct, .conditional, .coalesce: true
      case .cast: modifier < 0 && isWideningCast
      case .arrayComparison(let function, _): function.comparison != nil
      case .call(let function) where function.name == "~~" || function.name == "!~~":
        arguments[1].isKnown && arguments[1].type != .int4Array
      case .call(let function): function.comparison != nil || isBoundedArithmetic
      default: false
      }
    return isSafe && arguments.allSatisfy(\.cannotFail)
  }

  private var isWideningCast: Bool {
    Cast.preservesValues(from: arguments[0].type, to: type) || arguments[0].type.isInteger && type == .numeric
  }

  /// Whether this is a sum or a product of so few numbers of a declared precision that it stays in the range of `numeric`.
  private var isBoundedArithmetic: Bool {
    guard type == .numeric, size < 30, let name = function?.name, ["+", "-", "*"].contains(name) else { return false }
    return !contains { $0.column != nil && $0.type == .numeric && $0.modifier < 0 }
  }

  /// The expression without the casts that keep its values.
  package var withoutCasts: Expression {
    guard case .cast = operation, modifier < 0, Cast.preservesValues(from: arguments[0].type, to: type) else {
      return self
    }
    return arguments[0].withoutCasts
  }

  /// Whether the value is certain to be null if all the nodes that `isNull` selects are.
  package func isNull(given isNull: (Expression) -> Bool) -> Bool {
    if isNull(self) { return true }
    switch operation {
    case .call(let function):
      return !function.traits.contains(.acceptsNull) && arguments.contains { $0.isNull(given: isNull) }
    case .cast, .not, .field, .element, .slice, .nullIf, .rowComparison, .wholeRow:
      return arguments[0].isNull(given: isNull)
    case .and, .or, .coalesce: return arguments.allSatisfy { $0.isNull(given: isNull) }
    case .arrayComparison: return arguments[1].isNull(given: isNull)
    default: return false
    }
  }

  package var hasSubquery: Bool { contains { $0.subquery != nil } }
  var returnsSet: Bool { contains { $0.function?.returnsSet == true } }
}

/// A query within an expression.
@usableFromInline package final class Subquery: Equatable {
  package enum Kind: Equatable { case exists, scalar, array, any, all }

  package let kind: Kind
  /// Replaced by the optimizer.
  package var plan: Plan
  package let columns: [ColumnID]
  /// The columns of enclosing queries that it uses, in ascending order.
  package internal(set) var outerColumns: [ColumnID]
  /// Whether two evaluations can differ. The optimizer clears it for a subquery that runs only once.
  package var isVolatile: Bool
  /// The height of the plan as it was bound.
  let height: Int32
  /// The number of expressions that share one execution for each row. It exceeds 1 in `SET (a, b) = (SELECT …)`.
  package var usesPerRow = 1
  /// For ARRAY: the type of the column.
  package var itemType = SQLType.text
  /// For ARRAY: whether it stands for the subquery of an IN, so that the limits on the size of a value do not apply.
  package var isKeyList = false

  package init(_ kind: Kind, _ plan: Plan, columns: [ColumnID]) {
    self.kind = kind
    self.plan = plan
    self.columns = columns
    outerColumns = plan.freeColumns.sorted()
    isVolatile = plan.isVolatile
    height = plan.height
  }

  @usableFromInline package static func == (a: Subquery, b: Subquery) -> Bool { a === b }
}
