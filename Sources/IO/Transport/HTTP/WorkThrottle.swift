import FSPrimitives

/// Limits the rate at which one connection causes unproductive work, such as resetting streams or presenting forged tokens.
///
/// A connection over the limit is not closed, because a proxy may carry many users on it. The caller stops reading it until
/// `pausedUntil`, and TCP slows the sender down. This is the generic cell rate algorithm (ITU-T I.371): each unit of work adds the
/// inverse of its allowed rate to a debt, which shrinks in real time. One second of debt is tolerated as a burst.
package struct WorkThrottle {
  private static let burst = Nanoseconds.seconds(1)

  /// When the debt will be zero.
  private var debtEnds = Instant.zero

  /// Records one unit of work of a kind that is allowed `perSecond` times a second.
  package mutating func charge(perSecond: Int, at now: Instant) {
    debtEnds = max(debtEnds, now) + Nanoseconds(1_000_000_000 / UInt64(perSecond))
  }

  /// The time at which reading may continue, or nil if the connection is within its limit.
  package func pausedUntil(at now: Instant) -> Instant? {
    debtEnds - now > Self.burst ? Instant(nanoseconds: debtEnds.nanoseconds - Self.burst.rawValue) : nil
  }
}
