import FSJournal
import FSPrimitives
import FSRaft
import FSStore

// Pages of trees that were discarded are freed a few a turn, with whatever else the turn has to do. It is this node's own
// business: other replicas do it when they come to it, and a checkpoint holds how far it has come.

/// What a shard's leader knows of the room of its voters.
struct VotersRoom {
  /// When it looks again: at once when one of them says that it has little, otherwise not in each turn.
  var lookAt = Instant.zero
  /// Who has no ample room, and whether a majority has.
  var short: [NodeID] = []
  var hasMajority = true
  /// Voters that said so keep a majority from having room. A new leader that has not heard from them yet knows of no shortage.
  var isMajorityShort: Bool { !hasMajority && !short.isEmpty }
  /// When leadership may be offered again.
  var handOverAt = Instant.zero
}

/// What freeing waits for.
enum ReclaimState {
  case goesOn
  case awaitsPage(PageID)
  /// Memory or disk had no room for it; tried again in each turn that there is.
  case awaitsRoom
}

/// Keeps disk space available: resizes the page file, frees discarded trees, limits log retention, and reacts to a
/// shortage on any voter.
///
/// It owns `Replica.votersRoom`.
///
/// Invariant: the tree of the system shard is never queued to be discarded.
final class SpaceManager {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let raftDriver: RaftDriver
  private let leadership: LeadershipTransfer
  private let applier: Applier
  private let checkpointer: Checkpointer
  private let diskMonitor: DiskMonitor

  private var reclaim = ReclaimState.goesOn
  /// The last shortage that was written to the log.
  private var shortageTold: Shortage?
  /// When the logs of all replicas are looked at again, for what may go.
  private var lookAtLogsAt = Instant.zero
  /// Trees that nobody reads any more, as soon as there is room to say so.
  private var discards: [ShardID]

  init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, raftDriver: RaftDriver,
    leadership: LeadershipTransfer, applier: Applier, checkpointer: Checkpointer, diskMonitor: DiskMonitor,
    discards: [ShardID]
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.raftDriver = raftDriver
    self.leadership = leadership
    self.applier = applier
    self.checkpointer = checkpointer
    self.diskMonitor = diskMonitor
    self.discards = discards
  }

  private static let reclaimPagesMax = 32

  func reclaimPages() {
    guard lane.isOpen, lane.store.mayHaveDiscarded else { return }
    if case .awaitsPage(let page) = reclaim, pageLoader.isLoading(page) { return }
    reclaim = .goesOn
    do throws(PrepareFailure) { _ = try lane.store.reclaim(pagesMax: Self.reclaimPagesMax) } catch {
      guard case .missing(let missing) = error else { return reclaim = .awaitsRoom }
      reclaim = .awaitsPage(missing.page)
      pageLoader.load(missing, for: .discarded)
    }
  }

  /// A page of what is being freed cannot be had: what is below it stays taken.
  func abandonDiscarded(_ page: PageID, _ text: String) {
    do throws(PrepareFailure) {
      // Otherwise another one is to be freed before it.
      guard try lane.store.abandonDiscarded(page) else { return }
      lane.effects.notices.append(.scrubDamage(text, .gone))
    } catch {
      // It is one of the store's own pages. Else the order is given again, and leads here.
      if case .missing(let missing) = error, missing.page == page { lane.fail(text) }
    }
  }

  /// Whether the next turn is wanted at once.
  var hasMoreToReclaim: Bool {
    guard lane.isOpen, !lane.isClosing, lane.store.mayHaveDiscarded else { return false }
    switch reclaim {
    case .goesOn: return true
    case .awaitsPage(let page): return !pageLoader.isLoading(page)
    case .awaitsRoom: return false
    }
  }

  // MARK: - Log retention, shortages and discarded trees

  /// Entries that every voter has need not be kept for anybody. When the log is longer than its share, or the disk has had no room for
  /// more of it for a while, a leader keeps what those lack that answer or get a snapshot, as long as it may be half as long again
  /// and takes deletes; beyond that nothing. But where one snapshot has followed another, that was too little: then it keeps all that
  /// costs nobody a write.
  func tellLogHeld(_ replica: Replica) {
    var held = replica.isVacant ? replica.appliedIndex : replica.raft.retainedFrom.previous
    if spaceBudget.room.isDiskFull || lane.journal.isLonger(than: lane.settings.limits.logKeptBytesMax) {
      held = max(held, min(replica.appliedIndex, neededByLive(replica) ?? replica.appliedIndex))
    }
    guard held > replica.log.heldTold, lane.fault == nil else { return }
    replica.log.heldTold = held
    spaceBudget.noteChange()
    replicaSet.touch(replica)
    raftDriver.noteHeld(held, of: replica)
  }

  private func neededByLive(_ replica: Replica) -> LogIndex? {
    let isRetained =
      !lane.journal.isLonger(than: lane.settings.limits.logKeptBytesMax / 2 * 3)
      || replica.sending.isRepeated(at: lane.now) && lane.journal.canWriteAnotherSegment
    guard isRetained, lane.journal.hasSpaceForDeletes else { return nil }
    let needed = [replica.sending.outgoing?.record.appliedIndex, replica.raft.minLiveMatchIndex].compactMap { $0 }.min()
    return needed.map { $0 == .zero ? .zero : $0.previous }
  }

  /// A line for the log when writes begin to be refused, and when they are taken again.
  func tellShortage() {
    guard lane.fault == nil, spaceBudget.shortage != shortageTold else { return }
    shortageTold = spaceBudget.shortage
    lane.effects.notices.append(.shortage(spaceBudget.shortage))
  }

  /// At the end of a turn: room is made ahead, and it is seen who has some.
  func lookAtRoom() {
    guard spaceBudget.room.mayHaveChanged || applier.isApplyStalled else { return }
    spaceBudget.clearChange()
    if !lane.isClosing { checkpointer.resizeStore() }
    if lane.journal.isDiskFull || spaceBudget.room.fullDisk != nil { spaceBudget.noteFullDisk() }
    raftDriver.noteRoom()
    diskMonitor.watchReads()
    replicaSet.forEachTouched { replica in
      diskMonitor.watchDisk(replica)
      if lane.now >= replica.votersRoom.lookAt || spaceBudget.shortage != nil || !replica.votersRoom.short.isEmpty {
        noteVotersRoom(replica)
      }
    }
  }

  /// A log that is kept no longer than for those who follow: what each shard needs of it changes with them.
  func lookAtLogs() {
    guard spaceBudget.room.isDiskFull || lane.journal.isLonger(than: lane.settings.limits.logKeptBytesMax),
      lane.now >= lookAtLogsAt
    else {
      return
    }
    lookAtLogsAt = lane.now + Self.logsInterval
    for replica in replicaSet.replicas { tellLogHeld(replica) }
  }

  private static let logsInterval = Nanoseconds.milliseconds(10)
  private static let votersInterval = Nanoseconds.milliseconds(250)

  /// Who of the voters has room.
  private func noteVotersRoom(_ replica: Replica) {
    replica.votersRoom.lookAt = lane.now + Self.votersInterval
    replica.votersRoom.short.removeAll(keepingCapacity: true)
    replica.votersRoom.hasMajority = true
    guard replica.isLeader else { return }
    var ample = 0
    if spaceBudget.shortage == nil { ample += 1 } else { replica.votersRoom.short.append(lane.settings.me.node) }
    replica.raft.forEachResponsiveVoter { member, level in
      if level.isEnough { ample += 1 } else { replica.votersRoom.short.append(member.node) }
    }
    let quorum = replica.raft.configuration.voters.count / 2 + 1
    replica.votersRoom.hasMajority = ample >= quorum
    if spaceBudget.shortage != nil, ample >= quorum { leadership.offerLeadership(replica, because: .noRoom) }
  }

  /// Queues the trees of a removed shard to be discarded.
  func discardLater(_ shard: ShardID) { discards.append(shard) }

  /// What the page file has of tables that are gone, and of snapshots for them.
  func discardTrees() {
    while let shard = discards.last {
      do throws(PrepareFailure) {
        for id in [shard, shard.incoming] { try discardTree(id) }
      } catch {
        lane.store.endWrite()
        if case .missing(let missing) = error { pageLoader.load(missing, for: .store) }
        return
      }
      discards.removeLast()
    }
  }

  func discardTree(_ id: ShardID) throws(PrepareFailure) {
    do throws(PageMissing) { guard try lane.store.shardExists(id) else { return } } catch { throw .missing(error) }
    try lane.store.prepareReplace(id)
    lane.store.discardShard(id)
    lane.store.endWrite()
  }

  func checkInvariants() {
    precondition(!discards.contains(lane.system.shard), "the system shard is never discarded")
  }
}
