import FSPrimitives

/// Slows down the guessing of passwords. After a few failures, an address must wait before its next attempt for that user,
/// and after many more for any user. The wait doubles with each failure. Other addresses are not affected, so nobody can lock
/// a user out.
struct LoginThrottle {
  /// A nil user counts all failures of the address.
  private struct Key: Hashable {
    let address: String
    let user: String?
  }

  /// Iterated only where the order does not matter.
  private var failures: [Key: (count: Int, last: Instant)] = [:]

  private static let freeAttempts = (user: 5, address: 100)
  private static let waitMax = Nanoseconds.seconds(60)
  /// Failures are forgotten after this time without another.
  private static let memory = Nanoseconds.seconds(600)
  private static let keysMax = 50_000

  func isBlocked(user: String, address: String, at now: Instant) -> Bool {
    [(user, Self.freeAttempts.user), (nil, Self.freeAttempts.address)].contains { user, free in
      guard let (count, last) = failures[Key(address: address, user: user)], count >= free else { return false }
      return now < last + min(Self.waitMax, .seconds(1 << min(count - free, 6)))
    }
  }

  mutating func noteFailure(user: String, address: String, at now: Instant) {
    if failures.count >= Self.keysMax {
      let median = failures.values.map(\.last).sorted()[Self.keysMax / 2]
      failures = failures.filter { $0.value.last > median }
    }
    for key in [Key(address: address, user: user), Key(address: address, user: nil)] {
      let count = failures[key].flatMap { now < $0.last + Self.memory ? $0.count : nil } ?? 0
      failures[key] = (count + 1, now)
    }
  }

  mutating func noteSuccess(user: String, address: String) { failures[Key(address: address, user: user)] = nil }
}
