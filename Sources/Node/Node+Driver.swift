import FSJournal
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

// What the driver asks besides stepping: bytes to write, bytes that were read, facts for probes and metrics.

extension Node {
  /// The shard with the catalog.
  package static let systemShard = ShardID.system

  /// Opens a lane: newest superblock, the shards' records, the catalog, the log behind it. `settings.me` gets the incarnation of the
  /// directory.
  ///
  /// `start` must be durable, with the block that it found (`Boots.noteFound`), before the node's first step, and not before this
  /// has accepted the directory. Before recovery the driver flushes every segment.
  package static func open(
    _ settings: NodeSettings, identity: StoreIdentity, start: NumberedStart, files: some LaneFiles,
    storeLimits: StoreLimits, journalSettings: JournalSettings, now: Instant
  ) throws(OpenError) -> Node {
    if let node = start.peers.refusedBy { throw .outdated(by: node, me: identity.node) }
    func open(skipsLostBlocks: Bool) throws(OpenError) -> Node {
      let opened = try Startup.open(
        settings, identity, start, files, storeLimits, journalSettings, skipsLostBlocks: skipsLostBlocks, now)
      return Node(opened, start: start, now: now)
    }
    do throws(OpenError) { return try open(skipsLostBlocks: false) } catch {
      guard case .journal(.damage) = error else { throw error }
      // Whatever was applied meanwhile is gone with the store.
      storeLimits.memory.reset()
      guard let node = try? open(skipsLostBlocks: true), node.replicaSet.canGetLostLogs else { throw error }
      return node
    }
  }

  package var settings: NodeSettings { _read { yield lane.settings } }
  /// The log's start block is durable: this start of the node is on record.
  package var isOpen: Bool { lane.isOpen }
  /// After `.closeRequested`: everything is durable and sealed, but for what found no room in a full log.
  package var isClosed: Bool { lane.isClosed }
  package var statistics: NodeStatistics { lane.statistics }
  /// Who the nodes are and where, as far as this one has applied the log.
  package var nodeDirectory: NodeDirectory { peerSet.nodeDirectory }
  /// Rises whenever `knownShardsJSON` may have other tables, leaders, replicas or nodes.
  package var routesGeneration: UInt64 { lane.routesGeneration }
  package var generation: Generation { lane.generation }
  package var appliedGeneration: Generation { lane.appliedGeneration }
  package var shortage: Shortage? { spaceBudget.shortage }
  package var onlyCatchesUp: Bool { applier.onlyCatchesUp }
  package var scrubStatus: ScrubStatus { scrubber.scrubStatus }
  package var diskStatus: DiskStatus { statusCollector.diskStatus }
  package func ownStatus() -> NodeStatus { statusCollector.ownStatus() }
  package func knownShardsJSON(table name: String?) -> [UInt8] { renderer.knownShardsJSON(table: name) }
  package func joinStanding(_ token: String) -> JoinStanding? { membership.joinStanding(token) }

  /// The bytes of a log write: 4096-aligned, stable until its completion is told.
  package func bytes(of write: JournalWrite) -> UnsafeRawBufferPointer { lane.journal.bytes(of: write) }

  /// The bytes of a page or superblock that a checkpoint ordered to be written; aligned and stable likewise.
  package func bytes(of page: PageID) -> UnsafeRawBufferPointer { lane.store.bytes(of: page) }

  /// A log read has completed.
  package func logRead(
    _ id: ReadID, bytes: UnsafeRawBufferPointer, at time: Instant, into output: inout NodeEffects
  ) {
    lane.advance(to: time)
    swap(&lane.effects, &output)
    defer { swap(&lane.effects, &output) }
    guard lane.fault == nil else { return }
    raftDriver.completeRead(id, bytes: bytes)
  }

  /// Whether a token or certificate was revoked, as far as this node has applied the log.
  package func isRevoked(_ kind: Revocation.Kind, serial: String) -> Bool {
    let catalog = lane.catalog
    return !catalog.revoked.isEmpty && catalog.isRevoked(Revocation(kind, spelled: serial))
  }

  /// Rises with every change of tables or revocations: what was derived from them may be kept until it does.
  package var catalogGeneration: UInt64 { lane.catalog.generation }

  /// As far as this node has applied the log.
  package func table(named name: String) -> TableDescription? { lane.catalog.table(named: name)?.description }

  package var leader: NodeID? { lane.system.leader }
  package var isLeader: Bool { lane.system.isLeader }
  package var waitingRequests: Int { router.requests.count }
  /// The newest checkpoint and log block that are durable.
  package var durableEpoch: Epoch { lane.store.durableEpoch }
  package var durableSequence: UInt64 { lane.journal.watermark }
  /// This start, once its start block is durable. To be made durable in `Boots` before anything is taken from anybody.
  package var openedStart: OpenedStart? { lane.journal.openedStart }
  package var journalStatistics: JournalStatistics { lane.journal.statistics }
  /// Of the segments that hold the log, and what they may have.
  package var logBytes: UInt64 { lane.journal.liveBytes }
  package var logBytesMax: UInt64 { lane.journal.capBytes }
  package var storeStatistics: StoreStatistics { lane.store.statistics }
  package var storeRoom: StoreFreeSpace { lane.store.freeSpace }
  /// How near the memory of pages is to the processor that asks.
  package var frameNearness: (near: Int, resident: Int) { lane.store.limits.memory.nearness() }

  /// Rot would not lose the page: a tree leads to it, and it is in memory as it is on the disk.
  package func isCleanInMemory(_ page: PageID) -> Bool { lane.store.isCleanInMemory(page) }
  /// A peer has said that this is an old copy of the data directory.
  package var isOutdated: Bool { fencing.admission.memory.refusedBy != nil }
  /// For observers: shards of which the state is lost here, until it comes anew.
  package var lostStates: Int { replicaSet.attention.lostStates }
  /// Shards of whose logs damage has taken a part that they do not have again yet.
  package var lostLogs: Int { replicaSet.replicas.count { $0.raft.hardState.promised != nil } }

  /// For tests: some page of a shard's tree that is not in memory, and the shard.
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
  /// For observers: of the system's shard, if nothing else is said.
  package var raft: RaftGroup { lane.system.raft }
  package var appliedIndex: LogIndex { lane.system.appliedIndex }
  /// Of the state at exactly `appliedIndex`; nil while it is not known.
  package var stateHash: UInt64? { lane.system.stateHash }
  /// The state is exactly that of `appliedIndex`.
  package var isBetweenEntries: Bool { lane.system.isBetweenEntries }
  /// How many commands of the entry behind `appliedIndex` are applied.
  package var appliedOrdinal: UInt32 { lane.system.appliedOrdinal }
  package var totals: ShardTotals { lane.system.machine.totals }
  package var keptSnapshotCount: Int { lane.catalog.pins.count }

  /// Of clients, as far as this node has applied the log.
  package var tableNames: [String] { lane.catalog.allTables.filter { !$0.id.isSystem }.map(\.name) }
  package var catalog: Catalog { lane.catalog }
  package var shards: [ShardID] { replicaSet.replicas.map(\.shard) }
  /// Those to which something may have happened since the turn before this one.
  package var activeShards: [ShardID] {
    var shards = replicaSet.attention.touched.filter { !$0.isGone }.map(\.shard)
    for replica in replicaSet.attention.settled where !replica.scheduling.isTouched && !replica.isGone {
      shards.append(replica.shard)
    }
    return shards
  }
  /// The same without a list: in the middle of a turn those of this one, behind its end those of the one that has ended too.
  package func forEachActive(isTurnOver: Bool, _ body: (ShardID, ReplicaView) -> Void) {
    for replica in replicaSet.attention.touched where !replica.isGone { body(replica.shard, ReplicaView(replica)) }
    guard isTurnOver else { return }
    for replica in replicaSet.attention.settled where !replica.scheduling.isTouched && !replica.isGone {
      body(replica.shard, ReplicaView(replica))
    }
  }
  /// What observers see of a shard; nil when there is no replica here.
  package func view(of shard: ShardID) -> ReplicaView? { replicaSet.replica(shard).map(ReplicaView.init) }

  /// Cheap enough to be compared in every turn: what was derived from `nodeDirectory` may be kept until it rises.
  package var directoryGeneration: UInt64 { peerSet.nodeDirectory.generation }

  /// A process that stops waits for that.
  package var isWritingPeerMemory: Bool { fencing.admission.isWriting }

  /// This turn has applied its share; a later one goes on with a `.tick`.
  package var hasMoreToApply: Bool { applier.applyDeadline != .never }

  /// Memory for so many pages on their way from the disk (`pageLoaded(_:in:at:into:)`).
  package func lendFrames(_ count: Int) -> [LentFrame] { lane.store.lendFrames(count) }

  /// The driver read a page. The bytes are checked before anybody sees them.
  package func pageLoaded(
    _ read: PageRead, bytes: UnsafeRawBufferPointer, at time: Instant, into output: inout NodeEffects
  ) {
    pageCame(read, at: time, into: &output) { () throws(PageDamage) in try lane.store.pageLoaded(read, bytes) }
  }

  /// The same, of one that was read into a lent frame. Another one stands there afterwards.
  package func pageLoaded(
    _ read: PageRead, in frame: inout LentFrame, at time: Instant, into output: inout NodeEffects
  ) {
    pageCame(read, at: time, into: &output) { () throws(PageDamage) in try lane.store.pageLoaded(read, in: &frame) }
  }

  private func pageCame(
    _ read: PageRead, at time: Instant, into output: inout NodeEffects, _ take: () throws(PageDamage) -> Void
  ) {
    lane.advance(to: time)
    swap(&lane.effects, &output)
    defer { swap(&lane.effects, &output) }
    guard lane.fault == nil else { return }
    let page = read.page
    do throws(PageDamage) { try take() } catch { return repair.pageLost(read.missing, error.description) }
    if checkpointer.checkpoint.awaitsPage == page { spaceBudget.noteChange() }
    let waiting = pageLoader.take(page).handles
    // A snapshot may wait for it, of a group to which nothing else happens.
    for replica in replicaSet.attention.moving where replica.awaitsPageToMove(page) { replicaSet.touch(replica) }
    applier.pageArrived(page)
    for handle in waiting where router.requests[handle]?.stage == .waitingForPage(page) { readPath.runRead(handle) }
  }

  /// The bytes of a scrubbing read have come.
  package func scrubbed(
    _ read: ScrubRead, bytes: UnsafeRawBufferPointer, at time: Instant, into output: inout NodeEffects
  ) {
    lane.advance(to: time)
    swap(&lane.effects, &output)
    defer { swap(&lane.effects, &output) }
    scrubber.readCompleted(read, bytes: bytes)
  }

  package var scrubFinishedAt: Instant? { scrubber.scrub.finishedAt }

  /// Of a snapshot something is in the page file, and it has not taken the state's place.
  package var hasIncomingSnapshot: Bool {
    replicaSet.attention.moving.contains { $0.receiving.incoming.map { $0.entries > 0 } ?? false }
  }

  /// Entries that the table of pages has now.
  package var pageTableEntries: Int { lane.store.tablePages }
  /// Memory for pages that the next checkpoint may want beside what there is.
  package var bytesToCopy: Int { lane.store.framesToCopy * Store.pageBytes }
}

/// A replica, for observers.
package struct ReplicaView {
  private let replica: Replica
  init(_ replica: Replica) { self.replica = replica }

  package var raft: RaftGroup { replica.raft }
  package var isLeader: Bool { replica.isLeader }
  package var isVacant: Bool { replica.isVacant }
  package var span: ShardSpan { replica.machine.span }
  package var appliedIndex: LogIndex { replica.appliedIndex }
  package var appliedOrdinal: UInt32 { replica.appliedOrdinal }
  package var isBetweenEntries: Bool { replica.isBetweenEntries }
  /// Of the state at exactly `appliedIndex`; nil while it is not known.
  package var stateHash: UInt64? { replica.stateHash }
  package var totals: ShardTotals { replica.machine.totals }
  /// Snapshots that took the state's place in this process.
  package var installed: UInt64 { replica.installed }

  /// Equal for as long as nothing has changed of log, state, members, term, vote and role.
  package struct Marks: Equatable {
    let last, commit, durable, applied, configuration, appliedConfiguration: LogIndex
    let term, lastTerm: Term
    let vote, stateHash, totalHash, installed: UInt64
    let ordinal: UInt32
    let isLeader, isQuiescent, isHardStateDurable, hasPromised, isVacant, isBetweenEntries: Bool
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
      hasPromised: hardState.promised != nil, isVacant: replica.isVacant, isBetweenEntries: replica.isBetweenEntries)
  }
}
