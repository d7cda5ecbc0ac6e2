import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Checks the types and clauses of a construct of SQL/JSON, and makes the call of its `JSONConstruct`.
struct JSONBinder {
  let binder: Binder
  let scope: Scope

  init(_ binder: Binder, in scope: Scope) {
    self.binder = binder
    self.scope = scope
  }

  @inline(never) func bind(_ syntax: Syntax.JSON) throws -> Expression {
    switch syntax {
    case .container(let syntax):
      let (container, arguments) = try container(syntax)
      return try call(.container(container), arguments, isStable: arguments.contains(where: Self.hasStableText))
    case .aggregate(let syntax, let clauses):
      guard !syntax.collectsQuery || scope.visible.count == 1 else {
        throw SQLError(.syntaxError, "subquery must return only one column")
      }
      let (container, arguments) = try container(syntax)
      let keys = try clauses.order.map { try binder.bind($0.expression, in: scope) }
      return try binder.place(call(.aggregate(container), arguments), clauses, sortedBy: keys, in: scope)
    case .parse(let syntax, let hasUniqueKeys): return try parse(value(syntax), hasUniqueKeys: hasUniqueKeys)
    case .scalar(let syntax):
      let argument = try operand(syntax)
      return try call(.scalar, [argument], isStable: Self.hasStableText(argument))
    case .serialize(let syntax, let output):
      let argument = try value(syntax)
      try checkIsText(argument, clause: syntax.format == nil ? "implicit" : "explicit")
      let returning = try output.map { try self.returning($0) } ?? JSONReturning(.text)
      guard returning.type == .bytea || returning.type.category == .string else {
        throw SQLError(
          .datatypeMismatch, "cannot use type \(returning.type.displayName) in RETURNING clause of JSON_SERIALIZE()",
          hint: "Return a string type or bytea.")
      }
      return try call(.serialize(syntax.format, returning), [argument])
    case .test(let syntax, let type, let hasUniqueKeys):
      var argument = try operand(syntax)
      guard Self.holdsDocuments(argument.type) else {
        throw SQLError(.datatypeMismatch, "cannot use type \(argument.type.displayName) in IS JSON predicate")
      }
      if argument.type.category == .string { argument = try binder.require(argument, toBe: .text, in: "IS JSON") }
      return try call(.test(type, hasUniqueKeys: hasUniqueKeys), [argument])
    case .query(let input, let path, let clauses): return try query(input, path: path, clauses)
    }
  }

  func call(_ construct: JSONConstruct, _ arguments: [Expression], isStable: Bool = false) throws -> Expression {
    let returning = construct.returning
    // The checks of a domain must not run while the statement is planned.
    let function = construct.function(of: arguments.map { $0.type }, isStable: isStable || returning.type.hasDomains)
    return Expression(.call(function), arguments, type: returning.type, modifier: returning.modifier)
  }

  // MARK: - Arguments and results

  private func operand(_ syntax: Syntax.Expression) throws -> Expression {
    try binder.resolvingUnknown(binder.bind(syntax, in: scope))
  }

  private func value(_ syntax: Syntax.JSONValue) throws -> Expression {
    let value = try operand(syntax.expression)
    guard let format = syntax.format, format != .json else { return value }
    guard value.type == .bytea else {
      throw SQLError(.datatypeMismatch, "JSON ENCODING clause is only allowed for bytea input type", at: value.location)
    }
    guard format == .utf8 else { throw SQLError.unsupported("an encoding of JSON other than UTF8") }
    return value
  }

  private static func holdsDocuments(_ type: SQLType) -> Bool {
    type == .json || type == .jsonb || type == .bytea || type.category == .string
  }

  /// Whether the JSON for a value depends on settings or on the catalog.
  private static func hasStableText(_ value: Expression) -> Bool {
    value.type.isRow || value.type.element != nil || Cast.isStable(from: value.type, to: .text)
  }

  private func checkIsText(_ value: Expression, clause: String) throws {
    guard !Self.holdsDocuments(value.type) else { return }
    throw SQLError(
      .datatypeMismatch, "cannot use non-string types with \(clause) FORMAT JSON clause", at: value.location)
  }

  private func returning(_ output: Syntax.JSONOutput) throws -> JSONReturning {
    let (type, modifier) = try binder.resolve(output.type)
    guard type.category != .pseudo, type.element != .record, type != .unknown else {
      throw SQLError.unsupported("returning a pseudo-type from a function of SQL/JSON")
    }
    if let format = output.format, format != .json {
      guard type == .bytea else { throw SQLError.unsupported("an encoding of JSON for a type other than bytea") }
      guard format == .utf8 else { throw SQLError.unsupported("an encoding of JSON other than UTF8") }
    }
    // The function applies the domains itself, but the statement has to know the routines that they call.
    _ = try binder.checkingDomains(of: Expression(.null, type: type), as: type)
    return JSONReturning(type, modifier: modifier, hasFormat: output.format != nil)
  }

  // MARK: - Constructors

  private func container(_ syntax: Syntax.JSONContainer) throws -> (JSONContainer, [Expression]) {
    let arguments = try syntax.items.map { (item: Syntax.JSONValue) -> Expression in
      let argument = try value(item)
      if item.format != nil { try checkIsText(argument, clause: "explicit") }
      return argument
    }
    let isBinary = arguments.contains { $0.type.oid == SQLType.jsonb.oid }
    let returning = try syntax.output.map { try self.returning($0) } ?? JSONReturning(isBinary ? .jsonb : .json)
    guard Self.holdsDocuments(returning.type) else { throw SQLError.noCast(from: .json, to: returning.type) }
    return (JSONContainer(syntax.options, formats: syntax.items.map { $0.format }, returning: returning), arguments)
  }

  /// Binds `JSON(…)`. In its plain form it is a cast, as it is in PostgreSQL 15.
  func parse(_ argument: Expression, hasUniqueKeys: Bool) throws -> Expression {
    guard !hasUniqueKeys || argument.type.category == .string || argument.type == .bytea else {
      throw SQLError(.datatypeMismatch, "cannot use non-string types with WITH UNIQUE KEYS clause")
    }
    guard hasUniqueKeys || argument.type == .bytea else { return try binder.cast(argument, to: .json, modifier: -1) }
    return try call(.parse(hasUniqueKeys: hasUniqueKeys), [argument])
  }

  // MARK: - Query functions

  private func query(_ syntax: Syntax.JSONInput, path pathSyntax: Syntax.Expression, _ clauses: Syntax.JSONQuery) throws
    -> Expression
  {
    let (input, given) = try input(syntax)
    let written = try binder.bind(pathSyntax, in: scope)
    guard let path = try binder.coerce(written, to: .jsonpath, in: .explicit) else {
      throw SQLError(
        .datatypeMismatch, "JSON path expression must be of type jsonpath, not of type \(written.type.displayName)",
        at: written.location)
    }
    var arguments = given
    arguments.insert(path, at: 1)
    let query = try query(clauses, addingDefaultsTo: &arguments)
    var known: PreparedPath?
    if case .bytes(let text)? = path.constant { known = try PreparedPath(text) }
    let isStable = try query.isStable(path: known, input, variableTypes: given.dropFirst().map { $0.type })
    return try call(.query(query, input), arguments, isStable: isStable)
  }

  /// The arguments are the document and the variables.
  func input(_ syntax: Syntax.JSONInput) throws -> (input: JSONInput, arguments: [Expression]) {
    var arguments = [try value(syntax.document)]
    if !Self.holdsDocuments(arguments[0].type) {
      arguments[0] = try binder.cast(arguments[0], to: .jsonb, modifier: -1)
    }
    var formats: [SQLJSON.Format?] = []
    for (_, variable) in syntax.variables {
      let argument = try value(variable)
      let type = argument.type
      let isScalar = type == .bool || type.isNumber || type.category == .dateTime
      let isDirect = Self.holdsDocuments(type) && type != .bytea || (variable.format == nil ? isScalar : type == .bytea)
      arguments.append(
        try isDirect
          ? argument : binder.coerce(argument, to: .jsonb, in: .explicit) ?? binder.call("to_jsonb", [argument]))
      formats.append(isDirect ? variable.format : nil)
    }
    let names = syntax.variables.map { Array($0.name.utf8) }
    return (JSONInput(format: syntax.document.format, names: names, formats: formats), arguments)
  }

  /// Binds the clauses of a query function or of a column.
  func query(_ syntax: Syntax.JSONQuery, addingDefaultsTo arguments: inout [Expression]) throws -> JSONQuery {
    let kind = syntax.kind
    guard kind != .value || syntax.output?.format == nil else {
      throw SQLError(.syntaxError, "cannot specify FORMAT JSON in RETURNING clause of JSON_VALUE()")
    }
    guard syntax.omitsQuotes != true || syntax.wrapper ?? .without == .without else {
      throw SQLError(.syntaxError, "SQL/JSON QUOTES behavior must not be specified when WITH WRAPPER is used")
    }
    try check(syntax.onEmpty, on: "EMPTY", of: kind)
    try check(syntax.onError, on: "ERROR", of: kind)
    let standard = JSONReturning(kind == .exists ? .bool : kind == .value ? .text : .jsonb)
    let returning = try syntax.output.map { try self.returning($0) } ?? standard
    guard syntax.output?.format == nil || Self.holdsDocuments(returning.type) else {
      throw SQLError.unsupported("FORMAT JSON with a result that is not a string")
    }
    var query = JSONQuery(kind, returning: returning, firstDefault: arguments.count)
    query.wrapper = syntax.wrapper ?? .without
    query.omitsQuotes = syntax.omitsQuotes ?? false
    query.onEmpty = syntax.onEmpty?.kind ?? query.onEmpty
    query.onError = syntax.onError?.kind ?? query.onError
    for case let value? in [syntax.onEmpty?.value, syntax.onError?.value] {
      arguments.append(try defaultValue(value, for: returning))
    }
    return query
  }

  private func check(_ behavior: Syntax.JSONBehavior?, on condition: String, of kind: SQLJSON.QueryKind) throws {
    let allowed: [SQLJSON.Behavior] =
      switch kind {
      case .exists: [.error, .true, .false, .unknown]
      case .value: [.error, .null, .default]
      case .query: [.error, .null, .emptyArray, .emptyObject, .default]
      }
    guard let behavior, !allowed.contains(behavior.kind) else { return }
    throw SQLError(
      .syntaxError, "invalid ON \(condition) behavior",
      hint: "Use one of \(allowed.map { $0.rawValue }.joined(separator: ", ")).", at: behavior.location)
  }

  /// The result has the base type or `jsonb`. The function applies the modifier and the domains if it uses the value.
  private func defaultValue(_ syntax: Syntax.Expression, for returning: JSONReturning) throws -> Expression {
    let value = try binder.bind(syntax, in: scope)
    var operand = value
    while OperandForm(operand) == .cast { operand = operand.arguments[0] }
    let isAllowed = operand.constant != nil || operand.literals != nil || operand.function != nil
    // A definition was checked when it was created. While it is printed, placeholder columns stand for some of its parts.
    guard binder.isInDefinition || isAllowed && value.freeColumns.isEmpty && !value.returnsSet else {
      throw SQLError(
        .datatypeMismatch,
        "DEFAULT must be a constant, or a call or an operation that uses no columns and returns no set",
        at: syntax.location)
    }
    guard value.type != .jsonb else { return value }
    let castContext: Cast.Context = returning.type.category == .bitString ? .assignment : .explicit
    guard let converted = try binder.coerce(value, to: returning.type.base, in: castContext) else {
      throw SQLError(
        .cannotCoerce,
        "cannot cast behavior expression of type \(value.type.displayName) to \(returning.type.displayName)",
        at: syntax.location)
    }
    return converted
  }
}
