import FSPrimitives

/// One presentation of a password.
package struct LoginAttempt {
  /// The name that the client has sent. No role need have it.
  let user: String
  /// The client's host, without its port.
  let address: String
  /// When the password arrived.
  let start: Instant

  package init(user: String, address: String, start: Instant) {
    // No role has a longer name, and a client must not choose the size of what the node remembers.
    self.user = String(decoding: user.utf8.prefix(64), as: UTF8.self)
    self.address = address
    self.start = start
  }
}

/// Limits the rate at which wrong passwords are checked, without locking out the clients that share an address
/// (Docs/Decisions/0270).
///
/// Each failure adds to two debts, which shrink in real time: one of the address for that user, and one of the address for all
/// users. This is the generic cell rate algorithm (ITU-T I.371). A password is checked only while both debts are small, and a
/// right password adds nothing. The tolerated debt grows with the time that an attempt has waited, so the oldest attempt is
/// checked first, in whichever lane it waits.
///
/// Invariant: in `t` seconds, an address learns the result of at most `12 (t + 4) + 1` wrong passwords for one user, and of
/// `30 (t + 4) + 1` for all users. Each check that is in progress on another thread can add one. The bound does not depend on
/// the client waiting for a response, because an attempt that is not checked reveals nothing.
///
/// For example, a client that retries a wrong password ten times a second builds up no debt, and delays no other client.
struct LoginThrottle {
  /// Wrong passwords from one address, as `status` and the log report them.
  struct Report: Equatable {
    var address: String
    /// The failures since the address last had none for ten minutes.
    var failures = 0
    /// The attempts in that time that were refused without a check.
    var unchecked = 0
    /// The existing roles that failed last, oldest first. Other names are left out, because one may be a misplaced password.
    var roles: [String] = []
  }

  private struct Debt {
    var ends = Instant.zero
    var failures = 0
    var lastFailure = Instant.zero
  }

  private struct Source {
    var debt = Debt()
    var report: Report
    /// The current period of `reportPeriod`, and its failures.
    var periodEnds = Instant.zero
    var periodFailures = 0
    var reportedUntil = Instant.zero
  }

  private struct UserKey: Hashable {
    let address: String
    let user: String
  }

  /// Both are iterated only where the order does not matter.
  private var users: [UserKey: Debt] = [:]
  private var sources: [String: Source] = [:]

  static let failuresPerSecond: (user: UInt64, address: UInt64) = (12, 30)
  /// The debt at which a new attempt has to wait.
  private static let burst = Nanoseconds.seconds(2)
  /// An attempt is refused after this time. A handshake and a request with the default timeout last longer.
  static let waitMax = Nanoseconds.seconds(8)
  /// The failures that are answered at once.
  private static let promptFailures = (user: 5, address: 100)
  /// The time from an attempt's start until a later failure is answered. It slows down a client that retries in a loop.
  static let failureDelay = Nanoseconds.seconds(2)
  /// Failures are forgotten after this time without another.
  private static let memory = Nanoseconds.seconds(600)
  static let keysMax = 50_000
  /// An address is reported once it has this many failures in a period, and until the next period has ended.
  private static let reportedFailures = 10
  private static let reportPeriod = Nanoseconds.seconds(60)
  private static let reportedRolesMax = 3

  /// The number of debts that are remembered.
  var count: Int { users.count + sources.count }

  /// Returns whether the attempt's password may be checked now.
  func mayCheck(_ attempt: LoginAttempt, at now: Instant) -> Bool {
    let waited = min(now - min(now, attempt.start), Self.waitMax)
    let limit = now + Self.burst + Nanoseconds(waited.rawValue / 4)
    return users[Self.key(attempt)]?.ends ?? .zero <= limit && sources[attempt.address]?.debt.ends ?? .zero <= limit
  }

  /// Returns whether the response to an attempt that has failed is still to be held back.
  func delaysFailure(of attempt: LoginAttempt, at now: Instant) -> Bool {
    guard now < attempt.start + Self.failureDelay else { return false }
    return users[Self.key(attempt)]?.failures ?? 0 > Self.promptFailures.user
      || sources[attempt.address]?.debt.failures ?? 0 > Self.promptFailures.address
  }

  /// Records a wrong password. It adds to the debts only if it `isNewGuess`: one that is not known to have failed before.
  /// Returns a report for the log, at most once a minute for an address.
  mutating func noteFailure(
    of attempt: LoginAttempt, isNewGuess: Bool, roleExists: Bool, at now: Instant
  ) -> Report? {
    if count >= Self.keysMax { forgetOlderHalf() }
    var user = users[Self.key(attempt)].flatMap { now < $0.lastFailure + Self.memory ? $0 : nil } ?? Debt()
    var source =
      sources[attempt.address].flatMap { now < $0.debt.lastFailure + Self.memory ? $0 : nil }
      ?? Source(report: Report(address: attempt.address))
    Self.addFailure(to: &user, perSecond: isNewGuess ? Self.failuresPerSecond.user : nil, at: now)
    Self.addFailure(to: &source.debt, perSecond: isNewGuess ? Self.failuresPerSecond.address : nil, at: now)
    source.report.failures = source.debt.failures
    if roleExists, !source.report.roles.contains(attempt.user) {
      source.report.roles = source.report.roles.suffix(Self.reportedRolesMax - 1) + [attempt.user]
    }
    if now >= source.periodEnds {
      source.periodEnds = now + Self.reportPeriod
      source.periodFailures = 0
    }
    source.periodFailures += 1
    let isReported = source.periodFailures == Self.reportedFailures
    if isReported { source.reportedUntil = source.periodEnds + Self.reportPeriod }
    users[Self.key(attempt)] = user
    sources[attempt.address] = source
    return isReported ? source.report : nil
  }

  /// Records an attempt that was refused without a check.
  mutating func noteRejection(of attempt: LoginAttempt) { sources[attempt.address]?.report.unchecked += 1 }

  /// Returns the addresses that fail repeatedly, with the most failures first.
  func reports(at now: Instant) -> [Report] {
    sources.values.filter { now < $0.reportedUntil }.map(\.report)
      .sorted { ($1.failures, $0.address) < ($0.failures, $1.address) }
  }

  private static func key(_ attempt: LoginAttempt) -> UserKey { UserKey(address: attempt.address, user: attempt.user) }

  private static func addFailure(to debt: inout Debt, perSecond: UInt64?, at now: Instant) {
    debt.failures += 1
    debt.lastFailure = now
    if let perSecond { debt.ends = max(debt.ends, now) + Nanoseconds(1_000_000_000 / perSecond) }
  }

  private mutating func forgetOlderHalf() {
    let times = (users.values.map(\.lastFailure) + sources.values.map(\.debt.lastFailure)).sorted()
    let median = times[times.count / 2]
    users = users.filter { $0.value.lastFailure > median }
    sources = sources.filter { $0.value.debt.lastFailure > median }
  }
}

/// Counts the attempts of one lane that wait for `LoginThrottle`, so that they cannot displace other waiting requests.
struct WaitingLogins {
  private var total = 0
  /// By address and user. Never iterated.
  private var counts: [String: (total: Int, byUser: [String: Int])] = [:]

  static let countMax = (user: 100, address: 250, total: 1_000)

  /// Counts the attempt, or returns false if it must not wait.
  mutating func add(_ attempt: LoginAttempt) -> Bool {
    guard total < Self.countMax.total, counts[attempt.address]?.total ?? 0 < Self.countMax.address,
      counts[attempt.address]?.byUser[attempt.user] ?? 0 < Self.countMax.user
    else { return false }
    total += 1
    counts[attempt.address, default: (0, [:])].total += 1
    counts[attempt.address]?.byUser[attempt.user, default: 0] += 1
    return true
  }
}
