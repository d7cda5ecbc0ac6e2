import FSCPgQuery
import FSSQLTypes

/// Converts the statements about row-level security.
enum PolicyParser {
  /// `source` is the text of the statement. Returns nil if the statement is about something else.
  static func command(_ node: PgQuery__Node, source: ArraySlice<UInt8>) throws -> Syntax.PolicyCommand? {
    let policy = PG_QUERY__OBJECT_TYPE__OBJECT_POLICY
    switch node.node_case {
    case PG_QUERY__NODE__NODE_CREATE_POLICY_STMT:
      let create = node.create_policy_stmt.pointee
      let event = PolicyEvent(rawValue: Parser.string(create.cmd_name) ?? "") ?? .all
      let clauses = clauses(Parser.nodes(create.n_roles, create.roles), source)
      return Syntax.PolicyCommand(
        name: Parser.string(create.policy_name) ?? "", table: try Parser.name(create.table),
        action: .create(event, isPermissive: create.permissive != 0, clauses))
    case PG_QUERY__NODE__NODE_ALTER_POLICY_STMT:
      let alter = node.alter_policy_stmt.pointee
      return Syntax.PolicyCommand(
        name: Parser.string(alter.policy_name) ?? "", table: try Parser.name(alter.table),
        action: .alter(clauses(Parser.nodes(alter.n_roles, alter.roles), source)))
    case PG_QUERY__NODE__NODE_RENAME_STMT where node.rename_stmt.pointee.rename_type == policy:
      let rename = node.rename_stmt.pointee
      return Syntax.PolicyCommand(
        name: Parser.string(rename.subname) ?? "", table: try Parser.name(rename.relation),
        action: .rename(to: Parser.string(rename.newname) ?? ""))
    case PG_QUERY__NODE__NODE_DROP_STMT where node.drop_stmt.pointee.remove_type == policy:
      let drop = node.drop_stmt.pointee
      return try command(.drop(ifExists: drop.missing_ok != 0), on: Parser.nodes(drop.n_objects, drop.objects).first)
    case PG_QUERY__NODE__NODE_COMMENT_STMT where node.comment_stmt.pointee.objtype == policy:
      let comment = node.comment_stmt.pointee
      return try command(.comment(Parser.string(comment.comment)), on: comment.object)
    default: return nil
    }
  }

  /// `object` has the parts of the table's name, followed by the policy's name.
  private static func command(_ action: Syntax.PolicyCommand.Action, on object: Parser.Node?) throws
    -> Syntax.PolicyCommand
  {
    let path: [String] = try Parser.items(object).map(Parser.word)
    return Syntax.PolicyCommand(name: path.last ?? "", table: try Parser.name(Array(path.dropLast())), action: action)
  }

  /// The only outermost parentheses in these statements are those after USING and CHECK.
  private static func clauses(_ roles: [Parser.Node], _ source: ArraySlice<UInt8>) -> Syntax.PolicyClauses {
    var clauses = Syntax.PolicyClauses(roles: roles.map { Parser.role($0.pointee.role_spec) })
    let text = Array(source)
    let tokens = Tokens(text).list
    var opened: [Int] = []
    for (position, token) in tokens.enumerated() {
      if token.kind == PG_QUERY__TOKEN__ASCII_40 { opened.append(position) }
      guard token.kind == PG_QUERY__TOKEN__ASCII_41, let start = opened.popLast(), opened.isEmpty else { continue }
      let condition = String(utf8: text[tokens[start].range.lowerBound..<token.range.upperBound])
      if tokens[start - 1].kind == PG_QUERY__TOKEN__USING {
        clauses.using = condition
      } else {
        clauses.check = condition
      }
    }
    return clauses
  }

  /// Returns nil for any other action of ALTER TABLE.
  static func change(_ change: PgQuery__AlterTableCmd) -> Syntax.RowSecurityChange? {
    switch change.subtype {
    case PG_QUERY__ALTER_TABLE_TYPE__AT_EnableRowSecurity: .setEnabled(true)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DisableRowSecurity: .setEnabled(false)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_ForceRowSecurity: .setForced(true)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_NoForceRowSecurity: .setForced(false)
    default: nil
    }
  }
}
