// Row locks exist only in the leader's memory, so a planned change first waits until the shard has none (Docs/Decisions/0109).
//
//     drain ─► attempt ── no lock is left ──► closed ── the caller's change ──► reopen, or cancel
//               │   ▲                           ▲
//               ▼   │                           │
//               pause ───── no lock is left ────┘
//
// During an *attempt*, the lock requests of new transactions wait at the shard's `LockGate`, so that the holders run out. An
// attempt is short. If it fails, the gate opens for a *pause*, which lasts until the transactions that held locks throughout the
// attempt have ended. One long transaction therefore delays the others only once. The next attempt is twice as long.
//
// A transaction may hold locks in one draining shard and need another, perhaps in another lane or node. The gate therefore admits
// every transaction that is older than the shard's youngest holder. A transaction then waits at a gate only for older ones, so
// gates cannot form a cycle, and only finitely many transactions are admitted. A cycle that also includes a wait for a row lock
// ends with the attempt. Waits at a gate are not in the wait graph, so they never make a transaction the victim of a deadlock.

import FSPrimitives
import FSTables

/// Empties the lock tables of shards before planned changes. It owns `Replica.lockGate`.
///
/// The holders are iterated only where their order does not matter.
///
/// Invariant: only a leader has a gate.
final class LockDrain {
  enum Outcome {
    /// The shard takes no lock request until `reopen` or `cancel`. It has no locks, unless a mandatory change is due.
    case closed
    case timedOut
  }

  private enum Phase {
    /// `holders` had locks when the attempt began.
    case attempt(until: Instant, holders: [TransactionID])
    case pause(until: Instant)
  }

  private struct Caller {
    let deadline: Instant
    let isMandatory: Bool
    let done: (Outcome) -> Void
  }

  private final class Drain {
    let replica: Replica
    var phase = Phase.pause(until: .zero)
    var nextAttemptTime = LockDrain.firstAttemptTime
    /// Empty once the drain is over.
    var callers: [Caller] = []

    init(_ replica: Replica) { self.replica = replica }

    var isAttempting: Bool { if case .attempt = phase { true } else { false } }
  }

  private let lane: Lane
  private let router: RequestRouter
  private var drains: [Drain] = []
  private var isCheckScheduled = false

  private static let firstAttemptTime = Nanoseconds.milliseconds(500)
  private static let attemptTimeMax = Nanoseconds.seconds(4)
  private static let lastAttemptTime = Nanoseconds.seconds(2)
  private static let pauseTimeMin = Nanoseconds.milliseconds(250)
  /// Polling keeps the drain off the path that releases locks.
  private static let checkInterval = Nanoseconds.milliseconds(5)

  init(lane: Lane, router: RequestRouter) {
    self.lane = lane
    self.router = router
  }

  /// Calls `done` when a shard that this lane leads has no locks, which may be at once, or else at the deadline. It is not called
  /// if the replica stops leading first. It must not retain the owner of this component.
  ///
  /// A change that `isMandatory` never times out: the shard is closed at the deadline. A last attempt precedes that, so that only
  /// long transactions lose their locks.
  func drain(_ replica: Replica, until deadline: Instant, isMandatory: Bool, then done: @escaping (Outcome) -> Void) {
    add(Caller(deadline: deadline, isMandatory: isMandatory, done: done), to: replica)
  }

  private func add(_ caller: Caller, to replica: Replica) {
    if let drain = running(for: replica) { return drain.callers.append(caller) }
    let drain = Drain(replica)
    drain.callers = [caller]
    advance(drain)
    guard !drain.callers.isEmpty else { return }
    drains.append(drain)
    scheduleCheck()
  }

  /// Whether a caller is waiting for the shard's lock holders.
  func isWaiting(for replica: Replica) -> Bool { running(for: replica) != nil }

  /// Lets a closed shard grant locks again, because the change is over or has failed.
  func reopen(_ replica: Replica) { if replica.lockGate?.admission == .nobody { openGate(of: replica) } }

  /// Forgets a replica that no longer leads or is gone. Its requests, including the held ones, are rerouted elsewhere.
  func cancel(_ replica: Replica) {
    running(for: replica)?.callers = []
    replica.lockGate = nil
  }

  private func running(for replica: Replica) -> Drain? {
    drains.first { $0.replica === replica && !$0.callers.isEmpty }
  }

  private func scheduleCheck() {
    guard !isCheckScheduled, !drains.isEmpty else { return }
    isCheckScheduled = true
    lane.tasks.at(lane.now + Self.checkInterval) { [self] in
      isCheckScheduled = false
      for drain in drains where !drain.callers.isEmpty { advance(drain) }
      drains.removeAll { $0.callers.isEmpty }
      scheduleCheck()
    }
  }

  private func advance(_ drain: Drain) {
    let replica = drain.replica
    guard !replica.isGone else { return cancel(replica) }
    let forcedAt = drain.callers.filter(\.isMandatory).map(\.deadline).min() ?? .never
    guard let locks = replica.locks, locks.count > 0, lane.now < forcedAt, replica.lockGate?.admission != .nobody else {
      return close(drain)
    }
    let expired = drain.callers.filter { $0.deadline <= lane.now }
    drain.callers.removeAll { $0.deadline <= lane.now }
    advancePhase(of: drain, locks)
    if !drain.callers.isEmpty, drain.isAttempting || forcedAt - lane.now <= Self.lastAttemptTime {
      let gate = gate(of: replica)
      gate.admission = .through(locks.holders.values.lazy.filter(\.hasLocks).map(\.id.begin).max() ?? .zero)
      resume(gate.takeAdmitted(locks))
    } else {
      openGate(of: replica)
    }
    for caller in expired { caller.done(.timedOut) }
  }

  private func advancePhase(of drain: Drain, _ locks: LockTable) {
    switch drain.phase {
    case .attempt(let until, let holders):
      guard lane.now >= until else { return }
      for id in holders { locks.holder(id)?.hasOutlastedDrain = true }
      drain.phase = .pause(until: lane.now + Self.pauseTimeMin)
    case .pause(let until):
      guard lane.now >= until, !locks.holders.values.contains(where: { $0.hasOutlastedDrain && $0.hasLocks }) else {
        return
      }
      drain.phase = .attempt(until: lane.now + drain.nextAttemptTime, holders: locks.sortedHolders)
      drain.nextAttemptTime = min(drain.nextAttemptTime + drain.nextAttemptTime, Self.attemptTimeMax)
    }
  }

  private func close(_ drain: Drain) {
    let replica = drain.replica
    gate(of: replica).admission = .nobody
    let callers = exchange(&drain.callers, with: [])
    callers[0].done(.closed)
    // An earlier caller may have reopened the shard, so each later one drains it again.
    for caller in callers.dropFirst() where replica.isLeader { add(caller, to: replica) }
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

  func checkInvariants(of replica: Replica) {
    precondition(replica.lockGate == nil || replica.isLeader, "only a leader has a lock gate")
  }
}
