import FSAPI
import FSSQLStorage
import FSSQLTypes

extension Problem {
  /// Creates the problem that is closest to an SQL error.
  package init(_ error: SQLError) {
    let own: [(prefix: String, code: ErrorCode)] =
      if error.cause == .auditUnavailable {
        [("58", .notReady)]
      } else if error.cause?.code == .idempotencyMismatch {
        [("22", .idempotencyMismatch)]
      } else {
        [("23", .conflict)]
      }
    self.init(error, codes: own)
  }

  /// `own` maps prefixes of SQLSTATE to codes, and takes precedence over the usual mapping.
  package init(_ error: SQLError, codes own: [(prefix: String, code: ErrorCode)]) {
    let state = error.state.code
    let common: [(prefix: String, code: ErrorCode)] = [
      ("0A", .notSupported), ("25006", .readOnlyTransaction), ("25P04", .deadlineExceeded),
      ("40001", .serializationFailure),
      ("40003", .outcomeUnknown),
      ("40P01", .deadlock), ("42501", .forbidden), ("42703", .unknownColumn), ("42804", .typeMismatch),
      ("42P01", .tableNotFound),
      ("42P07", .tableExists),
      ("53100", .diskFull), ("53200", .tooLarge), ("53400", .tooLarge), ("53", .overloaded), ("54", .tooLarge),
      ("55P03", .conflict),
      ("57014", .deadlineExceeded), ("57P01", .draining), ("72", .snapshotTooOld), ("XX", .internalError),
    ]
    let code = (own + common).first { state.hasPrefix($0.prefix) }?.code ?? .invalidArgument
    let detail = [error.message + ".", error.detail, error.hint].compactMap { $0 }.joined(separator: " ")
    self.init(
      code, String(detail.unicodeScalars.prefix(4_096)), retry: state.hasPrefix("2") && code == .conflict ? .never : nil
    )
  }
}
