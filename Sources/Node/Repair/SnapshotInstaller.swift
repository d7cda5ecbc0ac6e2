import FSJournal
import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// Replaces a replica's tree with a received or salvaged one, and resumes the work that waited for it.
///
/// Invariants:
/// - A tree is replaced only between checkpoints.
/// - A placeholder replica has no state hash until a tree is installed.
final class SnapshotInstaller {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let raftDriver: RaftDriver
  private let readPath: ReadPath
  private let applier: Applier
  private let checkpointer: Checkpointer

  init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, peerSet: PeerSet,
    router: RequestRouter, raftDriver: RaftDriver, readPath: ReadPath, applier: Applier, checkpointer: Checkpointer
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.router = router
    self.raftDriver = raftDriver
    self.readPath = readPath
    self.applier = applier
    self.checkpointer = checkpointer
  }

  private static let roomInterval = Nanoseconds.milliseconds(20)

  /// What checks the entries of a shard's state; nil when its table is gone. One that is closed has its rows until then.
  func audit(for replica: Replica) -> StateAudit? {
    if replica === lane.system { return StateAudit() }
    return lane.catalog.table(of: replica.shard).map { StateAudit(Catalog(only: $0)) }
  }

  /// False, with `stall` set, when it is to be tried again.
  func preparing(_ replica: Replica, _ body: () throws(PrepareFailure) -> Void) -> Bool {
    do throws(PrepareFailure) {
      try body()
      return true
    } catch {
      stall(replica, by: error)
      return false
    }
  }

  func stall(_ replica: Replica, by failure: PrepareFailure) {
    lane.store.endWrite()
    switch failure {
    case .missing(let missing):
      pageLoader.load(missing, for: .shard(replica.shard.incoming))
      replica.receiving.stall = .page(missing.page)
    case .outOfMemory: replica.receiving.stall = .memory(lane.now + Self.roomInterval)
    case .diskFull:
      // At the end of the turn it is seen whether the file can grow.
      spaceBudget.noteChange()
      replica.receiving.stall = .room(lane.now + Self.roomInterval)
    }
  }

  /// Puts the tree in the place of the shard's, and lets the log begin anew behind it.
  func install(_ replica: Replica) {
    guard let ready = replica.receiving.incoming, replica.apply.awaitedPage == nil else { return }
    // The next checkpoint waits until the log says so, and a full log may wait for the checkpoint.
    guard lane.journal.hasAllocatedSpaceForMore || ready.position.index <= replica.raft.durableIndex else {
      replica.receiving.stall = .room(lane.now + Self.roomInterval)
      return
    }
    var record = ready.offer.record
    record.hardState = replica.raft.hardState
    let machine = replicaSet.machine(of: replica.shard, record)
    do throws(PageMissing) { try machine.restore(lane.store, from: replica.shard.incoming) } catch {
      return stall(replica, by: .missing(error))
    }
    guard putInPlace(replica, record) else { return }
    let logGoesOn = canRestore(replica, from: ready.position)
    if logGoesOn, replica.isVacant { replica.checkpoints.checkpointsToKeep = 2 }
    replica.replaceState(record, machine, logGoesOn: logGoesOn)
    if replica === lane.system {
      peerSet.forgetCatalog()
      replicaSet.forgetCatalog()
    }
    lane.statistics.snapshotsInstalled += 1
    lane.routesGeneration += 1
    goOnWithState(replica, after: logGoesOn ? nil : SnapshotMark(record))
  }

  /// The tree that came takes the place of the shard's. False when it is to be tried again.
  func putInPlace(_ replica: Replica, _ record: ReplicaRecord) -> Bool {
    guard !lane.store.isCheckpointing else {
      replica.receiving.stall = .room(lane.now + Self.roomInterval)
      return false
    }
    return preparing(replica) { () throws(PrepareFailure) in
      try lane.store.prepareReplace(replica.shard, by: replica.shard.incoming)
      lane.store.replace(replica.shard, by: replica.shard.incoming, metadata: record.encoded())
      lane.store.endWrite()
      replica.receiving.incoming = nil
      pageLoader.discard(replica.shard)
    }
  }

  /// The replica has another tree. With a `mark` its log begins anew there; otherwise it goes on.
  func goOnWithState(_ replica: Replica, after mark: SnapshotMark?) {
    let applied = replica.appliedIndex
    replica.apply.applyStall = nil
    lane.effects.notices.append(
      mark == nil ? .stateRestored(replica.shard, applied) : .snapshotInstalled(replica.shard, applied))
    stateCame(replica)
    // Until a checkpoint holds it, a start finds the damage again.
    if mark == nil { checkpointer.requestCheckpoints(2) }
    raftDriver.stepRaft(replica, mark.map(RaftEvent.snapshotInstalled) ?? .applied(applied))
    router.routeWaiting(replica)
    readPath.noteFreshness(replica)
    readPath.runWaitingReads(replica)
    applier.applyCommitted(replica)
  }

  /// A part of the next entry may have had consequences already, as the making of a table has: it is not to be undone.
  func neededPosition(of replica: Replica) -> LogPosition {
    let next = replica.appliedIndex.next
    guard !replica.isBetweenEntries, let term = replica.raft.term(at: next) else { return replica.position }
    return LogPosition(index: next, term: term)
  }

  /// Whether the replica gets further by a snapshot that ends with this entry.
  func wantsSnapshot(_ replica: Replica, endingAt position: LogPosition) -> Bool {
    replica.raft.wantsSnapshot(endingAt: position) || canRestore(replica, from: position)
  }

  /// Its state is lost, and its log goes on behind this entry.
  func canRestore(_ replica: Replica, from position: LogPosition) -> Bool {
    guard replica.hasLostState, !replica.isLeader else { return false }
    return position.index >= neededPosition(of: replica).index && position.index <= replica.raft.commitIndex
      && replica.raft.term(at: position.index) == position.term
  }

  /// It has a state again.
  private func stateCame(_ replica: Replica) {
    replicaSet.clearLostState(of: replica)
    raftDriver.tellRoom(to: replica)
  }

  func checkInvariants(of replica: Replica) {
    precondition(!replica.isVacant || replica.stateHash == nil, "a placeholder replica has no state hash")
  }
}
