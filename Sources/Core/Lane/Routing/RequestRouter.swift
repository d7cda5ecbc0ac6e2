import FSAPI
import FSPrimitives
import FSSchema
import FSTables

// Requests are accepted, routed and finished here. A request is in the table exactly while its reply is awaited.

/// Holds every pending request, sends it to its shard's leader, and delivers its reply. `Rerouter` and `RequestTerminator`
/// handle the requests that cannot complete in this way.
///
/// Invariants:
/// - A request is in the table exactly until it gets its one reply.
/// - Every request in the table has an entry in the deadline wheel.
/// - An empty table accounts for no bytes.
package final class RequestRouter {
  private let lane: Lane
  private let system: Replica
  private let replicaSet: ReplicaSet
  private let peerSet: PeerSet
  private let renderer: ReplyRenderer
  private let tracer: Tracer
  package let oracleRoute: OracleRoute

  package private(set) var requests: RequestTable
  private(set) var wheel: DeadlineWheel
  package private(set) var routing = Routing()
  /// The size of this turn's replies.
  private(set) var replyBytes = 0

  package init(lane: Lane, replicaSet: ReplicaSet, peerSet: PeerSet, renderer: ReplyRenderer) {
    self.lane = lane
    system = lane.system
    tracer = lane.tracer
    self.replicaSet = replicaSet
    self.peerSet = peerSet
    self.renderer = renderer
    oracleRoute = OracleRoute(lane: lane, peerSet: peerSet)
    // A node with a new data directory counts its boots from 1 again but may still receive replies to earlier requests,
    // so the incarnation is mixed in.
    requests = RequestTable(
      countMax: lane.settings.limits.requestsMax, bytesMax: lane.settings.limits.requestBytesMax,
      boot: lane.boot ^ lane.settings.me.incarnation.rawValue & 0xFFFF)
    wheel = DeadlineWheel(now: lane.now)
  }

  // MARK: - The state of a pending request

  package func setStage(_ stage: RequestStage, of handle: RequestHandle) {
    requests.setStage(stage, of: handle)
    if tracer.isActive { traceStage(of: handle) }
  }
  func setPrepared(_ handle: RequestHandle, _ isPrepared: Bool = true) { requests.setPrepared(handle, isPrepared) }
  func setResent(_ handle: RequestHandle) { requests.setResent(handle) }
  func setReplicaRead(_ state: ReplicaReadState, of handle: RequestHandle) {
    requests.setReplicaRead(state, of: handle)
  }
  func setPartial(_ partial: PartialRead, of handle: RequestHandle) { requests.setPartial(partial, of: handle) }
  func takePartial(of handle: RequestHandle) -> PartialRead? { requests.takePartial(of: handle) }

  /// Records the new stage of a traced request, and continues its trace on the nodes that the stage involves.
  @inline(never) private func traceStage(of handle: RequestHandle) {
    guard tracer.context(of: handle) != nil, let request = requests[handle],
      let message = tracer.entered(request.stage, handle, in: request.shard, at: lane.now)
    else { return }
    if case .forwarded(let leader) = request.stage { return peerSet.send(.trace(message), to: leader) }
    for member in replicaSet.replica(request.shard)?.raft.configuration.peers(of: lane.settings.me) ?? [] {
      peerSet.send(.trace(message), to: member.node)
    }
  }

  /// Restores the budget for reply bytes for the next turn.
  package func resetReplyBytes() { replyBytes = 0 }

  // MARK: - Routing

  package func accept(_ request: Request) {
    lane.statistics.requests += 1
    let deadline = min(request.deadline, lane.now + lane.settings.limits.deadlineMax)
    let pending = RoutedRequest(
      origin: .client(request.id), deadline: deadline, shard: replicaSet.shard(of: request.operation),
      operation: request.operation, stage: .waitingForLeader, isDirect: request.isDirect,
      responseBytesMax: request.responseBytesMax)
    if let trace = request.trace { tracer.begin(pending, trace, lane.catalog, at: lane.now) }
    admit(pending)
  }

  /// Admits a request, and traces it as a child of `parent` unless that is nil.
  package func admit(_ request: RoutedRequest, under parent: SpanContext?) {
    if let parent {
      tracer.begin(request, RequestTrace(parent: parent, receivedAt: lane.now), lane.catalog, at: lane.now)
    }
    admit(request)
  }

  /// Serves a request immediately if possible, and otherwise queues and routes it.
  package func admit(_ request: RoutedRequest) {
    lane.noteWork()
    if let problem = rejection(of: request) { return deliver(request.origin, Reply(problem)) }
    switch request.origin {
    case .client, .peer: lane.budget.noteRequest(request.operation)
    default: break
    }
    if case .client = request.origin, request.shard == system.shard || lane.catalog.hasFenceMarkers,
      lane.hooks.sqlTables.concernsSQL(request.operation)
    {
      return lane.hooks.sqlTables.admit(request)
    }
    if let replica = replicaSet.replica(request.shard), lane.hooks.serveAtOnce(replica, request) { return }
    guard let handle = enqueue(request) else { return }
    if request.operation.isNodeLevel { return lane.hooks.dispatch(system, handle, request) }
    route(handle, request)
  }

  /// Adds a request to the table and starts its deadline. If the table is full, rejects the request and returns nil.
  func enqueue(_ request: RoutedRequest) -> RequestHandle? {
    lane.noteWork()
    guard let handle = requests.insert(request) else {
      lane.statistics.overloaded += 1
      deliver(request.origin, Reply(.overloaded))
      return nil
    }
    // The wheel stands still while no request waits. Its elapsed buckets would now cause a turn with nothing to do.
    if requests.count == 1 { _ = wheel.expire(at: lane.now) }
    wheel.add(handle, deadline: request.deadline)
    if tracer.isActive { tracer.enqueued(request.origin, as: handle) }
    return handle
  }

  /// Returns whether the request's table is being dropped. The request must then wait: the name may already belong to a
  /// new table that this node does not know, and it must not be reported as missing before the shard is gone.
  func isBeingDropped(_ replica: Replica, _ request: RoutedRequest) -> Bool {
    guard replica !== system else {
      let catalog = lane.catalog
      guard !catalog.dropping.isEmpty || !catalog.retained.isEmpty, let name = request.operation.table else {
        return false
      }
      return catalog.table(named: name) == nil && catalog.isDroppingTable(Array(name.utf8))
    }
    return replica.machine.isClosed && request.operation.namesTables
  }

  /// Returns false if the request was routed to the system shard but its table has since become known.
  func isHere(_ request: RoutedRequest) -> Bool {
    request.shard != system.shard || replicaSet.shard(of: request.operation) == system.shard
  }

  private func rejection(of request: RoutedRequest) -> Problem? {
    var leader: String? { (replicaSet.replica(request.shard) ?? system).leaderName }
    if let fault = lane.fault, !request.operation.isNodeLevel { return .failed(fault.text) }
    if lane.isClosing, !request.operation.isNodeLevel { return .draining(leader: leader) }
    if request.deadline <= lane.now { return .deadlinePassed(executed: false) }
    if system.isRemovedWithoutLeader, !request.operation.isNodeLevel, !isServedAfterRemoval(request) {
      return .removed
    }
    if lane.isDraining, case .client = request.origin, !request.operation.isServedWhileStopping {
      return .draining(leader: leader)
    }
    guard lane.catalog.wasLinked else { return nil }
    if lane.isPrimaryWithoutLease, request.origin.speaksForClient, request.operation.unscoped.needsLease {
      return .standby(lane.catalog.link)
    }
    if case .client = request.origin, let problem = lane.catalog.linkRejection(of: request.operation.unscoped) {
      return problem
    }
    return lane.catalog.arrivalRejection(of: request.operation)
  }

  /// Returns whether a node that has left the system shard still serves the request. It may lead user shards until they
  /// have moved.
  private func isServedAfterRemoval(_ request: RoutedRequest) -> Bool {
    request.origin.isTimestampRequest || replicaSet.replica(request.shard)?.isLeader == true
  }

  /// Runs a request locally, forwards it, or makes it wait for a leader. The request must not have been executed.
  package func route(_ handle: RequestHandle) {
    lane.noteWork()
    if let request = requests[handle] { route(handle, request) }
  }

  /// Like `route`, for a caller that has the table's entry at hand. Copying it from the table is expensive.
  private func route(_ handle: RequestHandle, _ request: RoutedRequest) {
    if request.operation.isCoordinated { return lane.hooks.dispatch(system, handle, request) }
    if request.shard == system.shard || replicaSet.replica(request.shard)?.machine.isClosed ?? true {
      // The table may have been created or dropped since the request was last routed.
      let shard = replicaSet.shard(of: request.operation)
      if shard != request.shard {
        requests.move(handle, to: shard)
        var moved = request
        (moved.shard, moved.mayForward) = (shard, true)
        return routeToItsShard(handle, moved)
      }
    }
    routeToItsShard(handle, request)
  }

  private func routeToItsShard(_ handle: RequestHandle, _ request: RoutedRequest) {
    // The table may have arrived since the request was admitted.
    if lane.catalog.wasLinked, let problem = lane.catalog.arrivalRejection(of: request.operation) {
      return finish(handle, Reply(problem))
    }
    // The table's replica is about to be created.
    guard let replica = replicaSet.replica(request.shard) else {
      return setStage(.waitingForLeader, of: handle)
    }
    if isBeingDropped(replica, request) { return setStage(.waitingForLeader, of: handle) }
    if !request.operation.isRowWrite, scatter(handle, request) { return }
    if case .follower = request.operation { return lane.hooks.dispatch(replica, handle, request) }
    if replica.isLeader {
      let isAboutLeader = if case .transferLeadership = request.operation { true } else { false }
      if replica.isPlaceholder, replicaSet.isUnrecoverable(replica) {
        switch request.operation {
        case .shardAdmin(_, .close), .shardAdmin(_, .sharedTable(.close)): return finish(handle, Reply(outcome: .done))
        default: return finish(handle, Reply(.unrecoverable(replica.shard)))
        }
      }
      // Leadership is about to move to a replica that has the state.
      if replica.lacksState, !isAboutLeader { return setStage(.waitingForLeader, of: handle) }
      return lane.hooks.dispatch(replica, handle, request)
    }
    if case .peer(_, let id) = request.origin, !request.mayForward {
      _ = requests.remove(handle)
      tracer.removed(handle, nil, at: lane.now)
      return send(.forwardReply(id: id, .notLeader(replica.leader)), to: request.origin)
    }
    if system.isRemovedWithoutLeader, !request.origin.isTimestampRequest { return finish(handle, Reply(.removed)) }
    let relay = if case .timestamps = request.origin { oracleRoute.relay } else { NodeID?.none }
    guard let leader = relay ?? replica.leader, leader != lane.settings.me.node, peerSet.isLinkOpen(leader) else {
      return setStage(.waitingForLeader, of: handle)
    }
    if request.isDirect, leader.host != lane.settings.me.node.host {
      return redirect(handle, to: leader.host)
    }
    if lane.hooks.readFromReplica(replica, handle, request) { return }
    forward(handle, request, to: leader)
  }

  /// Another lane of this node gets slightly less time, so that its definite reply replaces an unknown outcome.
  private func remainingTime(of request: RoutedRequest, at target: NodeID) -> Nanoseconds {
    let left = (request.deadline - lane.now).rawValue
    return Nanoseconds(target.host == lane.settings.me.node.host ? left - min(left / 4, 100_000_000) : left)
  }

  /// Hands a request to a flow on this node, so that nothing that happens to its shard reroutes it. Returns nil if the
  /// request has finished.
  package func detach(_ handle: RequestHandle) -> RoutedRequest? {
    requests.move(handle, to: system.shard)
    setStage(.coordinating(mayTakeEffect: false), of: handle)
    return requests[handle]
  }

  /// Routes a detached request again, as another form of its operation.
  package func route(_ handle: RequestHandle, as operation: Operation, _ rewrite: RoutedRequest.Rewrites) {
    requests.setOperation(operation, of: handle, rewrite)
    route(handle)
  }

  func forward(_ handle: RequestHandle, _ request: RoutedRequest, to leader: NodeID) {
    let bytes = requests.byteCount(of: handle) ?? request.operation.byteCount
    if bytes > lane.settings.limits.smallForwardBytes, !request.origin.isInternal,
      !routing.window(to: leader, bytesMax: lane.settings.limits.forwardWindowBytes).acquire(
        handle, bytes: bytes, requests, now: lane.now)
    {
      return setStage(.waitingToForward, of: handle)
    }
    setStage(.forwarded(leader), of: handle)
    lane.statistics.forwarded += 1
    peerSet.send(
      .forward(
        request.shard, id: handle.rawValue, remaining: remainingTime(of: request, at: leader),
        responseBytesMax: UInt32(clamping: request.responseBytesMax),
        request.readsStorage ? request.storageOperation(at: lane.catalog.clusterVersion) : request.operation),
      to: leader)
  }

  /// Routes the large requests for which a forward window has credit again. Called at the end of a turn.
  package func resumeForwards() {
    for window in routing.forwardWindows {
      while let handle = window.next(requests, now: lane.now) { route(handle) }
    }
  }

  /// Retries the requests that wait for the replica's leader, or for any leader if `replica` is nil. Called when a
  /// leader becomes known or a link opens.
  package func routeWaiting(_ replica: Replica? = nil) {
    guard requests.count > 0 else { return }
    let handles = requests.handles {
      $0.stage == .waitingForLeader && (replica == nil || $0.shard == replica?.shard)
    }
    for handle in handles { route(handle) }
  }

  // MARK: - Finishing requests

  /// Replies to a request and removes it. Does nothing if the request has already finished. Unless the reply `isFinal`, a
  /// table that was not found is looked for in SQL.
  package func finish(_ handle: RequestHandle, _ reply: Reply, isFinal: Bool = false) {
    if reply.outcome == .failed, !isFinal, lane.hooks.sqlTables.takeOver(handle, after: reply) { return }
    if reply.isStaleRoute, awaitRoute(handle) { return }
    guard let request = requests.remove(handle) else { return }
    if tracer.isActive { tracer.removed(handle, reply.problem?.code, at: lane.now) }
    if lane.lacksLease, reply.problem == nil, !reply.isStaleRoute, request.origin.speaksForClient,
      let problem = lane.problem(acknowledging: request.operation)
    {
      return deliver(request.origin, Reply(problem))
    }
    if request.isResent { return deliver(request.origin, reply.afterResending) }
    deliver(request.origin, reply)
  }

  /// Removes an untraced call of `ShardClient`, whose result the caller delivers without a `Reply`. Returns the call's number, or
  /// nil and does nothing for any other request.
  func finishCall(_ handle: RequestHandle) -> UInt64? {
    guard !tracer.isActive, case .call(let number, _)? = requests.origin(of: handle) else { return nil }
    _ = requests.remove(handle)
    lane.statistics.replies += 1
    return number
  }

  package func deliver(_ origin: Origin, _ reply: Reply) {
    lane.statistics.replies += 1
    if tracer.isActive { tracer.delivered(origin, reply.problem?.code, at: lane.now) }
    replyBytes += reply.body.count
    switch origin {
    case .client(let id): lane.effects.replies.append((id, reply))
    case .peer(_, let id): send(.forwardReply(id: id, .replied(reply.limitedForForwarding)), to: origin)
    case .part(let handle, let number): gathered(handle, number, reply)
    case .freshness, .timestamps, .closing, .job, .sharing, .whole, .call: lane.hooks.internalReply(origin, reply)
    }
  }

  private func send(_ message: PeerMessage, to origin: Origin) {
    guard case .peer(let node, _) = origin else { preconditionFailure("only peers get peer messages") }
    peerSet.send(message, to: node)
  }

  /// When a request may expire next. The wheel keeps the handles of finished requests, which need no wake-up.
  package var nextDeadline: Instant { requests.count == 0 ? .never : wheel.nextDeadline }

  /// Returns the requests whose deadline may have passed. The caller finishes each, or calls `watchDeadline`.
  @inline(__always) func takeDue() -> [RequestHandle] { wheel.expire(at: lane.now) }

  func watchDeadline(_ deadline: Instant, of handle: RequestHandle) { wheel.add(handle, deadline: deadline) }

  package func shortenDeadline(of handle: RequestHandle, to limit: Instant) {
    requests.shorten(handle, to: limit)
    watchDeadline(limit, of: handle)
  }

  package func receivedForwardReply(id: UInt64, _ outcome: ForwardOutcome, from node: NodeID) {
    let handle = RequestHandle(id)
    guard case .forwarded(let target)? = requests.stage(of: handle) else { return }
    switch outcome {
    case .replied(var reply):
      let isFromThisNode = node.host == lane.settings.me.node.host
      reply.servingLane = isFromThisNode && requests[handle]?.isDirect == true ? node.lane : nil
      // A rerouted read may also accept the reply of its earlier target.
      if target == node || requests[handle]?.operation.isWrite == false { finish(handle, reply) }
    case .notLeader:
      guard target == node, let request = requests[handle] else { return }
      setStage(.waitingForLeader, of: handle)
      if case .timestamps = request.origin { oracleRoute.refused(by: node) }
      // The shard may have been dropped or merged since the request was sent.
      guard let replica = replicaSet.replica(request.shard) else { return route(handle) }
      // Retry now if another leader is known, and otherwise when one becomes known.
      if let leader = replica.leader, leader != node { route(handle) }
    }
  }

  // MARK: - Stale routes

  private static let routeInterval = Nanoseconds.milliseconds(50)

  package func awaitRoutes() { routing.dueAt = lane.now }

  /// Retries the requests that wait for a route or a leader. Called at the end of a turn.
  package func retryRouting() {
    routing.dueAt = .never
    guard requests.count > 0 else { return }
    for handle in requests.handles(where: { $0.stage == .waitingForRoute || $0.stage == .waitingForLeader }) {
      guard let request = requests[handle], request.stage == .waitingForRoute || request.stage == .waitingForLeader
      else { continue }
      if request.stage == .waitingForRoute { requests.move(handle, to: replicaSet.shard(of: request.operation)) }
      route(handle)
    }
  }

  /// Schedules a retry after a stale route. Returns false for a forwarded request, which its sender must reroute.
  private func awaitRoute(_ handle: RequestHandle) -> Bool {
    guard let request = requests[handle] else { return true }
    if case .peer = request.origin { return false }
    lane.statistics.staleRoutes += 1
    setStage(.waitingForRoute, of: handle)
    routing.dueAt = min(
      routing.dueAt, replicaSet.shard(of: request.operation) == request.shard ? lane.now + Self.routeInterval : lane.now
    )
    return true
  }

  // MARK: Scatter-gather reads

  /// Starts a lookup that spans several shards or tables. Returns false for any other request.
  private func scatter(_ handle: RequestHandle, _ request: RoutedRequest) -> Bool {
    if case .peer = request.origin, request.operation.lookups == nil { return false }
    guard let lookup = DividedLookup(request.operation, lane.catalog) else { return false }
    // Unless the read names a timestamp or accepts stale rows, all parts need the same one.
    if request.operation.supportsSnapshots, lane.settings.historyRetention > .zero {
      lane.hooks.readAtNewTimestamp(handle)
      return true
    }
    gather(handle, request, lookup) { lookup.parts[$0] }
    return true
  }

  func gather(
    _ handle: RequestHandle, _ request: RoutedRequest, _ lookup: DividedLookup?, _ operation: (Int) -> Operation
  ) {
    let count = lookup?.parts.count ?? 1
    routing.gatherings[handle] = Gathering(lookup, at: lane.now)
    setStage(.gathering(count), of: handle)
    // The parts share the response limit, unless it already allows the largest possible response.
    let bytesMax = request.responseBytesMax
    let partBytesMax = bytesMax < TableLimits.pageBytesMax ? bytesMax / count : bytesMax
    for number in 0..<count where requests[handle] != nil {
      let part = operation(number)
      admit(
        RoutedRequest(
          origin: .part(of: handle, number), deadline: request.deadline, shard: replicaSet.shard(of: part),
          operation: part, stage: .waitingForLeader, rewrites: request.readsStorage ? .removedStorageScope : [],
          responseBytesMax: partBytesMax), under: tracer.context(of: handle))
    }
  }

  /// Collects the reply to one part. Every part ends by the parent's deadline, so no gathering is leaked.
  private func gathered(_ handle: RequestHandle, _ number: Int, _ part: Reply) {
    guard let gathering = routing.gatherings.removeValue(forKey: handle), let request = requests[handle],
      case .gathering(let left) = request.stage
    else { return }
    if gathering.lookup != nil, part.responseBytesNeeded != nil {
      return finish(handle, .lookupTooLarge(for: request.responseBytesMax))
    }
    var reply = part
    if let age = part.staleness {
      gathering.freshAt = min(gathering.freshAt, Instant(nanoseconds: lane.now.nanoseconds - age.rawValue))
    }
    if case .follower = request.operation, part.problem?.retry ?? .never == .never {
      reply.staleness = lane.now - gathering.freshAt
    }
    guard let lookup = gathering.lookup, part.problem == nil else { return finish(handle, reply) }
    gathering.bodies[number] = part.body
    gathering.bytes += part.body.count
    if gathering.bytes > TableLimits.pageBytesMax, let rejection = ReadOutcome.tooLarge.rejection(table: nil) {
      return finish(handle, Reply(Problem(rejection, of: request.operation)))
    }
    guard left == 1 else {
      routing.gatherings[handle] = gathering
      return setStage(.gathering(left - 1), of: handle)
    }
    guard let body = lookup.combine(gathering.bodies) else {
      return finish(handle, Reply(Problem(.internalError, "A shard's rows could not be read.")))
    }
    // The parts of a follower read each have their own timestamp.
    reply.snapshot = if case .snapshot(let timestamp, _) = request.operation { timestamp } else { nil }
    reply.body = body
    finish(handle, reply)
  }

  // MARK: - Changes of leader and detours to the oracle

  /// Sends the pending timestamp requests again through the next peer.
  func tryNextDetour() {
    oracleRoute.takeNextDetour()
    for handle in requests.handles(where: { if case .timestamps = $0.origin { true } else { false } }) { route(handle) }
  }

  /// Finishes the requests that created a table in the shard, which is writable now that it has a leader.
  package func tableGotLeader(_ replica: Replica) {
    guard requests.count > 0, replica !== system else { return }
    for handle in requests.handles(where: { if case .waitingForTable = $0.stage { true } else { false } }) {
      guard case .waitingForTable(let table)? = requests[handle]?.stage,
        lane.catalog.firstShard(of: table) == replica.shard
      else { continue }
      finish(handle, renderer.created(table))
    }
  }

  package func liveLeader(of shard: ShardID) -> NodeID? {
    replicaSet.replica(shard)?.leader.flatMap { $0 == lane.settings.me.node || peerSet.isHeard($0) ? $0 : nil }
  }

  /// Reroutes the waiting requests of a removed replica that knows no leader. For the system shard this affects the
  /// requests of all tables.
  package func leaderUnknownAfterRemoval(_ replica: Replica) {
    routeWaiting(replica === system ? nil : replica)
  }

  /// Redirects a client that does its own routing and has contacted the wrong node.
  @inline(never) private func redirect(_ handle: RequestHandle, to leader: NodeID) {
    guard let request = requests[handle] else { return }
    let hasRows = lane.catalog.table(of: request.operation)?.id.isSystem == false
    redirect(handle, with: .redirection(of: request.operation, to: leader, shard: hasRows ? request.shard : nil))
  }

  /// Completes a redirection with the shard's range and the epoch of the shard list, and sends it.
  func redirect(_ handle: RequestHandle, with redirection: Problem) {
    lane.statistics.redirected += 1
    let shard = redirection.redirection?.shard
    var problem = redirection
    problem.redirection = Redirection(
      shard: shard, span: shard.flatMap { lane.catalog.shard($0)?.span }, epoch: system.latestVersion.rawValue)
    finish(handle, Reply(problem))
  }

  package func checkInvariants() {
    tracer.checkInvariants(requests)
    precondition(requests.count <= wheel.count, "every waiting request has a deadline")
    precondition(
      requests.count > 0 || requests.bytes == 0 && requests.partialBytes == 0, "an empty table holds no bytes")
  }
}

extension Problem {
  package static let removed = Problem(
    .notReady, "This node was removed from the cluster. Stop it, and try another node.", retry: .elsewhere)
}
