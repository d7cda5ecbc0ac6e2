import FSSQLPlanner
import FSSQLTypes

/// `inline_common_table`: replaces the only reference to a query of WITH by that query.
///
///     WITH t AS (SELECT * FROM a) SELECT * FROM t WHERE id = 5   ─►   SELECT * FROM a WHERE id = 5
///
/// It is valid because a query without effects has the same rows wherever it runs. With NOT MATERIALIZED, the binder has made a
/// copy for each reference.
///
/// It must not apply to `WITH t AS (SELECT random())`, to a query that locks or writes, or to one with MATERIALIZED.
enum InlineCommonTable {
  static func rewrite(_ table: CommonTable, as outputs: [ColumnID], _ environment: RuleEnvironment) -> Plan? {
    guard table.references == 1, !table.isMaterialized, !table.plan.isVolatile,
      environment.rules.use(.inlineCommonTable)
    else { return nil }
    return table.plan.projecting(
      zip(outputs, table.columns).map { Projection(column: $0, value: environment.columns.reference($1)) })
  }
}
