// Jobs, at the leader of the system's shard: it has the scheduler begin them, and brings each to its end by orders to the shards' leaders.
//
//     move    place, again and again ─► the shard reports those voters
//     split   the new shard has a leader ─► split ─► the parent's span says whether it was done ─► checkpoints hold the new one
//     merge   freeze the right one ─► piece, absorb, piece, absorb … ─► the left one's span has grown
//
// All that has to last stands in the catalog and in the shards. A new leader begins each job at its first step, and orders that were carried out
// already do nothing.

import Placement
import Primitives
import Raft
import Tables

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
  let leadingSince: Instant
  var census: WriteCensus
  var silences = Silences()
  var verdict: (isBalanced: Bool, nodes: [NodeView], until: Instant)?
  /// Tables that this leader has given founders.
  var founded = 0
  /// It has named founders of a shard that may not be in the catalog yet.
  var isFounding = false

  init(leadingSince: Instant = .zero) { (self.leadingSince, census) = (leadingSince, WriteCensus(at: leadingSince)) }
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

extension Node {
  /// At the end of a turn.
  func runJobs() {
    jobs.dueAt = now + JobWork.scheduleInterval
    keepLeaversInformed()
    guard let committed = system.raft.committedInTerm, system.appliedIndex >= committed, !system.hasLostState,
      !system.raft.isTransferring,
      hasRoomForOwnWork(of: system)
    else { return jobs.dueAt = now + .milliseconds(20) }
    let (running, nodes) = (system.machine.catalog.jobs.filter { !$0.isOver }, nodeViews)
    jobs.silences.observe(nodes, at: now, period: settings.placement.suspectFor)
    for job in running {
      if jobs.progress[job.id] == nil { jobs.progress[job.id] = JobProgress(begunAt: now) }
      advance(job, nodes)
      jobs.dueAt = min(jobs.dueAt, jobs.progress[job.id]?.dueAt ?? .never)
    }
    let pause = nodes != jobs.nodes ? .zero : jobs.hasNews ? JobWork.scheduleInterval : jobs.idlePause
    if now >= jobs.scheduledAt + pause, system.appliedIndex >= jobs.decidedThrough { schedule(nodes, beside: running) }
    followWrites(nodes)
  }

  private func followWrites(_ nodes: [NodeView]) {
    let rules = settings.placement
    guard let successor = jobs.census.successor(of: settings.labels, among: nodes, busyLoad: rules.busyLoad, at: now),
      rules.balances, system.raft.configuration.isSettled
    else { return }
    offerLeadership(system, because: .mostWrites, among: [successor.member])
  }

  /// A job has begun, or has another state.
  func jobChanged(_ id: UInt64) {
    guard let job = system.machine.catalog.job(id) else { return }
    jobs.dueAt = now
    effects.notices.append(.job(id, "\(job.kind) \(job.state): \(job.subject), as \(job.reason)"))
    // Other nodes route by it, or have a replica to make.
    if job.changesSpans { stepRaft(system, .commitUrgent) }
    if job.state == .saving { jobs.progress[id] = nil }
    guard job.isOver else { return }
    (jobs.progress[id], jobs.hasNews) = (nil, true)
    // What had to be given up is not tried again soon.
    let pause = job.state == .cancelled ? Nanoseconds(10 * settings.placement.coolDown.rawValue) : .zero
    for shard in job.shards { replica(shard)?.place.jobAt = now + pause }
  }

  // MARK: Steps

  private func advance(_ job: Job, _ nodes: [NodeView]) {
    guard var progress = jobs.progress[job.id], progress.dueAt != .never else { return }
    if progress.step == .first || isDropped(job) && now >= progress.dueAt, let end = outcome(of: job, nodes) {
      (progress.step, progress.dueAt) = (end, now)
    }
    guard now >= progress.dueAt else { return }
    let order = order(for: job, progress.step, nodes)
    progress.dueAt =
      order != nil
      ? .never : now + (job.kind == .split && progress.step == .first ? .milliseconds(20) : JobWork.scheduleInterval)
    jobs.progress[job.id] = progress
    if let order {
      admit(
        PendingRequest(
          origin: .job(job.id, system.raft.term), deadline: now + .seconds(2), shard: shard(of: order),
          operation: order, stage: .waitingForLeader))
    } else if case .end(let state, let why) = progress.step {
      var ended = job
      (ended.state, ended.reason) = (state, job.reason + (why.map { "; given up: \($0)" } ?? ""))
      commands.set(ended)
      batchOwn(system)
    }
  }

  private func isDropped(_ job: Job) -> Bool {
    let catalog = system.machine.catalog
    return job.kind != .drain && catalog.shard(job.shard).map { catalog.leaving.contains($0.table) } ?? true
  }

  /// How it ends without another order. A split or merge ends only by what its shard says.
  private func outcome(of job: Job, _ nodes: [NodeView]) -> JobProgress.Step? {
    if isDropped(job) { return .end(.cancelled, why: "its table was dropped") }
    guard !job.changesSpans else { return nil }
    let (members, report) = (job.members.map(Member.init), replica(job.shard)?.place.report)
    if job.kind == .move, report?.isSettled == true, report?.configuration.voters == members {
      return .end(.done, why: nil)
    }
    if job.state == .cancelling { return .end(.cancelled, why: nil) }
    for member in members {
      guard let node = nodes.first(where: { $0.member == member }) else {
        return .end(.cancelled, why: "\(member) has left the cluster")
      }
      let isWaitedFor = job.kind == .move && report?.configuration.isVoter(member) == false
      let isLate = jobs.progress[job.id].map { now - $0.begunAt >= settings.placement.deadAfter } ?? false
      if isWaitedFor, isLate, node.state == .strained {
        return .end(.cancelled, why: "\(member) has no room, or is slow")
      }
      if isWaitedFor, node.state == .dead { return .end(.cancelled, why: "\(member) does not answer") }
    }
    return nil
  }

  private func order(for job: Job, _ step: JobProgress.Step, _ nodes: [NodeView]) -> Operation? {
    func reshape(_ shard: ShardID, _ step: Reshape.Step) -> Operation? {
      system.machine.catalog.shard(shard).map { .steer(shard, .reshape(Reshape(step, epoch: $0.span.epoch))) }
    }
    let isCancelled = job.state == .cancelling
    switch (job.kind, step) {
    case (_, .end): return nil
    case (_, .read(let start)): return .steer(job.other, .piece(from: start))
    case (_, .absorb(let piece, _)): return reshape(job.shard, .absorb(piece))
    case (.move, _): return .steer(job.shard, .place(job.members.map(Member.init)))
    case (.leader, _): return .transferLeadership(job.shard, to: job.members[0].node)
    case (.split, _) where job.state == .saving: return .steer(job.other, .confirmSaved)
    case (.split, _) where isCancelled: return reshape(job.shard, .fence)
    case (.split, _):
      return liveLeader(of: job.other) == nil ? nil : reshape(job.shard, .split(at: job.key, into: job.other))
    case (.merge, _) where isCancelled: return reshape(job.other, .fence)
    case (.merge, _):
      guard liveLeader(of: job.shard) != nil, let left = replica(job.shard)?.place.report else { return nil }
      // What is frozen cannot go back.
      let isReady =
        left.epoch == system.machine.catalog.shard(job.shard)?.span.epoch
        && !nodes.contains { $0.state == .strained && left.configuration.contains($0.member) }
      return reshape(job.other, isReady ? .freeze : .fence)
    case (.drain, _):
      guard job.members == [settings.me.founder] else { return nil }
      return nodes.filter { $0.state <= .suspect }.min { $0.state < $1.state }.map {
        .transferLeadership(system.shard, to: $0.member.node)
      }
    }
  }

  /// The answer to an order that was given in this term.
  func jobAnswered(_ id: UInt64, _ term: Term, _ reply: Reply) {
    guard system.isLeader, system.raft.term == term, var progress = jobs.progress[id],
      let job = system.machine.catalog.job(id)
    else { return }
    progress.obstacle = reply.problem?.detail
    let next =
      if let problem = reply.problem { step(of: job, after: progress.step, refusedWith: problem) } else {
        step(of: job, after: progress.step, reply)
      }
    (progress.step, progress.dueAt) = (next ?? progress.step, next == nil ? now + JobWork.retryInterval : now)
    jobs.progress[id] = progress
    jobs.dueAt = min(jobs.dueAt, progress.dueAt)
  }

  /// Nil: the same again. A node that takes writes may yet have too little room to prepare a whole piece.
  private func step(of job: Job, after step: JobProgress.Step, refusedWith problem: Problem) -> JobProgress.Step? {
    if job.kind == .leader { return .end(.cancelled, why: problem.detail) }
    guard case .absorb(let piece, _) = step, problem.code == .diskFull else { return nil }
    return Reshape.half(of: piece).map { .absorb($0.bytes, next: $0.next) }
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
      let catalog = system.machine.catalog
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

  // MARK: At a shard's leader

  /// Of older versions and outcomes of writes, which a split copies while the shard waits.
  private static let copiedBytesMax: UInt64 = 128 << 20

  /// What it proposes when it is asked for this: a fence where that would do harm.
  func checked(_ order: Reshape, _ replica: Replica) throws(Refusal) -> Reshape {
    guard order.epoch == replica.machine.span.epoch else { return order }
    let (configuration, size) = (replica.raft.configuration, bytes(of: replica))
    switch order.step {
    case .split(_, let child):
      guard let founders = system.machine.catalog.shard(child)?.founders else {
        throw Refusal(.conflict, "The leader has not heard of the new shard yet.")
      }
      // The rows go to replicas on the same nodes, or nowhere.
      if configuration == Configuration(voters: founders.map(Member.init)), size.rest <= Self.copiedBytesMax,
        !lacksRoom(for: 4 * size.rest)
      {
        return order
      }
    case .freeze: if size.rows + size.rest <= 2 * settings.placement.mergeBytes { return order }
    case .fence, .absorb: return order
    }
    return Reshape(.fence, epoch: order.epoch)
  }

  // MARK: The scheduler

  func liveLeader(of shard: ShardID) -> NodeID? {
    replica(shard)?.leader.flatMap { $0 == settings.me.node || isHeard($0) ? $0 : nil }
  }

  /// The members of the system's shard; while those change, the ones before.
  var nodeViews: [NodeView] {
    let drained = system.machine.catalog.jobs.filter { $0.kind == .drain && !$0.isOver }.flatMap(\.members)
    let configuration = system.raft.appliedConfiguration.configuration
    return (configuration.outgoing.isEmpty ? configuration.voters : configuration.outgoing).map { member in
      let (isMe, peer) = (member == settings.me, peers.first { $0.node == member.node })
      let silence = now - max(peer?.heardAt ?? .zero, jobs.leadingSince)
      let state: NodeView.State =
        if !isMe, !isHeard(member.node) {
          silence >= settings.placement.deadAfter ? .dead : .down
        } else if drained.contains(member.founder) { .drained } else {
          peer?.isStrained ?? isStrained ? .strained : jobs.silences.isSuspect(member) ? .suspect : .up
        }
      return NodeView(member, state, labels: peer?.labels ?? settings.labels, disk: isMe ? diskUse : peer?.disk)
    }
  }

  private func schedule(_ nodes: [NodeView], beside running: [Job]) {
    let isQuiet = !jobs.hasNews && nodes == jobs.nodes
    (jobs.hasNews, jobs.scheduledAt, jobs.nodes) = (false, now, nodes)
    let byShard = Dictionary(running.flatMap { job in job.shards.map { ($0, job) } }) { first, _ in first }
    let views = system.machine.catalog.servingShards.map { view(of: $0, byShard[$0.id]) }
    let quietPause = Nanoseconds(JobWork.idleIntervalPerShard.rawValue * UInt64(views.count))
    jobs.idlePause = max(JobWork.idleInterval, isQuiet ? quietPause : .zero)
    var rules = settings.placement
    // Nothing is evened out by half a picture, nor among nodes that are about to change.
    rules.balances = rules.balances && system.raft.configuration.isSettled && now - jobs.leadingSince >= rules.coolDown
    // Some room is left for operators.
    let decisions = Scheduler(nodes: nodes, shards: views, settings: rules).decisions(
      countMax: TableLimits.runningJobsMax - 32 - running.count)
    guard !decisions.isEmpty else { return }
    var reshapes = running.count(where: \.changesSpans)
    for decision in decisions {
      let job = job(for: decision)
      if job.changesSpans { reshapes += 1 }
      guard !job.changesSpans || reshapes <= JobWork.reshapesMax else { continue }
      commands.set(job)
      batchOwn(system)
    }
    proposeBatch(system)
    jobs.decidedThrough = system.raft.lastIndex
  }

  /// No replica and no leader is on its way, or is to be once it may.
  func isBalanced(_ nodes: [NodeView]) -> Bool {
    let catalog = system.machine.catalog
    guard system.raft.configuration.isSettled, system.raft.appliedConfiguration.configuration.isSettled,
      !catalog.jobs.contains(where: { !$0.isOver && ($0.kind == .move || $0.kind == .leader) }),
      // A node that has just joined gets nothing until its first report.
      nodes.allSatisfy({ $0.disk != nil || $0.state >= .down })
    else { return false }
    if let last = jobs.verdict, now < last.until, last.nodes == nodes { return last.isBalanced }
    let views = catalog.servingShards.map { view(of: $0, nil) }
    // A new leader waits for reports. Later, a shard without a leader is one that cannot move.
    let isInformed = now - jobs.leadingSince >= settings.placement.coolDown || views.allSatisfy { $0.leader != nil }
    let isBalanced = isInformed && Scheduler.isBalanced(views, among: nodes, settings: settings.placement)
    jobs.verdict = (isBalanced, nodes, now + Nanoseconds(JobWork.verdictPerShard.rawValue * UInt64(views.count)))
    return isBalanced
  }

  private func view(of record: ShardRecord, _ job: Job?) -> ShardView {
    guard let replica = replica(record.id), let report = replica.place.report,
      let table = system.machine.catalog.table(record.table)
    else {
      return ShardView(record.id, voters: [], leader: nil)
    }
    var view = ShardView(record.id, voters: report.configuration.voters, leader: liveLeader(of: record.id))
    (view.replicasWanted, view.bytes, view.load) = (Int(table.description.replicas), report.bytes, report.load)
    (view.keptBytes, view.isUnsettled, view.hasJob) = (report.keptBytes, !report.configuration.isSettled, job != nil)
    (view.sinceJob, view.sinceBusy) = (now - replica.place.jobAt, now - max(replica.place.busyAt, jobs.leadingSince))
    if !report.splitKey.isEmpty, record.span.canSplit(at: report.splitKey), areStaying(view.voters) {
      view.splitKey = report.splitKey
    }
    view.mayMerge = table.description.autoSplits && !record.isFirst && !report.hasHistory
    if table.description.shards > 1, case let bounds = table.plannedBounds {
      let missing = bounds.filter(record.span.canSplit)
      if !missing.isEmpty, areStaying(view.voters) { view.plannedKey = missing[missing.count / 2] }
      if bounds.contains(record.span.start) { view.mayMerge = false }
    }
    if let job, job.kind == .leader { view.leader = job.members[0].node }
    if let job, job.kind == .move { view.move(to: job.members.map(Member.init)) }
    return view
  }

  func job(for decision: Decision) -> Job {
    var job = Job(.move, decision.shard, reason: decision.reason)
    switch decision.action {
    case .move(let voters): job.members = voters.map(\.founder)
    case .lead(let member): (job.kind, job.members) = (.leader, [member.founder])
    case .split(let key):
      jobs.isFounding = true
      (job.kind, job.key, job.members) = (.split, key, replica(decision.shard)?.members.voters.map(\.founder) ?? [])
    case .merge(let right): (job.kind, job.other) = (.merge, right)
    }
    return job
  }
}
