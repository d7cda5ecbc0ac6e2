import FSCPgQuery
import FSSQLTypes

/// Converts the statements about publications.
enum PublicationParser {
  /// Returns nil if the statement is about something else.
  static func command(_ node: PgQuery__Node) throws -> Syntax.PublicationCommand? {
    let publication = PG_QUERY__OBJECT_TYPE__OBJECT_PUBLICATION
    switch node.node_case {
    case PG_QUERY__NODE__NODE_CREATE_PUBLICATION_STMT:
      let create = node.create_publication_stmt.pointee
      let listed = try objects(Parser.nodes(create.n_pubobjects, create.pubobjects))
      let options = try Parser.options(create.n_options, create.options)
      return .create(Parser.string(create.pubname) ?? "", create.for_all_tables != 0 ? nil : listed, options)
    case PG_QUERY__NODE__NODE_ALTER_PUBLICATION_STMT:
      let alter = node.alter_publication_stmt.pointee
      return .alter(Parser.string(alter.pubname) ?? "", try change(alter))
    case PG_QUERY__NODE__NODE_RENAME_STMT where node.rename_stmt.pointee.rename_type == publication:
      let rename = node.rename_stmt.pointee
      return .alter(try Parser.word(rename.object), .rename(to: Parser.string(rename.newname) ?? ""))
    case PG_QUERY__NODE__NODE_ALTER_OWNER_STMT where node.alter_owner_stmt.pointee.object_type == publication:
      let alter = node.alter_owner_stmt.pointee
      return .alter(try Parser.word(alter.object), .setOwner(Parser.role(alter.newowner)))
    case PG_QUERY__NODE__NODE_COMMENT_STMT where node.comment_stmt.pointee.objtype == publication:
      let comment = node.comment_stmt.pointee
      return .alter(try Parser.word(comment.object), .comment(Parser.string(comment.comment)))
    case PG_QUERY__NODE__NODE_DROP_STMT where node.drop_stmt.pointee.remove_type == publication:
      let drop = node.drop_stmt.pointee
      return .drop(try Parser.words(drop.n_objects, drop.objects), ifExists: drop.missing_ok != 0)
    default: return nil
    }
  }

  private static func change(_ alter: PgQuery__AlterPublicationStmt) throws -> Syntax.PublicationChange {
    guard alter.n_options == 0 else { return .options(try Parser.options(alter.n_options, alter.options)) }
    let listed = try objects(Parser.nodes(alter.n_pubobjects, alter.pubobjects))
    switch alter.action {
    case PG_QUERY__ALTER_PUBLICATION_ACTION__AP_DropObjects: return .remove(listed)
    case PG_QUERY__ALTER_PUBLICATION_ACTION__AP_SetObjects: return .set(listed)
    default: return .add(listed)
    }
  }

  private static func objects(_ nodes: [Parser.Node]) throws -> Syntax.PublishedObjects {
    var objects = Syntax.PublishedObjects()
    for node in nodes {
      let object = node.pointee.publication_obj_spec.pointee
      guard let table = object.pubtable?.pointee else {
        objects.schemas.append(Parser.string(object.name))
        continue
      }
      let columns: [Syntax.Name] = try Parser.words(table.n_columns, table.columns).map { Syntax.Name(name: $0) }
      let filter = try Parser.optionalExpression(table.where_clause)
      objects.tables.append(
        Syntax.PublishedTable(name: try Parser.name(table.relation), columns: columns, filter: filter))
    }
    return objects
  }
}
