import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Holds the replicated advisory locks of this lane's sessions (Docs/Decisions/0116).
///
/// A session that holds or awaits a key has a *ticket* in the key's `AdvisoryQueue`, which is a row of its database's catalog. The
/// ticket names the lane's lease in the system shard:
///
///     renewal requested ──── lease time ────► the lane ends the holders ── a quarter more ──► the cluster expires the lease
///
/// A lane that was paused cannot end its sessions in time, so each commit also asks for `verify`. It may be delayed after that, which
/// `attachLease` covers.
///
/// Invariants:
/// - All granted tickets of a session have the same lease.
/// - The timer runs while there are tickets.
package final class AdvisoryLockService {
  /// A session that has requested a lock.
  private final class Owner {
    let id: SessionID
    private let openTransactions: () -> [Transaction?]
    var acquisition: AdvisoryAcquisition?
    /// Whether the driver has been notified that it must end the session.
    var isEnding = false

    init(_ id: SessionID, _ openTransactions: @escaping () -> [Transaction?]) {
      self.id = id
      self.openTransactions = openTransactions
    }

    var transactions: [Timestamp] { openTransactions().compactMap { $0?.id.begin } }
  }

  private let components: AdvisoryAcquisition.Components
  package let grantor: LaneLeaseGrantor

  /// Iterated only where the order does not matter, or followed by a sort.
  private var owners: [SessionID: Owner] = [:]
  /// In order of their start.
  private var acquisitions: [AdvisoryAcquisition] = []
  private var isTimerRunning = false
  private var lastCloseAt = Instant.zero

  /// How long a stopping node waits for the tickets of a closed session to be removed.
  private static let closeTime = Nanoseconds.seconds(2)

  init(
    lane: Lane, spaceBudget: SpaceBudget, peerSet: PeerSet, proposer: Proposer, timestamps: TimestampClient,
    client: ShardClient,
    coordinator: TransactionCoordinator, statements: StatementRunner
  ) {
    grantor = LaneLeaseGrantor(lane: lane, spaceBudget: spaceBudget, proposer: proposer, timestamps: timestamps)
    let leases = LaneLeaseHolder(lane: lane, peerSet: peerSet, grantor: grantor)
    let tickets = AdvisoryTickets(lane: lane, leases: leases)
    let writer = AdvisoryQueueWriter(
      lane: lane, coordinator: coordinator, statements: statements, leases: leases, tickets: tickets)
    components = AdvisoryAcquisition.Components(
      lane: lane, client: client, coordinator: coordinator, statements: statements, leases: leases, tickets: tickets,
      writer: writer)
  }

  private var lane: Lane { components.lane }

  /// Drops the completions, which hold references to the sessions that are waiting.
  package func cancelAll() {
    owners = [:]
    acquisitions = []
    components.writer.cancelAll()
  }

  // MARK: - Sessions

  /// Executes a call of a session. `transactions` returns the session's open transactions until it is closed.
  func execute(
    _ call: AdvisoryCall, of session: SessionID, transactions: @escaping () -> [Transaction?],
    _ limits: SessionCalls.Limits,
    then done: @escaping (SessionFailure?) -> Void
  ) {
    switch call {
    case .acquire(let request):
      let owner = owners[session] ?? Owner(session, transactions)
      owners[session] = owner
      acquire(request, for: owner, limits, then: done)
    case .release(let locks):
      release(locks.compactMap { components.tickets.ticket(for: $0, of: session) }) { done(nil) }
    case .verify: done(hasLostLocks(session) ? .problem(AdvisoryAcquisition.leaseLost) : nil)
    case .prune(let rows):
      components.writer.prune(rows.filter { components.tickets.queue($0.key, row: $0.row).row != $0.row }.map(\.key))
      done(nil)
    }
  }

  private func acquire(
    _ request: AdvisoryRequest, for owner: Owner, _ limits: SessionCalls.Limits,
    then done: @escaping (SessionFailure?) -> Void
  ) {
    let session = owner.id
    let acquisition = AdvisoryAcquisition(request, of: session, limits, components) { [self] failure in
      owners[session]?.acquisition = nil
      acquisitions.removeAll { $0.session == session }
      done(failure)
    }
    owner.acquisition = acquisition
    acquisitions.append(acquisition)
    startTimer()
    lane.hooks.startTransactionTimer()
    lane.resumeSoon(acquisition.start)
  }

  private func release(_ tickets: [AdvisoryTicket], then done: (() -> Void)? = nil) {
    for ticket in tickets { components.tickets.remove(ticket) }
    lane.budget.spend(rows: tickets.count)
    components.writer.prune(tickets.map(\.request.lock.queueKey), then: done)
  }

  /// Ends the session's acquisition, if it has one.
  func cancel(_ session: SessionID) { owners[session]?.acquisition?.finish(.cancelled) }

  /// Releases the locks of a session that has ended.
  func close(_ session: SessionID) {
    guard let owner = owners.removeValue(forKey: session) else { return }
    owner.acquisition?.finish(.cancelled)
    lastCloseAt = lane.now
    releaseAll(of: session)
  }

  private func releaseAll(of session: SessionID) {
    let some = Array(components.tickets.tickets(of: session).suffix(AdvisoryQueueWriter.keysMax))
    if !some.isEmpty { release(some) { self.releaseAll(of: session) } }
  }

  /// Whether stopping now would leave locks in place until the lease expires.
  package var delaysStop: Bool {
    let isReleasing = !components.writer.isIdle && lane.now - lastCloseAt < Self.closeTime
    return isReleasing || !components.tickets.isEmpty && !owners.isEmpty
  }

  // MARK: - The lease

  /// Makes a commit of the session take effect only if it precedes whatever the next holder of its locks does.
  @inline(__always) func attachLease(of transaction: Transaction?, in session: SessionID) {
    if !components.tickets.isEmpty, let transaction { addLease(of: session, to: transaction) }
  }

  @inline(never) private func addLease(of session: SessionID, to transaction: Transaction) {
    guard lane.catalog.clusterVersion >= .third, transaction.buffer.writeBytes > 0 || transaction.anchor != nil,
      let ticket = components.tickets.tickets(of: session).first(where: \.isGranted)
    else { return }
    let leased = transaction.leased ?? LeasedState()
    transaction.leased = leased
    // A session that ends during its commit releases its tickets.
    leased.advisory = LeasedState.AdvisoryLease(catalog: StateKey.table(of: ticket.key)) { [weak self] in
      self.map { $0.components.tickets.ticket(ticket.id.begin) != nil && !$0.hasLostLocks(session) } ?? false
    }
  }

  private func hasLostLocks(_ session: SessionID) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.advisoryLossIgnored.isPlanted { return false }
    #endif
    guard let ticket = components.tickets.tickets(of: session).first(where: \.isGranted) else { return false }
    return ticket.lease != components.leases.validLease()?.id
  }

  private func startTimer() {
    guard !isTimerRunning else { return }
    isTimerRunning = true
    lane.tasks.at(lane.now + LaneLeaseHolder.retryInterval) { self.tick() }
  }

  private func tick() {
    isTimerRunning = false
    guard !components.tickets.isEmpty || !acquisitions.isEmpty else { return }
    let losers = owners.values.filter { !$0.isEnding && hasLostLocks($0.id) }
    for owner in losers { owner.isEnding = true }
    if !losers.isEmpty { lane.effects.notices.append(.advisoryLocksLost(losers.map(\.id).sorted())) }
    components.leases.renew()
    startTimer()
  }

  // MARK: - Deadlocks

  var hasAcquisitions: Bool { !acquisitions.isEmpty }

  /// Returns this lane's part of the wait graph, given the other edges that are known.
  ///
  ///     a session's transaction ─► its wait ─► a blocking ticket ─► the wait or the waiting transaction of that ticket's session
  ///
  /// A released ticket has no outgoing edge, so an outdated wait for it closes no cycle.
  func edges(besides known: [TransactionReport.Wait], olderThan age: Nanoseconds) -> [TransactionReport.Wait] {
    guard !components.tickets.isEmpty else { return [] }
    var edges: [TransactionReport.Wait] = []
    for acquisition in acquisitions where lane.now - acquisition.startedAt >= age {
      guard let wait = Self.vertex(of: acquisition) else { continue }
      edges += (owners[acquisition.session]?.transactions ?? []).map { .init(waiter: $0, holder: wait) }
      edges += (acquisition.ticket?.blockers ?? []).map { .init(waiter: wait, holder: $0.begin) }
    }
    let all = known + edges
    let waiters = Set(all.map(\.waiter))
    for ticket in tickets(awaitedIn: all) {
      guard let owner = owners[ticket.session] else { continue }
      let targets = owner.acquisition.flatMap(Self.vertex).map { [$0] } ?? owner.transactions
      edges += targets.filter { waiters.contains($0) }.map { .init(waiter: ticket.id.begin, holder: $0) }
    }
    return edges
  }

  private static func vertex(of acquisition: AdvisoryAcquisition) -> Timestamp? {
    acquisition.transaction?.id.begin ?? acquisition.waitID
  }

  /// Ends each wait in a queue that is the youngest member of a cycle.
  func breakDeadlocks(in graph: inout WaitGraph) {
    for acquisition in acquisitions {
      guard let wait = acquisition.waitID,
        acquisition.ticket?.blockers.contains(where: { graph.leads(from: $0.begin, backTo: wait) }) == true
      else { continue }
      graph.remove(wait)
      lane.statistics.deadlocks += 1
      let text = "The session waited for an advisory lock in a cycle of waits. Take locks in the same order everywhere."
      acquisition.finish(.problem(Problem(.deadlock, text)))
    }
  }

  // MARK: - Diagnostics

  /// The tickets of all open sessions.
  package var tickets: [AdvisoryTicket] { owners.keys.sorted().flatMap(components.tickets.tickets) }
  /// The tickets that wait in their queues, oldest first.
  package var waitingTickets: [AdvisoryTicket] { acquisitions.compactMap(\.ticket).filter { !$0.blockers.isEmpty } }

  /// Returns this lane's tickets to which one of the edges leads.
  func tickets(awaitedIn edges: [TransactionReport.Wait]) -> [AdvisoryTicket] {
    var seen = Set<Timestamp>()
    return edges.compactMap { components.tickets.ticket($0.holder) }.filter { seen.insert($0.id.begin).inserted }
  }

  /// Returns the transaction that is adding a ticket of the session to its queue.
  func transaction(of session: SessionID) -> Transaction? { owners[session]?.acquisition?.transaction }
}
