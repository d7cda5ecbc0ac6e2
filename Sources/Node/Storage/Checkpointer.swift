import FSJournal
import FSPrimitives
import FSRaft
import FSStore
import FSTables

// Checkpoints: the store's own machine, told when to begin, and told when the log behind it is durable.

struct CheckpointState {
  /// Bytes of log written when the last checkpoint began.
  var logBytesAtBegin: UInt64 = 0
  /// When a page file that could not grow for want of room on the disk is tried again.
  var growAgainAt = Instant.never
  /// All pages are written; the superblock waits for the log.
  var awaitsLog = false
  /// A page that the next beginning needs is being loaded.
  var awaitsPage: PageID?
  /// Of the checkpoint under way.
  var pace: CheckpointPace?
  /// When that is to be looked at again, even if nothing happens.
  var paceAt = Instant.never
  /// When the last one began; at first, when the node was opened.
  var begunAt: Instant
  var turns = CheckpointTurns()
  /// None has begun since the start.
  var isFirst = true

  init(now: Instant) { begunAt = now }
}

/// Decides when a checkpoint begins, paces its writes, and releases the log that it covers.
///
/// It owns `Replica.checkpoints`.
///
/// Invariants:
/// - A superblock is written only after the log is durable through everything that it describes.
/// - Every replica in the running checkpoint has its record.
/// - The log is released only up to the applied index.
final class Checkpointer {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let raftDriver: RaftDriver
  private let applier: Applier
  private let snapshotSender: SnapshotSender

  private(set) var checkpoint: CheckpointState
  /// Checkpoints that have to begin before no superblock leads to damage any more.
  private(set) var checkpointsToBegin = 0
  /// Those that the checkpoint under way holds anew; and the one before it.
  private var checkpointing: [Replica] = []
  private var checkpointed: [Replica]
  /// Shards that are gone, and the checkpoints that have to end before no start needs their log.
  private var gone: [(shard: ShardID, checkpoints: Int)] = []

  init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, peerSet: PeerSet,
    raftDriver: RaftDriver, applier: Applier, snapshotSender: SnapshotSender
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.raftDriver = raftDriver
    self.applier = applier
    self.snapshotSender = snapshotSender
    checkpoint = CheckpointState(now: lane.now)
    // Of those that the next checkpoint does not hold anew, both superblocks say the same from then on.
    checkpointed = replicaSet.replicas.filter { $0.checkpoints.checkpointed != nil }
  }

  /// A checkpoint begins when enough log came since the last one or many pages are dirty, and it is this node's turn. It does
  /// not wait for that when the log has many segments or is full, when the store runs short of clean frames, or when something
  /// waits for it.
  func beginCheckpointWhenDue() {
    // Turns that only read look at nothing; heartbeats see to it that there are others.
    guard spaceBudget.room.mayHaveChanged || applier.isApplyStalled || checkpointsToBegin > 0 else { return }
    guard lane.isOpen, !lane.store.isCheckpointing, lane.store.checkpointFault == nil else { return }
    let logBytes = lane.journal.statistics.bytesWritten - checkpoint.logBytesAtBegin
    let (dirtyPages, dirtyPagesMax) = (lane.store.statistics.dirtyPages, lane.store.dirtyPagesMax)
    let isPressing =
      logBytes > 0 && logBytes / 2 >= lane.settings.limits.checkpointLogBytes || dirtyPages > dirtyPagesMax || isLogLong
      || lane.store.freeSpace.wantsCheckpoint || checkpointsToBegin > 0
      || applier.unapplied.contains(where: stallWantsCheckpoint)
      || replicaSet.attention.moving.contains(where: wantsCheckpoint)
    guard isPressing || isTurnToCheckpoint(logBytes, dirtyPages, dirtyPagesMax / 8 * 7) else { return }
    beginCheckpoint()
  }

  private func isTurnToCheckpoint(_ logBytes: UInt64, _ dirtyPages: Int, _ pages: Int) -> Bool {
    let log = lane.settings.limits.checkpointLogBytes
    // Asked in each turn, and mostly answered here.
    let least = checkpoint.isFirst ? 8 : 1
    guard logBytes > 0, logBytes >= log / UInt64(least) || dirtyPages > pages / least else { return false }
    let voters = lane.system.raft.configuration.voters
    guard let seat = VoterSeat(lane.settings.me, voters), seat.voters > 1 else { return logBytes >= log }
    // Nodes that start together have theirs apart: the first ones come after a part of the way.
    let parts = checkpoint.isFirst ? (seat.number + 1, seat.voters) : (1, 1)
    guard
      logBytes >= log / UInt64(parts.1) * UInt64(parts.0) || dirtyPages > pages / parts.1 * parts.0
    else { return false }
    return checkpoint.turns.isTurn(of: seat, among: voters, at: lane.now)
  }

  /// Tells the other nodes for how long at most this one writes a checkpoint; zero: it has ended.
  private func tellTurn(_ time: Nanoseconds) {
    for peer in peerSet.peers { peerSet.send(.checkpointing(time), to: peer.node) }
  }

  /// Records that a peer is writing a checkpoint for at most `time`. Zero means that the checkpoint has ended.
  func peerIsCheckpointing(_ node: NodeID, for time: Nanoseconds) {
    checkpoint.turns.heard(node, writesFor: min(time, lane.settings.limits.checkpointTurnMax), at: lane.now)
  }

  /// Stops waiting for the checkpoint of a peer whose link has closed.
  func peerLost(_ node: NodeID) { checkpoint.turns.lost(node) }

  /// Makes sure that at least `count` more checkpoints begin without waiting for their turn.
  func requestCheckpoints(_ count: Int) { checkpointsToBegin = max(count, checkpointsToBegin) }

  private func wantsCheckpoint(_ replica: Replica) -> Bool {
    snapshotSender.wantsCheckpointToSend(replica) || replica.receiving.wantsCheckpoint || replica.isWrongUntold
  }

  /// What a superblock speaks of is not reused before the next but one is durable: two checkpoints give back all that can be,
  /// and more of them only take pages.
  private func stallWantsCheckpoint(_ replica: Replica) -> Bool {
    switch replica.apply.applyStall {
    case nil, .catalog: false
    case .memory: true
    case .room: !lane.store.isGrowing && replica.apply.checkpointsForRoom < 2
    }
  }

  /// A checkpoint, or the one behind it, would let segments go: other nodes do not need them any more, and it is the last ones that
  /// hold them.
  private var isLogLong: Bool {
    guard lane.journal.isLong else { return false }
    return replicaSet.replicas.contains { min($0.appliedIndex, $0.log.heldTold) > $0.checkpoints.released ?? .zero }
  }

  /// Between commands, perhaps in the middle of an entry: the position says so.
  private func beginCheckpoint() {
    if let page = checkpoint.awaitsPage, pageLoader.isLoading(page) { return }
    // The system's stands in every one, so that there is something to write: whoever waits for two superblocks gets them.
    let changed =
      (lane.system.scheduling.isChanged ? [] : [lane.system]) + replicaSet.attention.changed.filter { !$0.isGone }
    let records = changed.map(\.record)
    func isNew(_ replica: Replica, _ record: ReplicaRecord) -> Bool {
      replica === lane.system || CheckpointedReplica(record) != replica.checkpoints.checkpointed
    }
    do throws(PrepareFailure) {
      for (replica, record) in zip(changed, records) where isNew(replica, record) {
        try lane.store.prepareCheckpoint(replica.shard)
        lane.store.setMetadata(replica.shard, record.encoded())
        lane.store.endWrite()
      }
    } catch {
      lane.store.endWrite()
      guard case .missing(let missing) = error else { return }
      checkpoint.awaitsPage = missing.page
      return pageLoader.load(missing, for: .store)
    }
    checkpoint.awaitsPage = nil
    checkpoint.logBytesAtBegin = lane.journal.statistics.bytesWritten
    checkpointsToBegin = max(0, checkpointsToBegin - 1)
    lane.effects.notices.append(.checkpointBegan)
    var orders: [CheckpointEffect] = []
    lane.store.beginCheckpoint(writesMax: 0, into: &orders)
    for (replica, record) in zip(changed, records) where isNew(replica, record) {
      replica.checkpoints.checkpointing = record
    }
    replicaSet.clearChanged()
    checkpointing = changed.filter { $0.checkpoints.checkpointing != nil }
    for replica in replicaSet.attention.moving where !replica.isGone {
      snapshotSender.keepCheckpointToSend(replica)
      replica.receiving.checkpointBegan()
    }
    setPace()
    takeCheckpointOrders(orders)
  }

  func checkpointStep(_ event: CheckpointEvent) {
    guard lane.fault == nil else { return }
    spaceBudget.noteChange()
    var orders: [CheckpointEffect] = []
    lane.store.step(event, into: &orders)
    takeCheckpointOrders(orders)
    if case .grown = event { applier.applyAgain { $0 == .room } }
    applier.goOnApplying()
  }

  /// Lets the page file grow ahead of need, or gives back what it does not need.
  func resizeStore() {
    guard lane.isOpen else { return }
    var orders: [CheckpointEffect] = []
    lane.store.resizeWhenDue(into: &orders)
    if !orders.isEmpty { takeCheckpointOrders(orders) }
  }

  /// Tries to grow the page file again when it is time to.
  func growWhenDue() {
    guard lane.now >= checkpoint.growAgainAt else { return }
    checkpoint.growAgainAt = .never
    checkpointStep(.retryGrow)
  }

  private func takeCheckpointOrders(_ orders: [CheckpointEffect]) {
    for order in orders {
      switch order {
      case .grow, .shrink, .writePage, .sync, .writeSuperblock: lane.effects.checkpoint.append(order)
      case .awaitDiskSpace: checkpoint.growAgainAt = lane.now + lane.settings.limits.growAgainAfter
      case .awaitLog: checkpoint.awaitsLog = true
      case .finished: checkpointFinished()
      case .failed(let failure): checkpointFailed(failure)
      }
    }
    answerCheckpointWait()
  }

  /// A superblock may only speak of what the log has durably.
  func answerCheckpointWait() {
    guard checkpoint.awaitsLog, lane.fault == nil, checkpointing.allSatisfy(\.hasLogOfCheckpoint) else { return }
    checkpoint.awaitsLog = false
    checkpointStep(.logDurable)
  }

  private func checkpointFinished() {
    guard lane.system.checkpoints.checkpointing != nil else { return }
    checkpoint.pace = nil
    tellTurn(.zero)
    lane.statistics.checkpoints += 1
    lane.effects.notices.append(
      .checkpointFinished(shards: checkpointing.count, pages: lane.store.statistics.pages))
    // Those of the one before stand in both superblocks now, as they were then at least.
    let before = checkpointed.filter { $0.checkpoints.checkpointing == nil }
    for replica in checkpointing + before where !replica.isGone {
      guard let older = replica.checkpointFinished() else { continue }
      raftDriver.journalStep(.checkpointed(replica.shard, older.appliedIndex, older.hardState))
    }
    for replica in replicaSet.attention.moving {
      replica.receiving.checkpointFinished()
      if replica.checkpoints.checkpointsToKeep > 0, !replica.isGone {
        replica.checkpoints.checkpointsToKeep -= 1
        raftDriver.tellRoom(to: replica)
      }
      // A tree takes another's place between two checkpoints, and the next one may begin in this turn.
      if replica.receiving.hasIncoming { replicaSet.touch(replica) }
    }
    replicaSet.forgetMoved()
    applier.countCheckpoint()
    (checkpointed, checkpointing) = (checkpointing, [])
    forgetLogsOfGone()
    applier.applyAgain { _ in true }
  }

  /// Nothing is lost: the log holds everything since the last checkpoint. But nobody knows what the disk holds of this
  /// one, so the node stops; a restart recovers from the older superblock.
  private func checkpointFailed(_ failure: CheckpointFault) {
    lane.effects.notices.append(.checkpointFailed("\(failure.step) failed with errno \(failure.errno)"))
    lane.fail(
      "a checkpoint failed (\(failure.step), errno \(failure.errno)): check the disk and its free space, then restart")
  }

  private func setPace() {
    guard let pages = lane.store.checkpointPages else { return }
    let interval = lane.now - checkpoint.begunAt
    let turns = UInt64(VoterSeat(lane.settings.me, lane.system.raft.configuration.voters)?.turns ?? 2)
    let pace = CheckpointPace(
      begunAt: lane.now, logBytesAtBegin: checkpoint.logBytesAtBegin, pages: pages,
      logBytes: lane.settings.limits.checkpointLogBytes / turns,
      time: min(Nanoseconds(interval.rawValue / turns), lane.settings.limits.checkpointTimeMax))
    checkpoint.begunAt = lane.now
    checkpoint.pace = pace
    checkpoint.isFirst = false
    checkpoint.turns.begun()
    tellTurn(lane.settings.limits.checkpointTurnMax)
    applier.checkpointBegan()
  }

  /// At the end of a turn: lets the checkpoint under way write as many more pages as it is time for. All of them when
  /// writes wait for its end.
  func paceCheckpoint() {
    checkpoint.paceAt = .never
    guard var pace = checkpoint.pace else { return }
    let facts = CheckpointPace.Facts(
      now: lane.now, logBytes: lane.journal.statistics.bytesWritten, dirtyPages: lane.store.statistics.dirtyPages,
      dirtyPagesMax: lane.store.dirtyPagesMax)
    if replicaSet.attention.moving.contains(where: \.snapshotAwaitsCheckpoint) {
      pace.noteAwaited(facts, lane.settings.limits)
      checkpoint.pace = pace
    }
    let isHurried =
      isLogLong || lane.store.freeSpace.isTight || applier.unapplied.contains(where: \.awaitsCheckpoint)
      || replicaSet.attention.moving.contains(where: \.awaitsCheckpoint)
    let due = isHurried ? pace.pages : pace.due(facts, lane.settings.limits)
    if due < pace.pages { checkpoint.paceAt = lane.now + lane.settings.limits.checkpointPaceStep }
    var orders: [CheckpointEffect] = []
    lane.store.allowWrites(due, into: &orders)
    takeCheckpointOrders(orders)
  }

  /// Its log is needed as long as a superblock speaks of the shard. One that is being written may.
  func noteGone(_ shard: ShardID) { gone.append((shard, lane.store.isCheckpointing ? 3 : 2)) }

  /// The log of a shard that is gone has become durable, as a checkpoint that began before may wait for it.
  func persistedOfGone(_ shard: ShardID, _ id: PersistID) {
    guard let replica = checkpointing.first(where: { $0.shard == shard }) else { return }
    var ignored = RaftEffects()
    replica.raft.step(.persisted(id), at: lane.now, into: &ignored)
  }

  /// A checkpoint has ended.
  private func forgetLogsOfGone() {
    for position in gone.indices { gone[position].checkpoints -= 1 }
    for log in gone where log.checkpoints <= 0 { lane.journal.forget(log.shard) }
    gone.removeAll { $0.checkpoints <= 0 }
  }

  func checkInvariants() {
    precondition(checkpointing.allSatisfy(\.checkpoints.isCheckpointing), "replicas in a checkpoint have their record")
    precondition(
      !checkpoint.awaitsLog || lane.store.isCheckpointing || lane.fault != nil,
      "only a running checkpoint waits for the log")
  }

  func checkInvariants(of replica: Replica) {
    precondition(replica.checkpoints.released ?? .zero <= replica.appliedIndex, "only applied entries are released")
  }
}
