import FSAPI
import FSEncoding
import FSJournal
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

// The driver's interface besides `step`: buffers to write, completed reads, and state for probes and metrics.

extension Node {
  /// The shard that stores the catalog.
  package static let systemShard = ShardID.system

  /// Opens a lane from its newest superblock, the replica records, the catalog and the rest of the log. Sets
  /// `settings.me` to the incarnation of the data directory.
  ///
  /// The driver must flush every log segment before calling this. It must make `start` durable, including the block
  /// that recovery found (`Boots.noteFound`), after this call has accepted the directory and before the node's first
  /// step.
  package static func open(
    _ settings: NodeSettings, identity: StoreIdentity, start: NumberedStart, files: some LaneFiles,
    storeLimits: StoreLimits, journalSettings: JournalSettings, now: Instant
  ) throws(OpenError) -> Node {
    if let node = start.peers.rejectedBy { throw .outdated(by: node, me: identity.node) }
    try start.peers.versions.check(isSupportedBy: settings.supportedVersions)
    func open(skipsLostBlocks: Bool) throws(OpenError) -> Node {
      let opened = try Startup.open(
        settings, identity, start, files, storeLimits, journalSettings, skipsLostBlocks: skipsLostBlocks, now)
      let node = Node(opened, start: start, now: now)
      try node.versionGuard.checkAtStartup()
      return node
    }
    do throws(OpenError) { return try open(skipsLostBlocks: false) } catch {
      guard case .journal(.damage) = error else { throw error }
      // Discard the first attempt's store, including everything that was applied to it.
      storeLimits.memory.reset()
      guard let node = try? open(skipsLostBlocks: true), node.replicaSet.canGetLostLogs else { throw error }
      return node
    }
  }

  package var settings: NodeSettings { _read { yield lane.settings } }
  package func retirementLimits() -> RetirementLimits { historyBudget.retirementLimits() }
  /// Whether the log's start block is durable, which records this start of the node.
  package var isOpen: Bool { lane.isOpen }
  /// Whether `.closeRequested` has finished: the log is sealed, and everything that fit into it is durable.
  package var isClosed: Bool { lane.isClosed }
  package var transactionActivity: TransactionActivity {
    TransactionActivity(of: transactions, sessions: sessions, lane)
  }
  package func listLocks(includesHeld: Bool) -> [ListedLock] {
    ListedLock.all(in: transactions, includesHeld: includesHeld, lane)
  }
  /// Returns the rows of the report `tableSizes`. It may start to read pages.
  package func measure(_ tables: [TableID]) -> [[UInt8]] {
    tables.flatMap(TableSizes(lane: lane, replicaSet: replicaSet, pageLoader: pageLoader).rows)
  }
  /// The driver asks it how long to serve clients, and when to run large statements.
  package var budget: TurnBudget { lane.budget }
  /// The driver keeps it current.
  package var roles: RoleDirectory { lane.roles }
  package var statistics: NodeStatistics { lane.statistics }
  /// The nodes and their addresses, as of this node's applied state.
  package var nodeDirectory: NodeDirectory { peerSet.nodeDirectory }
  /// Increases whenever the tables, leaders, replicas or nodes in `knownShardsJSON` may have changed.
  package var routesGeneration: UInt64 { lane.routesGeneration }
  package var generation: Generation { lane.generation }
  package var appliedGeneration: Generation { lane.appliedGeneration }
  package var versionClaim: VersionClaim { versionGuard.claim }
  package var shortage: Shortage? { spaceBudget.shortage }
  /// For each applied entry, the time since this lane learned that it is committed.
  package var applyDelays: DecimalHistogram { raftDriver.applyDelays }
  /// How long the oldest committed entry of any replica has been waiting to be applied.
  package var oldestApplyDelay: Nanoseconds { ApplyBacklogSurvey(lane: lane, applier: applier).oldestAge }
  /// Describes the replicas whose committed entries have waited for at least `ageMin`, longest first.
  package func applyBacklogs(ageMin: Nanoseconds, countMax: Int) -> [ApplyBacklog] {
    ApplyBacklogSurvey(lane: lane, applier: applier).backlogs(ageMin: ageMin, countMax: countMax)
  }
  package var isOnlyCatchingUp: Bool { applier.isOnlyCatchingUp }
  package var scrubStatus: ScrubStatus { scrubber.scrubStatus }
  package var transactionGauges: TransactionGauges { transactions.monitor.gauges }
  package var clientLeaseGauges: ClientLeaseGauges { clientLeases.gauges }
  package var stuckClientLeases: [[UInt8]] { clientLeases.stuckLeases }
  package var diskStatus: DiskStatus { statusCollector.diskStatus }
  package var health: NodeHealth { statusCollector.health }
  package func ownStatus() -> NodeStatus { statusCollector.ownStatus() }
  package func knownShardsJSON(table name: String?) -> [UInt8] { renderer.knownShardsJSON(table: name) }
  package func knownShardsJSON(leaves: [String], partitioning: [UInt8]) -> [UInt8] {
    renderer.knownShardsJSON(leaves: leaves, partitioning: partitioning)
  }
  package func joinStatus(_ token: String) -> JoinStatus? { membership.joinStatus(token) }

  /// The number of requests that wait for a transaction in the shards that this node leads.
  package var lockWaiters: Int { transactions.participant.waits.count }

  /// Replaces `TransactionSettings.silentChecksMax` while the node runs. For tests.
  package func setSilentChecksMax(_ count: Int) { transactions.monitor.setSilentChecksMax(count) }

  /// From now on, reports no load for any shard. For tests.
  package func stopCountingLoad() { activity.stopCountingLoad() }

  /// Adds the node's members to the body of `GET /v1/diagnostics`, and keeps keys being sampled for the next call.
  package func addDiagnostics(to json: inout JSONObjectWriter, includesKeys: Bool, _ context: any WorkloadContext) {
    DiagnosticsRenderer(
      lane: lane, replicaSet: replicaSet, peerSet: peerSet, workload: workloadRenderer(context),
      relayedNodes: peerRelay.relayedNodes, rejections: staleDisks.rejections, load: activity.measureKeys(),
      activity: activity
    ).add(to: &json, includesKeys: includesKeys)
  }

  /// Adds only the members that `GET /v1/warnings` needs, and samples no keys.
  package func addWorkload(to json: inout JSONObjectWriter, _ context: any WorkloadContext) {
    workloadRenderer(context).add(to: &json)
  }

  private func workloadRenderer(_ context: any WorkloadContext) -> WorkloadRenderer {
    WorkloadRenderer(
      lane: lane, replicaSet: replicaSet, historyBudget: historyBudget, transactions: transactions, sessions: sessions,
      changeRetention: changeRetention, retentionAdmission: retentionAdmission, detachPolicy: detachPolicy,
      clientLeases: clientLeases, link: linkRunner.activity, context: context)
  }

  /// Returns the bytes of a log write. They are 4096-aligned and stay valid until the write's completion is reported.
  package func bytes(of write: JournalWrite) -> UnsafeRawBufferPointer { lane.journal.bytes(of: write) }

  /// Returns the bytes of a page or superblock that a checkpoint writes. They are aligned and valid as for a log write.
  package func bytes(of page: PageID) -> UnsafeRawBufferPointer { lane.store.bytes(of: page) }

  /// Handles a completed log read.
  package func logRead(
    _ id: ReadID, bytes: UnsafeRawBufferPointer, at time: Instant, into output: inout NodeEffects
  ) {
    lane.advance(to: time)
    lane.noteWork()
    swap(&lane.effects, &output)
    defer { swap(&lane.effects, &output) }
    guard lane.fault == nil else { return }
    raftDriver.completeRead(id, bytes: bytes)
  }

  /// Returns the handle of an SQL session. It is valid until the event `sessionClosed`, and must not be used after the node is gone.
  package func localSession(_ id: SessionID) -> any LocalSession { sessions.session(id) }

  /// Lets `body` call the sessions' handles, and appends the effects to `output`. `.turnEnded` must follow if `needsTurn`.
  ///
  /// Leases are checked against `time`, so the driver must read the clock after the sessions' input has arrived.
  package func runLocalSessions(at time: Instant, into output: inout NodeEffects, _ body: () -> Void) {
    #if PLANTED_BUGS
      let time = PlantedBug.directReadOldClock.isPlanted ? lane.now : time
    #endif
    lane.advance(to: time)
    swap(&lane.effects, &output)
    body()
    swap(&lane.effects, &output)
  }

  /// Returns whether a token or certificate is revoked, as of this node's applied state.
  package func isRevoked(_ kind: Revocation.Kind, serial: String) -> Bool {
    let catalog = lane.catalog
    return !catalog.revoked.isEmpty && catalog.isRevoked(Revocation(kind, spelled: serial))
  }

  /// Increases with every change to tables or revocations. Derived data may be cached until it does.
  package var catalogGeneration: UInt64 { lane.catalog.generation }

  /// Returns a table's description, as of this node's applied state.
  package func table(named name: String) -> Table? { lane.catalog.table(named: name) }

  /// Returns the lane of this node in which sessions can read the first shard of a table directly: its leader, or else a follower.
  /// Returns nil if there is none.
  package func servingLane(ofTable name: String) -> LaneID? {
    guard let table = lane.catalog.table(named: name),
      let replica = replicaSet.replica(lane.catalog.firstShard(of: table.id))
    else { return nil }
    let host = lane.settings.me.node.host
    if let leader = replica.leader, leader.host == host { return leader.lane }
    return replicaSet.offersReads(replica) ? replica.member(on: host)?.lane : nil
  }

  /// Whether this lane has applied its own admission to the cluster, and so has a catalog that can serve clients.
  package var isMember: Bool { lane.system.raft.appliedConfiguration.configuration.contains(lane.settings.me) }
  /// Whether this lane knows of no other node, not even a removed one. After a quorum recovery, it may have lost that knowledge.
  package var isOnlyNode: Bool {
    let host = lane.settings.me.node.host
    return isMember && Generation(of: lane.system.raft.term) == .zero
      && lane.system.raft.configuration.members.allSatisfy { $0.node.host == host }
      && lane.catalog.nodes.allSatisfy { $0.node.host == host }
      && peerSet.nodeDirectory.addresses.allSatisfy { $0.node.host == host }
  }
  /// This lane's part of the body of `GET /v1/transactions`.
  package var transactionListJSON: [UInt8] { transactions.monitor.listJSON }
  package var leader: NodeID? { lane.system.leader }
  package var isLeader: Bool { lane.system.isLeader }
  package var waitingRequests: Int { router.requests.count }
  /// The newest durable checkpoint and log block.
  package var durableEpoch: Epoch { lane.store.durableEpoch }
  package var durableSequence: UInt64 { lane.journal.watermark }
  /// This start, once its start block is durable. The driver must persist it in `Boots` before accepting any input.
  package var openedStart: OpenedStart? { lane.journal.openedStart }
  package var journalStatistics: JournalStatistics { lane.journal.statistics }
  /// The current and maximum size of the log's segments.
  package var logBytes: UInt64 { lane.journal.liveBytes }
  package var logBytesMax: UInt64 { lane.journal.capBytes }
  /// The memory that holds the bytes of every log write.
  package var logBlockMemory: UnsafeRawBufferPointer { lane.journal.blockMemory }
  package var storeStatistics: StoreStatistics { lane.store.statistics }
  /// Whether discarded trees or released snapshots may still have pages.
  package var hasPagesToFree: Bool { lane.store.mayHaveDiscarded }
  /// See `Store.operationCounts`.
  package var storeOperations: (changes: UInt64, accesses: UInt32) { lane.store.operationCounts }
  package var storeFreeSpace: StoreFreeSpace { lane.store.freeSpace }
  /// The size to which the page file may grow without a further loan, in pages.
  package var pageFileQuota: Int { Int(lane.store.quota.cap) }
  /// The space of all lanes together. Nil unless they share it.
  package var pooledSpace: PooledSpace? { diskLoan.pooledSpace }
  /// The driver may resize the page cache between two steps, and then reports `.cacheResized`.
  package var pageCache: PageCache { PageCache(lane.store) }

  /// Returns whether a tree references the page and an unmodified copy is in memory, so that bit rot would not lose it.
  package func isCleanInMemory(_ page: PageID) -> Bool { lane.store.isCleanInMemory(page) }
  /// Whether a peer has reported that the data directory is a stale copy.
  package var isOutdated: Bool { staleDisks.state.memory.rejectedBy != nil }
  /// Whether that has happened to any lane of this node. The driver must then close all links to other nodes.
  package var isRejected: Bool { lane.fault?.text.hasPrefix(HealthProblem.rejectionPrefix) == true }
  /// The peers of which this lane has recently rejected a clone.
  package var clonedPeers: [NodeID] { staleDisks.rejections.cloned }
  /// Returns whether the start with this nonce is the one whose payloads this lane accepts from a peer's data directory.
  package func hasAccepted(_ nonce: UInt64, of node: NodeID, _ incarnation: Incarnation) -> Bool {
    staleDisks.state.memory.mark(of: Member(node: node, incarnation: incarnation))?.nonce == nonce
  }
  /// The number of corrupt replicas that are waiting for repair.
  package var corruptReplicas: Int { replicaSet.readySet.corruptReplicas }
  /// The number of shards that have lost part of their log to damage and have not recovered it yet.
  package var lostLogs: Int { replicaSet.replicas.count { $0.raft.hardState.promised != nil } }

  /// Describes how a replica's totals differ from the entries of its tree. Returns nil unless the replica has its state
  /// and all its pages are in memory. For tests.
  package func differencesFromTotals(of shard: ShardID) -> [String]? {
    guard let replica = replicaSet.replica(shard), !replica.lacksState, var audit = installer.audit(for: replica) else {
      return nil
    }
    do throws(PageMissing) {
      let cursor = try lane.store.cursor(shard)
      var bytes: UInt64 = 0
      var isOn = try cursor.first()
      while isOn {
        let (key, value) = try cursor.row()
        _ = audit.take(key: key, value: value)
        bytes += UInt64(key.count + value.count)
        isOn = try cursor.next()
      }
      let counted = try lane.store.statistics(of: shard)?.bytes ?? 0
      return audit.differences(from: replica.machine.totals)
        + (bytes == counted ? [] : ["\(bytes) bytes, not \(counted)"])
    } catch { return nil }
  }

  /// Returns a page of a shard's tree that is not in memory, skipping the first `count` such pages. For tests.
  package func pageOnDiskOnly(after count: Int) -> (ShardID, PageID)? {
    var (scrub, left) = (PageScrub(), count)
    while true {
      do throws(PageMissing) {
        guard case .next(let read, _) = try scrub.next(lane.store) else { return nil }
        guard let read, let shard = read.shard, !shard.isIncoming, !lane.store.isInMemory(read.page) else { continue }
        left -= 1
        if left < 0 { return (shard, read.page) }
      } catch { return scrub.shard.map { ($0, error.page) } }
    }
  }
  /// The system shard's Raft group. This and the following properties let observers inspect the system shard.
  package var raft: RaftGroup { lane.system.raft }
  package var appliedIndex: LogIndex { lane.system.appliedIndex }
  /// The state hash at exactly `appliedIndex`, or nil while it is unknown.
  package var stateHash: UInt64? { lane.system.stateHash }
  /// Whether the state is exactly that at `appliedIndex`, with no entry partly applied.
  package var isBetweenEntries: Bool { lane.system.isBetweenEntries }
  /// The number of applied commands of the entry after `appliedIndex`.
  package var appliedOrdinal: UInt32 { lane.system.appliedOrdinal }
  package var totals: ShardTotals { lane.system.machine.totals }
  /// The number and size of the old row versions, and the size of the change indexes, in all replicas on this node.
  package var retained: (versions: UInt64, versionBytes: UInt64, changeBytes: UInt64) { replicaSet.retained }
  /// The size of the writes and locks that transactions have stored in the replicas on this node, and that are not resolved yet.
  package var intentBytes: UInt64 { replicaSet.intentBytes }
  package var pinnedSnapshotCount: Int { lane.catalog.pins.count }

  /// The names of the user tables, as of this node's applied state.
  package var tableNames: [String] {
    lane.catalog.allTables.filter {
      !$0.id.isSystem && !$0.description.isParent && !lane.catalog.isRetained($0.id)
        && lane.catalog.placement($0.id)?.state != .pending
    }
    .map(\.name)
  }
  package var catalog: Catalog { lane.catalog }
  /// Changes whenever the link to another datacenter does.
  package var linkEpoch: UInt64 { lane.catalog.linkEpoch }
  /// Whether this lane rejects clients' writes, for its cluster's role or for lack of a lease.
  package var rejectsClientWrites: Bool { lane.rejectsClientWrites }
  package var isPrimaryWithoutLease: Bool { lane.isPrimaryWithoutLease }
  package var failoverProblem: String? { failover.problem }
  package var linkActivity: LinkActivity { linkRunner.activity }
  package var linkBytesReceived: UInt64 { linkRunner.remote.receivedBytes }
  package var wallTime: DateTime { lane.wallTime }
  /// Only lane 0 knows the cluster's time. See `ClockExchange`.
  package var clusterTime: ClusterTimeEstimate? { peerDispatcher.clocks.estimate }
  package var clockDifference: ClusterClock.Difference? { peerDispatcher.clocks.difference }
  package func confirmClockJump() -> Int64 { peerDispatcher.clocks.confirmJump() }
  package var shards: [ShardID] { replicaSet.replicas.map(\.shard) }
  /// The shards that were touched in the current or the previous turn.
  package var activeShards: [ShardID] {
    var shards = replicaSet.readySet.touched.filter { !$0.isGone }.map(\.shard)
    for replica in replicaSet.readySet.settled where !replica.scheduling.isTouched && !replica.isGone {
      shards.append(replica.shard)
    }
    return shards
  }
  /// Visits the shards touched in the current turn without allocating. If `isTurnOver`, also visits those of the turn
  /// that has just ended.
  package func forEachActive(isTurnOver: Bool, _ body: (ShardID, ReplicaView) -> Void) {
    for replica in replicaSet.readySet.touched where !replica.isGone { body(replica.shard, ReplicaView(replica)) }
    guard isTurnOver else { return }
    for replica in replicaSet.readySet.settled where !replica.scheduling.isTouched && !replica.isGone {
      body(replica.shard, ReplicaView(replica))
    }
  }
  /// Returns a read-only view of a shard's replica, or nil if this node has none.
  package func view(of shard: ShardID) -> ReplicaView? { replicaSet.replica(shard).map(ReplicaView.init) }

  /// Increases whenever `nodeDirectory` changes. Cheap enough to compare in every turn.
  package var directoryGeneration: UInt64 { peerSet.nodeDirectory.generation }

  /// Whether this lane coordinates a transaction of the row API that is running a request, or has had one within `time`.
  package func hasInteractiveTransactions(usedWithin time: Nanoseconds) -> Bool {
    lane.fault == nil && transactions.coordinator.hasInteractive(usedWithin: time)
  }

  /// Whether advisory locks of this lane have yet to be released. After a stop, they would remain until its lease expires.
  package var hasAdvisoryLocks: Bool { lane.fault == nil && transactions.advisoryLocks.delaysStop }

  /// Whether a call of a row API transaction is pending. A stopping node accepts them even after it has reported `drained`.
  /// The decision of a parallel commit counts too, because its rows would otherwise stay blocked until the recovery.
  package var hasTransactionCalls: Bool {
    let pending = router.requests.handles { request in
      if case .shard(let call) = request.operation, case .decide = call.action { return true }
      return request.operation.isTransactionCall
    }
    return !pending.isEmpty
  }

  /// Returns whether a peer has been heard within an election timeout, directly or through a relay.
  package func hears(_ peer: NodeID) -> Bool { peerSet.isHeard(peer) }

  /// Whether a write of the `peers` file is in flight. A stopping process waits for it.
  package var isWritingPeerMemory: Bool { staleDisks.state.isWriting }

  /// Whether committed entries are left after this turn's apply budget. A later `.tick` continues with them.
  package var hasMoreToApply: Bool { applier.applyDeadline != .never }

  /// Lends `count` frames to read pages into (see `pageLoaded(_:in:at:into:)`).
  package func lendFrames(_ count: Int) -> [LentFrame] { lane.store.lendFrames(count) }

  /// Handles a completed page read. The bytes are verified before use.
  package func pageLoaded(
    _ read: PageRead, bytes: UnsafeRawBufferPointer, at time: Instant, into output: inout NodeEffects
  ) {
    finishPageRead(read, at: time, into: &output) { () throws(PageDamage) in try lane.store.pageLoaded(read, bytes) }
  }

  /// Handles a completed read into a lent frame, and replaces `frame` with another frame.
  package func pageLoaded(
    _ read: PageRead, in frame: inout LentFrame, at time: Instant, into output: inout NodeEffects
  ) {
    finishPageRead(read, at: time, into: &output) { () throws(PageDamage) in try lane.store.pageLoaded(read, in: &frame)
    }
  }

  private func finishPageRead(
    _ read: PageRead, at time: Instant, into output: inout NodeEffects, _ take: () throws(PageDamage) -> Void
  ) {
    lane.advance(to: time)
    lane.noteWork()
    swap(&lane.effects, &output)
    defer { swap(&lane.effects, &output) }
    guard lane.fault == nil else { return }
    let page = read.page
    do throws(PageDamage) { try take() } catch { return repair.pageLost(read.missing, error.description) }
    if checkpointer.checkpoint.awaitsPage == page { spaceBudget.noteChange() }
    let waiting = pageLoader.take(page).handles
    // A snapshot of an otherwise idle group may be waiting for this page.
    for replica in replicaSet.readySet.withSnapshotWork where replica.snapshotAwaitsPage(page) {
      replicaSet.touch(replica)
    }
    applier.pageArrived(page)
    reencryptor.pageArrived(page)
    for handle in waiting where router.requests[handle]?.stage == .waitingForPage(page) { readPath.retry(handle) }
  }

  /// Handles a completed scrub read.
  package func scrubbed(
    _ read: ScrubRead, bytes: UnsafeRawBufferPointer, at time: Instant, into output: inout NodeEffects
  ) {
    lane.advance(to: time)
    lane.noteWork()
    swap(&lane.effects, &output)
    defer { swap(&lane.effects, &output) }
    lane.budget.spendInBackground(.bytes(bytes.count))
    scrubber.readCompleted(read, bytes: bytes)
  }

  /// The birth epoch of the pages that are changed now. None of them has been written yet.
  package var currentEpoch: Epoch { lane.store.epoch }

  /// Starts to remove the pages born before `cutoff`, and all log blocks written so far, from the disk. It replaces an
  /// unfinished pass. This is a call and not an event, so that `reencryption` never reports the previous pass.
  package func beginReencryption(before cutoff: Epoch, at time: Instant) {
    lane.advance(to: time)
    lane.noteWork()
    reencryptor.begin(before: cutoff)
  }

  /// The latest re-encryption pass, or nil if none has begun since startup.
  package var reencryption: ReencryptionStatus? { reencryptor.status }

  package var scrubFinishedAt: Instant? { scrubber.scrub.finishedAt }

  /// Whether the page file contains rows of a snapshot that is not installed yet.
  package var hasIncomingSnapshot: Bool {
    replicaSet.readySet.withSnapshotWork.contains {
      $0.receiving.incoming.map { $0.entries > 0 || $0.update != nil } ?? false
    }
  }

  /// The additional page memory that the next checkpoint may need, in bytes.
  package var bytesToCopy: Int { lane.store.framesToCopy * Store.pageBytes }
}

/// A read-only view of a replica.
package struct ReplicaView {
  private let replica: Replica
  init(_ replica: Replica) { self.replica = replica }

  package var raft: RaftGroup { replica.raft }
  package var isLeader: Bool { replica.isLeader }
  package var leader: NodeID? { replica.leader }
  package var isPlaceholder: Bool { replica.isPlaceholder }
  package var span: ShardSpan { replica.machine.span }
  /// The tables that the shard serves, sorted by ID, followed by the closed ones that still have rows.
  package var tables: [TableID] { replica.machine.catalog.allTables.map(\.id) + replica.machine.catalog.dropping }
  package var appliedIndex: LogIndex { replica.appliedIndex }
  package var appliedOrdinal: UInt32 { replica.appliedOrdinal }
  /// The timestamp of the last applied command.
  package var latestVersion: Timestamp { replica.latestVersion }
  /// The newest timestamp that has been closed for a read, or zero.
  package var closedThrough: Timestamp { replica.reads.closedThrough }
  package var isBetweenEntries: Bool { replica.isBetweenEntries }
  /// The state hash at exactly `appliedIndex`, or nil while it is unknown.
  package var stateHash: UInt64? { replica.stateHash }
  package var totals: ShardTotals { replica.machine.totals }
  /// The number of snapshots that this process has installed.
  package var installed: UInt64 { replica.installed }
  /// Whether the shard still has rows of a dropped table.
  package var hasRowsToPurge: Bool { !replica.machine.catalog.dropping.isEmpty }
  /// The next entry to apply, or nil if there is none or it is still being read.
  package var nextCommitted: Entry? { replica.nextCommitted }
  /// What the next command is waiting for, such as `a page` or `memory`. Nil if it needs only its share of a turn.
  package var applyObstacle: String? {
    replica.apply.awaitedPage != nil ? "a page" : replica.apply.applyStall.map { "\($0)" }
  }

  /// A summary that stays equal as long as the log, state, members, term, vote and role do not change.
  package struct Marks: Equatable {
    let last, commit, durable, applied, configuration, appliedConfiguration: LogIndex
    let term, lastTerm: Term
    let vote, stateHash, totalHash, installed: UInt64
    let ordinal: UInt32
    let isLeader, isQuiescent, isHardStateDurable, hasPromised, isPlaceholder, isBetweenEntries: Bool
  }

  package var marks: Marks {
    let raft = replica.raft
    let hardState = raft.hardState
    return Marks(
      last: raft.lastIndex, commit: raft.commitIndex, durable: raft.durableIndex, applied: replica.appliedIndex,
      configuration: raft.configurationIndex, appliedConfiguration: raft.appliedConfigurationIndex,
      term: hardState.term,
      lastTerm: raft.lastTerm, vote: hardState.vote?.incarnation.rawValue ?? 0, stateHash: replica.stateHash ?? 0,
      totalHash: replica.machine.totals.stateHash, installed: replica.installed, ordinal: replica.appliedOrdinal,
      isLeader: raft.isLeader, isQuiescent: raft.isQuiescent, isHardStateDurable: raft.isHardStateDurable,
      hasPromised: hardState.promised != nil, isPlaceholder: replica.isPlaceholder,
      isBetweenEntries: replica.isBetweenEntries)
  }
}
