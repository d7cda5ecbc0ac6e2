import FSAPI

/// The gRPC status codes that the server returns.
enum CallStatus: UInt64 {
  case ok = 0
  case unknown = 2
  case invalidArgument, deadlineExceeded, notFound, alreadyExists, permissionDenied, resourceExhausted
  case failedPrecondition, aborted, outOfRange, unimplemented, `internal`, unavailable
  case unauthenticated = 16

  /// Clients and proxies retry `unavailable`, so it is never used for a request that may have been executed.
  init(_ problem: Problem) {
    self =
      switch problem.code.status {
      case 401: .unauthenticated
      case 403: .permissionDenied
      case 404: .notFound
      case 409 where problem.code == .tableExists || problem.code == .subscriptionExists: .alreadyExists
      // `aborted` tells a client to run its transaction again, but a busy transaction is still open.
      case 409 where problem.code == .transactionBusy: .failedPrecondition
      case 409 where problem.retry == .later: .aborted
      case 409, 412, 421: .failedPrecondition
      case 410: .outOfRange
      case 413, 429: .resourceExhausted
      case 500: .internal
      case 501: .unimplemented
      case 503: problem.retry == .unknown ? .unknown : .unavailable
      case 504: .deadlineExceeded
      default: .invalidArgument
      }
  }
}
