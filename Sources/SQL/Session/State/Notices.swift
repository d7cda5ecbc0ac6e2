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
}
