// Linearizable reads: immediate under the leader's lease, and otherwise after a ReadIndex round.
//
//     read A ──┐                     ┌── A ready at the commit index of round 7
//              ├ round 7 ── quorum ──┤
//     read B ──┘                     └── B ready
//     read C (arrived during 7) ── waits ── round 8 …

import FSPrimitives

/// The reads waiting on a leader.
struct ReadQueue: Sendable {
  /// The reads waiting for the next round.
  var waiting: [UInt64] = []
  /// The reads in the current round.
  var confirming: [UInt64] = []
  /// The number of the last round that was started.
  var round: UInt64 = 0
  /// The commit index at the start of that round.
  var roundIndex = LogIndex.zero

  var all: [UInt64] { confirming + waiting }
  var count: Int { confirming.count + waiting.count }

  /// Starts a round for all waiting reads and returns its number, or nil if no read is waiting.
  mutating func start(at commitIndex: LogIndex) -> UInt64? {
    if waiting.isEmpty { return nil }
    swap(&confirming, &waiting)
    round += 1
    roundIndex = commitIndex
    return round
  }

  mutating func removeAll() {
    waiting.removeAll()
    confirming.removeAll()
  }
}

extension RaftGroup {
  /// Returns whether this replica is the leader, has committed an entry in its term, and holds a valid lease. A read
  /// may then run once `commitIndex` is applied.
  package func canServeRead(at now: Instant) -> Bool {
    guard let expiry = leaseExpiry else { return false }
    #if PLANTED_BUGS
      if PlantedBug.staleRead.isPlanted { return true }
    #endif
    return max(now, clock) < expiry
  }

  /// The end of the leader's lease, which may be in the past. Nil if the replica may not use a lease.
  package var leaseExpiry: Instant? {
    @inline(__always) get {
      guard settings.leases, hasCommittedInTerm, leadership?.leaseEnded == false else { return nil }
      return leadership?.leaseExpiry
    }
  }

  /// Whether the leader has committed an entry in its term. Only then does it know the full commit index.
  var hasCommittedInTerm: Bool {
    guard let first = leadership?.firstIndex else { return false }
    return log.commitIndex >= first
  }

  /// The commit index, if this replica is the leader and has committed an entry in its term.
  package var committedInTerm: LogIndex? { hasCommittedInTerm ? log.commitIndex : nil }

  func handleReadRequested(_ id: UInt64, into effects: inout RaftEffects) {
    guard let count = leadership?.reads.count, count < settings.readsWaitingMax else {
      effects.readsRejected.append(id)
      return
    }
    leadership?.reads.waiting.append(id)
    maybeReleaseReads(into: &effects)
  }

  /// Releases all reads if the lease is valid. Otherwise releases those of a confirmed round and starts the next round.
  func maybeReleaseReads(into effects: inout RaftEffects) {
    guard leadership?.reads.count != 0, let reads = leadership?.reads, hasCommittedInTerm else { return }
    if canServeRead(at: clock) {
      leadership?.reads.removeAll()
      return release(reads.all, at: log.commitIndex, into: &effects)
    }
    if !reads.confirming.isEmpty {
      guard isConfirmed(reads.round) else { return }
      leadership?.reads.confirming.removeAll()
      release(reads.confirming, at: reads.roundIndex, into: &effects)
    }
    startRound(into: &effects)
  }

  private func isConfirmed(_ round: UInt64) -> Bool {
    configuration.quorumValue { $0 == me ? .max : (progress(of: $0)?.ackedRound ?? 0) } >= round
  }

  private func startRound(into effects: inout RaftEffects) {
    guard let round = leadership?.reads.start(at: log.commitIndex) else { return }
    wakeLeader()
    if isConfirmed(round) { return maybeReleaseReads(into: &effects) }
    broadcastHeartbeat(into: &effects)
  }

  private func release(_ ids: [UInt64], at index: LogIndex, into effects: inout RaftEffects) {
    for id in ids { effects.readsReady.append(RaftEffects.ReadyRead(id: id, index: index)) }
  }
}
