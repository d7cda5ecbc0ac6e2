import FSAPI
import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// Describes nodes and shards for the scheduler, chooses initial voters, and turns decisions and requests into jobs.
///
/// Its state is meaningful on the system shard's leader and is reset when this node becomes that leader.
///
/// Invariant: a cached verdict on balance was made during the current leadership.
package final class PlacementAdvisor {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let leadership: LeadershipTransfer
  private let splitCopier: SplitCopier
  private let clients: ClientTracker
  private let groups: GroupPlacer
  let sizes: ShardSizePolicy

  private(set) var leadingSince = Instant.zero
  private var silences = FlapDetector()
  private var verdict: (isBalanced: Bool, nodes: [NodeView], generation: UInt64, until: Instant)?
  /// The number of tables for which this leader has chosen initial voters.
  private var tablesPlaced = 0
  /// Whether this leader has chosen initial voters for a shard that may not be in the catalog yet.
  private var hasPendingPlacement = false

  package init(
    lane: Lane, replicaSet: ReplicaSet, spaceBudget: SpaceBudget, peerSet: PeerSet, router: RequestRouter,
    leadership: LeadershipTransfer, splitCopier: SplitCopier, clients: ClientTracker
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.router = router
    self.leadership = leadership
    self.splitCopier = splitCopier
    self.clients = clients
    groups = GroupPlacer(lane: lane, replicaSet: replicaSet, router: router)
    sizes = ShardSizePolicy(lane: lane, replicaSet: replicaSet)
  }

  /// Resets all state, because this node has become the leader of the system shard.
  package func restart() {
    (leadingSince, silences, verdict, tablesPlaced, hasPendingPlacement) = (lane.now, FlapDetector(), nil, 0, false)
  }

  /// Records which nodes are down, to recognize nodes that fail repeatedly.
  func observe(_ nodes: [NodeView]) {
    silences.observe(nodes, at: lane.now, period: lane.settings.placement.suspectFor)
  }

  private static let byOperator = "an operator requested it"

  /// Validates an operator's request and returns the job to store in the catalog.
  package func job(for request: JobRequest) throws(Problem) -> Job {
    var job: Job
    switch request {
    case .cancel(let id):
      var known = try knownJob(id)
      guard !known.isOver, known.state != .saving else {
        throw Problem(.invalidArgument, "Job \(id) can no longer be cancelled: it is \(known.state).")
      }
      known.state = .cancelling
      return known
    case .drain(let node):
      job = Job(.drain, ShardID(0), members: [try view(of: node).member.initialVoter], reason: Self.byOperator)
    case .split(let shard, _), .detach(let shard, _), .merge(let shard), .move(let shard, _, _):
      guard let record = lane.catalog.shard(shard) else {
        throw Problem(.notFound, "Shard \(shard.rawValue) does not exist. GET /v1/shards lists the shards.")
      }
      guard let members = replicaSet.replica(shard)?.members, members.isKnown, lane.system.raft.configuration.isSettled
      else {
        throw Problem(
          .conflict, "The shard has no leader yet, or a membership change is in progress. Retry shortly.")
      }
      job = self.job(
        for: Decision(shard: shard, action: try action(request, record, members.voters), reason: Self.byOperator))
    }
    job.isManual = true
    if let rejection = lane.catalog.rejection(of: job) { throw Problem(rejection, of: .job(request)) }
    return job
  }

  private func action(_ request: JobRequest, _ record: ShardRecord, _ voters: [Member]) throws(Problem)
    -> Decision.Action
  {
    if case .move(_, let from, let to) = request {
      return .move(voters: try self.voters(voters, movingFrom: from, to: to))
    }
    guard areStaying(voters) else {
      throw Problem(.conflict, "The shard still has a replica on a removed node. Retry when it has moved.")
    }
    if case .detach(_, let name) = request {
      do throws(Rejection) { return .detach(StateKey.rowPrefix(try lane.catalog.find(name).id)) } catch {
        throw Problem(error, of: .job(request))
      }
    }
    if case .split(_, let text) = request {
      // The catalog rejects this job with advice, whatever its key is.
      guard !lane.catalog.isShared(record.id) else { return .split(at: []) }
      var key: [UInt8] = []
      do throws(Rejection) {
        try Array(text.utf8).withBytes { (path) throws(Rejection) in
          _ = try lane.catalog.table(record.table)?.appendComponents(path: path, openEnd: false, to: &key)
        }
      } catch { throw Problem(error, of: .job(request)) }
      return .split(at: key)
    }
    let right = lane.catalog.neighbour(of: record) ?? ShardID(0)
    if let bytes = replicaSet.replica(right)?.place.report?.bytes, bytes > lane.settings.placement.mergeBytes {
      throw Problem(
        .tooLarge,
        "Shard \(right.rawValue) has \(bytes) bytes; the limit for a merge is \(lane.settings.placement.mergeBytes)."
      )
    }
    return .merge(right: right)
  }

  /// Returns the voters after a move. `from` may name the node of any lane, and `to` stands for lane 0.
  private func voters(_ voters: [Member], movingFrom from: NodeID, to: NodeID) throws(Problem) -> [Member] {
    let target = try view(of: to.host)
    guard let old = voters.first(where: { $0.node == from }) ?? voters.first(where: { $0.node.host == from }),
      old.node != to, !voters.contains(where: { $0 != old && $0.node.host == to.host })
    else {
      throw Problem(
        .invalidArgument, "The shard's replicas are on \(voters). Move from one of these to a node without one.")
    }
    guard let new = target.lanes.first(where: { $0.member.node == to }) else {
      throw Problem(.nodeNotFound, "\(to.host) has no lane \(to.lane.rawValue). It uses \(target.lanes.count) lanes.")
    }
    guard target.state <= .suspect else {
      throw Problem(.conflict, "\(to) cannot take a replica now: it is \(target.state.text).")
    }
    return voters.map { $0 == old ? new.member : $0 }.sorted()
  }

  func view(of node: NodeID) throws(Problem) -> NodeView {
    guard let view = nodeViews.first(where: { $0.member.node == node }) else {
      throw Problem(.nodeNotFound, "\(node) is not a member. GET /v1/nodes lists the members.")
    }
    return view
  }

  package func knownJob(_ id: UInt64) throws(Problem) -> Job {
    guard let job = lane.catalog.job(id) else {
      throw Problem(.jobNotFound, "Job \(id) does not exist or has expired. GET /v1/jobs lists the jobs.")
    }
    return job
  }

  /// Returns the command to propose for `request`: the request itself, a smaller step of a tally, or a fence if it would be unsafe.
  package func checked(_ request: SplitMergeCommand, _ replica: Replica) throws(Rejection) -> SplitMergeCommand {
    guard request.epoch == replica.machine.span.epoch else { return request }
    let (configuration, size) = (replica.raft.configuration, replicaSet.bytes(of: replica))
    switch request.step {
    case .split(_, let child), .detach(_, let child):
      guard let initialVoters = lane.catalog.shard(child)?.initialVoters else {
        throw Rejection(.conflict, "The new shard is not in the leader's catalog yet.")
      }
      // The rows can go only to replicas on the same nodes.
      if configuration == Configuration(voters: initialVoters.map(Member.init)),
        !splitCopier.lacksSpace(toSplit: replica)
      {
        return request
      }
    case .tally(let start, let goal, let partBytes):
      guard !splitCopier.lacksSpace(toSplit: replica) else { break }
      // The job asks for a full step, because only this lane knows whether it has active clients.
      let fullBytes = lane.settings.limits.tallyStepBytes
      let stepBytes = lane.budget.backgroundStep(of: fullBytes, costing: .entries(bytes: fullBytes))
      let step = SplitMergeCommand.Step.tally(
        from: start, goal: goal - Int64(fullBytes - stepBytes),
        partBytes: lane.catalog.clusterVersion >= .fourth ? partBytes : nil)
      return SplitMergeCommand(step, epoch: request.epoch)
    case .freeze: if size.rows + size.rest <= mergedBytesMax { return request }
    case .fence, .absorb: return request
    }
    return SplitMergeCommand(.fence, epoch: request.epoch)
  }

  /// The size of the largest shard that can be merged into its neighbour.
  var mergedBytesMax: UInt64 { 2 * lane.settings.placement.mergeBytes }

  /// The voters of the system shard. During a membership change, these are the old voters.
  package var nodeViews: [NodeView] {
    let drained = lane.catalog.jobs.filter { $0.kind == .drain && !$0.isOver }.flatMap(\.members)
    let configuration = lane.system.raft.appliedConfiguration.configuration
    return (configuration.outgoing.isEmpty ? configuration.voters : configuration.outgoing).map { member in
      let (isMe, peer) = (member == lane.settings.me, peerSet.peer(member.node))
      let lanes = ([member] + configuration.lanes(of: member.node)).map { (member: $0, report: report(of: $0)) }
      let silence = lane.now - max(peer?.heardAt ?? .zero, leadingSince)
      let isDegraded = peer?.isDegraded == true || lanes.contains { $0.report?.isDegraded == true }
      let state: NodeView.State =
        if !isMe, !peerSet.isHeard(member.node) {
          silence >= lane.settings.placement.deadAfter ? .dead : .down
        } else if drained.contains(member.initialVoter) { .drained } else {
          isDegraded ? .degraded : silences.isSuspect(member) ? .suspect : .up
        }
      let disk = DiskUse(shares: lanes.compactMap(\.report?.disk)) ?? peer?.disk
      var view = NodeView(member, state, labels: peer?.labels ?? lane.settings.labels, disk: disk)
      view.lanes = lanes.map { LaneView($0.member, isAvailable: $0.report?.isDegraded == false) }
      return view
    }
  }

  /// Returns what a lane has reported about itself, or nil if it has not, or is silent.
  private func report(of member: Member) -> (isDegraded: Bool, disk: DiskUse)? {
    if member == lane.settings.me { return (leadership.isDegraded, spaceBudget.diskUse) }
    guard peerSet.isHeard(member.node), let peer = peerSet.peer(member.node) else { return nil }
    return peer.disk.map { (peer.isDegraded, $0) }
  }

  /// Returns whether no replica move or leadership transfer is running or pending.
  package func isBalanced(_ nodes: [NodeView]) -> Bool {
    let catalog = lane.catalog
    guard lane.system.raft.configuration.isSettled, lane.system.raft.appliedConfiguration.configuration.isSettled,
      !catalog.jobs.contains(where: { !$0.isOver && ($0.kind == .move || $0.kind == .leader) }),
      // A node that has just joined gets nothing until its first report.
      nodes.allSatisfy({ $0.disk != nil || $0.state >= .down })
    else { return false }
    if let last = verdict, lane.now < last.until, last.nodes == nodes, last.generation == catalog.generation {
      return last.isBalanced
    }
    let views = self.views(of: catalog.servingShards) { _ in nil }
    // A new leader waits for reports. After the cool-down, a shard without a leader counts as one that cannot move.
    let isInformed =
      lane.now - leadingSince >= lane.settings.placement.coolDown || views.allSatisfy { $0.leader != nil }
    let isBalanced = isInformed && LaneScheduler.isBalanced(views, among: nodes, settings: lane.settings.placement)
    verdict = (
      isBalanced, nodes, catalog.generation,
      lane.now + Nanoseconds(JobWork.balanceCacheTimePerShard.rawValue * UInt64(views.count))
    )
    return isBalanced
  }

  /// Whether a node runs nearly all transactions of some database.
  func hasClients(_ node: NodeID) -> Bool { clients.census.attractsLeaders(node) }

  /// Describes shards as they will be after their jobs. A call costs O(n) in the number of all shards.
  func views(of records: [ShardRecord], job: (ShardID) -> Job?) -> [ShardView] {
    let targets = ReplicaTargets(lane.catalog)
    return records.map { view(of: $0, job($0.id), targets) }
  }

  private func view(of record: ShardRecord, _ job: Job?, _ targets: ReplicaTargets) -> ShardView {
    guard let replica = replicaSet.replica(record.id), let report = replica.place.report, !report.isLost,
      let table = lane.catalog.table(record.table)
    else {
      return ShardView(record.id, voters: [], leader: nil)
    }
    var view = ShardView(record.id, voters: report.configuration.voters, leader: router.liveLeader(of: record.id))
    (view.replicasWanted, view.bytes, view.load) = (targets.count(of: table.description), report.bytes, report.load)
    view.clientHome = clients.census.home(of: record.id)
    (view.retainedBytes, view.isUnsettled, view.hasJob) = (
      report.retainedBytes, !report.configuration.isSettled, job != nil
    )
    view.hasLongTransaction = report.hasLongTransaction
    view.busyFor = lane.now - replica.place.busySince
    (view.sinceJob, view.sinceBusy) = (
      lane.now - replica.place.jobAt, lane.now - max(replica.place.busyAt, leadingSince)
    )
    if !report.splitKey.isEmpty, record.span.canSplit(at: report.splitKey), areStaying(view.voters) {
      view.splitKey = report.splitKey
      view.splitBytes = sizes.splitBytes(of: record.table, shardBytes: report.bytes)
    }
    if table.description.isParent {
      view.isShared = true
      view.isDatabase = table.description.isInSQLDatabase
      view.family = table.description.groupFamily
      // The report may be older than the last detach or drop.
      if !lane.catalog.mayDetach(view.splitKey, from: record.id) { view.splitKey = [] }
    }
    view.mayMerge = table.description.autoSplits && !record.isFirst && !record.isManual
    if table.description.shards > 1, case let bounds = table.plannedBounds {
      let missing = bounds.filter(record.span.canSplit)
      if !missing.isEmpty, areStaying(view.voters) { view.plannedKey = missing[missing.count / 2] }
      if bounds.contains(record.span.start) { view.mayMerge = false }
    }
    if lane.catalog.isRetained(table.id) { (view.splitKey, view.plannedKey, view.mayMerge) = ([], [], false) }
    if let job, job.kind == .leader { view.leader = job.members[0].node }
    if let job, job.kind == .move { view.move(to: job.members.map(Member.init)) }
    return view
  }

  func job(for decision: Decision) -> Job {
    var job = Job(.move, decision.shard, reason: decision.reason)
    switch decision.action {
    case .move(let voters): job.members = voters.map(\.initialVoter)
    case .lead(let member): (job.kind, job.members) = (.leader, [member.initialVoter])
    case .split(let key), .detach(let key):
      hasPendingPlacement = true
      (job.kind, job.key) = (decision.action == .detach(key) ? .detach : .split, key)
      job.members = replicaSet.replica(decision.shard)?.members.voters.map(\.initialVoter) ?? []
    case .merge(let right): (job.kind, job.other) = (.merge, right)
    }
    return job
  }

  /// Throws unless the shards on `leaving` can move immediately, because a removed node may be switched off soon.
  func checkCanRemove(_ leaving: [Member]) throws(Problem) {
    guard !leaving.isEmpty else { return }
    if lane.system.batchedBytes == 0, lane.system.appliedIndex == lane.system.raft.lastIndex {
      hasPendingPlacement = false
    }
    guard !hasPendingPlacement else {
      throw Problem(.conflict, "A table or shard is being created, possibly on \(leaving). Retry shortly.")
    }
    let nodes = nodeViews
    let lost = lane.catalog.shards.map(\.id).filter { shard in
      guard let report = replicaSet.replica(shard)?.place.report, report.isLost else { return false }
      return nodes.hosts(of: report.configuration.voters).contains(where: leaving.contains)
    }
    guard lost.isEmpty else {
      throw Problem(
        .conflict,
        "The shards \(lost.prefix(10).map(\.rawValue)) cannot be moved off \(leaving), because their rows were lost. "
          + HealthProblem.unrecoverableRemedy, retry: .never)
    }
    let stuck = lane.catalog.shards.filter { record in
      let report = replicaSet.replica(record.id)?.place.report
      let voters = report?.configuration.voters ?? record.initialVoters.map(Member.init)
      return nodes.hosts(of: voters).contains(where: leaving.contains)
        && (record.isPending || report == nil || router.liveLeader(of: record.id) == nil)
    }
    guard !stuck.isEmpty else { return }
    throw Problem(
      .conflict,
      "\(stuck.count) shards cannot be moved off \(leaving) now, including \(stuck.prefix(10).map(\.id.rawValue)): "
        + "they have no leader or are being split. Retry shortly, or see `fscluster status` and `fscluster jobs`. "
        + "If a shard has lost the majority of its replicas for good, use `fscluster recover`.")
  }

  /// Throws if the replicas of a responsive node in `leaving` have nowhere to go.
  ///
  /// A node that is down can always be removed: its replicas are useless, and otherwise two such nodes would block each
  /// other's removal.
  func checkReplacements(for leaving: [Member], among goal: [Member]) throws(Problem) {
    let views = nodeViews
    let responsive = views.filter { leaving.contains($0.member) && $0.state < .down }.map(\.member)
    // A joining node becomes a voter only once it responds, so it counts as up.
    let staying = goal.map { member in views.first { $0.member == member } ?? NodeView(member) }
    // Without a majority, Raft rejects the change with a more specific error.
    guard staying.count(where: { $0.state < .down }) > goal.count / 2,
      let lack = placementProblem(among: staying, for: { views.hosts(of: [$0]).allSatisfy(responsive.contains) })
    else { return }
    throw Problem(.conflict, "\(lack). Nothing was changed. Fix that, remove a down node first, or add a node.")
  }

  /// Describes the shards that have a leaving replica which none of `nodes` can take now. Returns nil if there are
  /// none.
  package func placementProblem(among nodes: [NodeView], for isLeaving: (Member) -> Bool) -> String? {
    let catalog = lane.catalog
    let targets = ReplicaTargets(catalog)
    let stuck = catalog.servingShards.filter { record in
      guard let voters = replicaSet.replica(record.id)?.members.voters, voters.contains(where: isLeaving),
        let table = catalog.table(record.table)
      else { return false }
      return !Scheduler.hasPlace(for: voters, wanted: targets.count(of: table.description), among: nodes)
    }
    guard !stuck.isEmpty else { return nil }
    let unfit = nodes.filter { $0.state > .suspect && $0.state != .drained }.map {
      "\($0.member.node) is \($0.state.text)"
    }
    return "No node can take the replicas of \(stuck.count) shards, including \(stuck.prefix(10).map(\.id.rawValue)): "
      + unfit.joined(separator: "; ")
  }

  /// Returns whether all `members` stay in the cluster, according to the newest configuration in the log, which
  /// `nodeViews` may lag behind. A shard must move off a leaving node before it is split.
  private func areStaying(_ members: [Member]) -> Bool {
    lane.system.raft.configuration.isSettled && members.allSatisfy(lane.system.raft.configuration.contains)
  }

  /// Chooses the initial voters of a table among the nodes that stay members whether a running membership change
  /// completes or is cancelled.
  ///
  /// A leaving node may be switched off before it learns of the table, and the shard would then wait for its vote
  /// forever.
  package func initialVoters(for table: TableDescription) throws(Rejection) -> [Member] {
    let count = ReplicaCounts(lane.catalog).count(of: table)
    let (all, configuration) = (nodeViews, lane.system.raft.configuration)
    let goal = configuration.goal.isEmpty ? configuration.voters : configuration.goal
    let staying = all.filter { goal.contains($0.member) }
    guard staying.count > min(count, all.count) / 2 else {
      throw Rejection(
        .conflict, "A membership change leaves too few nodes for a new table. Retry when it has finished."
      )
    }
    tablesPlaced += 1
    hasPendingPlacement = true
    if let voters = groups.initialVoters(count, for: table, among: staying) { return voters }
    return LaneScheduler.initialVoters(
      count, among: staying, turn: tablesPlaced, isFirstDatabase: isFirstDatabase(table))
  }

  /// Returns the shard that the table with this description would join, if that has been lost in a quorum recovery.
  package func lostShard(ofNewTable body: [UInt8]) -> ShardID? {
    let catalog = lane.catalog
    guard lane.appliedGeneration > .zero, let table = try? TableDescription.parse(body) else { return nil }
    return catalog.sharedShard(ofNew: table).flatMap { replicaSet.isReportedLost($0) ? $0 : nil }
  }

  /// Whether a new table starts the shard of the first SQL database.
  private func isFirstDatabase(_ table: TableDescription) -> Bool {
    let catalog = lane.catalog
    // A database's first table is its catalog. Other tables need no search.
    guard table.isInSQLDatabase, KeyValueTable.isMetadata(table.name) else { return false }
    return !catalog.shards.contains { catalog.table($0.table)?.description.isInSQLDatabase == true }
  }

  package func checkInvariants() {
    precondition(verdict?.until ?? .never >= leadingSince, "a cached verdict belongs to the current leadership")
  }
}

extension NodeView.State {
  /// The name of the state in the API.
  package var name: String {
    switch self {
    case .up: "up"
    case .suspect: "suspect"
    case .degraded: "degraded"
    case .drained: "drained"
    case .down: "down"
    case .dead: "dead"
    }
  }

  package var text: String {
    switch self {
    case .up: "up"
    case .suspect: "up, but has been down repeatedly"
    case .degraded: "low on disk space, slow or shutting down"
    case .drained: "drained"
    case .down, .dead: "down"
    }
  }
}
