import Journal
import Primitives
import Raft

// Raft and the journal, wired: what Raft wants durable goes into the journal; what is durable goes back.

extension Node {
  /// Steps the group and carries out what follows, until nothing more follows.
  func stepRaft(_ replica: Replica, _ event: RaftEvent) {
    guard fault == nil, !isClosing else { return }
    room.mayHaveChanged = true
    replica.raft.step(event, at: now, into: &raftEffects)
    carryOutRaft(replica)
  }

  /// What the last step of this group wants. All of it is taken out before anything is done that may step the same group or another, whose
  /// effects are then carried out at once. The lists that each write fills keep their memory.
  func carryOutRaft(_ replica: Replica) {
    touch(replica)
    raftEffects.persist.drain { journal.append(shard: replica.shard, order: $0) }
    raftEffects.messages.drain { send($0) }
    raftEffects.loads.drain { journal.load($0, into: &journalEffects) }
    let hasCommitted = !raftEffects.committed.isEmpty
    raftEffects.committed.drain { replica.committed.append($0) }
    if !raftEffects.changes.isEmpty || !raftEffects.readsReady.isEmpty || !raftEffects.readsRefused.isEmpty {
      tellChangesAndReads(replica)
    }
    if hasCommitted { applyCommitted(replica) }
    if replica.raft.cacheFloor > replica.appliedIndex { readBacklog(replica) }
    takeJournalResults()
  }

  private func tellChangesAndReads(_ replica: Replica) {
    let (changes, ready, refused) = (raftEffects.changes, raftEffects.readsReady, raftEffects.readsRefused)
    (raftEffects.changes, raftEffects.readsReady, raftEffects.readsRefused) = ([], [], [])
    for change in changes { roleChanged(replica, change) }
    for read in ready { readReady(replica, RequestHandle(read.id), at: read.index) }
    for id in refused { readRefused(replica, RequestHandle(id)) }
  }

  func journalStep(_ event: JournalEvent) {
    room.mayHaveChanged = true
    journal.step(event, at: now, into: &journalEffects)
    takeJournalResults()
  }

  /// Takes what the journal says to the node; its orders go on to the driver.
  func takeJournalResults() {
    repeat {
      while !journalEffects.list.isEmpty {
        var taken = JournalEffects()
        swap(&taken, &spareJournalEffects)
        swap(&taken, &journalEffects)
        for effect in taken.list { journalSaid(effect) }
        taken.removeAll()
        swap(&taken, &spareJournalEffects)
      }
      answerCheckpointWait()
    } while !journalEffects.list.isEmpty
  }

  private func journalSaid(_ effect: JournalEffect) {
    switch effect {
    case .write, .prepare, .remove, .read: effects.journal.append(effect)
    case .persisted(let shard, let id):
      admission.own.sequence = journal.watermark
      if let replica = replica(shard) { stepRaft(replica, .persisted(id)) } else { persistedOfGone(shard, id) }
    case .loaded(let order, let entries):
      guard let replica = replica(order.shard), !takeToReplay(entries, order, replica) else { return }
      guard replica.backlog.take(entries, order) else { return stepRaft(replica, .entriesLoaded(order, entries)) }
      applyCommitted(replica)
    case .loadFailed(let order, .notHere):
      guard let replica = replica(order.shard), !takeToReplay([], order, replica) else { return }
      if replica.backlog.awaits(order) {
        return fail("the log lacks the committed entry \(order.from) of shard \(order.shard.rawValue)")
      }
      let isGone = order.from < journal.firstIndex(of: replica.shard)
      stepRaft(replica, isGone ? .entriesGone(order) : .entriesLoaded(order, []))
    case .loadFailed(_, .fault(let fault)), .failed(let fault): fail(fault.text)
    case .opened:
      isOpen = true
      resumeCatalog()
    case .closed: isClosed = true
    }
  }

  /// Entries that every voter has need not be kept for anybody. When the log is longer than its share, or the disk has had no room for
  /// more of it for a while, a leader keeps what those lack that answer or get a snapshot, as long as it may be half as long again
  /// and takes deletes; beyond that nothing. But where one snapshot has followed another, that was too little: then it keeps all that
  /// costs nobody a write.
  func tellLogHeld(_ replica: Replica) {
    var held = replica.isVacant ? replica.appliedIndex : replica.raft.retainedFrom.previous
    if room.isDiskFull || journal.isLonger(than: settings.limits.logKeptBytesMax) {
      held = max(held, min(replica.appliedIndex, neededByLive(replica) ?? replica.appliedIndex))
    }
    guard held > replica.heldTold, fault == nil else { return }
    replica.heldTold = held
    room.mayHaveChanged = true
    touch(replica)
    journal.step(.held(replica.shard, held), at: now, into: &journalEffects)
  }

  private func neededByLive(_ replica: Replica) -> LogIndex? {
    let isKept =
      !journal.isLonger(than: settings.limits.logKeptBytesMax / 2 * 3)
      || replica.sending.isRepeated(at: now) && journal.isSegmentBeforeFull
    guard isKept, journal.hasRoomForDeletes else { return nil }
    let needed = [replica.sending.outgoing?.record.appliedIndex, replica.raft.matchOfLive].compactMap { $0 }.min()
    return needed.map { $0 == .zero ? .zero : $0.previous }
  }

  /// What the log says to be committed need not wait for a leader at the next start.
  func tellCommitted(_ replica: Replica) {
    let raft = replica.raft
    guard raft.commitIndex > replica.committedTold, let term = raft.commitTerm else { return }
    replica.committedTold = raft.commitIndex
    journal.noteCommitted(replica.shard, raft.commitIndex, term)
  }

  /// A line for the log when writes begin to be refused, and when they are taken again.
  func tellShortage() {
    guard fault == nil, shortage != shortageTold else { return }
    shortageTold = shortage
    effects.notices.append(.shortage(shortage))
  }

  private func roleChanged(_ replica: Replica, _ change: RaftEffects.Change) {
    switch change {
    case .becameLeader(let term):
      statistics.leaderChanges += 1
      effects.notices.append(.becameLeader(replica.shard, term))
      tellWhoIsAway(replica)
      if replica === system { jobs = JobWork(leadingSince: now) }
      noteChanged(replica)
      noteBusy(replica)
      tableLed(replica)
      routeWaiting(replica)
    case .leaderKnown(let leader, let term):
      routesGeneration += 1
      effects.notices.append(.leaderChanged(replica.shard, leader?.node, term))
      if leader != nil { tableLed(replica) }
      if let leader { leaderChanged(replica, to: leader.node) } else if replica.isNobody { nobodyIsKnown(replica) }
    case .steppedDown(let term):
      effects.notices.append(.steppedDown(replica.shard, term))
      lostLeadership(replica)
    case .transferAbandoned(let target): transferAbandoned(replica, target)
    case .removed(let index): removed(replica, at: index)
    }
  }

  /// This node will not learn what became of the commands that it has appended.
  func abandonAppended(_ replica: Replica, _ why: String) {
    for entry in replica.appended {
      replica.patchedPages -= entry.patchedPages
      for case .some(let handle) in entry.handles {
        if isStaging(handle, at: replica), requests[handle]?.stage == .appended(entry.index) {
          requests.setStage(.waitingToStage, of: handle)
        } else {
          finish(handle, Reply(.outcomeUnknown(why)))
        }
      }
    }
    replica.appended.removeAll()
  }

  /// Everything appended may or may not become committed by another leader; everything else was not executed.
  private func lostLeadership(_ replica: Replica) {
    abandonAppended(replica, "The leader lost its leadership after it had appended the request.")
    (replica.patchedPages, replica.batchPatchedPages) = (0, 0)
    if replica === system { lostSystem() }
    replica.forgetClock()
    replica.forgetClosing()
    for case .some(let handle) in replica.takeBatched() {
      requests.setStage(.waitingForLeader, of: handle)
      route(handle)
    }
    guard requests.count > 0 else { return }
    let stuck = requests.handles { request in
      guard request.shard == replica.shard else { return false }
      return switch request.stage {
      case .waitingForRead, .waitingForApply, .waitingForPage, .waitingForTimestamp, .waitingForParts, .transferring:
        true
      default: false
      }
    }
    for handle in stuck {
      // Whoever leads next has to see anew to what was prepared here.
      requests.setPrepared(handle, false)
      route(handle)
    }
  }
}

extension JournalFault {
  /// For people: what failed, where, and what it means.
  var text: String {
    let place = "log segment \(file) at offset \(offset)"
    switch kind {
    case .write: return "a write to \(place) failed (errno \(errno)); check the disk"
    case .prepare: return "\(place) could not be prepared (errno \(errno))"
    case .read: return "a read of \(place) failed (errno \(errno)); check the disk"
    case .damage: return "\(place) is damaged"
    }
  }
}
