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
}

extension Error {
  var sqlError: SQLError? { ((self as? OperationError)?.cause ?? self) as? SQLError }
}

extension Problem {
  /// Creates the problem that is closest to an SQL error.
  package init(_ error: SQLError) {
    self.init(error, codes: error.cause == .auditUnavailable ? [("58", .notReady)] : [("23", .conflict)])
  }

  private init(_ error: SQLError, codes own: [(prefix: String, code: ErrorCode)]) {
    let state = error.state.code
    let common: [(prefix: String, code: ErrorCode)] = [
      ("0A", .notSupported), ("25006", .readOnlyTransaction), ("40001", .serializationFailure),
      ("40003", .outcomeUnknown),
      ("40P01", .deadlock), ("42501", .forbidden), ("42703", .unknownColumn), ("42804", .typeMismatch),
      ("42P01", .tableNotFound),
      ("42P07", .tableExists),
      ("53100", .diskFull), ("53200", .tooLarge), ("53", .overloaded), ("54", .tooLarge), ("55P03", .conflict),
      ("57014", .deadlineExceeded), ("57P01", .draining), ("72", .snapshotTooOld), ("XX", .internalError),
    ]
    let code = (own + common).first { state.hasPrefix($0.prefix) }?.code ?? .invalidArgument
    let detail = [error.message + ".", error.detail, error.hint].compactMap { $0 }.joined(separator: " ")
    self.init(
      code, String(detail.unicodeScalars.prefix(4_096)), retry: state.hasPrefix("2") && code == .conflict ? .never : nil
    )
  }

  /// Creates the problem for any error of a call of the row API.
  init(_ error: any Error, of operation: Operation) {
    switch error {
    case let problem as Problem: self = problem
    case let rejection as Rejection: self.init(rejection, of: operation)
    case let error as OperationError:
      self.init(error.cause, of: operation)
      if operation.table == nil { (table, self.operation) = (error.table, error.position) }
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
      // The statement was canceled before its commit.
      if code == .deadlineExceeded { self = .deadlinePassed(executed: false) }
      table = operation.table
    }
  }
}
