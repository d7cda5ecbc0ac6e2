import FSSQLPlanner
import FSSQLTypes

/// Checks that an optimized plan is well formed, so that a faulty rule shows even where the rows would hide it.
///
/// - A node uses only the columns of its inputs, its own, and those that an enclosing node supplies.
/// - A condition is boolean, and the branches of a set operation have as many columns as its result.
/// - Estimates are numbers, and not negative.
package struct PlanValidator {
  private let columns: [ColumnInfo]
  /// The subqueries and common tables that have been checked. Never iterated.
  private var visited: Set<ObjectIdentifier> = []

  /// Throws XX000 with the first fault.
  package static func check(_ statement: StatementPlan) throws {
    var validator = PlanValidator(columns: statement.columns)
    try validator.check(statement.plan, returning: statement.outputs, given: [])
    for table in statement.sideEffects { try validator.check(table) }
  }

  private mutating func check(_ table: CommonTable) throws {
    guard visited.insert(ObjectIdentifier(table)).inserted else { return }
    try check(table.plan, returning: table.columns, given: ColumnSet(table.outerColumns))
  }

  private mutating func check(_ plan: Plan, returning outputs: [ColumnID] = [], given outer: ColumnSet) throws {
    try StackGuard.check()
    try require(outputs, among: outer.union(plan.outputColumns))
    try require(plan.estimatedRows ?? 0 >= 0 && plan.cost?.total ?? 0 >= 0, "an estimate is invalid")
    for (position, input) in plan.inputs.enumerated() {
      try check(input, given: position == 0 ? outer : outer.union(Self.suppliedColumns(of: plan)))
    }
    var available = outer.union(plan.inputs.flatMap { $0.outputColumns } + plan.newColumns)
    switch plan.operation {
    // Their expressions also read the rows that they lock.
    case .modify, .lock: return
    case .filter(let conditions): try requireBoolean(conditions)
    case .join(let join): try requireBoolean(join.conditions)
    case .window(let window, _): available.insert(window.offsetColumn)
    case .commonTable(let table, _): try check(table)
    case .setOperation(_, _, let set), .recursion(_, _, let set):
      try require(set.left.count == set.output.count && set.right.count == set.output.count, "a branch lacks a column")
    case .values, .scan, .catalogScan, .functions, .barrier, .project, .projectSet, .hashedRows, .aggregate, .sort,
      .distinct, .limit, .workTable:
      break
    }
    try require(plan.usedColumns, among: available)
    for expression in plan.expressions {
      try require(expression.freeColumns.sorted(), among: available)
      for subquery in expression.subqueries where visited.insert(ObjectIdentifier(subquery)).inserted {
        try check(subquery.plan, returning: subquery.columns, given: ColumnSet(subquery.outerColumns))
      }
    }
  }

  /// Returns the columns that a node passes to its second input.
  private static func suppliedColumns(of plan: Plan) -> [ColumnID] {
    switch plan.operation {
    case .join(let join): join.lookups.map { $0.column } + (join.isLateral ? plan.inputs[0].outputColumns : [])
    case .hashedRows(let node): node.lookups.map { $0.column }
    case .recursion(let workTable, _, _): [workTable]
    default: []
    }
  }

  private func requireBoolean(_ conditions: [Expression]) throws {
    try require(conditions.allSatisfy { $0.type == .bool }, "a condition is not boolean")
  }

  private func require(_ used: [ColumnID], among available: ColumnSet) throws {
    for id in used { try require(available.contains(id), "no input returns column \(id) (\(columns[id].name))") }
  }

  private func require(_ holds: Bool, _ fault: @autoclosure () -> String) throws {
    guard holds else { throw SQLError(.internalError, "invalid plan: \(fault())") }
  }
}
