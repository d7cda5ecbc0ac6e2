import FSPrimitives

/// Protects one local snapshot at a time from garbage collection.
package final class SnapshotHold {
  /// Nil while no snapshot is held.
  package fileprivate(set) var timestamp: Timestamp?
  fileprivate var takenAt = Instant.zero
  fileprivate var isListed = false

  func release() { timestamp = nil }
}

/// Lists the local snapshots of this lane's sessions. No transaction protects them, because they are older than its begin, or
/// the statement has none. `TransactionMonitor` reports them to all nodes together with the transactions.
///
/// Most snapshots are released within microseconds. A hold therefore stays in the list until the next sweep, and taking a
/// snapshot usually only stores two numbers.
///
/// Invariant: a hold is in the list exactly if it is flagged, and each one that has a snapshot is.
package final class HeldSnapshots {
  private let lane: Lane
  private var holds: [SnapshotHold] = []

  init(lane: Lane) { self.lane = lane }

  var isEmpty: Bool { holds.isEmpty }

  func hold(_ timestamp: Timestamp, with hold: SnapshotHold) {
    hold.timestamp = timestamp
    hold.takenAt = lane.now
    guard !hold.isListed else { return }
    hold.isListed = true
    holds.append(hold)
    lane.hooks.startTransactionTimer()
  }

  /// Returns the oldest snapshot among those that were taken at least `age` ago. Like a transaction, a snapshot is protected
  /// only until `transaction-timeout`.
  func oldest(heldFor age: Nanoseconds) -> Timestamp? {
    #if PLANTED_BUGS
      if PlantedBug.localSnapshotNotHeld.isPlanted { return nil }
    #endif
    return holds.lazy.filter { [lane] in
      lane.now - $0.takenAt >= age && lane.now - $0.takenAt <= lane.settings.transactions.timeout
    }.compactMap(\.timestamp).min()
  }

  /// Returns when the hold's snapshot was taken, or nil if it protects none.
  package func protectedSince(_ hold: SnapshotHold) -> Instant? {
    hold.timestamp != nil && lane.now - hold.takenAt <= lane.settings.transactions.timeout ? hold.takenAt : nil
  }

  /// Removes the holds that have been released.
  func sweep() {
    for hold in holds where hold.timestamp == nil { hold.isListed = false }
    holds.removeAll { !$0.isListed }
  }
}
