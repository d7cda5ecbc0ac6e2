import FSAPI
import FSEncoding
import FSPrimitives
import FSTables

/// Serves the calls about leases during one tenure, logs the changes of its `LeaseLedger`, and has ended leases deleted.
///
///     call ─► confirm the leadership ─► execute on the ledger ─► wait until the log has the lease's state ─► reply
///
/// A renewal usually skips both waits: the leader has a read lease, and the lease's state is still `renewed`.
///
/// Invariants:
/// - At most one write of the ledger's changes is in progress.
/// - No reply depends on a state that the next tenure might not find.
/// - After `stop`, completions change nothing.
final class LeaseKeeper {
  private typealias Lease = LeaseLedger.Lease

  /// What waits for one lease.
  private struct Pending {
    /// Each is sent once the log has that version of the lease.
    var replies: [(handle: RequestHandle, version: Int, reply: Reply)] = []
    /// They are finished once the lease is deleted.
    var revocations: [RequestHandle] = []
    var failedDeletions = 0
    var lastFailure: Problem?
  }

  private let lane: Lane
  private let router: RequestRouter
  private let replica: Replica
  let log: LeaseLog
  private let linkTerm: UInt64
  private let startedAt: Instant

  /// Nil until the stored leases are loaded.
  private(set) var ledger: LeaseLedger?
  /// The epoch of fencing tokens. It is known once the ledger is.
  private var epoch: UInt64 = 0
  /// The lease clock at `startedAt`, and its last value in the log.
  private var clockAtStart = Instant.zero
  private var loggedClock = Instant.zero
  /// The calls that wait for the next confirmation, and those that the one in progress covers.
  private var unconfirmed: [RequestHandle] = []
  private var confirming: [RequestHandle]?
  /// Iterated only if followed by a sort.
  private var pending: [ClientLeaseID: Pending] = [:]
  private var isWriting = false
  private var undeleted = ClaimQueue<Lease>()
  private var deletions = FairPool(PoolLimit("lease-deletions", unit: "deletions of leases", shared: 16))
  private var isStopped = false

  /// How often the clock is logged while a lease is silent. An election loses the time since then.
  private static let clockInterval = Nanoseconds.milliseconds(500)
  private static let changesPerWriteMax = 200
  private static let deletionTime = Nanoseconds.seconds(30)
  private static let retryPause = Nanoseconds.milliseconds(100)
  private static let retryPauseMax = Nanoseconds.seconds(1)
  /// The pauses between this many attempts add up to 4.5 s.
  private static let failuresWhenStuck = 10
  private static let reportedLeasesMax = 20

  init(lane: Lane, router: RequestRouter, replica: Replica, log: LeaseLog, linkTerm: UInt64) {
    self.lane = lane
    self.router = router
    self.replica = replica
    self.log = log
    self.linkTerm = linkTerm
    startedAt = lane.now
  }

  private var clock: Instant { clockAtStart + (lane.now - startedAt) }
  private var isLeading: Bool { !isStopped && replica.isLeader && replica.raft.term == log.tenure.term }

  // MARK: - The start and the end

  func load() {
    log.load { [self] result in
      guard isLeading else { return }
      switch result {
      case .success(let contents): open(contents)
      case .failure(let problem):
        for handle in exchange(&unconfirmed, with: []) { router.finish(handle, Reply(Self.unexecuted(problem))) }
        lane.tasks.at(lane.now + Self.retryPause) { if self.isLeading { self.load() } }
      }
    }
  }

  private func open(_ contents: LeaseLog.Contents) {
    clockAtStart = contents.clock
    loggedClock = contents.clock
    epoch = contents.epoch.base + linkTerm
    let ledger = LeaseLedger(epoch: epoch, startingAt: clockAtStart)
    self.ledger = ledger
    for (id, record) in contents.leases {
      let lease = ledger.inherit(id, record, of: lane.roles.claimant(record.owner), at: clockAtStart)
      if lease.hasEnded { queueDeletion(of: lease) }
    }
    startDeletions()
    confirm()
  }

  /// Sends the waiting calls to the next tenure, except for revocations, which may have taken effect.
  func stop() {
    isStopped = true
    var calls = (confirming.take() ?? []) + exchange(&unconfirmed, with: [])
    for (_, waiting) in exchange(&pending, with: [:]).sorted(by: { $0.key < $1.key }) {
      calls += waiting.replies.map(\.handle)
      for handle in waiting.revocations {
        router.finish(handle, Reply(.outcomeUnknown("The leader changed while the lease was being revoked.")))
      }
    }
    for handle in calls { router.finish(handle, .staleRoute) }
  }

  /// The failure of the keeper's own request says nothing about the client's.
  private static func unexecuted(_ problem: Problem) -> Problem {
    problem.retry == .later || problem.code == .standby ? problem : .noQuorum
  }

  // MARK: - Calls

  func handle(_ handle: RequestHandle, _ call: ClientLeaseCall) {
    if let ledger, replica.canRead(at: lane.now) || replica.raft.canServeRead(at: lane.now) {
      return execute(call, handle, ledger)
    }
    guard router.detach(handle) != nil else { return }
    unconfirmed.append(handle)
    if ledger != nil { confirm() }
  }

  private func confirm() {
    guard confirming == nil, !unconfirmed.isEmpty else { return }
    confirming = exchange(&unconfirmed, with: [])
    log.confirmLeadership { [self] problem in
      // `stop` follows, and passes the calls on.
      guard isLeading, let ledger else { return }
      for handle in confirming.take() ?? [] {
        guard case .clientLease(let call)? = router.requests[handle]?.operation else { continue }
        if let problem { router.finish(handle, Reply(Self.unexecuted(problem))) } else { execute(call, handle, ledger) }
      }
      confirm()
    }
  }

  private func execute(_ call: ClientLeaseCall, _ handle: RequestHandle, _ ledger: LeaseLedger) {
    func withLease(_ id: ClientLeaseID, _ body: (Lease) -> Void) {
      guard let lease = ledger[id], lease.belongs(to: call.owner) else {
        return router.finish(handle, Reply(.leaseNotFound(id)))
      }
      body(lease)
    }
    switch call.action {
    case .grant(let timeToLive):
      grant(ClientLeaseRecord(owner: call.owner ?? "", timeToLive: timeToLive, state: .renewed), handle, ledger)
    case .renew(let id): withLease(id) { renew($0, handle, ledger) }
    case .revoke(let id): withLease(id) { revoke($0, handle, ledger) }
    case .describe(let id): withLease(id) { router.finish(handle, Reply(outcome: .result, body: json($0))) }
    case .list(let after):
      let leases = ledger.leases(of: call.owner, after: after)
      let page = leases.prefix(ClientLeaseLimits.pageMax)
      router.finish(handle, Reply(leases: page.map(json), next: page.count < leases.count ? page.last?.id : nil))
    case .delete, .log: preconditionFailure("`ClientLeaseService` handles the nodes' own calls")
    }
  }

  private func grant(_ record: ClientLeaseRecord, _ handle: RequestHandle, _ ledger: LeaseLedger) {
    let claimant = lane.roles.claimant(record.owner)
    do throws(Problem) { try ledger.reserve(for: claimant) } catch { return router.finish(handle, Reply(error)) }
    let deadline = router.detach(handle)?.deadline ?? lane.now
    func fail(_ reply: Reply) {
      ledger.cancelReservation(for: claimant)
      router.finish(handle, reply)
    }
    log.client.takeTimestamp(until: deadline) { [self] result in
      guard isLeading else { return fail(.staleRoute) }
      guard case .success(let timestamp) = result else { return fail(Reply(.noQuorum)) }
      let id = ClientLeaseID(timestamp.rawValue)
      // A restore brings the IDs of another cluster.
      guard ledger[id] == nil, router.requests[handle] != nil else { return fail(.staleRoute) }
      router.setStage(.coordinating(mayTakeEffect: true), of: handle)
      log.write([(id, record)], clock: nil) { [self] problem in
        if let problem, problem.retry != .unknown { return fail(Reply(problem)) }
        // After an unknown outcome nobody renews the lease, so its row is deleted if it exists.
        let lease = ledger.add(id, record, of: claimant, at: clock)
        if problem == nil { lane.statistics.clientLeasesGranted += 1 }
        router.finish(handle, problem.map(Reply.init) ?? Reply(outcome: .created, body: json(lease)))
      }
    }
  }

  private func renew(_ lease: Lease, _ handle: RequestHandle, _ ledger: LeaseLedger) {
    if !lease.hasEnded {
      ledger.renew(lease, at: clock)
      lane.statistics.clientLeaseRenewals += 1
      if !lease.isLogged { lane.statistics.clientLeaseRenewalsLogged += 1 }
    }
    let reply = lease.hasEnded ? Reply(.leaseNotFound(lease.id)) : Reply(outcome: .result, body: json(lease))
    guard !lease.isLogged else { return router.finish(handle, reply) }
    guard router.detach(handle) != nil else { return }
    pending[lease.id, default: Pending()].replies.removeAll { router.requests.stage(of: $0.handle) == nil }
    pending[lease.id]?.replies.append((handle, lease.version, reply))
    writeChanges()
  }

  private func revoke(_ lease: Lease, _ handle: RequestHandle, _ ledger: LeaseLedger) {
    guard router.detach(handle) != nil else { return }
    router.setStage(.coordinating(mayTakeEffect: true), of: handle)
    if !lease.hasEnded { lane.statistics.clientLeasesRevoked += 1 }
    ledger.end(lease)
    pending[lease.id, default: Pending()].revocations.removeAll { router.requests.stage(of: $0) == nil }
    pending[lease.id]?.revocations.append(handle)
    writeChanges()
  }

  private func json(_ lease: Lease) -> [UInt8] {
    let remaining = lease.hasEnded ? .zero : (lease.renewedAt + lease.record.timeToLive) - clock
    let isEnding = lease.hasEnded && lease.isLogged
    var json = JSONObjectWriter()
    json.add("id", lease.id.description)
    json.add("owner", lease.record.owner)
    json.add("state", isEnding ? "ended" : "active")
    json.add("ttl_ms", UInt64(lease.record.timeToLive.wholeMilliseconds))
    json.add("remaining_ms", UInt64(remaining.wholeMilliseconds))
    json.add("epoch", epoch)
    if isEnding, let problem = pending[lease.id]?.lastFailure { json.add("waits_for", problem.detail) }
    return json.finish()
  }

  // MARK: - Time and the log

  /// Called at least once per `LeaseLedger.tick` while there are leases.
  func tick() {
    guard let ledger else { return }
    lane.statistics.clientLeasesExpired += UInt64(ledger.advance(to: clock))
    writeChanges()
  }

  /// After a failure, the next tick tries again.
  private func writeChanges() {
    guard let ledger, !isWriting else { return }
    let now = clock
    guard ledger.hasUnloggedChanges || ledger.silentCount > 0 && now - loggedClock >= Self.clockInterval else { return }
    let changes = ledger.takeChanges(countMax: Self.changesPerWriteMax)
    isWriting = true
    log.write(changes.map { ($0.lease.id, $0.record) }, clock: now) { [self] problem in
      isWriting = false
      guard !isStopped else { return }
      guard problem == nil else { return ledger.noteFailed(changes) }
      loggedClock = now
      ledger.noteLogged(changes)
      for change in changes {
        sendReplies(about: change.lease)
        if change.record.state == .ended { queueDeletion(of: change.lease) }
      }
      startDeletions()
      writeChanges()
    }
  }

  private func sendReplies(about lease: Lease) {
    guard var waiting = pending.removeValue(forKey: lease.id) else { return }
    let ready = waiting.replies.prefix { $0.version <= lease.loggedVersion }
    waiting.replies.removeFirst(ready.count)
    if !waiting.replies.isEmpty || !waiting.revocations.isEmpty { pending[lease.id] = waiting }
    for (handle, _, reply) in ready { router.finish(handle, reply) }
  }

  // MARK: - Deleting ended leases

  /// The oldest leases whose deletion keeps failing. The error is left out, because it can contain row data.
  var stuckLeases: [[UInt8]] {
    let ids = pending.filter { $0.value.failedDeletions >= Self.failuresWhenStuck }.keys.sorted()
    return ids.prefix(Self.reportedLeasesMax).map { id in
      var json = JSONObjectWriter()
      json.add("id", id.description)
      json.add("owner", ledger?[id]?.record.owner ?? "")
      if let table = pending[id]?.lastFailure?.table { json.add("table", table) }
      return json.finish()
    }
  }

  var usage: [LimitUsage] {
    (ledger?.pool.usage ?? []) + (undeleted.isStalled(at: lane.now) ? deletions.shareUsage : [])
  }

  private func queueDeletion(of lease: Lease) { undeleted.append(lease, for: lease.claimant, at: lane.now) }

  private func startDeletions() {
    while !isStopped, let (lease, claimant) = undeleted.popFirst(taking: &deletions) {
      let call = ClientLeaseCall(.delete(lease.id), owner: nil)
      log.client.call(.clientLease(call), until: lane.now + Self.deletionTime) { [self] reply in
        deletions.release(for: claimant)
        guard !isStopped else { return }
        if let problem = reply.problem { retryDeletion(of: lease, after: problem) } else { noteDeleted(lease) }
        startDeletions()
      }
    }
  }

  private func noteDeleted(_ lease: Lease) {
    ledger?.remove(lease)
    for handle in pending.removeValue(forKey: lease.id)?.revocations ?? [] {
      router.finish(handle, Reply(outcome: .done))
    }
  }

  private func retryDeletion(of lease: Lease, after problem: Problem) {
    lane.statistics.clientLeaseDeletionsFailed += 1
    var waiting = pending[lease.id] ?? Pending()
    waiting.failedDeletions += 1
    waiting.lastFailure = problem
    pending[lease.id] = waiting
    let pause = min(Nanoseconds(Self.retryPause.rawValue * UInt64(waiting.failedDeletions)), Self.retryPauseMax)
    lane.tasks.at(lane.now + pause) { [self] in
      queueDeletion(of: lease)
      startDeletions()
    }
  }
}
