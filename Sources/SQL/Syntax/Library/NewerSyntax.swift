import FSCPgQuery
import FSSQLTypes

/// Finds the syntax that PostgreSQL 16 and 17 have added. Release 1.1 cannot parse it, so it is not stored before cluster version 3
/// (Docs/Decisions/0227).
struct NewerSyntax {
  private let text: [UInt8]
  /// Some new spellings give the same tree as an old one. Only the statements that have such spellings are scanned.
  private lazy var tokens = Tokens(text)
  private lazy var hasMatchedBy = contains([
    PG_QUERY__TOKEN__WHEN, PG_QUERY__TOKEN__NOT, PG_QUERY__TOKEN__MATCHED, PG_QUERY__TOKEN__BY,
  ])
  private lazy var hasNoIndent = contains([PG_QUERY__TOKEN__NO, PG_QUERY__TOKEN__INDENT, PG_QUERY__TOKEN__ASCII_41])

  private static let vacuumOptions = [
    "buffer_usage_limit", "only_database_stats", "process_main", "skip_database_stats",
  ]

  private init(_ text: [UInt8]) { self.text = text }

  /// Returns the name of one feature, or nil if the tree has none.
  static func find(in tree: ParseTree, of text: [UInt8]) -> String? {
    var syntax = NewerSyntax(text)
    var found = syntax.numberFeature()
    tree.walk(
      nodes: { pointer in
        guard found == nil else { return }
        let node = pointer.pointee
        found = Self.jsonFeature(node) ?? syntax.queryFeature(node) ?? syntax.commandFeature(node)
      }, strings: { _ in })
    return found
  }

  private mutating func numberFeature() -> String? {
    let numbers = tokens.list.filter { $0.kind == PG_QUERY__TOKEN__ICONST || $0.kind == PG_QUERY__TOKEN__FCONST }
    let isNewer = numbers.contains { [text] in NumberSpelling.isNewer(text[$0.range]) }
    return isNewer ? "a number with underscores or in a base other than 10" : nil
  }

  private static func jsonFeature(_ node: PgQuery__Node) -> String? {
    switch node.node_case {
    case PG_QUERY__NODE__NODE_JSON_ARRAY_AGG: "JSON_ARRAYAGG"
    case PG_QUERY__NODE__NODE_JSON_ARRAY_CONSTRUCTOR, PG_QUERY__NODE__NODE_JSON_ARRAY_QUERY_CONSTRUCTOR: "JSON_ARRAY"
    case PG_QUERY__NODE__NODE_JSON_FUNC_EXPR: "JSON_EXISTS, JSON_QUERY or JSON_VALUE"
    case PG_QUERY__NODE__NODE_JSON_IS_PREDICATE: "IS JSON"
    case PG_QUERY__NODE__NODE_JSON_OBJECT_AGG: "JSON_OBJECTAGG"
    case PG_QUERY__NODE__NODE_JSON_OBJECT_CONSTRUCTOR: "the constructor JSON_OBJECT"
    case PG_QUERY__NODE__NODE_JSON_PARSE_EXPR: "the constructor JSON"
    case PG_QUERY__NODE__NODE_JSON_SCALAR_EXPR: "JSON_SCALAR"
    case PG_QUERY__NODE__NODE_JSON_SERIALIZE_EXPR: "JSON_SERIALIZE"
    case PG_QUERY__NODE__NODE_JSON_TABLE: "JSON_TABLE"
    default: nil
    }
  }

  private mutating func queryFeature(_ node: PgQuery__Node) -> String? {
    switch node.node_case {
    case PG_QUERY__NODE__NODE_MERGE_SUPPORT_FUNC: "MERGE_ACTION"
    case PG_QUERY__NODE__NODE_MERGE_STMT where node.merge_stmt.pointee.n_returning_list > 0: "MERGE with RETURNING"
    case PG_QUERY__NODE__NODE_MERGE_STMT where hasMatchedBy: "WHEN NOT MATCHED BY SOURCE or BY TARGET"
    case PG_QUERY__NODE__NODE_RANGE_SUBSELECT where node.range_subselect.pointee.alias == nil:
      "a subquery in FROM without an alias"
    case PG_QUERY__NODE__NODE_FUNC_CALL where Self.isAtLocal(node.func_call.pointee): "AT LOCAL"
    case PG_QUERY__NODE__NODE_XML_SERIALIZE where node.xml_serialize.pointee.indent != 0 || hasNoIndent: "XMLSERIALIZE"
    default: nil
    }
  }

  private static func isAtLocal(_ call: PgQuery__FuncCall) -> Bool {
    call.funcformat == PG_QUERY__COERCION_FORM__COERCE_SQL_SYNTAX && call.n_args == 1
      && string(in: call.funcname[call.n_funcname - 1]) == "timezone"
  }

  private mutating func commandFeature(_ node: PgQuery__Node) -> String? {
    switch node.node_case {
    case PG_QUERY__NODE__NODE_ALTER_TABLE_CMD: Self.feature(node.alter_table_cmd.pointee)
    case PG_QUERY__NODE__NODE_COLUMN_DEF where Parser.string(node.column_def.pointee.storage_name) != nil:
      "STORAGE in the definition of a column"
    case PG_QUERY__NODE__NODE_ALTER_DOMAIN_STMT where Self.addsNotNull(node.alter_domain_stmt.pointee):
      "ALTER DOMAIN … ADD NOT NULL"
    case PG_QUERY__NODE__NODE_ALTER_OPERATOR_STMT:
      bareOption(node.alter_operator_stmt.pointee.n_options, node.alter_operator_stmt.pointee.options)
    case PG_QUERY__NODE__NODE_ALTER_TYPE_STMT:
      bareOption(node.alter_type_stmt.pointee.n_options, node.alter_type_stmt.pointee.options)
    case PG_QUERY__NODE__NODE_CREATE_STATS_STMT where node.create_stats_stmt.pointee.n_defnames == 0:
      "CREATE STATISTICS"
    case PG_QUERY__NODE__NODE_ALTER_STATS_STMT where node.alter_stats_stmt.pointee.stxstattarget == nil:
      "ALTER STATISTICS"
    case PG_QUERY__NODE__NODE_CLUSTER_STMT: feature(node.cluster_stmt.pointee)
    case PG_QUERY__NODE__NODE_COPY_STMT: feature(node.copy_stmt.pointee)
    case PG_QUERY__NODE__NODE_GRANT_ROLE_STMT: feature(node.grant_role_stmt.pointee)
    case PG_QUERY__NODE__NODE_GRANT_STMT: Self.feature(node.grant_stmt.pointee)
    case PG_QUERY__NODE__NODE_ALTER_DEFAULT_PRIVILEGES_STMT:
      Self.feature(node.alter_default_privileges_stmt.pointee.action.pointee)
    case PG_QUERY__NODE__NODE_VACUUM_STMT: Self.feature(node.vacuum_stmt.pointee)
    case PG_QUERY__NODE__NODE_REINDEX_STMT
    where node.reindex_stmt.pointee.relation == nil && Parser.string(node.reindex_stmt.pointee.name) == nil:
      "REINDEX without the name of the database"
    default: nil
    }
  }

  private static func feature(_ change: PgQuery__AlterTableCmd) -> String? {
    switch change.subtype {
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetExpression: "ALTER COLUMN … SET EXPRESSION"
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetStatistics where change.def == nil: "SET STATISTICS DEFAULT"
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetStorage where string(in: change.def) == "default": "SET STORAGE DEFAULT"
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetAccessMethod where Parser.string(change.name) == nil:
      "SET ACCESS METHOD DEFAULT"
    default: nil
    }
  }

  private static func addsNotNull(_ alter: PgQuery__AlterDomainStmt) -> Bool {
    Parser.string(alter.subtype) == "C"
      && alter.def.pointee.constraint.pointee.contype == PG_QUERY__CONSTR_TYPE__CONSTR_NOTNULL
  }

  private static func feature(_ grant: PgQuery__GrantStmt) -> String? {
    let names = Parser.nodes(grant.n_privileges, grant.privileges).map {
      Parser.string($0.pointee.access_priv.pointee.priv_name)
    }
    return names.contains("maintain") ? "the privilege MAINTAIN" : nil
  }

  private static func feature(_ vacuum: PgQuery__VacuumStmt) -> String? {
    let names = options(vacuum.n_options, vacuum.options).compactMap { Parser.string($0.defname) }
    return names.first(where: vacuumOptions.contains).map { "the option \($0.uppercased())" }
  }

  private mutating func feature(_ grant: PgQuery__GrantRoleStmt) -> String? {
    guard let option = Self.options(grant.n_opt, grant.opt).first else { return nil }
    let isAdminOption =
      token(0, from: option) == PG_QUERY__TOKEN__ADMIN && token(1, from: option) == PG_QUERY__TOKEN__OPTION
    return isAdminOption && grant.n_opt == 1 ? nil : "an option of a membership other than ADMIN OPTION"
  }

  private mutating func feature(_ cluster: PgQuery__ClusterStmt) -> String? {
    guard cluster.relation == nil, let option = Self.options(cluster.n_params, cluster.params).first else { return nil }
    return token(-1, from: option) == PG_QUERY__TOKEN__ASCII_40 ? "CLUSTER" : nil
  }

  private mutating func feature(_ copy: PgQuery__CopyStmt) -> String? {
    for option in Self.options(copy.n_options, copy.options) {
      if Self.string(in: option.arg) == "default", token(1, from: option) == PG_QUERY__TOKEN__DEFAULT {
        return "DEFAULT as the value of a COPY option"
      }
      if option.arg?.pointee.node_case == PG_QUERY__NODE__NODE_A_STAR,
        [PG_QUERY__TOKEN__NOT, PG_QUERY__TOKEN__NULL_P].contains(token(1, from: option))
      {
        return "FORCE NULL * or FORCE NOT NULL *"
      }
    }
    return nil
  }

  private mutating func bareOption(_ count: Int, _ list: Parser.NodeList) -> String? {
    let isBare = Self.options(count, list).contains { $0.arg == nil && token(1, from: $0) != PG_QUERY__TOKEN__ASCII_61 }
    return isBare ? "SET with an option that has no value" : nil
  }

  // MARK: - Parts of nodes, and tokens

  private static func options(_ count: Int, _ list: Parser.NodeList) -> [PgQuery__DefElem] {
    Parser.nodes(count, list).map { $0.pointee.def_elem.pointee }
  }

  private static func string(in node: Parser.Node?) -> String? {
    guard let node, node.pointee.node_case == PG_QUERY__NODE__NODE_STRING else { return nil }
    return Parser.string(node.pointee.string.pointee.sval)
  }

  /// Returns the kind of the token at this distance from the start of an option.
  private mutating func token(_ distance: Int, from option: PgQuery__DefElem) -> PgQuery__Token? {
    guard let position = tokens.position(at: Int(option.location)) else { return nil }
    return tokens.kind(at: position + distance)
  }

  private mutating func contains(_ kinds: [PgQuery__Token]) -> Bool {
    let list = tokens.list
    return list.indices.contains { list[$0...].starts(with: kinds) { $0.kind == $1 } }
  }
}
