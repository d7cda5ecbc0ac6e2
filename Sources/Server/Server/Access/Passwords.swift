import FSPrimitives
import FSRing
import FSSQLCatalog
import FSTransport

/// Checks passwords against the policy, and throttles failures. Hashing runs on other threads.
package final class Passwords {
  package enum Outcome {
    case accepted, rejected
    /// The password was not checked, because there have been too many failures.
    case throttled
    /// The caller must ask again after `finished`.
    case pending
  }

  private let tasks: any AccessTasks
  private let lease: PolicyLease
  private let logins: SharedLogins
  private var secret: [UInt8] { logins.secret }
  /// The results by a digest of the user and the password. Never iterated.
  private var results: [[UInt8]: (verifier: ScramVerifier, matches: Bool)] = [:]
  private var running: Set<[UInt8]> = []
  /// Called when a password has been hashed.
  var finished: () -> Void = {}

  private static let threadsMax = 2
  private static let resultsMax = 4_096

  init(tasks: any AccessTasks, logins: SharedLogins, lease: PolicyLease) {
    self.tasks = tasks
    self.logins = logins
    self.lease = lease
  }

  /// Returns a verifier even if the user has none that is valid. `now` is in seconds since 1970.
  package func verifier(of user: String, now: UInt64) -> ScramVerifier {
    lease.policy.role(named: user).flatMap { $0.hasPasswordExpired(at: now) ? nil : $0.password }
      ?? ScramVerifier(forMissingUser: user, secret: secret)
  }

  /// Checks a password in clear text. Each call that returns `rejected` counts as a failure.
  func check(_ password: [UInt8], of user: String, from address: String, at now: Instant, wallSeconds: UInt64)
    -> Outcome
  {
    let (verifier, key) = (
      verifier(of: user, now: wallSeconds), (secret + user.utf8 + [0] + password).withUnsafeBytes(Entropy.digest)
    )
    guard !logins.withThrottle({ $0.isBlocked(user: user, address: address, at: now) }) else { return .throttled }
    if let result = results[key], result.verifier == verifier {
      return conclude(result.matches, user, from: address, at: now)
    }
    guard running.count < Self.threadsMax, !running.contains(key) else { return .pending }
    let hasStarted = tasks.runOnWorker("passwords") {
      verifier.matches(password)
    } then: { [unowned self] matches in
      if results.count >= Self.resultsMax { results = [:] }
      (_, results[key]) = (running.remove(key), (verifier, matches))
      finished()
    }
    if hasStarted { running.insert(key) }
    return .pending
  }

  /// Counts an attempt whose password is known to be right or wrong. A throttled attempt does not reveal which.
  package func conclude(_ matches: Bool, _ user: String, from address: String, at now: Instant) -> Outcome {
    logins.withThrottle { throttle in
      guard !throttle.isBlocked(user: user, address: address, at: now) else { return .throttled }
      if matches {
        throttle.noteSuccess(user: user, address: address)
      } else {
        throttle.noteFailure(user: user, address: address, at: now)
      }
      return matches ? .accepted : .rejected
    }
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
