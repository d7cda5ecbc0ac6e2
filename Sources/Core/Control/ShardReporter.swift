import FSEncoding
import FSPlacement
import FSPrimitives
import FSSchema
import FSStore
import FSTables

// Leaders report their shards to all nodes: immediately when the leader or the members change, and once a second while
// there are requests. Because messages can be lost, all shards are also reported in rotation, a few at a time. Nodes
// use the reports to route to shards of which they have no replica, and the scheduler uses them for its decisions.

package struct ReportSchedule {
  static let interval = Nanoseconds.milliseconds(500)
  static let refreshedMax = 64

  package var dueAt = Instant.zero
  /// The position of the rotation in the list of replicas.
  var position = 0
}

/// Reports the shards that this node leads to all nodes, and handles the reports of other nodes.
///
/// Invariant: the next periodic report is at most one interval away.
package final class ShardReporter {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let activity: ShardActivity
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let rerouter: Rerouter
  private let leadership: LeadershipTransfer
  private let lifecycle: ShardLifecycle
  private let detachPolicy: DetachPolicy
  private let clients: ClientTracker

  package private(set) var reporting = ReportSchedule()

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, activity: ShardActivity,
    peerSet: PeerSet, router: RequestRouter, rerouter: Rerouter, leadership: LeadershipTransfer,
    lifecycle: ShardLifecycle, detachPolicy: DetachPolicy, clients: ClientTracker
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.activity = activity
    self.peerSet = peerSet
    self.router = router
    self.rerouter = rerouter
    self.leadership = leadership
    self.lifecycle = lifecycle
    self.detachPolicy = detachPolicy
    self.clients = clients
  }

  /// Sends the reports that are due. Called at the end of a turn.
  @inline(__always) package func sendReportsWhenDue() {
    if lane.now >= reporting.dueAt || activity.hasChanged { sendReports() }
  }

  /// Makes the periodic report due at the end of this turn.
  package func reportSoon() { reporting.dueAt = lane.now }

  private func sendReports() {
    if lane.now >= reporting.dueAt {
      reporting.dueAt = lane.now + ReportSchedule.interval
      activity.measureLoadWhenDue()
      for _ in 0..<min(replicaSet.replicas.count, ReportSchedule.refreshedMax) {
        reporting.position = (reporting.position + 1) % replicaSet.replicas.count
        activity.noteChanged(replicaSet.replicas[reporting.position])
      }
    }
    let changed = activity.takeChanged()
    let shards = changed.filter { $0.isLeader && !$0.isGone }.map(report)
    var own = NodeReport(
      labels: lane.settings.labels, isDegraded: leadership.isDegraded, disk: spaceBudget.diskUse, shards: shards)
    own.hasSpareCapacity = activity.utilization.hasSpareCapacity
    own.spaceBytes = detachPolicy.spaceBytes
    own.clientLoads = clients.takeUnreported()
    for peer in peerSet.peers { peerSet.send(.report(own), to: peer.node) }
    reported(own, by: lane.settings.me.node)
  }

  private func report(of replica: Replica) -> ShardReport {
    var report = replicaSet.report(of: replica)
    report.hasLongTransaction = lane.now < replica.place.longTransactionUntil
    report.isLost = replica.isPlaceholder && replicaSet.isUnrecoverable(replica)
    guard !replica.lacksState, let table = replica.machine.catalog.ownTable, table.description.autoSplits
    else { return report }
    let bytes = divisibleBytes(of: replica, atMost: report.bytes)
    if replica.machine.isShared {
      let departing = detachPolicy.tableToDetach(from: replica, of: table, bytes: bytes)
      report.splitKey = departing.map(StateKey.rowPrefix) ?? []
      return report
    }
    var key = splitKey(of: replica, in: table, bytes: bytes)
    if key == nil, report.load >= lane.settings.placement.splitLoad, let sample = replica.place.sample, sample.isFull {
      key = sample.splitKey
      report.hasHotKey = key == nil
    }
    if let key, replica.machine.span.canSplit(at: key) { report.splitKey = key }
    return report
  }

  /// Returns the key at which a shard should be split because of its size. The parts that an earlier split or detach has counted are
  /// all separated, which reads no row.
  private func splitKey(of replica: Replica, in table: Table, bytes: UInt64) -> [UInt8]? {
    guard bytes >= lane.settings.placement.splitBytes else { return nil }
    if let key = replica.machine.tally?.middleKey { return key }
    let sizes = ShardSizePolicy(lane: lane, replicaSet: replicaSet)
    guard bytes >= sizes.splitBytes(of: table.id, shardBytes: bytes) else { return nil }
    return middleKey(of: replica).flatMap { ShardSpan.splitKey(near: $0, of: table) }
  }

  /// Returns the size by which a shard is split, or zero while a page is being loaded.
  ///
  /// A shard's totals count tombstones with its rows, but a split copies them to both halves. After a large deletion, each
  /// half would be split again until the tombstones expire. So the size is limited by an estimate of the rows alone, with a
  /// factor of two for its error.
  private func divisibleBytes(of replica: Replica, atMost bytes: UInt64) -> UInt64 {
    guard bytes >= lane.settings.placement.splitBytes, replica.machine.totals.history.records > 0 else { return bytes }
    do throws(PageMissing) {
      let estimate = try withBytes([StateKey.rowKind], StateKey.rowsEnd) { (from, to) throws(PageMissing) in
        try lane.store.estimatedBytes(replica.shard, from: from, to: to)
      }
      return min(bytes, 2 * estimate)
    } catch {
      pageLoader.load(error, for: .shard(replica.shard))
      return 0
    }
  }

  private func middleKey(of replica: Replica) -> [UInt8]? {
    do throws(PageMissing) {
      let key = try StateKey.rowsEnd.withBytes { (end) throws(PageMissing) in
        try lane.store.middleKey(replica.shard, before: end)
      }
      return key.flatMap { $0[0] == StateKey.rowKind ? Array($0.dropFirst(StateKey.rowPrefixBytes)) : nil }
    } catch {
      pageLoader.load(error, for: .shard(replica.shard))
      return nil
    }
  }

  // MARK: Receiving

  package func reported(_ report: NodeReport, by node: NodeID) {
    peerSet.noteReport(report, of: node)
    clients.reported(report.clientLoads, by: node)
    var led: [Replica] = []
    for shard in report.shards where shard.shard != lane.system.shard {
      if let replica = lifecycle.knownReplica(shard.shard) {
        if lifecycle.take(shard, of: replica, by: node) { led.append(replica) }
      } else if shard.shard >= lane.catalog.nextTable.shard {
        lifecycle.bufferEarlyReport(shard, by: node)
      }
    }
    guard !led.isEmpty, router.requests.count > 0 else { return }
    // After a failover thousands of shards have new leaders, but few of them have waiting requests.
    let wanted = Set(
      router.requests.handles { _ in true }.compactMap { router.requests[$0] }.map {
        if case .waitingForTable(let table) = $0.stage { lane.catalog.firstShard(of: table) } else { $0.shard }
      })
    for replica in led where wanted.contains(replica.shard) {
      router.tableGotLeader(replica)
      rerouter.leaderChanged(replica, to: node)
    }
  }

  package func checkInvariants() {
    precondition(reporting.dueAt <= lane.now + ReportSchedule.interval, "the next report is at most one interval away")
  }
}
