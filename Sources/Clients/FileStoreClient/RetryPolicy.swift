import FSPrimitives

/// How one attempt ended.
enum AttemptOutcome {
  case responded(ClientResponse)
  /// No part of the request reached a node.
  case notSent(String)
  /// TLS authentication failed. Waiting will not help, but another node might.
  case notTrusted(String)
  /// The request was sent, but the connection closed or the attempt timed out before a response arrived.
  case lost(String)
}

/// The action to take after an attempt.
enum RetryDecision: Equatable {
  /// Return the outcome to the caller.
  case deliver
  /// Retry after a delay, at the given address if there is one, and otherwise at a different node.
  case retry(after: Nanoseconds, at: String?)
}

/// Decides when to retry. It is pure: time and randomness are inputs.
///
/// An error response states whether it can be retried (`retry`). Without a response, a request that was not sent is
/// always retried elsewhere. A request that was sent is retried only if it is safe to execute twice or carries an
/// idempotency key. An error that ends a transaction is never retried, because only a new transaction can succeed.
struct RetryPolicy {
  /// The number of endpoints that the client knows.
  var endpoints = 1
  /// Whether some of them belong to a linked cluster.
  var followsPrimary = false

  static let pauseMin = Nanoseconds.milliseconds(20)
  static let pauseMax = Nanoseconds.seconds(1)

  /// `attempt` counts from 1; `left` is the time until the request's deadline.
  func decide(
    _ outcome: AttemptOutcome, of request: ClientRequest, attempt: Int, left: Nanoseconds, random: inout SeededRandom
  ) -> RetryDecision {
    guard request.retries else { return .deliver }
    let decision: RetryDecision
    switch outcome {
    case .responded(let response): decision = decide(response, of: request, attempt: attempt, random: &random)
    case .notSent:
      decision = .retry(after: pause(attempt, &random, among: request.endpoint == nil ? endpoints : 1), at: nil)
    case .notTrusted: decision = attempt < endpoints ? .retry(after: .zero, at: nil) : .deliver
    case .lost:
      guard request.canRetry else { return .deliver }
      decision = .retry(after: pause(attempt, &random), at: nil)
    }
    if case .retry(let after, _) = decision, after >= left { return .deliver }
    return decision
  }

  private func decide(
    _ response: ClientResponse, of request: ClientRequest, attempt: Int, random: inout SeededRandom
  ) -> RetryDecision {
    guard let problem = response.problem, !problem.endsTransaction else { return .deliver }
    switch problem.retry {
    case .never: return .deliver
    // Every node of the cluster would give the same answer, and a transaction cannot move to another cluster.
    case .elsewhere where problem.isFromStandby && (!followsPrimary || request.isStatement): return .deliver
    case .elsewhere:
      return .retry(after: pause(attempt, &random, among: request.endpoint == nil ? endpoints : 1), at: problem.leader)
    case .later:
      guard request.retriesLater else { return .deliver }
      guard let seconds = response.retryAfterSeconds else {
        return .retry(after: pause(attempt, &random), at: nil)
      }
      let wait = Nanoseconds.seconds(min(seconds, 60))
      return .retry(after: Nanoseconds(wait.rawValue + random.below(wait.rawValue / 4 + 1)), at: nil)
    case .unknown:
      return request.canRetry ? .retry(after: pause(attempt, &random), at: nil) : .deliver
    }
  }

  /// Returns the backoff, which doubles from 20 ms to 1 s. The first retry is immediate, because it goes to another
  /// node. The maximum is divided among the `nodes` tried in rotation, so that dead nodes do not cost a second each.
  private func pause(_ attempt: Int, _ random: inout SeededRandom, among nodes: Int = 1) -> Nanoseconds {
    guard attempt > 1 else { return .zero }
    let doubled = Nanoseconds(Self.pauseMin.rawValue << UInt64(min(attempt - 2, 10)))
    return jittered(min(doubled, max(Self.pauseMin, Nanoseconds(Self.pauseMax.rawValue / UInt64(nodes)))), &random)
  }

  /// Scales `time` by a random factor from 0.75 to 1.25, so that clients that failed together do not retry together.
  private func jittered(_ time: Nanoseconds, _ random: inout SeededRandom) -> Nanoseconds {
    Nanoseconds(time.rawValue * 3 / 4 + random.below(time.rawValue / 2 + 1))
  }
}
