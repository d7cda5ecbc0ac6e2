import FSAPI
import FSEncoding
import FSJournal
import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

// To serve `/v1/cluster` and `/v1/nodes`, a node requests the status of its peers, waits briefly, and reports the
// replies that arrived.

/// One status request to all peers, and the client request that waits for the result.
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
  private let peerRelay: PeerRelay
  private let staleDisks: StaleDiskGuard
  private let router: RequestRouter
  private let scrubber: Scrubber
  private let placementAdvisor: PlacementAdvisor
  private let jobRunner: JobRunner
  private let quorumRecovery: QuorumRecovery
  private let linkRunner: LinkRunner
  private let laneRegistration: LaneRegistration
  private let settingsFollower: SettingsFollower

  private(set) var statusRounds: [StatusRound] = []
  private var statusSequence: UInt64 = 0
  private var memory = MemoryStatus()
  private var pendingWrite = Nanoseconds.zero
  private var driverProblems: [String] = []

  init(
    lane: Lane, replicaSet: ReplicaSet, spaceBudget: SpaceBudget, peerSet: PeerSet, peerRelay: PeerRelay,
    staleDisks: StaleDiskGuard, router: RequestRouter,
    scrubber: Scrubber, placementAdvisor: PlacementAdvisor, jobRunner: JobRunner, quorumRecovery: QuorumRecovery,
    linkRunner: LinkRunner, laneRegistration: LaneRegistration, settingsFollower: SettingsFollower
  ) {
    self.settingsFollower = settingsFollower
    self.linkRunner = linkRunner
    self.laneRegistration = laneRegistration
    self.lane = lane
    self.replicaSet = replicaSet
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.peerRelay = peerRelay
    self.staleDisks = staleDisks
    self.router = router
    self.scrubber = scrubber
    self.placementAdvisor = placementAdvisor
    self.jobRunner = jobRunner
    self.quorumRecovery = quorumRecovery
  }

  func noteMemory(_ status: MemoryStatus) { memory = status }
  func notePendingWrite(_ time: Nanoseconds) { pendingWrite = time }
  func noteDriverProblems(_ problems: [String]) { driverProblems = problems }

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
    statusPeer(node, repliedIn: index)
    finishStatusRounds()
  }

  private func statusPeer(_ node: NodeID, repliedIn index: Int) {
    statusRounds[index].waiting.removeAll { $0 == node }
  }

  func statusPeerLost(_ node: NodeID) {
    for index in statusRounds.indices { statusPeer(node, repliedIn: index) }
    finishStatusRounds()
  }

  func expireStatusRounds() { if !statusRounds.isEmpty { finishStatusRounds() } }

  private func finishStatusRounds() {
    let finished = statusRounds.filter { $0.waiting.isEmpty || $0.deadline <= lane.now }
    guard !finished.isEmpty else { return }
    statusRounds.removeAll { $0.waiting.isEmpty || $0.deadline <= lane.now }
    for round in finished {
      guard let request = router.requests[round.handle] else { continue }
      if case .recover(let lost, let generation) = request.operation {
        router.finish(round.handle, quorumRecovery.recover(without: lost, into: generation, heard: round.heard))
        continue
      }
      let view = ClusterView(
        lane: lane, replicaSet: replicaSet, directory: peerSet.nodeDirectory, placementAdvisor: placementAdvisor,
        heard: NodeStatus.merging(lanes: round.heard, in: lane.system.raft.configuration))
      let body = request.operation == .nodesStatus ? view.nodesJSON(labels: labels(of:)) : view.clusterJSON()
      router.finish(round.handle, Reply(outcome: .result, body: body))
    }
  }

  private func labels(of node: NodeID) -> NodeLabels? {
    node == lane.settings.me.node.host ? lane.settings.labels : peerSet.peer(node)?.labels
  }

  func ownStatus() -> NodeStatus {
    let health = health
    var status = NodeStatus(
      node: lane.settings.me.node, version: lane.settings.version, state: health.state, limits: currentProblems(health),
      replicas: replicaSet.replicas.filter { !$0.place.isElsewhere || !$0.isPlaceholder && $0.appliedIndex > .zero }
        .map(
          replicaSet.status),
      disk: diskStatus, scrub: scrubber.scrubStatus, memory: memory)
    (status.incarnation, status.replicated) = (lane.settings.me.incarnation, linkRunner.activity.position)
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

  var health: NodeHealth {
    let me = lane.settings.me.node
    var health = NodeHealth(node: me.host.description)
    health.failure = lane.fault?.text
    health.isDraining = lane.isDraining
    health.pendingWriteMilliseconds = UInt64(pendingWrite.wholeMilliseconds)
    health.shortage =
      switch spaceBudget.shortage {
      case .cap: .log
      case .disk: .disk
      case .pages: .diskLimit
      case nil: nil
      }
    // A cut link costs as much as the failure of one of its ends, so only one of them reports it.
    if me.isHost { health.relayedPeers = peerRelay.relayedNodes.filter { $0 < me }.map(\.description) }
    return health
  }

  /// Describes the problems that currently affect this node.
  private func currentProblems(_ health: NodeHealth) -> [String] {
    let host = lane.settings.me.node.host
    let observed = (driverProblems + [laneRegistration.problem, settingsFollower.problem].compactMap { $0 }).map {
      "\(host): \($0)"
    }
    return health.problems.map(\.summary) + observed + rejectedPeers + replicaSet.replicas.flatMap(replicaProblems)
  }

  /// A node that has been rejected cannot report that itself, because its peers ignore it.
  private var rejectedPeers: [String] {
    guard lane.settings.me.node.isHost, lane.fault == nil else { return [] }
    let (cloned, outdated) = staleDisks.rejections
    let clones = cloned.map { HealthProblem.clone(node: $0.description) }
    let oldCopies = outdated.map { HealthProblem.oldCopy(node: $0.description) }
    return (clones + oldCopies).map { "\($0.summary). \($0.remedy)" }
  }

  /// Describes the replica's problems: lagging followers, lost data, corruption and snapshot transfers.
  private func replicaProblems(_ replica: Replica) -> [String] {
    let shard = "shard \(replica.shard.rawValue)"
    var limits: [String] = []
    for follower in replica.raft.followers where replica.raft.configuration.isVoter(follower.member) {
      let behind = replica.raft.lastIndex.rawValue - min(replica.raft.lastIndex, follower.match).rawValue
      if follower.awaitsSnapshot {
        limits.append(
          "\(shard): \(follower.member.node) needs entries that are no longer in the log; "
            + sent(replica, to: follower))
      } else if behind > 10_000 {
        limits.append("\(shard): \(behind) log entries are retained for \(follower.member.node), which is lagging")
      }
    }
    if replicaSet.isUnrecoverable(replica) { limits.append(Problem.unrecoverable(replica.shard).detail) }
    if let limit = quorumRecovery.lostMerge(of: replica) { limits.append(limit) }
    if let lost = replica.corruption {
      limits.append("\(shard): \(lane.settings.me.node) is rebuilding its replica because \(lost.text)")
    }
    // A learner that is still receiving a snapshot does not reduce availability, so it is not a problem.
    if let incoming = replica.receiving.incoming,
      replica === lane.system && lane.settings.me.node.isHost || replica.members.isVoter(lane.settings.me)
    {
      limits.append("\(shard): receiving a snapshot from \(incoming.from): \(incoming.progress)")
    }
    return limits
  }

  private func sent(_ replica: Replica, to follower: RaftGroup.FollowerStatus) -> String {
    guard let outgoing = replica.sending.outgoing,
      let receiver = outgoing.receivers.first(where: { $0.node == follower.member.node })
    else { return "preparing a snapshot" }
    if !peerSet.isLinkOpen(receiver.node) { return "a snapshot is ready, but the node is unreachable" }
    if outgoing.round > 1 { return "sending a snapshot: \(receiver.sentBytes) bytes sent in round \(outgoing.round)" }
    let matched = receiver.matchedBytes > 0 ? ", and \(receiver.matchedBytes) already there" : ""
    return "sending a snapshot: \(receiver.sentBytes) of \(outgoing.tree.bytes) bytes sent\(matched)"
  }

  // MARK: - Jobs

  // `/v1/jobs` and `/v1/events`.

  func jobs(_ query: JobQuery, outcome: Reply.Outcome = .result) -> Reply {
    if case .one(let id) = query {
      do throws(Problem) { return Reply(outcome: outcome, body: json(try placementAdvisor.knownJob(id))) } catch {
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
      list.add("passed_over", nodes.filter { $0.state != .up }.map(passedOverJSON))
    }
    return Reply(outcome: outcome, body: list.finish())
  }

  private func passedOverJSON(_ node: NodeView) -> [UInt8] {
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
    json.add("nodes", job.members.map(\.node.host).sorted().map(\.description))
    if let table = job.detachedTable.flatMap(lane.catalog.table) { json.add("table", table.name) }
    json.add("reason", job.reason)
    let times = lane.catalog.times(ofJob: job.id)
    if let time = times?.startedAt { json.add("started_at", text(of: time)) }
    if let time = times?.finishedAt { json.add("finished_at", text(of: time)) }
    if !job.isOver { json.add("waits_for", obstacle(of: job)) }
    return json.finish()
  }

  private func text(of time: DateTime) -> String {
    var text: [UInt8] = []
    time.appendText(to: &text)
    return String(decoding: text, as: UTF8.self)
  }

  private func obstacle(of job: Job) -> String {
    if let shard = job.shards.first(where: { router.liveLeader(of: $0) == nil }) {
      return "a leader of shard \(shard.rawValue), which needs a majority of its replicas"
    }
    if let rejection = jobRunner.jobs.progress[job.id]?.obstacle {
      return "its last command to be accepted: \(rejection)"
    }
    switch job.kind {
    case .drain:
      let led = replicaSet.replicas.count { $0.leader?.host == job.members[0].node }
      return led > 0
        ? "the leadership of \(led) shards to move off the node"
        : "nothing: the node leads no shard until this job is cancelled"
    case .move:
      let learners = replicaSet.replica(job.shard)?.members.learners ?? []
      let views = placementAdvisor.nodeViews.filter { learners.contains(where: $0.has) }.map {
        "\($0.member) (\($0.state.text))"
      }
      return views.isEmpty
        ? "the voters to commit the change, each with an intact replica"
        : "\(views.joined(separator: ", ")) to catch up"
    case .leader: return "the shard's lock holders to finish, and then the leadership transfer"
    case .split, .detach:
      if job.state == .running, case .reading(let bytes)? = jobRunner.jobs.progress[job.id]?.tally, bytes > 0 {
        return "the shard to count the departing rows, while it keeps serving: \(bytes) bytes so far"
      }
      return job.state == .saving
        ? "checkpoints of the new shard, which is already serving" : "the shard to apply the \(job.kind)"
    case .merge: return "the rows to be copied through the log of shard \(job.shard.rawValue)"
    }
  }

  func checkInvariants() {
    precondition(zip(statusRounds, statusRounds.dropFirst()).allSatisfy { $0.id < $1.id }, "status rounds are in order")
    precondition(statusRounds.allSatisfy { !$0.waiting.isEmpty }, "a complete status round must have been removed")
  }
}
