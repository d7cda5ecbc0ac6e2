import FSCPgQuery
import FSSQLTypes

extension Parser {
  /// Returns nil unless the statement is about add-ons other than operators and casts.
  static func addOnDefinition(_ pointer: Node) throws -> Syntax.AddOnDefinition? {
    let node = pointer.pointee
    switch node.node_case {
    case PG_QUERY__NODE__NODE_CREATE_EXTENSION_STMT:
      let create = node.create_extension_stmt.pointee
      let name = Syntax.Name(name: string(create.extname) ?? "")
      let list = try options(create.n_options, create.options)
      return .init(kind: .extension, action: .create(name, list, ifNotExists: create.if_not_exists != 0))
    case PG_QUERY__NODE__NODE_ALTER_EXTENSION_STMT:
      let alter = node.alter_extension_stmt.pointee
      let list = try options(alter.n_options, alter.options)
      return .init(kind: .extension, action: .alter(Syntax.Name(name: string(alter.extname) ?? ""), .options(list)))
    case PG_QUERY__NODE__NODE_ALTER_EXTENSION_CONTENTS_STMT:
      let alter = node.alter_extension_contents_stmt.pointee
      let change = Syntax.AddOnChange.member(
        try extensionMember(alter.objtype, alter.object), isAdded: alter.action > 0)
      return .init(kind: .extension, action: .alter(Syntax.Name(name: string(alter.extname) ?? ""), change))
    case PG_QUERY__NODE__NODE_DEFINE_STMT:
      let create = node.define_stmt.pointee
      guard let kind = addOnKind(create.kind) else { return nil }
      let list = try optionsWithNames(create.n_definition, create.definition)
      return .init(
        kind: kind,
        action: .create(
          try name(words(create.n_defnames, create.defnames)), list, ifNotExists: create.if_not_exists != 0))
    case PG_QUERY__NODE__NODE_ALTER_COLLATION_STMT:
      let alter = node.alter_collation_stmt.pointee
      return .init(kind: .collation, action: .alter(try name(words(alter.n_collname, alter.collname)), .refreshVersion))
    case PG_QUERY__NODE__NODE_ALTER_TSDICTIONARY_STMT:
      let alter = node.alter_tsdictionary_stmt.pointee
      let list = try optionsWithNames(alter.n_options, alter.options)
      return .init(kind: .dictionary, action: .alter(try name(words(alter.n_dictname, alter.dictname)), .options(list)))
    case PG_QUERY__NODE__NODE_ALTER_TSCONFIGURATION_STMT:
      return .init(kind: .configuration, action: try alterMapping(node.alter_tsconfiguration_stmt.pointee))
    case PG_QUERY__NODE__NODE_CREATE_STATS_STMT:
      return .init(kind: .statistics, action: .createStatistics(try statistics(node.create_stats_stmt.pointee)))
    case PG_QUERY__NODE__NODE_ALTER_STATS_STMT:
      let alter = node.alter_stats_stmt.pointee
      let target = try items(alter.stxstattarget).first.flatMap { Int(try word($0)) } ?? -1
      let change = Syntax.AddOnChange.statisticsTarget(target, ifExists: alter.missing_ok != 0)
      return .init(kind: .statistics, action: .alter(try name(words(alter.n_defnames, alter.defnames)), change))
    case PG_QUERY__NODE__NODE_DROP_STMT:
      let drop = node.drop_stmt.pointee
      guard let kind = addOnKind(drop.remove_type) else { return nil }
      let names = try nodes(drop.n_objects, drop.objects).map(addOnName)
      let cascades = drop.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE
      return .init(kind: kind, action: .drop(names, ifExists: drop.missing_ok != 0, cascades: cascades))
    default: return try alterAddOn(node)
    }
  }

  private static func extensionMember(_ type: PgQuery__ObjectType, _ node: Node?) throws -> Syntax.ExtensionMember {
    if let name = try OperatorParser.name(type, node) { return .operatorOrCast(name) }
    if let kind = addOnKind(type) { return .addOn(kind, try addOnName(node)) }
    if isRoutine(type), let node { return .routine(try routineName(node.pointee.object_with_args.pointee, type)) }
    return .object(
      Syntax.Object(kind: try kind(type, in: "ALTER EXTENSION … ADD or DROP"), name: try name(parts(node))))
  }

  private static func statistics(_ create: PgQuery__CreateStatsStmt) throws -> Syntax.Statistics {
    let relations = nodes(create.n_relations, create.relations)
    guard relations.count == 1, relations[0].pointee.node_case == PG_QUERY__NODE__NODE_RANGE_VAR else {
      throw unsupported("CREATE STATISTICS on anything but a single table")
    }
    let keys = try nodes(create.n_exprs, create.exprs).map { (node: Node) -> Syntax.Expression in
      let key = node.pointee.stats_elem.pointee
      guard let value = key.expr else { return Syntax.Expression(.column([string(key.name) ?? ""])) }
      return try expression(value)
    }
    return Syntax.Statistics(
      name: try create.n_defnames == 0 ? nil : name(words(create.n_defnames, create.defnames)),
      kinds: try words(create.n_stat_types, create.stat_types),
      keys: keys, table: try name(relations[0].pointee.range_var), ifNotExists: create.if_not_exists != 0)
  }

  private static func alterAddOn(_ node: PgQuery__Node) throws -> Syntax.AddOnDefinition? {
    func change(_ type: PgQuery__ObjectType, _ object: Node?, _ change: Syntax.AddOnChange) throws -> Syntax
      .AddOnDefinition?
    {
      try addOnKind(type).map { Syntax.AddOnDefinition(kind: $0, action: .alter(try addOnName(object), change)) }
    }
    switch node.node_case {
    case PG_QUERY__NODE__NODE_RENAME_STMT:
      let alter = node.rename_stmt.pointee
      return try change(alter.rename_type, alter.object, .rename(string(alter.newname) ?? ""))
    case PG_QUERY__NODE__NODE_ALTER_OBJECT_SCHEMA_STMT:
      let alter = node.alter_object_schema_stmt.pointee
      return try change(alter.object_type, alter.object, .setSchema(string(alter.newschema) ?? ""))
    case PG_QUERY__NODE__NODE_ALTER_OWNER_STMT:
      let alter = node.alter_owner_stmt.pointee
      if alter.object_type == PG_QUERY__OBJECT_TYPE__OBJECT_LANGUAGE {
        return try change(
          PG_QUERY__OBJECT_TYPE__OBJECT_EXTENSION, alter.object, .setLanguageOwner(role(alter.newowner)))
      }
      return try change(alter.object_type, alter.object, .setOwner(role(alter.newowner)))
    case PG_QUERY__NODE__NODE_COMMENT_STMT:
      let comment = node.comment_stmt.pointee
      return try change(comment.objtype, comment.object, .comment(string(comment.comment)))
    default: return nil
    }
  }

  private static func alterMapping(_ alter: PgQuery__AlterTSConfigurationStmt) throws -> Syntax.AddOnDefinition.Action {
    let change: Syntax.MappingChange =
      switch alter.kind {
      case PG_QUERY__ALTER_TSCONFIG_TYPE__ALTER_TSCONFIG_ADD_MAPPING: .add
      case PG_QUERY__ALTER_TSCONFIG_TYPE__ALTER_TSCONFIG_ALTER_MAPPING_FOR_TOKEN: .set
      case PG_QUERY__ALTER_TSCONFIG_TYPE__ALTER_TSCONFIG_DROP_MAPPING: .drop(ifExists: alter.missing_ok != 0)
      default: .replace
      }
    let dictionaries = try nodes(alter.n_dicts, alter.dicts).map(addOnName)
    return .alter(
      try name(words(alter.n_cfgname, alter.cfgname)),
      .mapping(tokenTypes: try words(alter.n_tokentype, alter.tokentype), change, dictionaries: dictionaries))
  }

  private static func addOnKind(_ type: PgQuery__ObjectType) -> AddOnKind? {
    switch type {
    case PG_QUERY__OBJECT_TYPE__OBJECT_EXTENSION: .extension
    case PG_QUERY__OBJECT_TYPE__OBJECT_COLLATION: .collation
    case PG_QUERY__OBJECT_TYPE__OBJECT_STATISTIC_EXT: .statistics
    case PG_QUERY__OBJECT_TYPE__OBJECT_TSCONFIGURATION: .configuration
    case PG_QUERY__OBJECT_TYPE__OBJECT_TSDICTIONARY: .dictionary
    default: nil
    }
  }

  private static func addOnName(_ node: Node?) throws -> Syntax.Name { try name(items(node).map(word)) }

  /// The grammar reads a name in a definition as that of a type.
  private static func optionsWithNames(_ count: Int, _ list: NodeList) throws -> [Syntax.Option] {
    try zip(options(count, list), nodes(count, list)).map { (option: Syntax.Option, node: Node) in
      guard let value = node.pointee.def_elem.pointee.arg, value.pointee.node_case == PG_QUERY__NODE__NODE_TYPE_NAME
      else { return option }
      let type = value.pointee.type_name.pointee
      return Syntax.Option(name: option.name, values: try words(type.n_names, type.names), location: option.location)
    }
  }
}
