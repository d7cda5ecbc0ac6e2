import FSPrimitives

// Follower reads (`fs-read: follower`) are served from the local applied state, with an upper bound on their staleness.
//
//     at time T, request the leader's latest version  ──►  a linearizable read of no rows
//                                                     ◄──  version V
//     once V is applied here, so is every write that was acknowledged before T
//
// Staleness is therefore measured by the local clock alone, and a late reply can only make the state appear older than
// it is.

struct Freshness {
  /// No reads are served beyond this staleness, because the node is partitioned or cannot keep up.
  static let ageMax = Nanoseconds.seconds(10)
  /// The minimum interval between probes, regardless of the number of reads.
  static let interval = Nanoseconds.milliseconds(100)

  private enum Probe {
    case none
    case inFlight
    /// The probe was sent before `expire`, so its reply shows nothing.
    case outdated
    /// The leader replied with a version that is not applied here yet. `sentAt` is nil for an outdated probe.
    case replied(Timestamp, sentAt: Instant?)
  }

  /// Every write acknowledged before this time is applied here. Nil if unknown.
  private(set) var freshAt: Instant?
  private var probe = Probe.none

  /// Returns the staleness bound, or nil if it is unknown or exceeds `ageMax`.
  func age(_ now: Instant) -> Nanoseconds? {
    guard let freshAt, now - freshAt <= Self.ageMax else { return nil }
    return now - freshAt
  }

  /// Starts a probe and returns true if one is due. Only one runs at a time, so that a lagging node does not chase a
  /// moving target.
  mutating func beginProbe(_ now: Instant) -> Bool {
    guard case .none = probe, freshAt.map({ now - $0 >= Self.interval }) ?? true else { return false }
    probe = .inFlight
    return true
  }

  mutating func replied(_ version: Timestamp, sentAt: Instant) {
    probe = if case .inFlight = probe { .replied(version, sentAt: sentAt) } else { .replied(version, sentAt: nil) }
  }

  mutating func probeFailed() { probe = .none }

  /// Makes the staleness unknown until a later probe has been applied.
  mutating func expire() {
    freshAt = nil
    switch probe {
    case .none, .outdated: break
    case .inFlight: probe = .outdated
    case .replied(let version, _): probe = .replied(version, sentAt: nil)
    }
  }

  /// Returns true if the applied state has just reached the version of the last probe.
  mutating func applied(_ latest: Timestamp) -> Bool {
    guard case .replied(let version, let sentAt) = probe, latest >= version else { return false }
    (freshAt, probe) = (sentAt, .none)
    return true
  }
}
