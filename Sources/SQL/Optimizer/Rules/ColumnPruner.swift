import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Removes the columns that a statement does not use, and finds the subqueries and common tables that remain.
final class ColumnPruner {
  /// The subqueries and common tables that have been found, in the order in which they were first used.
  private(set) var subqueries: [Subquery] = []
  private(set) var commonTables: [CommonTable] = []
  private var used: Set<ColumnID>
  private let columns: StatementColumns

  init(outputs: [ColumnID], columns: StatementColumns) {
    used = Set(outputs)
    self.columns = columns
  }

  /// Works from the top down, so every use of a column is known before the node that produces it is reached.
  func prune(_ original: Plan) throws -> Plan {
    try StackGuard.check()
    var plan = original
    switch plan.operation {
    case .project(let projections):
      let needed = projections.filter { used.contains($0.column) || $0.value.isVolatile }
      guard !needed.isEmpty else { return try prune(plan.inputs[0]) }
      plan.operation = .project(needed)
    case .scan(var scan):
      (scan.positions, scan.returnsStoredRow) = (
        scan.positions.filter { used.contains(scan.columns[$0]) }, used.contains(scan.keyColumn)
      )
      plan.operation = .scan(scan)
    case .catalogScan(var scan):
      let kept = scan.positions.indices.filter { used.contains(scan.columns[$0]) }
      scan.columns = kept.map { scan.columns[$0] } + scan.columns.suffix(1)
      scan.positions = kept.map { scan.positions[$0] }
      plan.operation = .catalogScan(scan)
    case .commonTable(let table, let outputs):
      guard table.references > 1 || table.plan.isVolatile else {
        return try prune(
          table.plan.projecting(
            zip(outputs, table.columns).map { Projection(column: $0, value: columns.reference($1)) }))
      }
      try note(table)
    default: break
    }
    used.formUnion(plan.usedColumns)
    if case .modify(var change) = plan.operation {
      for expression in change.computedExpressions { try expression.forEach(noteUses) }
      let columns = change.columns
      change.onConflict?.usedPositions = columns.indices.filter { used.contains(columns[$0]) }
      plan.operation = .modify(change)
    } else {
      for expression in plan.expressions { try expression.forEach(noteUses) }
    }
    // A lateral input on the right uses columns of the left one.
    for position in plan.inputs.indices.reversed() { plan.inputs[position] = try prune(plan.inputs[position]) }
    return plan
  }

  private func noteUses(_ expression: Expression) throws {
    if let column = expression.column { used.insert(column) }
    guard let subquery = expression.subquery, !subqueries.contains(subquery) else { return }
    subqueries.append(subquery)
    used.formUnion(subquery.columns + subquery.outerColumns)
    subquery.plan = try prune(subquery.plan)
  }

  func note(_ table: CommonTable) throws {
    guard !commonTables.contains(where: { $0 === table }) else { return }
    commonTables.append(table)
    used.formUnion(table.columns + table.outerColumns)
    table.plan = try prune(table.plan)
  }

}
