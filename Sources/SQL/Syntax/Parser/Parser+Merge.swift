import FSCPgQuery
import FSSQLTypes

extension Parser {
  static func modification(_ merge: PgQuery__MergeStmt) throws -> Syntax.Modification {
    let clauses = try nodes(merge.n_merge_when_clauses, merge.merge_when_clauses).map {
      try mergeClause($0.pointee.merge_when_clause.pointee)
    }
    return Syntax.Modification(
      with: try with(merge.with_clause), table: try name(merge.relation),
      alias: try alias(merge.relation.pointee.alias)?.name, action: .merge(clauses),
      from: [try source(merge.source_relation)], condition: try expression(merge.join_condition),
      returning: try targets(merge.n_returning_list, merge.returning_list))
  }

  private static func mergeClause(_ when: PgQuery__MergeWhenClause) throws -> Syntax.MergeClause {
    let match: Syntax.MergeClause.Match =
      switch when.match_kind {
      case PG_QUERY__MERGE_MATCH_KIND__MERGE_WHEN_MATCHED: .both
      case PG_QUERY__MERGE_MATCH_KIND__MERGE_WHEN_NOT_MATCHED_BY_SOURCE: .targetOnly
      default: .sourceOnly
      }
    var clause = Syntax.MergeClause(match: match, condition: try optionalExpression(when.condition))
    switch when.command_type {
    case PG_QUERY__CMD_TYPE__CMD_UPDATE: clause.action = .update(try assignments(when.n_target_list, when.target_list))
    case PG_QUERY__CMD_TYPE__CMD_DELETE: clause.action = .delete
    case PG_QUERY__CMD_TYPE__CMD_INSERT:
      let columns = nodes(when.n_target_list, when.target_list).map { $0.pointee.res_target.pointee }
      let values = try expressions(when.n_values, when.values)
      let row: Syntax.Query? = values.isEmpty ? nil : Syntax.Query(.values([values]))
      clause.action = .insert(columns: columns.map(columnName), row, overriding(when.override), nil)
      if columns.contains(where: { $0.n_indirection > 0 }) {
        clause.paths = try columns.map { try path($0.n_indirection, $0.indirection) }
      }
    default: break
    }
    return clause
  }

  static func overriding(_ kind: PgQuery__OverridingKind) -> Syntax.Modification.Overriding? {
    switch kind {
    case PG_QUERY__OVERRIDING_KIND__OVERRIDING_SYSTEM_VALUE: .systemValue
    case PG_QUERY__OVERRIDING_KIND__OVERRIDING_USER_VALUE: .userValue
    default: nil
    }
  }
}
