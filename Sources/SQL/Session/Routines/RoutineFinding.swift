import FSSQLTypes

/// An error that a routine would raise when it reaches a statement, or a warning about a statement that cannot be checked.
package struct RoutineFinding {
  /// The line of the body, from 1. Nil if the finding concerns the body as a whole.
  package let line: Int?
  package let state: SQLState
  package let message: String

  /// Throws an error again if it concerns the session or the node, and not the routine's text.
  package init(_ error: any Error, line: Int?) throws {
    guard let failure = error as? SQLError, failure.severity != .fatal, failure.cause == nil,
      !failure.requiresRollback, !["08", "40", "53", "57", "XX"].contains(where: { failure.state.code.hasPrefix($0) })
    else { throw error }
    self.line = line
    state = failure.state
    message = failure.message
  }

  package init(unchecked subject: String, line: Int?) {
    self.line = line
    state = .warning
    message = "\(subject) cannot be checked"
  }
}
