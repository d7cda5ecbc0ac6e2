import FSSQLPlanner
import FSSQLTypes

/// An error that one row of a batch has caused, while the rows before it are complete (Docs/Decisions/0385).
///
/// An operator returns those rows, and throws the error when it is asked for more. The row is searched only after the error, so a
/// batch without one costs nothing.
struct RowError {
  /// The position of the row in the batch, or of an earlier one if it could not be found.
  var row: Int
  var error: any Error
}

extension ExecutionContext {
  /// Whether rows may be returned before this error is thrown. That excludes all errors that are retried or must abort at once.
  func mayDefer(_ error: any Error) -> Bool {
    guard defersErrors, let error = error as? SQLError, error.cause == nil, error.severity == .error,
      !error.requiresRollback
    else { return false }
    return ["0A", "21", "22", "23", "3F", "42", "54", "P0"].contains(error.state.code.prefix(2))
  }
}

extension Expression {
  /// Whether nothing can observe a second evaluation. Even an immutable routine can send a notice, and a domain can call one.
  var isRepeatable: Bool {
    !isVolatile
      && !contains { $0.subquery != nil || $0.appliedFunction?.definition != nil || $0.type.hasDomains }
  }
}
