import FSEncoding
import FSPrimitives
import FSRing
import FSSQLCatalog
import FSTransport

/// Checks the passwords of all protocols against the policy, at the rate that `LoginThrottle` allows. Hashing runs on other threads.
///
/// Invariant: no password is hashed, compared or accepted unless the throttle allows a check, and each new wrong password is charged
/// to the throttle, even if its client has left. A quick success would otherwise reveal that all slower attempts are wrong.
package final class Passwords {
  package enum Outcome: Equatable {
    case accepted, rejected
    /// The password was not checked, because there have been too many failures.
    case throttled
    /// The caller must wait in `AccessControl`, and ask again with the same attempt.
    case pending
  }

  /// The result of hashing a password.
  private struct HashResult {
    let verifier: ScramVerifier
    let matches: Bool
    /// The attempts that start later are repetitions, of which each is counted when it is rejected.
    let knownAt: Instant
  }

  private let tasks: any AccessTasks
  private let lease: PolicyLease
  private let logins: SharedLogins
  private let clock: TurnClock
  private let log: ThrottledLog
  /// The results by a digest of the user and the password. Never iterated.
  private var results: [[UInt8]: HashResult] = [:]
  private var running: Set<[UInt8]> = []
  private var waiting = WaitingLogins()
  /// Called when a password has been hashed.
  var finished: () -> Void = {}

  private static let threadsMax = 2
  private static let resultsMax = 4_096
  private static let reportsMax = 20

  init(tasks: any AccessTasks, logins: SharedLogins, lease: PolicyLease, clock: TurnClock, log: ThrottledLog) {
    self.tasks = tasks
    self.logins = logins
    self.lease = lease
    self.clock = clock
    self.log = log
  }

  private var now: Instant { clock.now }

  /// Returns a verifier even if the user has none that is valid. `now` is in seconds since 1970.
  package func verifier(of user: String, now: UInt64) -> ScramVerifier {
    lease.policy.role(named: user).flatMap { $0.hasPasswordExpired(at: now) ? nil : $0.password }
      ?? ScramVerifier(forMissingUser: user, secret: logins.secret)
  }

  /// Checks a password in clear text. Repeating a wrong password reveals nothing new, so it is neither hashed nor charged again.
  func check(_ password: [UInt8], _ attempt: LoginAttempt) -> Outcome {
    let verifier = verifier(of: attempt.user, now: clock.wallSeconds)
    let key = (logins.secret + attempt.user.utf8 + [0] + password).withUnsafeBytes(Entropy.digest)
    let known = results[key].flatMap { $0.verifier == verifier ? $0 : nil }
    if let known, !known.matches {
      let outcome = rejection(of: attempt)
      if outcome == .rejected, attempt.start > known.knownAt { noteFailure(of: attempt, isNewGuess: false) }
      return outcome
    }
    if let outcome = obstacle(to: attempt) { return outcome }
    if known != nil { return .accepted }
    guard running.count < Self.threadsMax, !running.contains(key) else { return .pending }
    let hasStarted = tasks.runOnWorker("passwords") {
      verifier.matches(password)
    } then: { [unowned self] matches in
      if results.count >= Self.resultsMax { results = [:] }
      running.remove(key)
      results[key] = HashResult(verifier: verifier, matches: matches, knownAt: now)
      if !matches { noteFailure(of: attempt, isNewGuess: true) }
      finished()
    }
    if hasStarted { running.insert(key) }
    return .pending
  }

  /// Checks a proof of SCRAM by calling `isRight`, and passes on its error. `hasFailed` starts as false, and belongs to the attempt.
  /// Each wrong proof is a new guess, because two proofs do not show whether they have the same password.
  package func checkProof(
    _ attempt: LoginAttempt, hasFailed: inout Bool, isRight: () throws -> Bool
  ) rethrows -> Outcome {
    if !hasFailed {
      if let outcome = obstacle(to: attempt) { return outcome }
      if try isRight() { return .accepted }
      hasFailed = true
      noteFailure(of: attempt, isNewGuess: true)
    }
    return rejection(of: attempt)
  }

  /// Called before all waiting attempts ask again.
  func forgetWaiting() { waiting = WaitingLogins() }

  /// The member `failing_logins` of `GET /v1/diagnostics`, as JSON objects. It covers all lanes.
  var failingLogins: [[UInt8]] {
    logins.withThrottle { $0.reports(at: now) }.prefix(Self.reportsMax).map { report in
      var json = JSONObjectWriter()
      json.add("address", report.address)
      json.add("failures", UInt64(report.failures))
      json.add("unchecked", UInt64(report.unchecked))
      json.add("roles", report.roles)
      return json.finish()
    }
  }

  /// Returns nil if the attempt may be checked now.
  private func obstacle(to attempt: LoginAttempt) -> Outcome? {
    if logins.withThrottle({ $0.mayCheck(attempt, at: now) }) { return nil }
    if now < attempt.start + LoginThrottle.waitMax, waiting.add(attempt) { return .pending }
    logins.withThrottle { $0.noteRejection(of: attempt) }
    return .throttled
  }

  /// The bound on guesses does not rely on the delay, so a failure that cannot wait is answered at once.
  private func rejection(of attempt: LoginAttempt) -> Outcome {
    logins.withThrottle { $0.delaysFailure(of: attempt, at: now) } && waiting.add(attempt) ? .pending : .rejected
  }

  private func noteFailure(of attempt: LoginAttempt, isNewGuess: Bool) {
    let roleExists = lease.policy.role(named: attempt.user) != nil
    let report = logins.withThrottle {
      $0.noteFailure(of: attempt, isNewGuess: isNewGuess, roleExists: roleExists, at: now)
    }
    guard let report else { return }
    log.write(
      .warning, "logins with a wrong password keep arriving",
      [
        "address": "\(report.address)", "failures": "\(report.failures)", "unchecked": "\(report.unchecked)",
        "roles": "\(report.roles.joined(separator: ", "))",
      ])
  }
}

/// The part of `Passwords` that must be the same in all lanes, so that a client gains nothing by reconnecting.
final class SharedLogins: @unchecked Sendable {
  /// Keys the digests of passwords, and the salts of missing users.
  let secret = Entropy.bytes(32)
  private let lock = Condition()
  private var throttle = LoginThrottle()

  func withThrottle<Result>(_ body: (inout LoginThrottle) -> Result) -> Result { lock.withLock { body(&throttle) } }
}
