import FSCPgQuery
import FSSQLTypes

extension Parser {
  static func definition(_ pointer: Node) throws -> Syntax.Definition {
    if let command = try PublicationParser.command(pointer.pointee) { return .publication(command) }
    if let definition = try addOnDefinition(pointer) { return .addOn(definition) }
    if let definition = try OperatorParser.definition(pointer) { return .operatorOrCast(definition) }
    if let command = try triggerCommand(pointer.pointee) { return .trigger(command) }
    if let routine = try routineDefinition(pointer) { return .routine(routine) }
    let node = pointer.pointee
    switch node.node_case {
    case PG_QUERY__NODE__NODE_CREATE_STMT:
      let create = node.create_stmt.pointee
      return try hinted(createTable(create), create.relation, nodes(create.n_options, create.options))
    case PG_QUERY__NODE__NODE_CREATE_TABLE_AS_STMT:
      let create = node.create_table_as_stmt.pointee
      guard create.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_TABLE else {
        throw unsupported("CREATE MATERIALIZED VIEW inside another statement")
      }
      let query: Syntax.TableSource =
        switch try statement(create.query) {
        case .query(let query): .query(query)
        case .execute(let name, let arguments): .execute(name, arguments)
        default: throw SQLError(.syntaxError, "SELECT ... INTO is not allowed here")
        }
      return try createTable(create.into.pointee, as: query, ifNotExists: create.if_not_exists != 0)
    case PG_QUERY__NODE__NODE_ALTER_TABLE_STMT: return try alterRelation(node.alter_table_stmt.pointee)
    case PG_QUERY__NODE__NODE_INDEX_STMT: return try createIndex(node.index_stmt.pointee)
    case PG_QUERY__NODE__NODE_CREATE_SEQ_STMT:
      let create = node.create_seq_stmt.pointee
      let creation = Syntax.Definition.createSequence(
        try name(create.sequence), try options(create.n_options, create.options), ifNotExists: create.if_not_exists != 0
      )
      return try hinted(creation, create.sequence)
    case PG_QUERY__NODE__NODE_ALTER_SEQ_STMT:
      let alter = node.alter_seq_stmt.pointee
      return .alterSequence(
        try name(alter.sequence), try options(alter.n_options, alter.options), ifExists: alter.missing_ok != 0)
    case PG_QUERY__NODE__NODE_REFRESH_MAT_VIEW_STMT:
      let refresh = node.refresh_mat_view_stmt.pointee
      return .view(
        .refresh(try name(refresh.relation), hasData: refresh.skip_data == 0, isConcurrent: refresh.concurrent != 0))
    case PG_QUERY__NODE__NODE_DROP_STMT: return try drop(node.drop_stmt.pointee)
    case PG_QUERY__NODE__NODE_TRUNCATE_STMT:
      let truncate = node.truncate_stmt.pointee
      return .truncate(
        try names(truncate.n_relations, truncate.relations), restartsIdentity: truncate.restart_seqs != 0,
        cascades: truncate.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE)
    case PG_QUERY__NODE__NODE_CREATEDB_STMT: return try createDatabase(node.createdb_stmt.pointee)
    case PG_QUERY__NODE__NODE_DROPDB_STMT:
      // FORCE is the only option in the grammar.
      let drop = node.dropdb_stmt.pointee
      return .dropDatabase(string(drop.dbname) ?? "", ifExists: drop.missing_ok != 0, forces: drop.n_options > 0)
    default: return try otherDefinition(pointer)
    }
  }

  /// Converts the statements about types, and those that apply to several kinds of objects.
  private static func otherDefinition(_ pointer: Node) throws -> Syntax.Definition {
    let node = pointer.pointee
    switch node.node_case {
    case PG_QUERY__NODE__NODE_CREATE_RANGE_STMT: return .type(try createRange(node.create_range_stmt.pointee))
    case PG_QUERY__NODE__NODE_COMPOSITE_TYPE_STMT: return .type(try createComposite(node.composite_type_stmt.pointee))
    case PG_QUERY__NODE__NODE_CREATE_DOMAIN_STMT: return .type(try createDomain(node.create_domain_stmt.pointee))
    case PG_QUERY__NODE__NODE_ALTER_DOMAIN_STMT: return .type(try alterDomain(node.alter_domain_stmt.pointee))
    case PG_QUERY__NODE__NODE_CREATE_ENUM_STMT:
      let create = node.create_enum_stmt.pointee
      return .createEnum(
        try name(words(create.n_type_name, create.type_name)), labels: try words(create.n_vals, create.vals))
    case PG_QUERY__NODE__NODE_ALTER_ENUM_STMT:
      let alter = node.alter_enum_stmt.pointee
      let label = string(node.alter_enum_stmt.pointee.new_val) ?? ""
      // The parse tree does not distinguish an empty label from an absent one.
      guard alter.new_val_is_after != 0 || string(alter.old_val) != nil || string(alter.new_val_neighbor) != nil else {
        throw unsupported("renaming an empty enum label, or adding a label before it")
      }
      let added = Syntax.EnumChange.add(
        label, neighbor: string(alter.new_val_neighbor), isAfter: alter.new_val_is_after != 0,
        ifNotExists: alter.skip_if_new_val_exists != 0)
      return .alterEnum(
        try name(words(alter.n_type_name, alter.type_name)),
        string(alter.old_val).map { .rename($0, to: label) } ?? added)
    case PG_QUERY__NODE__NODE_RENAME_STMT: return try rename(node.rename_stmt.pointee)
    case PG_QUERY__NODE__NODE_COMMENT_STMT: return try comment(node.comment_stmt.pointee)
    case PG_QUERY__NODE__NODE_ALTER_OWNER_STMT:
      let alter = node.alter_owner_stmt.pointee
      return .setOwner(
        try object(alter.object_type, alter.relation, alter.object, for: "OWNER TO"), role(alter.newowner))
    case PG_QUERY__NODE__NODE_ALTER_OBJECT_SCHEMA_STMT:
      let alter = node.alter_object_schema_stmt.pointee
      return .setSchema(
        try object(alter.object_type, alter.relation, alter.object, ifExists: alter.missing_ok, for: "SET SCHEMA"),
        string(alter.newschema) ?? "")
    case PG_QUERY__NODE__NODE_REINDEX_STMT:
      let reindex = node.reindex_stmt.pointee
      let options = try options(reindex.n_params, reindex.params)
      guard reindex.kind != PG_QUERY__REINDEX_OBJECT_TYPE__REINDEX_OBJECT_SYSTEM else {
        throw unsupported("REINDEX SYSTEM")
      }
      if let other = options.first(where: { $0.name != "concurrently" || !$0.values.isEmpty }) {
        let words: [String] = [other.name.uppercased()] + other.values
        throw unsupported("REINDEX (\(words.joined(separator: " ")))")
      }
      guard let relation = reindex.relation else {
        let isDatabase = reindex.kind == PG_QUERY__REINDEX_OBJECT_TYPE__REINDEX_OBJECT_DATABASE
        return .reindexAll(string(reindex.name) ?? "", isDatabase: isDatabase, isConcurrent: !options.isEmpty)
      }
      let kind: Syntax.ObjectKind =
        reindex.kind == PG_QUERY__REINDEX_OBJECT_TYPE__REINDEX_OBJECT_INDEX ? .index : .table
      return .reindex(Syntax.Object(kind: kind, name: try name(relation)), isConcurrent: !options.isEmpty)
    default: throw unsupported(pointer)
    }
  }

  private static func alterRelation(_ alter: PgQuery__AlterTableStmt) throws -> Syntax.Definition {
    if let definition = try alterPartition(alter) { return definition }
    let changes = nodes(alter.n_cmds, alter.cmds).map(\.pointee.alter_table_cmd.pointee)
    let command = "ALTER " + FeatureNames.name(of: alter.objtype)
    func tableChanges() throws -> [Syntax.TableChange] { try changes.map { try tableChange($0, in: command) } }
    func target(for action: String) throws -> Syntax.Object {
      try object(alter.objtype, alter.relation, nil, ifExists: alter.missing_ok, for: action)
    }
    if alter.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_TYPE {
      let cascades = changes.allSatisfy { $0.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE }
      return .type(.alterComposite(try name(alter.relation), try tableChanges(), cascades: cascades))
    }
    if changes.count == 1, changes[0].subtype == PG_QUERY__ALTER_TABLE_TYPE__AT_ChangeOwner {
      return .setOwner(try target(for: "OWNER TO"), role(changes[0].newowner))
    }
    let hints: [Syntax.HintChange?] = try changes.map(hintChange)
    let firstOther: Int? = hints.firstIndex { $0 == nil }
    let action = FeatureNames.name(of: changes[firstOther ?? 0].subtype)
    if firstOther == nil { return .alterHints(try target(for: action), hints.compactMap { $0 }) }
    if alter.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_VIEW || alter.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_MATVIEW {
      return .view(.alter(try target(for: action), try tableChanges()))
    }
    guard alter.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_TABLE else {
      throw unsupported("\(command) … \(action)")
    }
    return .alterTable(try name(alter.relation), try tableChanges(), ifExists: alter.missing_ok != 0)
  }

  /// `command` and `action` are the words before and after the kind of object. The error names both, because other forms of the
  /// command may be supported.
  static func kind(_ type: PgQuery__ObjectType, in command: String, for action: String? = nil) throws
    -> Syntax.ObjectKind
  {
    let keywords = FeatureNames.name(of: type)
    guard let kind = Syntax.ObjectKind(rawValue: keywords.asciiLowercased) else {
      throw unsupported("\(command) \(keywords)" + (action.map { " … \($0)" } ?? ""))
    }
    return kind
  }

  /// Returns the parts of a name that is a list, a word or a type's name.
  static func parts(_ node: Node?) throws -> [String] {
    guard let node, node.pointee.node_case == PG_QUERY__NODE__NODE_TYPE_NAME else { return try items(node).map(word) }
    let type = node.pointee.type_name.pointee
    guard type.n_array_bounds == 0 else { throw unsupported("changing an array type", type.location) }
    return try words(type.n_names, type.names)
  }

  private static func object(
    _ type: PgQuery__ObjectType, _ relation: UnsafeMutablePointer<PgQuery__RangeVar>?, _ node: Node?,
    ifExists: Int32 = 0, for action: String
  ) throws -> Syntax.Object {
    Syntax.Object(
      kind: try kind(type, in: "ALTER", for: action), name: try relation.map(name) ?? name(parts(node)),
      ifExists: ifExists != 0)
  }

  private static func rename(_ rename: PgQuery__RenameStmt) throws -> Syntax.Definition {
    let old = string(rename.subname) ?? ""
    let new = string(rename.newname) ?? ""
    var target: Syntax.Object
    switch rename.rename_type {
    case PG_QUERY__OBJECT_TYPE__OBJECT_SCHEMA: target = Syntax.Object(kind: .schema, name: Syntax.Name(name: old))
    case PG_QUERY__OBJECT_TYPE__OBJECT_ROLE:
      throw SQLError.unsupported(
        "ALTER ROLE … RENAME TO",
        hint: "Create a role with the new name, grant it the same privileges, and run REASSIGN OWNED.")
    case PG_QUERY__OBJECT_TYPE__OBJECT_DOMCONSTRAINT:
      target = Syntax.Object(kind: .domain, name: try name(parts(rename.object)), part: .constraint(old))
    case PG_QUERY__OBJECT_TYPE__OBJECT_COLUMN, PG_QUERY__OBJECT_TYPE__OBJECT_ATTRIBUTE:
      target = try object(rename.relation_type, rename.relation, nil, ifExists: rename.missing_ok, for: "RENAME COLUMN")
      target.part = .column(old)
      target.cascades = rename.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE
    case PG_QUERY__OBJECT_TYPE__OBJECT_TABCONSTRAINT:
      target = Syntax.Object(
        kind: .table, name: try name(rename.relation), part: .constraint(old), ifExists: rename.missing_ok != 0)
    default:
      target = try object(
        rename.rename_type, rename.relation, rename.object, ifExists: rename.missing_ok, for: "RENAME TO")
    }
    return .rename(target, to: new)
  }

  private static func comment(_ comment: PgQuery__CommentStmt) throws -> Syntax.Definition {
    if comment.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_DOMCONSTRAINT, case let pair = items(comment.object),
      pair.count == 2
    {
      let object = try Syntax.Object(kind: .domain, name: name(Self.parts(pair[0])), part: .constraint(word(pair[1])))
      return .comment(object, string(comment.comment))
    }
    let isColumn = comment.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_COLUMN
    guard isColumn || comment.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_TABCONSTRAINT else {
      let kind = try kind(comment.objtype, in: "COMMENT ON")
      return .comment(Syntax.Object(kind: kind, name: try name(parts(comment.object))), string(comment.comment))
    }
    let parts = try parts(comment.object)
    guard let last = parts.last, parts.count > 1 else { throw SQLError(.syntaxError, "column name must be qualified") }
    return .comment(
      Syntax.Object(kind: .table, name: try name(parts.dropLast()), part: isColumn ? .column(last) : .constraint(last)),
      string(comment.comment))
  }

  /// Readers take no locks, so DROP INDEX CONCURRENTLY differs from DROP INDEX only in its restrictions.
  private static func drop(_ drop: PgQuery__DropStmt) throws -> Syntax.Definition {
    let cascades = drop.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE
    guard drop.concurrent == 0 || drop.n_objects == 1 && !cascades else {
      throw unsupported("DROP INDEX CONCURRENTLY with several indexes or with CASCADE")
    }
    return .drop(
      try kind(drop.remove_type, in: "DROP"), try nodes(drop.n_objects, drop.objects).map { try name(parts($0)) },
      ifExists: drop.missing_ok != 0, cascades: cascades, isConcurrent: drop.concurrent != 0)
  }
}
