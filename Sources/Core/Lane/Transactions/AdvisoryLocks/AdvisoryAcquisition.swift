import FSAPI
import FSPrimitives
import FSTables

/// One call of `AdvisoryCall.acquire`.
///
///     lease ─► ticket ─► lock the key ─► lock its queue, add the ticket and commit ─► read the queue until the ticket is granted
///                             ▲                             │
///                             └───── transient failure ─────┘
///
/// Adding a ticket twice has no effect, so a commit with an unknown outcome is repeated. A ticket that waits in its queue has no
/// transaction, no row lock and no snapshot.
///
/// Invariant: unless the call succeeds, its ticket becomes void.
final class AdvisoryAcquisition {
  struct Components {
    let lane: Lane
    let client: ShardClient
    let coordinator: TransactionCoordinator
    let statements: StatementRunner
    let leases: LaneLeaseHolder
    let tickets: AdvisoryTickets
    let writer: AdvisoryQueueWriter
  }

  private let components: Components
  private let request: AdvisoryRequest
  private let queueKey: [UInt8]
  private let limits: SessionCalls.Limits
  /// The session's ticket for the key in the other mode.
  private let held: AdvisoryTicket?
  let session: SessionID
  let startedAt: Instant

  private(set) var ticket: AdvisoryTicket?
  /// The transaction that is adding the ticket.
  private(set) var transaction: Transaction?
  /// Stands for the wait in the queue in the wait graph. It is younger than the session's transaction and than the blockers, so
  /// that the youngest member of a cycle is always a wait that can be ended.
  private(set) var waitID: Timestamp?
  /// The ticket's position in its queue, and when it was first seen there.
  private var place: (position: Int, since: Instant)
  /// The start of the current series of failures.
  private var failingSince: Instant?
  /// Nil once the call has ended.
  private var done: ((SessionFailure?) -> Void)?

  /// The time for one step, and for a series of failures. A wait for a row lock is renewed after it.
  private static let stepTime = Nanoseconds.seconds(30)
  private static let retryPause = Nanoseconds.milliseconds(50)
  private static let pollPauses = Nanoseconds.microseconds(500)...Nanoseconds.milliseconds(100)
  static let leaseLost = Problem(.noQuorum, "The node could not renew its lease with the system shard.")
  private static let queueFull = Problem(
    .tooLarge, "At most \(AdvisoryQueue.entriesMax) sessions can hold or await one advisory lock.")

  init(
    _ request: AdvisoryRequest, of session: SessionID, _ limits: SessionCalls.Limits, _ components: Components,
    then done: @escaping (SessionFailure?) -> Void
  ) {
    self.components = components
    self.request = request
    self.session = session
    self.limits = limits
    self.done = done
    queueKey = request.lock.queueKey
    held = components.tickets.ticket(for: request.lock.inOtherMode, of: session)
    startedAt = components.lane.now
    place = (0, startedAt)
  }

  private var lane: Lane { components.lane }
  private var deadline: Instant { min(lane.now + Self.stepTime, limits.statement) }
  private var lockDeadline: Instant { request.waits ? limits.lock : .never }
  /// A sixteenth of the time for which the queue has not moved, plus about the time that the earlier waiters need at least.
  private var pollPause: Nanoseconds {
    let backoff = min(Nanoseconds((lane.now - place.since).rawValue / 16), Self.pollPauses.upperBound)
    return max(backoff, Self.pollPauses.lowerBound) + .milliseconds(UInt64(max(place.position - 1, 0)))
  }

  func start() {
    guard !request.waits, held == nil else { return awaitLease() }
    // An attempt that is bound to fail takes no row lock, which could make the attempts of others fail too.
    readQueue(orRetry: start) { [self] row in
      let queue = components.tickets.queue(queueKey, row: row)
      let conflicts = queue.entries.contains { $0.isExclusive || request.lock.isExclusive }
      if conflicts { finish(.locked) } else { awaitLease() }
    }
  }

  /// Ends the call, unless it has ended. Nil grants the ticket.
  func finish(_ failure: SessionFailure?) {
    guard let done = done.take() else { return }
    endTransaction()
    if failure == nil {
      ticket?.isGranted = true
    } else if let ticket {
      components.tickets.remove(ticket)
      if ticket.mayBeStored { components.writer.prune([queueKey]) }
    }
    done(failure)
  }

  // MARK: - Joining the queue

  private func awaitLease() {
    guard !lane.catalog.rejectsClientWrites else { return finish(.problem(.standby(lane.catalog.link))) }
    guard let lease = components.leases.renew() else {
      guard lane.now - startedAt < Self.stepTime else { return finish(.problem(Self.leaseLost)) }
      return resume(after: pollPause, awaitLease)
    }
    guard components.tickets.tickets(of: session).first?.lease ?? lease == lease else {
      return finish(.problem(Self.leaseLost))
    }
    components.client.takeTimestamp(
      until: deadline,
      then: step(orRetry: awaitLease) { [self] timestamp in
        let id = TransactionID(begin: timestamp, coordinator: lane.settings.me.node, user: request.user)
        let ticket = AdvisoryTicket(id, of: session, request, lease: lease, now: startedAt)
        self.ticket = ticket
        components.tickets.add(ticket)
        begin(for: ticket)
      })
  }

  private func begin(for ticket: AdvisoryTicket) {
    let next = step(orRetry: { self.begin(for: ticket) }) { self.lockKey(for: ticket, in: $0) }
    let claimant = lane.roles.claimant(request.user)
    components.coordinator.begin(user: request.user, for: claimant, .readCommitted, isReadOnly: false, until: deadline)
    { [self] in
      transaction = try? $0.get()
      transaction?.isBusy = true
      transaction?.oldestRead = nil
      next($0)
    }
  }

  /// Waits for the transactions that hold the key. Those that get it later will find the ticket.
  private func lockKey(for ticket: AdvisoryTicket, in transaction: Transaction) {
    guard !request.hasRowLock, held?.isExclusive != true else { return enqueue(ticket, in: transaction) }
    let next = step(orRetry: { self.begin(for: ticket) }) { (_: [RowState]) in self.enqueue(ticket, in: transaction) }
    let lock = SessionLock(request.lock.mode, waits: request.waits)
    // The time that the lease and the timestamps have taken was no wait for a lock.
    let end = min(deadline, lane.now + (lockDeadline - startedAt))
    components.statements.lock([request.lock.key], lock, in: transaction, until: end) { [self] result in
      if case .failure(let problem) = result, problem.code == .deadlineExceeded, request.waits {
        if lane.now >= lockDeadline { return finish(.locked) }
        failingSince = nil
        endTransaction()
        return resume(after: .zero) { self.begin(for: ticket) }
      }
      next(result)
    }
  }

  private func enqueue(_ ticket: AdvisoryTicket, in transaction: Transaction) {
    let next = step(orRetry: { self.begin(for: ticket) }) { [self] (states: [RowState]) in
      var queue = components.tickets.queue(queueKey, row: states[0].row)
      queue.add(ticket.entry, held: held?.id)
      guard queue.entries.count <= AdvisoryQueue.entriesMax else { return finish(.problem(Self.queueFull)) }
      guard request.waits || queue.blockers(of: ticket.entry, held: held?.id) == [] else { return finish(.locked) }
      ticket.mayBeStored = true
      components.writer.commit([(queueKey, queue.row)], in: transaction, until: deadline) { [self, queue] problem in
        guard done != nil else { return }
        if let problem { return retry(after: problem) { self.begin(for: ticket) } }
        endTransaction()
        examine(queue, for: ticket)
      }
    }
    components.statements.lock([queueKey], SessionLock(.update), in: transaction, until: deadline, then: next)
  }

  // MARK: - Waiting in the queue

  private func examine(_ queue: AdvisoryQueue, for ticket: AdvisoryTicket) {
    failingSince = nil
    guard components.leases.validLease()?.id == ticket.lease,
      let blockers = queue.blockers(of: ticket.entry, held: held?.id)
    else { return finish(.problem(Self.leaseLost)) }
    ticket.blockers = blockers
    if let position = queue.entries.firstIndex(of: ticket.entry), position != place.position {
      place = (position, lane.now)
    }
    guard let youngest = blockers.map(\.begin).max() else { return finish(nil) }
    guard lane.now < lockDeadline else { return finish(.locked) }
    let next = { self.poll(for: ticket) }
    guard waitID ?? .zero < youngest else { return resume(after: min(pollPause, lockDeadline - lane.now), next) }
    waitID = nil
    components.client.takeTimestamp(
      until: deadline,
      then: step(orRetry: next) { [self] timestamp in
        waitID = timestamp
        resume(after: pollPause, next)
      })
  }

  /// Only the stored queue grants a ticket. Another lane may not know yet that a blocker is void, and insert an upgrade before it.
  private func poll(for ticket: AdvisoryTicket) {
    let again = { self.poll(for: ticket) }
    readQueue(orRetry: again) { [self] row in
      let stored = AdvisoryQueue(row: row, table: StateKey.table(of: queueKey), clusterID: lane.settings.clusterID)
      let validBlockers = components.tickets.queue(queueKey, row: row).blockers(of: ticket.entry, held: held?.id)
      guard let validBlockers, validBlockers != stored.blockers(of: ticket.entry, held: held?.id) else {
        return examine(stored, for: ticket)
      }
      components.writer.prune([queueKey]) { self.resume(after: Self.pollPauses.lowerBound, again) }
    }
  }

  private func readQueue(orRetry again: @escaping () -> Void, then use: @escaping (_ row: [UInt8]?) -> Void) {
    let read = ShardRequest(.placeholder(on: lane.settings.me.node), .get([queueKey], at: nil))
    components.client.send(read, until: deadline) { [self] response in
      guard done != nil else { return }
      guard case .success(.rows(let states, _)) = response else {
        return retry(after: components.client.problem(response, for: read), again)
      }
      use(states[0].row)
    }
  }

  // MARK: - Steps

  /// Returns a completion that continues with `next`, unless the step has failed or the call has ended.
  private func step<Output>(orRetry again: @escaping () -> Void, next: @escaping (Output) -> Void)
    -> (Result<Output, Problem>) -> Void
  {
    { [self] result in
      guard done != nil else { return endTransaction() }
      switch result {
      case .success(let output): next(output)
      case .failure(let problem): retry(after: problem, again)
      }
    }
  }

  private func retry(after problem: Problem, _ again: @escaping () -> Void) {
    guard problem != .rowLocked else { return finish(.locked) }
    let transient: [ErrorCode] = [
      .serializationFailure, .transactionExpired, .outcomeUnknown, .deadlineExceeded, .noQuorum, .notReady,
    ]
    guard transient.contains(problem.code) else { return finish(.problem(problem)) }
    let since = failingSince ?? lane.now
    guard lane.now - since < Self.stepTime else { return finish(.problem(.noQuorum)) }
    failingSince = since
    endTransaction()
    resume(after: Self.retryPause, again)
  }

  private func resume(after pause: Nanoseconds, _ next: @escaping () -> Void) {
    lane.resume(at: min(lane.now + pause, limits.statement)) { [self] in
      guard done != nil else { return }
      if lane.now < limits.statement { next() } else { finish(.problem(.deadlinePassed(executed: false))) }
    }
  }

  private func endTransaction() {
    if let transaction = transaction.take() { components.coordinator.rollBack(transaction) }
  }
}
