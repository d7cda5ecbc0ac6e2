import FSEncoding
import FSPrimitives
import FSTables

/// Does the periodic work for transactions: timeouts, reports to other nodes, the cleanup after coordinators that have
/// gone, and deadlock detection.
///
/// Every node learns all long waits from the reports. In each cycle, the node on which the youngest transaction waits
/// makes it the victim, so the nodes agree without a further message. A victim of SQL loses only its wait.
///
/// Invariant: the timer runs only while there are transactions, local snapshots, locks, intents or requests for advisory locks.
package final class TransactionMonitor {
  private struct PeerReport {
    let node: NodeID
    let receivedAt: Instant
    let report: TransactionReport
    let active: Set<Timestamp>
  }

  private let lane: Lane
  private let peerSet: PeerSet
  private let participant: TransactionParticipant
  private let resolver: TransactionResolver
  private let coordinator: TransactionCoordinator
  private let heldSnapshots: HeldSnapshots
  private let advisoryLocks: AdvisoryLockService

  /// See `TransactionSettings.silentChecksMax`.
  private var silentChecksMax: Int
  private var reports: [PeerReport] = []
  private var isRunning = false
  private var hasReported = false

  static let interval = Nanoseconds.milliseconds(100)
  /// How long a report counts as current, and how long it protects its snapshots.
  private static let reportLifetime = Nanoseconds.milliseconds(500)
  private static let snapshotLifetime = Nanoseconds.seconds(10)

  init(
    lane: Lane, peerSet: PeerSet, participant: TransactionParticipant, resolver: TransactionResolver,
    coordinator: TransactionCoordinator, heldSnapshots: HeldSnapshots, advisoryLocks: AdvisoryLockService
  ) {
    self.lane = lane
    self.peerSet = peerSet
    self.participant = participant
    self.resolver = resolver
    self.coordinator = coordinator
    self.heldSnapshots = heldSnapshots
    self.advisoryLocks = advisoryLocks
    silentChecksMax = lane.settings.transactions.silentChecksMax
  }

  package func setSilentChecksMax(_ count: Int) { silentChecksMax = count }

  package func start() {
    guard !isRunning else { return }
    isRunning = true
    lane.tasks.at(lane.now + Self.interval) { self.tick() }
  }

  private func tick() {
    isRunning = false
    coordinator.expire()
    let waits = participant.waits.filter { lane.now - $0.since >= Self.interval }
    var own = TransactionReport(
      active: coordinator.transactions.filter { lane.now - $0.beganAt >= Self.interval }.map(\.id.begin),
      waits: Array(waits.flatMap(\.edges).prefix(TransactionReport.countMax)))
    heldSnapshots.sweep()
    if let held = heldSnapshots.oldest(heldFor: Self.interval), held < own.active.first ?? Timestamp(.max) {
      own.active.insert(held, at: 0)
    }
    let advisoryWaits = advisoryLocks.edges(besides: own.waits + remoteWaits, olderThan: Self.interval)
    own.waits += advisoryWaits.prefix(TransactionReport.countMax - own.waits.count)
    if !own.isEmpty {
      own.oldestSnapshot = ownOldestSnapshot ?? TransactionReport.noSnapshot
    }
    if !own.isEmpty || hasReported {
      for peer in peerSet.peers { peerSet.send(.transactions(.report(own)), to: peer.node) }
    }
    hasReported = !own.isEmpty
    breakDeadlocks(among: waits, own)
    admitBlockersAtGates(own)
    // A coordinator may pause for as long as a leader.
    let checksMax = silentChecksMax + Int(lane.settings.raft.extended(.zero).rawValue / Self.interval.rawValue)
    participant.sweep(silentChecksMax: checksMax, isActive: isActive)
    resolver.sweep(silentChecksMax: checksMax, isActive: isActive)
    if hasReported || coordinator.count > 0 || !participant.isIdle || !resolver.isIdle || !heldSnapshots.isEmpty
      || advisoryLocks.hasAcquisitions
    {
      start()
    }
  }

  package func received(_ report: TransactionReport, from node: NodeID) {
    reports.removeAll { $0.node == node || lane.now - $0.receivedAt > Self.snapshotLifetime }
    guard !report.isEmpty else { return }
    reports.append(PeerReport(node: node, receivedAt: lane.now, report: report, active: Set(report.active)))
  }

  private func isActive(_ id: TransactionID) -> Bool {
    guard id.coordinator != lane.settings.me.node else { return coordinator.transaction(id) != nil }
    return reports.contains {
      $0.node == id.coordinator && lane.now - $0.receivedAt <= Self.reportLifetime && $0.active.contains(id.begin)
    }
  }

  /// Whether any lane is known to have this transaction. Another lane reports it within two intervals of its begin.
  func hasTransaction(begunAt begin: Timestamp) -> Bool {
    coordinator.transactions.contains { $0.id.begin == begin }
      || reports.contains { lane.now - $0.receivedAt <= Self.reportLifetime && $0.active.contains(begin) }
  }

  /// The oldest begin of a transaction or local snapshot in the cluster. One that is too new to be reported is covered by the
  /// minimum retention of the history.
  package var oldestBegin: Timestamp? {
    let remote = reports.filter { lane.now - $0.receivedAt <= Self.snapshotLifetime }.compactMap(\.report.active.first)
    return (remote + [coordinator.oldestBegin, heldSnapshots.oldest(heldFor: .zero)].compactMap { $0 }).min()
  }

  /// The oldest timestamp at which anything in the cluster may still read, with the same exception as `oldestBegin`.
  package var oldestSnapshot: Timestamp? {
    let remote = reports.filter { lane.now - $0.receivedAt <= Self.snapshotLifetime }.map {
      $0.report.oldestSnapshot ?? $0.report.active.first
    }
    return (remote + [ownOldestSnapshot]).compactMap { $0 }.filter { $0 != TransactionReport.noSnapshot }.min()
  }

  private var ownOldestSnapshot: Timestamp? {
    [coordinator.oldestSnapshot, heldSnapshots.oldest(heldFor: .zero)].compactMap { $0 }.min()
  }

  // MARK: - Deadlocks

  private func waitGraph(_ own: TransactionReport) -> WaitGraph { WaitGraph(own.waits + remoteWaits) }

  private var remoteWaits: [TransactionReport.Wait] {
    reports.filter { lane.now - $0.receivedAt <= Self.reportLifetime }.flatMap(\.report.waits)
  }

  /// A shard cannot drain while its gate holds back a transaction that one of its lock holders waits for.
  private func admitBlockersAtGates(_ own: TransactionReport) {
    let gates = participant.gates
    guard !gates.isEmpty else { return }
    let graph = waitGraph(own)
    for gate in gates { gate.blocking = graph.blockers(of: gate.awaited.map(\.begin)) }
  }

  private func breakDeadlocks(among waits: [LockWait], _ own: TransactionReport) {
    guard !own.waits.isEmpty else { return }
    var graph = waitGraph(own)
    advisoryLocks.breakDeadlocks(in: &graph)
    for wait in waits {
      guard let waiter = wait.transaction?.begin,
        let holder = wait.holders.first(where: { graph.leads(from: $0.begin, backTo: waiter) })
      else { continue }
      graph.remove(waiter)
      lane.statistics.deadlocks += 1
      participant.fail(wait, Conflict(.deadlock, key: wait.key, other: holder))
    }
  }

  // MARK: - Status

  /// This lane's advisory tickets that wait in their queues, or that another ticket is known to wait for.
  package var contendedTickets: [AdvisoryTicket] {
    let edges = remoteWaits + advisoryLocks.edges(besides: [], olderThan: .zero)
    return advisoryLocks.tickets(awaitedIn: edges).filter(\.isGranted) + advisoryLocks.waitingTickets
  }

  package var gauges: TransactionGauges {
    let cache = lane.hooks.tableLeaseHolder.usage
    return TransactionGauges(
      active: coordinator.count, oldestAge: coordinator.transactions.first.map { lane.now - $0.beganAt } ?? .zero,
      locks: participant.lockCount, lockWaits: participant.waits.count, cachedTables: cache.tables,
      cachedBytes: cache.bytes)
  }

  /// The body of `GET /v1/transactions`.
  package var listJSON: [UInt8] {
    var json = JSONObjectWriter()
    json.add("node", lane.settings.me.node.host.description)
    json.add("oldest_snapshot", oldestBegin?.description)
    json.add("transactions", coordinator.transactions.map(self.json))
    let rowWaits = participant.waits.map { waitJSON(of: $0.transaction, for: $0.key, $0.holders, since: $0.since) }
    let ticketWaits = advisoryLocks.waitingTickets.map {
      waitJSON(of: $0.id, for: $0.key, $0.blockers, since: $0.since)
    }
    json.add("lock_waits", rowWaits + ticketWaits)
    return json.finish()
  }

  private func json(_ transaction: Transaction) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("id", transaction.id.description)
    json.add("user", transaction.user)
    json.add("isolation", transaction.isolation.rawValue)
    json.add("state", transaction.isCommitting ? "committing" : transaction.isBusy ? "running" : "idle")
    json.add("age_ms", UInt64((lane.now - transaction.beganAt).wholeMilliseconds))
    json.add("locks", UInt64(transaction.buffer.count))
    json.add("written_bytes", UInt64(transaction.writtenBytes))
    return json.finish()
  }

  private func waitJSON(of waiter: TransactionID?, for stateKey: [UInt8], _ holders: [TransactionID], since: Instant)
    -> [UInt8]
  {
    var json = JSONObjectWriter()
    let (table, key) = lane.catalog.describe(stateKey)
    json.add("transaction", waiter?.description)
    json.add("table", table)
    json.add("key", key)
    json.add("blocked_by", holders.map(\.description))
    json.add("wait_ms", UInt64((lane.now - since).wholeMilliseconds))
    return json.finish()
  }
}

/// Which transactions wait for which.
struct WaitGraph {
  /// Never iterated.
  private var holders: [Timestamp: [Timestamp]] = [:]

  init(_ waits: [TransactionReport.Wait]) {
    for wait in waits { holders[wait.waiter, default: []].append(wait.holder) }
  }

  mutating func remove(_ waiter: Timestamp) { holders[waiter] = nil }

  /// Returns the transactions to which a chain of waits leads from one of `waiters`.
  func blockers(of waiters: [Timestamp]) -> Set<Timestamp> {
    var pending = waiters
    var found = Set<Timestamp>()
    while let next = pending.popLast() {
      for holder in holders[next] ?? [] where found.insert(holder).inserted { pending.append(holder) }
    }
    return found
  }

  /// Whether a chain of waits leads from `start` to `youngest` through transactions that are all older than it.
  func leads(from start: Timestamp, backTo youngest: Timestamp) -> Bool {
    var (pending, seen) = ([start], Set<Timestamp>())
    while let next = pending.popLast() {
      if next == youngest { return true }
      if next < youngest, seen.insert(next).inserted { pending += holders[next] ?? [] }
    }
    return false
  }
}
