// Row locks exist only in the leader's memory, so a planned change first waits for the transactions that would lose some, or whose
// intents are in its way (Docs/Decisions/0109 and 0113). A change of leadership does not wait for those that can reclaim their locks.
//
//     drain ─► attempt ── none is left ──► closed ── the change is over or has failed ──► open
//               │   ▲                        ▲
//               ▼   │                        │
//               pause ───── none is left ────┘
//
// During an *attempt*, the lock requests of new transactions wait at the shard's `LockGate`, so that the holders run out. An
// attempt is short. If it fails, the gate opens for a *pause*, which lasts until the transactions that held locks throughout the
// attempt have ended. One long transaction therefore delays the others only once. The next attempt is twice as long. The
// minimum pause grows faster, so that a succession of long transactions cannot stall the others again and again.
//
// When no transaction is left, the leader stores the exact values of its sequences. The gate stays shut for that commit, but only briefly:
// a failure costs nothing more than a gap.
//
// A transaction may hold locks in one draining shard and need another, perhaps in another lane or node. The gate therefore admits
// every transaction that is older than the shard's youngest holder. A transaction then waits at a gate only for older ones, so
// gates cannot form a cycle, and only finitely many transactions are admitted. A cycle that also includes a wait for a row lock
// ends when the wait graph shows that wait, because the gate then admits the lock's holder. Waits at a gate are not in that graph, so
// they never make a transaction the victim of a deadlock.

import FSPrimitives
import FSTables

/// Makes planned changes wait for transactions. It owns `Replica.lockGate`.
///
/// The holders are iterated only where their order does not matter.
///
/// Invariant: only a leader that is being drained has a gate.
package final class LockDrain {
  package enum Outcome {
    /// The change can begin. It aborts no transaction, unless it is mandatory and due.
    case closed
    case timedOut
  }

  /// What happens at a caller's deadline.
  package enum Expiry {
    /// The caller times out.
    case final
    /// The caller times out, and will call again unless its job has ended. The attempt or the pause continues meanwhile.
    case renewed
    /// The shard is closed anyway. A last attempt precedes that, so that only long transactions lose their locks.
    case mandatory
  }

  private enum Phase {
    /// The change had to wait for `transactions` when the attempt began.
    case attempt(until: Instant, transactions: [TransactionID])
    /// `outlasting` are the transactions of the last attempt.
    case pause(until: Instant, outlasting: Set<TransactionID>)
    case closed(isUnderWay: () -> Bool)
  }

  private struct Caller {
    let deadline: Instant
    let expiry: Expiry
    let done: (Outcome) -> Void
    let isUnderWay: () -> Bool
  }

  private final class Drain {
    let replica: Replica
    var change: PlannedChange
    var phase = Phase.pause(until: .zero, outlasting: [])
    var failedAttempts = 0
    var callers: [Caller] = []
    /// A drain without callers ends at this time, unless it is closed.
    var renewableUntil = Instant.zero
    /// The results of the last check that could read the shard's writers.
    var oldestAwaited: TransactionID?
    var awaitsLoad = false
    /// Set once the reserves of sequences are being released: the time after which the change no longer waits for that.
    var releaseDeadline: Instant?

    init(_ replica: Replica, _ change: PlannedChange) {
      self.replica = replica
      self.change = change
    }

    var isAttempting: Bool { if case .attempt = phase { true } else { false } }
    var isClosed: Bool { if case .closed = phase { true } else { false } }
    /// From 0.5 to 4 seconds.
    var attemptTime: Nanoseconds { .milliseconds(500 << min(failedAttempts, 3)) }
    /// From 0.25 to 256 seconds.
    var pauseTime: Nanoseconds { .milliseconds(250 << (2 * min(failedAttempts, 5))) }

    func restart() {
      phase = .pause(until: .zero, outlasting: [])
      failedAttempts = 0
      releaseDeadline = nil
    }
  }

  private let lane: Lane
  private let router: RequestRouter
  /// Iterated only in sorted order.
  private var drains: [ShardID: Drain] = [:]
  private var isCheckScheduled = false

  /// How long a job waits in one call. It notices its cancellation between two calls.
  package static let renewalTime = Nanoseconds.milliseconds(500)
  /// How long a drain waits for the job's next call.
  private static let renewalGrace = Nanoseconds.seconds(1)
  private static let releaseTime = Nanoseconds.milliseconds(250)
  private static let lastAttemptTime = Nanoseconds.seconds(2)
  /// Polling keeps the drain off the path that releases locks.
  private static let checkInterval = Nanoseconds.milliseconds(5)

  package init(lane: Lane, router: RequestRouter) {
    self.lane = lane
    self.router = router
  }

  /// Calls `done` when a change of a shard that this lane leads can begin, which may be at once, or else at the deadline. It is
  /// not called if the replica stops leading first. After `closed`, the shard takes no lock request while the change `isUnderWay`.
  /// Neither closure may retain the owner of this component.
  ///
  /// A shard is drained for one kind of change at a time, and a change of leadership goes first. Other callers time out early.
  package func drain(
    _ replica: Replica, for change: PlannedChange, _ expiry: Expiry, until deadline: Instant,
    then done: @escaping (Outcome) -> Void, isUnderWay: @escaping () -> Bool
  ) {
    guard lane.settings.transactions.drainsLocks else { return done(.closed) }
    #if PLANTED_BUGS
      if PlantedBug.lockTableLost.isPlanted { return done(.closed) }
    #endif
    guard change == .leadership || !isLeadershipWaiting(in: replica) else { return done(.timedOut) }
    let drain = drains[replica.shard] ?? Drain(replica, change)
    drains[replica.shard] = drain
    if drain.change != change {
      for caller in exchange(&drain.callers, with: []) { caller.done(.timedOut) }
      drain.change = change
      if !drain.isClosed { drain.restart() }
    }
    drain.callers.append(Caller(deadline: deadline, expiry: expiry, done: done, isUnderWay: isUnderWay))
    advance(drain)
    scheduleCheck()
  }

  /// Whether a change of leadership is waiting for the shard's lock holders.
  func isLeadershipWaiting(in replica: Replica) -> Bool {
    drains[replica.shard].map { $0.change == .leadership && !$0.callers.isEmpty } ?? false
  }

  /// Returns the oldest transaction that a change of the shard is waiting for.
  package func oldestAwaited(in replica: Replica) -> TransactionID? { drains[replica.shard]?.oldestAwaited }

  /// Whether a change is waiting for a load, and for no long lock holder. Only then does it help to hold back further loads.
  package func awaitsLoad(in replica: Replica) -> Bool { drains[replica.shard]?.awaitsLoad == true }

  /// Forgets a replica that no longer leads or is gone. Its requests, including the held ones, are rerouted elsewhere.
  package func cancel(_ replica: Replica) {
    drains[replica.shard] = nil
    replica.lockGate = nil
  }

  private func scheduleCheck() {
    guard !isCheckScheduled, !drains.isEmpty else { return }
    isCheckScheduled = true
    lane.tasks.at(lane.now + Self.checkInterval) { [self] in
      isCheckScheduled = false
      for shard in drains.keys.sorted() { if let drain = drains[shard] { advance(drain) } }
      scheduleCheck()
    }
  }

  private func advance(_ drain: Drain) {
    let replica = drain.replica
    guard !replica.isGone, replica.isLeader else { return cancel(replica) }
    reopenIfOver(drain)
    if !drain.isClosed { closeOrWait(drain) }
    reopenIfOver(drain)
    expireCallers(of: drain)
    guard drain.callers.isEmpty, !drain.isClosed, lane.now >= drain.renewableUntil else { return }
    drains[replica.shard] = nil
    openGate(of: replica)
  }

  private func reopenIfOver(_ drain: Drain) {
    guard case .closed(let isUnderWay) = drain.phase, !isUnderWay() else { return }
    drain.restart()
    openGate(of: drain.replica)
  }

  private func expireCallers(of drain: Drain) {
    while let index = drain.callers.firstIndex(where: { $0.deadline <= lane.now && $0.expiry != .mandatory }) {
      let caller = drain.callers.remove(at: index)
      if caller.expiry == .renewed { drain.renewableUntil = lane.now + Self.renewalGrace }
      caller.done(.timedOut)
    }
  }

  private func closeOrWait(_ drain: Drain) {
    let replica = drain.replica
    let awaited = AwaitedTransactions(by: drain.change, in: replica, store: lane.store)
    let isFree = awaited.isEmpty && !drain.callers.isEmpty && hasReleasedReserves(drain)
    let ready = drain.callers.firstIndex { isFree || $0.expiry == .mandatory && $0.deadline <= lane.now }
    if let ready { return close(drain, for: drain.callers.remove(at: ready)) }
    let hasLongHolder = awaited.holders.contains { replica.locks?.holder($0)?.hasOutlastedDrain == true }
    if awaited.isComplete {
      drain.oldestAwaited = awaited.all.min { $0.begin < $1.begin }
      drain.awaitsLoad = awaited.hasLoad && !hasLongHolder
    }
    advancePhase(of: drain, awaited, hasLongHolder: hasLongHolder)
    let isLastAttempt = drain.callers.contains {
      $0.expiry == .mandatory && $0.deadline - lane.now <= Self.lastAttemptTime
    }
    let isReleasing = lane.now < drain.releaseDeadline ?? .zero
    guard drain.isAttempting || isLastAttempt || isReleasing else { return openGate(of: replica) }
    let gate = gate(of: replica)
    // The refills of sequences pass the gate, and must not let in everything that is older.
    gate.admission = .through(awaited.all.filter { !$0.belongs(to: SequenceService.user) }.map(\.begin).max() ?? .zero)
    gate.awaited = awaited.all
    if let locks = replica.locks { resume(gate.takeAdmitted(locks)) }
  }

  /// Also returns true if the release has taken too long.
  private func hasReleasedReserves(_ drain: Drain) -> Bool {
    guard !lane.hooks.releaseSequenceReserves(in: drain.replica, before: drain.change) else { return true }
    let deadline = drain.releaseDeadline ?? lane.now + Self.releaseTime
    drain.releaseDeadline = deadline
    return lane.now >= deadline
  }

  private func advancePhase(of drain: Drain, _ awaited: AwaitedTransactions, hasLongHolder: Bool) {
    switch drain.phase {
    case .attempt(let until, let transactions):
      guard lane.now >= until else { return }
      // This mark also keeps a later drain from making an attempt.
      for id in transactions { drain.replica.locks?.holder(id)?.hasOutlastedDrain = true }
      drain.phase = .pause(until: lane.now + drain.pauseTime, outlasting: Set(transactions))
      drain.failedAttempts += 1
      drain.releaseDeadline = nil
    case .pause(let until, let outlasting):
      guard lane.now >= until, !drain.callers.isEmpty, awaited.isComplete, !awaited.hasLoad, !hasLongHolder,
        outlasting.isDisjoint(with: awaited.writers)
      else { return }
      drain.phase = .attempt(until: lane.now + drain.attemptTime, transactions: awaited.all)
    case .closed: break
    }
  }

  private func close(_ drain: Drain, for caller: Caller) {
    gate(of: drain.replica).admission = .nobody
    // The caller's test is meaningless until its change has begun.
    drain.phase = .closed(isUnderWay: { true })
    drain.renewableUntil = .zero
    drain.oldestAwaited = nil
    drain.awaitsLoad = false
    caller.done(.closed)
    drain.phase = .closed(isUnderWay: caller.isUnderWay)
  }

  private func gate(of replica: Replica) -> LockGate {
    let gate = replica.lockGate ?? LockGate()
    replica.lockGate = gate
    return gate
  }

  private func openGate(of replica: Replica) { resume(replica.lockGate.take()?.handles ?? []) }

  private func resume(_ handles: [RequestHandle]) {
    for handle in handles where router.requests[handle]?.stage == .waitingForLock { router.route(handle) }
  }

  package func checkInvariants(of replica: Replica) {
    precondition(
      replica.lockGate == nil || replica.isLeader && drains[replica.shard] != nil,
      "only a leader that is being drained has a lock gate")
  }
}
