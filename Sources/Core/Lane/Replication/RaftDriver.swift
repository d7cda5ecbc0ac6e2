import DequeModule
import FSJournal
import FSPrimitives
import FSRaft

// Connects Raft to the journal: Raft's persist requests go to the journal, and their completions go back to Raft.

/// Steps the Raft groups and the journal, and performs their effects.
///
/// Invariants:
/// - All effects of a Raft step are taken before another step begins, so the buffer is empty between events.
/// - No group is stepped after a fault or once the node is closing.
package final class RaftDriver {
  private let lane: Lane
  private let journal: Journal
  private let replicaSet: ReplicaSet
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let tracer: Tracer

  /// Scratch buffers, empty between steps.
  private var raftEffects = RaftEffects()
  private var journalEffects = JournalEffects()
  private var spareJournalEffects = JournalEffects()
  /// The catalog's commit position from before this start. Startup may not have applied all of it.
  private var catalogCommitted: LogPosition?
  /// For each applied entry of all replicas, the time since the replica learned that it is committed.
  package private(set) var applyDelays = DecimalHistogram()

  package init(
    lane: Lane, replicaSet: ReplicaSet, spaceBudget: SpaceBudget, peerSet: PeerSet, catalogCommitted: LogPosition?
  ) {
    self.lane = lane
    journal = lane.journal
    tracer = lane.tracer
    self.replicaSet = replicaSet
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.catalogCommitted = catalogCommitted
  }

  /// Steps the group and performs all resulting effects.
  package func stepRaft(_ replica: Replica, _ event: RaftEvent) {
    guard lane.fault == nil, !lane.isClosing else { return }
    spaceBudget.noteChange()
    replica.raft.step(event, at: lane.now, into: &raftEffects)
    performRaftEffects(replica)
  }

  /// Performs the effects of the group's last step. The buffer is emptied before any call that may step a group again,
  /// because nested steps reuse it. The lists that every write fills keep their capacity.
  package func performRaftEffects(_ replica: Replica) {
    replicaSet.touch(replica)
    if tracer.watchesLog { tracer.observe(replica, at: lane.now) }
    followApplyDelay(of: replica)
    raftEffects.persist.drain { journal.append(shard: replica.shard, request: $0) }
    raftEffects.messages.drain { peerSet.send($0) }
    raftEffects.loads.drain { journal.load($0, into: &journalEffects) }
    let hasCommitted = !raftEffects.committed.isEmpty
    raftEffects.committed.drain { replica.apply.committed.append($0) }
    if !raftEffects.changes.isEmpty || !raftEffects.readsReady.isEmpty || !raftEffects.readsRejected.isEmpty {
      deliverChangesAndReads(replica)
    }
    if hasCommitted { lane.hooks.entriesCommitted(replica) }
    if replica.raft.cacheFloor > replica.appliedIndex { readBacklog(replica) }
    takeJournalResults()
  }

  /// Both indexes advance only with a step of the group: `Applier` reports the applied index as an event.
  @inline(__always) private func followApplyDelay(of replica: Replica) {
    guard !replica.lacksState else {
      replica.applyDelay = ApplyDelay()
      return
    }
    let (committed, applied) = (replica.raft.commitIndex, replica.appliedIndex)
    replica.applyDelay.update(committed: committed, applied: applied, at: lane.now, delays: &applyDelays)
  }

  private func deliverChangesAndReads(_ replica: Replica) {
    let (changes, ready, rejected) = (raftEffects.changes, raftEffects.readsReady, raftEffects.readsRejected)
    (raftEffects.changes, raftEffects.readsReady, raftEffects.readsRejected) = ([], [], [])
    for change in changes { lane.hooks.roleChanged(replica, change) }
    for read in ready { lane.hooks.readIndexDecided(replica, RequestHandle(read.id), at: read.index) }
    for id in rejected { lane.hooks.readIndexDecided(replica, RequestHandle(id), at: nil) }
  }

  package func journalStep(_ event: JournalEvent) {
    spaceBudget.noteChange()
    journal.step(event, at: lane.now, into: &journalEffects)
    takeJournalResults()
  }

  /// Appends an entry to the leader's log. The caller must call `performRaftEffects` afterwards.
  func propose(_ payload: [UInt8], to replica: Replica) throws(ProposalError) -> Proposal {
    try replica.raft.propose(payload, at: lane.now, into: &raftEffects)
  }

  /// Appends an entry without a command. The caller must call `performRaftEffects` afterwards.
  func proposeNoOp(to replica: Replica) throws(ProposalError) {
    try replica.raft.proposeNoOp(at: lane.now, into: &raftEffects)
  }

  /// Starts or cancels a membership change. The caller must call `performRaftEffects` afterwards, also after an error.
  package func proposeMembers(_ change: MemberChange, to replica: Replica) throws(MemberChangeError) -> Proposal {
    try replica.raft.changeMembers(change, at: lane.now, into: &raftEffects)
  }

  /// Starts reading entries from the log. Returns the last index that the read will deliver, or nil if it failed.
  func loadEntries(_ request: LoadRequest) -> LogIndex? { journal.load(request, into: &journalEffects) }

  func removeUnusedSegments() { journal.removeUnusedSegments(into: &journalEffects) }

  /// Takes the next step in replacing the log's files. Returns the number of bytes that this writes.
  func replaceNextLogFile() -> UInt64 { journal.replaceNextFile(at: lane.now, into: &journalEffects) }

  /// Lets the journal drop the replica's entries up to `index` once checkpoints cover them.
  func noteHeld(_ index: LogIndex, of replica: Replica) {
    journal.step(.held(replica.shard, index), at: lane.now, into: &journalEffects)
  }

  /// Passes the bytes of a finished log read to the journal.
  package func completeRead(_ id: ReadID, bytes: UnsafeRawBufferPointer) {
    journal.completeRead(id, bytes: bytes, into: &journalEffects)
    takeJournalResults()
  }

  /// Starts the log write for everything that this turn has appended.
  package func flushJournal() {
    journal.flush(at: lane.now, into: &journalEffects)
    takeJournalResults()
  }

  /// Handles the journal's results and passes its I/O effects to the driver.
  private func takeJournalResults() {
    repeat {
      while !journalEffects.list.isEmpty {
        var taken = JournalEffects()
        swap(&taken, &spareJournalEffects)
        swap(&taken, &journalEffects)
        for effect in taken.list { handleJournalEffect(effect) }
        taken.removeAll()
        swap(&taken, &spareJournalEffects)
      }
      lane.hooks.journalDrained()
    } while !journalEffects.list.isEmpty
  }

  private func handleJournalEffect(_ effect: JournalEffect) {
    switch effect {
    case .write, .prepare, .remove, .read: lane.effects.journal.append(effect)
    case .persisted(let shard, let id):
      peerSet.noteLogDurable()
      if let replica = replicaSet.replica(shard) {
        stepRaft(replica, .persisted(id))
      } else {
        lane.hooks.removedShardPersisted(shard, id)
      }
    case .loaded(let request, let entries):
      guard let replica = replicaSet.replica(request.shard), !lane.hooks.takeToReplay(entries, request, replica) else {
        return
      }
      guard replica.apply.backlog.take(entries, request) else {
        return stepRaft(replica, .entriesLoaded(request, entries))
      }
      lane.hooks.entriesCommitted(replica)
    case .loadFailed(let request, .notHere):
      guard let replica = replicaSet.replica(request.shard), !lane.hooks.takeToReplay([], request, replica) else {
        return
      }
      if replica.apply.backlog.awaits(request) {
        return lane.fail("committed entry \(request.from) of shard \(request.shard.rawValue) is missing from the log")
      }
      let isGone = request.from < journal.firstIndex(of: replica.shard)
      stepRaft(replica, isGone ? .entriesGone(request) : .entriesLoaded(request, []))
    case .loadFailed(_, .fault(let fault)), .failed(let fault): lane.fail(fault.text)
    case .opened:
      lane.markOpen()
      resumeCatalog()
    case .closed: lane.markClosed()
    }
  }

  /// Records the commit index in the log, so that the next start can apply up to it without waiting for a leader.
  package func notifyCommitted(_ replica: Replica) {
    let raft = replica.raft
    guard raft.commitIndex > replica.log.reportedCommitted, let term = raft.commitTerm else { return }
    replica.log.reportedCommitted = raft.commitIndex
    journal.noteCommitted(replica.shard, raft.commitIndex, term)
  }

  /// Starts reading the next committed entries that are not in memory, up to the limit of concurrent reads.
  package func readBacklog(_ replica: Replica) {
    let end = min(replica.raft.commitIndex, replica.raft.cacheFloor)
    while lane.fault == nil, replica.apply.backlog.canRequestMore {
      let from = (replica.apply.backlog.last ?? replica.appliedIndex).next
      guard from <= end else { return }
      let request = replica.apply.backlog.makeRequest(
        replica.shard, from: from, through: end, bytesMax: lane.settings.limits.backlogReadBytes)
      guard let last = journal.load(request, into: &journalEffects) else { return }
      replica.apply.backlog.noteRequested(request, through: last)
    }
  }

  // MARK: - Events for Raft groups

  /// Sends an event to every local group that has a member on `node`.
  package func notifyGroups(of node: NodeID, _ event: (Member) -> RaftEvent) {
    guard lane.fault == nil else { return }
    for replica in replicaSet.replicas {
      for member in replica.raft.configuration.peers(of: lane.settings.me) where member.node == node {
        stepRaft(replica, event(member))
      }
    }
  }

  /// Notifies a new leader of the members that are silent, so that it does not wait for them.
  package func notifySilentPeers(_ replica: Replica) {
    for member in replica.raft.configuration.peers(of: lane.settings.me) where !peerSet.isHeard(member.node) {
      stepRaft(replica, .silent(member))
    }
  }

  /// Recomputes the capacity level and passes a change to Raft, which reports it to the leaders.
  package func refreshCapacity() {
    guard spaceBudget.updateLevel() else { return }
    for replica in replicaSet.replicas { reportCapacity(to: replica) }
  }

  package func reportCapacity(to replica: Replica) {
    if spaceBudget.capacityLevel(of: replica) != replica.raft.capacity {
      stepRaft(replica, .capacityChanged(spaceBudget.capacityLevel(of: replica)))
    }
  }

  /// Restores the catalog's commit position once the log is open, so that shards in which this node has voted need not
  /// wait for a leader of the system shard.
  private func resumeCatalog() {
    if let position = catalogCommitted.take() { stepRaft(lane.system, .knownCommitted(position)) }
  }

  package func checkInvariants() {
    precondition(
      raftEffects.persist.isEmpty && raftEffects.messages.isEmpty && raftEffects.committed.isEmpty
        && raftEffects.changes.isEmpty, "the effects of every Raft step are carried out")
    precondition(spareJournalEffects.list.isEmpty, "the spare buffer of journal effects is empty")
  }
}

extension JournalFault {
  /// A message for operators that says what failed and where.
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
