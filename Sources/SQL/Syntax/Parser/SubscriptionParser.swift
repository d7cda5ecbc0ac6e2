import FSCPgQuery

/// Converts the statements about subscriptions.
enum SubscriptionParser {
  typealias Command = Syntax.SubscriptionCommand

  /// Returns nil if the statement is about something else.
  static func command(_ node: PgQuery__Node) throws -> Command? {
    let subscription = PG_QUERY__OBJECT_TYPE__OBJECT_SUBSCRIPTION
    switch node.node_case {
    case PG_QUERY__NODE__NODE_CREATE_SUBSCRIPTION_STMT:
      let create = node.create_subscription_stmt.pointee
      let publications = try Parser.words(create.n_publication, create.publication)
      return Command(
        name: Parser.string(create.subname) ?? "",
        action: .create(connection: Parser.string(create.conninfo) ?? "", publications: publications),
        options: try Parser.options(create.n_options, create.options))
    case PG_QUERY__NODE__NODE_ALTER_SUBSCRIPTION_STMT:
      let alter = node.alter_subscription_stmt.pointee
      return Command(
        name: Parser.string(alter.subname) ?? "", action: .alter(try change(alter)),
        options: try Parser.options(alter.n_options, alter.options))
    case PG_QUERY__NODE__NODE_DROP_SUBSCRIPTION_STMT:
      let drop = node.drop_subscription_stmt.pointee
      return Command(name: Parser.string(drop.subname) ?? "", action: .drop(ifExists: drop.missing_ok != 0))
    case PG_QUERY__NODE__NODE_RENAME_STMT where node.rename_stmt.pointee.rename_type == subscription:
      let rename = node.rename_stmt.pointee
      return Command(name: try Parser.word(rename.object), action: .alter(.rename(Parser.string(rename.newname) ?? "")))
    case PG_QUERY__NODE__NODE_ALTER_OWNER_STMT where node.alter_owner_stmt.pointee.object_type == subscription:
      let alter = node.alter_owner_stmt.pointee
      return Command(name: try Parser.word(alter.object), action: .alter(.setOwner(Parser.role(alter.newowner))))
    case PG_QUERY__NODE__NODE_COMMENT_STMT where node.comment_stmt.pointee.objtype == subscription:
      let comment = node.comment_stmt.pointee
      return Command(name: try Parser.word(comment.object), action: .alter(.comment(Parser.string(comment.comment))))
    default: return nil
    }
  }

  private static func change(_ alter: PgQuery__AlterSubscriptionStmt) throws -> Command.Change {
    let names = try Parser.words(alter.n_publication, alter.publication)
    switch alter.kind {
    case PG_QUERY__ALTER_SUBSCRIPTION_TYPE__ALTER_SUBSCRIPTION_CONNECTION:
      return .connection(Parser.string(alter.conninfo) ?? "")
    case PG_QUERY__ALTER_SUBSCRIPTION_TYPE__ALTER_SUBSCRIPTION_SET_PUBLICATION: return .setPublications(names)
    case PG_QUERY__ALTER_SUBSCRIPTION_TYPE__ALTER_SUBSCRIPTION_ADD_PUBLICATION: return .addPublications(names)
    case PG_QUERY__ALTER_SUBSCRIPTION_TYPE__ALTER_SUBSCRIPTION_DROP_PUBLICATION: return .dropPublications(names)
    case PG_QUERY__ALTER_SUBSCRIPTION_TYPE__ALTER_SUBSCRIPTION_REFRESH: return .refresh
    case PG_QUERY__ALTER_SUBSCRIPTION_TYPE__ALTER_SUBSCRIPTION_ENABLED: return .setEnabled
    case PG_QUERY__ALTER_SUBSCRIPTION_TYPE__ALTER_SUBSCRIPTION_SKIP: return .skip
    default: return .setOptions
    }
  }
}
