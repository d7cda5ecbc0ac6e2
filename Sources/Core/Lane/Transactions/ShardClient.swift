import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Sends typed requests to shards and takes timestamps, for flows with several steps.
///
/// Invariants:
/// - Every completion is called once, from the task queue, unless the node stops first.
/// - A request is repeated only if it was certainly not executed, takes locks, or stores intents.
/// - `LockReclaimer` learns of every lock that a request is granted, and of every one that it finds missing.
package final class ShardClient {
  /// The end of a step: nil for success.
  package typealias Completion = (Problem?) -> Void
  private typealias TimestampWaiter = (deadline: Instant, done: (Result<Timestamp, Problem>) -> Void)

  package typealias ResponseHandler = (Result<ShardResponse, Problem>) -> Void

  /// A request in flight.
  private final class Call {
    enum Handler {
      case reply((Reply) -> Void)
      /// For `Operation.shard`.
      case response(ResponseHandler)
    }

    let operation: Operation
    let deadline: Instant
    let span: SpanContext?
    let handler: Handler

    init(_ operation: Operation, deadline: Instant, span: SpanContext?, _ handler: Handler) {
      self.operation = operation
      self.deadline = deadline
      self.span = span
      self.handler = handler
    }
  }

  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let router: RequestRouter
  private let directReads: DirectReads
  private let timestamps: TimestampClient

  /// Never iterated.
  private var calls: [UInt64: Call] = [:]
  /// Calls are numbered in the order of their start. A repetition is a new call.
  private(set) var lastCall: UInt64 = 0
  /// Those who need a timestamp in this turn.
  private var timestampWaiters: [TimestampWaiter] = []

  private static let retryPause = Nanoseconds.milliseconds(20)
  /// The requests that one transaction has in flight.
  package static let fanOut = 16

  init(lane: Lane, replicaSet: ReplicaSet, router: RequestRouter, directReads: DirectReads, timestamps: TimestampClient)
  {
    self.lane = lane
    self.replicaSet = replicaSet
    self.router = router
    self.directReads = directReads
    self.timestamps = timestamps
  }

  // MARK: - Requests

  /// Sends a request to the leader of its shard. A failure has `retry: unknown` if a write may have been executed.
  package func send(_ request: ShardRequest, until deadline: Instant, then done: @escaping ResponseHandler) {
    if lane.tracer.current == nil, lane.now < deadline, let response = directReads.response(to: request) {
      return lane.tasks.soon { done(.success(response)) }
    }
    // Routing an `Operation` copies the request, and most tables have only one shard.
    let table = request.table
    let shard = lane.catalog.hasTable(table) && !lane.catalog.isSplit(table) ? lane.catalog.firstShard(of: table) : nil
    start(.shard(request), in: shard, until: deadline, .response(done))
  }

  /// Executes an operation, and repeats it while the node is overloaded or not ready.
  package func call(_ operation: Operation, until deadline: Instant, then done: @escaping (Reply) -> Void) {
    start(operation, until: deadline, .reply(done))
  }

  private func start(_ operation: Operation, in shard: ShardID? = nil, until deadline: Instant, _ handler: Call.Handler)
  {
    let span = lane.tracer.current
    lastCall += 1
    calls[lastCall] = Call(operation, deadline: deadline, span: span, handler)
    router.admit(
      RoutedRequest(
        origin: .call(lastCall, isEssential: Self.isEssential(operation)), deadline: deadline,
        shard: shard ?? replicaSet.shard(of: operation), operation: operation,
        stage: .waitingForLeader), under: span)
  }

  /// Repeats or ends a call whose reply has a problem.
  private func fail(_ call: Call, with problem: Problem, in reply: Reply) {
    if mayRepeat(call, after: problem) {
      return lane.resume(at: lane.now + Self.retryPause) {
        self.start(call.operation, until: call.deadline, call.handler)
      }
    }
    switch call.handler {
    case .reply(let done): done(reply)
    case .response(let done): done(isLost(problem, call.operation) ? .success(.shardLost) : .failure(problem))
    }
  }

  /// Decodes the body of a successful reply to `Operation.shard`, and ends the call unless it is intercepted.
  private func complete(_ call: Call, number: UInt64, body: [UInt8], then done: @escaping ResponseHandler) {
    var lockTerm: LockTerm?
    let response = try? decode(body) { (reader) throws(DecodeError) -> ShardResponse in
      let response = try ShardResponse(from: &reader)
      if !reader.isAtEnd { lockTerm = try LockTerm(from: &reader) }
      return response
    }
    guard let response else { return done(.failure(.unexpectedResponse)) }
    if response.concernsLocks, intercept(response, grantedIn: lockTerm, call, number: number, then: done) { return }
    done(.success(response))
  }

  /// Shows a response to `LockReclaimer`. Returns true if the call continues instead of ending with it.
  private func intercept(
    _ response: ShardResponse, grantedIn term: LockTerm?, _ call: Call, number: UInt64,
    then done: @escaping ResponseHandler
  ) -> Bool {
    guard case .shard(let request) = call.operation else { return false }
    switch (response, request.action) {
    case (_, .reclaim): return false
    case (.rows(_, let shard), .lock):
      if lane.hooks.lockReclaimer.accept(grantIn: term, of: shard, to: request.transaction) { return false }
      start(call.operation, until: call.deadline, call.handler)
    case (.tableDropped, _):
      return lane.hooks.lockReclaimer.findLoss(behind: request) { done(.success(.tableDropped)) }
    case (.conflict(let loss), _):
      lane.hooks.lockReclaimer.recover(from: loss, of: request.transaction, call: number) { [self] conflict in
        if let conflict { return done(.success(.conflict(conflict))) }
        start(call.operation, until: call.deadline, call.handler)
      }
    default: return false
    }
    return true
  }

  private func mayRepeat(_ call: Call, after problem: Problem) -> Bool {
    // Storing an intent twice has no further effect. The next leader accepts it if it needs no locks, or they can be reclaimed.
    if problem.retry == .unknown, case .shard(let request) = call.operation, case .write(let write) = request.action {
      // `ParallelCommit` has to know whether a rejection concerns the only copy.
      guard write.part == nil else { return false }
      let reclaims = lane.settings.transactions.reclaimsLocks(at: lane.catalog.clusterVersion)
      return (reclaims || write.isReplicated || write.rows.isEmpty) && lane.now < call.deadline
    }
    return [.overloaded, .draining, .notReady].contains(problem.code) && !isLost(problem, call.operation)
      && (problem.code == .overloaded || !call.operation.isNodeLevel) && lane.now + Self.retryPause < call.deadline
  }

  private static func isEssential(_ operation: Operation) -> Bool {
    if case .changes = operation { return false }
    guard case .shard(let request) = operation else { return true }
    switch request.action {
    case .decide, .abort, .resolve, .forget, .forgetAll, .releaseTable, .reclaim, .forceAbort, .preventPrepare:
      return true
    default: return false
    }
  }

  private func isLost(_ problem: Problem, _ operation: Operation) -> Bool {
    // The system shard rejects a table that would join a lost shard.
    if case .createTable = operation { return problem.isUnrecoverable }
    return problem.code == .notReady && problem == .unrecoverable(replicaSet.shard(of: operation))
  }

  package func replied(to number: UInt64, _ reply: Reply) {
    guard let call = calls.removeValue(forKey: number) else { return }
    if let problem = reply.problem {
      return lane.tasks.soon { [self] in lane.tracer.within(call.span) { fail(call, with: problem, in: reply) } }
    }
    switch call.handler {
    case .reply(let done): lane.tasks.soon { [self] in lane.tracer.within(call.span) { done(reply) } }
    case .response(let done):
      // A whole reply is expensive to capture.
      lane.tasks.soon { [self, body = reply.body] in
        lane.tracer.within(call.span) { complete(call, number: number, body: body, then: done) }
      }
    }
  }

  /// Finishes a request to a shard that this node leads. If this client has sent it, the response is not encoded. It must
  /// not grant locks.
  func respond(to handle: RequestHandle, with response: ShardResponse) {
    if case .wrongShard = response { return router.finish(handle, .staleRoute) }
    switch response {
    // `intercept` has to see these.
    case .conflict, .tableDropped: return router.finish(handle, Reply(response))
    default: break
    }
    guard let number = router.finishCall(handle) else { return router.finish(handle, Reply(response)) }
    guard let call = calls.removeValue(forKey: number) else { return }
    switch call.handler {
    case .response(let done): lane.tasks.soon { done(.success(response)) }
    case .reply(let done): lane.tasks.soon { done(Reply(response)) }
    }
  }

  /// Drops all completions, which hold references to the components that are waiting.
  package func cancelAll() { (calls, timestampWaiters) = ([:], []) }

  // MARK: - Many keys

  /// Divides items that are sorted by key into slices that the local catalog places in one shard, and that fit one request. While
  /// clients are active, the slices are shorter than `countMax`, so that each request is a small step for its shard.
  package func partition<Item>(_ items: [Item], countMax: Int, key: (Item) -> [UInt8], bytes: (Item) -> Int) -> [[Item]]
  {
    let countMax = lane.budget.requestRows(of: countMax)
    var (slices, shard, size) = ([[Item]](), ShardID?.none, 0)
    // The table of the previous item, if it has only one shard.
    var wholeTable: TableID?
    for item in items {
      let key = key(item)
      let table = StateKey.table(of: key)
      var place = shard
      if table != wholeTable {
        place = self.shard(of: key)
        wholeTable = items.count > 1 && !lane.catalog.isSplit(table) ? table : nil
      }
      let more = bytes(item)
      if place != shard || slices[slices.count - 1].count == countMax || size + more > Self.requestBytes {
        slices.append([])
        (shard, size) = (place, 0)
      }
      slices[slices.count - 1].append(item)
      size += more
    }
    return slices
  }

  /// Leaves space in a command for one row of the maximum size.
  static let requestBytes = 512 << 10

  /// Returns the shard of a state key according to the local catalog, which may be out of date.
  func shard(of key: [UInt8]) -> ShardID {
    let table = StateKey.table(of: key)
    guard lane.catalog.isSplit(table) else { return lane.catalog.firstShard(of: table) }
    return lane.catalog.shard(of: table, .at(Array(key.dropFirst(StateKey.rowPrefixBytes))))
  }

  /// Returns the timestamp of the last command of a key's shard that this lane has applied, or zero.
  package func latestTimestamp(inShardOf key: [UInt8]) -> Timestamp {
    replicaSet.replica(shard(of: key))?.latestVersion ?? .zero
  }

  /// See `LocalSession.route`.
  func route(to table: TableID, at key: [UInt8]?) -> ShardRoute {
    guard key != nil || !lane.catalog.isSplit(table) else { return .dependsOnKey }
    let me = lane.settings.me.node
    let target = key.map(shard(of:)) ?? lane.catalog.firstShard(of: table)
    guard let leader = router.liveLeader(of: target), leader != me else { return .here }
    return leader.host == me.host ? .lane(leader.lane) : .node(leader.host, shard: target)
  }

  /// Sends a request for `items`, and further ones for the items that a shard has left over. `take` handles a response
  /// and returns the number of items that it covers, or nil if the response is not the expected one.
  func sendAll<Item>(
    _ items: [Item], until deadline: Instant, request: @escaping ([Item]) -> ShardRequest,
    take: @escaping (ShardResponse, [Item]) -> Int?, then done: @escaping Completion
  ) {
    let first = request(items)
    send(first, until: deadline) { [self] result in
      guard case .success(let response) = result, let count = take(response, items) else {
        return done(problem(result, for: first))
      }
      guard count < items.count else { return done(nil) }
      sendAll(Array(items[count...]), until: deadline, request: request, take: take, then: done)
    }
  }

  /// Runs `body` for each item, at most `width` at a time. After a failure no further item is started, and `done` gets
  /// the first problem once the running ones have ended.
  package func forEach<Item>(
    _ items: [Item], width: Int = fanOut, _ body: @escaping (Item, @escaping Completion) -> Void,
    then done: @escaping Completion
  ) {
    guard !items.isEmpty else { return done(nil) }
    guard items.count > 1 else { return body(items[0], done) }
    let run = Fanout(items, body, done)
    for _ in 0..<min(width, items.count) { run.startNext() }
  }

  private final class Fanout<Item> {
    private var waiting: ArraySlice<Item>
    private var running = 0
    private var failure: Problem?
    private let body: (Item, @escaping Completion) -> Void
    private let done: Completion

    init(_ items: [Item], _ body: @escaping (Item, @escaping Completion) -> Void, _ done: @escaping Completion) {
      (waiting, self.body, self.done) = (items[...], body, done)
    }

    func startNext() {
      guard failure == nil, let item = waiting.popFirst() else { return }
      running += 1
      body(item) { [self] problem in
        running -= 1
        failure = failure ?? problem
        if running == 0, failure != nil || waiting.isEmpty { done(failure) } else { startNext() }
      }
    }
  }

  // MARK: - The system shard

  /// Takes a timestamp of its own that is later than every commit acknowledged so far.
  package func takeTimestamp(until deadline: Instant, then done: @escaping (Result<Timestamp, Problem>) -> Void) {
    if timestampWaiters.isEmpty { lane.tasks.soon { self.requestTimestamps() } }
    guard let span = lane.tracer.current else { return timestampWaiters.append((deadline, done)) }
    let traced: (Result<Timestamp, Problem>) -> Void = { [lane, start = lane.now] result in
      lane.tracer.record(SpanName.timestampWait, under: span, from: start, to: lane.now)
      lane.tracer.within(span) { done(result) }
    }
    timestampWaiters.append((deadline, traced))
  }

  private func requestTimestamps() {
    let waiters = timestampWaiters
    timestampWaiters = []
    let deadline = waiters.reduce(lane.now + .seconds(1)) { min($0, $1.deadline) }
    // The oracle counts the request of another lane in the same way.
    timestamps.countOwnDemand(waiters.count - 1)
    call(.takeTimestamps(UInt32(waiters.count)), until: deadline) { [self] reply in
      for (offset, waiter) in waiters.enumerated() {
        if let first = reply.snapshot {
          waiter.done(.success(first + UInt64(offset)))
        } else if lane.now + Self.retryPause < waiter.deadline {
          lane.tasks.at(lane.now + Self.retryPause) { self.takeTimestamp(until: waiter.deadline, then: waiter.done) }
        } else {
          waiter.done(.failure(reply.problem ?? .noQuorum))
        }
      }
    }
  }

  /// Waits until the local catalog has every change that was acknowledged before the call.
  package func refreshCatalog(until deadline: Instant, then done: @escaping Completion) {
    call(.latestVersion, until: deadline) { [self] reply in
      guard let version = reply.snapshot else { return done(reply.problem ?? .noQuorum) }
      awaitCatalog(version, until: deadline, then: done)
    }
  }

  package static let firstCatalogPause = Nanoseconds.microseconds(250)
  private static let catalogPauseMax = Nanoseconds.milliseconds(5)

  package func awaitCatalog(
    _ version: Timestamp, pause: Nanoseconds = firstCatalogPause, until deadline: Instant,
    then done: @escaping Completion
  ) {
    guard lane.system.latestVersion < version else { return done(nil) }
    guard lane.now < deadline else { return done(.deadlinePassed(executed: false)) }
    lane.resume(at: lane.now + pause) {
      self.awaitCatalog(version, pause: min(pause + pause, Self.catalogPauseMax), until: deadline, then: done)
    }
  }

  /// Turns a read of the latest version into a read at a new timestamp. It then sees each transaction entirely or not
  /// at all, also across shards, and waits only for transactions that are already prepared.
  package func readAtNewTimestamp(_ handle: RequestHandle) {
    guard let request = router.detach(handle) else { return }
    takeTimestamp(until: request.deadline) { [self] result in
      switch result {
      case .failure(let problem): router.finish(handle, Reply(problem))
      case .success(let timestamp): router.route(handle, as: .snapshot(timestamp, request.operation), .addedSnapshot)
      }
    }
  }

  // MARK: - Errors

  /// Returns the error for a result that is not the success that `request` was sent for.
  package func problem(_ result: Result<ShardResponse, Problem>, for request: ShardRequest) -> Problem {
    switch result {
    case .failure(let problem): return problem
    case .success(.conflict(let conflict)): return Problem(conflict, lane.catalog)
    case .success(.fenced): return .standby(lane.catalog.link)
    case .success(.shardLost): return .unrecoverable(shard(of: request.key))
    case .success(.tableDropped):
      // The new tables of a schema change are dropped once it has lost its locks.
      if let rejection = lane.hooks.lockReclaimer.rejection(for: request.transaction) {
        return Problem(rejection, lane.catalog)
      }
      var problem = Problem(.tableNotFound, "The table was dropped.")
      problem.table = lane.catalog.table(request.table)?.name
      return problem
    case .success: return .unexpectedResponse
    }
  }
}

extension ShardResponse {
  /// Whether the response may grant locks, reports a missing one, or may be the consequence of one.
  @inline(__always) fileprivate var concernsLocks: Bool {
    switch self {
    case .rows, .tableDropped: true
    case .conflict(let conflict): conflict.reason == .lockLost
    default: false
    }
  }
}

extension Reply {
  /// The response to a lock request is followed by the term of its locks, if they can be reclaimed.
  init(_ response: ShardResponse, grantedIn term: LockTerm? = nil) {
    guard response != .wrongShard else {
      self = .staleRoute
      return
    }
    var writer = ByteWriter()
    response.encode(into: &writer)
    term?.encode(into: &writer)
    self.init(outcome: .result, body: writer.bytes)
  }
}
