import FSJournal
import FSPrimitives
import FSRaft
import FSStore

// The pages of discarded trees are freed a few per turn, alongside other work. This is local to each node: other
// replicas free theirs independently, and checkpoints record the progress.

/// The free space of a shard's voters, as known to its leader.
package struct VoterSpace {
  /// The time of the next check. Checks are periodic, or immediate when a voter reports a shortage.
  package var nextCheckAt = Instant.zero
  /// The voters that are short of space. `hasMajority` is true if a majority has enough.
  var short: [NodeID] = []
  var hasMajority = true
  /// Whether reported shortages leave no majority with enough space. A new leader that has not heard from its voters
  /// yet assumes no shortage.
  var isMajorityShort: Bool { !hasMajority && !short.isEmpty }
  /// The earliest time for another leadership transfer.
  var nextTransferAt = Instant.zero
}

/// The condition that blocks the freeing of discarded pages.
enum ReclaimState {
  case ready
  case awaitsPage(PageID)
  /// There was not enough memory or disk space. Retried in every turn, but does not cause one.
  case awaitsSpace
}

/// Keeps disk space available: resizes the page file, frees discarded trees, limits log retention, and reacts to a
/// shortage on any voter.
///
/// It owns `Replica.voterSpace`.
///
/// Invariant: the tree of the system shard is never queued to be discarded.
package final class SpaceManager {
  private let lane: Lane
  private let store: Store
  private let journal: Journal
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let raftDriver: RaftDriver
  private let leadership: LeadershipTransfer
  private let applier: Applier
  private let checkpointer: Checkpointer
  private let diskMonitor: DiskMonitor
  private let loan: DiskLoan

  private var reclaim = ReclaimState.ready
  /// The last shortage that was logged.
  private var loggedShortage: Shortage?
  /// The time at which the log retention of all replicas is next updated.
  private var nextLogTrimAt = Instant.zero
  /// The shards whose trees are discarded as soon as the store can record that.
  private var discards: [ShardID]

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, raftDriver: RaftDriver,
    leadership: LeadershipTransfer, applier: Applier, checkpointer: Checkpointer, diskMonitor: DiskMonitor,
    loan: DiskLoan, discards: [ShardID]
  ) {
    self.lane = lane
    store = lane.store
    journal = lane.journal
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.raftDriver = raftDriver
    self.leadership = leadership
    self.applier = applier
    self.checkpointer = checkpointer
    self.diskMonitor = diskMonitor
    self.loan = loan
    self.discards = discards
  }

  private static let reclaimPagesMax = 32

  package func reclaimPages() {
    guard lane.isOpen, store.mayHaveDiscarded else { return }
    if case .awaitsPage(let page) = reclaim, pageLoader.isLoading(page) { return }
    // Writes may be waiting for these pages.
    guard store.freeSpace.isTight || lane.budget.admits(.reclaiming) else { return }
    reclaim = .ready
    lane.budget.spendInBackground(.freedPages(Self.reclaimPagesMax))
    do throws(PrepareFailure) { _ = try store.reclaim(pagesMax: Self.reclaimPagesMax) } catch {
      guard case .missing(let missing) = error else { return reclaim = .awaitsSpace }
      reclaim = .awaitsPage(missing.page)
      pageLoader.load(missing, for: .discarded)
    }
  }

  /// Handles an unreadable page of a discarded tree. The pages below it are leaked.
  func abandonDiscarded(_ page: PageID, _ text: String) {
    do throws(PrepareFailure) {
      // False means that another page has to be freed first.
      guard try store.abandonDiscarded(page) else { return }
      lane.effects.notices.append(.scrubDamage(text, .gone))
    } catch {
      // If this page is missing, it is one of the store's own. Otherwise the read is issued again and fails back to
      // here.
      if case .missing(let missing) = error, missing.page == page { lane.fail(text) }
    }
  }

  /// Whether reclaiming needs another turn immediately.
  package var hasMoreToReclaim: Bool {
    guard lane.isOpen, !lane.isClosing, store.mayHaveDiscarded else { return false }
    switch reclaim {
    case .ready: return true
    case .awaitsPage(let page): return !pageLoader.isLoading(page)
    case .awaitsSpace: return false
    }
  }

  // MARK: - Log retention, shortages and discarded trees

  /// Reports to the journal which entries no follower needs any more.
  ///
  /// Normally these are the entries that every voter has. If the log exceeds its retention limit, or the disk has been
  /// full for a while, a leader retains only what responsive followers and snapshot recipients need. It does so up to
  /// 1.5 times the limit, and only while deletes still fit; beyond that it retains nothing. If one snapshot has already
  /// followed another, that was too little, so the leader retains as much as it can without blocking writes.
  package func updateLogRetention(_ replica: Replica) {
    var held = replica.isPlaceholder ? replica.appliedIndex : replica.raft.retainedFrom.previous
    if spaceBudget.state.isDiskFull || journal.isLonger(than: lane.settings.limits.logRetainedBytesMax) {
      held = max(held, min(replica.appliedIndex, neededByLive(replica) ?? replica.appliedIndex))
    }
    noteHeld(held, of: replica)
  }

  /// Stops retaining the last applied entry of the shards whose members all have it. It is retained only for its term,
  /// which Raft keeps in memory. After more writes and a restart, a follower that has missed them may need a snapshot.
  func releaseLogOfIdleShards() {
    for replica in replicaSet.replicas
    where replica.raft.heldByAll >= replica.appliedIndex && replica.snapshotNeedsLogAfter == nil {
      noteHeld(replica.appliedIndex, of: replica)
    }
  }

  /// Stops retaining the entries that only unresponsive followers need. They will need a snapshot.
  func releaseLogOfAbsentFollowers() {
    for replica in replicaSet.replicas {
      // The responsive followers of a quiescent group have all of its entries.
      let needed = replica.raft.isQuiescent ? nil : neededByLive(replica)
      noteHeld(min(replica.appliedIndex, needed ?? replica.appliedIndex), of: replica)
    }
  }

  @inline(__always) private func noteHeld(_ held: LogIndex, of replica: Replica) {
    guard held > replica.log.reportedHeld, lane.fault == nil else { return }
    replica.log.reportedHeld = held
    spaceBudget.noteChange()
    replicaSet.touch(replica)
    raftDriver.noteHeld(held, of: replica)
  }

  private func neededByLive(_ replica: Replica) -> LogIndex? {
    let isRetained =
      !journal.isLonger(than: lane.settings.limits.logRetainedBytesMax / 2 * 3)
      || replica.sending.isRepeated(at: lane.now) && journal.canWriteAnotherSegment
    guard isRetained, journal.hasSpaceForDeletes else { return nil }
    let needed = [replica.snapshotNeedsLogAfter, replica.raft.minLiveMatchIndex].compactMap { $0 }.min()
    return needed.map { $0 == .zero ? .zero : $0.previous }
  }

  /// Logs when the node starts rejecting writes for lack of space, and when it accepts them again.
  package func logShortageChange() {
    guard lane.fault == nil, spaceBudget.shortage != loggedShortage else { return }
    loggedShortage = spaceBudget.shortage
    lane.effects.notices.append(.shortage(spaceBudget.shortage))
  }

  /// Grows the page file ahead of demand and updates the space state of the node and its voters. Called at the end of a
  /// turn.
  package func updateDiskSpaceState() {
    guard spaceBudget.state.mayHaveChanged || applier.isApplyStalled else { return }
    spaceBudget.clearChange()
    spaceBudget.borrowIfShort()
    if !lane.isClosing { checkpointer.resizeStore() }
    if journal.isDiskFull || spaceBudget.state.fullDisk != nil { spaceBudget.noteFullDisk() }
    raftDriver.refreshCapacity()
    diskMonitor.watchReads()
    replicaSet.forEachTouched { replica in
      diskMonitor.watchDisk(replica)
      if lane.now >= replica.voterSpace.nextCheckAt || spaceBudget.shortage != nil || !replica.voterSpace.short.isEmpty
      {
        updateVoterSpace(replica)
      }
    }
  }

  /// Periodically repays the disk space that the lane has borrowed and no longer needs.
  @inline(__always) package func reviewLoanWhenDue() { if lane.now >= loan.reviewAt { reviewLoan() } }

  private func reviewLoan() {
    if loan.agePreallocation() { applier.retryStalled { $0 == .space } }
    spaceBudget.reviewLoan()
  }

  /// Periodically updates the retention of all replicas while the log is over its limit or the disk is full. What a
  /// shard retains then depends on which followers respond.
  package func trimLogsWhenDue() {
    guard spaceBudget.state.isDiskFull || journal.isLonger(than: lane.settings.limits.logRetainedBytesMax),
      lane.now >= nextLogTrimAt
    else {
      return
    }
    nextLogTrimAt = lane.now + Self.logsInterval
    for replica in replicaSet.replicas { updateLogRetention(replica) }
  }

  private static let logsInterval = Nanoseconds.milliseconds(10)
  private static let votersInterval = Nanoseconds.milliseconds(250)

  /// Determines which voters have enough space, and transfers leadership if this node is short but a majority is not.
  private func updateVoterSpace(_ replica: Replica) {
    replica.voterSpace.nextCheckAt = lane.now + Self.votersInterval
    replica.voterSpace.short.removeAll(keepingCapacity: true)
    replica.voterSpace.hasMajority = true
    guard replica.isLeader else { return }
    var ample = 0
    if spaceBudget.shortage == nil { ample += 1 } else { replica.voterSpace.short.append(lane.settings.me.node) }
    replica.raft.forEachResponsiveVoter { member, level in
      if level.isEnough { ample += 1 } else { replica.voterSpace.short.append(member.node) }
    }
    let quorum = replica.raft.configuration.voters.count / 2 + 1
    replica.voterSpace.hasMajority = ample >= quorum
    if spaceBudget.shortage != nil, ample >= quorum { leadership.offerLeadership(replica, because: .noSpace) }
  }

  /// Queues the trees of a removed shard to be discarded.
  package func discardLater(_ shard: ShardID) { discards.append(shard) }

  /// Discards the trees of removed shards and of their incoming snapshots.
  package func discardTrees() {
    while let shard = discards.last {
      do throws(PrepareFailure) {
        for id in [shard, shard.incoming] { try discardTree(id) }
      } catch {
        store.endWrite()
        if case .missing(let missing) = error { pageLoader.load(missing, for: .store) }
        return
      }
      discards.removeLast()
    }
  }

  func discardTree(_ id: ShardID) throws(PrepareFailure) {
    do throws(PageMissing) { guard try store.shardExists(id) else { return } } catch { throw .missing(error) }
    try store.prepareReplace(id)
    store.discardShard(id)
    store.endWrite()
  }

  package func checkInvariants() {
    precondition(!discards.contains(lane.system.shard), "the system shard is never discarded")
  }
}
