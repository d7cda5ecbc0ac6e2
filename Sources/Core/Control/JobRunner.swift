import FSAPI
import FSEncoding
import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

// Jobs run on the system shard's leader. The scheduler starts them, and the job runner completes each one by sending
// commands to shard leaders.
//
//     move    send `place` repeatedly ─► the shard reports the new voters
//     split   the new shard has a leader ─► tally, tally … ─► split ─► the parent's span shows the result
//               ─► checkpoint the new shard
//     detach  like a split, but the parent names the new shard as the last one that it has filled
//     merge   freeze the right shard ─► read chunk, absorb, read chunk, absorb … ─► the left shard's span has grown
//
// All durable state is in the catalog and in the shards. A new leader restarts each job at its first step, and commands
// that were already executed have no effect.

package struct JobWork {
  /// The maximum number of concurrent splits and merges that the scheduler starts. Each needs unreserved disk space.
  static let splitsAndMergesMax = 4
  static let retryInterval = Nanoseconds.milliseconds(200)
  /// How long a job may wait for transactions while it keeps the scheduler from repairing its shard.
  static let repairDelayMax = Nanoseconds.seconds(15)
  static let scheduleInterval = Nanoseconds.milliseconds(500)
  /// The scheduler's interval when there are no new reports. It still has to run, because cool-downs expire.
  static let idleInterval = Nanoseconds.seconds(5)
  /// Lengthens the idle interval with the number of shards after an idle run, since each shard costs microseconds.
  static let idleIntervalPerShard = Nanoseconds.milliseconds(12)
  /// How long the result of a balance check is cached, per shard, so that frequent polling costs the leader little.
  static let balanceCacheTimePerShard = Nanoseconds.milliseconds(1)

  package var dueAt = Instant.zero
  /// The time of the next check for removed nodes that shards still need.
  var removedNodesCheckAt = Instant.zero
  /// The progress of running jobs, by job ID. Never iterated.
  package var progress: [UInt64: JobProgress] = [:]
  /// Whether a report has arrived since the scheduler last ran. `scheduledAt` and `nodes` describe that run.
  var hasNewReports = true
  var scheduledAt = Instant.zero
  /// The delay until the scheduler's next run if no report arrives.
  var idlePause = idleInterval
  var nodes: [NodeView] = []
  var catalogGeneration: UInt64 = 0
  /// Once this index is applied, the scheduler's last decisions are in the catalog.
  var decidedThrough = LogIndex.zero
}

package struct JobProgress {
  enum Step: Equatable {
    case first
    /// Reads the next chunk of a merge, after the right shard is frozen.
    case read(from: [UInt8])
    case absorb([UInt8], next: [UInt8]?)
    case end(Job.State, why: String?)
  }

  let begunAt: Instant
  var step = Step.first
  /// The time of the next step; `.never` while a command is in flight.
  var dueAt = Instant.zero
  /// The reason why the last command was rejected.
  package var obstacle: String?
  /// When the last command was sent.
  var sentAt = Instant.zero
  /// Since when all commands have been rejected because of running transactions. Nil if the last one was not.
  var awaitsTransactionsSince: Instant?
  /// Why this leader has sent a merge's fence instead of its freeze.
  var reasonAgainstFreeze: String?
  /// The state of the tally that prepares a split or detach, according to the shard's last reply.
  package var tally = ShardLayout.TallyState.reading(progress: 0)
}

/// Runs the scheduler and drives move, split, detach, merge and drain jobs to their end, on the system shard's leader.
///
/// Invariants:
/// - Everything durable about a job is in the catalog and the shards, so a new leader can start every job again.
/// - The scheduler's idle pause is never shorter than `JobWork.idleInterval`.
package final class JobRunner {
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

  package private(set) var jobs = JobWork()

  package init(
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

  /// Advances the running jobs and runs the scheduler if it is due. Called at the end of a turn.
  package func runJobs() {
    jobs.dueAt = lane.now + JobWork.scheduleInterval
    keepRemovedNodesInformed()
    guard let committed = lane.system.raft.committedInTerm, lane.system.appliedIndex >= committed,
      !lane.system.lacksState,
      !lane.system.raft.isTransferring,
      spaceBudget.hasSpaceForInternalCommands(of: lane.system)
    else { return jobs.dueAt = lane.now + .milliseconds(20) }
    let (running, nodes) = (lane.catalog.jobs.filter { !$0.isOver }, placementAdvisor.nodeViews)
    placementAdvisor.observe(nodes)
    for job in running {
      if jobs.progress[job.id] == nil { jobs.progress[job.id] = JobProgress(begunAt: lane.now) }
      advance(job, nodes)
      jobs.dueAt = min(jobs.dueAt, jobs.progress[job.id]?.dueAt ?? .never)
    }
    if jobs.catalogGeneration != lane.catalog.generation {
      // A number of replicas may have changed.
      jobs.catalogGeneration = lane.catalog.generation
      jobs.hasNewReports = true
    }
    let pause = nodes != jobs.nodes ? .zero : jobs.hasNewReports ? JobWork.scheduleInterval : jobs.idlePause
    if lane.now >= jobs.scheduledAt + pause, lane.system.appliedIndex >= jobs.decidedThrough {
      schedule(nodes, beside: running)
    }
    followWrites(nodes)
  }

  private func followWrites(_ nodes: [NodeView]) {
    let rules = lane.settings.placement
    guard let successor = timestamps.successor(among: nodes, hasClients: placementAdvisor.hasClients),
      rules.balances, lane.system.raft.configuration.isSettled
    else { return }
    leadership.offerLeadership(lane.system, because: .mostWrites, among: [successor.member])
  }

  /// Resets all state, because this node has become the leader of the system shard.
  package func restart() { jobs = JobWork() }

  /// Makes the jobs run at the end of this turn.
  package func runSoon() { jobs.dueAt = lane.now }

  /// Notes that a shard's leader has reported something that the scheduler has not seen.
  func noteNewReport() { jobs.hasNewReports = true }

  /// Handles a job that has started or changed its state.
  package func jobChanged(_ id: UInt64) {
    guard let job = lane.catalog.job(id) else { return }
    jobs.dueAt = lane.now
    lane.effects.notices.append(.job(id, "\(job.kind) \(job.state): \(job.subject), because \(job.reason)"))
    // Other nodes need the change soon, to route requests or to create a replica.
    if job.changesSpans { raftDriver.stepRaft(lane.system, .commitUrgent) }
    if job.state == .saving { jobs.progress[id] = nil }
    guard job.isOver else { return }
    (jobs.progress[id], jobs.hasNewReports) = (nil, true)
    // Back off, so that a cancelled job is not retried soon.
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
    if let since = progress.awaitsTransactionsSince, lane.now - since >= JobWork.repairDelayMax {
      progress.awaitsTransactionsSince = nil
      cancelIfDelayingRepair(job, nodes)
    }
    let command = command(for: job, progress, nodes)
    progress.sentAt = lane.now
    if job.kind == .merge, progress.step == .first, command != nil {
      progress.reasonAgainstFreeze = mergeObstacle(job, nodes) ?? progress.reasonAgainstFreeze
    }
    progress.dueAt =
      command != nil
      ? .never
      : lane.now + (job.createsShard && progress.step == .first ? .milliseconds(20) : JobWork.scheduleInterval)
    jobs.progress[job.id] = progress
    if let command {
      let timeout = job.kind == .leader ? LeadershipTransfer.plannedTime : .seconds(2)
      router.admit(
        RoutedRequest(
          origin: .job(job.id, lane.system.raft.term), deadline: lane.now + timeout,
          shard: replicaSet.shard(of: command),
          operation: command, stage: .waitingForLeader))
    } else if case .end(let state, let why) = progress.step {
      var ended = job
      (ended.state, ended.reason) = (state, job.reason + (why.map { "; cancelled: \($0)" } ?? ""))
      lane.commands.set(ended, at: lane.jobTime)
      proposer.batchInternal(lane.system)
    }
  }

  /// A shard has one job at a time, so a job that waits for transactions must make way for the repair of lost replicas.
  private func cancelIfDelayingRepair(_ job: Job, _ nodes: [NodeView]) {
    let views = placementAdvisor.views(of: job.shards.compactMap { lane.catalog.shard($0) }) { _ in job }
    let needsRepair = views.contains { view in
      let available = nodes.count { $0.state != .dead }
      let intact = view.voters.count { voter in nodes.contains { $0.has(voter) && $0.state != .dead } }
      return !view.voters.isEmpty && intact < min(view.replicasWanted, available)
    }
    guard needsRepair, job.state == .running else { return }
    var cancelled = job
    cancelled.state = .cancelling
    cancelled.reason += "; cancelled: it was waiting for transactions, and the shard needs a new replica first"
    lane.commands.set(cancelled, at: lane.jobTime)
    proposer.batchInternal(lane.system)
  }

  private func isDropped(_ job: Job) -> Bool {
    let catalog = lane.catalog
    return job.kind != .drain && catalog.shard(job.shard).map { catalog.dropping.contains($0.table) } ?? true
  }

  /// Returns the final step if the job ends without another command. Unless its table is dropped, a split or merge ends
  /// only through its shard's reply.
  private func outcome(of job: Job, _ nodes: [NodeView]) -> JobProgress.Step? {
    if isDropped(job) { return .end(.cancelled, why: "its table was dropped") }
    guard !job.changesSpans else { return nil }
    let (members, report) = (job.members.map(Member.init), replicaSet.replica(job.shard)?.place.report)
    if job.kind == .move, report?.isSettled == true, report?.configuration.voters == members {
      return .end(.done, why: nil)
    }
    if job.state == .cancelling { return .end(.cancelled, why: nil) }
    for member in members {
      let isWaitedFor = job.kind == .move && report?.configuration.isVoter(member) == false
      guard let node = nodes.host(of: member), node.has(member) || !isWaitedFor else {
        return .end(.cancelled, why: "\(member) has left the cluster")
      }
      let isLate = jobs.progress[job.id].map { lane.now - $0.begunAt >= lane.settings.placement.deadAfter } ?? false
      if isWaitedFor, isLate, node.state == .degraded {
        return .end(.cancelled, why: "\(member) is low on disk space or slow")
      }
      if isWaitedFor, node.state == .dead { return .end(.cancelled, why: "\(member) is not responding") }
    }
    return nil
  }

  private func command(for job: Job, _ progress: JobProgress, _ nodes: [NodeView]) -> Operation? {
    func splitOrMerge(_ shard: ShardID, _ step: SplitMergeCommand.Step) -> Operation? {
      lane.catalog.shard(shard).map { .shardAdmin(shard, .splitOrMerge(SplitMergeCommand(step, epoch: $0.span.epoch))) }
    }
    let isCancelled = job.state == .cancelling || job.detachedTable.map(lane.catalog.dropping.contains) == true
    switch (job.kind, progress.step) {
    case (_, .end): return nil
    case (_, .read(let start)): return .shardAdmin(job.other, .readChunk(from: start))
    case (_, .absorb(let chunk, _)): return splitOrMerge(job.shard, .absorb(chunk))
    case (.move, _): return .shardAdmin(job.shard, .place(job.members.map(Member.init)))
    case (.leader, _): return .transferLeadership(job.shard, to: job.members[0].node)
    case (.split, _), (.detach, _):
      if job.state == .saving { return .shardAdmin(job.other, .confirmSaved) }
      if isCancelled { return splitOrMerge(job.shard, .fence) }
      guard router.liveLeader(of: job.other) != nil else { return nil }
      if let tally = tallyStep(of: job, progress) { return splitOrMerge(job.shard, tally) }
      return splitOrMerge(
        job.shard, job.detachedTable.map { .detach($0, into: job.other) } ?? .split(at: job.key, into: job.other))
    case (.merge, _) where isCancelled: return splitOrMerge(job.other, .fence)
    case (.merge, _):
      guard router.liveLeader(of: job.shard) != nil, replicaSet.replica(job.shard)?.place.report != nil else {
        return nil
      }
      return splitOrMerge(job.other, mergeObstacle(job, nodes) == nil ? .freeze : .fence)
    case (.drain, _):
      guard job.members == [lane.settings.me.initialVoter] else { return nil }
      return nodes.filter { $0.state <= .suspect }.min { $0.state < $1.state }.map {
        .transferLeadership(lane.system.shard, to: $0.member.node)
      }
    }
  }

  /// Returns the next step of the tally, or nil if the split can be applied.
  private func tallyStep(of job: Job, _ progress: JobProgress) -> SplitMergeCommand.Step? {
    guard case .reading(let bytes) = progress.tally,
      let table = lane.catalog.shard(job.shard)?.table
    else { return nil }
    let start = job.kind == .detach ? job.key : StateKey.rowPrefix(table) + job.key
    let partBytes = placementAdvisor.sizes.partBytes(of: job.detachedTable ?? table, in: job.shard)
    return .tally(from: start, goal: bytes + Int64(lane.settings.limits.tallyStepBytes), partBytes: partBytes)
  }

  /// Returns the state of the tally if `reply` answers a tally command that the shard has accepted.
  private func tallyState(in reply: Reply, to job: Job, _ progress: JobProgress) -> ShardLayout.TallyState? {
    guard job.createsShard, job.state != .saving, progress.tally != .complete, let layout = layout(in: reply),
      layout.span.epoch == lane.catalog.shard(job.shard)?.span.epoch
    else { return nil }
    return layout.tally
  }

  private func layout(in reply: Reply) -> ShardLayout? {
    try? decode(reply.body) { (reader) throws(DecodeError) in try ShardLayout(from: &reader) }
  }

  /// Returns why the left shard of a merge cannot take the rows, if its report shows that. A freeze cannot be undone, so
  /// the merge is then cancelled.
  private func mergeObstacle(_ job: Job, _ nodes: [NodeView]) -> String? {
    guard let left = replicaSet.replica(job.shard)?.place.report else { return nil }
    guard left.epoch == lane.catalog.shard(job.shard)?.span.epoch else {
      return "the leader of shard \(job.shard.rawValue) has not reported since that shard's last split or merge job"
    }
    return left.configuration.members.first { nodes.host(of: $0)?.state == .degraded }.map {
      "\($0.node), which has a replica of shard \(job.shard.rawValue), is low on disk space, slow or stopping"
    }
  }

  /// Returns why the right shard of a merge was fenced instead of frozen.
  private func reasonAgainstFreeze(of job: Job) -> String {
    if let reason = jobs.progress[job.id]?.reasonAgainstFreeze { return reason }
    let limit = placementAdvisor.mergedBytesMax
    if let right = replicaSet.replica(job.other)?.place.report, right.bytes + right.retainedBytes > limit {
      return "shard \(job.other.rawValue) is too large: it has \(right.bytes) bytes of rows and "
        + "\(right.retainedBytes) of old versions, changes and records, and the limit is \(limit)"
    }
    // Only the shard's leader knew which of these applied.
    return
      "shard \(job.other.rawValue) was not frozen: it has grown too large since its last report, its table is being "
      + "converted, or an earlier leader of the catalog has stopped the merge"
  }

  /// Handles the reply to a job's command. Replies from an earlier term are ignored.
  package func handleJobReply(_ id: UInt64, _ term: Term, _ reply: Reply) {
    guard lane.system.isLeader, lane.system.raft.term == term, var progress = jobs.progress[id],
      let job = lane.catalog.job(id)
    else { return }
    progress.obstacle = reply.problem?.detail
    let next: JobProgress.Step?
    if let problem = reply.problem {
      next = step(of: job, after: progress.step, rejectedWith: problem)
    } else if let tally = tallyState(in: reply, to: job, progress) {
      progress.tally = tally
      next = .first
    } else {
      next = step(of: job, after: progress.step, reply)
    }
    (progress.step, progress.dueAt) = (next ?? progress.step, next == nil ? lane.now + JobWork.retryInterval : lane.now)
    if reply.problem?.isAwaitingTransactions == true {
      progress.awaitsTransactionsSince = progress.awaitsTransactionsSince ?? lane.now
      // The shard may be holding back new transactions, so the time that the command has waited counts as the pause.
      progress.dueAt = max(lane.now, progress.sentAt + JobWork.retryInterval)
    } else {
      progress.awaitsTransactionsSince = nil
    }
    jobs.progress[id] = progress
    jobs.dueAt = min(jobs.dueAt, progress.dueAt)
  }

  /// Returns the step after a rejected command, or nil to retry it. A chunk is halved after `diskFull`, because a node
  /// that accepts writes may still lack the space to prepare a whole chunk.
  private func step(of job: Job, after step: JobProgress.Step, rejectedWith problem: Problem) -> JobProgress.Step? {
    if job.kind == .leader { return .end(.cancelled, why: problem.detail) }
    if job.kind == .move, problem.isUnrecoverable, replicaSet.isReportedLost(job.shard) {
      return .end(.cancelled, why: "its shard was lost")
    }
    // The drop waits for the detach, and a shard that a quorum recovery has lost will never answer.
    if let table = job.detachedTable, lane.catalog.dropping.contains(table),
      problem == .unrecoverable(job.shard) || problem == .unrecoverable(job.other)
    {
      return job.state == .saving ? .end(.done, why: nil) : .end(.cancelled, why: "its table was dropped")
    }
    guard case .absorb(let chunk, _) = step, problem.code == .diskFull else { return nil }
    return SplitMergeCommand.half(of: chunk).map { .absorb($0.bytes, next: $0.next) }
  }

  /// Returns the step after a successful command, or nil to send the command again.
  private func step(of job: Job, after step: JobProgress.Step, _ reply: Reply) -> JobProgress.Step? {
    if job.kind == .leader || job.state == .saving && reply.outcome == .done { return .end(.done, why: nil) }
    if case .read = step { return .absorb(reply.body, next: reply.cursor) }
    guard job.changesSpans, job.state != .saving, let layout = layout(in: reply) else { return nil }
    let span = layout.span
    func cancelledStep(_ why: String) -> JobProgress.Step {
      .end(.cancelled, why: job.state == .cancelling ? nil : why)
    }
    if case .absorb(_, let next) = step {
      let catalog = lane.catalog
      let hasGrown =
        span.epoch - 1 == catalog.shard(job.shard)?.span.epoch && span.end == catalog.shard(job.other)?.span.end
      return hasGrown ? .end(.done, why: nil) : next.map { .read(from: $0) }
    }
    if job.createsShard {
      if job.kind == .split ? span.end == job.key : layout.lastChild == job.other { return .end(.saving, why: nil) }
      if let table = job.detachedTable, lane.catalog.dropping.contains(table) {
        return cancelledStep("its table was dropped")
      }
      return cancelledStep(
        "the shard's members changed, or its leader has no disk space for a copy of its old versions and records")
    }
    return span.isFrozen ? .read(from: []) : cancelledStep(reasonAgainstFreeze(of: job))
  }

  private func schedule(_ nodes: [NodeView], beside running: [Job]) {
    let isQuiet = !jobs.hasNewReports && nodes == jobs.nodes
    (jobs.hasNewReports, jobs.scheduledAt, jobs.nodes) = (false, lane.now, nodes)
    let byShard = Dictionary(running.flatMap { job in job.shards.map { ($0, job) } }) { first, _ in first }
    let views = placementAdvisor.views(of: lane.catalog.servingShards) { byShard[$0] }
    let quietPause = Nanoseconds(JobWork.idleIntervalPerShard.rawValue * UInt64(views.count))
    jobs.idlePause = max(JobWork.idleInterval, isQuiet ? quietPause : .zero)
    var rules = lane.settings.placement
    // Do not rebalance on incomplete reports, or while the membership is changing.
    rules.balances =
      rules.balances && lane.system.raft.configuration.isSettled
      && lane.now - placementAdvisor.leadingSince >= rules.coolDown
    // Reserve some job slots for operators.
    let decisions = LaneScheduler(nodes: nodes, shards: views, settings: rules).decisions(
      countMax: TableLimits.runningJobsMax - 32 - running.count)
    guard !decisions.isEmpty else { return }
    var splitsAndMerges = running.count(where: \.changesSpans)
    for decision in decisions {
      let job = placementAdvisor.job(for: decision)
      if job.changesSpans { splitsAndMerges += 1 }
      guard !job.changesSpans || splitsAndMerges <= JobWork.splitsAndMergesMax else { continue }
      lane.commands.set(job, at: lane.jobTime)
      proposer.batchInternal(lane.system)
    }
    proposer.proposeBatch(lane.system)
    jobs.decidedThrough = lane.system.raft.lastIndex
  }

  // MARK: - Removed nodes

  /// Keeps replicating the catalog to a removed node while it is still a voter of some shard. The node has to know that
  /// shard, the shards split from it, and the nodes that take it over (Docs/Decisions/0035).
  private func keepRemovedNodesInformed() {
    guard lane.now >= jobs.removedNodesCheckAt else { return }
    jobs.removedNodesCheckAt = lane.now + .milliseconds(250)
    for node in peerSet.peers.map(\.node)
    where lane.system.raft.configuration.membership(of: node) == nil && peerSet.isHeard(node) {
      if let member = voter(on: node) { raftDriver.stepRaft(lane.system, .stillNeeded(member)) }
    }
  }

  /// Returns the member on `node` that is a voter of some user shard. Ignores an incarnation that differs from the one
  /// in the node directory.
  private func voter(on node: NodeID) -> Member? {
    let catalog = lane.catalog
    let recorded = catalog.node(node)?.incarnation
    func matches(_ member: Member) -> Bool {
      member.node == node && member.incarnation == recorded ?? member.incarnation
    }
    for replica in replicaSet.replicas where replica !== lane.system {
      let members = replica.members
      let voters = members.isKnown ? members.voters : catalog.shard(replica.shard)?.initialVoters.map(Member.init) ?? []
      if let member = voters.first(where: matches) ?? members.outgoing.first(where: matches) { return member }
    }
    return nil
  }

  package func checkInvariants() {
    precondition(jobs.idlePause >= JobWork.idleInterval, "the idle pause has a lower bound")
  }
}

extension Job {
  /// The job's shards and nodes, for log messages.
  var subject: String {
    (shards.map { "shard \($0.rawValue)" } + members.map(\.node.description)).joined(separator: " ")
  }
}
