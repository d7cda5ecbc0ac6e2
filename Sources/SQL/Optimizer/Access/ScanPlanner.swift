import FSSQLPlanner
import FSSQLTypes
import FSSchema

/// Plans the scan of a table and the filter above it.
struct ScanPlanner {
  let planner: any InputPlanner

  func plan(_ original: Scan, _ given: [Expression], _ goal: PlanGoal) throws -> Plan {
    var scan = original
    if let hints = planner.environment.hints { scan.constraint = hints.scanConstraints[Name(scan.alias)] }
    let folder = planner.environment.folder
    planner.estimator.add(Plan(.scan(scan)))
    try scan.table.checkIsPopulated()
    if scan.returnsStoredRow, planner.environment.statement.usesSystemColumns,
      let plan = RowHandleAccess(scan, planner).plan(for: given)
    {
      return plan.filtered(by: given.cheapestFirst)
    }
    if let current = given.first(where: { $0.arguments.first?.column == scan.keyColumn }) {
      scan.access.storedKey = current.arguments[1]
      scan.access.isPoint = true
      return Plan(.scan(scan)).filtered(by: given.cheapestFirst)
    }
    for position in scan.indexes.indices where scan.indexes[position].isComputed {
      scan.indexes[position].keys = try scan.indexes[position].keys.map(folder.fold)
      scan.indexes[position].predicate = try scan.indexes[position].predicate.flatMap {
        try folder.fold($0).conjuncts
      }
    }
    let conditions = ParameterIndexes.rewrite(given, for: scan, planner.environment)
    let choice = AccessChooser(scan, conditions: conditions, planner.estimator).choose(goal)
    var plan = Plan(.scan(choice.scan))
    plan.cost = choice.cost
    return plan.filtered(by: conditions.cheapestFirst)
  }
}
