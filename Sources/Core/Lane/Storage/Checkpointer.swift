import FSJournal
import FSPrimitives
import FSRaft
import FSStore
import FSTables

// The store has its own state machine for checkpoints. The checkpointer starts it and notifies it when the log is
// durable.

package struct CheckpointState {
  /// Bytes of log written when the last checkpoint began.
  var logBytesAtBegin: UInt64 = 0
  /// The time to retry growing the page file after the disk was full.
  package var growAgainAt = Instant.never
  /// Whether all pages are written and the superblock waits for the log.
  var awaitsLog = false
  /// A page that is being loaded so that the next checkpoint can begin.
  package var awaitsPage: PageID?
  /// The pace of the running checkpoint.
  var pace: CheckpointPace?
  /// The time at which the pace is evaluated again if no event arrives.
  package var paceAt = Instant.never
  /// The start time of the last checkpoint; initially the time at which the node was opened.
  var begunAt: Instant
  var turns = CheckpointTurns()

  init(now: Instant) { begunAt = now }
}

/// Begins checkpoints when `CheckpointPolicy` or other work needs them, paces their writes, and releases the log that they cover.
///
/// It owns `Replica.checkpoints`.
///
/// Invariants:
/// - A superblock is written only after the log is durable through everything that it describes.
/// - Every replica in the running checkpoint has its record.
/// - The log is released only up to the applied index.
package final class Checkpointer {
  private let lane: Lane
  private let store: Store
  private let journal: Journal
  private let system: Replica
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let raftDriver: RaftDriver
  private let applier: Applier
  private let snapshotSender: SnapshotSender

  package private(set) var checkpoint: CheckpointState
  @exclusivity(unchecked) private var policy: CheckpointPolicy
  /// The number of requested checkpoints that have yet to begin, for example until no superblock references damage.
  private(set) var checkpointsToBegin = 0
  /// The replicas whose records the running checkpoint updates. `checkpointed` is the same for the previous checkpoint.
  private var checkpointing: [Replica] = []
  private var checkpointed: [Replica]
  /// Removed shards, each with the number of checkpoints that must finish before a restart no longer needs its log.
  private var gone: [(shard: ShardID, checkpoints: Int)] = []

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, peerSet: PeerSet,
    raftDriver: RaftDriver, applier: Applier, snapshotSender: SnapshotSender
  ) {
    self.lane = lane
    store = lane.store
    journal = lane.journal
    system = lane.system
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.raftDriver = raftDriver
    self.applier = applier
    self.snapshotSender = snapshotSender
    checkpoint = CheckpointState(now: lane.now)
    policy = CheckpointPolicy(lane.settings.limits)
    // If the next checkpoint does not update one of these replicas, both superblocks then agree on it.
    checkpointed = replicaSet.replicas.filter { $0.checkpoints.checkpointed != nil }
  }

  /// Begins a checkpoint if the log has grown enough or many pages are dirty, and it is this node's turn.
  ///
  /// The checkpoint does not wait for its turn if the log is long or full, if the store is short of clean frames, or if
  /// other work waits for it.
  package func beginCheckpointWhenDue() {
    // Skip the checks in read-only turns. Heartbeats guarantee that other turns occur.
    guard spaceBudget.state.mayHaveChanged || applier.isApplyStalled || checkpointsToBegin > 0 else { return }
    guard lane.isOpen, !store.isCheckpointing, store.checkpointFault == nil else { return }
    let logBytes = journal.statistics.bytesWritten - checkpoint.logBytesAtBegin
    let need = policy.need(logBytes: logBytes, store.cacheUsage) { seat }
    let isUrgent =
      need == .urgent || isLogLong || store.freeSpace.wantsCheckpoint || checkpointsToBegin > 0
      || applier.unapplied.contains(where: stallWantsCheckpoint)
      || replicaSet.readySet.withSnapshotWork.contains(where: wantsCheckpoint)
    guard isUrgent || need == .due && isTurnToCheckpoint() else { return }
    beginCheckpoint()
  }

  private var seat: VoterSeat? { VoterSeat(lane.settings.me, system.raft.configuration.voters) }

  private func isTurnToCheckpoint() -> Bool {
    guard let seat, seat.voters > 1 else { return true }
    return checkpoint.turns.isTurn(of: seat, among: system.raft.configuration.voters, at: lane.now)
  }

  /// Whether the frames that are left belong to the commands of clients, until a checkpoint has written some pages.
  package var isShortOfFrames: Bool {
    let cache = store.cacheUsage
    return cache.dirtyPages > policy.dirtyPagesLimit(cache) || store.isShortOfCleanFrames
  }

  /// Notifies the peers that this node is checkpointing for at most `time`. Zero means that the checkpoint has ended.
  private func announceCheckpoint(_ time: Nanoseconds) {
    // Shards tend to be in the same lane on all nodes, and all lanes together would never find a turn.
    for peer in peerSet.peers where peer.node.lane == lane.settings.me.node.lane {
      peerSet.send(.checkpointing(time), to: peer.node)
    }
  }

  /// Records that a peer is writing a checkpoint for at most `time`. Zero means that the checkpoint has ended.
  package func peerIsCheckpointing(_ node: NodeID, for time: Nanoseconds) {
    checkpoint.turns.heard(node, writesFor: min(time, lane.settings.limits.checkpointTurnMax), at: lane.now)
  }

  /// Stops waiting for the checkpoint of a peer whose link has closed.
  package func peerLost(_ node: NodeID) { checkpoint.turns.lost(node) }

  /// Makes sure that at least `count` more checkpoints begin without waiting for their turn.
  package func requestCheckpoints(_ count: Int) { checkpointsToBegin = max(count, checkpointsToBegin) }

  private func wantsCheckpoint(_ replica: Replica) -> Bool {
    snapshotSender.wantsCheckpointToSend(replica) || replica.receiving.wantsCheckpoint || replica.isDivergenceUnsaved
  }

  /// Returns whether a checkpoint could unblock the replica. Pages that a superblock references become reusable after
  /// two more checkpoints, so further checkpoints would only consume pages.
  private func stallWantsCheckpoint(_ replica: Replica) -> Bool {
    switch replica.apply.applyStall {
    case nil, .catalog, .splitCopy: false
    case .memory: true
    case .space: !store.isGrowing && replica.apply.checkpointsAwaitingSpace < 2
    }
  }

  /// Whether the log is long and checkpoints could release segments that other nodes no longer need.
  ///
  /// Segments are freed oldest first. If the oldest holds only entries that are unapplied or retained for a follower,
  /// further checkpoints would free nothing.
  private var isLogLong: Bool {
    guard journal.isLong, replicaSet.replicas.contains(where: canReleaseLog) else { return false }
    return journal.isOldestPinned { replicaSet.replica($0).map(canReleaseLog) ?? true } ?? true
  }

  private func canReleaseLog(of replica: Replica) -> Bool {
    min(replica.appliedIndex, replica.log.reportedHeld) > replica.checkpoints.released ?? .zero
  }

  /// Begins a checkpoint between two commands, possibly in the middle of an entry. The record stores the exact
  /// position.
  private func beginCheckpoint() {
    if let page = checkpoint.awaitsPage, pageLoader.isLoading(page) { return }
    // Always include the system shard, so that the checkpoint is never empty and writes a superblock for those who
    // wait.
    let changed =
      (system.scheduling.isChanged ? [] : [system]) + replicaSet.readySet.changed.filter { !$0.isGone }
    let records = changed.map(\.record)
    func isNew(_ replica: Replica, _ record: ReplicaRecord) -> Bool {
      replica === system || CheckpointedReplica(record) != replica.checkpoints.checkpointed
    }
    do throws(PrepareFailure) {
      for (replica, record) in zip(changed, records) where isNew(replica, record) {
        try store.prepareCheckpoint(replica.shard)
        store.setMetadata(replica.shard, record.encoded())
        store.endWrite()
      }
    } catch {
      store.endWrite()
      guard case .missing(let missing) = error else { return }
      checkpoint.awaitsPage = missing.page
      return pageLoader.load(missing, for: .store)
    }
    checkpoint.awaitsPage = nil
    checkpoint.logBytesAtBegin = journal.statistics.bytesWritten
    checkpointsToBegin = max(0, checkpointsToBegin - 1)
    lane.effects.notices.append(.checkpointBegan)
    let intervalBytes = policy.logBytesLimit(store.cacheUsage)
    var effects: [CheckpointEffect] = []
    store.beginCheckpoint(writesMax: 0, into: &effects)
    for (replica, record) in zip(changed, records) where isNew(replica, record) {
      replica.checkpoints.checkpointing = record
    }
    replicaSet.clearChanged()
    checkpointing = changed.filter { $0.checkpoints.checkpointing != nil }
    for replica in replicaSet.readySet.withSnapshotWork where !replica.isGone {
      snapshotSender.pinCheckpointToSend(replica)
      replica.receiving.checkpointBegan()
    }
    setPace(intervalBytes: intervalBytes)
    handleCheckpointEffects(effects)
  }

  package func checkpointStep(_ event: CheckpointEvent) {
    guard lane.fault == nil else { return }
    spaceBudget.noteChange()
    var effects: [CheckpointEffect] = []
    store.step(event, into: &effects)
    handleCheckpointEffects(effects)
    if case .grown = event { applier.retryStalled { $0 == .space } }
    applier.resumeAfterFramesFreed()
  }

  /// A smaller cache may make a checkpoint due, and a larger one may hold the batch that a replica waits to apply.
  package func cacheResized() {
    guard lane.isOpen, lane.fault == nil else { return }
    spaceBudget.noteChange()
    applier.retryStalled { $0 == .memory }
  }

  /// Grows the page file ahead of demand, or shrinks it.
  func resizeStore() {
    guard lane.isOpen else { return }
    var effects: [CheckpointEffect] = []
    store.resizeWhenDue(into: &effects)
    if !effects.isEmpty { handleCheckpointEffects(effects) }
  }

  /// Retries growing the page file when the retry is due.
  package func growWhenDue() {
    guard lane.now >= checkpoint.growAgainAt else { return }
    checkpoint.growAgainAt = .never
    checkpointStep(.retryGrow)
  }

  private func handleCheckpointEffects(_ effects: [CheckpointEffect]) {
    for effect in effects {
      switch effect {
      case .grow, .shrink, .writePage, .sync, .writeSuperblock: lane.effects.checkpoint.append(effect)
      case .awaitDiskSpace: checkpoint.growAgainAt = lane.now + lane.settings.limits.growRetryInterval
      case .awaitLog: checkpoint.awaitsLog = true
      case .finished: checkpointFinished()
      case .failed(let failure): checkpointFailed(failure)
      }
    }
    resumeCheckpointIfLogDurable()
  }

  /// Lets the checkpoint write its superblock once the log is durable through everything that it describes.
  package func resumeCheckpointIfLogDurable() {
    guard checkpoint.awaitsLog, lane.fault == nil, checkpointing.allSatisfy(\.hasLogOfCheckpoint) else { return }
    checkpoint.awaitsLog = false
    checkpointStep(.logDurable)
  }

  private func checkpointFinished() {
    guard system.checkpoints.checkpointing != nil else { return }
    checkpoint.pace = nil
    announceCheckpoint(.zero)
    lane.statistics.checkpoints += 1
    lane.effects.notices.append(
      .checkpointFinished(shards: checkpointing.count, pages: store.statistics.pages))
    // The replicas of the previous checkpoint are now in both superblocks, with at least the state that they had then.
    let before = checkpointed.filter { $0.checkpoints.checkpointing == nil }
    for replica in checkpointing + before where !replica.isGone {
      guard let older = replica.checkpointFinished() else { continue }
      raftDriver.journalStep(.checkpointed(replica.shard, older.appliedIndex, older.hardState))
    }
    for replica in replicaSet.readySet.withSnapshotWork {
      replica.receiving.checkpointFinished()
      if replica.checkpoints.checkpointsToKeep > 0, !replica.isGone {
        replica.checkpoints.checkpointsToKeep -= 1
        raftDriver.reportCapacity(to: replica)
      }
      // A tree can be replaced only between checkpoints, and the next one may begin in this turn.
      if replica.receiving.hasIncoming { replicaSet.touch(replica) }
    }
    replicaSet.pruneSnapshotWork()
    applier.countCheckpoint()
    (checkpointed, checkpointing) = (checkpointing, [])
    forgetLogsOfGone()
    applier.retryStalled { _ in true }
  }

  /// Fails the node, because the on-disk state of this checkpoint is unknown. No data is lost: the log has everything
  /// since the last checkpoint, and a restart recovers from the older superblock.
  private func checkpointFailed(_ failure: CheckpointFault) {
    lane.effects.notices.append(.checkpointFailed("\(failure.step) failed with errno \(failure.errno)"))
    lane.fail(
      "a checkpoint failed (\(failure.step), errno \(failure.errno)): check the disk and its free space, then restart")
  }

  /// - Parameter intervalBytes: The log after which the next checkpoint is expected.
  private func setPace(intervalBytes: UInt64) {
    guard let pages = store.checkpointPages else { return }
    let interval = lane.now - checkpoint.begunAt
    let turns = UInt64(seat?.turns ?? 2)
    let pace = CheckpointPace(
      begunAt: lane.now, logBytesAtBegin: checkpoint.logBytesAtBegin, pages: pages,
      logBytes: intervalBytes / turns,
      time: min(Nanoseconds(interval.rawValue / turns), lane.settings.limits.checkpointTimeMax))
    checkpoint.begunAt = lane.now
    checkpoint.pace = pace
    policy.checkpointBegan()
    checkpoint.turns.begun()
    announceCheckpoint(lane.settings.limits.checkpointTurnMax)
    applier.checkpointBegan()
  }

  /// Allows the page writes that are due, or all of them if writes wait for the checkpoint. Called at the end of a
  /// turn.
  package func paceCheckpoint() {
    checkpoint.paceAt = .never
    guard var pace = checkpoint.pace else { return }
    let cache = store.cacheUsage
    let facts = CheckpointPace.Facts(
      now: lane.now, logBytes: journal.statistics.bytesWritten, dirtyPages: cache.dirtyPages,
      dirtyPagesMax: cache.dirtyPagesMax, newPages: cache.newPages + CheckpointPolicy.movedPages(cache))
    if replicaSet.readySet.withSnapshotWork.contains(where: \.snapshotAwaitsCheckpoint) {
      pace.noteAwaited(facts, lane.settings.limits)
      checkpoint.pace = pace
    }
    let isHurried =
      isLogLong || store.freeSpace.isTight || applier.unapplied.contains(where: \.awaitsCheckpoint)
      || replicaSet.readySet.withSnapshotWork.contains(where: \.awaitsCheckpoint)
    let due = isHurried ? pace.pages : pace.due(facts, lane.settings.limits)
    if due < pace.pages { checkpoint.paceAt = lane.now + lane.settings.limits.checkpointPaceStep }
    var effects: [CheckpointEffect] = []
    store.allowWrites(due, into: &effects)
    handleCheckpointEffects(effects)
  }

  /// Notes that a shard was removed. Its log is needed while any superblock includes it, which a running checkpoint
  /// may.
  package func noteGone(_ shard: ShardID) { gone.append((shard, store.isCheckpointing ? 3 : 2)) }

  /// Handles a durable log write of a removed shard. A checkpoint that began before the removal may be waiting for it.
  package func removedShardPersisted(_ shard: ShardID, _ id: PersistID) {
    guard let replica = checkpointing.first(where: { $0.shard == shard }) else { return }
    var ignored = RaftEffects()
    replica.raft.step(.persisted(id), at: lane.now, into: &ignored)
  }

  /// Releases the logs of removed shards that no superblock includes any more. Called when a checkpoint finishes.
  private func forgetLogsOfGone() {
    for position in gone.indices { gone[position].checkpoints -= 1 }
    for log in gone where log.checkpoints <= 0 { journal.forget(log.shard) }
    gone.removeAll { $0.checkpoints <= 0 }
  }

  package func checkInvariants() {
    precondition(checkpointing.allSatisfy(\.checkpoints.isCheckpointing), "replicas in a checkpoint have their record")
    precondition(
      !checkpoint.awaitsLog || store.isCheckpointing || lane.fault != nil,
      "only a running checkpoint waits for the log")
  }

  package func checkInvariants(of replica: Replica) {
    precondition(replica.checkpoints.released ?? .zero <= replica.appliedIndex, "only applied entries are released")
  }
}
