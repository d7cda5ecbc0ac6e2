import FSEncoding
import FSJournal
import FSPlacement
import FSPrimitives
import FSRaft
import FSStore
import FSTables

// `/v1/cluster` and `/v1/nodes`: a node asks the others how they are, waits a short while, and says what it heard.

/// One question to all nodes, and the requests that wait for its end.
struct StatusRound {
  let id: UInt64
  let handle: RequestHandle
  let deadline: Instant
  var waiting: [NodeID]
  var heard: [NodeStatus]
}

/// Collects the status of all nodes, and renders the status of the cluster and its jobs.
///
/// Invariant: rounds are listed in the order of their ids, and each one still waits for a peer.
final class StatusCollector {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let scrubber: Scrubber
  private let placementAdvisor: PlacementAdvisor
  private let jobRunner: JobRunner
  private let quorumRecovery: QuorumRecovery

  private(set) var statusRounds: [StatusRound] = []
  private var statusSequence: UInt64 = 0
  private var memory = MemoryStatus()

  init(
    lane: Lane, replicaSet: ReplicaSet, spaceBudget: SpaceBudget, peerSet: PeerSet, router: RequestRouter,
    scrubber: Scrubber, placementAdvisor: PlacementAdvisor, jobRunner: JobRunner, quorumRecovery: QuorumRecovery
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.router = router
    self.scrubber = scrubber
    self.placementAdvisor = placementAdvisor
    self.jobRunner = jobRunner
    self.quorumRecovery = quorumRecovery
  }

  func noteMemory(_ status: MemoryStatus) { memory = status }

  func startStatusRound(_ handle: RequestHandle) {
    router.setStage(.waitingForStatus, of: handle)
    statusSequence += 1
    let open = peerSet.peers.filter(\.isOpen).map(\.node)
    statusRounds.append(
      StatusRound(
        id: statusSequence, handle: handle, deadline: lane.now + lane.settings.limits.statusWait, waiting: open,
        heard: [ownStatus()]))
    for node in open { peerSet.send(.statusRequest(id: statusSequence), to: node) }
    finishStatusRounds()
  }

  func receivedStatus(id: UInt64, _ status: NodeStatus, from node: NodeID) {
    guard status.node == node, let index = statusRounds.firstIndex(where: { $0.id == id }) else { return }
    guard statusRounds[index].waiting.contains(node) else { return }
    statusRounds[index].heard.append(status)
    statusPeer(node, answeredIn: index)
    finishStatusRounds()
  }

  private func statusPeer(_ node: NodeID, answeredIn index: Int) {
    statusRounds[index].waiting.removeAll { $0 == node }
  }

  func statusPeerLost(_ node: NodeID) {
    for index in statusRounds.indices { statusPeer(node, answeredIn: index) }
    finishStatusRounds()
  }

  func expireStatusRounds() { finishStatusRounds() }

  private func finishStatusRounds() {
    let finished = statusRounds.filter { $0.waiting.isEmpty || $0.deadline <= lane.now }
    guard !finished.isEmpty else { return }
    statusRounds.removeAll { $0.waiting.isEmpty || $0.deadline <= lane.now }
    for round in finished {
      guard let request = router.requests[round.handle] else { continue }
      if case .recover(let lost) = request.operation {
        router.finish(round.handle, quorumRecovery.recover(without: lost, heard: round.heard))
        continue
      }
      let view = ClusterView(
        lane: lane, replicaSet: replicaSet, directory: peerSet.nodeDirectory, placementAdvisor: placementAdvisor,
        heard: round.heard)
      let body = request.operation == .nodesStatus ? view.nodesJSON() : view.clusterJSON()
      router.finish(round.handle, Reply(status: 200, body: body))
    }
  }

  func ownStatus() -> NodeStatus {
    var status = NodeStatus(
      node: lane.settings.me.node, version: lane.settings.version, state: stateName, limits: limitsNow(),
      replicas: replicaSet.replicas.filter { !$0.place.isElsewhere || !$0.isVacant && $0.appliedIndex > .zero }.map(
        replicaStatus),
      disk: diskStatus, scrub: scrubber.scrubStatus, memory: memory)
    status.incarnation = lane.settings.me.incarnation
    return status
  }

  var diskStatus: DiskStatus {
    let pages = lane.store.statistics
    var disk = DiskStatus()
    disk.data = UInt64(pages.livePages * Store.pageBytes)
    disk.garbage = UInt64(pages.garbagePages * Store.pageBytes)
    disk.free = UInt64(max(0, pages.filePages - pages.livePages - pages.garbagePages) * Store.pageBytes)
    disk.log = lane.journal.fileBytes
    disk.limit = lane.settings.limits.diskBytesMax ?? 0
    return disk
  }

  private var stateName: String {
    if lane.fault != nil { return "failed" }
    return lane.isDraining ? "draining" : "up"
  }

  /// What limits this node now, in words.
  private func limitsNow() -> [String] {
    var limits: [String] = []
    if let fault = lane.fault { limits.append("\(lane.settings.me.node) serves no more: \(fault.text)") }
    switch spaceBudget.shortage {
    case .cap:
      limits.append(
        "\(lane.settings.me.node): the log is full (\(lane.journal.liveBytes) bytes); writes are refused (disk-full)")
    case .disk: limits.append("\(lane.settings.me.node): the disk has no room; writes are refused (disk-full)")
    case .pages: limits.append("\(lane.settings.me.node): the data fill disk-limit; writes are refused (disk-full)")
    case nil: break
    }
    return limits + replicaSet.replicas.flatMap(laggards)
  }

  /// Who is behind, and what is done about it.
  private func laggards(_ replica: Replica) -> [String] {
    let shard = "shard \(replica.shard.rawValue)"
    var limits: [String] = []
    for follower in replica.raft.followers where replica.raft.configuration.isVoter(follower.member) {
      let behind = replica.raft.lastIndex.rawValue - min(replica.raft.lastIndex, follower.match).rawValue
      if follower.awaitsSnapshot {
        limits.append(
          "\(shard): \(follower.member.node) lacks entries that the log no longer has; \(sent(replica, to: follower))")
      } else if behind > 10_000 {
        limits.append("\(shard): \(behind) log entries are kept for \(follower.member.node), which lacks them")
      }
    }
    if replicaSet.isForfeit(replica) { limits.append(Problem.forfeit(replica.shard).detail) }
    if let limit = quorumRecovery.lostMerge(of: replica) { limits.append(limit) }
    if let lost = replica.lost {
      limits.append("\(shard): \(lane.settings.me.node) gets a new copy of it, since \(lost.text)")
    }
    // A learner's copy is no loss to anybody.
    if let incoming = replica.receiving.incoming, replica === lane.system || replica.members.isVoter(lane.settings.me) {
      limits.append(
        "\(shard): a snapshot comes from \(incoming.from): \(incoming.bytes) of \(incoming.offer.bytes) bytes are here")
    }
    return limits
  }

  private func sent(_ replica: Replica, to follower: RaftGroup.FollowerStatus) -> String {
    guard let outgoing = replica.sending.outgoing,
      let receiver = outgoing.receivers.first(where: { $0.node == follower.member.node })
    else { return "a snapshot is made for it" }
    if !peerSet.isLinkOpen(receiver.node) { return "a snapshot waits for it to be reached" }
    return "\(receiver.sentBytes) of \(outgoing.tree.bytes) bytes of a snapshot are sent"
  }

  private func replicaStatus(_ replica: Replica) -> ReplicaStatus {
    let raft = replica.raft
    return ReplicaStatus(
      shard: replica.shard, role: raft.role.text, term: raft.term, leader: raft.leader?.node,
      commitIndex: raft.commitIndex, appliedIndex: replica.appliedIndex, lastIndex: raft.lastIndex,
      heldByAll: raft.heldByAll, stateHash: replica.stateHash, rows: replica.machine.totals.rows,
      logBytes: lane.journal.liveBytes, logBytesMax: lane.journal.capBytes,
      presentVersion: replica.hasLostState ? .zero : replica.presentVersion)
  }

  // MARK: - Jobs

  // Jobs as operators ask for them and see them: `/v1/jobs`, `/v1/events`.

  func jobs(_ query: JobQuery, status: UInt16 = 200) -> Reply {
    if case .one(let id) = query {
      do throws(Problem) { return Reply(status: status, body: json(try placementAdvisor.knownJob(id))) } catch {
        return Reply(error)
      }
    }
    var list = JSONObjectWriter()
    list.add(
      query == .ended ? "events" : "jobs",
      lane.catalog.jobs.filter { $0.isOver == (query == .ended) }.map(json))
    if query == .running {
      let nodes = placementAdvisor.nodeViews
      list.add("balanced", json: Array("\(placementAdvisor.isBalanced(nodes))".utf8))
      list.add("passed_over", nodes.filter { $0.state != .up }.map(standing))
    }
    return Reply(status: status, body: list.finish())
  }

  private func standing(_ node: NodeView) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("node", node.member.node.description)
    json.add("state", node.state.name)
    return json.finish()
  }

  private func json(_ job: Job) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("id", job.id)
    json.add("kind", job.kind.rawValue)
    json.add("state", job.state.rawValue)
    json.add("shards", job.shards.map { Array("\($0.rawValue)".utf8) })
    json.add("nodes", job.members.map(\.node.description))
    json.add("reason", job.reason)
    if !job.isOver { json.add("waits_for", obstacle(of: job)) }
    return json.finish()
  }

  private func obstacle(of job: Job) -> String {
    if let shard = job.shards.first(where: { router.liveLeader(of: $0) == nil }) {
      return "a leader of shard \(shard.rawValue), which needs a majority of its replicas"
    }
    if let rejection = jobRunner.jobs.progress[job.id]?.obstacle { return "its last order to be taken: \(rejection)" }
    switch job.kind {
    case .drain:
      let led = replicaSet.replicas.count { $0.leader == job.members[0].node }
      return led > 0
        ? "\(led) leaders to leave the node" : "nothing: the node leads no shard until this job is cancelled"
    case .move:
      let learners = replicaSet.replica(job.shard)?.members.learners ?? []
      let views = placementAdvisor.nodeViews.filter { learners.contains($0.member) }.map {
        "\($0.member) (\($0.state.text))"
      }
      return views.isEmpty
        ? "the voters to agree, all with a sound copy" : "\(views.joined(separator: ", ")) to get a copy"
    case .leader: return "the hand-over"
    case .split:
      return job.state == .saving ? "checkpoints to hold the new shard, which serves already" : "the shard to apply it"
    case .merge: return "the rows to go through the log of shard \(job.shard.rawValue)"
    }
  }

  func checkInvariants() {
    precondition(zip(statusRounds, statusRounds.dropFirst()).allSatisfy { $0.id < $1.id }, "status rounds are in order")
    precondition(statusRounds.allSatisfy { !$0.waiting.isEmpty }, "a complete status round has been answered")
  }
}

extension Job {
  /// For a line of the log.
  var subject: String {
    (shards.map { "shard \($0.rawValue)" } + members.map(\.node.description)).joined(separator: " ")
  }
}

extension NodeView.State {
  /// As the API has it.
  var name: String {
    switch self {
    case .up: "up"
    case .suspect: "suspect"
    case .degraded: "degraded"
    case .drained: "drained"
    case .down: "down"
    case .dead: "dead"
    }
  }

  var text: String {
    switch self {
    case .up: "up"
    case .suspect: "up, but was silent again and again"
    case .degraded: "short of room, slow or stopping"
    case .drained: "drained"
    case .down, .dead: "silent"
    }
  }
}
