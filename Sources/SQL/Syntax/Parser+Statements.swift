import FSCPgQuery

extension Parser {
  static func statement(_ pointer: Node) throws -> Syntax.Statement {
    let node = pointer.pointee
    switch node.node_case {
    case PG_QUERY__NODE__NODE_SELECT_STMT:
      let query = try query(node.select_stmt, allowsInto: true)
      return try node.select_stmt.pointee.into_clause.map {
        .definition(try createTable($0.pointee, as: query, ifNotExists: false))
      } ?? .query(query)
    case PG_QUERY__NODE__NODE_INSERT_STMT: return .modification(try modification(node.insert_stmt.pointee))
    case PG_QUERY__NODE__NODE_UPDATE_STMT: return .modification(try modification(node.update_stmt.pointee))
    case PG_QUERY__NODE__NODE_DELETE_STMT: return .modification(try modification(node.delete_stmt.pointee))
    case PG_QUERY__NODE__NODE_COPY_STMT: return .copy(try copy(node.copy_stmt.pointee))
    case PG_QUERY__NODE__NODE_EXPLAIN_STMT:
      let explain = node.explain_stmt.pointee
      return .explain(try statement(explain.query), try options(explain.n_options, explain.options))
    case PG_QUERY__NODE__NODE_TRANSACTION_STMT: return .transaction(try transaction(node.transaction_stmt.pointee))
    case PG_QUERY__NODE__NODE_VARIABLE_SET_STMT: return try set(node.variable_set_stmt.pointee)
    case PG_QUERY__NODE__NODE_VARIABLE_SHOW_STMT: return .show(string(node.variable_show_stmt.pointee.name) ?? "")
    case PG_QUERY__NODE__NODE_DISCARD_STMT:
      return .discard(["ALL", "PLANS", "SEQUENCES", "TEMP"][Int(node.discard_stmt.pointee.target.rawValue) - 1])
    case PG_QUERY__NODE__NODE_PREPARE_STMT:
      let prepare = node.prepare_stmt.pointee
      let types = try nodes(prepare.n_argtypes, prepare.argtypes).map { try typeName($0.pointee.type_name) }
      return .prepare(string(prepare.name) ?? "", types, try statement(prepare.query))
    case PG_QUERY__NODE__NODE_EXECUTE_STMT:
      let execute = node.execute_stmt.pointee
      return .execute(string(execute.name) ?? "", try expressions(execute.n_params, execute.params))
    case PG_QUERY__NODE__NODE_DEALLOCATE_STMT: return .deallocate(string(node.deallocate_stmt.pointee.name))
    case PG_QUERY__NODE__NODE_VACUUM_STMT:
      let vacuum = node.vacuum_stmt.pointee
      let tables = try nodes(vacuum.n_rels, vacuum.rels).map { try name($0.pointee.vacuum_relation.pointee.relation) }
      return .maintenance(tag: vacuum.is_vacuumcmd != 0 ? "VACUUM" : "ANALYZE", tables)
    default: return .definition(try definition(pointer))
    }
  }

  private static func copy(_ copy: PgQuery__CopyStmt) throws -> Syntax.Copy {
    guard copy.is_program == 0, string(copy.filename) == nil else {
      throw SQLError.unsupported(
        "COPY with a file or a program on the server", hint: "Use STDIN or STDOUT, or psql's \\copy.")
    }
    guard copy.where_clause == nil else { throw unsupported("COPY … WHERE") }
    let (options, columns) = (try options(copy.n_options, copy.options), try words(copy.n_attlist, copy.attlist))
    guard let relation = copy.relation else {
      return Syntax.Copy(direction: .to(try statement(copy.query)), options: options)
    }
    guard copy.is_from == 0 else {
      return Syntax.Copy(
        direction: .from(try name(relation), columns: columns.map { Syntax.Name(name: $0) }), options: options)
    }
    let targets = (columns.isEmpty ? [.star([])] : columns.map { .column([$0]) }).map {
      Syntax.Target(expression: Syntax.Expression($0))
    }
    let select = Syntax.Select(targets: targets, from: [.table(try name(relation), nil)])
    return Syntax.Copy(direction: .to(.query(Syntax.Query(.select(select)))), options: options)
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
    default: throw unsupported("a prepared transaction")
    }
  }

  private static func set(_ set: PgQuery__VariableSetStmt) throws -> Syntax.Statement {
    let (name, isLocal) = (string(set.name), set.is_local != 0)
    switch set.kind {
    case PG_QUERY__VARIABLE_SET_KIND__VAR_SET_VALUE:
      return .set(name: name, values: try words(set.n_args, set.args), isLocal: isLocal, tag: "SET")
    case PG_QUERY__VARIABLE_SET_KIND__VAR_SET_DEFAULT:
      return .set(name: name, values: nil, isLocal: isLocal, tag: "SET")
    case PG_QUERY__VARIABLE_SET_KIND__VAR_RESET, PG_QUERY__VARIABLE_SET_KIND__VAR_RESET_ALL:
      return .set(name: name, values: nil, isLocal: false, tag: "RESET")
    case PG_QUERY__VARIABLE_SET_KIND__VAR_SET_MULTI where name != "TRANSACTION SNAPSHOT":
      return .transaction(
        .configure(settings: try transactionSettings(set.n_args, set.args), isForSession: name != "TRANSACTION"))
    default: throw unsupported("SET TRANSACTION SNAPSHOT or SET … FROM CURRENT")
    }
  }

  // MARK: - Definitions

  private static func definition(_ pointer: Node) throws -> Syntax.Definition {
    let node = pointer.pointee
    switch node.node_case {
    case PG_QUERY__NODE__NODE_CREATE_STMT: return try createTable(node.create_stmt.pointee)
    case PG_QUERY__NODE__NODE_CREATE_TABLE_AS_STMT:
      let create = node.create_table_as_stmt.pointee
      guard create.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_TABLE else { throw unsupported("a materialized view") }
      guard case .query(let query) = try statement(create.query) else { throw unsupported("CREATE TABLE … AS EXECUTE") }
      return try createTable(create.into.pointee, as: query, ifNotExists: create.if_not_exists != 0)
    case PG_QUERY__NODE__NODE_ALTER_TABLE_STMT:
      let alter = node.alter_table_stmt.pointee
      guard alter.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_TABLE else {
        throw unsupported("this form of ALTER " + keywords(fs_pg_object_type_name(alter.objtype)))
      }
      let changes = try nodes(alter.n_cmds, alter.cmds).map { try tableChange($0.pointee.alter_table_cmd.pointee) }
      return .alterTable(try name(alter.relation), changes, ifExists: alter.missing_ok != 0)
    case PG_QUERY__NODE__NODE_INDEX_STMT: return try createIndex(node.index_stmt.pointee)
    case PG_QUERY__NODE__NODE_CREATE_SEQ_STMT:
      let create = node.create_seq_stmt.pointee
      return .createSequence(
        try name(create.sequence), try options(create.n_options, create.options), ifNotExists: create.if_not_exists != 0
      )
    case PG_QUERY__NODE__NODE_ALTER_SEQ_STMT:
      let alter = node.alter_seq_stmt.pointee
      return .alterSequence(
        try name(alter.sequence), try options(alter.n_options, alter.options), ifExists: alter.missing_ok != 0)
    case PG_QUERY__NODE__NODE_CREATE_SCHEMA_STMT:
      let create = node.create_schema_stmt.pointee
      guard create.authrole == nil, create.n_schema_elts == 0 else {
        throw unsupported("CREATE SCHEMA with an owner or with elements")
      }
      return .createSchema(string(create.schemaname) ?? "", ifNotExists: create.if_not_exists != 0)
    case PG_QUERY__NODE__NODE_DROP_STMT: return try drop(node.drop_stmt.pointee)
    case PG_QUERY__NODE__NODE_TRUNCATE_STMT:
      let truncate = node.truncate_stmt.pointee
      return .truncate(
        try nodes(truncate.n_relations, truncate.relations).map { try name($0.pointee.range_var) },
        restartsIdentity: truncate.restart_seqs != 0)
    case PG_QUERY__NODE__NODE_CREATEDB_STMT: return try createDatabase(node.createdb_stmt.pointee)
    case PG_QUERY__NODE__NODE_DROPDB_STMT:
      return .dropDatabase(
        string(node.dropdb_stmt.pointee.dbname) ?? "", ifExists: node.dropdb_stmt.pointee.missing_ok != 0)
    default: throw unsupported(pointer)
    }
  }

  /// Accepts the parameters that only tune PostgreSQL's storage, which have no effect here.
  private static func checkStorageParameters(_ count: Int, _ items: NodeList, tablespace: UnsafeMutablePointer<CChar>?)
    throws
  {
    guard string(tablespace) ?? "pg_default" == "pg_default" else { throw unsupported("a tablespace") }
    for option in try options(count, items) where option.name != "fillfactor" && !option.name.hasPrefix("autovacuum_") {
      throw SQLError.unsupported("the storage parameter \"\(option.name)\"", at: option.location)
    }
  }

  private static func createTable(_ into: PgQuery__IntoClause, as query: Syntax.Query, ifNotExists: Bool) throws
    -> Syntax.Definition
  {
    try checkStorageParameters(into.n_options, into.options, tablespace: into.table_space_name)
    guard string(into.access_method) ?? "heap" == "heap" else { throw unsupported("a table access method") }
    return .createTableAs(
      try name(into.rel), columns: try words(into.n_col_names, into.col_names), query, hasData: into.skip_data == 0,
      ifNotExists: ifNotExists)
  }

  private static func createTable(_ create: PgQuery__CreateStmt) throws -> Syntax.Definition {
    guard create.n_inh_relations == 0, create.partspec == nil, create.of_typename == nil else {
      throw unsupported("table inheritance or partitioning")
    }
    guard string(create.access_method) ?? "heap" == "heap" else { throw unsupported("a table access method") }
    guard create.oncommit == PG_QUERY__ON_COMMIT_ACTION__ONCOMMIT_NOOP else { throw unsupported("ON COMMIT") }
    try checkStorageParameters(create.n_options, create.options, tablespace: create.tablespacename)
    var (columns, constraints) = ([Syntax.Column](), [Syntax.Constraint]())
    for element in nodes(create.n_table_elts, create.table_elts) {
      switch element.pointee.node_case {
      case PG_QUERY__NODE__NODE_COLUMN_DEF:
        columns.append(try column(element.pointee.column_def.pointee, adding: &constraints))
      case PG_QUERY__NODE__NODE_CONSTRAINT:
        constraints.append(try constraint(element.pointee.constraint.pointee, on: nil))
      default: throw unsupported(element)
      }
    }
    return .createTable(try name(create.relation), columns, constraints, ifNotExists: create.if_not_exists != 0)
  }

  private static func column(_ definition: PgQuery__ColumnDef, adding constraints: inout [Syntax.Constraint]) throws
    -> Syntax.Column
  {
    let name = Syntax.Name(name: string(definition.colname) ?? "", location: Int(definition.location))
    var column = Syntax.Column(name: name, type: try typeName(definition.type_name))
    if let clause = definition.coll_clause?.pointee {
      try Collation.check(self.name(words(clause.n_collname, clause.collname)))
    }
    guard string(definition.compression) == nil else { throw unsupported("COMPRESSION", definition.location) }
    for item in nodes(definition.n_constraints, definition.constraints).map(\.pointee.constraint.pointee) {
      func conflict(_ message: String) -> SQLError {
        SQLError(.syntaxError, "\(message) for column \"\(name.name)\"", at: Int(item.location))
      }
      switch item.contype {
      case PG_QUERY__CONSTR_TYPE__CONSTR_NULL, PG_QUERY__CONSTR_TYPE__CONSTR_NOTNULL:
        let isNotNull = item.contype == PG_QUERY__CONSTR_TYPE__CONSTR_NOTNULL
        guard column.isNotNull ?? isNotNull == isNotNull else {
          throw conflict("conflicting NULL/NOT NULL declarations")
        }
        column.isNotNull = isNotNull
      case PG_QUERY__CONSTR_TYPE__CONSTR_DEFAULT, PG_QUERY__CONSTR_TYPE__CONSTR_IDENTITY:
        guard column.defaultValue == nil, column.identity == nil else {
          throw conflict("multiple default values specified")
        }
        column.defaultValue = try optionalExpression(item.raw_expr)
        if column.defaultValue == nil {
          column.identity = (string(item.generated_when) == "a", try options(item.n_options, item.options))
        }
      case PG_QUERY__CONSTR_TYPE__CONSTR_ATTR_NOT_DEFERRABLE, PG_QUERY__CONSTR_TYPE__CONSTR_ATTR_IMMEDIATE: break
      default: constraints.append(try constraint(item, on: name))
      }
    }
    return column
  }

  private static func constraint(_ item: PgQuery__Constraint, on column: Syntax.Name?) throws -> Syntax.Constraint {
    guard item.deferrable == 0 || item.contype == PG_QUERY__CONSTR_TYPE__CONSTR_FOREIGN else {
      throw unsupported("a deferrable constraint", item.location)
    }
    guard item.n_including == 0, string(item.indexname) == nil, item.skip_validation == 0 else {
      throw unsupported("INCLUDE, USING INDEX or NOT VALID", item.location)
    }
    try checkStorageParameters(item.n_options, item.options, tablespace: item.indexspace)
    let names =
      try column.map { [$0] }
      ?? words(item.n_keys, item.keys).map { Syntax.Name(name: $0, location: Int(item.location)) }
    let columns = names.map { Syntax.IndexColumn(name: $0) }
    let kind: Syntax.Constraint.Kind =
      switch item.contype {
      case PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY: .primaryKey(columns)
      case PG_QUERY__CONSTR_TYPE__CONSTR_UNIQUE: .unique(columns, nullsAreDistinct: item.nulls_not_distinct == 0)
      case PG_QUERY__CONSTR_TYPE__CONSTR_CHECK: .check(try expression(item.raw_expr))
      case PG_QUERY__CONSTR_TYPE__CONSTR_FOREIGN: throw unsupported("a foreign key", item.location)
      case PG_QUERY__CONSTR_TYPE__CONSTR_GENERATED: throw unsupported("a generated column", item.location)
      case PG_QUERY__CONSTR_TYPE__CONSTR_EXCLUSION: throw unsupported("an exclusion constraint", item.location)
      default: throw unsupported("a deferrable constraint", item.location)
      }
    return Syntax.Constraint(name: string(item.conname), kind: kind, location: Int(item.location))
  }

  private static func tableChange(_ change: PgQuery__AlterTableCmd) throws -> Syntax.TableChange {
    let name = string(change.name) ?? ""
    switch change.subtype {
    case PG_QUERY__ALTER_TABLE_TYPE__AT_AddConstraint:
      return .addConstraint(try constraint(change.def.pointee.constraint.pointee, on: nil))
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DropConstraint: return .dropConstraint(name, ifExists: change.missing_ok != 0)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_ColumnDefault:
      return .setDefault(column: name, try optionalExpression(change.def))
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetNotNull: return .setNotNull(column: name, true)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DropNotNull: return .setNotNull(column: name, false)
    default: throw unsupported("ALTER TABLE … " + keywords(fs_pg_alter_table_type_name(change.subtype)))
    }
  }

  static func indexColumns(_ count: Int, _ items: NodeList) throws -> [Syntax.IndexColumn] {
    try nodes(count, items).map(\.pointee.index_elem.pointee).map { element in
      guard let column = string(element.name) else { throw unsupported("an index on an expression") }
      guard element.n_opclass == 0 else { throw unsupported("an operator class") }
      if element.n_collation > 0 { try Collation.check(name(words(element.n_collation, element.collation))) }
      let order = try sortOrder(element.ordering, element.nulls_ordering)
      return Syntax.IndexColumn(
        name: Syntax.Name(name: column), isDescending: order.isDescending, nullsFirst: order.nullsFirst)
    }
  }

  private static func createIndex(_ create: PgQuery__IndexStmt) throws -> Syntax.Definition {
    guard string(create.access_method) ?? "btree" == "btree" else {
      throw unsupported("the index method \(string(create.access_method) ?? "")")
    }
    guard create.where_clause == nil else { throw unsupported("a partial index") }
    guard create.n_index_including_params == 0 else { throw unsupported("INCLUDE") }
    guard create.concurrent == 0 else { throw unsupported("CREATE INDEX CONCURRENTLY") }
    try checkStorageParameters(create.n_options, create.options, tablespace: create.table_space)
    return .createIndex(
      string(create.idxname), table: try name(create.relation),
      try indexColumns(create.n_index_params, create.index_params),
      isUnique: create.unique != 0, nullsAreDistinct: create.nulls_not_distinct == 0,
      ifNotExists: create.if_not_exists != 0)
  }

  private static func drop(_ drop: PgQuery__DropStmt) throws -> Syntax.Definition {
    let keywords = keywords(fs_pg_object_type_name(drop.remove_type))
    guard let kind = Syntax.ObjectKind(rawValue: keywords.asciiLowercased), drop.concurrent == 0 else {
      throw unsupported("DROP \(keywords)\(drop.concurrent == 0 ? "" : " CONCURRENTLY")")
    }
    return .drop(
      kind, try nodes(drop.n_objects, drop.objects).map { try name(items($0).map(word)) },
      ifExists: drop.missing_ok != 0,
      cascades: drop.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE)
  }

  private static func createDatabase(_ create: PgQuery__CreatedbStmt) throws -> Syntax.Definition {
    for option in try options(create.n_options, create.options) {
      guard let value = option.values.first else { continue }
      switch option.name {
      case "encoding" where Settings.isUTF8(value), "template" where ["template0", "template1"].contains(value): break
      case "locale", "lc_collate", "lc_ctype": try Collation.check(Syntax.Name(name: value))
      default: throw SQLError.unsupported("CREATE DATABASE with \(option.name) \(value)", at: option.location)
      }
    }
    return .createDatabase(string(create.dbname) ?? "")
  }
}

enum Collation {
  /// Throws 0A000 unless the collation sorts by code point.
  static func check(_ name: Syntax.Name) throws {
    guard ["default", "C", "POSIX", "C.utf8", "C.UTF-8", "ucs_basic"].contains(name.name) else {
      throw SQLError.unsupported(
        "the collation \"\(name.name)\"", hint: "Text is always sorted by code point.", at: name.location)
    }
  }
}
