import Journal
import Primitives
import Raft
import Store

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
  /// Memory ran out: commands that wait for it are tried again once no more pages than these are frozen.
  var frozenToApply: Int?

  init(now: Instant) { begunAt = now }
}

extension Node {
  /// A checkpoint begins when enough log came since the last one or many pages are dirty, and it is this node's turn. It does
  /// not wait for that when the log has many segments or is full, when the store runs short of clean frames, or when something
  /// waits for it.
  func beginCheckpointWhenDue() {
    // Turns that only read look at nothing; heartbeats see to it that there are others.
    guard room.mayHaveChanged || isApplyStalled || scrub.checkpointsToBegin > 0 else { return }
    guard isOpen, !store.isCheckpointing, store.checkpointFault == nil else { return }
    let logBytes = journal.statistics.bytesWritten - checkpoint.logBytesAtBegin
    let (dirtyPages, dirtyPagesMax) = (store.statistics.dirtyPages, store.dirtyPagesMax)
    let isPressing =
      logBytes > 0 && logBytes / 2 >= settings.limits.checkpointLogBytes || dirtyPages > dirtyPagesMax || isLogLong
      || store.room.wantsCheckpoint || scrub.checkpointsToBegin > 0
      || attention.unapplied.contains(where: stallWantsCheckpoint) || attention.moving.contains(where: wantsCheckpoint)
    guard isPressing || isTurnToCheckpoint(logBytes, dirtyPages, dirtyPagesMax / 8 * 7) else { return }
    beginCheckpoint()
  }

  private func isTurnToCheckpoint(_ logBytes: UInt64, _ dirtyPages: Int, _ pages: Int) -> Bool {
    let log = settings.limits.checkpointLogBytes
    // Asked in each turn, and mostly answered here.
    let least = checkpoint.isFirst ? 8 : 1
    guard logBytes > 0, logBytes >= log / UInt64(least) || dirtyPages > pages / least else { return false }
    let voters = system.raft.configuration.voters
    guard let seat = VoterSeat(settings.me, voters), seat.voters > 1 else { return logBytes >= log }
    // Nodes that start together have theirs apart: the first ones come after a part of the way.
    let parts = checkpoint.isFirst ? (seat.number + 1, seat.voters) : (1, 1)
    guard
      logBytes >= log / UInt64(parts.1) * UInt64(parts.0) || dirtyPages > pages / parts.1 * parts.0
    else { return false }
    return checkpoint.turns.isTurn(of: seat, among: voters, at: now)
  }

  /// Tells the other nodes for how long at most this one writes a checkpoint; zero: it has ended.
  private func tellTurn(_ time: Nanoseconds) {
    for peer in peers { send(.checkpointing(time), to: peer.node) }
  }

  private func wantsCheckpoint(_ replica: Replica) -> Bool {
    wantsCheckpointToSend(replica) || replica.receiving.wantsCheckpoint || replica.isWrongUntold
  }

  /// What a superblock speaks of is not reused before the next but one is durable: two checkpoints give back all that can be,
  /// and more of them only take pages.
  private func stallWantsCheckpoint(_ replica: Replica) -> Bool {
    switch replica.applyStall {
    case nil, .catalog: false
    case .memory: true
    case .room: !store.isGrowing && replica.checkpointsForRoom < 2
    }
  }

  /// A checkpoint, or the one behind it, would let segments go: other nodes do not need them any more, and it is the last ones that
  /// hold them.
  private var isLogLong: Bool {
    guard journal.isLong else { return false }
    return replicas.contains { min($0.appliedIndex, $0.heldTold) > $0.released ?? .zero }
  }

  /// Between commands, perhaps in the middle of an entry: the position says so.
  private func beginCheckpoint() {
    if let page = checkpoint.awaitsPage, pages.isLoading(page) { return }
    // The system's stands in every one, so that there is something to write: whoever waits for two superblocks gets them.
    let changed = (system.isChanged ? [] : [system]) + attention.changed.filter { !$0.isGone }
    let records = changed.map(\.record)
    func isNew(_ replica: Replica, _ record: ReplicaRecord) -> Bool {
      replica === system || CheckpointedReplica(record) != replica.checkpointed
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
      return load(missing, for: .store)
    }
    checkpoint.awaitsPage = nil
    checkpoint.logBytesAtBegin = journal.statistics.bytesWritten
    scrub.checkpointsToBegin = max(0, scrub.checkpointsToBegin - 1)
    effects.notices.append(.checkpointBegan)
    var orders: [CheckpointEffect] = []
    store.beginCheckpoint(writesMax: 0, into: &orders)
    for (replica, record) in zip(changed, records) {
      replica.isChanged = false
      if isNew(replica, record) { replica.checkpointing = record }
    }
    attention.changed.removeAll(keepingCapacity: true)
    attention.checkpointing = changed.filter { $0.checkpointing != nil }
    for replica in attention.moving where !replica.isGone {
      keepCheckpointToSend(replica)
      replica.receiving.checkpointBegan()
    }
    setPace()
    takeCheckpointOrders(orders)
  }

  func checkpointStep(_ event: CheckpointEvent) {
    guard fault == nil else { return }
    room.mayHaveChanged = true
    var orders: [CheckpointEffect] = []
    store.step(event, into: &orders)
    takeCheckpointOrders(orders)
    if case .grown = event { applyAgain { $0 == .room } }
    goOnApplying()
  }

  /// Lets the page file grow ahead of need, or gives back what it does not need.
  func resizeStore() {
    guard isOpen else { return }
    var orders: [CheckpointEffect] = []
    store.resizeWhenDue(into: &orders)
    if !orders.isEmpty { takeCheckpointOrders(orders) }
  }

  /// What waited for this tries its next command again.
  func applyAgain(_ isOver: (ApplyStall) -> Bool) {
    if isOver(.memory) { checkpoint.frozenToApply = nil }
    for replica in attention.unapplied where replica.applyStall.map(isOver) ?? false {
      replica.applyStall = nil
      applyCommitted(replica)
    }
  }

  /// Pages are free that a snapshot held: more of them may come with the next checkpoints.
  func roomCameBack() {
    for replica in attention.unapplied { replica.checkpointsForRoom = 0 }
    applyAgain { $0 == .room }
  }

  /// Tries to grow the page file again when it is time to.
  func growWhenDue() {
    guard now >= checkpoint.growAgainAt else { return }
    checkpoint.growAgainAt = .never
    checkpointStep(.growAgain)
  }

  private func takeCheckpointOrders(_ orders: [CheckpointEffect]) {
    for order in orders {
      switch order {
      case .grow, .shrink, .writePage, .sync, .writeSuperblock: effects.checkpoint.append(order)
      case .awaitRoom: checkpoint.growAgainAt = now + settings.limits.growAgainAfter
      case .awaitLog: checkpoint.awaitsLog = true
      case .finished: checkpointFinished()
      case .failed(let failure): checkpointFailed(failure)
      }
    }
    answerCheckpointWait()
  }

  /// A superblock may only speak of what the log has durably.
  func answerCheckpointWait() {
    guard checkpoint.awaitsLog, fault == nil, attention.checkpointing.allSatisfy(\.hasLogOfCheckpoint) else { return }
    checkpoint.awaitsLog = false
    checkpointStep(.logDurable)
  }

  private func checkpointFinished() {
    guard system.checkpointing != nil else { return }
    checkpoint.pace = nil
    tellTurn(.zero)
    statistics.checkpoints += 1
    effects.notices.append(
      .checkpointFinished(shards: attention.checkpointing.count, pages: store.statistics.pages))
    // Those of the one before stand in both superblocks now, as they were then at least.
    let before = attention.checkpointed.filter { $0.checkpointing == nil }
    for replica in attention.checkpointing + before where !replica.isGone {
      guard let older = replica.checkpointFinished() else { continue }
      journalStep(.checkpointed(replica.shard, older.appliedIndex, older.hardState))
    }
    for replica in attention.moving {
      replica.receiving.checkpointFinished()
      if replica.checkpointsToKeep > 0, !replica.isGone {
        replica.checkpointsToKeep -= 1
        tellRoom(to: replica)
      }
      // A tree takes another's place between two checkpoints, and the next one may begin in this turn.
      if replica.receiving.hasIncoming { touch(replica) }
    }
    forgetMoved()
    for replica in attention.unapplied where replica.applyStall == .room { replica.checkpointsForRoom += 1 }
    (attention.checkpointed, attention.checkpointing) = (attention.checkpointing, [])
    forgetLogsOfGone()
    applyAgain { _ in true }
  }

  /// Nothing is lost: the log holds everything since the last checkpoint. But nobody knows what the disk holds of this
  /// one, so the node stops; a restart recovers from the older superblock.
  private func checkpointFailed(_ failure: CheckpointFault) {
    effects.notices.append(.checkpointFailed("\(failure.step) failed with errno \(failure.errno)"))
    fail(
      "a checkpoint failed (\(failure.step), errno \(failure.errno)): check the disk and its free space, then restart")
  }
}

// MARK: Pace

extension Node {
  /// The store has no frames for the next command. Pages that a checkpoint has written give some back.
  func stallForMemory(_ replica: Replica) {
    replica.applyStall = .memory
    awaitFrames()
  }

  private func awaitFrames() { checkpoint.frozenToApply = store.statistics.frozenPages - Self.framesToApply }

  /// So many more frames make it worth while to try the command again.
  private static let framesToApply = 64

  private func goOnApplying() {
    guard let frozen = checkpoint.frozenToApply, store.statistics.frozenPages <= frozen else { return }
    applyAgain { $0 == .memory }
  }

  private func setPace() {
    guard let pages = store.checkpointPages else { return }
    let interval = now - checkpoint.begunAt
    let turns = UInt64(VoterSeat(settings.me, system.raft.configuration.voters)?.turns ?? 2)
    let pace = CheckpointPace(
      begunAt: now, logBytesAtBegin: checkpoint.logBytesAtBegin, pages: pages,
      logBytes: settings.limits.checkpointLogBytes / turns,
      time: min(Nanoseconds(interval.rawValue / turns), settings.limits.checkpointTimeMax))
    checkpoint.begunAt = now
    checkpoint.pace = pace
    checkpoint.isFirst = false
    checkpoint.turns.begun()
    tellTurn(settings.limits.checkpointTurnMax)
    if checkpoint.frozenToApply != nil { awaitFrames() }
  }

  /// At the end of a turn: lets the checkpoint under way write as many more pages as it is time for. All of them when
  /// writes wait for its end.
  func paceCheckpoint() {
    checkpoint.paceAt = .never
    guard var pace = checkpoint.pace else { return }
    let facts = CheckpointPace.Facts(
      now: now, logBytes: journal.statistics.bytesWritten, dirtyPages: store.statistics.dirtyPages,
      dirtyPagesMax: store.dirtyPagesMax)
    if attention.moving.contains(where: \.snapshotAwaitsCheckpoint) {
      pace.noteAwaited(facts, settings.limits)
      checkpoint.pace = pace
    }
    let isHurried =
      isLogLong || store.room.isTight || attention.unapplied.contains(where: \.awaitsCheckpoint)
      || attention.moving.contains(where: \.awaitsCheckpoint)
    let due = isHurried ? pace.pages : pace.due(facts, settings.limits)
    if due < pace.pages { checkpoint.paceAt = now + settings.limits.checkpointPaceStep }
    var orders: [CheckpointEffect] = []
    store.allowWrites(due, into: &orders)
    takeCheckpointOrders(orders)
  }
}
