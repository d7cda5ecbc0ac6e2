import FSCPgQuery
import FSSQLTypes

extension Parser {
  static func statement(_ pointer: Node) throws -> Syntax.Statement {
    try StackGuard.check()
    let node = pointer.pointee
    switch node.node_case {
    case PG_QUERY__NODE__NODE_SELECT_STMT:
      let query = try query(node.select_stmt, allowsInto: true)
      return try node.select_stmt.pointee.into_clause.map {
        .definition(try createTable($0.pointee, as: .query(query), ifNotExists: false))
      } ?? .query(query)
    case PG_QUERY__NODE__NODE_INSERT_STMT: return .modification(try modification(node.insert_stmt.pointee))
    case PG_QUERY__NODE__NODE_UPDATE_STMT: return .modification(try modification(node.update_stmt.pointee))
    case PG_QUERY__NODE__NODE_DELETE_STMT: return .modification(try modification(node.delete_stmt.pointee))
    case PG_QUERY__NODE__NODE_MERGE_STMT: return .modification(try modification(node.merge_stmt.pointee))
    case PG_QUERY__NODE__NODE_COPY_STMT: return .copy(try copy(node.copy_stmt.pointee))
    case PG_QUERY__NODE__NODE_EXPLAIN_STMT:
      let explain = node.explain_stmt.pointee
      return .explain(try statement(explain.query), try options(explain.n_options, explain.options))
    case PG_QUERY__NODE__NODE_TRANSACTION_STMT: return .transaction(try transaction(node.transaction_stmt.pointee))
    case PG_QUERY__NODE__NODE_VARIABLE_SET_STMT: return try set(node.variable_set_stmt.pointee)
    case PG_QUERY__NODE__NODE_VARIABLE_SHOW_STMT: return .show(string(node.variable_show_stmt.pointee.name) ?? "")
    case PG_QUERY__NODE__NODE_DISCARD_STMT:
      return .discard(["ALL", "PLANS", "SEQUENCES", "TEMP"][Int(node.discard_stmt.pointee.target.rawValue) - 1])
    case PG_QUERY__NODE__NODE_LOAD_STMT:
      let file = string(node.load_stmt.pointee.filename)?.split(separator: "/").last
      guard file == "pg_hint_plan" || file == "pg_hint_plan.so" else {
        throw unsupported("LOAD of a library other than pg_hint_plan")
      }
      return .load
    case PG_QUERY__NODE__NODE_PREPARE_STMT:
      let prepare = node.prepare_stmt.pointee
      let types = try nodes(prepare.n_argtypes, prepare.argtypes).map { try typeName($0.pointee.type_name) }
      return .prepare(string(prepare.name) ?? "", types, try statement(prepare.query))
    case PG_QUERY__NODE__NODE_EXECUTE_STMT:
      let execute = node.execute_stmt.pointee
      return .execute(string(execute.name) ?? "", try expressions(execute.n_params, execute.params))
    case PG_QUERY__NODE__NODE_CALL_STMT: return .call(try call(node.call_stmt.pointee.funccall.pointee))
    case PG_QUERY__NODE__NODE_DO_STMT: return try anonymousBlock(node.do_stmt.pointee)
    case PG_QUERY__NODE__NODE_DEALLOCATE_STMT: return .deallocate(string(node.deallocate_stmt.pointee.name))
    case PG_QUERY__NODE__NODE_VACUUM_STMT: return try maintenance(node.vacuum_stmt.pointee)
    case PG_QUERY__NODE__NODE_DECLARE_CURSOR_STMT: return .cursor(try declare(node.declare_cursor_stmt.pointee))
    case PG_QUERY__NODE__NODE_FETCH_STMT: return .cursor(fetch(node.fetch_stmt.pointee))
    case PG_QUERY__NODE__NODE_CLOSE_PORTAL_STMT:
      return .cursor(.close(string(node.close_portal_stmt.pointee.portalname)))
    case PG_QUERY__NODE__NODE_LOCK_STMT: return try lock(node.lock_stmt.pointee)
    case PG_QUERY__NODE__NODE_CONSTRAINTS_SET_STMT:
      let set = node.constraints_set_stmt.pointee
      return .setConstraints(try names(set.n_constraints, set.constraints), isDeferred: set.deferred != 0)
    case PG_QUERY__NODE__NODE_LISTEN_STMT:
      return .notification(.listen(channel: string(node.listen_stmt.pointee.conditionname) ?? ""))
    case PG_QUERY__NODE__NODE_UNLISTEN_STMT:
      return .notification(.unlisten(channel: string(node.unlisten_stmt.pointee.conditionname)))
    case PG_QUERY__NODE__NODE_NOTIFY_STMT:
      let notify = node.notify_stmt.pointee
      return .notification(.notify(channel: string(notify.conditionname) ?? "", payload: string(notify.payload) ?? ""))
    default:
      if let command = try SubscriptionParser.command(node) { return .subscription(command) }
      return try accessChange(pointer).map(Syntax.Statement.access) ?? .definition(definition(pointer))
    }
  }

  private static func copy(_ copy: PgQuery__CopyStmt) throws -> Syntax.Copy {
    guard copy.is_program == 0, string(copy.filename) == nil else {
      throw SQLError.unsupported(
        "COPY with a file or a program on the server", hint: "Use STDIN or STDOUT, or psql's \\copy.")
    }
    let options = try options(copy.n_options, copy.options)
    let columns = try words(copy.n_attlist, copy.attlist)
    guard let relation = copy.relation else {
      return Syntax.Copy(direction: .to(try statement(copy.query)), options: options)
    }
    guard copy.is_from == 0 else {
      return Syntax.Copy(
        direction: .from(try name(relation), columns: columns.map { Syntax.Name(name: $0) }), options: options,
        condition: try optionalExpression(copy.where_clause))
    }
    let source = try name(relation)
    return Syntax.Copy(
      direction: .to(Syntax.Copy.query(of: columns.isEmpty ? nil : columns, from: source)), options: options,
      source: source, sourceColumns: columns.map { Syntax.Name(name: $0) })
  }

  private static func transactionSettings(_ count: Int, _ items: NodeList) throws -> [(String, String)] {
    try options(count, items).map { ($0.name, $0.values.first ?? "") }
  }

  private static func transaction(_ control: PgQuery__TransactionStmt) throws -> Syntax.TransactionControl {
    let savepoint = string(control.savepoint_name) ?? ""
    switch control.kind {
    case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_BEGIN:
      return .begin(settings: try transactionSettings(control.n_options, control.options), tag: "BEGIN")
    case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_START:
      return .begin(settings: try transactionSettings(control.n_options, control.options), tag: "START TRANSACTION")
    case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_COMMIT: return .commit(chains: control.chain != 0)
    case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_ROLLBACK: return .rollback(chains: control.chain != 0)
    case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_SAVEPOINT: return .savepoint(savepoint)
    case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_RELEASE: return .release(savepoint)
    case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_ROLLBACK_TO: return .rollbackTo(savepoint)
    case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_PREPARE: return .prepare
    case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_COMMIT_PREPARED: throw unsupported("COMMIT PREPARED")
    default: throw unsupported("ROLLBACK PREPARED")
    }
  }

  private static func set(_ set: PgQuery__VariableSetStmt) throws -> Syntax.Statement {
    let name = string(set.name)
    let isLocal = set.is_local != 0
    switch set.kind {
    case PG_QUERY__VARIABLE_SET_KIND__VAR_SET_VALUE:
      return .set(name: name, values: try nodes(set.n_args, set.args).map(settingValue), isLocal: isLocal, tag: "SET")
    case PG_QUERY__VARIABLE_SET_KIND__VAR_SET_DEFAULT:
      return .set(name: name, values: nil, isLocal: isLocal, tag: "SET")
    case PG_QUERY__VARIABLE_SET_KIND__VAR_RESET, PG_QUERY__VARIABLE_SET_KIND__VAR_RESET_ALL:
      return .set(name: name, values: nil, isLocal: false, tag: "RESET")
    case PG_QUERY__VARIABLE_SET_KIND__VAR_SET_MULTI where name != "TRANSACTION SNAPSHOT":
      return .transaction(
        .configure(settings: try transactionSettings(set.n_args, set.args), isForSession: name != "TRANSACTION"))
    case PG_QUERY__VARIABLE_SET_KIND__VAR_SET_MULTI:
      guard !isLocal else { throw unsupported("SET LOCAL TRANSACTION SNAPSHOT") }
      return .transaction(.importSnapshot(try words(set.n_args, set.args).joined()))
    default: throw unsupported("SET … FROM CURRENT")
    }
  }

  /// The only value with a type is that of `SET TIME ZONE INTERVAL '2' HOUR`.
  static func settingValue(_ node: Node) throws -> String {
    guard node.pointee.node_case == PG_QUERY__NODE__NODE_TYPE_CAST else { return try word(node) }
    let modifier = try typeName(node.pointee.type_cast.pointee.type_name).modifier(for: .interval)
    let interval = try IntervalParser.parse(Array(word(node).utf8), modifier: modifier, style: .postgres)
    return "INTERVAL '\(String(utf8: IntervalText.format(try interval.fitted(to: modifier), style: .postgres)))'"
  }

  // MARK: - Cursors and locks

  private static func declare(_ declare: PgQuery__DeclareCursorStmt) throws -> Syntax.CursorCommand {
    // The bits are BINARY, SCROLL, NO SCROLL, INSENSITIVE, ASENSITIVE and WITH HOLD, from 1.
    func has(_ bit: Int32) -> Bool { declare.options & bit != 0 }
    guard !has(2) || !has(4), !has(8) || !has(16) else {
      throw SQLError(
        SQLState("42P11"),
        "cannot specify both \(has(2) && has(4) ? "SCROLL and NO SCROLL" : "ASENSITIVE and INSENSITIVE")")
    }
    let query = try query(declare.query.pointee.select_stmt)
    let locks = !query.locking.isEmpty
    guard !locks || !has(2) && !has(32) else {
      throw SQLError.unsupported("FOR UPDATE or FOR SHARE in a cursor with SCROLL or WITH HOLD")
    }
    guard !locks || !has(8) else { throw SQLError(SQLState("42P11"), "an INSENSITIVE cursor cannot lock rows") }
    for case .modification in query.with?.tables.map(\.statement) ?? [] {
      throw SQLError.unsupported("a data-modifying statement in the WITH clause of a cursor")
    }
    return .declare(
      string(declare.portalname) ?? "", query, has(2) ? .required : has(4) || locks ? .forbidden : .unspecified,
      isHeld: has(32), isBinary: has(1))
  }

  private static func fetch(_ fetch: PgQuery__FetchStmt) -> Syntax.CursorCommand {
    let count = Int(max(fetch.how_many, -.max))
    let movement: Syntax.CursorCommand.Movement =
      switch fetch.direction {
      case PG_QUERY__FETCH_DIRECTION__FETCH_ABSOLUTE: .absolute(count)
      case PG_QUERY__FETCH_DIRECTION__FETCH_RELATIVE: .relative(count)
      case _ where count == 0: .relative(0)
      case PG_QUERY__FETCH_DIRECTION__FETCH_BACKWARD: count > 0 ? .backward(count) : .forward(-count)
      default: count > 0 ? .forward(count) : .backward(-count)
      }
    return .fetch(string(fetch.portalname) ?? "", movement, returnsRows: fetch.ismove == 0)
  }

  private static func lock(_ lock: PgQuery__LockStmt) throws -> Syntax.Statement {
    guard let mode = TableLockMode(rawValue: lock.mode) else { throw unsupported("this lock mode") }
    return .lock(try names(lock.n_relations, lock.relations), mode, waits: lock.nowait == 0)
  }

  // MARK: - VACUUM and ANALYZE

  private static func maintenance(_ vacuum: PgQuery__VacuumStmt) throws -> Syntax.Statement {
    let tag = vacuum.is_vacuumcmd != 0 ? "VACUUM" : "ANALYZE"
    // These tune how PostgreSQL removes old versions, which is automatic here.
    let hints = [
      "full", "freeze", "disable_page_skipping", "index_cleanup", "process_toast", "process_main", "truncate",
      "parallel", "skip_database_stats", "only_database_stats",
    ]
    var analyzes = tag == "ANALYZE"
    for option in try options(vacuum.n_options, vacuum.options) {
      func isOn() throws -> Bool {
        guard let isOn = TextFormat.boolean(option.values.first ?? "on") else {
          throw SQLError(.syntaxError, "\(option.name) requires a Boolean value", at: option.location)
        }
        return isOn
      }
      switch option.name {
      case "verbose": _ = try isOn()
      // It limits the part of PostgreSQL's buffer cache that the statement displaces.
      case "buffer_usage_limit": break
      case "skip_locked": if try isOn() { throw SQLError.unsupported("\(tag) with SKIP_LOCKED", at: option.location) }
      case "analyze" where tag == "VACUUM": analyzes = try isOn()
      case let name where tag == "VACUUM" && hints.contains(name): break
      default: throw SQLError(.syntaxError, "unrecognized \(tag) option \"\(option.name)\"", at: option.location)
      }
    }
    let targets = try nodes(vacuum.n_rels, vacuum.rels).map(\.pointee.vacuum_relation.pointee).map {
      Syntax.MaintenanceTarget(table: try name($0.relation), columns: try words($0.n_va_cols, $0.va_cols))
    }
    guard analyzes || targets.allSatisfy(\.columns.isEmpty) else { throw unsupported("a column list without ANALYZE") }
    return .maintenance(tag: tag, targets, analyzes: analyzes)
  }
}
