import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

extension Binder {
  /// Binds the expression of a clause.
  package func bind(_ syntax: Syntax.Expression, in scope: Scope, clause: Clause) throws -> Expression {
    let outer = scope.level.clause
    scope.level.clause = clause
    defer { scope.level.clause = outer }
    return try bind(syntax, in: scope)
  }

  package func bindCondition(_ syntax: Syntax.Expression?, in scope: Scope, clause: Clause, construct: String? = nil)
    throws
    -> [Expression]
  {
    try syntax.map {
      try require(bind($0, in: scope, clause: clause), toBe: .bool, in: construct ?? clause.rawValue).conjuncts
    } ?? []
  }

  func bind(_ syntax: Syntax.Expression, in scope: Scope) throws -> Expression {
    try StackGuard.check()
    do {
      var expression = try scope.level.interceptor?(syntax, scope) ?? bind(syntax.kind, at: syntax.location, in: scope)
      // A parameter is identified by its own location, also if it is the result of a cast.
      if syntax.location >= 0, expression.location < 0 || expression.type != .unknown {
        expression.location = syntax.location
      }
      try count(expression)
      security.columns.note(expression)
      // Each field of a row has its own collation.
      if usesCollations, !isLenient, expression.operation != .row, expression.operation != .rowComparison {
        try CollationDerivation(of: expression.arguments, columns: columns).checkExplicit(resolver)
      }
      return expression
    } catch let error as SQLError { throw error.located(at: syntax.location) }
  }

  func bind(_ kind: Syntax.Expression.Kind, at location: Int, in scope: Scope) throws -> Expression {
    func bound(_ syntax: Syntax.Expression) throws -> Expression { try bind(syntax, in: scope) }
    func truth(_ syntax: Syntax.Expression, _ construct: String) throws -> Expression {
      try require(bound(syntax), toBe: .bool, in: construct)
    }
    switch kind {
    case .null: return Expression(.null, type: .unknown)
    case .bool(let value): return Expression(.bool(value), type: .bool)
    case .string(let text):
      return literal(Expression(.bytes(try text.validatedText()), type: .unknown), at: location)
    case .number(let text):
      let (value, type) = try Datum.number(written: text)
      return literal(Expression(value, type: type), at: location)
    case .parameter(let number): return try variable(number: number) ?? parameter(number, at: location)
    case .column(let parts) where parts == ["system_user"]: return try systemUser(at: location, in: scope)
    case .column(let parts):
      return try variable(parts, at: location, in: scope) { try column(parts, at: location, in: scope) }
    case .star(let name) where try isRowVariable(name, in: scope): return try bound(Syntax.Expression(.column(name)))
    case .star(let qualifiers): return wholeRow(of: try scope.requireRange(named: qualifiers, at: location))
    case .defaultValue: throw SQLError(.syntaxError, "DEFAULT is not allowed in this context")
    case .operation(let symbol, let operands):
      if operands.count == 2, case .row = operands[0].kind, case .scalarSubquery(let query) = operands[1].kind,
        !followsPreviousRelease
      {
        return try RowSubqueryBinder(self).comparison(
          symbol, of: bound(operands[0]), with: bind(subquery: query, in: scope))
      }
      guard operands.count == 2, Comparison(rawValue: symbol) != nil else {
        return try operation(symbol, operands.map(bound))
      }
      let (left, right) = try CollationBinder(self).comparands(operands[0], operands[1], in: scope)
      return try operation(symbol, [left, right])
    case .arrayComparison(let symbol, let value, let array, let isAll):
      return try arrayComparison(symbol, bound(value), bound(array), isAll: isAll)
    case .inList(let value, let list, let isNegated):
      return try inList(bound(value), list, isNegated: isNegated, in: scope)
    case .isDistinct(let left, let right):
      let operands = try CollationBinder(self).comparands(left, right, in: scope)
      return try isDistinct(operands.left, operands.right)
    case .nullIf(let left, let right):
      let operands = try CollationBinder(self).comparands(left, right, in: scope)
      return try nullIf(operands.left, operands.right)
    case .and(let operands): return Expression(.and, try operands.map { try truth($0, "AND") }, type: .bool)
    case .or(let operands): return Expression(.or, try operands.map { try truth($0, "OR") }, type: .bool)
    case .not(let operand): return Expression(.not, [try truth(operand, "NOT")], type: .bool)
    case .isNull(let operand, let isNegated):
      return Expression(.isNull(isNegated: isNegated), [try bound(operand)], type: .bool)
    case .isTruth(let operand, let value, let isNegated):
      return Expression(.isTruth(value, isNegated: isNegated), [try truth(operand, "IS")], type: .bool)
    case .conditional(let operand, let branches, let otherwise):
      return try conditional(operand, branches, otherwise, in: scope)
    case .coalesce(let operands): return try combining(.coalesce, operands.map(bound), in: "COALESCE")
    case .extremum(let operands, let isGreatest):
      let plain = try combining(
        .extremum(isGreatest: isGreatest), operands.map(bound), in: isGreatest ? "GREATEST" : "LEAST")
      return try CollationBinder(self).extremum(comparable(plain, for: "a comparison"))
    case .array(let elements):
      return try LiteralListBinder(self, count: elements.count, in: scope)?.array(of: elements, by: array)
        ?? array(elements.map(bound))
    case .row(let items):
      return row(
        try items.flatMap { try expand($0, in: scope) }.enumerated().map { Output(name: "f\($0 + 1)", value: $1.value) }
      )
    case .cast(let operand, var name):
      if name.name.name == "xid8", name.name.schema == nil {
        // Tools of change capture combine such a literal with `pg_current_xact_id()`.
        if case .string = operand.kind, followsPreviousRelease { name.name.name = "int8" }
        if case .call(let call) = operand.kind, isBindingStored, call.arguments.isEmpty,
          Self.transactionIDFunctions[call.name.name] != nil
        {
          return try self.call(call.name.name, [])
        }
      }
      // A dump of statistics has such literals. As in the system tables, `text` replaces their types.
      if name.name.name == "pg_ndistinct" || name.name.name == "pg_dependencies", case .string = operand.kind,
        name.name.schema ?? "pg_catalog" == "pg_catalog", activeRecorder == nil, !isInDefinition,
        try names.findType(name.name) == nil
      {
        name.name.name = "text"
      }
      let (type, modifier) = try resolve(name)
      return try cast(exposingLiterals(operand, castTo: type), to: type, modifier: modifier, in: scope)
    case .collate(let operand, let name): return try CollationBinder(self).collate(bound(operand), name, at: location)
    case .call(let call): return try mergeAction(call, in: scope) ?? bind(call, in: scope)
    case .json(let construct): return try JSONBinder(self, in: scope).bind(construct)
    case .groupingSet: throw SQLError(.syntaxError, "a grouping set is not allowed here")
    case .grouping(let arguments): return try grouping(arguments.map(bound), in: scope)
    case .keyword(let keyword, let definition):
      let value = try bound(definition)
      return Expression(.keyword(keyword), [value], type: value.type, modifier: value.modifier)
    case .subscripts(let container, let subscripts): return try part(of: bound(container), subscripts, in: scope)
    case .field(let record, let name):
      guard let name else { throw SQLError.unsupported("row expansion via \"*\" in this place") }
      let value = try bound(record)
      return try FieldNotation(self, name, after: record, in: scope).select(
        from: value, columns: aliasedFields(of: value, record, in: scope))
    case .exists, .scalarSubquery, .arraySubquery, .subqueryComparison: return try subquery(kind, in: scope)
    }
  }

  private func literal(_ constant: Expression, at location: Int) -> Expression {
    guard let literals, isInOwnText else { return constant }
    return literals.parameter(for: constant, at: location)
  }

  private func parameter(_ number: Int, at location: Int) throws -> Expression {
    guard var types = parameterTypes, (1...SQLLimits.parametersMax).contains(number),
      acceptsNewParameters || number <= types.count
    else {
      throw SQLError(.undefinedParameter, "there is no parameter $\(number)")
    }
    if number > types.count {
      parameterTypes = nil
      types += repeatElement(.unknown, count: number - types.count)
      parameterTypes = types
    }
    if types[number - 1] == .unknown { untypedParameters[location] = number - 1 }
    let type = types[number - 1]
    return Expression(.parameter(number - 1), type: type.definition == nil ? type : names.catalog.resolved(type))
  }

  // MARK: - Columns and records

  private func column(_ parts: [String], at location: Int, in scope: Scope) throws -> Expression {
    guard scope.level.clause != .defaultValue else {
      throw SQLError(.featureNotSupported, "cannot use column reference in DEFAULT expression")
    }
    let name = parts[parts.count - 1]
    if parts.count > 1 {
      let range = try scope.requireRange(named: parts.count == 2 ? [parts[0]] : parts.dropLast(), at: location)
      if let value = try Scope.find(name, in: range.columns, at: location) { return value }
    } else {
      for scope in scope.chain { if let value = try Scope.find(name, in: scope.visible, at: location) { return value } }
      if let range = try scope.range(named: parts, at: location) {
        return wholeRow(of: range)
      }
    }
    if SystemColumnNames.all.contains(name) {
      return try SystemColumnBinder(self).bind(name, of: parts.dropLast(), at: location, in: scope)
    }
    if parts.count > 1 {
      let row = wholeRow(of: try scope.requireRange(named: parts.dropLast(), at: location))
      if let value = try FieldNotation(self, name, at: location, in: scope).call(on: row, isTable: true) {
        return value
      }
    }
    throw SQLError(
      .undefinedColumn,
      "column \(parts.count > 1 ? parts.suffix(2).joined(separator: ".") : "\"\(name)\"") does not exist")
  }

  /// The keyword SYSTEM_USER is not reserved, so a column or a variable with this name takes precedence.
  private func systemUser(at location: Int, in scope: Scope) throws -> Expression {
    let name = "system_user"
    do {
      return try variable([name], at: location, in: scope) { try column([name], at: location, in: scope) }
    } catch let error as SQLError
      where error.state == .undefinedColumn || scope.level.clause == .defaultValue
    {
      return Expression(.keyword(name), [try call(name, [])], type: .text)
    }
  }

  func row(_ items: [Output]) -> Expression {
    var row = Expression(.row, items.map(\.value), type: .record)
    row.fields = items.map { Field($0.name, $0.value.type) }
    return row
  }

  private func wholeRow(of range: Scope.Range) -> Expression {
    guard !range.isScalar else { return range.columns[0].value }
    let items = security.columns.noting(range.rowFields ?? range.columns)
    // In PostgreSQL 15, a join with an alias is a row of nulls even if it is missing.
    let marker: Expression? = range.presenceTest ?? (range.isJoin ? nil : range.presence).map(reference)
    let presence = marker ?? Expression(.bool(true), type: .bool)
    var type = (range.relation ?? range.scan?.table.oid).flatMap(names.catalog.type(definedBy:)) ?? .record
    if type.fields?.map({ $0.type }) != items.map({ $0.value.type }) { type = .record }
    var row = Expression(.wholeRow, [presence] + items.map(\.value), type: type)
    row.fields = type.fields ?? items.map { Field($0.name, $0.value.type) }
    return row
  }

  /// `(t).a` means the same as `t.a`, so it uses the aliases of the columns. Returns nil unless the record is such a name.
  private func aliasedFields(of record: Expression, _ syntax: Syntax.Expression, in scope: Scope) throws -> [Output]? {
    switch syntax.kind {
    case .column(let name) where record.operation == .wholeRow, .star(let name):
      return try scope.range(named: name, at: syntax.location)?.columns
    default: return nil
    }
  }

  private func fields(of syntax: Syntax.Expression, in scope: Scope) throws -> [Output] {
    let record = try bind(syntax, in: scope)
    return try aliasedFields(of: record, syntax, in: scope) ?? fields(of: record)
  }

  /// Binds an item of a list in which `*` stands for several columns.
  func expand(_ syntax: Syntax.Expression, in scope: Scope) throws -> [Output] {
    switch syntax.kind {
    case .star(let name) where try isRowVariable(name, in: scope):
      return try fields(of: Syntax.Expression(.column(name)), in: scope)
    case .star([]):
      guard !scope.ranges.isEmpty else {
        throw SQLError(.syntaxError, "SELECT * with no tables specified is not valid", at: syntax.location)
      }
      return security.columns.noting(scope.level.omittingCarried(scope.visible))
    case .star(let qualifiers):
      return security.columns.noting(
        scope.level.omittingCarried(try scope.requireRange(named: qualifiers, at: syntax.location).columns))
    case .field(let record, nil): return try fields(of: record, in: scope)
    default: return [Output(name: syntax.columnName?.name ?? "?column?", value: try bind(syntax, in: scope))]
    }
  }

  /// Binds an item of VALUES or of a row in SET, in which `t.*` stands for several values. Nil stands for DEFAULT.
  func values(of syntax: Syntax.Expression, in scope: Scope, clause: Clause) throws -> [Expression?] {
    switch syntax.kind {
    case .defaultValue: return [nil]
    case .star, .field(_, nil):
      let outer = exchange(&scope.level.clause, with: clause)
      defer { scope.level.clause = outer }
      return try expand(syntax, in: scope).map(\.value)
    default: return [try bind(syntax, in: scope, clause: clause)]
    }
  }

  // MARK: - Comparisons

  /// Also compares two row constructors field by field.
  func operation(_ symbol: String, _ operands: [Expression]) throws -> Expression {
    try StackGuard.check()
    let operators = UserOperators(self)
    guard let pairs = try fieldPairs(operands) else { return try operators.apply(symbol, operands) }
    func compare(_ symbol: String, _ pair: [Expression]) throws -> Expression {
      try require(operators.apply(symbol, pair), toBe: .bool, in: "a row comparison")
    }
    let name = Syntax.Name(operator: symbol)
    let areConstructors = operands.allSatisfy { $0.isAnonymousRow }
    guard let comparison = Comparison(rawValue: areConstructors ? name.name.filter { $0 != "~" } : name.name) else {
      guard areConstructors else { return try operators.apply(symbol, operands) }
      for pair in pairs { _ = try compare(symbol, pair) }
      throw SQLError.unsupported("comparing rows with the operator \(symbol)")
    }
    if comparison == .equal || comparison == .notEqual {
      let tests = try pairs.map { try require(operation(symbol, $0), toBe: .bool, in: "a row comparison") }
      return comparison == .equal ? .all(tests) : .any(tests)
    }
    // (a, b) < (x, y) becomes a <= x AND (a < x OR b < y), whose first condition can use an index.
    func sibling(_ suffix: String) -> String {
      let plain = String(comparison.rawValue.prefix(1)) + suffix
      return Syntax.Name(schema: name.schema, name: name.name.hasPrefix("~") ? "~\(plain)~" : plain).description
    }
    let last = try compare(symbol, pairs[pairs.count - 1])
    var fields = last.arguments
    let test = try pairs.dropLast().reversed().reduce(last) { rest, pair in
      let decisive = try compare(sibling(""), pair)
      fields = decisive.arguments + fields
      return .all([try compare(sibling("="), pair), .any([decisive, rest])])
    }
    return Expression(.rowComparison, [test] + fields, type: .bool)
  }

  /// Returns nil unless the operands are compared field by field. A whole row is compared as one value, in which nulls are equal,
  /// unless its fields have to be converted first.
  private func fieldPairs(_ operands: [Expression]) throws -> [[Expression]]? {
    guard operands.count == 2, let left = operands[0].fieldValues, let right = operands[1].fieldValues,
      operands.allSatisfy({ $0.isAnonymousRow }) || left.map(\.type) != right.map(\.type)
    else { return nil }
    guard left.count == right.count else {
      throw SQLError(.syntaxError, "unequal number of entries in row expressions")
    }
    guard (1...SQLLimits.depthMax / 4).contains(left.count) else {
      throw SQLError.unsupported("comparing rows of this length")
    }
    return zip(left, right).map { [$0, $1] }
  }

  private func isDistinct(_ left: Expression, _ right: Expression) throws -> Expression {
    try StackGuard.check()
    if let other = [(left, right), (right, left)].first(where: {
      $0.0.type == .unknown && $0.0.constant?.isNull == true
    })?.1 {
      return other.distinctFromNull
    }
    if let pairs = try fieldPairs([left, right]) { return .any(try pairs.map { try isDistinct($0[0], $0[1]) }) }
    let test = try equality(left, right, in: "IS DISTINCT FROM")
    guard test.routine != nil else {
      let isChecked = test.function.map(CheckedComparisons.contains) == true
      return Expression(isChecked ? .call(CheckedComparisons.isDistinct) : .isDistinct, test.arguments, type: .bool)
    }
    // A user's operator decides unless an operand is null.
    let present = test.arguments.map { (value: Expression) -> Expression in
      guard value.type.isRow else { return Expression(.isNull(isNegated: true), [value], type: .bool) }
      return value.distinctFromNull
    }
    return Expression(.conditional, [.all(present), Expression(.not, [test], type: .bool), .any(present)], type: .bool)
  }

  /// The result is the first operand, in the type that PostgreSQL's `=` takes. For some pairs of types, such as `date` and
  /// `timestamptz`, PostgreSQL has an operator and FileStore converts an operand. That conversion serves only the comparison.
  private func nullIf(_ left: Expression, _ right: Expression) throws -> Expression {
    let test = try equality(left, right, in: "NULLIF")
    var value = test.arguments[0].withoutCollationKey
    if value.type != left.type, left.type != .unknown, test.routine == nil, !followsPreviousRelease {
      let operators = PostgresBuiltins.resolve("=", [left.type.base, right.type.base])
      if operators.count == 1, operators[0].parameters[0] == left.type { value = left }
    }
    return Expression(.nullIf, [value, test], type: value.type.base, modifier: value.modifier)
  }

  private func equality(_ left: Expression, _ right: Expression, in construct: String) throws -> Expression {
    let test = try UserOperators(self).apply("=", [left, right])
    guard test.type == .bool else {
      throw SQLError(.datatypeMismatch, "\(construct) requires = operator to yield boolean")
    }
    return test
  }

  private func arrayComparison(_ symbol: String, _ value: Expression, _ array: Expression, isAll: Bool) throws
    -> Expression
  {
    guard let element = array.type == .unknown ? .unknown : array.type.element else {
      throw SQLError(.wrongObjectType, "op ANY/ALL (array) requires array on right side")
    }
    let comparison = try UserOperators(self).apply(
      symbol, [value, Expression(.null, type: element)], isCollated: false)
    guard comparison.type == .bool, let function = comparison.function else {
      throw SQLError(.wrongObjectType, "op ANY/ALL (array) requires operator to yield boolean")
    }
    let wanted = comparison.arguments[1].type
    guard UserOperators(self).cast(from: element, to: wanted) == nil else {
      throw SQLError.unsupported("a user-defined cast of the elements of an array")
    }
    let keepsElements = wanted == element && (!wanted.isDomain || wanted.oid == element.oid)
    let list =
      try keepsElements
      ? array : coerce(array, to: (function.definition == nil ? wanted.base : wanted).arrayType()) ?? array
    var operands = [comparison.arguments[0], list]
    let variant =
      usesCollations && function.definition == nil ? try CollationBinder(self).adapt(function, to: &operands) : function
    return Expression(.arrayComparison(variant, isAll: isAll), operands, type: .bool)
  }

  /// The items that use no column of this query become one array if they have a common type with the value.
  private func inList(_ value: Expression, _ syntax: [Syntax.Expression], isNegated: Bool, in scope: Scope) throws
    -> Expression
  {
    func usesColumn(_ item: Expression) -> Bool {
      !item.isKnown && item.freeColumns.contains { columns[$0].depth == scope.depth }
    }
    func array(of items: [Expression]) throws -> Expression? {
      let types = [value.type] + items.map { $0.type }
      let (type, mismatch) = SQLType.common(types.lazy.map { $0.base })
      guard mismatch == nil, type != .record, let arrayType = type.array,
        types.allSatisfy({ Cast.isAllowed(from: $0, to: type, in: .implicit) })
      else { return nil }
      return Expression(.array, try items.compactMap { try coerce($0, to: type) }, type: arrayType)
    }
    let symbol = isNegated ? "<>" : "="
    if let literals = try LiteralListBinder(self, count: syntax.count, in: scope)?.array(of: syntax, by: array) {
      return try arrayComparison(symbol, value, literals, isAll: isNegated)
    }
    var rest = try syntax.map { try CollationBinder(self).bind($0, comparedWith: value, in: scope) }
    let fixed = rest.filter { !usesColumn($0) }
    var tests = [Expression]()
    if fixed.count > 1, let array = try array(of: fixed) {
      tests = [try arrayComparison(symbol, value, array, isAll: isNegated)]
      rest = rest.filter(usesColumn)
    }
    tests += try rest.map { try require(operation(symbol, [value, $0]), toBe: .bool, in: "IN") }
    return isNegated ? .all(tests) : .any(tests)
  }

  // MARK: - Conditionals

  private func combining(_ operation: Expression.Operation, _ operands: [Expression], in construct: String) throws
    -> Expression
  {
    let (values, type, modifier) = try unify(operands, in: construct)
    guard operation != .coalesce || !values.contains(where: \.returnsSet) else {
      throw SQLError.setNotAllowed(in: construct)
    }
    return Expression(operation, values, type: type, modifier: modifier)
  }

  private func conditional(
    _ operand: Syntax.Expression?, _ branches: [(condition: Syntax.Expression, result: Syntax.Expression)],
    _ otherwise: Syntax.Expression?,
    in scope: Scope
  ) throws -> Expression {
    let value = try operand.map { try resolvingUnknown(bind($0, in: scope)) }
    var conditions = [Expression]()
    var results = [Expression]()
    for branch in branches {
      let condition = try bind(branch.condition, in: scope)
      conditions.append(
        try require(value.map { try equality($0, condition, in: "CASE") } ?? condition, toBe: .bool, in: "CASE/WHEN"))
      results.append(try bind(branch.result, in: scope))
    }
    let (values, type, modifier) = try unify(
      [otherwise.map { try bind($0, in: scope) } ?? Expression(.null, type: .unknown)] + results, in: "CASE")
    var arguments: [Expression] = []
    var operation = Expression.Operation.conditional
    // Each condition repeats the operand, which is only right if its value cannot change between them.
    if value?.isVolatile == true, branches.count > 1 {
      conditions = try comparedValues(of: conditions)
      arguments.append(conditions.removeFirst())
      operation = .simpleCase
    }
    arguments += zip(conditions, values.dropFirst()).flatMap { [$0, $1] }
    let result = Expression(operation, arguments + [values[0]], type: type, modifier: modifier)
    guard !result.returnsSet else { throw SQLError.setNotAllowed(in: "CASE") }
    return result
  }

  /// Returns the left operand that some equalities share, followed by their right operands, all converted to one type.
  private func comparedValues(of equalities: [Expression]) throws -> [Expression] {
    guard equalities.allSatisfy({ $0.function?.comparison == .equal }) else {
      throw SQLError.unsupported("a volatile operand of CASE of this type", hint: "Compute it in a subquery in FROM.")
    }
    return try unify([equalities[0].arguments[0]] + equalities.map { $0.arguments[1] }, in: "CASE/WHEN").values
  }

  // MARK: - Subqueries

  private func bind(subquery syntax: Syntax.Query, in scope: Scope) throws -> BoundQuery {
    guard scope.level.clause.allowsSubqueries else {
      throw SQLError(.featureNotSupported, "cannot use subquery in \(scope.level.clause.rawValue)")
    }
    return try bind(syntax, in: scope)
  }

  private func subquery(_ kind: Syntax.Expression.Kind, in scope: Scope) throws -> Expression {
    func bound(_ syntax: Syntax.Query) throws -> BoundQuery { try bind(subquery: syntax, in: scope) }
    switch kind {
    case .exists(let syntax):
      return Expression(.subquery(Subquery(.exists, try bound(syntax).plan, columns: [])), type: .bool)
    case .subqueryComparison(let symbol, let operand, let syntax, let isAll):
      let (plan, outputs) = try materialize(bound(syntax))
      let left = try bind(operand, in: scope)
      let width = if case .row = operand.kind { left.arguments.count } else { 1 }
      guard outputs.count == width else {
        throw SQLError(.syntaxError, "subquery has too \(outputs.count > width ? "many" : "few") columns")
      }
      let right =
        if case .row = operand.kind { row(outputs.map { Output(name: "", value: reference($0)) }) } else {
          reference(outputs[0])
        }
      let test = try operation(symbol, [left, right])
      guard test.type == .bool else {
        throw SQLError(.datatypeMismatch, "row comparison operator must yield type boolean")
      }
      return Expression(.subquery(Subquery(isAll ? .all : .any, plan, columns: outputs)), [test], type: .bool)
    case .scalarSubquery(let syntax), .arraySubquery(let syntax):
      let (plan, outputs) = try materialize(bound(syntax))
      guard outputs.count == 1 else { throw SQLError(.syntaxError, "subquery must return only one column") }
      let column = columns[outputs[0]]
      guard case .scalarSubquery = kind else {
        let subquery = Subquery(.array, plan, columns: outputs)
        subquery.itemType = column.type
        return Expression(
          .subquery(subquery), type: try arrayType(of: column.type),
          modifier: column.modifier)
      }
      var value = Expression(
        .subquery(Subquery(.scalar, plan, columns: outputs)), type: column.type, modifier: column.modifier)
      value.fields = column.fields
      return value
    default: preconditionFailure("the expression is a subquery")
    }
  }
}

extension Expression {
  /// The fields of an anonymous row constructor or of a whole row.
  var fieldValues: [Expression]? {
    switch operation {
    case .row where type == .record: arguments
    case .wholeRow: Array(arguments.dropFirst())
    default: nil
    }
  }
}

extension SQLError {
  static func setNotAllowed(in construct: String) -> SQLError {
    SQLError(.featureNotSupported, "set-returning functions are not allowed in \(construct)")
  }
}
