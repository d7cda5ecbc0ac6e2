import Primitives
import Raft
import Store
import Tables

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

extension Node {
  /// What a command counts for beside its bytes, in bytes: a row of 1 KiB takes about twice the time of one of 100 bytes.
  private static let commandCost = 1 << 10

  /// This turn has applied its share; a later one goes on with a `.tick`.
  package var hasMoreToApply: Bool { applyDeadline != .never }

  /// When that is.
  var applyDeadline: Instant {
    var earliest = Instant.never
    for replica in attention.unapplied where replica.hasCommitted && canApply(replica) {
      guard let entry = replica.nextCommitted, hasPlace(entry, replica) else { continue }
      guard isReplayPaced(replica) else { return now }
      earliest = max(now, catchingUp.replayAt)
    }
    return earliest
  }

  /// The store has too little memory or room for some shard's next command.
  var isApplyStalled: Bool { attention.unapplied.contains { $0.applyStall ?? .catalog != .catalog } }

  /// A later turn: whoever had no share in the one before comes first.
  func applyOn() {
    guard !attention.unapplied.isEmpty else { return }
    let waiting = attention.unapplied
    attention.unapplied = []
    var served: [Replica] = []
    for replica in waiting {
      replica.isUnapplied = false
      guard replica.hasCommitted, !replica.isGone else { continue }
      let before = (replica.appliedIndex, replica.appliedOrdinal)
      applyCommitted(replica)
      guard replica.hasCommitted, before != (replica.appliedIndex, replica.appliedOrdinal) else { continue }
      served.append(replica)
    }
    guard !served.isEmpty else { return }
    attention.unapplied.removeAll { replica in served.contains { $0 === replica } }
    attention.unapplied += served
  }

  private func canApply(_ replica: Replica) -> Bool {
    fault == nil && !isClosing && !replica.isGone && replica.awaitedPage == nil && replica.applyStall == nil
      && !replica.hasLostState
  }

  /// A checkpoint that speaks of an entry waits until the log has it, and a full log may wait for the checkpoint: so what is applied
  /// has its place there.
  private func hasPlace(_ entry: Entry, _ replica: Replica) -> Bool {
    journal.hasPlaceForWaiting || entry.index <= replica.raft.durableIndex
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
    touch(replica)
    guard appliedAny else { return }
    noteApplied(by: replica)
    stepRaft(replica, .applied(replica.appliedIndex))
    runWaitingReads(replica)
    noteFreshness(replica)
  }

  /// Another turn is to go on there.
  private func noteUnapplied(_ replica: Replica) {
    guard !replica.isUnapplied, replica.hasCommitted, !replica.isVacant else { return }
    replica.isUnapplied = true
    attention.unapplied.append(replica)
  }

  /// False when no entry was applied to its end.
  func applyShare(of replica: Replica) -> Bool {
    var appliedAny = false
    while applyRoom > 0, fault == nil, !replica.hasLostState, let entry = replica.nextCommitted,
      hasPlace(entry, replica)
    {
      precondition(entry.index == replica.appliedIndex.next, "entries are applied in order, each once")
      guard applyEntry(replica, entry) else { break }
      replica.removeNextCommitted()
      replica.forgetCursor()
      replica.resumeOrdinal = 0
      replica.appliedIndex = entry.index
      replica.appliedTerm = entry.term
      replica.stateHash = replica.machine.totals.stateHash
      if entry.index >= replica.comparison.next { noteStateHash(replica) }
      statistics.entriesApplied += 1
      dropAppended(replica, through: entry)
      appliedAny = true
      if replica.isInBatch {
        // Reads have waited, and come before the next such entry.
        replica.isInBatch = false
        if !replica.waitingForApply.isEmpty { break }
      }
    }
    return appliedAny
  }

  /// True when the whole entry is applied.
  private func applyEntry(_ replica: Replica, _ entry: Entry) -> Bool {
    guard entry.kind == .command else {
      routesGeneration += 1
      noteChanged(replica)
      if replica === system { jobs.dueAt = now }
      // Splits that wait for the catalog to know their shard may wait no more.
      if replica === system, Generation(of: entry.term) > appliedGeneration { tables.catalogSeen = nil }
      if !replica.appended.isEmpty { membersChanged(replica, entry) }
      return true
    }
    do throws(DecodeError) {
      var cursor = try startedCursor(replica, entry)
      lookahead.begin(cursor)
      return try entry.payload.withBytes { raw throws(DecodeError) in try apply(replica, entry, raw, &cursor) }
    } catch {
      fail("the entry at \(entry.index) of shard \(replica.shard.rawValue) cannot be read: \(error.message)")
      return false
    }
  }

  /// Its commands from `cursor` on; `raw` is the entry's payload.
  private func apply(
    _ replica: Replica, _ entry: Entry, _ raw: UnsafeRawBufferPointer, _ cursor: inout EntryCursor
  ) throws(DecodeError) -> Bool {
    let (machine, lookahead, shard, store) = (replica.machine, lookahead, replica.shard, store)
    while !cursor.isAtEnd {
      let range = try cursor.command(raw)
      let ahead = try lookahead.look(from: cursor.ordinal, shard, store)
      let version = cursor.version
      let outcome: Tables.Reply
      do throws(PrepareFailure) {
        outcome = try machine.apply(
          UnsafeRawBufferPointer(rebasing: raw[range]), version: version, store: store, ahead: ahead)
        if case .cutWanted = outcome, try !applySplit(replica, UnsafeRawBufferPointer(rebasing: raw[range]), version) {
          replica.cursor = cursor
          return false
        }
        replica.checkpointsForRoom = 0
      } catch {
        waitToApply(replica, error)
        replica.cursor = cursor
        if replica.awaitedPage != nil { loadAhead(replica, entry, cursor) }
        return false
      }
      count(outcome, replica)
      applyRoom -= range.count + Self.commandCost
      if !replica.appended.isEmpty { answerApplied(replica, entry, cursor.ordinal, outcome) }
      cursor.advance(over: range)
      replica.presentVersion = version
      if applyRoom <= 0, !cursor.isAtEnd {
        replica.cursor = cursor
        return false
      }
    }
    return true
  }

  /// What the node itself proposes is no client's command.
  private func count(_ outcome: Tables.Reply, _ replica: Replica) {
    switch outcome {
    case .advanced, .expired, .tableRemoved, .jobSet, .jobRefused, .reshaped, .cutWanted, .partStaged:
      statistics.ownCommandsApplied += 1
    case .partApplied:
      statistics.ownCommandsApplied += 1
      replica.isInBatch = true
      // Its few bytes stand for those of a part.
      applyRoom -= TableLimits.partBytesMax
    default: statistics.commandsApplied += 1
    }
  }

  private func startedCursor(_ replica: Replica, _ entry: Entry) throws(DecodeError) -> EntryCursor {
    if let cursor = replica.cursor { return cursor }
    return try EntryCursor(entry.payload, skipping: replica.resumeOrdinal)
  }

  private func waitToApply(_ replica: Replica, _ failure: PrepareFailure) {
    switch failure {
    case .missing(let missing):
      load(missing, for: .shard(replica.shard))
      if replica.cut != nil { for ahead in store.takeMissesAhead() { load(ahead, for: .shard(replica.shard)) } }
      replica.awaitedPage = missing.page
    // The next turn tries it again.
    case .outOfMemory: if !store.allowLargeBatch() { stallForMemory(replica) }
    case .diskFull: replica.applyStall = .room
    }
  }

  private func answerApplied(_ replica: Replica, _ entry: Entry, _ ordinal: UInt32, _ outcome: Tables.Reply) {
    guard let appended = replica.appended.first, appended.index == entry.index, appended.term == entry.term else {
      return
    }
    guard let handle = appended.handles[Int(ordinal)] else { return ownApplied(replica, outcome) }
    commandApplied(handle, outcome)
  }

  private func dropAppended(_ replica: Replica, through entry: Entry) {
    while let first = replica.appended.first, first.index <= entry.index {
      replica.patchedPages -= first.patchedPages
      _ = replica.appended.popFirst()
    }
  }
}
