import FSCPgQuery

/// Names statements and clauses in SQL's words, for messages. The parser's own names are abbreviated or in another order.
enum FeatureNames {
  /// Names a statement, a clause or a kind of expression.
  static func name(of node: Parser.Node) -> String {
    if node.pointee.node_case == PG_QUERY__NODE__NODE_DEFINE_STMT {
      let kind = node.pointee.define_stmt.pointee.kind
      guard kind == PG_QUERY__OBJECT_TYPE__OBJECT_TYPE else { return "CREATE " + name(of: kind) }
      return "CREATE TYPE for a base type or a shell type"
    }
    let field = String(cString: fs_pg_node_name(node))
    return nodes[field] ?? field.split(separator: "_").filter { $0 != "stmt" }.joined(separator: " ").uppercased()
  }

  /// Returns the keywords for a kind of object, such as `FOREIGN TABLE`.
  static func name(of type: PgQuery__ObjectType) -> String {
    let constant = suffix(of: fs_pg_object_type_name(type))
    return objects[constant] ?? constant.split(separator: "_").joined(separator: " ")
  }

  /// Returns the keywords of an action of ALTER TABLE, such as `ATTACH PARTITION`.
  static func name(of action: PgQuery__AlterTableType) -> String {
    let constant = suffix(of: fs_pg_alter_table_type_name(action))
    let words = constant.map { $0.isUppercase ? " \($0)" : String($0) }.joined().split(separator: " ")
    return tableActions[constant] ?? words.map { $0.uppercased() }.joined(separator: " ")
  }

  /// Removes the prefix of an enumeration constant, such as `OBJECT_` or `AT_`.
  private static func suffix(of constant: UnsafePointer<CChar>) -> String {
    String(String(cString: constant).drop { $0 != "_" }.dropFirst())
  }

  // The tables have the names that do not follow from the parser's. They are never iterated.

  private static let nodes: [String: String] = [
    "alter_database_refresh_coll_stmt": "ALTER DATABASE … REFRESH COLLATION VERSION",
    "alter_database_set_stmt": "ALTER DATABASE … SET",
    "alter_event_trig_stmt": "ALTER EVENT TRIGGER",
    "alter_fdw_stmt": "ALTER FOREIGN DATA WRAPPER",
    "alter_foreign_server_stmt": "ALTER SERVER",
    "alter_object_depends_stmt": "ALTER … DEPENDS ON EXTENSION",
    "alter_op_family_stmt": "ALTER OPERATOR FAMILY",
    "alter_role_set_stmt": "ALTER ROLE … SET",
    "alter_table_move_all_stmt": "ALTER … ALL IN TABLESPACE",
    "alter_table_space_options_stmt": "ALTER TABLESPACE",
    "alter_tsconfiguration_stmt": "ALTER TEXT SEARCH CONFIGURATION",
    "alter_tsdictionary_stmt": "ALTER TEXT SEARCH DICTIONARY",
    "alter_type_stmt": "ALTER TYPE … SET (…)",
    "check_point_stmt": "CHECKPOINT",
    "composite_type_stmt": "a composite type",
    "create_am_stmt": "CREATE ACCESS METHOD",
    "create_event_trig_stmt": "CREATE EVENT TRIGGER",
    "create_fdw_stmt": "CREATE FOREIGN DATA WRAPPER",
    "create_foreign_server_stmt": "CREATE SERVER",
    "create_op_class_stmt": "CREATE OPERATOR CLASS",
    "create_op_family_stmt": "CREATE OPERATOR FAMILY",
    "create_plang_stmt": "CREATE LANGUAGE",
    "create_table_space_stmt": "CREATE TABLESPACE",
    "drop_table_space_stmt": "DROP TABLESPACE",
    "multi_assign_ref": "assigning to several columns in this place",
    "range_table_func": "XMLTABLE",
    "refresh_mat_view_stmt": "REFRESH MATERIALIZED VIEW",
    "rule_stmt": "CREATE RULE",
    "sec_label_stmt": "SECURITY LABEL",
    "xml_expr": "XML",
    "xml_serialize": "XMLSERIALIZE",
  ]

  private static let objects: [String: String] = [
    "DOMCONSTRAINT": "CONSTRAINT … ON DOMAIN",
    "FDW": "FOREIGN DATA WRAPPER",
    "FOREIGN_SERVER": "SERVER",
    "LARGEOBJECT": "LARGE OBJECT",
    "MATVIEW": "MATERIALIZED VIEW",
    "OPCLASS": "OPERATOR CLASS",
    "OPFAMILY": "OPERATOR FAMILY",
    "PARAMETER_ACL": "PARAMETER",
    "STATISTIC_EXT": "STATISTICS",
    "TABCONSTRAINT": "CONSTRAINT",
    "TSCONFIGURATION": "TEXT SEARCH CONFIGURATION",
    "TSDICTIONARY": "TEXT SEARCH DICTIONARY",
    "TSPARSER": "TEXT SEARCH PARSER",
    "TSTEMPLATE": "TEXT SEARCH TEMPLATE",
  ]

  private static let tableActions: [String: String] = [
    "AddInherit": "INHERIT",
    "AddOf": "OF",
    "AlterColumnGenericOptions": "ALTER COLUMN … OPTIONS",
    "ChangeOwner": "OWNER TO together with other actions",
    "ColumnDefault": "ALTER COLUMN … SET DEFAULT or DROP DEFAULT",
    "DetachPartitionFinalize": "DETACH PARTITION … FINALIZE",
    "DropCluster": "SET WITHOUT CLUSTER",
    "DropInherit": "NO INHERIT",
    "DropOf": "NOT OF",
    "DropOids": "SET WITHOUT OIDS",
    "GenericOptions": "OPTIONS",
    "ResetOptions": "ALTER COLUMN … RESET (…)",
    "ResetRelOptions": "RESET (…)",
    "SetCompression": "ALTER COLUMN … SET COMPRESSION",
    "SetOptions": "ALTER COLUMN … SET (…)",
    "SetRelOptions": "SET (…)",
    "SetStatistics": "ALTER COLUMN … SET STATISTICS",
    "SetStorage": "ALTER COLUMN … SET STORAGE",
    "SetTableSpace": "SET TABLESPACE",
    "SetUnLogged": "SET UNLOGGED",
  ]
}
