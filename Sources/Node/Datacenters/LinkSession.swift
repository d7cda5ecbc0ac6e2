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
  var progress: LinkProgress? { didSet { runner.notePosition(position) } }
  var progressVersion: Timestamp?
  /// The open transaction.
  var transaction: Transaction?
  /// The tables by lineage. Never iterated.
  var tables: [Timestamp: TableID] = [:]
  private var revocationsHash: UInt64 = 0
  private var savedAt = Instant.zero

  static let stepTime = Nanoseconds.seconds(10)
  /// How often an idle standby records its position, and a primary contacts the other cluster.
  private static let heartbeatInterval = Nanoseconds.seconds(1)
  private static let idlePausePerShardOwner = Nanoseconds.milliseconds(2)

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
  func exchange(
    _ pull: LinkRequest.Pull?, onTooOld: (() -> Void)? = nil, then done: @escaping (LinkResponse, _ bytes: Int) -> Void
  ) {
    guard let peer = record.peer else { preconditionFailure("only a linked cluster contacts its peer") }
    var request = LinkRequest(clusterID: lane.settings.clusterID, record: record, pull: pull)
    (request.applied, request.revocationsHash) = (record.phase.isStandby ? position?.timestamp : nil, revocationsHash)
    runner.send(request, to: peer) { [self] result in
      guard !isStopped else { return }
      do throws(Problem) {
        let bytes = try result.get()
        guard let response = try? decode(bytes, { (reader) throws(DecodeError) in try LinkResponse(from: &reader) })
        else { throw .unexpectedResponse }
        try record.checkSwitchover(at: lane.catalog.clusterVersion, to: response.record, at: response.clusterVersion)
        var next = record.following(response.record)
        // Changing the record would interrupt a copy or a switchover.
        if pull == nil || response.checkpoint != nil, record.phase != .switching, transaction == nil,
          runner.activity.copiedRows == nil
        {
          next.peer?.endpoints = response.endpoints
        }
        guard next == record else { return change { $0 = next } }
        guard pull == nil || response.checkpoint != nil || response.next != nil else {
          throw Problem(.conflict, "The other cluster is not the primary. Its state is `\(response.record.phase)`.")
        }
        runner.noteResponse()
        revoke(response.revocations) { done(response, bytes.count) }
      } catch {
        if let onTooOld, error.code == .cursorTooOld { onTooOld() } else { fail(error) }
      }
    }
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
    pull(.after(position.timestamp), LinkProgress(session: record.session, position: nil))
  }

  private func copied() { if record.phase == .reverting { revert() } else { follow() } }

  /// Applies the next part of a round. `round` collects its changes to tables.
  private func pull(_ from: LinkRequest.Pull, _ round: LinkProgress) {
    let sentAt = lane.now
    exchange(from, onTooOld: copyAgain) { [self] response, bytes in
      var round = round
      each(Self.steps(of: response.events)) { [self] events, next in
        switch events.first {
        case .created(let description, let lineage)?:
          round.published.append(lineage)
          create(description, lineage: lineage, then: next)
        case .dropped(let lineage)?:
          round.dropped.append(lineage)
          next()
        default: write(events, then: next)
        }
      } then: { [self] in
        let pause = (sentAt + self.pause(forBytes: bytes)) - lane.now
        if let cursor = response.next { return after(pause) { self.pull(.next(cursor), round) } }
        round.position = response.checkpoint
        finish(round, fence: response.fence, pause: pause)
      }
    }
  }

  /// Separates the events of tables from the runs of rows between them.
  static func steps(of events: [LinkResponse.Event]) -> [ArraySlice<LinkResponse.Event>] {
    var (steps, start) = ([ArraySlice<LinkResponse.Event>](), 0)
    for index in events.indices {
      if case .row = events[index] { continue }
      steps += (start < index ? [events[start..<index]] : []) + [events[index...index]]
      start = index + 1
    }
    return start < events.count ? steps + [events[start...]] : steps
  }

  /// An empty round costs the primary a request for each shard, and a lookup for each table.
  private var idlePause: Nanoseconds {
    Nanoseconds(Self.idlePausePerShardOwner.rawValue * UInt64(lane.catalog.shardOwners.count))
      + ChangeFeeds.pause(forTables: lane.catalog.capacity.stored)
  }

  private func finish(_ round: LinkProgress, fence: Timestamp?, pause: Nanoseconds) {
    guard let checkpoint = round.position?.timestamp else { return fail(.unexpectedResponse) }
    let isDrained = isDrained(checkpoint, fence: fence)
    let isEmpty = transaction == nil && round.published.isEmpty && round.dropped.isEmpty
    let proceed = { [self] in
      if isDrained { return takeOver(isPlanned: true) }
      let idle = max(lane.settings.changes.pollInterval, idlePause)
      after(isEmpty && record.phase != .switching ? idle : pause) {
        self.pull(.after(checkpoint), LinkProgress(session: self.record.session, position: nil))
      }
    }
    if isEmpty, !isDrained, lane.now < savedAt + Self.heartbeatInterval { return proceed() }
    savedAt = lane.now
    commit(round, then: proceed)
  }

  private func isDrained(_ checkpoint: Timestamp, fence: Timestamp?) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.switchoverNotDrained.isPlanted { return record.phase == .switching }
    #endif
    return record.phase == .switching && fence.map { checkpoint >= $0 } == true
  }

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
            change {
              ($0.phase, $0.term, $0.peerEpoch) = (.primary, record.term + 1, 0)
              $0.handover = position.map { LinkRecord.Handover(kept: $0, start: start, isPlanned: isPlanned) }
            }
          }
        }
      }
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
