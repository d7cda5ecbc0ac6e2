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
    /// The leader replied with a version that is not applied here yet.
    case replied(Timestamp, sentAt: Instant)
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

  mutating func replied(_ version: Timestamp, sentAt: Instant) { probe = .replied(version, sentAt: sentAt) }
  mutating func probeFailed() { probe = .none }

  /// Returns true if the applied state has just reached the version of the last probe.
  mutating func applied(_ latest: Timestamp) -> Bool {
    guard case .replied(let version, let sentAt) = probe, latest >= version else { return false }
    (freshAt, probe) = (sentAt, .none)
    return true
  }
}
