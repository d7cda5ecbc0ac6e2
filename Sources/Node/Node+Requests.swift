import Journal
import Placement
import Primitives
import Raft
import Tables

// Requests: taken, routed, finished. A request is in the table exactly while somebody waits for it.

extension Node {
  func accept(_ request: Request) {
    statistics.requests += 1
    let deadline = min(request.deadline, now + settings.limits.deadlineMax)
    admit(
      PendingRequest(
        origin: .client(request.id), deadline: deadline, shard: shard(of: request.operation),
        operation: request.operation, stage: .waitingForLeader, isDirect: request.isDirect,
        responseBytesMax: request.responseBytesMax))
  }

  /// The shard that an operation is about, as far as this node knows the tables. Whatever it does not know is for the system's.
  func shard(of operation: Operation) -> ShardID {
    switch operation {
    case .transferLeadership(let shard, _), .steer(let shard, _): return replica(shard) == nil ? system.shard : shard
    default:
      let catalog = system.machine.catalog
      guard let table = catalog.table(of: operation) else { return system.shard }
      guard catalog.isSplit(table.id), let place = table.place(of: operation) else { return table.id.shard }
      return catalog.shard(of: table.id, place)
    }
  }

  /// Serves a request at once where that is possible, otherwise keeps it.
  func admit(_ request: PendingRequest) {
    if let problem = refusal(of: request) { return answer(request.origin, Reply(problem)) }
    if let replica = replica(request.shard) {
      if case .follower = request.operation, replica.isReadable { return admitFollowerRead(replica, request) }
      if replica.isLeader { countLoad(replica, request.operation) }
      if replica.isLeader, request.operation.isReadOfRows, replica.canRead(at: now), isHere(request),
        replica === system ? !isBeingDropped(replica, request) : !replica.machine.isClosed,
        !isOfUnsureMoment(replica, request), serveNow(replica, request)
      {
        return
      }
    }
    guard let handle = requests.insert(request) else {
      statistics.overloaded += 1
      return answer(request.origin, Reply(.overloaded))
    }
    wheel.add(handle, deadline: request.deadline)
    if request.operation.isAboutNodes { return startStatusRound(handle) }
    route(handle)
  }

  /// The table's name may be another one's by now, of which this node has not heard, or nobody's before this shard is gone. Until then the
  /// request waits.
  func isBeingDropped(_ replica: Replica, _ request: PendingRequest) -> Bool {
    guard replica !== system else {
      let catalog = system.machine.catalog
      guard !catalog.leaving.isEmpty, let name = request.operation.table else { return false }
      return catalog.table(named: name) == nil && catalog.isNameLeaving(Array(name.utf8))
    }
    return replica.machine.isClosed && request.operation.table != nil
  }

  /// Not about a table that this node has heard of since somebody sent it to the system's shard.
  func isHere(_ request: PendingRequest) -> Bool {
    request.shard != system.shard || shard(of: request.operation) == system.shard
  }

  private func refusal(of request: PendingRequest) -> Problem? {
    var leader: String? { (replica(request.shard) ?? system).leaderName }
    if let fault, !request.operation.isAboutNodes { return .failed(fault.text) }
    if isClosing, !request.operation.isAboutNodes { return .draining(leader: leader) }
    if request.deadline <= now { return .deadlinePassed(executed: false) }
    if system.isNobody, !request.operation.isAboutNodes, !servesOn(request) { return .removed }
    if isDraining, case .client = request.origin, !request.operation.isAboutNodes { return .draining(leader: leader) }
    return nil
  }

  /// A node that has left the system's shard may lead tables until others have them.
  private func servesOn(_ request: PendingRequest) -> Bool {
    request.origin == .timestamps || replica(request.shard)?.isLeader == true
  }

  /// Sends a request on its way: runs it here, forwards it, or lets it wait for a leader. Nothing of it was executed.
  func route(_ handle: RequestHandle) {
    guard var request = requests[handle] else { return }
    if request.shard == system.shard || replica(request.shard) == nil {
      // Its table may have become known since, or be gone.
      let shard = shard(of: request.operation)
      if shard != request.shard {
        requests.move(handle, to: shard)
        (request.shard, request.isPassedOn) = (shard, true)
      }
    }
    // The table's replica is about to be made.
    guard let replica = replica(request.shard) else { return requests.setStage(.waitingForLeader, of: handle) }
    if isBeingDropped(replica, request) { return requests.setStage(.waitingForLeader, of: handle) }
    if scatter(handle, request) { return }
    if case .follower = request.operation { return readHere(replica, handle) }
    if replica.isLeader {
      let isAboutLeader = if case .transferLeadership = request.operation { true } else { false }
      if replica.isVacant, isForfeit(replica) {
        return finish(
          handle,
          request.operation == .steer(replica.shard, .close) ? Reply(status: 204) : Reply(.forfeit(replica.shard)))
      }
      // Somebody who has the state is about to lead.
      if replica.hasLostState, !isAboutLeader { return requests.setStage(.waitingForLeader, of: handle) }
      return runAsLeader(replica, handle, request)
    }
    if case .peer(_, let id) = request.origin, !request.isPassedOn {
      _ = requests.remove(handle)
      return send(.forwardReply(id: id, .notLeader(replica.leader)), to: request.origin)
    }
    if system.isNobody, request.origin != .timestamps { return finish(handle, Reply(.removed)) }
    let detour = if case .timestamps = request.origin { wayToOracle } else { NodeID?.none }
    guard let leader = detour ?? replica.leader, leader != settings.me.node, isLinkOpen(leader) else {
      return requests.setStage(.waitingForLeader, of: handle)
    }
    if request.isDirect { return redirect(handle, request.operation, to: leader) }
    forward(handle, request, to: leader)
  }

  private func forward(_ handle: RequestHandle, _ request: PendingRequest, to leader: NodeID) {
    let bytes = request.operation.byteCount
    if bytes > settings.limits.smallForwardBytes, !request.origin.isOfNode,
      !routing.window(to: leader, bytesMax: settings.limits.forwardWindowBytes).acquire(handle, bytes: bytes, requests)
    {
      return requests.setStage(.waitingToForward, of: handle)
    }
    requests.setStage(.forwarded(leader), of: handle)
    statistics.forwarded += 1
    send(
      .forward(
        request.shard, id: handle.rawValue, remaining: request.deadline - now,
        responseBytesMax: UInt32(clamping: request.responseBytesMax), request.operation), to: leader)
  }

  /// Routes the large requests for which a forward window has credit again. Called at the end of a turn.
  func resumeForwards() {
    for window in routing.forwardWindows {
      while let handle = window.next(requests) { route(handle) }
    }
  }

  private func runAsLeader(_ replica: Replica, _ handle: RequestHandle, _ request: PendingRequest) {
    switch request.operation {
    case .transferLeadership(let shard, let target):
      guard shard == replica.shard else {
        let text = "There is no shard \(shard.rawValue): GET /v1/shards lists them."
        return finish(handle, Reply(Problem(.notFound, text)))
      }
      return transfer(replica, handle, to: target)
    case .steer(replica.shard, .place(let voters)) where replica !== system:
      place(replica, on: voters)
      return finish(handle, Reply(status: 202))
    case .changeMembers, .setNode, .removeNode, .job, .join: return planMembers(replica, handle, request)
    // What this leader does not know yet is not held.
    case .pinSnapshot where !request.isPrepared: return read(replica, handle)
    default: break
    }
    if request.operation.isWrite { return plan(replica, handle, request) }
    read(replica, handle)
  }

  /// Tries again what waits for the shard's leader, or for any. Called when one is known or its link opens.
  func routeWaiting(_ replica: Replica? = nil) {
    guard requests.count > 0 else { return }
    let handles = requests.handles {
      $0.stage == .waitingForLeader && (replica == nil || $0.shard == replica?.shard)
    }
    for handle in handles { route(handle) }
  }

  // MARK: - Ends

  /// Answers and forgets a request; nothing happens when it was answered already.
  func finish(_ handle: RequestHandle, _ reply: Reply) {
    if reply.isStaleRoute, awaitRoute(handle) { return }
    guard let request = requests.remove(handle) else { return }
    if request.isResent { return answer(request.origin, reply.afterResending) }
    answer(request.origin, reply)
  }

  func answer(_ origin: Origin, _ reply: Reply) {
    statistics.replies += 1
    answerBytes += reply.body.count
    switch origin {
    case .client(let id): effects.replies.append((id, reply))
    case .peer(_, let id): send(.forwardReply(id: id, .answered(reply.fitting)), to: origin)
    case .freshness(let shard, let asked): replica(shard).map { toldHowFresh($0, reply, asked: asked) }
    case .timestamps: toldTimestamps(reply)
    case .closing(let shard): shardClosed(shard, reply)
    case .job(let id, let term): jobAnswered(id, term, reply)
    case .part(let handle, let number): gathered(handle, number, reply)
    case .whole(let handle): partAnswered(handle, reply)
    }
  }

  private func send(_ message: PeerMessage, to origin: Origin) {
    guard case .peer(let node, _) = origin else { preconditionFailure("only peers get peer messages") }
    send(message, to: node)
  }

  func expireRequests() {
    for handle in wheel.expire(at: now) {
      guard let request = requests[handle] else { continue }
      guard request.deadline <= now else {
        wheel.add(handle, deadline: request.deadline)
        continue
      }
      // It is there, though nobody leads it yet.
      if case .waitingForTable(let table) = request.stage {
        finish(handle, created(table))
        continue
      }
      statistics.deadlinesMissed += 1
      // What this turn has taken in is proposed at its end all the same.
      let executed = request.stage == .batched || request.stage.mayHaveExecuted(write: request.operation.isWrite)
      finish(handle, Reply(expired(request, executed: executed && !isStaging(handle, at: replica(request.shard)))))
    }
  }

  private func expired(_ request: PendingRequest, executed: Bool) -> Problem {
    if request.stage == .waitingForLeader { return .noQuorum }
    return .deadlinePassed(executed: executed)
  }

  // MARK: - Forwarded here, and forwarded away

  func receivedForward(
    _ shard: ShardID, id: UInt64, remaining: Nanoseconds, responseBytesMax: Int, _ operation: Operation,
    from node: NodeID
  ) {
    let origin = Origin.peer(node, id: id)
    guard let replica = replica(shard), replica.isLeader || fault != nil || relays(operation, of: node) else {
      return send(.forwardReply(id: id, .notLeader(self.replica(shard)?.leader)), to: node)
    }
    if case .takeTimestamps(let count) = operation { jobs.census.count(UInt64(count) - 1, at: node) }
    // A read there waits to hear what is committed.
    if case .presentVersion = operation, replica !== system { stepRaft(replica, .commitUrgent) }
    let remaining = min(remaining, settings.limits.deadlineMax)
    var request = PendingRequest(
      origin: origin, deadline: now + remaining, shard: shard, operation: operation, stage: .waitingForLeader)
    (request.isPassedOn, request.responseBytesMax) = (!replica.isLeader, responseBytesMax)
    admit(request)
  }

  func receivedForwardReply(id: UInt64, _ outcome: ForwardOutcome, from node: NodeID) {
    let handle = RequestHandle(id)
    guard let request = requests[handle], case .forwarded(let target) = request.stage else { return }
    switch outcome {
    case .answered(let reply):
      // A read that was sent on may still be answered by whom it was sent to first.
      if target == node || !request.operation.isWrite { finish(handle, reply) }
    case .notLeader:
      guard target == node else { return }
      requests.setStage(.waitingForLeader, of: handle)
      if case .timestamps = request.origin, stamping.detour == node { stamping.detour = nil }
      // Asked again when this node learns of a leader; at once if it knows of another one already.
      if let leader = replica(request.shard)?.leader, leader != node { route(handle) }
    }
  }

  /// A write that was sent and not answered is sent again only with an idempotency key; a read is.
  func abandonForwards(to node: NodeID) {
    for handle in requests.handles(where: { $0.stage == .forwarded(node) }) {
      guard let request = requests[handle], !maybeResend(handle, request) else { continue }
      if request.operation.isWrite {
        finish(handle, Reply(.outcomeUnknown("The connection to \(node) broke after the request was sent to it.")))
      } else {
        requests.setStage(.waitingForLeader, of: handle)
        route(handle)
      }
    }
  }

  /// The shard has another leader: reads follow it, writes get a short time for the old one's answer. If nothing was heard of that one
  /// for as long as it takes to replace a leader, they do not wait for it: it is cut off, or stands still.
  func leaderChanged(_ replica: Replica, to leader: NodeID) {
    if replica === system { stamping.detour = nil }
    guard requests.count > 0 else { return }
    routeWaiting(replica)
    let handles = requests.handles { request in
      if request.shard == replica.shard, case .forwarded(let node) = request.stage { return node != leader }
      return false
    }
    for handle in handles {
      guard let request = requests[handle], case .forwarded(let old) = request.stage, !maybeResend(handle, request)
      else { continue }
      guard request.operation.isWrite else {
        route(handle)
        continue
      }
      guard isHeard(old) else {
        let why = "\(old) fell silent after the request was sent to it, and \(leader) leads now."
        finish(handle, Reply(.outcomeUnknown(why)))
        continue
      }
      let limit = now + settings.limits.forwardGrace
      requests.shorten(handle, to: limit)
      wheel.add(handle, deadline: limit)
    }
  }
}

extension Problem {
  static let overloaded = Problem(
    .overloaded, "Wait as long as retry-after says, then repeat, with fewer requests in flight.")
  static let noQuorum = Problem(
    .noQuorum,
    "No leader was found before the deadline. Check that a majority of the nodes runs and reaches each other.")
  static func failed(_ text: String) -> Problem {
    Problem(.notReady, "This node serves no more: \(text). Ask another node.")
  }
  static func draining(leader: String?) -> Problem {
    var problem = Problem(.draining, "This node is stopping. Ask another node.")
    problem.leader = leader
    return problem
  }
  static func restoring(leader: String?) -> Problem {
    var problem = Problem(
      .notReady, "This node's copy of the table was damaged and is being made anew. Ask another node.")
    problem.leader = leader
    return problem
  }
  package static func deadlinePassed(executed: Bool) -> Problem {
    executed
      ? Problem(
        .deadlineExceeded, "The deadline passed after the request was appended: read the row to find out.",
        retry: .unknown)
      : Problem(.deadlineExceeded, "Nothing was executed. Repeat with a longer fs-timeout-ms.")
  }
  static func outcomeUnknown(_ why: String) -> Problem {
    Problem(.outcomeUnknown, "\(why) Read the row to find out whether it was executed.")
  }
}

extension Reply {
  /// Other nodes take payloads of 20 MiB.
  private static let forwardedBytesMax = 18 << 20

  /// What is too long for another node would end its link.
  fileprivate var fitting: Reply {
    guard body.count > Self.forwardedBytesMax else { return self }
    return Reply(
      Problem(.tooLarge, "The answer has \(body.count) bytes, too many to be passed on: ask the leader itself."))
  }
}
