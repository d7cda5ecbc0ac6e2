import FSPrimitives
import FSRaft
import FSStore

// A replica is corrupt if one of its pages is unreadable or fails verification, and is not in memory. The replica still
// has its log, so it votes, acknowledges entries and stays a member. It receives a snapshot from the leader and stores
// it beside the damaged tree.
//
//     damage ─► corrupt: applies and serves nothing ─► requests a snapshot ─► replaces the damaged tree ─► resumes
//                 └─ a leader transfers leadership, or keeps leading until another replica can take over
//
// The snapshot ends at an entry that the log contains, so it replaces no part of the log and needs no log record. Until
// a checkpoint includes the new tree, a restart finds the damaged tree and detects the damage again.
//
// A replica whose state differs from the majority's is repaired in the same way (ConsistencyChecker.swift). Checkpoints
// record the divergence, because a restart could not detect it otherwise.
//
// If no snapshot arrives, for example because every replica has lost pages, the replica rebuilds its state from the
// readable ranges of all replicas (Salvager.swift).
//
// Limitations: the node fails if the damage is in the directory of trees, which belongs to no shard, or in a shard's
// only replica.

/// The reason why a replica cannot use its state, and the progress of the repair.
package struct ReplicaCorruption {
  package let text: String
  /// Whether the pages are readable but their contents differ from the majority's.
  var isDivergent = false
  /// The time of the next snapshot request, or of the next attempt to transfer leadership.
  package var nextRequestAt: Instant
  /// Whether the corruption has been logged.
  var isLogged = false
  /// The pages of the tree that are known to be damaged.
  var pages: [PageID] = []
  /// The time of the next salvage attempt. `salvages` counts the attempts so far.
  var salvageAt = Instant.never
  var salvages = 0
}

/// Takes a replica out of service when one of its pages is unreadable or its state is wrong, and requests a new copy.
///
/// It owns `Replica.corruption`.
///
/// Invariant: a corrupt replica applies nothing and sends no snapshot.
package final class ReplicaRepair {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let raftDriver: RaftDriver
  private let leadership: LeadershipTransfer
  private let snapshotSender: SnapshotSender
  private let spaceManager: SpaceManager
  private let installer: SnapshotInstaller
  private let salvager: Salvager

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, spaceBudget: SpaceBudget, peerSet: PeerSet,
    router: RequestRouter, raftDriver: RaftDriver, leadership: LeadershipTransfer, snapshotSender: SnapshotSender,
    spaceManager: SpaceManager, installer: SnapshotInstaller, salvager: Salvager
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.router = router
    self.raftDriver = raftDriver
    self.leadership = leadership
    self.snapshotSender = snapshotSender
    self.spaceManager = spaceManager
    self.installer = installer
    self.salvager = salvager
  }

  private static let requestInterval = Nanoseconds.seconds(1)

  package func pageReadFailed(_ read: PageRead, _ errno: Int32) {
    pageLost(
      read.missing, "page \(read.page.rawValue) could not be read (errno \(errno)); check the disk and the kernel log"
    )
  }

  /// Handles a requested page that could not be loaded, and reroutes the requests that waited for it.
  package func pageLost(_ missing: PageMissing, _ text: String) {
    guard lane.fault == nil else { return }
    let (user, waiting) = pageLoader.take(missing.page)
    pageLost(missing, of: user, text)
    guard lane.fault == nil else { return }
    for handle in waiting where router.requests[handle]?.stage == .waitingForPage(missing.page) { router.route(handle) }
  }

  /// Handles an unreadable page that has no copy in memory.
  func pageLost(_ missing: PageMissing, of user: PageUser, _ text: String) {
    guard missing.kind != .bitmap else { return lane.fail(text) }
    switch user {
    case .store: lane.fail(text)
    case .discarded: spaceManager.abandonDiscarded(missing.page, text)
    case .shard(let shard):
      guard !isOfDirectory(missing.page, shard) else { return lane.fail(text) }
      // The shard may have been removed.
      guard let replica = replicaSet.replica(shard.receiving) else { return }
      replicaSet.touch(replica)
      guard !shard.isIncoming else { return replica.receiving.abort() }
      handleCorruption(of: replica, text)
      if replica.corruption?.pages.contains(missing.page) == false { replica.corruption?.pages.append(missing.page) }
    }
  }

  /// Returns whether `page` is a directory page on the path to the shard's tree.
  private func isOfDirectory(_ page: PageID, _ shard: ShardID) -> Bool {
    do throws(PageMissing) {
      _ = try lane.store.shardExists(shard)
      return false
    } catch { return error.page == page }
  }

  func handleCorruption(of replica: Replica, _ text: String, isDivergent: Bool = false) {
    (replica.apply.awaitedPage, replica.apply.applyStall, replica.apply.cut) = (nil, nil, nil)
    replica.apply.copy = nil
    guard !replica.lacksState else {
      // A divergent state must not be salvaged.
      if isDivergent { replica.corruption?.isDivergent = true }
      if isDivergent, replica.receiving.incoming?.salvage != nil { replica.receiving.abort() }
      return replicaSet.touch(replica)
    }
    guard replica.raft.configuration.voters.contains(where: { $0 != lane.settings.me }) else { return lane.fail(text) }
    replicaSet.markCorrupt(
      ReplicaCorruption(
        text: text, isDivergent: isDivergent, nextRequestAt: lane.now,
        salvageAt: lane.now + lane.settings.raft.extended(Salvager.salvageAfter)),
      of: replica
    )
    snapshotSender.endSending(replica)
    raftDriver.stepRaft(replica, .capacityChanged(spaceBudget.capacityLevel(of: replica)))
    replicaSet.touch(replica)
  }

  /// Logs the corruption and periodically requests a snapshot or starts a salvage. Called at the end of a turn.
  package func driveRepair(_ replica: Replica) {
    guard replica.lacksState, let lost = replica.corruption else { return }
    if !lost.isLogged {
      replica.corruption?.isLogged = true
      lane.statistics.corruptReplicasFound += 1
      lane.effects.notices.append(.replicaCorrupt(replica.shard, lost.text))
    }
    guard lane.now >= lost.nextRequestAt else { return }
    replica.corruption?.nextRequestAt = lane.now + Self.requestInterval
    salvager.salvageWhenDue(replica, lost)
    requestSnapshotFromLeader(replica)
  }

  package func requestSnapshotFromLeader(_ replica: Replica) {
    if replica.isLeader {
      let donors = Donation.donors(for: replica)
      for donor in donors { peerSet.send(.snapshot(replica.shard, .needed(replica.position)), to: donor) }
      if donors.isEmpty { leadership.offerLeadership(replica, because: .corruptReplica) }
      return
    }
    guard let leader = replica.raft.leader?.node else { return }
    peerSet.send(.snapshot(replica.shard, .needed(installer.neededPosition(of: replica))), to: leader)
  }

  /// Requests an empty snapshot, naming the last entry that the removed replica has acknowledged (Placeholder.swift).
  package func requestEmptySnapshot(for replica: Replica, from leader: NodeID) {
    var end = LogPosition(index: replica.raft.lastIndex, term: replica.raft.lastTerm)
    if let promised = replica.raft.hardState.promised, promised.isAtLeastAsUpToDate(as: end) { end = promised }
    peerSet.send(.snapshot(replica.shard, .needed(end)), to: leader)
  }

  package func checkInvariants(of replica: Replica) {
    precondition(!replica.isDamaged || !replica.sending.hasOutgoing, "a corrupt replica sends no snapshot")
  }
}
