import FSCPgQuery
import FSSQLTypes

/// Converts the statements that can contain the query of a view. The catalog stores its text, which the parse tree lacks.
struct ViewParser {
  private typealias Relation = UnsafeMutablePointer<PgQuery__RangeVar>

  /// The text of the statement. Its indices are the locations of the parse tree.
  private let source: ArraySlice<UInt8>
  private let tokens: Tokens

  private init(_ source: ArraySlice<UInt8>) {
    self.source = source
    tokens = Tokens(Array(source))
  }

  /// Returns nil for any other kind of statement.
  static func definition(_ pointer: Parser.Node, source: ArraySlice<UInt8>) throws -> Syntax.Definition? {
    let node = pointer.pointee
    switch node.node_case {
    case PG_QUERY__NODE__NODE_VIEW_STMT: return try ViewParser(source).view(node.view_stmt.pointee)
    case PG_QUERY__NODE__NODE_CREATE_SCHEMA_STMT: return try ViewParser(source).schema(node.create_schema_stmt.pointee)
    case PG_QUERY__NODE__NODE_CREATE_TABLE_AS_STMT
    where node.create_table_as_stmt.pointee.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_MATVIEW:
      return try ViewParser(source).materializedView(node.create_table_as_stmt.pointee)
    default: return nil
    }
  }

  private func view(_ create: PgQuery__ViewStmt) throws -> Syntax.Definition {
    guard Parser.string(create.view.pointee.relpersistence) != "u" else {
      throw SQLError(.syntaxError, "views cannot be unlogged because they do not have storage")
    }
    var view = try Syntax.View(
      name: Parser.name(create.view), columns: Parser.words(create.n_aliases, create.aliases),
      text: query(after: create.view),
      parameters: Parser.storageParameters(Parser.nodes(create.n_options, create.options)))
    if create.with_check_option != PG_QUERY__VIEW_CHECK_OPTION__NO_CHECK_OPTION {
      let option: CheckOption =
        create.with_check_option == PG_QUERY__VIEW_CHECK_OPTION__LOCAL_CHECK_OPTION ? .local : .cascaded
      view.parameters.append(Syntax.StorageParameter(name: "check_option", value: option.rawValue))
    }
    if tokens.list[..<position(of: create.view)].dropLast().last?.kind == PG_QUERY__TOKEN__RECURSIVE {
      let name = Quoting.identifier(view.name.name)
      let columns = view.columns.map(Quoting.identifier).joined(separator: ", ")
      view.text = "WITH RECURSIVE \(name)(\(columns)) AS (\(view.text)) SELECT \(columns) FROM \(name)"
    }
    return .view(.create(view, replaces: create.replace != 0))
  }

  private func materializedView(_ create: PgQuery__CreateTableAsStmt) throws -> Syntax.Definition {
    let into = create.into.pointee
    try Parser.checkTablespace(into.table_space_name)
    guard Parser.string(into.access_method) ?? "heap" == "heap" else {
      throw Parser.unsupported("a table access method")
    }
    guard Parser.string(into.rel.pointee.relpersistence) != "u" else {
      throw SQLError(.featureNotSupported, "materialized views cannot be unlogged")
    }
    let view = try Syntax.View(
      name: Parser.name(into.rel), columns: Parser.words(into.n_col_names, into.col_names),
      text: query(after: into.rel),
      parameters: Parser.storageParameters(Parser.nodes(into.n_options, into.options)))
    return .view(.createMaterialized(view, hasData: into.skip_data == 0, ifNotExists: create.if_not_exists != 0))
  }

  private func position(of relation: Relation) -> Int {
    tokens.list.firstIndex { $0.range.lowerBound == Int(relation.pointee.location) - source.startIndex } ?? 0
  }

  /// Returns the text between AS and the end of the statement, the next element of a schema, or a final WITH clause.
  private func query(after relation: Relation) throws -> String {
    let list = tokens.list
    guard !list.isEmpty,
      let keyword = tokens.first(PG_QUERY__TOKEN__AS, from: tokens.end(ofNameAt: position(of: relation)))
    else {
      throw SQLError(.syntaxError, "a view needs a query")
    }
    // After AS or a dot, a reserved word is a name.
    func isKeyword(_ position: Int, among kinds: [PgQuery__Token]) -> Bool {
      let previous = list[position - 1].kind
      return kinds.contains(list[position].kind) && previous != PG_QUERY__TOKEN__AS
        && previous != PG_QUERY__TOKEN__ASCII_46
    }
    let start = keyword + 1
    var end =
      (start..<list.count).first { isKeyword($0, among: [PG_QUERY__TOKEN__CREATE, PG_QUERY__TOKEN__GRANT]) }
      ?? list.count
    let clauseWords: [PgQuery__Token] = [
      PG_QUERY__TOKEN__NO, PG_QUERY__TOKEN__DATA_P, PG_QUERY__TOKEN__LOCAL, PG_QUERY__TOKEN__CASCADED,
      PG_QUERY__TOKEN__CHECK,
      PG_QUERY__TOKEN__OPTION,
    ]
    if let last = (start..<end).last(where: { !clauseWords.contains(list[$0].kind) }),
      isKeyword(last, among: [PG_QUERY__TOKEN__WITH])
    {
      end = last
    }
    return String(utf8: source.prefix(list[end - 1].range.upperBound).dropFirst(list[start].range.lowerBound))
  }

  // MARK: - CREATE SCHEMA

  private func schema(_ create: PgQuery__CreateSchemaStmt) throws -> Syntax.Definition {
    .createSchema(
      Parser.string(create.schemaname), owner: create.authrole.map(Parser.role) ?? .current,
      try Parser.nodes(create.n_schema_elts, create.schema_elts).map(element), ifNotExists: create.if_not_exists != 0)
  }

  private func element(_ pointer: Parser.Node) throws -> Syntax.SchemaElement {
    let node = pointer.pointee
    func element(_ kind: Syntax.SchemaElement.Kind, _ relation: Relation?) throws -> Syntax.SchemaElement {
      try Syntax.SchemaElement(
        kind: kind, relation: relation.map { try Parser.name($0) },
        statement: kind == .view ? .definition(view(node.view_stmt.pointee)) : Parser.statement(pointer))
    }
    switch node.node_case {
    case PG_QUERY__NODE__NODE_CREATE_SEQ_STMT: return try element(.sequence, node.create_seq_stmt.pointee.sequence)
    case PG_QUERY__NODE__NODE_CREATE_STMT: return try element(.table, node.create_stmt.pointee.relation)
    case PG_QUERY__NODE__NODE_VIEW_STMT: return try element(.view, node.view_stmt.pointee.view)
    case PG_QUERY__NODE__NODE_INDEX_STMT: return try element(.index, node.index_stmt.pointee.relation)
    case PG_QUERY__NODE__NODE_CREATE_TRIG_STMT: return try element(.trigger, node.create_trig_stmt.pointee.relation)
    default: return try element(.grant, nil)
    }
  }
}
