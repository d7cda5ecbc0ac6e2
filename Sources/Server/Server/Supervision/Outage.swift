import FSPrimitives

/// Distinguishes a lasting condition from one that an election causes, by samples that are about a second apart.
struct Outage {
  /// A condition lasts once it has been present for this long, and for `electionTimeouts`.
  private static let durationMin = Nanoseconds.seconds(3)
  private static let electionTimeouts: UInt64 = 10
  /// Two samples that are further apart have a pause of this process between them, in which the condition may have ended.
  private static let gapMax = Nanoseconds.seconds(2)

  private(set) var isLasting = false
  private var duration = Nanoseconds.zero
  /// Nil while the condition is absent.
  private var sampledAt: Instant?

  mutating func observe(isPresent: Bool, electionTimeout: Nanoseconds, at now: Instant) {
    guard isPresent else { return self = Outage() }
    duration = duration + min(now - (sampledAt ?? now), Self.gapMax)
    sampledAt = now
    let limit = max(Self.durationMin, Nanoseconds(electionTimeout.rawValue * Self.electionTimeouts))
    if duration >= limit { isLasting = true }
  }
}
