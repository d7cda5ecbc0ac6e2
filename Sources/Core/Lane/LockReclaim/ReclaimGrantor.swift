// Row locks exist only in the leader's memory, but each coordinator knows the locks of its transactions. After a change of leader it
// *reclaims* them, as the clients of an NFS server do after its restart (Docs/Internals/Locks.md).
//
//     coordinator                              new leader
//          │◄─ reclaim your locks (term 8) ────────│   holds back lock requests and writes, and applies the log of term 7
//          │── these, granted in term 7 ──────────►│
//          │◄─ granted in term 8 ──────────────────│
//          │── nothing is left ───────────────────►│   serves requests once every live lane has said so
//
// A reclaimed lock is as good as one that was never lost, if nobody else can have relied on a conflicting one meanwhile:
//
// - *The old leader* has not given it away. It takes a silent transaction's locks only after it has logged an abort, and a reclaim
//   fails if the shard has a record of the transaction. Whatever else it releases, the coordinator no longer claims.
// - *No leader came in between.* A leader replies to a lock request only after it has committed an entry of its term, and while no
//   later leader exists. The claimed term must therefore be that of the last entry before the new leader's first one.
// - *The new leader* has granted and written nothing that conflicts. It remembers that in a `ReclaimWindow`.
// - *The row* has stayed in the shard.
//
// None of this depends on time. Holding requests back only makes it likely that a reclaim succeeds.

import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// Gives transactions the locks that they held at a shard's previous leader.
///
/// It owns `ReplicaReclaims.window`.
///
/// Invariants:
/// - Only a leader has a window, which has seen every grant of its term. Every replica with a window is listed.
/// - The timer runs while a replica is listed.
package final class ReclaimGrantor {
  private let lane: Lane
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let client: ShardClient

  private var replicas: [Replica] = []
  private var isTimerRunning = false

  /// How long a window stays open for a lane that is not heard from.
  private static let windowTime = Nanoseconds.seconds(10)
  /// The keys that the windows of a lane remember together, at up to 24 bytes each. Beyond that, the largest window is closed.
  private static let rememberedKeysMax = 1 << 18
  private static let checkInterval = Nanoseconds.milliseconds(20)
  private static let abortTime = Nanoseconds.seconds(5)

  init(lane: Lane, peerSet: PeerSet, router: RequestRouter, client: ShardClient) {
    self.lane = lane
    self.peerSet = peerSet
    self.router = router
    self.client = client
  }

  /// How long requests are held back for a live lane that makes no progress. A lane that has just failed counts as live for one
  /// election timeout.
  private var holdTime: Nanoseconds { lane.settings.raft.extended(.milliseconds(600)) }

  /// Returns the leader's term, or nil if its locks cannot be reclaimed later.
  func reclaimableTerm(of replica: Replica) -> Term? {
    lane.settings.transactions.reclaimsLocks(at: lane.catalog.clusterVersion) ? replica.raft.term : nil
  }

  // MARK: - Holding requests back

  /// Makes a request that would lock or write rows wait for the reclaims. Returns true if it waits.
  @inline(__always) func holdsBack(_ handle: RequestHandle, at replica: Replica) -> Bool {
    guard let window = replica.reclaims.window, window.isHolding else { return false }
    window.heldRequests.append(handle)
    router.setStage(.waitingForLock, of: handle)
    return true
  }

  /// Like `holdsBack`, for the command in `Lane.commands`, which takes no locks. Unless it waits, its rows count as granted.
  func holdsBackWrite(_ handle: RequestHandle, at replica: Replica) -> Bool {
    guard let window = replica.reclaims.window else { return false }
    guard !window.isHolding else {
      return lane.commands.firstRowKey { _ in true } != nil && holdsBack(handle, at: replica)
    }
    _ = lane.commands.firstRowKey { key in
      window.noteGrant(key, .update)
      return false
    }
    return false
  }

  // MARK: - The window

  /// Opens a window. Must be called before the new leader gets any request.
  package func becameLeader(_ replica: Replica) {
    // The system shard has no locks, and the first leader of a shard has no predecessor.
    guard let term = reclaimableTerm(of: replica), term > Term(1), replica !== lane.system else { return }
    let window = ReclaimWindow(seed: lane.settings.seed)
    replica.reclaims.window = window
    if !replicas.contains(where: { $0 === replica }) { replicas.append(replica) }
    announce(window, of: replica)
    startTimer()
  }

  /// Drops the window. The router reroutes the requests that it has held back.
  package func lostLeadership(_ replica: Replica) { replica.reclaims.window = nil }

  /// Handles an entry without commands, before `Replica.appliedTerm` includes it.
  package func entryApplied(_ entry: Entry, at replica: Replica) {
    guard let window = replica.reclaims.window, window.phase == .applying, entry.term == replica.raft.term else {
      return
    }
    // A quorum recovery may have lost the record of a transaction whose locks were taken away.
    if Generation(of: replica.appliedTerm) == Generation(of: entry.term) { window.previousTerm = replica.appliedTerm }
    beginHolding(window)
    // Requests must not run while an entry is being applied.
    lane.tasks.soon { self.advance(replica) }
  }

  private func beginHolding(_ window: ReclaimWindow) {
    window.phase = .holding(until: lane.now + holdTime)
    window.closesAt = lane.now + holdTime + Self.windowTime
  }

  /// Notes that a lane has nothing left to reclaim from the leaders before `term`.
  package func laneFinished(_ node: NodeID, in replica: Replica, term: Term) {
    guard let window = replica.reclaims.window, term == replica.raft.term else { return }
    window.finishedLanes.insert(node)
    advance(replica)
  }

  /// Asks the live lanes that have not finished. Repeating that covers lost messages, and lanes that return.
  private func announce(_ window: ReclaimWindow, of replica: Replica) {
    let term = replica.raft.term
    let me = lane.settings.me.node
    window.announcedAt = lane.now
    for peer in peerSet.peers where !window.finishedLanes.contains(peer.node) && peerSet.isHeard(peer.node) {
      peerSet.send(.transactions(.reclaimLocks(replica.shard, term)), to: peer.node)
    }
    guard !window.finishedLanes.contains(me) else { return }
    lane.tasks.soon { [lane] in lane.hooks.lockReclaimer.reclaimAll(in: replica, for: me, term: term) }
  }

  /// Ends the hold or the window if it is over.
  private func advance(_ replica: Replica) {
    guard let window = replica.reclaims.window, window.phase != .applying else { return }
    let hasFinished = window.finishedLanes.contains(lane.settings.me.node)
    let unfinished = peerSet.peers.map { $0.node }.filter { !window.finishedLanes.contains($0) }
    if case .holding(let until) = window.phase {
      guard lane.now >= until || hasFinished && !unfinished.contains(where: peerSet.isHeard) else { return }
      window.phase = .serving
    }
    if lane.now >= window.closesAt || hasFinished && unfinished.isEmpty { close(replica) }
    for handle in exchange(&window.heldRequests, with: []) where router.requests[handle]?.stage == .waitingForLock {
      router.route(handle)
    }
  }

  private func close(_ replica: Replica) {
    replica.reclaims.window = nil
    replica.locks?.reclaimWindow = nil
  }

  private func startTimer() {
    guard !isTimerRunning, !replicas.isEmpty else { return }
    isTimerRunning = true
    lane.tasks.at(lane.now + Self.checkInterval) { [self] in
      isTimerRunning = false
      check()
      startTimer()
    }
  }

  private func check() {
    var keyCount = 0
    var largest: (replica: Replica, count: Int)?
    for replica in replicas {
      if replica.isGone { close(replica) }
      guard let window = replica.reclaims.window else { continue }
      // A state that was salvaged has passed the term's first entry without applying it.
      if window.phase == .applying, replica.appliedTerm == replica.raft.term { beginHolding(window) }
      if lane.now - window.announcedAt >= lane.settings.raft.heartbeatInterval { announce(window, of: replica) }
      advance(replica)
      keyCount += window.count
      if !window.isHolding, window.count > largest?.count ?? 0 { largest = (replica, window.count) }
    }
    if keyCount > Self.rememberedKeysMax, let largest { close(largest.replica) }
    replicas.removeAll { $0.reclaims.window == nil }
  }

  // MARK: - Reclaims

  /// Executes a reclaim on a leader that can serve reads. Throws if a page has to be loaded first.
  ///
  /// It ignores `TransactionSettings.locksMax`, because the previous leader has admitted these locks.
  func grant(_ request: ReclaimRequest, to id: TransactionID, in replica: Replica, _ locks: LockTable)
    throws(PageMissing) -> ShardResponse
  {
    let first = request.claims[0].key
    guard request.shard == replica.shard, request.grantedIn.keepsRows(through: replica.machine.spanEpoch) else {
      return refuse(.lockLost, first)
    }
    // The record may also be that of the transaction's own commit, whose reply was lost. The coordinator then asks for it.
    guard try replica.machine.read(ShardRequest(id, .checkActive(first)), store: lane.store) == .done else {
      return .conflict(Conflict(.lockExpired, key: first))
    }
    // The record comes first, because the sweeper drops the new tables of a transaction whose locks have expired.
    if let moved = request.claims.first(where: { !replica.machine.owns($0.key) }) {
      return refuse(.lockLost, moved.key)
    }
    let held = HeldLocks(of: id, in: locks)
    let missing = request.claims.filter { !held.include($0.key, $0.mode) }
    if let rejection = obstacle(to: missing, grantedIn: request.grantedIn.term, for: id, in: replica, locks) {
      return rejection
    }
    for claim in missing { locks.restore(claim, for: id) }
    lane.statistics.locksReclaimed += UInt64(missing.count)
    if !missing.isEmpty, let window = replica.reclaims.window, case .holding = window.phase {
      window.phase = .holding(until: min(lane.now + holdTime, window.closesAt))
    }
    return locks.lockTerm(of: id).map { .reclaimed($0) } ?? refuse(.lockLost, first)
  }

  private func obstacle(
    to claims: [LockClaim], grantedIn term: Term, for id: TransactionID, in replica: Replica, _ locks: LockTable
  ) -> ShardResponse? {
    guard let first = claims.first else { return nil }
    guard let window = replica.reclaims.window, window.previousTerm == term else {
      return refuse(term == replica.raft.term ? .lockLost : .reclaimTooLate, first.key)
    }
    // Reclaimed locks are not in the window, because the previous leader has granted them together.
    return claims.first { window.conflicts(with: $0) || !locks.admits($0, for: id) }.map { refuse(.lockTaken, $0.key) }
  }

  private func refuse(_ reason: Conflict.Reason, _ key: [UInt8]) -> ShardResponse {
    lane.statistics.reclaimsRefused += 1
    return .conflict(Conflict(reason, key: key))
  }

  // MARK: - Silent transactions

  /// Calls `release` once a holder whose coordinator is silent can no longer reclaim its locks at a later leader. That may be at
  /// once. After a failure, `release` is not called, and the caller repeats this.
  func revokeClaims(
    of holder: LockTable.Holder, in replica: Replica, _ locks: LockTable, then release: @escaping () -> Void
  ) {
    #if PLANTED_BUGS
      if PlantedBug.reclaimAfterExpiry.isPlanted { return release() }
    #endif
    guard !holder.isExpiring else { return }
    guard holder.lockTerm != nil, let key = locks.anyKey(of: holder, where: { replica.machine.owns($0) }) else {
      return release()
    }
    holder.isExpiring = true
    let epoch = replica.machine.spanEpoch
    var request = ShardRequest(holder.id, .abort(key))
    // It then fits on a disk that is nearly full.
    request.intentsMax = 1
    client.send(request, until: lane.now + Self.abortTime) { result in
      holder.isExpiring = false
      // Otherwise another shard may have applied the abort.
      guard replica.locks === locks, replica.machine.spanEpoch == epoch, replica.machine.owns(key) else { return }
      if case .success(.status) = result { release() }
    }
  }

  package func checkInvariants(of replica: Replica) {
    guard let window = replica.reclaims.window, !replica.isGone else { return }
    precondition(replica.isLeader && isTimerRunning, "only a leader has a reclaim window, and a timer closes it")
    precondition(replica.locks.map { $0.reclaimWindow === window } ?? true, "a reclaim window sees every grant")
  }
}
