/// The reason why a call failed. In every case except `outcomeUnknown`, the call has had no effect and never will.
public enum FileStoreError: Error, Equatable, Sendable, CustomStringConvertible {
  /// The row did not satisfy the condition. The problem contains `currentVersion` and, for a batch, `operation`.
  case conditionFailed(ClientProblem)
  /// The request is invalid or the cluster is not the primary, so a retry would fail too. Docs/API.md, section 4, lists the values of the problem's
  /// `code`.
  case rejected(ClientProblem)
  /// The cluster has rolled back a transaction, for example with `serialization-failure` or `deadlock`. A new
  /// transaction may succeed.
  case aborted(ClientProblem)
  /// No node served the request before the timeout. It is safe to retry.
  case unavailable(String)
  /// A write or a commit was sent, but a timeout, cancellation or `close` occurred before the result arrived. It may
  /// have been executed, or may still be.
  case outcomeUnknown(String)
  case cancelled
  case closed
  /// A value could not be encoded, or a response could not be decoded as the expected type.
  case coding(String)
  /// The configuration is invalid, for example because a file is missing or the nodes' certificates are not signed by
  /// the CA.
  case configuration(String)

  public var mayHaveExecuted: Bool { if case .outcomeUnknown = self { true } else { false } }

  /// The error that the cluster reported, if it rejected the request.
  public var problem: ClientProblem? {
    switch self {
    case .conditionFailed(let problem), .rejected(let problem), .aborted(let problem): problem
    default: nil
    }
  }

  public var description: String {
    switch self {
    case .conditionFailed(let problem), .rejected(let problem), .aborted(let problem):
      "\(problem.code): \(problem.detail)"
    case .unavailable(let reason): "not served in time: \(reason)"
    case .outcomeUnknown(let reason): "the write may or may not have been executed: \(reason)"
    case .cancelled: "the task was cancelled"
    case .closed: "the client was closed"
    case .coding(let reason), .configuration(let reason): reason
    }
  }
}

extension FileStoreError {
  init(_ error: ClientError) {
    switch error {
    case .configuration, .untrusted: self = .configuration(error.description)
    case .unreachable(let reason): self = .unavailable(reason)
    case .unknown(let reason): self = .outcomeUnknown(reason)
    }
  }

  /// Creates the error for the response to the last attempt. Returns nil for a success.
  init?(_ response: ClientResponse, to request: ClientRequest) {
    guard let problem = response.problem else { return nil }
    let text = "\(problem.code): \(problem.detail)"
    // An outcome that the shard determined under the idempotency key applies to all attempts. Other errors, such as an
    // expired token, say nothing about earlier attempts.
    let isDecided =
      response.isReplayed
      || ["condition-failed", "row-not-found", "lease-not-found", "transaction-finished"].contains(problem.code)
    // The rollback of a write with a key concerns only its last attempt.
    if problem.isRollback, !(request.usesIdempotencyKey && response.mayHaveExecutedBefore) {
      self = .aborted(problem)
    } else if !request.isRead, problem.retry == .unknown || (response.mayHaveExecutedBefore && !isDecided) {
      self = .outcomeUnknown(text)
    } else if problem.retry != .never, !problem.isFromStandby {
      self = .unavailable(text)
    } else {
      self = problem.code == "condition-failed" ? .conditionFailed(problem) : .rejected(problem)
    }
  }
}
