import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Checks rows against the policies of row-level security, and against the views through which ON CONFLICT reaches them.
///
/// It runs after the BEFORE triggers and before the constraints, so a row that a role may not write cannot probe a unique index.
final class PolicyChecker {
  private let checks: [(check: PolicyCheck, condition: ExpressionList)]
  private let batch: VectorSet

  /// `columns` has one for each of the table's. Returns nil if there is no check.
  init?(_ checks: [PolicyCheck], columns: [ColumnID], _ plans: PlanCompiler) throws {
    guard !checks.isEmpty else { return nil }
    let batch = VectorSet(columns)
    self.batch = batch
    self.checks = try checks.map { ($0, try ExpressionList([$0.condition], plans.expressions(for: batch))) }
  }

  /// Throws 42501 or 0A000 unless all rows pass the checks for this subject.
  func check(_ rows: [[Datum]], _ subject: PolicyCheck.Subject) throws {
    guard !rows.isEmpty else { return }
    defer { batch.vectors.reset() }
    for row in rows { batch.append(row: row) }
    for (check, condition) in checks where check.subject == subject {
      defer { condition.reset() }
      try condition.evaluate(count: rows.count)
      for row in rows.indices where !condition.vectors[0][row].isTrue { throw check.violation }
    }
  }

  /// Checks the new rows of some changes.
  func check(_ changes: [TableWriter.Change]) throws {
    try check(changes.compactMap { $0.old == nil ? $0.new : nil }, .inserted)
    try check(changes.compactMap { $0.old == nil ? nil : $0.new }, .updated)
  }
}
