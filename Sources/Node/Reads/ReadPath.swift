import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

// Linearizable reads: on the leader, from the applied state, once it is certain that nothing newer exists.

/// What a read has printed before it missed a page.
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
final class ReadPath {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let activity: ShardActivity
  private let renderer: ReplyRenderer
  private let router: RequestRouter
  private let raftDriver: RaftDriver
  private let timestamps: TimestampClient

  private var reads = ReadWriter()

  init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, activity: ShardActivity, renderer: ReplyRenderer,
    router: RequestRouter, raftDriver: RaftDriver, timestamps: TimestampClient
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.activity = activity
    self.renderer = renderer
    self.router = router
    self.raftDriver = raftDriver
    self.timestamps = timestamps
  }

  /// Answers a read without keeping it; false when a page is missing, a batch is written in part, or its rows are elsewhere.
  private func serveNow(_ replica: Replica, _ request: PendingRequest) -> Bool {
    guard !replica.apply.isInBatch else { return false }
    var partial = PartialRead()
    do throws(PageMissing) {
      let reply = try perform(replica, request.operation, bytesMax: request.responseBytesMax, &partial)
      guard !reply.isStaleRoute else { return false }
      lane.statistics.reads += 1
      router.answer(request.origin, reply)
      return true
    } catch {
      // The page is loaded and the read goes on when the request has its place in the table.
      return false
    }
  }

  /// Counts a new request towards the shard's load, and answers it at once if it is a read that need not wait.
  /// Returns false if the router has to keep the request.
  func serveAtOnce(_ replica: Replica, _ request: PendingRequest) -> Bool {
    if case .follower = request.operation, replica.isReadable {
      admitFollowerRead(replica, request)
      return true
    }
    guard replica.isLeader else { return false }
    activity.countLoad(replica, request.operation)
    return request.operation.isReadOfRows && replica.canRead(at: lane.now) && router.isHere(request)
      && (replica === lane.system ? !router.isBeingDropped(replica, request) : !replica.machine.isClosed)
      && !isOfUnsureMoment(replica, request) && serveNow(replica, request)
  }

  /// It is of a moment later than all that is applied here, and some of that may yet come.
  private func isOfUnsureMoment(_ replica: Replica, _ request: PendingRequest) -> Bool {
    guard case .snapshot(let moment, _) = request.operation else { return false }
    return !request.isPrepared && moment > replica.newestMoment()
  }

  /// Brings a kept read (or the resolving of a name) forward: runs it, or asks Raft to confirm first.
  func read(_ replica: Replica, _ handle: RequestHandle) {
    guard !replica.canRead(at: lane.now) else { return runRead(handle) }
    if replica.raft.canServeRead(at: lane.now) {
      return waitForApply(replica, handle, through: replica.raft.commitIndex)
    }
    router.setStage(.waitingForRead, of: handle)
    lane.statistics.readRounds += 1
    raftDriver.stepRaft(replica, .readRequested(handle.rawValue))
  }

  func readReady(_ replica: Replica, _ handle: RequestHandle, at index: LogIndex) {
    guard router.requests[handle]?.stage == .waitingForRead else { return }
    if replica.appliedIndex >= index { return runRead(handle) }
    waitForApply(replica, handle, through: index)
  }

  func readRefused(_ replica: Replica, _ handle: RequestHandle) {
    guard router.requests[handle]?.stage == .waitingForRead else { return }
    // Raft refuses when leadership is gone (then it is asked elsewhere) or when too many wait.
    guard replica.isLeader else { return router.route(handle) }
    lane.statistics.overloaded += 1
    router.finish(handle, Reply(.overloaded))
  }

  private func waitForApply(_ replica: Replica, _ handle: RequestHandle, through index: LogIndex) {
    router.setStage(.waitingForApply(index), of: handle)
    replica.reads.waitingForApply.append((index, handle))
  }

  /// Runs what waited for an index that is applied now.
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

  /// The state is current enough for this request: answer from it. Writes come here when their table was not known.
  func runRead(_ handle: RequestHandle) {
    guard let request = router.requests[handle] else { return }
    guard let replica = replicaSet.replica(request.shard), router.isHere(request), !replica.hasLostState else {
      return router.route(handle)
    }
    if request.operation.isWrite { return lane.hooks.writeConfirmed(replica, handle, request) }
    if replica.apply.isInBatch { return waitForApply(replica, handle, through: replica.appliedIndex.next) }
    if isOfUnsureMoment(replica, request) { return timestamps.awaitMoment(handle) }
    var partial = router.takePartial(of: handle) ?? PartialRead()
    do throws(PageMissing) {
      let reply = try perform(replica, request.operation, bytesMax: request.responseBytesMax, &partial)
      lane.statistics.reads += 1
      router.finish(handle, reply)
    } catch {
      router.setPartial(partial, of: handle)
      waitForPage(error, handle)
    }
  }

  private func waitForPage(_ missing: PageMissing, _ handle: RequestHandle) {
    let user = PageUser.shard(router.requests[handle]?.shard ?? lane.system.shard)
    pageLoader.load(missing, for: user)
    for ahead in lane.store.takeReadAhead() { pageLoader.load(ahead, for: user) }
    router.setStage(.waitingForPage(missing.page), of: handle)
    pageLoader.add(handle, to: missing.page)
  }

  // MARK: - Execution

  // Reads, performed on the applied state.

  /// The answer to a read, from the state as it is now. After a miss hand in the same `partial` again.
  /// `bytesMax` is the request's response limit.
  private func perform(_ replica: Replica, _ operation: Operation, bytesMax: Int, _ partial: inout PartialRead)
    throws(PageMissing) -> Reply
  {
    if case .follower(let read) = operation {
      var reply = try perform(replica, read, bytesMax: bytesMax, &partial)
      reply.staleness = staleness(of: replica) ?? replica.reads.freshness.moment.map { lane.now - $0 }
      return reply
    }
    if case .steer(let shard, .piece(let start)) = operation { return try piece(of: shard, replica, from: start) }
    do throws(Rejection) {
      switch operation {
      case .listTables:
        var reply = Reply(status: 200)
        replica.machine.catalog.appendJSON(to: &reply.body)
        return reply
      case .describeTable(let name):
        var reply = Reply(status: 200)
        try replica.machine.catalog.find(name).description.appendJSON(to: &reply.body)
        return reply
      case .listShards(let name):
        return renderer.listShards(
          of: try name.map { (name) throws(Rejection) in try replica.machine.catalog.find(name) })
      case .listJobs(let query): return lane.hooks.listJobs(query)
      case .steer(let shard, _):
        return replica.shard == shard && replica.isSavedByMajority
          ? Reply(status: 204) : Reply(Problem(.conflict, "Checkpoints of a majority do not hold the new shard yet."))
      case .listSnapshots: return renderer.keptSnapshots()
      case .presentVersion:
        var reply = Reply(status: 200)
        reply.snapshot = replica.presentVersion
        return reply
      case .takeTimestamps(let count): return timestamps.performTakeTimestamps(count)
      case .snapshot(let version, let read):
        reads.snapshot = version
        defer { reads.snapshot = nil }
        try encodeRead(replica, read)
      default: try encodeRead(replica, operation)
      }
    } catch {
      return Reply(Problem(error, of: operation))
    }
    return try performEncoded(replica, operation, bytesMax: bytesMax, &partial)
  }

  /// Leaves the read in `reads.bytes`.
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
    default: preconditionFailure("only reads are performed")
    }
  }

  private func piece(of shard: ShardID, _ replica: Replica, from start: [UInt8]) throws(PageMissing) -> Reply {
    guard replica.shard == shard, replica.machine.span.isFrozen else {
      return Reply(Problem(.conflict, "The shard is not being merged."))
    }
    var reply = Reply(status: 200)
    (reply.body, reply.cursor) = try replica.machine.mergeChunk(
      from: start, count: lane.settings.limits.mergeEntriesMax, latestVersion: replica.presentVersion, store: lane.store
    )
    return reply
  }

  /// Bytes that there is memory for, beside the answers of this turn and what is printed of others.
  private var answerRoom: Int {
    lane.settings.limits.answerBytesMax - router.answerBytes - router.requests.partialBytes
  }

  private static let shortPageBytes = 64 << 10

  private func noRoomForAnswers() -> Reply {
    lane.statistics.overloaded += 1
    return Reply(.overloaded)
  }

  private func performEncoded(
    _ replica: Replica, _ operation: Operation, bytesMax: Int, _ partial: inout PartialRead
  ) throws(PageMissing) -> Reply {
    // It would end where its own span does, and pass over shards.
    if operation.isScan, replicaSet.isForfeit(replica) { return Reply(.forfeit(replica.shard)) }
    let present = replica.newestMoment()
    // A page of a scan can always be a short one.
    let room = operation.isScan ? max(answerRoom, Self.shortPageBytes) : answerRoom
    guard room > 0 else { return noRoomForAnswers() }
    let outcome = try reads.bytes.withBytes { raw throws(PageMissing) in
      try replica.machine.read(
        raw, latestVersion: present, store: lane.store, progress: &partial.progress,
        bytesMax: min(room, bytesMax, operation.isStreamed ? lane.settings.limits.streamPageBytes : .max),
        rowBytesMax: bytesMax, into: &partial.body)
    }
    if case .overBudget = outcome { return bytesMax < room ? .lookupTooLarge(for: bytesMax) : noRoomForAnswers() }
    if case .rowTooLong(let bytes) = outcome { return Reply(responseBytesNeeded: bytes) }
    if case .wrongShard = outcome { return .staleRoute }
    var reply = Reply(status: 200, body: partial.body)
    if let rejection = outcome.rejection(table: operation.table) { return Reply(Problem(rejection, of: operation)) }
    switch outcome {
    case .row(let version): reply.etag = version
    case .rows(let cursor):
      activity.countLoad(replica, bytes: reply.body.count)
      reply.cursor = cursor
      if case .snapshot(let version, _) = operation {
        reply.snapshot = version
      } else {
        reply.snapshot = partial.progress.timestamp
      }
    default: break
    }
    return reply
  }

  // MARK: - Follower reads

  /// Answers at once where that is possible.
  private func admitFollowerRead(_ replica: Replica, _ request: PendingRequest) {
    if replica.hasLostState { return router.answer(request.origin, Reply(.restoring(leader: replica.leaderName))) }
    askHowFresh(replica)
    if !router.isBeingDropped(replica, request), staleness(of: replica) != nil, serveNow(replica, request) { return }
    guard let handle = router.enqueue(request) else { return }
    if router.isBeingDropped(replica, request) { return router.setStage(.waitingForLeader, of: handle) }
    router.route(handle)
  }

  func readHere(_ replica: Replica, _ handle: RequestHandle) {
    // Catching up takes seconds, and the leader answers at once.
    let isBehind = replica !== lane.system && replica.raft.isCatchingUp && staleness(of: replica) == nil
    if !replica.isReadable || isBehind, let request = router.requests[handle],
      case .follower(let read) = request.operation
    {
      return router.gather(handle, request, nil) { _ in read }
    }
    if replica.hasLostState { return router.finish(handle, Reply(.restoring(leader: replica.leaderName))) }
    if staleness(of: replica) != nil { return runRead(handle) }
    router.setStage(.waitingForFreshness, of: handle)
    askHowFresh(replica)
  }

  /// How old the applied state can be at most; nil when that is not known.
  func staleness(of replica: Replica) -> Nanoseconds? {
    replica.canRead(at: lane.now) ? .zero : replica.hasLostState ? nil : replica.reads.freshness.age(lane.now)
  }

  func askHowFresh(_ replica: Replica) {
    guard replica.reads.freshness.shouldAsk(lane.now) else { return }
    router.admit(
      PendingRequest(
        origin: .freshness(replica.shard, asked: lane.now), deadline: lane.now + .seconds(2), shard: replica.shard,
        operation: .presentVersion, stage: .waitingForLeader))
  }

  /// The answer to `askHowFresh`.
  func toldHowFresh(_ replica: Replica, _ reply: Reply, asked: Instant) {
    if let version = reply.snapshot {
      replica.reads.freshness.answered(version, asked: asked)
      return noteFreshness(replica)
    }
    replica.reads.freshness.notAnswered()
    for handle in waitingForFreshness(of: replica) { router.finish(handle, Reply(reply.problem ?? .noQuorum)) }
  }

  /// Something was applied, or the leader has answered.
  func noteFreshness(_ replica: Replica) {
    guard replica.reads.freshness.applied(replica.presentVersion) else { return }
    for handle in waitingForFreshness(of: replica) { readHere(replica, handle) }
  }

  private func waitingForFreshness(of replica: Replica) -> [RequestHandle] {
    router.requests.handles { $0.shard == replica.shard && $0.stage == .waitingForFreshness }
  }

  /// Nothing of this shard gets a timestamp up to `moment` any more.
  func readMoment(_ handle: RequestHandle, through moment: Timestamp) {
    guard let request = router.requests[handle], request.stage == .waitingForTimestamp else { return }
    guard let replica = replicaSet.replica(request.shard), replica.isLeader else { return router.route(handle) }
    let last = replica.raft.lastIndex
    replica.close(through: moment, at: last)
    router.setPrepared(handle)
    if replica.appliedIndex >= last { runRead(handle) } else { waitForApply(replica, handle, through: last) }
  }

  func checkInvariants() {
    precondition(reads.snapshot == nil, "no snapshot timestamp is left from an earlier read")
  }

  func checkInvariants(of replica: Replica) {
    precondition(
      zip(replica.reads.closing, replica.reads.closing.dropFirst()).allSatisfy { $0.through < $1.through },
      "timestamps are closed in log order")
  }
}

extension Operation {
  var isScan: Bool {
    switch self {
    case .scan: true
    case .snapshot(_, let read), .follower(let read): read.isScan
    default: false
    }
  }

  /// One page of a stream of rows.
  fileprivate var isStreamed: Bool {
    switch self {
    case .scan(let query): query.lines
    case .snapshot(_, let read), .follower(let read): read.isStreamed
    default: false
    }
  }
}
