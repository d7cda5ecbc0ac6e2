import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Passes a request that runs on this node to the component for its operation.
///
/// It has no state of its own.
final class RequestDispatcher {
  private let lane: Lane
  private let router: RequestRouter
  private let leadership: LeadershipTransfer
  private let readPath: ReadPath
  private let proposer: Proposer
  private let writePath: WritePath
  private let upgrades: UpgradeService
  private let settings: SettingsService
  private let retiredTables: RetiredTables
  private let historyGC: HistoryGC
  private let placementAdvisor: PlacementAdvisor
  private let jobRunner: JobRunner
  private let membership: Membership
  private let statusCollector: StatusCollector
  private let diagnostics: DiagnosticRelay
  private let transactions: Transactions
  private let feeds: ChangeFeeds
  private let linkService: LinkService
  private let failover: Failover
  private let resharding: ReshardingAdmission
  private let clientLeases: ClientLeaseService
  private let retention: RetentionAdmission

  init(
    lane: Lane, router: RequestRouter, leadership: LeadershipTransfer, readPath: ReadPath, proposer: Proposer,
    writePath: WritePath, upgrades: UpgradeService, settings: SettingsService, retiredTables: RetiredTables,
    historyGC: HistoryGC, placementAdvisor: PlacementAdvisor,
    jobRunner: JobRunner,
    membership: Membership, statusCollector: StatusCollector, diagnostics: DiagnosticRelay, transactions: Transactions,
    feeds: ChangeFeeds, linkService: LinkService, failover: Failover, resharding: ReshardingAdmission,
    clientLeases: ClientLeaseService, retention: RetentionAdmission
  ) {
    self.lane = lane
    self.router = router
    self.leadership = leadership
    self.readPath = readPath
    self.proposer = proposer
    self.writePath = writePath
    self.upgrades = upgrades
    self.settings = settings
    self.retiredTables = retiredTables
    self.historyGC = historyGC
    self.placementAdvisor = placementAdvisor
    self.jobRunner = jobRunner
    self.membership = membership
    self.statusCollector = statusCollector
    self.diagnostics = diagnostics
    self.transactions = transactions
    self.feeds = feeds
    self.linkService = linkService
    self.failover = failover
    self.resharding = resharding
    self.clientLeases = clientLeases
    self.retention = retention
  }

  /// Executes a request on this node, which leads the shard unless any node can serve the operation.
  func runHere(_ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest) {
    switch request.operation {
    case .clusterStatus, .nodesStatus, .recover: return statusCollector.startStatusRound(handle)
    case .diagnostics(let wanted): return diagnostics.start(handle, wanted, deadline: request.deadline)
    case .follower: return readPath.readHere(replica, handle)
    case .transaction(let call): return transactions.calls.handle(handle, request, call)
    case .scoped(_, .transaction(let call)): return transactions.calls.handle(handle, request, call)
    case .scoped(.storage, let operation) where !operation.isComputedWrite:
      return router.route(handle, as: operation, .removedStorageScope)
    case .scoped, .alterTable:
      return router.finish(handle, Reply(Problem(.notSupported, "This operation needs an SQL session.")))
    case .shard(let request):
      guard case .sequence(let key, let operation) = request.action else {
        return transactions.participant.execute(replica, handle, request)
      }
      return transactions.sequences.execute(operation, on: key, replica, handle)
    case .upgrade(let call): return upgrades.handle(handle, call)
    case .settings(let change): return settings.handle(handle, change)
    case .feed(let call): return feeds.handle(handle, call)
    case .link(let call): return linkService.handle(handle, call)
    case .lease(let call): return failover.handle(handle, call)
    case .clientLease(let call): return clientLeases.handle(handle, request, call, at: replica)
    case .linkActivity: return linkService.reportActivity(handle)
    case .changes(let request):
      guard case .start(let created) = request.action,
        let reply = readPath.changeReader.replyToStart(request.span, for: created, at: replica)
      else { break }
      return router.finish(handle, reply)
    case .shardAdmin(replica.shard, .splitOrMerge(let command)) where replica !== lane.system:
      return resharding.execute(command, replica, handle, request)
    case .transferLeadership(let shard, let target):
      guard shard == replica.shard else {
        let text = "There is no shard \(shard.rawValue). GET /v1/shards lists all shards."
        return router.finish(handle, Reply(Problem(.notFound, text)))
      }
      return leadership.transfer(replica, handle, to: target)
    case .shardAdmin(replica.shard, .place(let voters)) where replica !== lane.system:
      membership.place(replica, on: voters)
      return router.finish(handle, leadership.obstacleToMove(of: replica).map { Reply($0) } ?? Reply(outcome: .started))
    case .createTable(let body):
      guard let shard = placementAdvisor.lostShard(ofNewTable: body) else { break }
      return router.finish(handle, Reply(.unrecoverable(shard)))
    case .changeMembers, .setNode, .removeNode, .job, .join: return planMembers(replica, handle, request)
    // Confirm the catalog first, because a table that this leader does not know yet would not be held.
    case .pinSnapshot where !request.isPrepared: return readPath.read(replica, handle)
    default: break
    }
    if request.operation.isWrite { return writePath.plan(replica, handle, request) }
    readPath.read(replica, handle)
  }

  func encodeCatalogChange(
    _ replica: Replica, _ operation: Operation, _ catalog: Catalog
  ) throws(Rejection) {
    switch operation {
    case .createTable(let body):
      let description = try TableDescription.parse(body)
      try catalog.checkColocation(of: description)
      lane.commands.createTable(
        description, initialVoters: try placementAdvisor.initialVoters(for: description).map(\.initialVoter))
    case .dropTable(let name):
      let table = try catalog.find(name)
      guard !table.id.isSystem else {
        throw Rejection(.forbidden, "Table \(name) is a system table and cannot be dropped.", table: name)
      }
      guard !retiredTables.admits(table.id) else {
        return lane.commands.subscription(.retire(table.id, replacedAt: nil))
      }
      lane.commands.dropTable(table.id)
    case .revoke(let kind, let serial):
      try lane.commands.revoke(Revocation(kind, spelled: serial))
    case .setNode(let record): try lane.commands.setNode(record)
    case .pinSnapshot(let owner, let milliseconds, let past):
      if past != nil { try catalog.require(.fourth, for: "Pinning a past snapshot") }
      try retention.admitPin(owner: owner)
      try lane.commands.pin(owner: owner, milliseconds: milliseconds, past: past)
    case .renewSnapshot(let snapshot, let milliseconds): try lane.commands.renew(snapshot, milliseconds: milliseconds)
    case .releaseSnapshot(let snapshot): lane.commands.release(snapshot)
    case .removeNode(let node):
      guard var record = membership.knownRecord(of: node) else {
        throw Rejection(.conflict, "\(node) is not in the node directory.")
      }
      record.isRemoved = true
      try lane.commands.setNode(record)
    case .clientLease(let call): try clientLeases.encode(call, for: replica)
    case .subscription(.replace(let table, let timestamp)) where retiredTables.admits(table):
      lane.commands.subscription(.retire(table, replacedAt: timestamp))
    case .subscription(let command):
      if command.changesCoverage { try catalog.require(.fourth, for: "A feed of a partitioned table") }
      if case .renew(_, _, _, .some, _) = command {
        try catalog.require(.fourth, for: "The owner of a feed's bookmark")
      }
      if case .recordBackup = command { try catalog.require(.fourth, for: "The result of a backup") }
      try retention.admit(command)
      lane.commands.subscription(command)
    case .replicaRule(let command):
      lane.commands.replicaRule(command)
    case .settingCommand(let command):
      lane.commands.setting(command)
    case .upgradeCommand(let command):
      try catalog.require(command.requiredVersion, for: "The command")
      lane.commands.upgrade(command)
    case .linkCommand(let command, let term):
      guard term ?? replica.raft.term == replica.raft.term else {
        throw Rejection(.conflict, "The leader has changed.")
      }
      guard case .create(let description, _) = command else { return lane.commands.link(command) }
      lane.commands.link(
        command, initialVoters: try placementAdvisor.initialVoters(for: description).map(\.initialVoter))
    case .changes(let request):
      guard case .start(let created) = request.action else { preconditionFailure("only writes are planned") }
      lane.commands.capture(CaptureCommand(isCapturing: true, catalogVersion: created))
    case .shardAdmin(replica.shard, .capture(let command)): lane.commands.capture(command)
    case .shardAdmin(let shard, _) where replica === lane.system || shard != replica.shard: throw noShard(shard)
    case .shardAdmin(_, .hold(let milliseconds, _)): lane.commands.hold(milliseconds: milliseconds)
    case .shardAdmin(_, .close): lane.commands.close()
    case .shardAdmin(_, .sharedTable(let command)): lane.commands.sharedTable(command)
    case .shardAdmin(_, .splitOrMerge(let command)):
      lane.commands.splitOrMerge(try placementAdvisor.checked(command, replica))
    default: preconditionFailure("only writes are planned")
    }
  }

  /// Returns the error for a shard without a local replica. The node may not have had space to create it yet.
  private func noShard(_ shard: ShardID) -> Rejection {
    lane.catalog.shard(shard) == nil
      ? Rejection(.tableNotFound, "The table no longer exists.")
      : Rejection(.conflict, "This node has no replica of the shard yet.")
  }

  /// Replies to the request that started or cancelled a job.
  func jobApplied(_ id: UInt64, _ handle: RequestHandle) {
    guard router.requests[handle] != nil else { return }
    jobRunner.jobChanged(id)
    router.finish(handle, statusCollector.jobs(.one(id), outcome: .started))
  }

  /// Plans a membership request on the leader, once the node directory is known to be current.
  private func planMembers(_ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest) {
    guard replica.canRead(at: lane.now) else { return readPath.read(replica, handle) }
    if !handleMembershipRequest(replica, handle, request) { writePath.plan(replica, handle, request) }
  }

  /// Continues a write for which a read barrier has confirmed that the catalog is current.
  func writeConfirmed(_ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest) {
    if handleMembershipRequest(replica, handle, request) { return }
    if case .pinSnapshot = request.operation, !request.isPrepared { return historyGC.holdTables(handle, request) }
    writePath.planConfirmed(replica, handle, request)
  }

  /// Handles the membership and job parts of a request. Returns true if no further planning is needed.
  private func handleMembershipRequest(_ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest) -> Bool {
    switch request.operation {
    case .changeMembers(let change): membership.changeMembers(replica, handle, change)
    case .job(let command):
      do throws(Problem) {
        lane.commands.set(try placementAdvisor.job(for: command), at: lane.jobTime)
        proposer.append(replica, handle)
      } catch { router.finish(handle, Reply(error)) }
    case .join(let token, let step):
      do throws(Problem) { try membership.planJoin(token, step, handle) } catch { router.finish(handle, Reply(error)) }
    case .setNode(let record) where !record.isRemoved && lane.catalog.node(record.node)?.isRemoved == true:
      router.finish(
        handle, Reply(Problem(.nodeInUse, "\(record.node) was removed, and names cannot be reused. Choose another.")))
    case .removeNode(let node):
      guard let problem = membership.removalProblem(replica, of: node) else { return false }
      router.finish(handle, Reply(problem))
    default: return false
    }
    return true
  }
}
