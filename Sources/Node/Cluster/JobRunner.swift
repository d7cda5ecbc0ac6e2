import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

// Jobs, at the leader of the system's shard: it has the scheduler begin them, and brings each to its end by orders to the shards' leaders.
//
//     move    place, again and again ─► the shard reports those voters
//     split   the new shard has a leader ─► split ─► the parent's span says whether it was done ─► checkpoints hold the new one
//     merge   freeze the right one ─► piece, absorb, piece, absorb … ─► the left one's span has grown
//
// All that has to last stands in the catalog and in the shards. A new leader begins each job at its first step, and orders that were carried out
// already do nothing.

struct JobWork {
  /// Splits and merges that the scheduler has under way: each takes room that nobody has set aside.
  static let reshapesMax = 4
  static let retryInterval = Nanoseconds.milliseconds(200)
  static let scheduleInterval = Nanoseconds.milliseconds(500)
  /// Without news: cool-downs end by themselves.
  static let idleInterval = Nanoseconds.seconds(5)
  /// When that has brought nothing either, and there are many shards: a look at one takes some microseconds.
  static let idleIntervalPerShard = Nanoseconds.milliseconds(12)
  /// How long an answer about balance is given again, so that asking often takes little of the leader's time.
  static let verdictPerShard = Nanoseconds.milliseconds(1)

  var dueAt = Instant.zero
  /// When nodes that have left are looked for again.
  var leaversAt = Instant.zero
  /// Of jobs under way. Only looked up.
  var progress: [UInt64: JobProgress] = [:]
  /// Something was reported since the scheduler last looked; when that was, and what it saw of the nodes.
  var hasNews = true
  var scheduledAt = Instant.zero
  /// Until it looks again without news.
  var idlePause = idleInterval
  var nodes: [NodeView] = []
  /// Its last decisions are in the catalog when this is applied.
  var decidedThrough = LogIndex.zero
}

struct JobProgress {
  enum Step: Equatable {
    case first
    /// Of a merge whose right shard is frozen.
    case read(from: [UInt8])
    case absorb([UInt8], next: [UInt8]?)
    case end(Job.State, why: String?)
  }

  let begunAt: Instant
  var step = Step.first
  /// `.never` while an order is under way.
  var dueAt = Instant.zero
  /// What its last order was refused with.
  var obstacle: String?
}

/// Runs the scheduler and drives move, split, merge and drain jobs to their end, on the system shard's leader.
///
/// Invariants:
/// - Everything durable about a job is in the catalog and the shards, so a new leader can start every job again.
/// - The scheduler's idle pause is never shorter than `JobWork.idleInterval`.
final class JobRunner {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let raftDriver: RaftDriver
  private let leadership: LeadershipTransfer
  private let timestamps: TimestampClient
  private let proposer: Proposer
  private let placementAdvisor: PlacementAdvisor

  private(set) var jobs = JobWork()

  init(
    lane: Lane, replicaSet: ReplicaSet, spaceBudget: SpaceBudget, peerSet: PeerSet, router: RequestRouter,
    raftDriver: RaftDriver, leadership: LeadershipTransfer, timestamps: TimestampClient, proposer: Proposer,
    placementAdvisor: PlacementAdvisor
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.router = router
    self.raftDriver = raftDriver
    self.leadership = leadership
    self.timestamps = timestamps
    self.proposer = proposer
    self.placementAdvisor = placementAdvisor
  }

  /// At the end of a turn.
  func runJobs() {
    jobs.dueAt = lane.now + JobWork.scheduleInterval
    keepLeaversInformed()
    guard let committed = lane.system.raft.committedInTerm, lane.system.appliedIndex >= committed,
      !lane.system.hasLostState,
      !lane.system.raft.isTransferring,
      spaceBudget.hasRoomForOwnWork(of: lane.system)
    else { return jobs.dueAt = lane.now + .milliseconds(20) }
    let (running, nodes) = (lane.catalog.jobs.filter { !$0.isOver }, placementAdvisor.nodeViews)
    placementAdvisor.observe(nodes)
    for job in running {
      if jobs.progress[job.id] == nil { jobs.progress[job.id] = JobProgress(begunAt: lane.now) }
      advance(job, nodes)
      jobs.dueAt = min(jobs.dueAt, jobs.progress[job.id]?.dueAt ?? .never)
    }
    let pause = nodes != jobs.nodes ? .zero : jobs.hasNews ? JobWork.scheduleInterval : jobs.idlePause
    if lane.now >= jobs.scheduledAt + pause, lane.system.appliedIndex >= jobs.decidedThrough {
      schedule(nodes, beside: running)
    }
    followWrites(nodes)
  }

  private func followWrites(_ nodes: [NodeView]) {
    let rules = lane.settings.placement
    guard let successor = timestamps.successor(among: nodes),
      rules.balances, lane.system.raft.configuration.isSettled
    else { return }
    leadership.offerLeadership(lane.system, because: .mostWrites, among: [successor.member])
  }

  /// Starts afresh, because this node has become the leader of the system shard.
  func restart() { jobs = JobWork() }

  /// Makes the jobs run at the end of this turn.
  func runSoon() { jobs.dueAt = lane.now }

  /// Notes that a shard's leader has reported something that the scheduler has not seen.
  func noteNews() { jobs.hasNews = true }

  /// A job has begun, or has another state.
  func jobChanged(_ id: UInt64) {
    guard let job = lane.catalog.job(id) else { return }
    jobs.dueAt = lane.now
    lane.effects.notices.append(.job(id, "\(job.kind) \(job.state): \(job.subject), as \(job.reason)"))
    // Other nodes route by it, or have a replica to make.
    if job.changesSpans { raftDriver.stepRaft(lane.system, .commitUrgent) }
    if job.state == .saving { jobs.progress[id] = nil }
    guard job.isOver else { return }
    (jobs.progress[id], jobs.hasNews) = (nil, true)
    // What had to be given up is not tried again soon.
    let pause = job.state == .cancelled ? Nanoseconds(10 * lane.settings.placement.coolDown.rawValue) : .zero
    for shard in job.shards { replicaSet.replica(shard)?.place.jobAt = lane.now + pause }
  }

  // MARK: Steps

  private func advance(_ job: Job, _ nodes: [NodeView]) {
    guard var progress = jobs.progress[job.id], progress.dueAt != .never else { return }
    if progress.step == .first || isDropped(job) && lane.now >= progress.dueAt, let end = outcome(of: job, nodes) {
      (progress.step, progress.dueAt) = (end, lane.now)
    }
    guard lane.now >= progress.dueAt else { return }
    let order = order(for: job, progress.step, nodes)
    progress.dueAt =
      order != nil
      ? .never
      : lane.now + (job.kind == .split && progress.step == .first ? .milliseconds(20) : JobWork.scheduleInterval)
    jobs.progress[job.id] = progress
    if let order {
      router.admit(
        PendingRequest(
          origin: .job(job.id, lane.system.raft.term), deadline: lane.now + .seconds(2),
          shard: replicaSet.shard(of: order),
          operation: order, stage: .waitingForLeader))
    } else if case .end(let state, let why) = progress.step {
      var ended = job
      (ended.state, ended.reason) = (state, job.reason + (why.map { "; given up: \($0)" } ?? ""))
      lane.commands.set(ended)
      proposer.batchOwn(lane.system)
    }
  }

  private func isDropped(_ job: Job) -> Bool {
    let catalog = lane.catalog
    return job.kind != .drain && catalog.shard(job.shard).map { catalog.dropping.contains($0.table) } ?? true
  }

  /// How it ends without another order. A split or merge ends only by what its shard says.
  private func outcome(of job: Job, _ nodes: [NodeView]) -> JobProgress.Step? {
    if isDropped(job) { return .end(.cancelled, why: "its table was dropped") }
    guard !job.changesSpans else { return nil }
    let (members, report) = (job.members.map(Member.init), replicaSet.replica(job.shard)?.place.report)
    if job.kind == .move, report?.isSettled == true, report?.configuration.voters == members {
      return .end(.done, why: nil)
    }
    if job.state == .cancelling { return .end(.cancelled, why: nil) }
    for member in members {
      guard let node = nodes.first(where: { $0.member == member }) else {
        return .end(.cancelled, why: "\(member) has left the cluster")
      }
      let isWaitedFor = job.kind == .move && report?.configuration.isVoter(member) == false
      let isLate = jobs.progress[job.id].map { lane.now - $0.begunAt >= lane.settings.placement.deadAfter } ?? false
      if isWaitedFor, isLate, node.state == .degraded {
        return .end(.cancelled, why: "\(member) has no room, or is slow")
      }
      if isWaitedFor, node.state == .dead { return .end(.cancelled, why: "\(member) does not answer") }
    }
    return nil
  }

  private func order(for job: Job, _ step: JobProgress.Step, _ nodes: [NodeView]) -> Operation? {
    func splitOrMerge(_ shard: ShardID, _ step: SplitMergeCommand.Step) -> Operation? {
      lane.catalog.shard(shard).map { .steer(shard, .splitOrMerge(SplitMergeCommand(step, epoch: $0.span.epoch))) }
    }
    let isCancelled = job.state == .cancelling
    switch (job.kind, step) {
    case (_, .end): return nil
    case (_, .read(let start)): return .steer(job.other, .piece(from: start))
    case (_, .absorb(let piece, _)): return splitOrMerge(job.shard, .absorb(piece))
    case (.move, _): return .steer(job.shard, .place(job.members.map(Member.init)))
    case (.leader, _): return .transferLeadership(job.shard, to: job.members[0].node)
    case (.split, _) where job.state == .saving: return .steer(job.other, .confirmSaved)
    case (.split, _) where isCancelled: return splitOrMerge(job.shard, .fence)
    case (.split, _):
      return router.liveLeader(of: job.other) == nil
        ? nil : splitOrMerge(job.shard, .split(at: job.key, into: job.other))
    case (.merge, _) where isCancelled: return splitOrMerge(job.other, .fence)
    case (.merge, _):
      guard router.liveLeader(of: job.shard) != nil, let left = replicaSet.replica(job.shard)?.place.report else {
        return nil
      }
      // What is frozen cannot go back.
      let isReady =
        left.epoch == lane.catalog.shard(job.shard)?.span.epoch
        && !nodes.contains { $0.state == .degraded && left.configuration.contains($0.member) }
      return splitOrMerge(job.other, isReady ? .freeze : .fence)
    case (.drain, _):
      guard job.members == [lane.settings.me.founder] else { return nil }
      return nodes.filter { $0.state <= .suspect }.min { $0.state < $1.state }.map {
        .transferLeadership(lane.system.shard, to: $0.member.node)
      }
    }
  }

  /// The answer to an order that was given in this term.
  func jobAnswered(_ id: UInt64, _ term: Term, _ reply: Reply) {
    guard lane.system.isLeader, lane.system.raft.term == term, var progress = jobs.progress[id],
      let job = lane.catalog.job(id)
    else { return }
    progress.obstacle = reply.problem?.detail
    let next =
      if let problem = reply.problem { step(of: job, after: progress.step, refusedWith: problem) } else {
        step(of: job, after: progress.step, reply)
      }
    (progress.step, progress.dueAt) = (next ?? progress.step, next == nil ? lane.now + JobWork.retryInterval : lane.now)
    jobs.progress[id] = progress
    jobs.dueAt = min(jobs.dueAt, progress.dueAt)
  }

  /// Nil: the same again. A node that takes writes may yet have too little room to prepare a whole piece.
  private func step(of job: Job, after step: JobProgress.Step, refusedWith problem: Problem) -> JobProgress.Step? {
    if job.kind == .leader { return .end(.cancelled, why: problem.detail) }
    guard case .absorb(let piece, _) = step, problem.code == .diskFull else { return nil }
    return SplitMergeCommand.half(of: piece).map { .absorb($0.bytes, next: $0.next) }
  }

  /// Nil: the same again.
  private func step(of job: Job, after step: JobProgress.Step, _ reply: Reply) -> JobProgress.Step? {
    if job.kind == .leader || job.state == .saving && reply.status == 204 { return .end(.done, why: nil) }
    if case .read = step { return .absorb(reply.body, next: reply.cursor) }
    guard job.changesSpans, job.state != .saving,
      let span = try? decode(reply.body, { (reader) throws(DecodeError) in try ShardSpan(from: &reader) })
    else { return nil }
    func refused(_ why: String) -> JobProgress.Step { .end(.cancelled, why: job.state == .cancelling ? nil : why) }
    if case .absorb(_, let next) = step {
      let catalog = lane.catalog
      let hasGrown =
        span.epoch - 1 == catalog.shard(job.shard)?.span.epoch && span.end == catalog.shard(job.other)?.span.end
      return hasGrown ? .end(.done, why: nil) : next.map { .read(from: $0) }
    }
    if job.kind == .split {
      return span.end == job.key
        ? .end(.saving, why: nil)
        : refused("its members changed, or it has too many older versions and idempotency keys to copy them")
    }
    return span.isFrozen
      ? .read(from: [])
      : refused(
        "shard \(job.other.rawValue) keeps older versions of rows or has grown, or the other one cannot take them")
  }

  private func schedule(_ nodes: [NodeView], beside running: [Job]) {
    let isQuiet = !jobs.hasNews && nodes == jobs.nodes
    (jobs.hasNews, jobs.scheduledAt, jobs.nodes) = (false, lane.now, nodes)
    let byShard = Dictionary(running.flatMap { job in job.shards.map { ($0, job) } }) { first, _ in first }
    let views = lane.catalog.servingShards.map { placementAdvisor.view(of: $0, byShard[$0.id]) }
    let quietPause = Nanoseconds(JobWork.idleIntervalPerShard.rawValue * UInt64(views.count))
    jobs.idlePause = max(JobWork.idleInterval, isQuiet ? quietPause : .zero)
    var rules = lane.settings.placement
    // Nothing is evened out by half a picture, nor among nodes that are about to change.
    rules.balances =
      rules.balances && lane.system.raft.configuration.isSettled
      && lane.now - placementAdvisor.leadingSince >= rules.coolDown
    // Some room is left for operators.
    let decisions = Scheduler(nodes: nodes, shards: views, settings: rules).decisions(
      countMax: TableLimits.runningJobsMax - 32 - running.count)
    guard !decisions.isEmpty else { return }
    var reshapes = running.count(where: \.changesSpans)
    for decision in decisions {
      let job = placementAdvisor.job(for: decision)
      if job.changesSpans { reshapes += 1 }
      guard !job.changesSpans || reshapes <= JobWork.reshapesMax else { continue }
      lane.commands.set(job)
      proposer.batchOwn(lane.system)
    }
    proposer.proposeBatch(lane.system)
    jobs.decidedThrough = lane.system.raft.lastIndex
  }

  // MARK: - Nodes that have left

  /// A node that has left goes on getting the catalog while a shard counts on it: it has to know that shard, what is split from it, and the
  /// nodes that take it over (Docs/Decisions/0035).
  private func keepLeaversInformed() {
    guard lane.now >= jobs.leaversAt else { return }
    jobs.leaversAt = lane.now + .milliseconds(250)
    for node in peerSet.peers.map(\.node)
    where lane.system.raft.configuration.membership(of: node) == nil && peerSet.isHeard(node) {
      if let member = voter(on: node) { raftDriver.stepRaft(lane.system, .stillNeeded(member)) }
    }
  }

  /// Of any table's shard. Not a data directory that the address book has another one for.
  private func voter(on node: NodeID) -> Member? {
    let catalog = lane.catalog
    let recorded = catalog.node(node)?.incarnation
    func isIt(_ member: Member) -> Bool { member.node == node && member.incarnation == recorded ?? member.incarnation }
    for replica in replicaSet.replicas where replica !== lane.system {
      let members = replica.members
      let voters = members.isKnown ? members.voters : catalog.shard(replica.shard)?.initialVoters.map(Member.init) ?? []
      if let member = voters.first(where: isIt) ?? members.outgoing.first(where: isIt) { return member }
    }
    return nil
  }

  func checkInvariants() {
    precondition(jobs.idlePause >= JobWork.idleInterval, "the idle pause has a lower bound")
  }
}
