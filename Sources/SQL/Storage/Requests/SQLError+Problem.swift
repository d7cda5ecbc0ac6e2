import FSAPI
import FSSQLTypes

extension SQLError {
  /// The node's error, if this is its translation.
  package var cause: Problem? { underlyingError.flatMap { $0 as? Problem } }
  /// Whether the statement needed a shard that a quorum recovery has lost.
  package var isShardLost: Bool { cause?.isUnrecoverable == true }

  /// Translates an error of the node. Only a commit can have an unknown outcome.
  package init(_ problem: Problem) {
    let (state, message): (SQLState, String) =
      switch problem.code {
      case .outcomeUnknown: (.statementCompletionUnknown, "the outcome of the commit is unknown")
      case .serializationFailure, .conflict: (.serializationFailure, Self.conflictMessage(for: problem))
      case .tableNotFound: (.serializationFailure, "a table was dropped or rewritten concurrently")
      case .deadlock: (.deadlockDetected, "deadlock detected")
      case .transactionExpired, .transactionNotFound, .transactionFinished:
        (.serializationFailure, "the transaction was aborted")
      case .notReady where problem.isUnrecoverable: (.dataCorrupted, "the rows of a shard were lost")
      case .noQuorum, .notReady, .deadlineExceeded, .wrongNode: (.serializationFailure, "a shard is unavailable")
      case .snapshotTooOld: (.snapshotTooOld, "snapshot too old")
      case .standby: (.readOnlyTransaction, "cannot write to a standby cluster")
      case .diskFull: (.diskFull, "the disk is full")
      case .overloaded: (.insufficientResources, "the node is overloaded")
      case .tooLarge: (.programLimitExceeded, "a limit was exceeded")
      case .draining: (.adminShutdown, "terminating connection because the node is shutting down")
      case .idempotencyMismatch: (.invalidParameterValue, "the idempotency key has been used")
      default: (.internalError, problem.code.title)
      }
    self.init(state, message, detail: problem.detail)
    underlyingError = problem
    if state == .statementCompletionUnknown {
      hint = "Check whether the changes are present before running the transaction again."
    }
    if problem.isUnrecoverable { hint = HealthProblem.unrecoverableRemedy }
    if state == .adminShutdown { severity = .fatal }
  }

  private static func conflictMessage(for problem: Problem) -> String {
    if let loss = problem.lockLoss { return "the transaction lost a lock because \(loss.rawValue)" }
    return problem.isFailedRequest
      ? "the transaction was aborted because a request to a shard failed"
      : "could not serialize access due to concurrent update"
  }
}
