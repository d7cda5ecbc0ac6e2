/// A time of day that a majority of the cluster's nodes has reached (Docs/Decisions/0317).
///
/// Work that cannot be undone takes this type instead of a number, so it cannot be given a node's own clock by accident. Only
/// `ClusterTimeEstimate` creates one. The time can go back.
package struct ClusterTime: Equatable, Sendable {
  /// Since 1970.
  package let microseconds: Int64

  fileprivate init(microseconds: Int64) { self.microseconds = microseconds }

  /// Whole seconds since 1970.
  package var seconds: UInt64 { UInt64(clamping: microseconds / 1_000_000) }
}

/// A wall clock's time at an instant of this node's monotonic clock.
package struct ClockReading: Equatable, Sendable {
  /// Since 1970.
  package let microseconds: Int64
  package let readAt: Instant

  package init(microseconds: Int64, readAt: Instant) {
    self.microseconds = microseconds
    self.readAt = readAt
  }

  /// Returns what the wall clock shows later, unless it has been set meanwhile.
  package func microseconds(at now: Instant) -> Int64 {
    microseconds + Int64((max(now, readAt) - readAt).rawValue / 1_000)
  }
}

/// The cluster's time for a few seconds. Any thread of the node can use it. Only `ClusterClock` and tests may create one.
package struct ClusterTimeEstimate: Equatable, Sendable {
  private let agreed: ClockReading

  private static let lifetime = Nanoseconds.seconds(5)

  package init(agreed: ClockReading) { self.agreed = agreed }

  /// Returns nil once the estimate is too old.
  package func time(at now: Instant) -> ClusterTime? {
    guard now < agreed.readAt + Self.lifetime else { return nil }
    return ClusterTime(microseconds: agreed.microseconds(at: now))
  }
}
