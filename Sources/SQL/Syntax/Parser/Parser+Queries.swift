import FSCPgQuery
import FSSQLTypes

extension Parser {
  /// `allowsInto` is set for a whole statement, whose caller handles SELECT INTO.
  static func query(_ pointer: UnsafeMutablePointer<PgQuery__SelectStmt>, allowsInto: Bool = false) throws
    -> Syntax.Query
  {
    try StackGuard.check()
    let select = pointer.pointee
    guard allowsInto || select.into_clause == nil else {
      throw SQLError(.syntaxError, "SELECT ... INTO is not allowed here")
    }
    if select.limit_option == PG_QUERY__LIMIT_OPTION__LIMIT_OPTION_WITH_TIES,
      case .null? = try optionalExpression(select.limit_count)?.kind
    {
      throw SQLError(.invalidRowCountInLimit, "row count cannot be null in FETCH FIRST ... WITH TIES clause")
    }
    return Syntax.Query(
      with: try with(select.with_clause), try body(select),
      order: try sortKeys(select.n_sort_clause, select.sort_clause),
      limit: try optionalExpression(select.limit_count), offset: try optionalExpression(select.limit_offset),
      includesTies: select.limit_option == PG_QUERY__LIMIT_OPTION__LIMIT_OPTION_WITH_TIES,
      locking: try nodes(select.n_locking_clause, select.locking_clause).map {
        try locking($0.pointee.locking_clause.pointee)
      })
  }

  private static func body(_ select: PgQuery__SelectStmt) throws -> Syntax.Query.Body {
    if select.n_values_lists > 0 {
      return .values(try nodes(select.n_values_lists, select.values_lists).map { try items($0).map(expression) })
    }
    if let left = select.larg, let right = select.rarg {
      let kind: SetOperator =
        select.op == PG_QUERY__SET_OPERATION__SETOP_UNION
        ? .union : select.op == PG_QUERY__SET_OPERATION__SETOP_EXCEPT ? .except : .intersect
      return .setOperation(kind, isAll: select.all != 0, try query(left), try query(right))
    }
    return .select(
      Syntax.Select(
        distinct: select.n_distinct_clause == 0
          ? nil : try nodes(select.n_distinct_clause, select.distinct_clause).compactMap(optionalExpression),
        targets: try targets(select.n_target_list, select.target_list),
        from: try nodes(select.n_from_clause, select.from_clause).map(source),
        condition: try optionalExpression(select.where_clause),
        groups: try nodes(select.n_group_clause, select.group_clause).map(groupingElement),
        hasDistinctGroups: select.group_distinct != 0,
        having: try optionalExpression(select.having_clause),
        windows: try nodes(select.n_window_clause, select.window_clause).map {
          try window($0.pointee.window_def.pointee)
        }))
  }

  static func targets(_ count: Int, _ items: NodeList) throws -> [Syntax.Target] {
    try view(count, items).map { node in
      let target = node.pointee.res_target.pointee
      return Syntax.Target(expression: try expression(target.val), name: string(target.name))
    }
  }

  static func with(_ clause: UnsafeMutablePointer<PgQuery__WithClause>?) throws -> Syntax.With? {
    guard let clause = clause?.pointee else { return nil }
    let tables = try nodes(clause.n_ctes, clause.ctes).map { try withQuery($0.pointee.common_table_expr.pointee) }
    return Syntax.With(isRecursive: clause.recursive != 0, tables: tables)
  }

  private static func withQuery(_ table: PgQuery__CommonTableExpr) throws -> Syntax.WithQuery {
    let alias = Syntax.Alias(
      name: string(table.ctename) ?? "", columns: try words(table.n_aliascolnames, table.aliascolnames))
    var result = Syntax.WithQuery(alias: alias, statement: try statement(table.ctequery), location: Int(table.location))
    if table.ctematerialized != PG_QUERY__CTEMATERIALIZE__CTEMaterializeDefault {
      result.isMaterialized = table.ctematerialized == PG_QUERY__CTEMATERIALIZE__CTEMaterializeAlways
    }
    if let search = table.search_clause?.pointee {
      result.search = Syntax.SearchClause(
        isBreadthFirst: search.search_breadth_first != 0,
        columns: try words(search.n_search_col_list, search.search_col_list),
        sequenceColumn: string(search.search_seq_column) ?? "")
    }
    if let cycle = table.cycle_clause?.pointee {
      result.cycle = Syntax.CycleClause(
        columns: try words(cycle.n_cycle_col_list, cycle.cycle_col_list),
        markColumn: string(cycle.cycle_mark_column) ?? "", markValue: try expression(cycle.cycle_mark_value),
        markDefault: try expression(cycle.cycle_mark_default), pathColumn: string(cycle.cycle_path_column) ?? "")
    }
    return result
  }

  /// In GROUP BY, `(a, b)` is a list, and only `ROW(a, b)` is a row.
  private static func groupingElement(_ pointer: Node) throws -> Syntax.Expression {
    try StackGuard.check()
    let node = pointer.pointee
    if node.node_case == PG_QUERY__NODE__NODE_ROW_EXPR, case let row = node.row_expr.pointee,
      row.row_format == PG_QUERY__COERCION_FORM__COERCE_IMPLICIT_CAST
    {
      return .init(.groupingSet(.list, try nodes(row.n_args, row.args).map(groupingElement)), at: Int(row.location))
    }
    guard node.node_case == PG_QUERY__NODE__NODE_GROUPING_SET else { return try expression(pointer) }
    let set = node.grouping_set.pointee
    let kind: Syntax.GroupingKind =
      switch set.kind {
      case PG_QUERY__GROUPING_SET_KIND__GROUPING_SET_ROLLUP: .rollup
      case PG_QUERY__GROUPING_SET_KIND__GROUPING_SET_CUBE: .cube
      case PG_QUERY__GROUPING_SET_KIND__GROUPING_SET_SETS: .sets
      default: .list
      }
    return .init(.groupingSet(kind, try nodes(set.n_content, set.content).map(groupingElement)), at: Int(set.location))
  }

  private static func locking(_ clause: PgQuery__LockingClause) throws -> Syntax.Locking {
    let waiting: RowLock.Waiting =
      switch clause.wait_policy {
      case PG_QUERY__LOCK_WAIT_POLICY__LockWaitSkip: .skips
      case PG_QUERY__LOCK_WAIT_POLICY__LockWaitError: .fails
      default: .waits
      }
    let strength: RowLock.Strength =
      switch clause.strength {
      case PG_QUERY__LOCK_CLAUSE_STRENGTH__LCS_FORKEYSHARE: .keyShare
      case PG_QUERY__LOCK_CLAUSE_STRENGTH__LCS_FORSHARE: .share
      case PG_QUERY__LOCK_CLAUSE_STRENGTH__LCS_FORNOKEYUPDATE: .noKeyUpdate
      default: .update
      }
    return Syntax.Locking(
      tables: try nodes(clause.n_locked_rels, clause.locked_rels).map { try name($0.pointee.range_var) },
      lock: RowLock(strength: strength, waiting: waiting))
  }

  static func source(_ pointer: Node) throws -> Syntax.Source {
    try StackGuard.check()
    let node = pointer.pointee
    switch node.node_case {
    case PG_QUERY__NODE__NODE_RANGE_VAR:
      return .table(try name(node.range_var), try alias(node.range_var.pointee.alias))
    case PG_QUERY__NODE__NODE_RANGE_TABLE_SAMPLE:
      let range = node.range_table_sample.pointee
      let table: UnsafeMutablePointer<PgQuery__RangeVar> = range.relation.pointee.range_var
      let sample = Syntax.TableSample(
        method: try name(words(range.n_method, range.method), at: range.location),
        arguments: try expressions(range.n_args, range.args), seed: try optionalExpression(range.repeatable))
      return .sample(try name(table), try alias(table.pointee.alias), sample)
    case PG_QUERY__NODE__NODE_RANGE_SUBSELECT:
      let subquery = node.range_subselect.pointee
      return .subquery(
        try query(subquery.subquery.pointee.select_stmt),
        try alias(subquery.alias) ?? Syntax.Alias(name: "", columns: []),
        isLateral: subquery.lateral != 0)
    case PG_QUERY__NODE__NODE_RANGE_FUNCTION:
      let range = node.range_function.pointee
      return .functions(try tableFunctions(range), try alias(range.alias), hasOrdinality: range.ordinality != 0)
    case PG_QUERY__NODE__NODE_JSON_TABLE:
      return .jsonTable(try JSONParser.table(node.json_table.pointee), try alias(node.json_table.pointee.alias))
    case PG_QUERY__NODE__NODE_JOIN_EXPR: return .join(try join(node.join_expr.pointee))
    default: throw unsupported(pointer)
    }
  }

  private static func join(_ join: PgQuery__JoinExpr) throws -> Syntax.Join {
    let kind: JoinKind =
      switch join.jointype {
      case PG_QUERY__JOIN_TYPE__JOIN_LEFT: .left
      case PG_QUERY__JOIN_TYPE__JOIN_RIGHT: .right
      case PG_QUERY__JOIN_TYPE__JOIN_FULL: .full
      default: .inner
      }
    let using = try words(join.n_using_clause, join.using_clause)
    let condition: Syntax.Join.Condition =
      join.is_natural != 0
      ? .natural : using.isEmpty ? try optionalExpression(join.quals).map { .on($0) } ?? .none : .using(using)
    return Syntax.Join(
      kind: kind, left: try source(join.larg), right: try source(join.rarg), condition: condition,
      alias: try alias(join.alias), usingAlias: try alias(join.join_using_alias)?.name)
  }

  // MARK: - INSERT, UPDATE and DELETE

  static func columnName(_ target: PgQuery__ResTarget) -> Syntax.Name {
    Syntax.Name(name: string(target.name) ?? "", location: Int(target.location))
  }

  static func modification(_ insert: PgQuery__InsertStmt) throws -> Syntax.Modification {
    let columns = nodes(insert.n_cols, insert.cols).map(\.pointee.res_target.pointee)
    let source = try items(insert.select_stmt).first.map { try query($0.pointee.select_stmt) }
    var result = Syntax.Modification(
      with: try with(insert.with_clause), table: try name(insert.relation),
      alias: try alias(insert.relation.pointee.alias)?.name,
      action: .insert(
        columns: columns.map(columnName), source, overriding(insert.override),
        try insert.on_conflict_clause.map { try onConflict($0.pointee) }),
      returning: try targets(insert.n_returning_list, insert.returning_list))
    if columns.contains(where: { $0.n_indirection > 0 }) {
      result.paths = try columns.map { try path($0.n_indirection, $0.indirection) }
    }
    return result
  }

  private static func onConflict(_ clause: PgQuery__OnConflictClause) throws -> Syntax.OnConflict {
    var conflict = Syntax.OnConflict(
      condition: try optionalExpression(clause.where_clause), location: Int(clause.location))
    if clause.action == PG_QUERY__ON_CONFLICT_ACTION__ONCONFLICT_UPDATE {
      conflict.assignments = try assignments(clause.n_target_list, clause.target_list)
    }
    guard let target = clause.infer?.pointee else { return conflict }
    conflict.predicate = try optionalExpression(target.where_clause)
    (conflict.columns, conflict.constraint) = (
      try indexColumns(target.n_index_elems, target.index_elems), string(target.conname)
    )
    return conflict
  }

  /// Returns the name in WHERE CURRENT OF.
  private static func cursor(in condition: Node?) -> String? {
    guard let condition, condition.pointee.node_case == PG_QUERY__NODE__NODE_CURRENT_OF_EXPR else { return nil }
    return string(condition.pointee.current_of_expr.pointee.cursor_name)
  }

  static func modification(_ update: PgQuery__UpdateStmt) throws -> Syntax.Modification {
    Syntax.Modification(
      with: try with(update.with_clause), table: try name(update.relation),
      alias: try alias(update.relation.pointee.alias)?.name,
      action: .update(try assignments(update.n_target_list, update.target_list)),
      from: try nodes(update.n_from_clause, update.from_clause).map(source),
      condition: cursor(in: update.where_clause) == nil ? try optionalExpression(update.where_clause) : nil,
      cursor: cursor(in: update.where_clause),
      returning: try targets(update.n_returning_list, update.returning_list))
  }

  static func modification(_ delete: PgQuery__DeleteStmt) throws -> Syntax.Modification {
    Syntax.Modification(
      with: try with(delete.with_clause), table: try name(delete.relation),
      alias: try alias(delete.relation.pointee.alias)?.name,
      action: .delete, from: try nodes(delete.n_using_clause, delete.using_clause).map(source),
      condition: cursor(in: delete.where_clause) == nil ? try optionalExpression(delete.where_clause) : nil,
      cursor: cursor(in: delete.where_clause),
      returning: try targets(delete.n_returning_list, delete.returning_list))
  }

  static func assignments(_ count: Int, _ items: NodeList) throws -> [Syntax.Assignment] {
    var list: [Syntax.Assignment] = []
    for target in nodes(count, items).map(\.pointee.res_target.pointee) {
      let multiple =
        target.val.pointee.node_case == PG_QUERY__NODE__NODE_MULTI_ASSIGN_REF
        ? target.val.pointee.multi_assign_ref.pointee : nil
      let steps = try path(target.n_indirection, target.indirection)
      if let multiple, multiple.colno > 1 {
        list[list.count - 1].columns.append(columnName(target))
        list[list.count - 1].paths.append(steps)
      } else {
        list.append(
          Syntax.Assignment(
            columns: [columnName(target)], value: try expression(multiple?.source ?? target.val),
            isMultiple: multiple != nil,
            paths: [steps]))
      }
    }
    return list
  }
}
