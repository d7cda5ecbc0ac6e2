import FSSQLPlanner
import FSSQLTypes

/// The rule `hash_left_input`: an outer, semi or anti join hashes its left input if that is much smaller, and streams the right one.
///
///     tenants LEFT JOIN events     hash a million events   ─►   hash 50 tenants
///
/// It is valid because the join marks the hashed rows that match, and returns the marked or the unmarked ones at the end. It must
/// not apply to `tenants LEFT JOIN events ORDER BY tenants.id` if the join is to keep that order.
enum HashedLeftInput {
  /// Such a join returns some rows only at its end, so it must save much.
  private static let ratioMin = 3.0

  static func applies(to step: JoinStep, leftRows: Double, rightRows: Double, _ rules: RuleLog) -> Bool {
    // With conditions, a semi join would test all pairs, instead of stopping at the first match of each left row.
    let testsFewPairs = step.kind.returnsPairs || step.conditions.isEmpty || step.candidates <= 2 * rightRows
    return !step.keys.isEmpty && testsFewPairs
      && rightRows > max(ratioMin * leftRows, Double(SQLLimits.plannedBatchRows))
      && rules.allows(.hashLeftInput)
  }
}
