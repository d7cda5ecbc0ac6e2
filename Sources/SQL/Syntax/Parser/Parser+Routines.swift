import FSCPgQuery
import FSSQLTypes

// The statements about functions and procedures.

extension Parser {
  /// Converts CREATE FUNCTION or CREATE PROCEDURE. `source` is the text of the statement.
  static func createRoutine(_ create: PgQuery__CreateFunctionStmt, source: ArraySlice<UInt8>) throws
    -> Syntax.RoutineDefinition
  {
    let clauses = try distinctClauses(create.n_options, create.options)
    let written = try words(ofClause: "language", in: clauses)?.first
    guard let language = written ?? (create.sql_body == nil ? nil : "sql") else {
      throw SQLError.invalidRoutine("no language specified")
    }
    guard language != "c", language != "internal" else { throw unsupported("a function in the language \(language)") }
    var routine = Syntax.Routine(
      kind: create.is_procedure != 0 ? .procedure : .function,
      name: try name(words(create.n_funcname, create.funcname)),
      parameters: try routineParameters(nodes(create.n_parameters, create.parameters)),
      result: try create.return_type.map { try parameterType($0.pointee) },
      returnsSet: create.return_type?.pointee.setof ?? 0 != 0, language: language, source: "", bodyForm: .string,
      attributes: [])
    routine.attributes = try clauses.compactMap { try routineAttribute($0, of: routine.kind) }
    let strings = try words(ofClause: "as", in: clauses)
    if let body = create.sql_body {
      guard strings == nil else { throw SQLError.invalidRoutine("duplicate function body specified") }
      guard language == "sql" else {
        throw SQLError.invalidRoutine("inline SQL function body only valid for language SQL")
      }
      routine.bodyForm = body.pointee.node_case == PG_QUERY__NODE__NODE_RETURN_STMT ? .expression : .atomic
      routine.source = try standardBody(routine.bodyForm, in: Array(source))
    } else {
      guard let strings else { throw SQLError.invalidRoutine("no function body specified") }
      guard strings.count == 1 else {
        throw SQLError.invalidRoutine("only one AS item needed for language \"\(language)\"")
      }
      routine.source = strings[0]
    }
    return .create(routine, replaces: create.replace != 0)
  }

  /// Returns the statements of a body that is not a string, with SELECT in place of RETURN. The parse tree has no location for
  /// them, so they are found by their keyword.
  private static func standardBody(_ form: RoutineBodyForm, in source: [UInt8]) throws -> String {
    let tokens = Tokens(source).list
    // After these tokens, an unreserved keyword is a name or a value.
    let beforeNames: [PgQuery__Token] = [
      PG_QUERY__TOKEN__FUNCTION, PG_QUERY__TOKEN__PROCEDURE, PG_QUERY__TOKEN__RETURNS, PG_QUERY__TOKEN__SETOF,
      PG_QUERY__TOKEN__SET, PG_QUERY__TOKEN__TO, PG_QUERY__TOKEN__ASCII_44, PG_QUERY__TOKEN__ASCII_46,
      PG_QUERY__TOKEN__ASCII_61,
    ]
    let keyword = form == .atomic ? PG_QUERY__TOKEN__ATOMIC : PG_QUERY__TOKEN__RETURN
    var depth = 0
    for position in tokens.indices.dropFirst() {
      let kind = tokens[position].kind
      if kind == PG_QUERY__TOKEN__ASCII_40 { depth += 1 }
      if kind == PG_QUERY__TOKEN__ASCII_41 { depth -= 1 }
      guard depth == 0, kind == keyword, !beforeNames.contains(tokens[position - 1].kind) else { continue }
      let body = form == .atomic ? tokens[position...].dropFirst().dropLast() : tokens[position...]
      guard let first = body.first, let last = body.last else { return "" }
      var text = source
      for index in body.indices where tokens[index].kind == PG_QUERY__TOKEN__RETURN {
        guard index == body.startIndex || tokens[index - 1].kind == PG_QUERY__TOKEN__ASCII_59 else { continue }
        text.replaceSubrange(tokens[index].range.prefix("RETURN".count), with: "SELECT".utf8)
      }
      return String(utf8: text[first.range.lowerBound..<last.range.upperBound])
    }
    throw SQLError.invalidRoutine("no function body specified")
  }

  /// Converts CREATE AGGREGATE. In the old syntax, the option BASETYPE takes the place of the parameters.
  private static func createAggregate(_ create: PgQuery__DefineStmt) throws -> Syntax.RoutineDefinition {
    let signature = nodes(create.n_args, create.args)
    guard try signature.count < 2 || word(signature[1]) == "-1" else {
      throw unsupported("a user-defined ordered-set aggregate")
    }
    var options = DefinitionOptions(create.n_definition, create.definition)
    var aggregate = try options.aggregate(prefix: "")
    aggregate.combineFunction = try options.name("combinefunc")
    aggregate.sortOperator = try options.name("sortop")
    var moving: Syntax.Aggregate?
    if options.remaining.contains(where: { $0.hasPrefix("m") }) {
      guard let inverse = try options.name("minvfunc") else {
        throw SQLError.invalidRoutine("a moving aggregate needs mstype, msfunc and minvfunc")
      }
      moving = try options.aggregate(prefix: "m")
      moving?.inverse = inverse
    }
    guard try !options.flag("hypothetical") else {
      throw SQLError.invalidRoutine("only ordered-set aggregates can be hypothetical")
    }
    var parameters = try routineParameters(items(signature.first))
    let base = try options.type("basetype")
    guard (base != nil) == (create.oldstyle != 0) else {
      throw SQLError.invalidRoutine("an aggregate needs either a list of input types or BASETYPE")
    }
    if let base, base.name.name.asciiLowercased != "any" { parameters = [.init(type: .named(base))] }
    let parallel = try options.take("parallel").flatMap { option -> Syntax.RoutineAttribute? in
      guard option.arg != nil else { throw SQLError(.syntaxError, "parallel requires a parameter") }
      return try routineAttribute(option, of: .aggregate)
    }
    if let other = options.remaining.first { throw unsupported("the aggregate option \(other)") }
    let routine = Syntax.Routine(
      kind: .aggregate, name: try name(words(create.n_defnames, create.defnames)), parameters: parameters,
      returnsSet: false, language: "sql", source: "", bodyForm: .string, attributes: parallel.map { [$0] } ?? [],
      aggregate: aggregate, movingAggregate: moving)
    return .create(routine, replaces: create.replace != 0)
  }

  /// Converts DO.
  static func anonymousBlock(_ block: PgQuery__DoStmt) throws -> Syntax.Statement {
    let clauses = try distinctClauses(block.n_args, block.args)
    guard let source = try words(ofClause: "as", in: clauses)?.first else {
      throw SQLError(.syntaxError, "no inline code specified")
    }
    return .anonymousBlock(language: try words(ofClause: "language", in: clauses)?.first ?? "plpgsql", source: source)
  }

  /// Converts CREATE AGGREGATE, ALTER, COMMENT and DROP. Returns nil if the statement does not concern routines.
  static func routineDefinition(_ pointer: Node) throws -> Syntax.RoutineDefinition? {
    func alter(_ type: PgQuery__ObjectType, _ object: Node?, _ change: Syntax.RoutineChange) throws
      -> Syntax.RoutineDefinition?
    {
      guard isRoutine(type), let object else { return nil }
      return .alter(try routineName(object.pointee.object_with_args.pointee, type), change)
    }
    let node = pointer.pointee
    switch node.node_case {
    case PG_QUERY__NODE__NODE_DEFINE_STMT where isRoutine(node.define_stmt.pointee.kind):
      return try createAggregate(node.define_stmt.pointee)
    case PG_QUERY__NODE__NODE_ALTER_FUNCTION_STMT:
      let change = node.alter_function_stmt.pointee
      let target = try routineName(change.func.pointee, change.objtype)
      let clauses = try distinctClauses(change.n_actions, change.actions)
      return .alter(target, .attributes(try clauses.compactMap { try routineAttribute($0, of: target.kind) }))
    case PG_QUERY__NODE__NODE_RENAME_STMT:
      let change = node.rename_stmt.pointee
      return try alter(change.rename_type, change.object, .rename(string(change.newname) ?? ""))
    case PG_QUERY__NODE__NODE_ALTER_OBJECT_SCHEMA_STMT:
      let change = node.alter_object_schema_stmt.pointee
      return try alter(change.object_type, change.object, .setSchema(string(change.newschema) ?? ""))
    case PG_QUERY__NODE__NODE_ALTER_OWNER_STMT:
      let change = node.alter_owner_stmt.pointee
      return try alter(change.object_type, change.object, .setOwner(role(change.newowner)))
    case PG_QUERY__NODE__NODE_COMMENT_STMT:
      let change = node.comment_stmt.pointee
      return try alter(change.objtype, change.object, .comment(string(change.comment)))
    case PG_QUERY__NODE__NODE_DROP_STMT where isRoutine(node.drop_stmt.pointee.remove_type):
      let drop = node.drop_stmt.pointee
      return .drop(
        try routineNames(drop.n_objects, drop.objects, drop.remove_type), ifExists: drop.missing_ok != 0,
        cascades: drop.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE)
    default: return nil
    }
  }

  // MARK: - Names and parameters

  static func isRoutine(_ type: PgQuery__ObjectType) -> Bool {
    type == PG_QUERY__OBJECT_TYPE__OBJECT_ROUTINE || routineKind(type) != nil
  }

  static func routineKind(_ type: PgQuery__ObjectType) -> RoutineKind? {
    RoutineKind(rawValue: FeatureNames.name(of: type).asciiLowercased)
  }

  static func routineNames(_ count: Int, _ list: NodeList, _ type: PgQuery__ObjectType) throws -> [Syntax.RoutineName] {
    try nodes(count, list).map { try routineName($0.pointee.object_with_args.pointee, type) }
  }

  static func routineName(_ object: PgQuery__ObjectWithArgs, _ type: PgQuery__ObjectType) throws
    -> Syntax.RoutineName
  {
    let parameters = try routineParameters(nodes(object.n_objfuncargs, object.objfuncargs))
    return Syntax.RoutineName(
      kind: routineKind(type), name: try name(words(object.n_objname, object.objname)),
      parameters: object.args_unspecified != 0 ? nil : parameters)
  }

  private static func routineParameters(_ list: [Node]) throws -> [Syntax.RoutineParameter] {
    // In the order of the library's constants, which start at 1.
    let modes: [ParameterMode?] = [.input, .output, .inputOutput, .variadic, .table, nil]
    return try list.map { node -> Syntax.RoutineParameter in
      let parameter = node.pointee.function_parameter.pointee
      guard parameter.arg_type.pointee.setof == 0 else {
        throw SQLError.invalidRoutine("functions cannot accept set arguments")
      }
      return Syntax.RoutineParameter(
        name: string(parameter.name), mode: modes[Int(parameter.mode.rawValue) - 1],
        type: try parameterType(parameter.arg_type.pointee), defaultValue: try optionalExpression(parameter.defexpr))
    }
  }

  /// Ignores SETOF.
  private static func parameterType(_ written: PgQuery__TypeName) throws -> Syntax.ParameterType {
    guard written.pct_type == 0 else {
      let parts = try words(written.n_names, written.names)
      return .ofColumn(table: try name(Array(parts.dropLast()), at: written.location), column: parts.last ?? "")
    }
    var type = written
    type.setof = 0
    return .named(try typeName(&type))
  }

  // MARK: - Clauses

  /// Only SET and RESET can be repeated.
  private static func distinctClauses(_ count: Int, _ list: NodeList) throws -> [PgQuery__DefElem] {
    let clauses = nodes(count, list).map { $0.pointee.def_elem.pointee }
    var seen: Set<String?> = []
    for clause in clauses where string(clause.defname) != "set" && !seen.insert(string(clause.defname)).inserted {
      throw SQLError(.syntaxError, "conflicting or redundant options", at: Int(clause.location))
    }
    return clauses
  }

  private static func words(ofClause name: String, in clauses: [PgQuery__DefElem]) throws -> [String]? {
    try clauses.first { string($0.defname) == name }.map { try items($0.arg).map(word) }
  }

  /// Returns nil for the body and the language.
  private static func routineAttribute(_ clause: PgQuery__DefElem, of kind: RoutineKind?) throws
    -> Syntax.RoutineAttribute?
  {
    let key = string(clause.defname) ?? ""
    switch key {
    case "as", "language": return nil
    case "volatility": return Volatility(rawValue: try word(clause.arg)).map { .volatility($0) }
    case "strict": return .strict(try word(clause.arg) == "true")
    case "security": return .securityDefiner(try word(clause.arg) == "true")
    case "leakproof": return .leakproof(try word(clause.arg) == "true")
    case "cost", "rows":
      guard let number = Double(try word(clause.arg)), Float(number) > 0, Float(number).isFinite else {
        throw SQLError.invalidParameter("\(key.uppercased()) must be positive")
      }
      return key == "cost" ? .cost(number) : .rows(number)
    case "parallel":
      guard let safety = ParallelSafety(rawValue: try word(clause.arg)) else {
        throw SQLError(.syntaxError, "parameter \"parallel\" must be SAFE, RESTRICTED, or UNSAFE")
      }
      return .parallel(safety)
    case "set":
      let set = clause.arg.pointee.variable_set_stmt.pointee
      guard set.kind != PG_QUERY__VARIABLE_SET_KIND__VAR_SET_CURRENT else {
        return .set(string(set.name) ?? "", values: nil)
      }
      guard case .set(let name, let values, _, _) = try statement(clause.arg) else {
        throw unsupported("SET TRANSACTION in the definition of a function", clause.location)
      }
      guard let name, let values else { return .reset(name) }
      return .set(name, values: values)
    case "window" where kind == .procedure: throw SQLError.invalidRoutine("invalid attribute in procedure definition")
    default: throw unsupported("\(key.uppercased()) in the definition of a function", clause.location)
    }
  }

  // MARK: - Calls

  /// Converts arguments in positional, named or mixed notation.
  static func addArguments(of call: PgQuery__FuncCall, to result: inout Syntax.Call) throws {
    result.isVariadic = call.func_variadic != 0
    for node in nodes(call.n_args, call.args) {
      guard node.pointee.node_case == PG_QUERY__NODE__NODE_NAMED_ARG_EXPR else {
        let value = try expression(node)
        guard result.argumentNames.isEmpty else {
          throw SQLError(.syntaxError, "positional argument cannot follow named argument", at: value.location)
        }
        result.arguments.append(value)
        continue
      }
      let named = node.pointee.named_arg_expr.pointee
      result.argumentNames.append(string(named.name) ?? "")
      result.arguments.append(try expression(named.arg))
    }
  }

  /// Converts a function or ROWS FROM in a FROM clause.
  static func tableFunctions(_ range: PgQuery__RangeFunction) throws -> [Syntax.TableFunction] {
    let outer = nodes(range.n_coldeflist, range.coldeflist)
    guard outer.isEmpty || range.n_functions == 1 else {
      throw SQLError(
        .syntaxError, "ROWS FROM() with multiple functions cannot have a column definition list",
        hint: "Put a separate column definition list for each function inside ROWS FROM().")
    }
    guard outer.isEmpty || range.ordinality == 0 else {
      throw SQLError(
        .syntaxError, "WITH ORDINALITY cannot be used with a column definition list",
        hint: "Put the column definition list inside ROWS FROM().")
    }
    return try nodes(range.n_functions, range.functions).map { node -> Syntax.TableFunction in
      let parts = items(node)
      let inner = items(parts.dropFirst().first)
      guard outer.isEmpty || inner.isEmpty else {
        throw SQLError(.syntaxError, "multiple column definition lists are not allowed for the same function")
      }
      var function = Syntax.TableFunction(call: try expression(parts[0]))
      for column in (outer + inner).map({ $0.pointee.column_def.pointee }) {
        guard column.coll_clause == nil else { throw unsupported("COLLATE in a column definition list") }
        function.columns.append((string(column.colname) ?? "", try typeName(column.type_name)))
      }
      return function
    }
  }
}

extension SQLError {
  /// Returns an error with the state 42P13.
  package static func invalidRoutine(_ message: String, detail: String? = nil, hint: String? = nil) -> SQLError {
    SQLError(SQLState("42P13"), message, detail: detail, hint: hint)
  }
}
