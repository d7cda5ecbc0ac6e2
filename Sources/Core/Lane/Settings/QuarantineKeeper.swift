import FSPrimitives
import FSRaft

// A follower promises its leader to grant no vote for an election timeout, and the leader's lease rests on that promise. A restart
// erases the promise from memory, so a replica withholds its vote for a *quarantine* after it starts. The quarantine cannot come
// from the catalog, which may be older on disk than it was in memory. The file `peers` stores it instead.
//
//     raising the timeout     write the longer quarantine ──► durable ──► make longer promises
//     lowering the timeout    make shorter promises ──► the old ones expire ──► write the shorter quarantine

/// Keeps the lane's stored quarantine in step with its election timeout.
///
/// Invariant: no promise that has yet to expire is longer than the quarantine that a restart would find.
package final class QuarantineKeeper {
  private let lane: Lane
  private let staleDisks: StaleDiskGuard

  /// The election timeout at the last update. The previous process may have promised as much as its quarantine.
  private var timeout: Nanoseconds
  /// When all promises that are longer than `timeout` have expired.
  private var longerPromisesExpireAt = Instant.zero

  package init(lane: Lane, staleDisks: StaleDiskGuard) {
    self.lane = lane
    self.staleDisks = staleDisks
    timeout = lane.settings.raft.quarantine
  }

  /// Takes the next step. Call it when the election timeout has changed, and when a write of the file has finished.
  package func update() {
    // The file has nothing to record up to the standard timeout.
    let wanted = max(lane.settings.raft.electionTimeoutMin, RaftSettings.standardElectionTimeout)
    if wanted < timeout {
      longerPromisesExpireAt = max(longerPromisesExpireAt, lane.now + timeout)
      lane.tasks.at(longerPromisesExpireAt) { self.update() }
    }
    timeout = wanted
    if wanted > staleDisks.state.memory.quarantine || lane.now >= longerPromisesExpireAt {
      staleDisks.setQuarantine(wanted)
    }
    let guaranteed = staleDisks.state.guaranteedQuarantine
    if guaranteed != lane.settings.raft.quarantine { lane.settings.updateRunningGroups { $0.quarantine = guaranteed } }
  }

  package func checkInvariants() {
    precondition(
      lane.settings.raft.quarantine <= staleDisks.state.guaranteedQuarantine, "a restart honors every promise")
  }
}
