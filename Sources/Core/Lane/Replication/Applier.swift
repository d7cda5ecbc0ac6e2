import DequeModule
import FSEncoding
import FSJournal
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

// Committed entries are applied in order, command by command, within a budget per turn.

/// The resource that the next command is waiting for.
package enum ApplyStall: Equatable {
  /// Page frames, which a checkpoint frees.
  case memory
  /// Free pages. Two checkpoints release the pages that the superblocks reference, or the file grows.
  case space
  /// The catalog's entry for the shard that receives the rows of a split, or for the table that a command defines.
  case catalog
  /// The `SplitCopy`, which has fallen behind the shard's commands.
  case splitCopy
}

/// Applies committed entries in order, within a budget for each turn, and resumes after a wait for a page or for space.
///
/// It owns `Replica.apply` and advances the applied index.
///
/// Invariants:
/// - Only committed entries are applied.
/// - Applying never nests, and has ended when an event has been handled.
/// - A replica that is flagged as unapplied is in the list, so a later turn continues there.
package final class Applier {
  private let lane: Lane
  private let store: Store
  private let journal: Journal
  private let budget: TurnBudget
  private let system: Replica
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let raftDriver: RaftDriver
  private let readPath: ReadPath
  private let readAhead: CommandReadAhead

  /// The replicas that have, or recently had, committed entries to apply.
  package private(set) var unapplied: [Replica] = []
  private enum Role { case leader, follower, catchingUp }
  /// The role of the replica that is applying.
  private var role = Role.leader
  /// Guards against re-entry while an entry is being applied.
  private var isApplying = false
  /// A paced replay stops once the turn has been charged this much. Nil outside `replayShare`.
  private var replayUntil: Work?
  /// Prefetch state for the entry being applied.
  private let lookahead = Lookahead()
  /// Commands that ran out of memory are retried once the number of frozen pages has dropped to this.
  private var frozenToApply: Int?
  /// The earliest time at which a paced replay may continue.
  private var replayAt = Instant.zero
  /// The node counts as catching up until this time.
  private var catchingUpUntil = Instant.zero
  /// The node counts as serving writes until this time.
  private var leadsUntil = Instant.zero

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, raftDriver: RaftDriver,
    readPath: ReadPath, readAhead: CommandReadAhead
  ) {
    self.lane = lane
    store = lane.store
    journal = lane.journal
    budget = lane.budget
    system = lane.system
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.raftDriver = raftDriver
    self.readPath = readPath
    self.readAhead = readAhead
  }

  @inline(__always) private var hasBudget: Bool {
    guard let replayUntil else { return budget.allowsApplying }
    return budget.allowsApplying && budget.spent < replayUntil
  }

  /// The earliest time at which applying can continue.
  package var applyDeadline: Instant {
    var earliest = Instant.never
    for replica in unapplied where replica.hasCommitted && canApply(replica) {
      guard let entry = replica.nextCommitted, hasLogSpace(entry, replica) else { continue }
      guard isReplayPaced(replica) else { return lane.now }
      earliest = max(lane.now, replayAt)
    }
    return earliest
  }

  /// Whether any shard's next command is waiting for memory or disk space.
  var isApplyStalled: Bool { unapplied.contains { $0.apply.applyStall ?? .catalog != .catalog } }

  /// Continues applying in a later turn. Replicas that made progress move to the end of the queue.
  package func continueApplying() {
    guard !unapplied.isEmpty else { return }
    let waiting = unapplied
    unapplied = []
    var served: [Replica] = []
    for replica in waiting {
      replica.apply.isUnapplied = false
      guard replica.hasCommitted, !replica.isGone else {
        reportBacklog(of: replica)
        continue
      }
      let before = (replica.appliedIndex, replica.appliedOrdinal)
      applyCommitted(replica)
      if !replica.apply.isUnapplied { reportBacklog(of: replica) }
      guard replica.hasCommitted, before != (replica.appliedIndex, replica.appliedOrdinal) else { continue }
      served.append(replica)
    }
    guard !served.isEmpty else { return }
    unapplied.removeAll { replica in served.contains { $0 === replica } }
    unapplied += served
  }

  private func canApply(_ replica: Replica) -> Bool {
    lane.fault == nil && !lane.isClosing && !replica.isGone && replica.apply.awaitedPage == nil
      && replica.apply.applyStall == nil
      && !replica.lacksState
  }

  /// Returns whether the entry has space allocated in the log. A checkpoint waits until its applied entries are
  /// durable, and a full log may wait for the checkpoint, so applying an entry without space could deadlock.
  package func hasLogSpace(_ entry: Entry, _ replica: Replica) -> Bool {
    journal.hasAllocatedSpaceForPending || entry.index <= replica.raft.durableIndex
  }

  /// Applies committed entries until a page is missing or the turn's budget is used up. Each command is applied
  /// atomically.
  ///
  /// A reply can propose another command and thereby commit more entries, which re-enters this method. The nested call
  /// returns immediately, because it would restart the current entry. The outer call applies the new entries of its own
  /// shard, and the next turn applies those of other shards.
  package func applyCommitted(_ replica: Replica) {
    guard canApply(replica), !isApplying else { return noteUnapplied(replica) }
    isApplying = true
    role = replica.isLeader ? .leader : replica.raft.isCatchingUp ? .catchingUp : .follower
    let appliedAny = isReplayPaced(replica) ? replayShare(of: replica) : applyShare(of: replica)
    isApplying = false
    noteUnapplied(replica)
    replicaSet.touch(replica)
    guard appliedAny else { return }
    noteApplied(by: replica)
    raftDriver.stepRaft(replica, .applied(replica.appliedIndex))
    readPath.runWaitingReads(replica)
    readPath.noteFreshness(replica)
  }

  /// Continues applying at the replicas that waited for this page.
  package func pageArrived(_ page: PageID) {
    for replica in unapplied where replica.apply.awaitedPage == page {
      replica.apply.awaitedPage = readAhead.pendingPage(of: replica)
      guard replica.apply.awaitedPage == nil else { continue }
      if lane.tracer.watchesLog { lane.tracer.observe(replica, at: lane.now) }
      applyCommitted(replica)
    }
  }

  /// Ends applying for this turn, after a step of a command that takes several turns.
  package func exhaustBudget() { budget.spendOnApplying(min(budget.limit, budget.stepWork * 2), isCatchingUp: true) }

  /// Queues the replica for a later turn if it has entries left to apply.
  private func noteUnapplied(_ replica: Replica) {
    guard !replica.apply.isUnapplied, replica.hasCommitted, !replica.isPlaceholder else { return }
    replica.apply.isUnapplied = true
    unapplied.append(replica)
  }

  /// Reports the followers that are far behind with applying, or no longer are. A new leader serves nothing until it has applied
  /// its log, so a planned transfer must not choose them, and `BulkPacer` lets them catch up. Called at the end of a turn.
  @inline(__always) package func reportBacklogs() { for replica in unapplied { reportBacklog(of: replica) } }

  private func reportBacklog(of replica: Replica) {
    let bytesMax = lane.settings.limits.leaderBacklogBytesMax / (replica.apply.isFarBehind ? 2 : 1)
    let isFarBehind =
      replica.hasCommitted
      && (replica.raft.unappliedBytes > bytesMax || !replica.apply.backlog.isEmpty || isLate(replica))
      && !replica.isLeader && !replica.isPlaceholder && lane.catalog.clusterVersion >= .third
    guard isFarBehind != replica.apply.isFarBehind, !replica.isGone, lane.fault == nil else { return }
    replica.apply.isFarBehind = isFarBehind
    raftDriver.reportCapacity(to: replica)
  }

  /// The commands that resolve intents or collect garbage are small, so their size does not reveal a backlog, but their age does.
  private func isLate(_ replica: Replica) -> Bool {
    let waitsForDisk = replica.apply.awaitedPage != nil || replica.apply.applyStall == .memory
    let ageMax = waitsForDisk || replica.apply.isFarBehind ? Self.diskDelayMax : Self.delayMax
    return replica.applyDelay.age(at: lane.now) > ageMax
  }

  /// How long a follower's oldest committed entry may be unapplied. A delay that the disk causes is going to grow.
  private static let delayMax = Nanoseconds.milliseconds(50)
  private static let diskDelayMax = Nanoseconds.milliseconds(3)

  /// Applies entries within the budget. Returns false if no entry was completed.
  private func applyShare(of replica: Replica) -> Bool {
    var appliedAny = false
    while hasBudget, lane.fault == nil, !replica.lacksState, let entry = replica.nextCommitted,
      hasLogSpace(entry, replica)
    {
      precondition(entry.index == replica.appliedIndex.next, "entries are applied in order, each once")
      guard applyEntry(replica, entry) else { break }
      replica.removeNextCommitted()
      replica.forgetCursor()
      replica.apply.resumeOrdinal = 0
      replica.appliedIndex = entry.index
      replica.appliedTerm = entry.term
      replica.stateHash = replica.machine.totals.stateHash
      if entry.index >= replica.comparison.next { lane.hooks.stateHashDue(replica) }
      lane.statistics.entriesApplied += 1
      dropAppended(replica, through: entry)
      appliedAny = true
      if replica.apply.isInBatch {
        // Let the waiting reads run before another staged batch blocks them.
        replica.apply.isInBatch = false
        if !replica.reads.waitingForApply.isEmpty { break }
      }
    }
    return appliedAny
  }

  /// Returns true if the entry is now fully applied.
  private func applyEntry(_ replica: Replica, _ entry: Entry) -> Bool {
    guard entry.kind == .command else {
      lane.hooks.configurationApplied(replica, entry)
      return true
    }
    do throws(DecodeError) {
      var cursor = try startedCursor(replica, entry)
      lookahead.begin(cursor)
      return try entry.payload.withBytes { raw throws(DecodeError) in try apply(replica, entry, raw, &cursor) }
    } catch {
      lane.fail("the entry at \(entry.index) of shard \(replica.shard.rawValue) cannot be read: \(error.message)")
      return false
    }
  }

  /// Applies the entry's commands from `cursor` on. `raw` is the entry's payload.
  private func apply(
    _ replica: Replica, _ entry: Entry, _ raw: UnsafeRawBufferPointer, _ cursor: inout EntryCursor
  ) throws(DecodeError) -> Bool {
    let (machine, lookahead, shard) = (replica.machine, lookahead, replica.shard)
    machine.rejectsClientWrites = cursor.rejectsClientWrites
    while !cursor.isAtEnd {
      let range = try cursor.command(raw)
      let ahead = try lookahead.prefetch(from: cursor.ordinal, shard, store)
      let version = cursor.version
      let outcome: CommandResult
      do throws(PrepareFailure) {
        outcome = try machine.apply(
          UnsafeRawBufferPointer(rebasing: raw[range]), version: version, store: store, ahead: ahead)
        if try !complete(outcome, replica, UnsafeRawBufferPointer(rebasing: raw[range]), version) {
          replica.apply.cursor = cursor
          return false
        }
        replica.apply.checkpointsAwaitingSpace = 0
      } catch {
        waitToApply(replica, error)
        replica.apply.cursor = cursor
        if replica.apply.awaitedPage != nil { readAhead.commandMissed(at: cursor, of: entry, in: replica) }
        return false
      }
      guard count(outcome, replica, bytes: range.count) else {
        replica.apply.cursor = cursor
        throw .invalid("it has a command that this version does not know; upgrade this node")
      }
      if !replica.proposals.appended.isEmpty { replyToApplied(replica, entry, cursor.ordinal, outcome) }
      cursor.advance(over: range)
      replica.latestVersion = version
      if !hasBudget, !cursor.isAtEnd {
        replica.apply.cursor = cursor
        return false
      }
    }
    return true
  }

  /// Continues a command that needs more than its own shard. Returns false if it is not fully applied yet.
  @inline(__always) private func complete(
    _ outcome: CommandResult, _ replica: Replica, _ command: UnsafeRawBufferPointer, _ version: Timestamp
  ) throws(PrepareFailure) -> Bool {
    switch outcome {
    case .splitPending: try lane.hooks.applySplit(replica, command, version)
    case .definitionPending(let table): try lane.hooks.applyDefinition(replica, of: table, command, version)
    default: true
    }
  }

  /// Counts an applied command as either internal or a client's, and charges it. Returns false if the command was unknown.
  private func count(_ outcome: CommandResult, _ replica: Replica, bytes: Int) -> Bool {
    var work = Work.command + .bytes(bytes)
    switch outcome {
    case .unknownCommand: return false
    case .row:
      lane.statistics.commandsApplied += 1
      charge(work, isClientWrite: true)
      return true
    case .transaction:
      lane.statistics.commandsApplied += 1
      work += .transactionCommand
    case .advanced, .expired, .recordsExpired, .tableRemoved, .jobSet, .jobRejected, .splitPending,
      .partStaged, .definitionPending, .laneLeaseApplied:
      lane.statistics.internalCommandsApplied += 1
    case .splitMergeApplied:
      lane.statistics.internalCommandsApplied += 1
      work += .entries(bytes: replica.machine.talliedBytes)
      for page in replica.machine.missingPagesAheadOfTally(store) { pageLoader.load(page, for: .shard(replica.shard)) }
    case .purged:
      lane.statistics.internalCommandsApplied += 1
      work += .purgeCommand
    case .partApplied:
      lane.statistics.internalCommandsApplied += 1
      replica.apply.isInBatch = true
      // The command is small but processes a whole part.
      work += .bytes(TableLimits.partBytesMax)
    default: lane.statistics.commandsApplied += 1
    }
    charge(max(work, .changes(replica.machine.stagedWork)), isClientWrite: outcome.endsClientWrite)
    return true
  }

  /// A follower sees no requests, but the leader's clients wait for its acknowledgements. So their commands count as activity.
  @inline(__always) private func charge(_ work: Work, isClientWrite: Bool) {
    #if PLANTED_BUGS
      if PlantedBug.applyNotCharged.isPlanted { return }
    #endif
    budget.spendOnApplying(work, isCatchingUp: role == .catchingUp)
    if role == .follower, isClientWrite, !budget.isLarge(work) { budget.noteSmallRequest() }
  }

  private func startedCursor(_ replica: Replica, _ entry: Entry) throws(DecodeError) -> EntryCursor {
    if let cursor = replica.apply.cursor { return cursor }
    return try EntryCursor(entry.payload, skipping: replica.apply.resumeOrdinal)
  }

  private func waitToApply(_ replica: Replica, _ failure: PrepareFailure) {
    switch failure {
    case .missing(let missing):
      pageLoader.load(missing, for: .shard(replica.shard))
      if replica.apply.cut != nil || replica.machine.tally != nil {
        for ahead in store.takeReadAhead() { pageLoader.load(ahead, for: .shard(replica.shard)) }
      }
      replica.apply.awaitedPage = missing.page
      if lane.tracer.watchesLog { lane.tracer.observe(replica, at: lane.now) }
    // If the store allows a large batch, the next turn retries the command.
    case .outOfMemory: if !store.allowLargeBatch() { stallForMemory(replica) }
    case .diskFull: replica.apply.applyStall = .space
    }
  }

  private func replyToApplied(_ replica: Replica, _ entry: Entry, _ ordinal: UInt32, _ outcome: CommandResult) {
    guard let appended = replica.proposals.appended.first, appended.index == entry.index, appended.term == entry.term
    else {
      return
    }
    lane.hooks.commandApplied(replica, appended.handles[Int(ordinal)], outcome)
  }

  private func dropAppended(_ replica: Replica, through entry: Entry) {
    while let first = replica.proposals.appended.first, first.index <= entry.index {
      replica.proposals.patchedPages -= first.patchedPages
      _ = replica.proposals.appended.popFirst()
    }
  }

  // MARK: - Stalls and paced replay

  /// Whether, within the last second, the node has received snapshot rows or applied entries far behind its leader, and
  /// has applied none as the leader of a user shard.
  package var isOnlyCatchingUp: Bool { lane.now < catchingUpUntil && lane.now >= leadsUntil }

  func noteCatchUpProgress() { catchingUpUntil = lane.now + .seconds(1) }

  private func noteApplied(by replica: Replica) {
    if replica.raft.isCatchingUp { noteCatchUpProgress() }
    if replica.isLeader, replica !== system { leadsUntil = lane.now + .seconds(1) }
  }

  /// Returns whether applying is rate-limited: the replica is replaying its recovered log, the leader still has much
  /// more to send, and no space depends on the replay.
  package func isReplayPaced(_ replica: Replica) -> Bool {
    guard replica.appliedIndex < replica.apply.recoveredIndex, replica !== system, replica.raft.isCatchingUp else {
      return false
    }
    return !journal.isLong && spaceBudget.state.pages == nil
      && replicaSet.readySet.claims.bytes < lane.settings.raft.unappliedBytesMax / 4 * 3
  }

  /// Applies an eighth of a turn's budget if the pace allows it. Returns false if no entry was completed.
  private func replayShare(of replica: Replica) -> Bool {
    guard lane.now >= replayAt, hasBudget else { return false }
    let before = budget.spent
    replayUntil = before + max(budget.limit / 8, .command)
    let appliedAny = applyShare(of: replica)
    replayUntil = nil
    let usedBytes = (budget.spent - before).units << 10
    replayAt = lane.now + Nanoseconds(bytes: usedBytes, perSecond: lane.settings.limits.replayBytesPerSecond)
    return appliedAny
  }

  /// Retries the next command of every replica whose stall is over.
  package func retryStalled(_ isOver: (ApplyStall) -> Bool) {
    if isOver(.memory) { frozenToApply = nil }
    for replica in unapplied where replica.apply.applyStall.map(isOver) ?? false {
      replica.apply.applyStall = nil
      applyCommitted(replica)
    }
  }

  /// Stops applying a replica's commands until its `SplitCopy` has caught up, or continues.
  package func setStalledBySplitCopy(_ isStalled: Bool, at replica: Replica) {
    guard replica.apply.applyStall == (isStalled ? nil : .splitCopy) else { return }
    replica.apply.applyStall = isStalled ? .splitCopy : nil
    if !isStalled { applyCommitted(replica) }
  }

  /// Counts a finished checkpoint at every replica that waits for free pages.
  func countCheckpoint() {
    for replica in unapplied where replica.apply.applyStall == .space { replica.apply.checkpointsAwaitingSpace += 1 }
  }

  /// Retries after a snapshot has released its pages. The next checkpoints may free more of them.
  func spaceFreed() {
    for replica in unapplied { replica.apply.checkpointsAwaitingSpace = 0 }
    retryStalled { $0 == .space }
  }

  /// Stalls a replica for lack of frames. Frames become free as a checkpoint writes pages.
  private func stallForMemory(_ replica: Replica) {
    replica.apply.applyStall = .memory
    awaitFrames()
  }

  private func awaitFrames() { frozenToApply = store.statistics.frozenPages - Self.framesToApply }

  /// A new checkpoint has frozen more pages, so commands that wait for memory get a new threshold.
  func checkpointBegan() { if frozenToApply != nil { awaitFrames() } }

  /// The number of freed frames that makes a retry worthwhile.
  private static let framesToApply = 64

  func resumeAfterFramesFreed() {
    guard let frozen = frozenToApply, store.statistics.frozenPages <= frozen else { return }
    retryStalled { $0 == .memory }
  }

  package func checkInvariants() {
    precondition(!isApplying, "applying ends within its event")
  }

  package func checkInvariants(of replica: Replica) {
    precondition(replica.appliedIndex <= replica.raft.commitIndex, "only committed entries are applied")
    precondition(
      !replica.apply.isUnapplied || unapplied.contains { $0 === replica }, "a replica flagged as unapplied is listed")
  }
}

extension CommandResult {
  /// Whether the command was a client's whole write: a batch, or a commit in one phase.
  fileprivate var endsClientWrite: Bool {
    switch self {
    case .batch, .transaction(_, .status(.committed, _)): true
    default: false
    }
  }
}
