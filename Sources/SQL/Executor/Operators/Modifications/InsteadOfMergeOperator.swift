import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// MERGE into a view. It passes each change to the INSTEAD OF triggers, and writes nothing itself.
///
/// The rows of a view have no identity. So none is locked, and one can be changed several times, as in PostgreSQL.
final class InsteadOfMergeOperator: UnaryOperator {
  private let rows: VectorSet
  private let clauses: MergeClauses
  /// Nil if every clause does nothing.
  private let triggers: TriggerRunner?
  /// The position of each of the view's columns among those of the input.
  private let positions: [Int]
  private let changeWriter: ChangeColumnWriter?

  init(_ input: Operator, _ modification: Modification, _ triggers: TriggerRunner?, _ plans: PlanCompiler) throws {
    let rows = input.output
    self.rows = rows
    self.triggers = triggers
    clauses = try MergeClauses(modification, over: rows, plans)
    positions = modification.columns.compactMap { rows.columns.firstIndex(of: $0) }
    changeWriter = ChangeColumnWriter(modification)
    precondition(positions.count == modification.columns.count, "the input has all columns of the view")
    super.init(input, filling: VectorSet(rows.columns + modification.changeColumns.all))
  }

  override func produce(wanted: Int) throws -> Int? {
    guard try input.next(1) != nil else { return nil }
    guard let action = try clauses.action(for: 0, as: clauses.match(of: 0)), let event = action.event else { return 0 }
    var row = rows.row(0)
    let old: [Datum]? = event == .insert ? nil : positions.map { row[$0] }
    let proposed: [Datum]? = try event == .delete ? nil : action.newRow(for: 0)
    guard let result = try triggers?.intercept(old: old, new: proposed) else { return 0 }
    for (position, value) in zip(positions, result) { row[position] = value }
    output.append(row: row + (changeWriter?.values(old: old, event) ?? []))
    return 1
  }

  override func release() {
    super.release()
    clauses.reset()
  }
}
