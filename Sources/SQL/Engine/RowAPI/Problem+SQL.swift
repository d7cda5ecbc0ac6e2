import FSAPI
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// The error of one operation of a batch.
struct OperationError: Error {
  let cause: any Error
  let table: String
  /// Nil if it is not known which operation has failed.
  let position: Int?
  var key: String?
}

extension Error {
  var sqlError: SQLError? { ((self as? OperationError)?.cause ?? self) as? SQLError }

  /// Whether a write may have failed only because an earlier attempt with its idempotency key has succeeded. That is possible for the
  /// error of an operation, and for that of a check or a trigger that was deferred to the commit.
  var mayFollowFromEarlierAttempt: Bool { sqlError.map { $0.cause == nil } ?? (self is OperationError) }
}

extension Problem {
  /// Creates the problem for any error of a call of the row API.
  init(_ error: any Error, of request: Operation) {
    let operation = if case .idempotent(_, let write) = request { write } else { request }
    switch error {
    case let problem as Problem: self = problem
    case let rejection as Rejection: self.init(rejection, of: operation)
    case let error as OperationError:
      self.init(error.cause, of: operation)
      guard operation.table == nil else { return }
      table = error.table
      key = error.key
      self.operation = error.position
    case is StaleCatalog:
      self.init(.conflict, "The table's definition is being changed, and nothing was executed: retry.")
    default:
      let error = SQLError(error)
      if let cause = error.cause, cause.code != .tableNotFound {
        self = cause
        return
      }
      self.init(
        error,
        codes: [
          ("22", .typeMismatch), ("23502", .invalidRow), ("23514", .invalidRow), ("23", .conflict),
          ("2BP01", .conflict),
        ])
      if case .createTable = operation, error.state == .invalidParameterValue { code = .invalidArgument }
      // The statement was canceled before its commit.
      if code == .deadlineExceeded { self = .deadlinePassed(executed: false) }
      table = operation.table
    }
  }
}
