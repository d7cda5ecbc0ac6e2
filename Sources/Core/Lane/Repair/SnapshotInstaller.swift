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
package final class SnapshotInstaller {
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
  private let settingsFollower: SettingsFollower

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, peerSet: PeerSet,
    router: RequestRouter, raftDriver: RaftDriver, readPath: ReadPath, applier: Applier, checkpointer: Checkpointer,
    settingsFollower: SettingsFollower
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
    self.settingsFollower = settingsFollower
  }

  private static let retryInterval = Nanoseconds.milliseconds(20)
  private static let catalogEntriesPerTurn = 256

  /// Returns an audit for the entries of the shard's state, or nil if its table is gone. A closed shard keeps its rows
  /// until then.
  package func audit(for replica: Replica) -> StateAudit? {
    if replica === lane.system { return StateAudit() }
    return lane.catalog.table(of: replica.shard).map { StateAudit(Catalog(only: $0)) }
  }

  /// Runs `body`. Returns false and sets `stall` if it has to be retried.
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
    case .outOfMemory: replica.receiving.stall = .memory(lane.now + Self.retryInterval)
    case .diskFull:
      // Check at the end of the turn whether the file can grow.
      spaceBudget.noteChange()
      replica.receiving.stall = .diskSpace(lane.now + Self.retryInterval)
    }
  }

  /// Replaces the shard's tree with the received one and, if necessary, restarts the log after the snapshot.
  func install(_ replica: Replica) {
    guard let ready = replica.receiving.incoming, replica.apply.awaitedPage == nil else { return }
    // Avoid a deadlock: the next checkpoint waits for the snapshot's log record, and a full log may wait for that
    // checkpoint.
    guard lane.journal.hasAllocatedSpaceForMore || ready.position.index <= replica.raft.durableIndex else {
      replica.receiving.stall = .diskSpace(lane.now + Self.retryInterval)
      return
    }
    var record = ready.offer.record
    record.hardState = replica.raft.hardState
    #if PLANTED_BUGS
      if PlantedBug.snapshotLosesIntents.isPlanted { record.totals.transactions.participants = 0 }
    #endif
    let machine = replicaSet.machine(of: replica.shard, record)
    let keepsLog = canRestore(replica, from: ready.position)
    guard loadCatalog(of: replica, into: machine), replaceTree(replica, record) else { return }
    if keepsLog, replica.isPlaceholder { replica.checkpoints.checkpointsToKeep = 2 }
    replica.replaceState(record, machine, keepsLog: keepsLog)
    if replica === lane.system {
      peerSet.forgetCatalog()
      replicaSet.forgetCatalog()
      settingsFollower.forgetCatalog()
    }
    if !ready.offer.isEmpty { lane.statistics.snapshotsInstalled += 1 }
    lane.routesGeneration += 1
    resumeAfterInstall(replica, after: keepsLog ? nil : SnapshotMark(record))
  }

  /// Loads a bounded part of the catalog of a snapshot that is settling. Returns true once `install` has nothing left to load.
  func preloadCatalog(of replica: Replica, _ incoming: IncomingSnapshot) -> Bool {
    if incoming.hasCatalog { return true }
    let machine = replicaSet.machine(of: replica.shard, incoming.offer.record)
    return loadCatalog(of: replica, into: machine, entriesMax: Self.catalogEntriesPerTurn)
  }

  /// Continues to load the catalog of the complete incoming tree. Returns true once `machine` has it.
  func loadCatalog(of replica: Replica, into machine: ShardMachine, entriesMax: Int = .max) -> Bool {
    let loader = replica.receiving.incoming?.catalogLoader ?? machine.makeCatalogLoader(from: replica.shard.incoming)
    replica.receiving.incoming?.catalogLoader = loader
    do throws(PageMissing) { try loader.load(lane.store, entriesMax: entriesMax) } catch {
      stall(replica, by: .missing(error))
    }
    if loader.isFinished { machine.restore(from: loader) }
    return loader.isFinished
  }

  /// Replaces the shard's tree with the incoming tree. Returns false if it has to be retried.
  func replaceTree(_ replica: Replica, _ record: ReplicaRecord) -> Bool {
    guard !lane.store.isCheckpointing else {
      replica.receiving.stall = .diskSpace(lane.now + Self.retryInterval)
      return false
    }
    return preparing(replica) { () throws(PrepareFailure) in
      try lane.store.prepareReplace(replica.shard, by: replica.shard.incoming)
      lane.store.replace(replica.shard, by: replica.shard.incoming, metadata: record.encoded())
      lane.store.endWrite()
      replica.receiving.incoming = nil
      (replica.receiving.suspended, replica.receiving.wantsWholeCopy) = (nil, false)
      pageLoader.discard(replica.shard)
    }
  }

  /// Resumes the replica on its new tree. With a `mark`, the log restarts at that position; otherwise it continues.
  func resumeAfterInstall(_ replica: Replica, after mark: SnapshotMark?) {
    let applied = replica.appliedIndex
    replica.apply.applyStall = nil
    if replica.isPlaceholder {
      lane.effects.notices.append(.logDiscarded(replica.shard, applied))
    } else if mark != nil {
      lane.effects.notices.append(.snapshotInstalled(replica.shard, applied))
    } else if replica.isDamaged {
      lane.effects.notices.append(.replicaRestored(replica.shard, applied))
    } else {
      lane.effects.notices.append(.replicaFilled(replica.shard, applied))
    }
    markRestored(replica)
    // Until a checkpoint includes the new tree, a restart would find the damaged one.
    if mark == nil { checkpointer.requestCheckpoints(2) }
    raftDriver.stepRaft(replica, mark.map(RaftEvent.snapshotInstalled) ?? .applied(applied))
    router.routeWaiting(replica)
    readPath.noteFreshness(replica)
    readPath.runWaitingReads(replica)
    applier.applyCommitted(replica)
  }

  /// Returns the earliest position at which a useful snapshot may end. A partly applied entry counts as applied,
  /// because its effects, such as a created table, must not be undone.
  func neededPosition(of replica: Replica) -> LogPosition {
    let next = replica.appliedIndex.next
    guard !replica.isBetweenEntries, let term = replica.raft.term(at: next) else { return replica.position }
    return LogPosition(index: next, term: term)
  }

  /// Returns whether a snapshot that ends at `position` would advance or repair the replica.
  func wantsSnapshot(_ replica: Replica, endingAt position: LogPosition) -> Bool {
    replica.raft.wantsSnapshot(endingAt: position) || canRestore(replica, from: position)
  }

  /// Returns whether the replica lacks its state and its log can continue after `position`.
  func canRestore(_ replica: Replica, from position: LogPosition) -> Bool {
    guard replica.lacksState, !replica.isLeader || replica.receiving.incoming?.donatedIn != nil else { return false }
    return position.index >= neededPosition(of: replica).index && position.index <= replica.raft.commitIndex
      && replica.raft.term(at: position.index) == position.term
  }

  /// Notes that the replica has a usable state again.
  private func markRestored(_ replica: Replica) {
    replicaSet.clearCorruption(of: replica)
    raftDriver.reportCapacity(to: replica)
  }

  package func checkInvariants(of replica: Replica) {
    precondition(!replica.isPlaceholder || replica.stateHash == nil, "a placeholder replica has no state hash")
  }
}
