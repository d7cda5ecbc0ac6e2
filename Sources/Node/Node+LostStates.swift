import Primitives
import Raft
import Store

// A page that cannot be read, or is not what leads to it says, and is not in memory either, costs a shard its state on this node. It
// has its log: so it votes, acknowledges and stays a member, and gets the state from its leader beside what is left of its own.
//
//     damage ─► lost: applies and answers nothing ─► needed ─► snapshot ─► takes the damaged tree's place ─► goes on behind it
//                 └─ leads? hands over, or leads on until somebody can
//
// The snapshot ends with an entry that the log has: it replaces nothing of that, and the log need not say so. Until a checkpoint
// holds the new tree a start finds the damaged one, and meets the damage again.
//
// The same happens to a state that is another one than the majority's (Node+StateHashes.swift). Checkpoints say so of it, since nothing
// else would tell at the next start.
//
// Where no snapshot comes, as when every replica has lost some pages, it puts one together itself (Node+Salvage.swift).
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

/// Whoever told this leader that its state is lost. It says so again and again.
struct SnapshotNeed: Equatable {
  let node: NodeID
  /// Of no use is what ends before.
  let position: LogPosition
  var until: Instant
}

extension Node {
  private static let askInterval = Nanoseconds.seconds(1)
  private static let needInterval = Nanoseconds.seconds(5)

  func pageReadFailed(_ read: PageRead, _ errno: Int32) {
    pageLost(
      read.missing, "page \(read.page.rawValue) could not be read (errno \(errno)); check the disk and the kernel's log"
    )
  }

  /// A page that was ordered cannot be had.
  func pageLost(_ missing: PageMissing, _ text: String) {
    guard fault == nil else { return }
    let (user, waiting) = pages.take(missing.page)
    pageLost(missing, of: user, text)
    guard fault == nil else { return }
    for handle in waiting where requests[handle]?.stage == .waitingForPage(missing.page) { route(handle) }
  }

  /// A page of which nothing is in memory cannot be had.
  func pageLost(_ missing: PageMissing, of user: PageUser, _ text: String) {
    guard missing.kind != .bitmap else { return fail(text) }
    switch user {
    case .store: fail(text)
    case .discarded: abandonDiscarded(missing.page, text)
    case .shard(let shard):
      guard !isOfDirectory(missing.page, shard) else { return fail(text) }
      // Its table is gone.
      guard let replica = replica(shard.receiving) else { return }
      touch(replica)
      guard !shard.isIncoming else { return replica.receiving.giveUp() }
      loseState(of: replica, text)
      if replica.lost?.pages.contains(missing.page) == false { replica.lost?.pages.append(missing.page) }
    }
  }

  /// The way to the shard's tree leads over it.
  private func isOfDirectory(_ page: PageID, _ shard: ShardID) -> Bool {
    do throws(PageMissing) {
      _ = try store.shardExists(shard)
      return false
    } catch { return error.page == page }
  }

  func loseState(of replica: Replica, _ text: String, isWrong: Bool = false) {
    (replica.awaitedPage, replica.applyStall, replica.cut) = (nil, nil, nil)
    guard !replica.hasLostState else {
      // What is wrong is not to be put together again.
      if isWrong { replica.lost?.isWrong = true }
      if isWrong, replica.receiving.incoming?.salvage != nil { replica.receiving.giveUp() }
      return touch(replica)
    }
    guard replica.raft.configuration.voters.contains(where: { $0 != settings.me }) else { return fail(text) }
    replica.lost = LostState(text: text, isWrong: isWrong, askAt: now, salvageAt: now + Self.salvageAfter)
    attention.lostStates += 1
    endSending(replica)
    stepRaft(replica, .roomChanged(roomLevel(of: replica)))
    touch(replica)
  }

  /// Nobody can replace what the only replica of a shard has lost.
  var canGetLostLogs: Bool { replicas.allSatisfy(canGetLog) }

  func canGetLog(of replica: Replica) -> Bool {
    replica.raft.hardState.promised == nil || replica.raft.canBeHelped
  }

  /// At the end of a turn.
  func askForState(_ replica: Replica) {
    guard replica.hasLostState, let lost = replica.lost else { return }
    if !lost.isTold {
      replica.lost?.isTold = true
      statistics.statesLost += 1
      effects.notices.append(.stateLost(replica.shard, lost.text))
    }
    guard now >= lost.askAt else { return }
    replica.lost?.askAt = now + Self.askInterval
    salvageWhenDue(replica, lost)
    askLeaderForState(replica)
  }

  func askLeaderForState(_ replica: Replica) {
    if replica.isLeader { return offerLeadership(replica, because: .lostState) }
    guard let leader = replica.raft.leader?.node else { return }
    send(.snapshot(replica.shard, .needed(neededPosition(of: replica))), to: leader)
  }

  /// A part of the next entry may have had consequences already, as the making of a table has: it is not to be undone.
  private func neededPosition(of replica: Replica) -> LogPosition {
    let next = replica.appliedIndex.next
    guard !replica.isBetweenEntries, let term = replica.raft.term(at: next) else { return replica.position }
    return LogPosition(index: next, term: term)
  }

  // MARK: The leader

  func snapshotNeeded(_ replica: Replica, _ position: LogPosition, by node: NodeID) {
    // One without a state has none to give, and is to know who else lacks it.
    guard replica.isLeader, replica.hasLostState || replica.position.isAsNew(as: position),
      replica.raft.getsSnapshots(node)
    else { return }
    replica.comparison.forget(node)
    replica.sending.needs.removeAll { $0.node == node }
    replica.sending.needs.append(SnapshotNeed(node: node, position: position, until: now + Self.needInterval))
  }

  // MARK: What comes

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
  func stateCame(_ replica: Replica) {
    if replica.lost.take() != nil { attention.lostStates -= 1 }
    tellRoom(to: replica)
  }
}
