import FSCPgQuery
import FSSQLTypes

extension Parser {
  private typealias Kind = Syntax.Expression.Kind

  static func expressions(_ count: Int, _ items: NodeList) throws -> [Syntax.Expression] {
    try view(count, items).map(expression)
  }

  static func optionalExpression(_ node: Node?) throws -> Syntax.Expression? {
    try node.flatMap { $0.pointee.node_case == PG_QUERY__NODE__NODE__NOT_SET ? nil : try expression($0) }
  }

  static func expression(_ node: Node) throws -> Syntax.Expression {
    try StackGuard.check()
    let (kind, location) = try convert(node)
    return Syntax.Expression(kind, at: Int(location))
  }

  private static func convert(_ pointer: Node) throws -> (Kind, Int32) {
    let node = pointer.pointee
    switch node.node_case {
    case PG_QUERY__NODE__NODE_A_CONST: return (try constant(node.a_const.pointee), node.a_const.pointee.location)
    case PG_QUERY__NODE__NODE_PARAM_REF:
      return (.parameter(Int(node.param_ref.pointee.number)), node.param_ref.pointee.location)
    case PG_QUERY__NODE__NODE_COLUMN_REF:
      let fields = view(node.column_ref.pointee.n_fields, node.column_ref.pointee.fields)
      let names = try fields.map(word)
      let isStar = fields.last?.pointee.node_case == PG_QUERY__NODE__NODE_A_STAR
      return (isStar ? .star(names.dropLast()) : .column(names), node.column_ref.pointee.location)
    case PG_QUERY__NODE__NODE_SET_TO_DEFAULT: return (.defaultValue, node.set_to_default.pointee.location)
    case PG_QUERY__NODE__NODE_A_EXPR: return (try operation(node.a_expr.pointee), node.a_expr.pointee.location)
    case PG_QUERY__NODE__NODE_BOOL_EXPR:
      let logic = node.bool_expr.pointee
      let operands = try expressions(logic.n_args, logic.args)
      if logic.boolop == PG_QUERY__BOOL_EXPR_TYPE__NOT_EXPR { return (.not(operands[0]), logic.location) }
      return (logic.boolop == PG_QUERY__BOOL_EXPR_TYPE__AND_EXPR ? .and(operands) : .or(operands), logic.location)
    case PG_QUERY__NODE__NODE_NULL_TEST:
      let test = node.null_test.pointee
      return (
        .isNull(try expression(test.arg), isNegated: test.nulltesttype != PG_QUERY__NULL_TEST_TYPE__IS_NULL),
        test.location
      )
    case PG_QUERY__NODE__NODE_BOOLEAN_TEST:
      // The constants are IS TRUE, IS NOT TRUE, IS FALSE and so on, from 1.
      let test = node.boolean_test.pointee
      let values = [true, false, nil] as [Bool?]
      let number = Int(test.booltesttype.rawValue) - 1
      return (.isTruth(try expression(test.arg), values[number / 2], isNegated: number % 2 == 1), test.location)
    case PG_QUERY__NODE__NODE_CASE_EXPR:
      return (try conditional(node.case_expr.pointee), node.case_expr.pointee.location)
    case PG_QUERY__NODE__NODE_COALESCE_EXPR:
      let list = node.coalesce_expr.pointee
      return (.coalesce(try expressions(list.n_args, list.args)), list.location)
    case PG_QUERY__NODE__NODE_GROUPING_FUNC:
      let list = node.grouping_func.pointee
      return (.grouping(try expressions(list.n_args, list.args)), list.location)
    case PG_QUERY__NODE__NODE_MIN_MAX_EXPR:
      let list = node.min_max_expr.pointee
      return (
        .extremum(try expressions(list.n_args, list.args), isGreatest: list.op == PG_QUERY__MIN_MAX_OP__IS_GREATEST),
        list.location
      )
    case PG_QUERY__NODE__NODE_A_ARRAY_EXPR:
      let list = node.a_array_expr.pointee
      return (.array(try expressions(list.n_elements, list.elements)), list.location)
    case PG_QUERY__NODE__NODE_ROW_EXPR:
      return (
        .row(try expressions(node.row_expr.pointee.n_args, node.row_expr.pointee.args)), node.row_expr.pointee.location
      )
    case PG_QUERY__NODE__NODE_TYPE_CAST:
      let cast = node.type_cast.pointee
      return (.cast(try expression(cast.arg), try typeName(cast.type_name)), cast.location)
    case PG_QUERY__NODE__NODE_COLLATE_CLAUSE:
      let clause = node.collate_clause.pointee
      return (
        .collate(try expression(clause.arg), try name(words(clause.n_collname, clause.collname))), clause.location
      )
    case PG_QUERY__NODE__NODE_FUNC_CALL:
      return (.call(try call(node.func_call.pointee)), node.func_call.pointee.location)
    case PG_QUERY__NODE__NODE_MERGE_SUPPORT_FUNC:
      let location = node.merge_support_func.pointee.location
      return (.call(Syntax.Call(name: try name(["merge_action"], at: location), arguments: [])), location)
    case PG_QUERY__NODE__NODE_SQLVALUE_FUNCTION:
      return (try keyword(node.sqlvalue_function.pointee), node.sqlvalue_function.pointee.location)
    case PG_QUERY__NODE__NODE_A_INDIRECTION:
      let selection = try indirection(node.a_indirection.pointee)
      return (selection.kind, Int32(selection.location))
    case PG_QUERY__NODE__NODE_SUB_LINK: return (try subquery(node.sub_link.pointee), node.sub_link.pointee.location)
    default:
      guard let construct = try JSONParser.expression(node) else { throw unsupported(pointer) }
      return construct
    }
  }

  private static func constant(_ constant: PgQuery__AConst) throws -> Kind {
    switch constant.val_case {
    case PG_QUERY__A__CONST__VAL_IVAL: .number(String(constant.ival.pointee.ival))
    case PG_QUERY__A__CONST__VAL_FVAL: .number(try number(constant.fval.pointee))
    case PG_QUERY__A__CONST__VAL_BOOLVAL: .bool(constant.boolval.pointee.boolval != 0)
    case PG_QUERY__A__CONST__VAL_SVAL: .string(bytes(constant.sval.pointee.sval))
    case PG_QUERY__A__CONST__VAL_BSVAL:
      .cast(
        Syntax.Expression(.string(bytes(constant.bsval.pointee.bsval))),
        Syntax.TypeName(name: Syntax.Name(schema: "pg_catalog", name: "bit")))
    default: .null
    }
  }

  private static func operatorName(_ count: Int, _ items: NodeList, _ location: Int32) throws -> String {
    try name(words(count, items), at: location).description
  }

  private static func operation(_ operation: PgQuery__AExpr) throws -> Kind {
    let symbol = try operatorName(operation.n_name, operation.name, operation.location)
    let right = try items(operation.rexpr).map(expression)
    guard let left = try optionalExpression(operation.lexpr) else { return .operation(symbol, right) }
    func node(_ kind: Kind) -> Syntax.Expression { Syntax.Expression(kind, at: Int(operation.location)) }
    func between(_ low: Syntax.Expression, _ high: Syntax.Expression) -> Syntax.Expression {
      node(.and([node(.operation(">=", [left, low])), node(.operation("<=", [left, high]))]))
    }
    switch operation.kind {
    case PG_QUERY__A__EXPR__KIND__AEXPR_OP_ANY: return .arrayComparison(symbol, left, right[0], isAll: false)
    case PG_QUERY__A__EXPR__KIND__AEXPR_OP_ALL: return .arrayComparison(symbol, left, right[0], isAll: true)
    case PG_QUERY__A__EXPR__KIND__AEXPR_DISTINCT: return .isDistinct(left, right[0])
    case PG_QUERY__A__EXPR__KIND__AEXPR_NOT_DISTINCT: return .not(node(.isDistinct(left, right[0])))
    case PG_QUERY__A__EXPR__KIND__AEXPR_NULLIF: return .nullIf(left, right[0])
    case PG_QUERY__A__EXPR__KIND__AEXPR_IN: return .inList(left, right, isNegated: symbol == "<>")
    case PG_QUERY__A__EXPR__KIND__AEXPR_BETWEEN: return between(right[0], right[1]).kind
    case PG_QUERY__A__EXPR__KIND__AEXPR_NOT_BETWEEN:
      return .or([node(.operation("<", [left, right[0]])), node(.operation(">", [left, right[1]]))])
    case PG_QUERY__A__EXPR__KIND__AEXPR_BETWEEN_SYM:
      return .or([between(right[0], right[1]), between(right[1], right[0])])
    case PG_QUERY__A__EXPR__KIND__AEXPR_NOT_BETWEEN_SYM:
      return .not(node(.or([between(right[0], right[1]), between(right[1], right[0])])))
    default: return .operation(symbol, [left] + right)
    }
  }

  private static func conditional(_ conditional: PgQuery__CaseExpr) throws -> Kind {
    let branches = try nodes(conditional.n_args, conditional.args).map(\.pointee.case_when.pointee).map {
      (condition: try expression($0.expr), result: try expression($0.result))
    }
    return .conditional(
      operand: try optionalExpression(conditional.arg), branches,
      otherwise: try optionalExpression(conditional.defresult))
  }

  static func call(_ call: PgQuery__FuncCall) throws -> Syntax.Call {
    var result = Syntax.Call(
      name: try name(words(call.n_funcname, call.funcname), at: call.location), arguments: [],
      hasStar: call.agg_star != 0, isDistinct: call.agg_distinct != 0, isWithinGroup: call.agg_within_group != 0,
      order: try sortKeys(call.n_agg_order, call.agg_order), filter: try optionalExpression(call.agg_filter),
      window: try call.over.map { try window($0.pointee) })
    result.hasKeywords = call.funcformat == PG_QUERY__COERCION_FORM__COERCE_SQL_SYNTAX
    try addArguments(of: call, to: &result)
    return result
  }

  private static func keyword(_ keyword: PgQuery__SQLValueFunction) throws -> Kind {
    // The keywords in the order of the library's constants, with their function and the type to which it is cast.
    let definitions: [(name: String, function: String, type: String?)] = [
      ("current_date", "now", "date"), ("current_time", "now", "timetz"), ("current_time", "now", "timetz"),
      ("current_timestamp", "now", "timestamptz"), ("current_timestamp", "now", "timestamptz"),
      ("localtime", "now", "time"),
      ("localtime", "now", "time"), ("localtimestamp", "now", "timestamp"), ("localtimestamp", "now", "timestamp"),
      ("current_role", "current_user", nil), ("current_user", "current_user", nil), ("user", "current_user", nil),
      ("session_user", "session_user", nil), ("current_catalog", "current_database", nil),
      ("current_schema", "current_schema", nil),
    ]
    let (name, function, type) = definitions[Int(keyword.op.rawValue) - 1]
    var value = Syntax.Expression(.call(Syntax.Call(name: Syntax.Name(name: function), arguments: [])))
    let modifiers = keyword.typmod >= 0 ? [Int(keyword.typmod)] : []
    if let type {
      value = Syntax.Expression(.cast(value, Syntax.TypeName(name: Syntax.Name(name: type), modifiers: modifiers)))
    }
    return .keyword(name, value)
  }

  private static func indirection(_ indirection: PgQuery__AIndirection) throws -> Syntax.Expression {
    var value = try expression(indirection.arg)
    for step in try path(indirection.n_indirection, indirection.indirection) {
      switch step {
      case .field(let name): value.kind = .field(value, name)
      case .subscripts(let subscripts): value.kind = .subscripts(value, subscripts)
      }
    }
    return value
  }

  private static func subquery(_ link: PgQuery__SubLink) throws -> Kind {
    let query = try query(link.subselect.pointee.select_stmt)
    switch link.sub_link_type {
    case PG_QUERY__SUB_LINK_TYPE__EXISTS_SUBLINK: return .exists(query)
    case PG_QUERY__SUB_LINK_TYPE__EXPR_SUBLINK: return .scalarSubquery(query)
    case PG_QUERY__SUB_LINK_TYPE__ARRAY_SUBLINK: return .arraySubquery(query)
    default:
      let symbol = link.n_oper_name == 0 ? "=" : try operatorName(link.n_oper_name, link.oper_name, link.location)
      return .subqueryComparison(
        symbol, try expression(link.testexpr), query, isAll: link.sub_link_type == PG_QUERY__SUB_LINK_TYPE__ALL_SUBLINK)
    }
  }

  static func sortOrder(_ direction: PgQuery__SortByDir, _ nulls: PgQuery__SortByNulls) -> (
    isDescending: Bool, nullsFirst: Bool
  ) {
    let isDescending = direction == PG_QUERY__SORT_BY_DIR__SORTBY_DESC
    return (
      isDescending,
      nulls == PG_QUERY__SORT_BY_NULLS__SORTBY_NULLS_DEFAULT
        ? isDescending : nulls == PG_QUERY__SORT_BY_NULLS__SORTBY_NULLS_FIRST
    )
  }

  static func sortKeys(_ count: Int, _ items: NodeList) throws -> [Syntax.SortKey] {
    try nodes(count, items).map(\.pointee.sort_by.pointee).map { key in
      let using: String? = key.n_use_op == 0 ? nil : try operatorName(key.n_use_op, key.use_op, key.location)
      let isGreater = using.map { Syntax.Name(operator: $0).name.contains(">") } ?? false
      let order = sortOrder(isGreater ? PG_QUERY__SORT_BY_DIR__SORTBY_DESC : key.sortby_dir, key.sortby_nulls)
      return Syntax.SortKey(
        expression: try expression(key.node), isDescending: order.isDescending, nullsFirst: order.nullsFirst,
        usingOperator: using)
    }
  }

  static func window(_ window: PgQuery__WindowDef) throws -> Syntax.Window {
    // The bits are the FRAMEOPTION constants of PostgreSQL's parsenodes.h.
    func has(_ bit: Int32) -> Bool { window.frame_options & bit != 0 }
    func bound(_ offset: Node?, current: Int32, preceding: Int32) throws -> WindowFrame<Syntax.Expression>.Bound {
      try optionalExpression(offset).map { .offset($0, isPreceding: has(preceding)) }
        ?? (has(current) ? .currentRow : .unbounded)
    }
    let frame = WindowFrame(
      unit: has(0x4) ? .rows : has(0x8) ? .groups : .range,
      start: try bound(window.start_offset, current: 0x200, preceding: 0x800),
      end: try bound(window.end_offset, current: 0x400, preceding: 0x1000),
      exclusion: has(0x8000) ? .currentRow : has(0x10000) ? .group : has(0x20000) ? .ties : .nothing)
    return Syntax.Window(
      name: string(window.name), base: string(window.refname),
      partition: try expressions(window.n_partition_clause, window.partition_clause),
      order: try sortKeys(window.n_order_clause, window.order_clause), frame: has(0x1) ? frame : nil,
      location: Int(window.location), hasBetween: has(0x10))
  }
}
