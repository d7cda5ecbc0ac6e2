import FSAPI
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// The link's work under one record and one leader. After `stop`, no continuation runs.
final class LinkSession {
  unowned let runner: LinkRunner
  let lane: Lane
  let record: LinkRecord
  let term: Term
  private let switchingSince: Instant
  private(set) var isStopped = false

  /// The progress as this session has last read or written it, and the version of its row.
  var progress: LinkProgress? {
    didSet { runner.notePosition(position, mayLackRows: completeGeneration != Generation(of: term)) }
  }
  var progressVersion: Timestamp?
  /// The open transaction.
  var transaction: Transaction?
  /// The generation of its next intent.
  var generation: UInt32 = 0
  private var revocationsHash: UInt64 = 0

  static let stepTime = Nanoseconds.seconds(10)
  /// How often an idle standby records its position, and a primary contacts the other cluster.
  static let heartbeatInterval = Nanoseconds.seconds(1)

  init(_ runner: LinkRunner, _ record: LinkRecord, term: Term, switchingSince: Instant) {
    (self.runner, lane, self.record, self.term, self.switchingSince) = (
      runner, runner.lane, record, term, switchingSince
    )
  }

  var deadline: Instant { lane.now + Self.stepTime }
  var position: TimeMark? { record.position(progress) }

  func start() {
    guard !isStopped else { return }
    guard record.phase.isStandby else { return greet() }
    if record.phase == .switching {
      let timeLeft = (switchingSince + lane.settings.changes.switchoverTimeout) - lane.now
      after(timeLeft) { self.change { $0.phase = .following } }
      guard timeLeft > .zero else { return }
    }
    loadProgress { [self] in
      switch record.phase {
      case .promoting: takeOver(isPlanned: false)
      case .reverting: revert()
      default: dropSubscription { self.follow() }
      }
    }
  }

  func stop() {
    isStopped = true
    if let transaction { runner.coordinator.rollBack(transaction) }
  }

  func fail(_ problem: Problem) { runner.failed(self, problem) }

  // MARK: - Steps

  /// Executes an operation in this cluster. Any error but one in `allowed` ends the session.
  func call(_ operation: Operation, allowing allowed: [ErrorCode] = [], then done: @escaping (Reply) -> Void) {
    runner.client.call(operation, until: deadline) { [self] reply in
      guard !isStopped else { return }
      if let problem = reply.problem, !allowed.contains(problem.code) { fail(problem) } else { done(reply) }
    }
  }

  func each<Item>(
    _ items: [Item], _ body: @escaping (Item, @escaping () -> Void) -> Void, then done: @escaping () -> Void
  ) {
    runner.client.forEach(items, width: 1) { item, next in
      body(item) { self.after(.zero) { next(nil) } }
    } then: { _ in
      done()
    }
  }

  func after(_ pause: Nanoseconds, _ action: @escaping () -> Void) {
    let task = { if !self.isStopped { action() } }
    if pause == .zero { lane.tasks.soon(task) } else { lane.tasks.at(lane.now + pause, task) }
  }

  /// Changes the record, which ends this session.
  func change(_ edit: (inout LinkRecord) -> Void) {
    var next = record
    edit(&next)
    next.epoch += 1
    call(.linkCommand(.set(next), term)) { _ in }
  }

  /// Sends a request to the other cluster. If its response changes this cluster's record, `done` is not called.
  func exchange(_ pull: LinkRequest.Pull?, then done: @escaping (LinkResponse, _ bytes: Int) -> Void) {
    request(pull) { [self] result in
      switch result {
      case .success(let page): accept(page.response, isPull: pull != nil) { done(page.response, page.byteCount) }
      case .failure(let problem): fail(problem)
      }
    }
  }

  /// The first half of `exchange`.
  func request(_ pull: LinkRequest.Pull?, mayUseWorker: Bool = false, then done: @escaping LinkClient.Completion) {
    guard let peer = record.peer else { preconditionFailure("only a linked cluster contacts its peer") }
    var request = LinkRequest(clusterID: lane.settings.clusterID, record: record, pull: pull)
    request.applied = record.phase.isStandby ? position?.timestamp : nil
    request.revocationsHash = revocationsHash
    let deliver: LinkClient.Completion = { if !self.isStopped { done($0) } }
    if mayUseWorker {
      runner.workers.fetch(request, from: peer, then: deliver)
    } else {
      runner.remote.send(request, to: peer, then: deliver)
    }
  }

  /// The second half of `exchange`: follows the other cluster's record and revocations.
  func accept(_ response: LinkResponse, isPull: Bool, then done: @escaping () -> Void) {
    do throws(Problem) {
      try record.checkSwitchover(at: lane.catalog.clusterVersion, to: response.record, at: response.clusterVersion)
    } catch { return fail(error) }
    var next = record.following(response.record)
    // Changing the record would interrupt a copy or a switchover.
    if !isPull || response.checkpoint != nil, record.phase != .switching, transaction == nil,
      runner.activity.copiedRows == nil
    {
      next.peer?.endpoints = response.endpoints
    }
    guard next == record else { return change { $0 = next } }
    guard !isPull || response.checkpoint != nil || response.next != nil else {
      return fail(Problem(.conflict, "The other cluster is not the primary. Its state is `\(response.record.phase)`."))
    }
    runner.noteResponse()
    revoke(response.revocations, then: done)
  }

  private func revoke(_ revocations: [Revocation]?, then done: @escaping () -> Void) {
    guard let revocations else { return done() }
    each(revocations.filter { !lane.catalog.isRevoked($0) }) { revocation, next in
      self.call(.revoke(kind: revocation.kind, serial: revocation.serial)) { _ in next() }
    } then: {
      self.revocationsHash = revocations.linkHash
      done()
    }
  }

  /// The pause that keeps the link within its bandwidth limit after a response.
  func pause(forBytes bytes: Int) -> Nanoseconds {
    record.bytesPerSecond == 0 ? .zero : Nanoseconds(UInt64(bytes) * 1_000_000_000 / record.bytesPerSecond)
  }

  // MARK: - A primary

  /// Keeps asking for the other cluster's revocations, and for its record, which may show that it has taken over. A paused
  /// standby does the same.
  private func greet() {
    exchange(nil) { [self] _, _ in
      runner.noteSuccess()
      after(record.phase == .fenced ? lane.settings.changes.pollInterval : Self.heartbeatInterval, greet)
    }
  }

  // MARK: - A standby

  private func follow() {
    guard !record.isPaused else { return greet() }
    guard let position else { return SnapshotCopy(self).start { self.copied() } }
    guard completeGeneration == Generation(of: term) else { return copyAgain() }
    guard record.phase != .copying else { return change { $0.phase = .following } }
    let pipeline = LinkPipeline(self, after: position.timestamp) { [self] ending in
      switch ending {
      case .drained: takeOver(isPlanned: true)
      case .tooOld: copyAgain()
      }
    }
    pipeline.advance()
  }

  private func copied() { if record.phase == .reverting { revert() } else { follow() } }

  private func copyAgain() {
    if let open = transaction.take() { runner.coordinator.rollBack(open) }
    lane.effects.notices.append(.linkCopiesAgain)
    SnapshotCopy(self).start { self.copied() }
  }

  // MARK: - Changes of role

  private func dropSubscription(then done: @escaping () -> Void) {
    guard lane.catalog.subscription(named: LinkRecord.subscription) != nil else { return done() }
    call(.subscription(.drop(name: LinkRecord.subscription)), allowing: [.subscriptionNotFound]) { _ in done() }
  }

  /// Makes this standby the primary. Rewriting the progress first ensures that no earlier session can still commit.
  private func takeOver(isPlanned: Bool) {
    commit(LinkProgress(session: record.session, position: position)) { [self] in
      dropPendingTables { [self] in
        dropSubscription { [self] in
          guard record.peer != nil else { return change { $0.phase = .primary } }
          call(.feed(.subscribe(name: LinkRecord.subscription, table: nil, owner: ""))) { [self] _ in
            guard let start = lane.catalog.subscription(named: LinkRecord.subscription)?.cursor else {
              return fail(.unexpectedResponse)
            }
            becomePrimary(from: start, isPlanned: isPlanned)
          }
        }
      }
    }
  }

  /// A promotion has already been recorded at the witness, and a switchover loses no value of a sequence.
  private func becomePrimary(from start: Timestamp, isPlanned: Bool) {
    let finish = { [self] in
      change {
        ($0.phase, $0.term, $0.peerEpoch) = (.primary, record.term + 1, 0)
        $0.handover = position.map { LinkRecord.Handover(kept: $0, start: start, isPlanned: isPlanned) }
        $0.failover?.candidacy = nil
      }
    }
    guard isPlanned else { return SequenceMargin(self).apply(then: finish) }
    guard record.failover != nil else { return finish() }
    runner.witness.claimDrained(record) { [self] problem in
      guard !isStopped else { return }
      guard let problem else { return finish() }
      // The primary accepts no writes while the switchover lasts, so it is rolled back at once.
      lane.effects.notices.append(.failover(problem.detail))
      change { $0.phase = .following }
    }
  }

  /// Undoes the changes that the new primary lacks. Where that is not possible, a snapshot of the new primary replaces them.
  private func revert() {
    guard position == nil else { return change { $0.phase = .following } }
    guard let handover = record.handover else { return copyAgain() }
    var options = FeedOptions(subscription: LinkRecord.subscription, after: handover.kept.timestamp)
    options.follows = false
    undo(.open(options), handover, seen: SeenRows())
  }

  /// The rows that were restored. Only their first change has the state to return to.
  private final class SeenRows {
    /// Never iterated.
    var keys: Set<[UInt8]> = []
  }

  private static let undoneRowsMax = 1_000_000

  private func undo(_ feedCall: FeedCall, _ handover: LinkRecord.Handover, seen: SeenRows) {
    call(.feed(feedCall), allowing: [.cursorTooOld, .subscriptionNotFound]) { [self] reply in
      guard let page = reply.page, seen.keys.count < Self.undoneRowsMax else { return copyAgain() }
      var rows: [(key: [UInt8], row: ReplicatedRow)] = []
      for event in page.events {
        if case .checkpoint = event { continue }
        guard case .change(let change, _, _) = event, lane.catalog.placement(change.table)?.state == .ready else {
          return copyAgain()
        }
        let key = StateKey.rowPrefix(change.table) + change.key
        #if PLANTED_BUGS
          if PlantedBug.lastChangeUndone.isPlanted { seen.keys = [] }
        #endif
        guard seen.keys.insert(key).inserted else { continue }
        rows.append((key, ReplicatedRow(change.before.map { .put($0, etag: change.beforeETag) } ?? .delete)))
      }
      write(rows) { [self] in
        if let cursor = page.next { return undo(.next(cursor), handover, seen: seen) }
        commit(
          LinkProgress(session: record.session, position: TimeMark(handover.start, handover.kept.time)), then: revert)
      }
    }
  }
}
