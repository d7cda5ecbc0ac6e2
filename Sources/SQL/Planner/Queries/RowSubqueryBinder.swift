import FSSQLTypes

/// Binds the comparison of a row constructor with the only row of a subquery (PostgreSQL's manual, section 9.23.6).
///
/// The subquery becomes a scalar one that returns a record, and the row is compared with the fields of that record:
///
///     (a, b) > (SELECT x, y …)    becomes    (a, b) > (r.x, r.y)    where r is (SELECT ROW(x, y) …)
///
/// The fields share one execution, and are null if there is no row. An index can serve the result like any comparison of rows.
struct RowSubqueryBinder {
  private let binder: Binder

  init(_ binder: Binder) { self.binder = binder }

  /// Throws 42601 if the numbers of columns differ, and the errors of the operator.
  func comparison(_ symbol: String, of row: Expression, with query: BoundQuery) throws -> Expression {
    let (plan, outputs) = try binder.materialize(query)
    guard outputs.count == row.arguments.count else {
      throw SQLError(.syntaxError, "subquery has too \(outputs.count > row.arguments.count ? "many" : "few") columns")
    }
    let record = record(of: outputs, in: plan)
    let fields = try binder.fields(of: record)
    guard record.isVolatile, !record.freeColumns.isEmpty else {
      return try binder.operation(symbol, [row, binder.row(fields)])
    }
    // The results of this subquery are not cached, so each use of a field would run it again. ANY of one row runs it once.
    let recordColumn = binder.newColumn("row", like: record, depth: .max)
    let oneRow = Plan.unit.projecting([Projection(column: recordColumn, value: record)])
    let test = try binder.operation(symbol, [row, binder.row(binder.fields(of: binder.reference(recordColumn)))])
    return Expression(.subquery(Subquery(.any, oneRow, columns: [recordColumn])), [test], type: .bool)
  }

  /// Returns a scalar subquery whose value has these columns of a plan as its fields.
  private func record(of outputs: [ColumnID], in plan: Plan) -> Expression {
    var row = Expression(.row, outputs.map { binder.reference($0) }, type: .record)
    row.fields = outputs.map { (id: ColumnID) -> Field in
      let column = binder.columns[id]
      return Field(column.name, column.type, modifier: column.modifier, collation: column.collation)
    }
    let column = binder.newColumn("row", like: row, depth: .max)
    let subquery = Subquery(.scalar, plan.projecting([Projection(column: column, value: row)]), columns: [column])
    var record = Expression(.subquery(subquery), type: .record)
    record.fields = row.fields
    return record
  }
}
