import FSPrimitives
import Testing

@testable import FileStoreClient

@Suite struct RetryPolicyTests {
  private let policy = RetryPolicy()

  private func decide(
    _ outcome: AttemptOutcome, isSafeToRetry: Bool = false, attempt: Int = 1, left: Nanoseconds = .seconds(30)
  ) -> RetryDecision {
    var random = SeededRandom(seed: 7)
    let request = ClientRequest(.put, "/v1/tables/t/rows/1", isSafeToRetry: isSafeToRetry)
    return policy.decide(outcome, of: request, attempt: attempt, left: left, random: &random)
  }

  private func attemptOutcome(_ status: Int, _ problem: String, retryAfter: UInt64? = nil) -> AttemptOutcome {
    var response = ClientResponse(status: status, body: Array(problem.utf8))
    response.retryAfterSeconds = retryAfter
    return .responded(response)
  }

  @Test func aSuccessIsDelivered() { #expect(decide(attemptOutcome(201, "")) == .deliver) }

  @Test func aPermanentErrorIsNeverRetried() {
    #expect(
      decide(attemptOutcome(412, #"{"code":"condition-failed","retry":"never"}"#), isSafeToRetry: true) == .deliver)
  }

  @Test func elsewhereRetriesAtTheLeaderImmediately() {
    let attemptOutcome = attemptOutcome(
      503, #"{"code":"draining","retry":"elsewhere","leader_address":"127.0.0.1:7102"}"#)
    #expect(decide(attemptOutcome) == .retry(after: .zero, at: "127.0.0.1:7102"))
  }

  @Test func laterWaitsAtLeastAsLongAsTheServerSays() {
    let attemptOutcome = attemptOutcome(429, #"{"code":"overloaded","retry":"later"}"#, retryAfter: 2)
    guard case .retry(let after, let address) = decide(attemptOutcome) else {
      return #expect(Bool(false), "expected a retry")
    }
    #expect(address == nil)
    #expect(after >= .seconds(2) && after <= .milliseconds(2500))
  }

  @Test func laterIsNotWaitedForBeyondTheDeadline() {
    let attemptOutcome = attemptOutcome(429, #"{"code":"overloaded","retry":"later"}"#, retryAfter: 2)
    #expect(decide(attemptOutcome, left: .seconds(1)) == .deliver)
  }

  @Test(arguments: ["serialization-failure", "deadlock", "transaction-expired", "transaction-busy"])
  func anErrorThatEndsATransactionIsNotRetried(code: String) {
    let decision = decide(attemptOutcome(409, #"{"code":"\#(code)","retry":"later"}"#), isSafeToRetry: true)
    #expect((decision == .deliver) == (code != "transaction-busy"))
  }

  @Test func anUnknownOutcomeIsRetriedOnlyWhenSafe() {
    let attemptOutcome = attemptOutcome(503, #"{"code":"outcome-unknown","retry":"unknown"}"#)
    #expect(decide(attemptOutcome) == .deliver)
    #expect(decide(attemptOutcome, isSafeToRetry: true) == .retry(after: .zero, at: nil))
  }

  @Test func aLostRequestIsRetriedOnlyWhenSafe() {
    #expect(decide(.lost("cut")) == .deliver)
    #expect(decide(.lost("cut"), isSafeToRetry: true) == .retry(after: .zero, at: nil))
  }

  @Test func anUnsentRequestIsAlwaysRetried() {
    #expect(decide(.notSent("refused")) == .retry(after: .zero, at: nil))
  }

  @Test func anUntrustedNodeIsTriedOnlyOnce() {
    var random = SeededRandom(seed: 7)
    let request = ClientRequest(.get, "/")
    let decisions = (1...3).map { attempt in
      RetryPolicy(endpoints: 3).decide(
        .notTrusted("CA"), of: request, attempt: attempt, left: .seconds(9), random: &random)
    }
    #expect(decisions == [.retry(after: .zero, at: nil), .retry(after: .zero, at: nil), .deliver])
  }

  @Test func backoffGrowsToOneSecond() {
    var pauses: [Nanoseconds] = []
    for attempt in 1...12 {
      if case .retry(let after, _) = decide(.notSent("refused"), attempt: attempt) { pauses.append(after) }
    }
    #expect(pauses.count == 12)
    #expect(pauses[0] == .zero)
    #expect(pauses[1] < .milliseconds(26))
    #expect(pauses[11] >= .milliseconds(750) && pauses[11] <= .milliseconds(1250))
  }

  @Test func retriesCanBeDisabled() {
    var request = ClientRequest(.get, "/readyz")
    request.retries = false
    var random = SeededRandom(seed: 7)
    let decision = policy.decide(.notSent("refused"), of: request, attempt: 1, left: .seconds(9), random: &random)
    #expect(decision == .deliver)
  }
}
