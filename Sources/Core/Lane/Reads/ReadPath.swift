import FSAPI
import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

// Linearizable reads run on the leader's applied state, once it is certain that no newer state exists.

/// The output that a read had produced when it missed a page.
struct PartialRead {
  var progress = ReadProgress()
  var body: [UInt8] = []
}

/// Serves reads from the applied state: linearizable reads on the leader, and follower reads with their staleness.
///
/// It owns `Replica.reads`.
///
/// Invariants:
/// - The read buffer has no snapshot timestamp between reads.
/// - Timestamps that are waiting to be closed are listed in log order.
package final class ReadPath {
  private let lane: Lane
  private let store: Store
  private let budget: TurnBudget
  private let system: Replica
  private let replicaSet: ReplicaSet
  private let activity: ShardActivity
  private let renderer: ReplyRenderer
  private let router: RequestRouter
  private let raftDriver: RaftDriver
  private let timestamps: TimestampClient
  private let retries: ReadRetries

  private var reads = ReadWriter()
  /// Set by a read that has met an intent, until its caller has taken it.
  private var blocker: Blocker?

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, activity: ShardActivity, renderer: ReplyRenderer,
    router: RequestRouter, raftDriver: RaftDriver, timestamps: TimestampClient
  ) {
    self.lane = lane
    store = lane.store
    budget = lane.budget
    system = lane.system
    self.replicaSet = replicaSet
    self.activity = activity
    self.renderer = renderer
    self.router = router
    self.raftDriver = raftDriver
    self.timestamps = timestamps
    retries = ReadRetries(lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, router: router)
  }

  package var changeReader: ChangeReader { ChangeReader(lane: lane, replicaSet: replicaSet, raftDriver: raftDriver) }

  /// Serves a read without entering it in the request table. Returns false if it waits for the budget, a page is missing, a staged batch is
  /// partly written, a transaction is in the way, the rows are in another shard, or the table is gone or fenced. A session
  /// may then have to serve it.
  private func serveNow(_ replica: Replica, _ request: RoutedRequest) -> Bool {
    guard !replica.apply.isInBatch, !budget.defers(read: request.operation, at: replica) else { return false }
    if mayHaveFences(replica), request.fenceRejection(by: replica.machine, lane.catalog) != nil { return false }
    var partial = PartialRead()
    do throws(PageMissing) {
      let reply = try perform(replica, request.operation, bytesMax: request.responseBytesMax, &partial)
      guard !reply.isStaleRoute, reply.outcome != .failed || reply.problem?.code != .tableNotFound else {
        blocker = nil
        return false
      }
      lane.statistics.reads += 1
      router.deliver(request.origin, reply)
      return true
    } catch {
      // The page is loaded and the read retried once the request is in the table.
      return false
    }
  }

  /// Only the markers are replicated to a standby, and only they concern the descriptions in the system shard.
  @inline(__always) private func mayHaveFences(_ replica: Replica) -> Bool {
    replica.machine.hasRaisedFences || (replica === system || lane.catalog.wasLinked) && lane.catalog.hasFenceMarkers
  }

  /// Counts a new request towards the shard's load, and serves it immediately if it is a read that need not wait.
  /// Returns false if the router has to queue the request.
  package func serveAtOnce(_ replica: Replica, _ request: RoutedRequest) -> Bool {
    if case .follower(let read) = request.operation, replica.isReadable, read.isRowRead {
      admitFollowerRead(replica, request)
      return true
    }
    guard replica.isLeader else { return false }
    // Feeds poll every shard, which must not make an idle one look busy.
    if case .changes = request.operation {
    } else {
      activity.countLoad(replica, request.operation, isRemote: request.origin.isRemote)
    }
    return request.operation.isRowRead && replica.canRead(at: lane.now) && router.isHere(request)
      && (replica === system ? !router.isBeingDropped(replica, request) : !replica.machine.isClosed)
      && !needsTimestampCheck(replica, request) && serveNow(replica, request)
  }

  /// Returns whether the read's timestamp is newer than the applied state, so that commands at or before it may still
  /// arrive.
  private func needsTimestampCheck(_ replica: Replica, _ request: RoutedRequest) -> Bool {
    let timestamp: Timestamp?
    switch request.operation {
    case .snapshot(let snapshot, _): timestamp = snapshot
    case .shard(let request): timestamp = request.readTimestamp
    case .changes(let request): timestamp = request.readTimestamp
    case .readIndex(let request): timestamp = request.closing
    default:
      // The reply reports the shard's latest timestamp, at which a stream then reads its further pages.
      guard lane.catalog.wasLinked, request.operation.supportsSnapshots else { return false }
      timestamp = arrival(ofTableIn: request)
    }
    return !request.isPrepared && timestamp ?? .zero > replica.latestTimestamp()
  }

  /// See `Catalog.arrival(of:)`.
  @inline(never) private func arrival(ofTableIn request: RoutedRequest) -> Timestamp? {
    lane.catalog.table(of: request.operation).flatMap { lane.catalog.arrival(of: $0.id) }
  }

  /// Runs a queued read or catalog lookup, after Raft has confirmed the leadership if necessary.
  package func read(_ replica: Replica, _ handle: RequestHandle) {
    guard !replica.canRead(at: lane.now) else { return runRead(handle) }
    if replica.raft.canServeRead(at: lane.now) {
      return waitForApply(replica, handle, through: replica.raft.commitIndex)
    }
    router.setStage(.waitingForRead, of: handle)
    lane.statistics.readRounds += 1
    raftDriver.stepRaft(replica, .readRequested(handle.rawValue))
  }

  package func readReady(_ replica: Replica, _ handle: RequestHandle, at index: LogIndex) {
    guard router.requests[handle]?.stage == .waitingForRead else { return }
    if replica.appliedIndex >= index { return runRead(handle) }
    waitForApply(replica, handle, through: index)
  }

  package func readRejected(_ replica: Replica, _ handle: RequestHandle) {
    guard router.requests[handle]?.stage == .waitingForRead else { return }
    // Raft rejects a read if leadership was lost, in which case it is rerouted, or if too many reads are waiting.
    guard replica.isLeader else { return router.route(handle) }
    lane.statistics.overloaded += 1
    router.finish(handle, Reply(.overloaded))
  }

  private func waitForApply(_ replica: Replica, _ handle: RequestHandle, through index: LogIndex) {
    router.setStage(.waitingForApply(index), of: handle)
    replica.reads.waitingForApply.append((index, handle))
  }

  /// Runs the requests whose index is now applied.
  func runWaitingReads(_ replica: Replica) {
    guard !replica.reads.waitingForApply.isEmpty else { return }
    let waiting = replica.reads.waitingForApply
    replica.reads.waitingForApply.removeAll(keepingCapacity: true)
    for (index, handle) in waiting {
      guard router.requests[handle]?.stage == .waitingForApply(index) else { continue }
      if replica.appliedIndex >= index {
        runRead(handle)
      } else {
        replica.reads.waitingForApply.append((index, handle))
      }
    }
  }

  /// Runs a request for which the applied state is current enough. Writes arrive here if they needed a current catalog.
  func runRead(_ handle: RequestHandle) {
    guard let request = router.requests[handle] else { return }
    if request.replicaRead == .waitingForPage { return lane.hooks.resumeReplicaRead(handle) }
    guard let replica = replicaSet.replica(request.shard), router.isHere(request), !replica.lacksState else {
      return router.route(handle)
    }
    if request.operation.isWrite { return lane.hooks.writeConfirmed(replica, handle, request) }
    if replica.apply.isInBatch { return waitForApply(replica, handle, through: replica.appliedIndex.next) }
    if needsTimestampCheck(replica, request) { return closeTimestamp(of: request, replica, handle) }
    if budget.defers(read: request.operation, at: replica) { return waitForTurn(handle) }
    if mayHaveFences(replica), let reply = request.fenceRejection(by: replica.machine, lane.catalog) {
      return router.finish(handle, reply)
    }
    var partial = router.takePartial(of: handle) ?? PartialRead()
    do throws(PageMissing) {
      let reply = try perform(replica, request.operation, bytesMax: request.responseBytesMax, &partial)
      if let blocker = blocker.take() { return wait(for: blocker, replica, handle, request) }
      lane.statistics.reads += 1
      router.finish(handle, reply)
    } catch {
      router.setPartial(partial, of: handle)
      waitForPage(error, handle)
    }
  }

  private func waitForTurn(_ handle: RequestHandle) {
    let stage = RequestStage.waitingForTurn(isReadable: true)
    router.setStage(stage, of: handle)
    lane.tasks.inBackground { [self] in if router.requests[handle]?.stage == stage { runRead(handle) } }
  }

  /// Handles a read whose result depends on the outcome of a prepared transaction.
  private func wait(for blocker: Blocker, _ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest) {
    switch request.operation {
    case .follower(let read): router.gather(handle, request, nil) { _ in read }
    case .snapshot, .shard: lane.hooks.waitForIntents(replica, handle, blocker)
    // At the latest version, further transactions could block the read for ever.
    case let read where (read.isLookup || read.isScan) && lane.settings.historyRetention > .zero:
      lane.hooks.readAtNewTimestamp(handle)
    default: lane.hooks.waitForIntents(replica, handle, blocker)
    }
  }

  /// Runs a read again after its page has arrived.
  package func retry(_ handle: RequestHandle) { retries.retry(handle) { runRead(handle) } }

  /// Retries a read when it can continue after `missing`, which may be a yield.
  func waitForPage(_ missing: PageMissing, _ handle: RequestHandle) {
    retries.wait(for: missing, handle) { [self] in runRead(handle) }
  }

  // MARK: - Execution

  // Reads are executed against the applied state.

  /// Executes a read against the current state. After a page miss, call it again with the same `partial`. `bytesMax` is
  /// the request's response limit.
  private func perform(_ replica: Replica, _ operation: Operation, bytesMax: Int, _ partial: inout PartialRead)
    throws(PageMissing) -> Reply
  {
    if case .follower(let read) = operation {
      var reply = try perform(replica, read, bytesMax: bytesMax, &partial)
      reply.staleness = staleness(of: replica) ?? replica.reads.freshness.freshAt.map { lane.now - $0 }
      return reply
    }
    if case .shardAdmin(let shard, .readChunk(let start)) = operation {
      return try mergeChunk(of: shard, replica, from: start)
    }
    if case .shard(let request) = operation { return try perform(replica, request) }
    if case .changes(let request) = operation { return try changeReader.read(request, at: replica) }
    do throws(Rejection) {
      switch operation {
      case .listTables:
        guard !replica.machine.catalog.capacity.exceedsListing else {
          throw Rejection(
            .tooLarge, "There are too many stored tables to list: scan /v1/tables/fs_tables/rows instead.")
        }
        var reply = Reply(outcome: .result)
        replica.machine.catalog.appendJSON(to: &reply.body)
        return reply
      case .describeTable(let name):
        var reply = Reply(outcome: .result)
        try replica.machine.catalog.find(name).description.appendJSON(to: &reply.body)
        return reply
      case .listShards(let name):
        return renderer.listShards(
          of: try name.map { (name) throws(Rejection) in try replica.machine.catalog.find(name) })
      case .listJobs(let query): return lane.hooks.listJobs(query)
      case .shardAdmin(let shard, _):
        return replica.shard == shard && replica.isSavedByMajority
          ? Reply(outcome: .done) : Reply(Problem(.conflict, "A majority has not checkpointed the new shard yet."))
      case .listSnapshots: return renderer.listPinnedSnapshots()
      case .listSubscriptions(let name):
        return name.map(renderer.subscriptions.describe) ?? renderer.subscriptions.list()
      case .latestVersion:
        var reply = Reply(outcome: .result)
        reply.snapshot = replica.latestVersion
        return reply
      case .readIndex(let request): return replyWithReadIndex(replica, request)
      case .takeTimestamps(let count): return timestamps.performTakeTimestamps(count)
      case .snapshot(let version, let read):
        reads.snapshot = version
        defer { reads.snapshot = nil }
        try encodeRead(replica, read)
      default: try encodeRead(replica, operation)
      }
    } catch {
      return error.code == .tableNotFound && replica.machine.isShared
        ? .staleRoute : Reply(Problem(error, of: operation))
    }
    return try performEncoded(replica, operation, bytesMax: bytesMax, &partial)
  }

  @inline(never) private func perform(_ replica: Replica, _ request: ShardRequest) throws(PageMissing) -> Reply {
    if replicaSet.isUnrecoverable(replica) { return Reply(.unrecoverable(replica.shard)) }
    let response = try lane.hooks.read(replica, request)
    lane.budget.spend(on: response, to: request)
    if case .rows = response, case .lock = request.action {
      return Reply(response, grantedIn: replica.locks?.lockTerm(of: request.transaction))
    }
    guard case .blocked(let other, let key) = response else { return Reply(response) }
    blocker = .transaction(other, key: key)
    return .staleRoute
  }

  /// Parses a get, lookup or scan with the local catalog, for a transaction's coordinator.
  func query(_ operation: Operation) throws(Rejection) -> RowQuery {
    try encodeRead(system, operation)
    return reads.query(in: lane.catalog)
  }

  /// Encodes the read into `reads.bytes`.
  private func encodeRead(_ replica: Replica, _ operation: Operation) throws(Rejection) {
    let catalog = replica.machine.catalog
    switch operation {
    case .get(let path, let columns):
      let table = try catalog.find(path.table)
      try withBytes(path.key, columns ?? []) { (key, text) throws(Rejection) in
        try reads.get(table, path: key, columns: columns == nil ? nil : text)
      }
    case .lookup(let body):
      try withBytes(body, []) { (body, _) throws(Rejection) in try reads.lookup(json: body, catalog: catalog) }
    case .scan(let query):
      let table = try catalog.find(query.table)
      try query.withParameters { (parameters) throws(Rejection) in try reads.scan(table, parameters) }
    case .read(let read): try reads.read(read, catalog: catalog)
    default: preconditionFailure("only reads are performed")
    }
  }

  private func mergeChunk(of shard: ShardID, _ replica: Replica, from start: [UInt8]) throws(PageMissing) -> Reply {
    guard replica.shard == shard, replica.machine.span.isFrozen else {
      return Reply(Problem(.conflict, "The shard is not being merged."))
    }
    var reply = Reply(outcome: .result)
    (reply.body, reply.cursor) = try replica.machine.mergeChunk(
      from: start, count: lane.settings.limits.mergeEntriesMax, latestVersion: replica.latestVersion, store: store
    )
    return reply
  }

  /// The bytes left for replies, after this turn's replies and the partial output of waiting reads.
  private var replyBudget: Int {
    lane.settings.limits.replyBytesMax - router.replyBytes - router.requests.partialBytes
  }

  private static let shortPageBytes = 64 << 10

  private func streamPageBytes(for operation: Operation) -> Int {
    let bytes = lane.settings.limits.streamPageBytes
    return budget.isLarge(operation.readWork)
      ? budget.backgroundStep(of: bytes, costing: .entries(bytes: bytes)) : bytes
  }

  /// A page of a stream is cut to one step. Any other large page keeps the size that its client wants, and takes several steps.
  private func stepBytes(for operation: Operation) -> Int {
    guard budget.areClientsActive, !operation.isStreamed, budget.isLarge(operation.readWork) else { return .max }
    // Unfinished pages must leave most of the memory for replies to other reads.
    guard router.requests.partialBytes < lane.settings.limits.replyBytesMax / 4 else { return .max }
    return streamPageBytes(for: operation)
  }

  private func rejectOverBudget() -> Reply {
    lane.statistics.overloaded += 1
    return Reply(.overloaded)
  }

  private func performEncoded(
    _ replica: Replica, _ operation: Operation, bytesMax: Int, _ partial: inout PartialRead
  ) throws(PageMissing) -> Reply {
    // The scan would stop at the end of this replica's outdated span and skip shards.
    if operation.isScan, replicaSet.isUnrecoverable(replica) { return Reply(.unrecoverable(replica.shard)) }
    let latest = replica.latestTimestamp()
    // A scan can always return a short page.
    let budget = operation.isScan ? max(replyBudget, Self.shortPageBytes) : replyBudget
    guard budget > 0 else { return rejectOverBudget() }
    let earlierBytes = partial.body.count
    let outcome = try reads.bytes.withBytes { raw throws(PageMissing) in
      try replica.machine.read(
        raw, latestVersion: latest, store: store, progress: &partial.progress,
        bytesMax: min(budget, bytesMax, operation.isStreamed ? streamPageBytes(for: operation) : .max),
        rowBytesMax: bytesMax, stepBytes: stepBytes(for: operation), into: &partial.body)
    }
    if case .overBudget = outcome { return bytesMax < budget ? .lookupTooLarge(for: bytesMax) : rejectOverBudget() }
    if case .rowTooLong(let bytes) = outcome { return Reply(responseBytesNeeded: bytes) }
    if case .wrongShard = outcome { return .staleRoute }
    if case .blocked(let begin) = outcome {
      blocker = .begunAt(begin)
      return .staleRoute
    }
    var reply = Reply(outcome: .result, body: partial.body)
    if let rejection = outcome.rejection(table: operation.table) { return Reply(Problem(rejection, of: operation)) }
    switch outcome {
    case .row(let version): reply.etag = version
    case .rows(let cursor):
      activity.countLoad(replica, bytes: reply.body.count)
      if lane.budget.isLarge(operation.readWork) {
        lane.budget.spend(.entries(bytes: max(0, reply.body.count - earlierBytes)))
      }
      reply.cursor = cursor
      if case .snapshot(let version, _) = operation {
        reply.snapshot = version
      } else {
        reply.snapshot = partial.progress.timestamp
        // That of a quiet shard is old. Any role may read at it again, provided that the table is known to be unchanged.
        replica.machine.trackChanges(after: replica.latestTimestamp())
      }
    default: break
    }
    return reply
  }

  // MARK: - Replica reads

  /// The leader has been confirmed like that of any other read. The reply has no result if followers must not serve reads.
  @inline(never) private func replyWithReadIndex(_ replica: Replica, _ request: ReadIndexRequest) -> Reply {
    guard !lane.rejectsClientWrites, !replicaSet.isUnrecoverable(replica),
      var answer = ReadIndex(for: request, at: replica, now: lane.now)
    else { return Reply(outcome: .done) }
    // A cluster with a standby can lose its role without an entry in this shard's log.
    if let holder = request.leaseHolder, !lane.catalog.wasLinked {
      answer.hasLease = replica.raft.grantLease(to: holder, at: lane.now)
    }
    activity.countLoad(replica, ofReadIndex: request)
    // `HistoryGC` must see the local snapshots that the follower takes.
    if lane.now >= replica.history.advanceAt { replicaSet.touch(replica) }
    return answer.reply
  }

  /// Executes a read of the row API on a follower that has applied a read index. Returns nil if the leader has to decide.
  func replyAtFollower(_ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest) throws(PageMissing)
    -> Reply?
  {
    guard !replica.machine.isClosed, !needsTimestampCheck(replica, request),
      !mayHaveFences(replica) || request.fenceRejection(by: replica.machine, lane.catalog) == nil
    else { return nil }
    var partial = router.takePartial(of: handle) ?? PartialRead()
    do throws(PageMissing) {
      let reply = try perform(replica, request.operation, bytesMax: request.responseBytesMax, &partial)
      blocker = nil
      return reply.problem == nil || reply.problem?.code == .rowNotFound || reply.responseBytesNeeded != nil
        ? reply : nil
    } catch {
      router.setPartial(partial, of: handle)
      throw error
    }
  }

  // MARK: - Follower reads

  /// Serves a follower read immediately if possible, and otherwise queues it.
  private func admitFollowerRead(_ replica: Replica, _ request: RoutedRequest) {
    if replica.lacksState { return router.deliver(request.origin, Reply(.restoring(leader: replica.leaderName))) }
    requestFreshness(replica)
    if !router.isBeingDropped(replica, request), staleness(of: replica) != nil,
      !mayHavePartialCopy(replica, request), serveNow(replica, request)
    {
      return
    }
    guard let handle = router.enqueue(request) else { return }
    if router.isBeingDropped(replica, request) { return router.setStage(.waitingForLeader, of: handle) }
    router.route(handle)
  }

  package func readHere(_ replica: Replica, _ handle: RequestHandle) {
    // Catching up takes seconds, whereas the leader can reply immediately.
    let isBehind = replica !== system && replica.raft.isCatchingUp && staleness(of: replica) == nil
    if let request = router.requests[handle], case .follower(let read) = request.operation,
      !replica.isReadable || isBehind || mayHavePartialCopy(replica, request)
    {
      return router.gather(handle, request, nil) { _ in read }
    }
    if replica.lacksState { return router.finish(handle, Reply(.restoring(leader: replica.leaderName))) }
    if staleness(of: replica) != nil { return runRead(handle) }
    router.setStage(.waitingForFreshness, of: handle)
    requestFreshness(replica)
  }

  /// Returns whether a replica may not have applied all of a standby's copy of the table. Only a shared shard can have been
  /// found fresh before the table arrived, because only reads of its other tables probe the leader that early.
  private func mayHavePartialCopy(_ replica: Replica, _ request: RoutedRequest) -> Bool {
    lane.catalog.wasLinked && replica.machine.isShared && arrival(ofTableIn: request) ?? .zero > replica.latestVersion
  }

  /// Returns an upper bound on the age of the applied state, or nil if none is known.
  func staleness(of replica: Replica) -> Nanoseconds? {
    replica.canRead(at: lane.now) ? .zero : replica.lacksState ? nil : replica.reads.freshness.age(lane.now)
  }

  func requestFreshness(_ replica: Replica) {
    guard replica.reads.freshness.beginProbe(lane.now) else { return }
    router.admit(
      RoutedRequest(
        origin: .freshness(replica.shard, sentAt: lane.now), deadline: lane.now + .seconds(2), shard: replica.shard,
        operation: .latestVersion, stage: .waitingForLeader))
  }

  /// Handles the reply to `requestFreshness`.
  package func handleFreshnessReply(_ replica: Replica, _ reply: Reply, sentAt: Instant) {
    if let version = reply.snapshot {
      replica.reads.freshness.replied(version, sentAt: sentAt)
      return noteFreshness(replica)
    }
    replica.reads.freshness.probeFailed()
    for handle in waitingForFreshness(of: replica) { router.finish(handle, Reply(reply.problem ?? .noQuorum)) }
  }

  /// Runs the waiting follower reads if the state has become fresh. Called after applying and after the leader's reply.
  func noteFreshness(_ replica: Replica) {
    guard replica.reads.freshness.applied(replica.latestVersion) else { return }
    for handle in waitingForFreshness(of: replica) { readHere(replica, handle) }
  }

  private func waitingForFreshness(of replica: Replica) -> [RequestHandle] {
    router.requests.handles { $0.shard == replica.shard && $0.stage == .waitingForFreshness }
  }

  /// Starts to close the timestamp of a read that is newer than the applied state.
  ///
  /// A transaction's timestamp comes from the oracle, or its coordinator has checked that it is earlier than one that does. Any other
  /// may be in the future, so only a new timestamp from the oracle can be closed for it. A local oracle costs nothing, and closes more.
  @inline(never) private func closeTimestamp(of request: RoutedRequest, _ replica: Replica, _ handle: RequestHandle) {
    let issued: Timestamp?
    switch request.operation {
    case .shard(let shardRequest) where shardRequest.transaction != .linkProgressReader:
      issued = shardRequest.readTimestamp
    case .readIndex(let indexRequest): issued = indexRequest.closing
    default: issued = nil
    }
    guard let issued, replica.isLeader, !system.isLeader else { return timestamps.awaitReadTimestamp(handle) }
    guard !timestamps.awaitEarlierBatches(of: replica, handle, issued: issued) else { return }
    read(handle, closing: issued, at: replica)
  }

  /// Continues a read once it is certain that no new command of its shard can get a timestamp up to `timestamp`.
  package func resumeTimestampRead(_ handle: RequestHandle, through timestamp: Timestamp) {
    guard let request = router.requests[handle], request.stage == .waitingForTimestamp else { return }
    guard let replica = replicaSet.replica(request.shard), replica.isLeader else { return router.route(handle) }
    read(handle, closing: timestamp, at: replica)
  }

  private func read(_ handle: RequestHandle, closing timestamp: Timestamp, at replica: Replica) {
    let last = replica.raft.lastIndex
    replica.close(through: timestamp, at: last)
    router.setPrepared(handle)
    if replica.appliedIndex >= last || isUnaffectedByLog(handle, at: replica) { return runRead(handle) }
    waitForApply(replica, handle, through: last)
  }

  /// The most unapplied writes that are compared with the key of a read.
  private static let comparedWritesMax = 64

  /// Returns whether a transaction's read of one row has the same result before and after the rest of the log is applied, because that
  /// has only one-phase commits of other rows. The read then saves a replication round (Docs/Decisions/0225).
  @inline(never) private func isUnaffectedByLog(_ handle: RequestHandle, at replica: Replica) -> Bool {
    guard case .shard(let read)? = router.requests[handle]?.operation, case .get(let keys, _) = read.action,
      keys.count == 1
    else { return false }
    var (examined, compared) = (replica.appliedIndex, 0)
    for entry in replica.proposals.appended {
      guard entry.index == examined.next else { return false }
      examined = entry.index
      for command in entry.handles {
        // Nothing is known about an internal command, or about one whose request has ended.
        guard let command, router.requests.stage(of: command) == .appended(entry.index),
          case .shard(let request)? = router.requests[command]?.operation, case .commit(let writes, _) = request.action
        else { return false }
        compared += writes.count
        guard compared <= Self.comparedWritesMax, !writes.contains(where: { $0.key == keys[0] }) else { return false }
      }
    }
    return examined == replica.raft.lastIndex
  }

  package func checkInvariants() {
    precondition(reads.snapshot == nil && blocker == nil, "nothing is left from an earlier read")
    retries.checkInvariants()
  }

  package func checkInvariants(of replica: Replica) {
    precondition(
      zip(replica.reads.closing, replica.reads.closing.dropFirst()).allSatisfy { $0.through < $1.through },
      "timestamps are closed in log order")
  }
}

extension Operation {
  var isScan: Bool {
    switch self {
    case .scan: true
    case .read(let read): if case .page = read.target { true } else { false }
    case .shard(let request): request.scannedRange != nil
    case .snapshot(_, let read), .follower(let read): read.isScan
    default: false
    }
  }

  /// Whether the operation reads one page of a row stream.
  fileprivate var isStreamed: Bool {
    switch self {
    case .scan(let query): query.lines
    case .read: isScan
    case .snapshot(_, let read), .follower(let read): read.isStreamed
    default: false
    }
  }
}

extension TransactionID {
  /// Reads the progress of a standby. Unlike a transaction, it may do so at an unchecked timestamp from a client.
  package static let linkProgressReader = TransactionID(
    begin: .zero + 1, coordinator: NodeID(1), user: LinkRecord.subscription)
}
