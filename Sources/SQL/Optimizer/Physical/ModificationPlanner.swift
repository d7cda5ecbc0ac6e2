import FSSQLPlanner
import FSSQLTypes

/// Plans the input of an INSERT, an UPDATE, a DELETE or a MERGE.
struct ModificationPlanner {
  let planner: any InputPlanner

  func plan(_ original: Modification, over logical: Plan) throws -> Plan {
    var modification = original
    let input = try planner.plan(logical)
    modification.buffersInput = modification.buffersInput || Self.movesRowsAhead(modification, input)
    return Plan(.modify(modification), input)
  }

  /// Whether an UPDATE can move a row to a place that its scan has yet to reach, or that a repeated scan reads again.
  private static func movesRowsAhead(_ modification: Modification, _ input: Plan) -> Bool {
    guard let source = modification.source else { return false }
    var moves = modification.mayRepeatRows
    input.forEach { node in
      guard case .scan(let scan) = node.operation, scan.keyColumn == source.keyColumn, let values = modification.values
      else { return }
      let keys = ((scan.access.index?.usedColumns ?? []) + (scan.table.primaryKey?.columns.map(\.id) ?? [])).map(
        scan.table.position)
      moves = moves || keys.contains { values[$0].column != scan.columns[$0] }
    }
    return moves
  }

}
