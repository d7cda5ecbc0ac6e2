import FSCPgQuery
import FSSQLTypes

/// Converts the nodes of SQL/JSON.
enum JSONParser {
  private typealias Pointer<Value> = UnsafeMutablePointer<Value>

  /// Returns an expression and its location, or nil for a node of another kind.
  @inline(never) static func expression(_ node: PgQuery__Node) throws -> (Syntax.Expression.Kind, Int32)? {
    switch node.node_case {
    case PG_QUERY__NODE__NODE_JSON_OBJECT_CONSTRUCTOR:
      let object = node.json_object_constructor.pointee
      let container = Syntax.JSONContainer(
        options: .init(isObject: true, omitsNulls: object.absent_on_null != 0, hasUniqueKeys: object.unique != 0),
        items: try Parser.nodes(object.n_exprs, object.exprs).flatMap { try member($0.pointee.json_key_value) },
        output: try output(object.output))
      return (.json(.container(container)), object.location)
    case PG_QUERY__NODE__NODE_JSON_ARRAY_CONSTRUCTOR:
      let array = node.json_array_constructor.pointee
      let container = Syntax.JSONContainer(
        options: .init(isObject: false, omitsNulls: array.absent_on_null != 0),
        items: try Parser.nodes(array.n_exprs, array.exprs).map { try value($0.pointee.json_value_expr) },
        output: try output(array.output))
      return (.json(.container(container)), array.location)
    case PG_QUERY__NODE__NODE_JSON_ARRAY_QUERY_CONSTRUCTOR:
      let array = node.json_array_query_constructor.pointee
      return (.scalarSubquery(try aggregating(array)), array.location)
    case PG_QUERY__NODE__NODE_JSON_OBJECT_AGG:
      let object = node.json_object_agg.pointee
      let options = SQLJSON.Container(
        isObject: true, omitsNulls: object.absent_on_null != 0, hasUniqueKeys: object.unique != 0)
      return try aggregate(object.constructor.pointee, options, items: member(object.arg))
    case PG_QUERY__NODE__NODE_JSON_ARRAY_AGG:
      let array = node.json_array_agg.pointee
      let options = SQLJSON.Container(isObject: false, omitsNulls: array.absent_on_null != 0)
      return try aggregate(array.constructor.pointee, options, items: [value(array.arg)])
    case PG_QUERY__NODE__NODE_JSON_PARSE_EXPR:
      let parse = node.json_parse_expr.pointee
      return (.json(.parse(try value(parse.expr), hasUniqueKeys: parse.unique_keys != 0)), parse.location)
    case PG_QUERY__NODE__NODE_JSON_SCALAR_EXPR:
      let scalar = node.json_scalar_expr.pointee
      return (.json(.scalar(try Parser.expression(scalar.expr))), scalar.location)
    case PG_QUERY__NODE__NODE_JSON_SERIALIZE_EXPR:
      let serialize = node.json_serialize_expr.pointee
      return (.json(.serialize(try value(serialize.expr), try output(serialize.output))), serialize.location)
    case PG_QUERY__NODE__NODE_JSON_IS_PREDICATE:
      return (.json(try test(node.json_is_predicate.pointee)), node.json_is_predicate.pointee.location)
    case PG_QUERY__NODE__NODE_JSON_FUNC_EXPR:
      return (.json(try query(node.json_func_expr.pointee)), node.json_func_expr.pointee.location)
    default: return nil
    }
  }

  // MARK: - Constructors

  private static func aggregate(
    _ clauses: PgQuery__JsonAggConstructor, _ options: SQLJSON.Container, items: [Syntax.JSONValue]
  ) throws -> (Syntax.Expression.Kind, Int32) {
    let call = Syntax.Call(
      name: Syntax.Name(name: options.isObject ? "json_objectagg" : "json_arrayagg"), arguments: [],
      order: try Parser.sortKeys(clauses.n_agg_order, clauses.agg_order),
      filter: try Parser.optionalExpression(clauses.agg_filter),
      window: try clauses.over.map { try Parser.window($0.pointee) })
    let container = Syntax.JSONContainer(options: options, items: items, output: try output(clauses.output))
    return (.json(.aggregate(container, call)), clauses.location)
  }

  /// `JSON_ARRAY(query)` stands for `(SELECT JSON_ARRAYAGG(q.a) FROM (query) q(a))`.
  private static func aggregating(_ array: PgQuery__JsonArrayQueryConstructor) throws -> Syntax.Query {
    let container = Syntax.JSONContainer(
      options: .init(isObject: false, omitsNulls: array.absent_on_null != 0),
      items: [Syntax.JSONValue(expression: Syntax.Expression(.column(["q", "a"])), format: format(array.format))],
      output: try output(array.output), collectsQuery: true)
    let call = Syntax.Call(name: Syntax.Name(name: "json_arrayagg"), arguments: [])
    let target = Syntax.Target(expression: Syntax.Expression(.json(.aggregate(container, call))), name: "json_array")
    let source = Syntax.Source.subquery(
      try Parser.query(array.query.pointee.select_stmt), Syntax.Alias(name: "q", columns: ["a"]), isLateral: false)
    return Syntax.Query(.select(Syntax.Select(targets: [target], from: [source])))
  }

  private static func test(_ test: PgQuery__JsonIsPredicate) throws -> Syntax.JSON {
    let type: SQLJSON.ItemType =
      switch test.item_type {
      case PG_QUERY__JSON_VALUE_TYPE__JS_TYPE_OBJECT: .object
      case PG_QUERY__JSON_VALUE_TYPE__JS_TYPE_ARRAY: .array
      case PG_QUERY__JSON_VALUE_TYPE__JS_TYPE_SCALAR: .scalar
      default: .value
      }
    return .test(try Parser.expression(test.expr), type, hasUniqueKeys: test.unique_keys != 0)
  }

  // MARK: - Query functions and JSON_TABLE

  private static func query(_ call: PgQuery__JsonFuncExpr) throws -> Syntax.JSON {
    let kind: SQLJSON.QueryKind =
      switch call.op {
      case PG_QUERY__JSON_EXPR_OP__JSON_EXISTS_OP: .exists
      case PG_QUERY__JSON_EXPR_OP__JSON_VALUE_OP: .value
      default: .query
      }
    let clauses = Syntax.JSONQuery(
      kind: kind, output: try output(call.output), wrapper: wrapper(call.wrapper), omitsQuotes: omits(call.quotes),
      onEmpty: try behavior(call.on_empty), onError: try behavior(call.on_error))
    return .query(
      try input(call.context_item, passing: Parser.nodes(call.n_passing, call.passing)),
      path: try Parser.expression(call.pathspec), clauses)
  }

  @inline(never) static func table(_ table: PgQuery__JsonTable) throws -> Syntax.JSONTable {
    Syntax.JSONTable(
      input: try input(table.context_item, passing: Parser.nodes(table.n_passing, table.passing)),
      root: try level(table.pathspec.pointee, Parser.nodes(table.n_columns, table.columns)),
      onError: try behavior(table.on_error), isLateral: table.lateral != 0, location: Int(table.location))
  }

  private static func level(_ specification: PgQuery__JsonTablePathSpec, _ columns: [Parser.Node]) throws
    -> Syntax.JSONTable.Level
  {
    try StackGuard.check()
    var result = Syntax.JSONTable.Level(path: try path(specification), name: Parser.string(specification.name))
    for node in columns {
      let column = node.pointee.json_table_column.pointee
      if column.coltype == PG_QUERY__JSON_TABLE_COLUMN_TYPE__JTC_NESTED {
        result.children.append(try level(column.pathspec.pointee, Parser.nodes(column.n_columns, column.columns)))
      } else {
        result.columns.append(
          Syntax.JSONTable.Column(
            name: Parser.string(column.name) ?? "", path: try column.pathspec.map { try path($0.pointee) },
            query: try query(of: column), location: Int(column.location)))
      }
    }
    return result
  }

  private static func path(_ specification: PgQuery__JsonTablePathSpec) throws -> Syntax.JSONTable.Path {
    guard case .string(let text) = try Parser.expression(specification.string).kind else {
      throw Parser.unsupported("a path of JSON_TABLE that is not a string constant", specification.location)
    }
    return Syntax.JSONTable.Path(text: text, location: Int(specification.location))
  }

  private static func query(of column: PgQuery__JsonTableColumn) throws -> Syntax.JSONQuery? {
    guard let type = column.type_name else { return nil }
    let kind: SQLJSON.QueryKind =
      switch column.coltype {
      case PG_QUERY__JSON_TABLE_COLUMN_TYPE__JTC_EXISTS: .exists
      case PG_QUERY__JSON_TABLE_COLUMN_TYPE__JTC_FORMATTED: .query
      default: .value
      }
    return Syntax.JSONQuery(
      kind: kind, output: Syntax.JSONOutput(type: try Parser.typeName(type), format: format(column.format)),
      wrapper: wrapper(column.wrapper), omitsQuotes: omits(column.quotes), onEmpty: try behavior(column.on_empty),
      onError: try behavior(column.on_error))
  }

  // MARK: - Clauses

  private static func input(_ document: Pointer<PgQuery__JsonValueExpr>, passing: [Parser.Node]) throws
    -> Syntax.JSONInput
  {
    var input = Syntax.JSONInput(document: try value(document))
    for node in passing {
      let argument = node.pointee.json_argument.pointee
      input.variables.append((Parser.string(argument.name) ?? "", try value(argument.val)))
    }
    return input
  }

  private static func member(_ member: Pointer<PgQuery__JsonKeyValue>) throws -> [Syntax.JSONValue] {
    [Syntax.JSONValue(expression: try Parser.expression(member.pointee.key)), try value(member.pointee.value)]
  }

  private static func value(_ value: Pointer<PgQuery__JsonValueExpr>) throws -> Syntax.JSONValue {
    Syntax.JSONValue(expression: try Parser.expression(value.pointee.raw_expr), format: format(value.pointee.format))
  }

  private static func output(_ output: Pointer<PgQuery__JsonOutput>?) throws -> Syntax.JSONOutput? {
    guard let output = output?.pointee else { return nil }
    return Syntax.JSONOutput(
      type: try Parser.typeName(output.type_name), format: format(output.returning?.pointee.format))
  }

  private static func format(_ format: Pointer<PgQuery__JsonFormat>?) -> SQLJSON.Format? {
    guard let format = format?.pointee, format.format_type == PG_QUERY__JSON_FORMAT_TYPE__JS_FORMAT_JSON else {
      return nil
    }
    return switch format.encoding {
    case PG_QUERY__JSON_ENCODING__JS_ENC_UTF8: .utf8
    case PG_QUERY__JSON_ENCODING__JS_ENC_UTF16: .utf16
    case PG_QUERY__JSON_ENCODING__JS_ENC_UTF32: .utf32
    default: .json
    }
  }

  private static func wrapper(_ wrapper: PgQuery__JsonWrapper) -> SQLJSON.Wrapper? {
    switch wrapper {
    case PG_QUERY__JSON_WRAPPER__JSW_NONE: .without
    case PG_QUERY__JSON_WRAPPER__JSW_CONDITIONAL: .conditional
    case PG_QUERY__JSON_WRAPPER__JSW_UNCONDITIONAL: .unconditional
    default: nil
    }
  }

  private static func omits(_ quotes: PgQuery__JsonQuotes) -> Bool? {
    switch quotes {
    case PG_QUERY__JSON_QUOTES__JS_QUOTES_OMIT: true
    case PG_QUERY__JSON_QUOTES__JS_QUOTES_KEEP: false
    default: nil
    }
  }

  private static func behavior(_ behavior: Pointer<PgQuery__JsonBehavior>?) throws -> Syntax.JSONBehavior? {
    guard let behavior = behavior?.pointee else { return nil }
    let kind: SQLJSON.Behavior =
      switch behavior.btype {
      case PG_QUERY__JSON_BEHAVIOR_TYPE__JSON_BEHAVIOR_NULL: .null
      case PG_QUERY__JSON_BEHAVIOR_TYPE__JSON_BEHAVIOR_ERROR: .error
      case PG_QUERY__JSON_BEHAVIOR_TYPE__JSON_BEHAVIOR_TRUE: .true
      case PG_QUERY__JSON_BEHAVIOR_TYPE__JSON_BEHAVIOR_FALSE: .false
      case PG_QUERY__JSON_BEHAVIOR_TYPE__JSON_BEHAVIOR_UNKNOWN: .unknown
      case PG_QUERY__JSON_BEHAVIOR_TYPE__JSON_BEHAVIOR_EMPTY_OBJECT: .emptyObject
      case PG_QUERY__JSON_BEHAVIOR_TYPE__JSON_BEHAVIOR_DEFAULT: .default
      default: .emptyArray
      }
    return Syntax.JSONBehavior(
      kind: kind, value: try Parser.optionalExpression(behavior.expr), location: Int(behavior.location))
  }
}
