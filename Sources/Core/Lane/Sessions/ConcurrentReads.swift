import FSAPI

/// Executes consecutive calls of a session that only read rows at its snapshot. None depends on another, so their requests travel
/// at the same time (Docs/Decisions/0206).
///
/// The outcome is that of executing them in order, except that the reads after a failed one have been made too.
final class ConcurrentReads {
  typealias Completion = ([SessionResult], SessionFailure?) -> Void

  /// One for each call. It is nil while the call is in progress.
  private var outcomes: [Result<SessionResult, SessionFailure>?]
  private var running: Int
  private let done: Completion

  private init(count: Int, _ done: @escaping Completion) {
    outcomes = Array(repeating: nil, count: count)
    running = count
    self.done = done
  }

  /// Starts the first calls with `execute`. Returns false, and does not call `done`, unless at least two of them read rows.
  static func start(
    _ candidates: ArraySlice<SessionCall>, with execute: (SessionCall, @escaping SessionCalls.Completion) -> Void,
    then done: @escaping Completion
  ) -> Bool {
    let calls = candidates.prefix(SessionRequest.concurrentReadsMax).prefix { $0.readsRows }
    guard calls.count > 1 else { return false }
    let reads = ConcurrentReads(count: calls.count, done)
    for (position, call) in calls.enumerated() { execute(call) { reads.complete(position, with: $0) } }
    return true
  }

  private func complete(_ position: Int, with outcome: Result<SessionResult, SessionFailure>) {
    precondition(outcomes[position] == nil, "a call completes once")
    outcomes[position] = outcome
    running -= 1
    guard running == 0 else { return }
    var results: [SessionResult] = []
    for case let outcome? in outcomes {
      switch outcome {
      case .success(let result): results.append(result)
      case .failure(let failure): return done(results, failure)
      }
    }
    done(results, nil)
  }
}
