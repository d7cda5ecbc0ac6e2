import FSPrimitives

/// The `RevocableLease`s that a leader must assume without knowing them: those of an earlier leader, and those of the shard that had
/// the rows before. The new shard of a split elects its leader long before it gets its rows, and the old shard grants leases until then.
struct InheritedLeases {
  /// The epoch of the span for which `end` was set. Nil for a new leader.
  private var spanEpoch: UInt64?
  private var end = Instant.zero

  /// Returns the time until which a lane may have such a lease. `spanEpoch` is the shard's present one.
  mutating func end(inSpanEpoch spanEpoch: UInt64, at now: Instant) -> Instant {
    note(spanEpoch: spanEpoch, at: now)
    return end
  }

  /// Starts the wait if the leader or the span is new. A call before a writer arrives only shortens that writer's wait.
  mutating func note(spanEpoch: UInt64, at now: Instant) {
    guard self.spanEpoch != spanEpoch else { return }
    #if PLANTED_BUGS
      if PlantedBug.leasesForgottenAtSplit.isPlanted, self.spanEpoch != nil { return }
    #endif
    self.spanEpoch = spanEpoch
    end = now + RevocableLease.expiryTime
  }
}
