import FSSQLPlanner
import FSSQLTypes

/// The notices and warnings that have not been sent to a session's client yet.
package final class Notices {
  package var pending: [SQLError] = []
  private let settings: SessionSettings

  private static let countMax = 1_000

  init(_ settings: SessionSettings) { self.settings = settings }

  /// Drops the notice if `client_min_messages` hides it, or if too many are pending.
  package func add(_ message: String, _ state: SQLState = .successfulCompletion, severity: SQLError.Severity = .notice)
  {
    if settings.current.shows(severity), pending.count < Self.countMax {
      pending.append(SQLError(state, message).with(severity: severity))
    }
  }

  /// Adds a notice for each hint that a plan does not follow. The role must have been found to have the plan's privileges.
  @inline(__always) func add(forHintsOf plan: StatementPlan) {
    guard let report = plan.hintReport else { return }
    for message in report.notices { add(message) }
  }

  /// Keeps only the first `count` pending notices, because the statement that has added the others is going to be repeated.
  func discard(after count: Int) { pending.removeLast(max(0, pending.count - count)) }
}
