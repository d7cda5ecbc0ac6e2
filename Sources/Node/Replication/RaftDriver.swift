import DequeModule
import FSJournal
import FSPrimitives
import FSRaft

// Raft and the journal, wired: what Raft wants durable goes into the journal; what is durable goes back.

/// Steps the Raft groups and the journal, and carries out their effects.
///
/// Invariants:
/// - All effects of a Raft step are taken before another step begins, so the buffer is empty between events.
/// - No group is stepped after a fault or once the node is closing.
final class RaftDriver {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet

  /// Reused from step to step: empty in between.
  private var raftEffects = RaftEffects()
  private var journalEffects = JournalEffects()
  private var spareJournalEffects = JournalEffects()
  /// So far the catalog was known before this start, which may have left some of that for later.
  private var catalogCommitted: LogPosition?

  init(lane: Lane, replicaSet: ReplicaSet, spaceBudget: SpaceBudget, peerSet: PeerSet, catalogCommitted: LogPosition?) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.catalogCommitted = catalogCommitted
  }

  /// Steps the group and carries out what follows, until nothing more follows.
  func stepRaft(_ replica: Replica, _ event: RaftEvent) {
    guard lane.fault == nil, !lane.isClosing else { return }
    spaceBudget.noteChange()
    replica.raft.step(event, at: lane.now, into: &raftEffects)
    carryOutRaft(replica)
  }

  /// What the last step of this group wants. All of it is taken out before anything is done that may step the same group or another, whose
  /// effects are then carried out at once. The lists that each write fills keep their memory.
  func carryOutRaft(_ replica: Replica) {
    replicaSet.touch(replica)
    raftEffects.persist.drain { lane.journal.append(shard: replica.shard, request: $0) }
    raftEffects.messages.drain { peerSet.send($0) }
    raftEffects.loads.drain { lane.journal.load($0, into: &journalEffects) }
    let hasCommitted = !raftEffects.committed.isEmpty
    raftEffects.committed.drain { replica.apply.committed.append($0) }
    if !raftEffects.changes.isEmpty || !raftEffects.readsReady.isEmpty || !raftEffects.readsRejected.isEmpty {
      tellChangesAndReads(replica)
    }
    if hasCommitted { lane.hooks.entriesCommitted(replica) }
    if replica.raft.cacheFloor > replica.appliedIndex { readBacklog(replica) }
    takeJournalResults()
  }

  private func tellChangesAndReads(_ replica: Replica) {
    let (changes, ready, refused) = (raftEffects.changes, raftEffects.readsReady, raftEffects.readsRejected)
    (raftEffects.changes, raftEffects.readsReady, raftEffects.readsRejected) = ([], [], [])
    for change in changes { lane.hooks.roleChanged(replica, change) }
    for read in ready { lane.hooks.readIndexDecided(replica, RequestHandle(read.id), at: read.index) }
    for id in refused { lane.hooks.readIndexDecided(replica, RequestHandle(id), at: nil) }
  }

  func journalStep(_ event: JournalEvent) {
    spaceBudget.noteChange()
    lane.journal.step(event, at: lane.now, into: &journalEffects)
    takeJournalResults()
  }

  /// Appends an entry to the leader's log. The caller must call `carryOutRaft` afterwards.
  func propose(_ payload: [UInt8], to replica: Replica) throws(ProposalError) -> Proposal {
    try replica.raft.propose(payload, at: lane.now, into: &raftEffects)
  }

  /// Starts or cancels a membership change. The caller must call `carryOutRaft` afterwards, also after an error.
  func proposeMembers(_ change: MemberChange, to replica: Replica) throws(MemberChangeError) -> Proposal {
    try replica.raft.changeMembers(change, at: lane.now, into: &raftEffects)
  }

  /// Starts reading entries from the log. Returns the last index that the read will deliver, or nil if it failed.
  func loadEntries(_ order: LoadRequest) -> LogIndex? { lane.journal.load(order, into: &journalEffects) }

  func removeUnusedSegments() { lane.journal.removeUnusedSegments(into: &journalEffects) }

  /// Lets the journal drop the replica's entries up to `index` once checkpoints cover them.
  func noteHeld(_ index: LogIndex, of replica: Replica) {
    lane.journal.step(.held(replica.shard, index), at: lane.now, into: &journalEffects)
  }

  /// Passes the bytes of a finished log read to the journal.
  func completeRead(_ id: ReadID, bytes: UnsafeRawBufferPointer) {
    lane.journal.completeRead(id, bytes: bytes, into: &journalEffects)
    takeJournalResults()
  }

  /// Starts the log write for everything that this turn has appended.
  func flushJournal() {
    lane.journal.flush(at: lane.now, into: &journalEffects)
    takeJournalResults()
  }

  /// Takes what the journal says to the node; its orders go on to the driver.
  private func takeJournalResults() {
    repeat {
      while !journalEffects.list.isEmpty {
        var taken = JournalEffects()
        swap(&taken, &spareJournalEffects)
        swap(&taken, &journalEffects)
        for effect in taken.list { journalSaid(effect) }
        taken.removeAll()
        swap(&taken, &spareJournalEffects)
      }
      lane.hooks.journalDrained()
    } while !journalEffects.list.isEmpty
  }

  private func journalSaid(_ effect: JournalEffect) {
    switch effect {
    case .write, .prepare, .remove, .read: lane.effects.journal.append(effect)
    case .persisted(let shard, let id):
      peerSet.noteLogDurable()
      if let replica = replicaSet.replica(shard) {
        stepRaft(replica, .persisted(id))
      } else {
        lane.hooks.persistedOfGone(shard, id)
      }
    case .loaded(let order, let entries):
      guard let replica = replicaSet.replica(order.shard), !lane.hooks.takeToReplay(entries, order, replica) else {
        return
      }
      guard replica.apply.backlog.take(entries, order) else { return stepRaft(replica, .entriesLoaded(order, entries)) }
      lane.hooks.entriesCommitted(replica)
    case .loadFailed(let order, .notHere):
      guard let replica = replicaSet.replica(order.shard), !lane.hooks.takeToReplay([], order, replica) else { return }
      if replica.apply.backlog.awaits(order) {
        return lane.fail("the log lacks the committed entry \(order.from) of shard \(order.shard.rawValue)")
      }
      let isGone = order.from < lane.journal.firstIndex(of: replica.shard)
      stepRaft(replica, isGone ? .entriesGone(order) : .entriesLoaded(order, []))
    case .loadFailed(_, .fault(let fault)), .failed(let fault): lane.fail(fault.text)
    case .opened:
      lane.markOpen()
      resumeCatalog()
    case .closed: lane.markClosed()
    }
  }

  /// What the log says to be committed need not wait for a leader at the next start.
  func tellCommitted(_ replica: Replica) {
    let raft = replica.raft
    guard raft.commitIndex > replica.log.committedTold, let term = raft.commitTerm else { return }
    replica.log.committedTold = raft.commitIndex
    lane.journal.noteCommitted(replica.shard, raft.commitIndex, term)
  }

  /// Orders the next committed entries that are not in memory, as many reads as may be under way.
  func readBacklog(_ replica: Replica) {
    let end = min(replica.raft.commitIndex, replica.raft.cacheFloor)
    while lane.fault == nil, replica.apply.backlog.hasRoom {
      let from = (replica.apply.backlog.last ?? replica.appliedIndex).next
      guard from <= end else { return }
      let order = replica.apply.backlog.order(
        replica.shard, from: from, through: end, bytesMax: lane.settings.limits.backlogReadBytes)
      guard let last = lane.journal.load(order, into: &journalEffects) else { return }
      replica.apply.backlog.ordered(order, through: last)
    }
  }

  // MARK: - Events for Raft groups

  /// All groups here that have a member on this node.
  func tellGroups(of node: NodeID, _ event: (Member) -> RaftEvent) {
    guard lane.fault == nil else { return }
    for replica in replicaSet.replicas {
      for member in replica.raft.configuration.peers(of: lane.settings.me) where member.node == node {
        stepRaft(replica, event(member))
      }
    }
  }

  /// A new leader expects nothing of nodes that are not there.
  func tellWhoIsAway(_ replica: Replica) {
    for member in replica.raft.configuration.peers(of: lane.settings.me) where !peerSet.isHeard(member.node) {
      stepRaft(replica, .silent(member))
    }
  }

  /// Looks again how much room there is, and tells Raft, which tells the leader.
  func noteRoom() {
    guard spaceBudget.updateLevel() else { return }
    for replica in replicaSet.replicas { tellRoom(to: replica) }
  }

  func tellRoom(to replica: Replica) {
    if spaceBudget.roomLevel(of: replica) != replica.raft.capacity {
      stepRaft(replica, .capacityChanged(spaceBudget.roomLevel(of: replica)))
    }
  }

  /// When the log has opened. Shards that this node has voted in do not wait for a leader of the system's shard.
  private func resumeCatalog() {
    if let position = catalogCommitted.take() { stepRaft(lane.system, .knownCommitted(position)) }
  }

  func checkInvariants() {
    precondition(
      raftEffects.persist.isEmpty && raftEffects.messages.isEmpty && raftEffects.committed.isEmpty
        && raftEffects.changes.isEmpty, "the effects of every Raft step are carried out")
    precondition(spareJournalEffects.list.isEmpty, "the spare buffer of journal effects is empty")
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
