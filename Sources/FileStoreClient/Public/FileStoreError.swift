/// Why a call failed. After every case but `outcomeUnknown` it is certain that the call has changed nothing, and never will.
public enum FileStoreError: Error, Equatable, Sendable, CustomStringConvertible {
  /// The row is not as the condition asked. The problem has its `currentVersion`, and in a batch the `operation`.
  case conditionFailed(ClientProblem)
  /// The request is wrong, and would be again. The problem's `code` is one of Docs/API.md, section 4.
  case refused(ClientProblem)
  /// No node served it within the timeout. It may be repeated.
  case unavailable(String)
  /// A write was sent, and the timeout, cancellation or `close` came before its result. It may have been executed, or still be.
  case outcomeUnknown(String)
  case cancelled
  case closed
  /// A value cannot be encoded, or what was read is none of the type.
  case coding(String)
  /// The settings cannot work: a missing file, nodes that the CA does not vouch for.
  case configuration(String)

  public var mayHaveExecuted: Bool { if case .outcomeUnknown = self { true } else { false } }

  /// What the cluster said, when it refused.
  public var problem: ClientProblem? {
    switch self {
    case .conditionFailed(let problem), .refused(let problem): problem
    default: nil
    }
  }

  public var description: String {
    switch self {
    case .conditionFailed(let problem), .refused(let problem): "\(problem.code): \(problem.detail)"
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

  /// Of the answer to the last attempt; nil when that is a success.
  init?(_ response: ClientResponse, to request: ClientRequest) {
    guard let problem = response.problem else { return nil }
    let text = "\(problem.code): \(problem.detail)"
    // What the shard decided under the idempotency key holds for all attempts. A token that has expired since the first says
    // nothing about that one.
    let isDecided = response.isReplayed || problem.code == "condition-failed" || problem.code == "row-not-found"
    if !request.isRead, problem.retry == .unknown || (response.mayHaveExecutedBefore && !isDecided) {
      self = .outcomeUnknown(text)
    } else if problem.retry != .never {
      self = .unavailable(text)
    } else {
      self = problem.code == "condition-failed" ? .conditionFailed(problem) : .refused(problem)
    }
  }
}
