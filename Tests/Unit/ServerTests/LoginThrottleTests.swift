import FSPrimitives
import Testing

@testable import FSServer

@Suite struct LoginThrottleTests {
  private func time(_ milliseconds: Int) -> Instant { Instant(nanoseconds: UInt64(milliseconds) * 1_000_000) }

  private func attempt(_ user: String, from address: String = "a", at milliseconds: Int = 0) -> LoginAttempt {
    LoginAttempt(user: user, address: address, start: time(milliseconds))
  }

  /// Presents a new wrong password. Returns whether it was checked.
  @discardableResult
  private func guess(_ attempt: LoginAttempt, at now: Instant, _ throttle: inout LoginThrottle) -> Bool {
    guard throttle.mayCheck(attempt, at: now) else { return false }
    _ = throttle.noteFailure(of: attempt, isNewGuess: true, roleExists: true, at: now)
    return true
  }

  @Test(arguments: [1, 1_000]) func tenFailuresASecondNeverDelayARightPassword(names: Int) {
    var throttle = LoginThrottle()
    var delayed = 0
    for step in 0..<6_000 {
      let now = time(100 * step)
      guess(attempt("u\(step % names)", at: 100 * step), at: now, &throttle)
      if !throttle.mayCheck(attempt("u0", at: 100 * step), at: now) { delayed += 1 }
    }
    #expect(delayed == 0)
  }

  /// All attempts claim the greatest age, which gives them the most tolerance.
  @Test(arguments: [1, 1_000]) func guessesAreBoundedHoweverManyArrive(names: Int) {
    var throttle = LoginThrottle()
    var checked = 0
    for step in 0..<60_000 where guess(attempt("u\(step % names)"), at: time(100_000 + step), &throttle) {
      checked += 1
    }
    let rate = names == 1 ? 12 : 30
    #expect(checked >= rate * 60 && checked <= rate * 64 + 1)
  }

  @Test func aFloodDelaysOnlyNewAttemptsForItsUserFromItsAddress() {
    var throttle = LoginThrottle()
    for step in 0...5_000 { guess(attempt("ann", at: step), at: time(step), &throttle) }
    while guess(attempt("ann", at: 5_000), at: time(5_000), &throttle) {}
    let others = [attempt("bob", at: 5_000), attempt("ann", from: "b", at: 5_000), attempt("ann", at: 4_500)]
    for other in others { #expect(throttle.mayCheck(other, at: time(5_000))) }
  }

  @Test func aRepeatedPasswordAddsNoDebtButItsFailureIsDelayed() {
    var throttle = LoginThrottle()
    for count in 1...1_000 {
      _ = throttle.noteFailure(of: attempt("ann"), isNewGuess: false, roleExists: true, at: time(0))
      #expect(throttle.delaysFailure(of: attempt("ann"), at: time(1_999)) == (count > 5))
    }
    #expect(throttle.mayCheck(attempt("ann"), at: time(0)))
    #expect(!throttle.delaysFailure(of: attempt("ann"), at: time(2_000)))
  }

  @Test func repeatedFailuresAreReportedWithExistingRolesOnly() {
    var throttle = LoginThrottle()
    var logged: [Int] = []
    for step in 0..<100 {
      let user = step % 2 == 0 ? "ann" : "secret"
      let report = throttle.noteFailure(
        of: attempt(user), isNewGuess: true, roleExists: user == "ann", at: time(1_000 * step))
      if let report { logged.append(report.failures) }
    }
    #expect(logged == [10, 70])
    let expected = LoginThrottle.Report(address: "a", failures: 100, unchecked: 0, roles: ["ann"])
    #expect(throttle.reports(at: time(100_000)) == [expected])
    #expect(throttle.reports(at: time(180_000)).isEmpty)
  }

  @Test func memoryAndWaitingAttemptsAreBounded() {
    var throttle = LoginThrottle()
    for step in 0..<LoginThrottle.keysMax { guess(attempt("ann", from: "\(step)"), at: time(step), &throttle) }
    #expect(throttle.count <= LoginThrottle.keysMax + 1)

    var waiting = WaitingLogins()
    var counts = [0, 0, 0]
    for _ in 0..<2_000 where waiting.add(attempt("ann")) { counts[0] += 1 }
    for step in 0..<2_000 where waiting.add(attempt("u\(step)")) { counts[1] += 1 }
    for step in 0..<2_000 where waiting.add(attempt("ann", from: "\(step)")) { counts[2] += 1 }
    #expect(counts == [100, 150, 750])
  }
}
