import FSPrimitives
import FSRaft
import FSStore

// A page that cannot be read, or is not what leads to it says, and is not in memory either, costs a shard its state on this node. It
// has its log: so it votes, acknowledges and stays a member, and gets the state from its leader beside what is left of its own.
//
//     damage ─► lost: applies and answers nothing ─► needed ─► snapshot ─► takes the damaged tree's place ─► goes on behind it
//                 └─ leads? hands over, or leads on until somebody can
//
// The snapshot ends with an entry that the log has: it replaces nothing of that, and the log need not say so. Until a checkpoint
// holds the new tree a start finds the damaged one, and meets the damage again.
//
// The same happens to a state that is another one than the majority's (ConsistencyChecker.swift). Checkpoints say so of it, since nothing
// else would tell at the next start.
//
// Where no snapshot comes, as when every replica has lost some pages, it puts one together itself (Salvager.swift).
//
// What it does not do: damage of the directory of trees, which is nobody's in particular, and of the only replica ends the node.

/// Why a replica cannot use what it has of its shard's state.
struct LostState {
  let text: String
  /// Every page can be had, and holds what no other node has.
  var isWrong = false
  /// When the leader is asked for a snapshot again, or somebody to lead.
  var askAt: Instant
  /// A line of the node's log says so.
  var isTold = false
  /// Those of its tree that are known to be damaged.
  var pages: [PageID] = []
  /// When it begins to put a state together, and how often it has.
  var salvageAt = Instant.never
  var salvages = 0
}

/// Takes a replica out of service when one of its pages is unreadable or its state is wrong, and requests a new copy.
///
/// It owns `Replica.lost`.
///
/// Invariant: a corrupt replica applies nothing and sends no snapshot.
final class ReplicaRepair {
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

  init(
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

  private static let askInterval = Nanoseconds.seconds(1)

  func pageReadFailed(_ read: PageRead, _ errno: Int32) {
    pageLost(
      read.missing, "page \(read.page.rawValue) could not be read (errno \(errno)); check the disk and the kernel's log"
    )
  }

  /// A page that was ordered cannot be had.
  func pageLost(_ missing: PageMissing, _ text: String) {
    guard lane.fault == nil else { return }
    let (user, waiting) = pageLoader.take(missing.page)
    pageLost(missing, of: user, text)
    guard lane.fault == nil else { return }
    for handle in waiting where router.requests[handle]?.stage == .waitingForPage(missing.page) { router.route(handle) }
  }

  /// A page of which nothing is in memory cannot be had.
  func pageLost(_ missing: PageMissing, of user: PageUser, _ text: String) {
    guard missing.kind != .bitmap else { return lane.fail(text) }
    switch user {
    case .store: lane.fail(text)
    case .discarded: spaceManager.abandonDiscarded(missing.page, text)
    case .shard(let shard):
      guard !isOfDirectory(missing.page, shard) else { return lane.fail(text) }
      // Its table is gone.
      guard let replica = replicaSet.replica(shard.receiving) else { return }
      replicaSet.touch(replica)
      guard !shard.isIncoming else { return replica.receiving.giveUp() }
      loseState(of: replica, text)
      if replica.lost?.pages.contains(missing.page) == false { replica.lost?.pages.append(missing.page) }
    }
  }

  /// The way to the shard's tree leads over it.
  private func isOfDirectory(_ page: PageID, _ shard: ShardID) -> Bool {
    do throws(PageMissing) {
      _ = try lane.store.shardExists(shard)
      return false
    } catch { return error.page == page }
  }

  func loseState(of replica: Replica, _ text: String, isWrong: Bool = false) {
    (replica.apply.awaitedPage, replica.apply.applyStall, replica.apply.cut) = (nil, nil, nil)
    guard !replica.hasLostState else {
      // What is wrong is not to be put together again.
      if isWrong { replica.lost?.isWrong = true }
      if isWrong, replica.receiving.incoming?.salvage != nil { replica.receiving.giveUp() }
      return replicaSet.touch(replica)
    }
    guard replica.raft.configuration.voters.contains(where: { $0 != lane.settings.me }) else { return lane.fail(text) }
    replicaSet.setLostState(
      LostState(text: text, isWrong: isWrong, askAt: lane.now, salvageAt: lane.now + Salvager.salvageAfter), of: replica
    )
    snapshotSender.endSending(replica)
    raftDriver.stepRaft(replica, .capacityChanged(spaceBudget.roomLevel(of: replica)))
    replicaSet.touch(replica)
  }

  /// At the end of a turn.
  func askForState(_ replica: Replica) {
    guard replica.hasLostState, let lost = replica.lost else { return }
    if !lost.isTold {
      replica.lost?.isTold = true
      lane.statistics.statesLost += 1
      lane.effects.notices.append(.stateLost(replica.shard, lost.text))
    }
    guard lane.now >= lost.askAt else { return }
    replica.lost?.askAt = lane.now + Self.askInterval
    salvager.salvageWhenDue(replica, lost)
    askLeaderForState(replica)
  }

  func askLeaderForState(_ replica: Replica) {
    if replica.isLeader { return leadership.offerLeadership(replica, because: .lostState) }
    guard let leader = replica.raft.leader?.node else { return }
    peerSet.send(.snapshot(replica.shard, .needed(installer.neededPosition(of: replica))), to: leader)
  }

  func checkInvariants(of replica: Replica) {
    precondition(!replica.isDamaged || !replica.sending.hasOutgoing, "a corrupt replica sends no snapshot")
  }
}
