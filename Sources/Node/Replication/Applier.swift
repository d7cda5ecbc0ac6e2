import DequeModule
import FSJournal
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

// Committed entries, applied in order, command by command, a turn's share at a time.

/// What the next command waits for.
enum ApplyStall: Equatable {
  /// Frames: a checkpoint gives some back.
  case memory
  /// Pages: two checkpoints free those that the superblocks hold, or the file grows.
  case room
  /// The replica that a split gives rows to.
  case catalog
}

/// Applies committed entries in order, within a budget for each turn, and resumes after a wait for a page or for space.
///
/// It owns `Replica.apply` and advances the applied index.
///
/// Invariants:
/// - Only committed entries are applied.
/// - Applying never nests, and has ended when an event has been handled.
/// - A replica that is flagged as unapplied is in the list, so a later turn continues there.
final class Applier {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let raftDriver: RaftDriver
  private let readPath: ReadPath

  /// Committed entries wait to be applied there, or did a moment ago.
  private(set) var unapplied: [Replica] = []
  /// Commands of some entry are being applied.
  private var isApplying = false
  /// How much of `NodeLimits.applyBytesMax` this turn has left.
  private var applyRoom: Int
  /// What the processor's memory was asked for, of the entry that is being applied.
  private let lookahead = Lookahead()
  /// Memory ran out: commands that wait for it are tried again once no more pages than these are frozen.
  private var frozenToApply: Int?
  /// Before this time no follower here goes on with its replay.
  private var replayAt = Instant.zero
  /// Until then this node counts as catching up itself.
  private var lastsUntil = Instant.zero
  /// And until then as one that answers writes.
  private var leadsUntil = Instant.zero

  init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, raftDriver: RaftDriver,
    readPath: ReadPath
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.raftDriver = raftDriver
    self.readPath = readPath
    applyRoom = lane.settings.limits.applyBytesMax
  }

  /// What a command counts for beside its bytes, in bytes: a row of 1 KiB takes about twice the time of one of 100 bytes.
  private static let commandCost = 1 << 10

  /// When that is.
  var applyDeadline: Instant {
    var earliest = Instant.never
    for replica in unapplied where replica.hasCommitted && canApply(replica) {
      guard let entry = replica.nextCommitted, hasPlace(entry, replica) else { continue }
      guard isReplayPaced(replica) else { return lane.now }
      earliest = max(lane.now, replayAt)
    }
    return earliest
  }

  /// The store has too little memory or room for some shard's next command.
  var isApplyStalled: Bool { unapplied.contains { $0.apply.applyStall ?? .catalog != .catalog } }

  /// A later turn: whoever had no share in the one before comes first.
  func applyOn() {
    guard !unapplied.isEmpty else { return }
    let waiting = unapplied
    unapplied = []
    var served: [Replica] = []
    for replica in waiting {
      replica.apply.isUnapplied = false
      guard replica.hasCommitted, !replica.isGone else { continue }
      let before = (replica.appliedIndex, replica.appliedOrdinal)
      applyCommitted(replica)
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
      && !replica.hasLostState
  }

  /// A checkpoint that speaks of an entry waits until the log has it, and a full log may wait for the checkpoint: so what is applied
  /// has its place there.
  private func hasPlace(_ entry: Entry, _ replica: Replica) -> Bool {
    lane.journal.hasAllocatedSpaceForPending || entry.index <= replica.raft.durableIndex
  }

  /// Applies what is committed until a page is missing or the turn's share is used up. Each command is applied whole.
  ///
  /// An answer to a command may propose the next one, and that may find more committed. Then this is called again from inside: the
  /// entry at hand would begin anew. Whoever is applying goes on with what came, and the next turn with that of another shard.
  func applyCommitted(_ replica: Replica) {
    guard canApply(replica), !isApplying else { return noteUnapplied(replica) }
    isApplying = true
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
  func pageArrived(_ page: PageID) {
    for replica in unapplied where replica.apply.awaitedPage == page {
      replica.apply.awaitedPage = nil
      applyCommitted(replica)
    }
  }

  /// Gives up the rest of this turn's apply budget.
  func exhaustBudget() { applyRoom = 0 }

  /// Restores the apply budget for the next turn.
  func resetBudget() { applyRoom = lane.settings.limits.applyBytesMax }

  /// Another turn is to go on there.
  private func noteUnapplied(_ replica: Replica) {
    guard !replica.apply.isUnapplied, replica.hasCommitted, !replica.isVacant else { return }
    replica.apply.isUnapplied = true
    unapplied.append(replica)
  }

  /// False when no entry was applied to its end.
  private func applyShare(of replica: Replica) -> Bool {
    var appliedAny = false
    while applyRoom > 0, lane.fault == nil, !replica.hasLostState, let entry = replica.nextCommitted,
      hasPlace(entry, replica)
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
        // Reads have waited, and come before the next such entry.
        replica.apply.isInBatch = false
        if !replica.reads.waitingForApply.isEmpty { break }
      }
    }
    return appliedAny
  }

  /// True when the whole entry is applied.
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

  /// Its commands from `cursor` on; `raw` is the entry's payload.
  private func apply(
    _ replica: Replica, _ entry: Entry, _ raw: UnsafeRawBufferPointer, _ cursor: inout EntryCursor
  ) throws(DecodeError) -> Bool {
    let (machine, lookahead, shard, store) = (replica.machine, lookahead, replica.shard, lane.store)
    while !cursor.isAtEnd {
      let range = try cursor.command(raw)
      let ahead = try lookahead.look(from: cursor.ordinal, shard, store)
      let version = cursor.version
      let outcome: FSTables.Reply
      do throws(PrepareFailure) {
        outcome = try machine.apply(
          UnsafeRawBufferPointer(rebasing: raw[range]), version: version, store: store, ahead: ahead)
        if case .splitPending = outcome,
          try !lane.hooks.applySplit(replica, UnsafeRawBufferPointer(rebasing: raw[range]), version)
        {
          replica.apply.cursor = cursor
          return false
        }
        replica.apply.checkpointsForRoom = 0
      } catch {
        waitToApply(replica, error)
        replica.apply.cursor = cursor
        if replica.apply.awaitedPage != nil { loadAhead(replica, entry, cursor) }
        return false
      }
      count(outcome, replica)
      applyRoom -= range.count + Self.commandCost
      if !replica.proposals.appended.isEmpty { answerApplied(replica, entry, cursor.ordinal, outcome) }
      cursor.advance(over: range)
      replica.presentVersion = version
      if applyRoom <= 0, !cursor.isAtEnd {
        replica.apply.cursor = cursor
        return false
      }
    }
    return true
  }

  /// What the node itself proposes is no client's command.
  private func count(_ outcome: FSTables.Reply, _ replica: Replica) {
    switch outcome {
    case .advanced, .expired, .tableRemoved, .jobSet, .jobRejected, .splitMergeApplied, .splitPending, .partStaged:
      lane.statistics.ownCommandsApplied += 1
    case .partApplied:
      lane.statistics.ownCommandsApplied += 1
      replica.apply.isInBatch = true
      // Its few bytes stand for those of a part.
      applyRoom -= TableLimits.partBytesMax
    default: lane.statistics.commandsApplied += 1
    }
  }

  private func startedCursor(_ replica: Replica, _ entry: Entry) throws(DecodeError) -> EntryCursor {
    if let cursor = replica.apply.cursor { return cursor }
    return try EntryCursor(entry.payload, skipping: replica.apply.resumeOrdinal)
  }

  private func waitToApply(_ replica: Replica, _ failure: PrepareFailure) {
    switch failure {
    case .missing(let missing):
      pageLoader.load(missing, for: .shard(replica.shard))
      if replica.apply.cut != nil {
        for ahead in lane.store.takeReadAhead() { pageLoader.load(ahead, for: .shard(replica.shard)) }
      }
      replica.apply.awaitedPage = missing.page
    // The next turn tries it again.
    case .outOfMemory: if !lane.store.allowLargeBatch() { stallForMemory(replica) }
    case .diskFull: replica.apply.applyStall = .room
    }
  }

  private func answerApplied(_ replica: Replica, _ entry: Entry, _ ordinal: UInt32, _ outcome: FSTables.Reply) {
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

  // MARK: - Read-ahead

  // Pages that the next commands will miss, ordered together: a disk reads many in hardly more time than one.

  /// Pages on their way at most because of this, and commands that are looked at in one go.
  private static let pagesAheadMax = 64
  private static let commandsAheadMax = 1024

  /// Applying waits for a page at `cursor` of `entry`. Looks at the commands behind, each once, as far as they are in memory;
  /// and at a part of a staged batch whenever it waits.
  private func loadAhead(_ replica: Replica, _ entry: Entry, _ cursor: EntryCursor) {
    guard pageLoader.count <= Self.pagesAheadMax / 2 else { return }
    var ahead = replica.apply.ahead ?? (entry.index, cursor)
    if (ahead.index, ahead.cursor.ordinal) < (entry.index, cursor.ordinal) { ahead = (entry.index, cursor) }
    do throws(DecodeError) {
      try loadPages(at: cursor, replica, if: ShardMachine.runsPart)
      for _ in 0..<Self.commandsAheadMax where pageLoader.count < Self.pagesAheadMax {
        guard try advance(replica, &ahead) else { break }
        try loadPages(at: ahead.cursor, replica) { !ShardMachine.runsPart($0) }
      }
    } catch {
      // Applying will meet the same and say so.
    }
    replica.apply.ahead = ahead
  }

  private func loadPages(
    at cursor: EntryCursor, _ replica: Replica, if isWanted: (UnsafeRawBufferPointer) -> Bool
  ) throws(DecodeError) {
    let command = try cursor.current()
    cursor.payload.withBytes { payload in
      let bytes = UnsafeRawBufferPointer(rebasing: payload[command])
      guard isWanted(bytes) else { return }
      for missing in replica.machine.missingPages(for: bytes, store: lane.store) {
        pageLoader.load(missing, for: .shard(replica.shard))
      }
    }
  }

  /// To the next command, over the ends of entries. False when no more is in memory.
  private func advance(_ replica: Replica, _ place: inout (index: LogIndex, cursor: EntryCursor)) throws(DecodeError)
    -> Bool
  {
    if !place.cursor.isAtEnd { try place.cursor.advance() }
    while place.cursor.isAtEnd {
      guard let next = replica.committedEntry(place.index.next) else { return false }
      place.index = next.index
      if next.kind == .command { place.cursor = try EntryCursor(next.payload) }
    }
    return true
  }

  // MARK: - Stalls and paced replay

  /// Within a second before its last step it took rows of a snapshot, or applied entries far behind its leader, and none as the
  /// leader of a table's shard.
  var onlyCatchesUp: Bool { lane.now < lastsUntil && lane.now >= leadsUntil }

  func noteStepOfCatchingUp() { lastsUntil = lane.now + .seconds(1) }

  private func noteApplied(by replica: Replica) {
    if replica.raft.isCatchingUp { noteStepOfCatchingUp() }
    if replica.isLeader, replica !== lane.system { leadsUntil = lane.now + .seconds(1) }
  }

  /// It replays what the start found in the log, the leader has yet to send much more, and no room depends on it.
  func isReplayPaced(_ replica: Replica) -> Bool {
    guard replica.appliedIndex < replica.apply.recoveredIndex, replica !== lane.system, replica.raft.isCatchingUp else {
      return false
    }
    return !lane.journal.isLong && spaceBudget.room.pages == nil
      && replicaSet.attention.claims.bytes < lane.settings.raft.unappliedBytesMax / 4 * 3
  }

  /// An eighth of a turn's share, if it is time for it. False when no entry was applied to its end.
  private func replayShare(of replica: Replica) -> Bool {
    guard lane.now >= replayAt, applyRoom > 0 else { return false }
    let (room, share) = (applyRoom, min(applyRoom, lane.settings.limits.applyBytesMax / 8 + 1))
    applyRoom = share
    let appliedAny = applyShare(of: replica)
    let used = share - applyRoom
    applyRoom = room - used
    replayAt = lane.now + Nanoseconds(bytes: used, perSecond: lane.settings.limits.replayBytesPerSecond)
    return appliedAny
  }

  /// What waited for this tries its next command again.
  func applyAgain(_ isOver: (ApplyStall) -> Bool) {
    if isOver(.memory) { frozenToApply = nil }
    for replica in unapplied where replica.apply.applyStall.map(isOver) ?? false {
      replica.apply.applyStall = nil
      applyCommitted(replica)
    }
  }

  /// Counts a finished checkpoint at every replica that waits for free pages.
  func countCheckpoint() {
    for replica in unapplied where replica.apply.applyStall == .room { replica.apply.checkpointsForRoom += 1 }
  }

  /// Pages are free that a snapshot held: more of them may come with the next checkpoints.
  func roomCameBack() {
    for replica in unapplied { replica.apply.checkpointsForRoom = 0 }
    applyAgain { $0 == .room }
  }

  /// The store has no frames for the next command. Pages that a checkpoint has written give some back.
  private func stallForMemory(_ replica: Replica) {
    replica.apply.applyStall = .memory
    awaitFrames()
  }

  private func awaitFrames() { frozenToApply = lane.store.statistics.frozenPages - Self.framesToApply }

  /// A new checkpoint has frozen more pages, so commands that wait for memory get a new threshold.
  func checkpointBegan() { if frozenToApply != nil { awaitFrames() } }

  /// So many more frames make it worth while to try the command again.
  private static let framesToApply = 64

  func goOnApplying() {
    guard let frozen = frozenToApply, lane.store.statistics.frozenPages <= frozen else { return }
    applyAgain { $0 == .memory }
  }

  func checkInvariants() {
    precondition(!isApplying, "applying ends within its event")
  }

  func checkInvariants(of replica: Replica) {
    precondition(replica.appliedIndex <= replica.raft.commitIndex, "only committed entries are applied")
    precondition(
      !replica.apply.isUnapplied || unapplied.contains { $0 === replica }, "a replica flagged as unapplied is listed")
  }
}
