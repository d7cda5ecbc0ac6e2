import DequeModule
import FSPrimitives
import FSRaft

// Replicas that have applied the same log hold the same state. Whether they do is compared while they run:
//
//     each follower, behind every 256th entry ── index, hash ──► the leader: has a majority the same one?
//     who has another one ◄── index, the majority's hash ──┘
//
// Whoever learns that its state is another one answers nothing from it any more, after a restart neither, and gets the leader's in its
// place: its log may be right, but nothing that it would answer, or send to others as a snapshot. The leader itself is no exception,
// and hands over. Nobody is told so unless those who are right are there.
//
// While no majority agrees nobody knows who is right: that is said, nobody stops, and no snapshot is made, since whoever got one
// would vouch for a state that it did not make. A change of members, which somebody has decided on, gets one all the same.
//
// What it does not do: a state that went wrong since the last comparison may still be sent as a snapshot. What is compared is the
// sum of what commands have changed: a row whose bytes change in memory later is found when it is written again.

/// The state behind an entry, as a node says it has it.
package struct StateHash: Equatable, Sendable {
  package var index: LogIndex
  package var hash: UInt64

  package init(index: LogIndex, hash: UInt64) {
    self.index = index
    self.hash = hash
  }
}

struct StateComparison {
  private static let ownMax = 16
  private static let toldMax = 256

  /// Nothing is to be done before this entry.
  var next = LogIndex.zero
  /// This replica's last ones, ascending.
  private var own: Deque<StateHash> = []
  /// What others said, as it came.
  private var told: Deque<(node: NodeID, state: StateHash)> = []
  /// Since this place there are several answers and no majority.
  private(set) var undecidedAt: LogIndex?

  mutating func note(_ state: StateHash) {
    if own.count == Self.ownMax { own.removeFirst() }
    own.append(state)
  }

  mutating func note(_ state: StateHash, of node: NodeID) {
    told.removeAll { $0.node == node && $0.state.index == state.index }
    if told.count == Self.toldMax { told.removeFirst() }
    told.append((node, state))
  }

  func checkInvariants() {
    precondition(own.count <= Self.ownMax && told.count <= Self.toldMax, "the lists of state hashes are bounded")
    precondition(zip(own, own.dropFirst()).allSatisfy { $0.index < $1.index }, "own state hashes are in log order")
  }

  /// It gets another state: what it said of the one before counts for nothing.
  mutating func forget(_ node: NodeID) { told.removeAll { $0.node == node } }

  /// Of this replica; nil when it is not known any more, or not yet.
  func own(at index: LogIndex) -> UInt64? { own.first { $0.index == index }?.hash }

  /// The hash that a majority of the voters has behind this entry, and which of them have another one. Nil when nothing is decided.
  /// Only those who are `present` count.
  mutating func verdict(
    at index: LogIndex, me: NodeID, voters: Int, present: [NodeID]
  ) -> (right: UInt64, wrong: [NodeID])? {
    var answers = told.filter { $0.state.index == index }.map { (node: $0.node, hash: $0.state.hash) }
    if let hash = own(at: index) { answers.append((me, hash)) }
    answers.removeAll { !present.contains($0.node) }
    let right = answers.map(\.hash).first { hash in answers.count { $0.hash == hash } > voters / 2 }
    guard let right else {
      // Others may yet answer.
      if answers.count == present.count, Set(answers.map(\.hash)).count > 1 { undecidedAt = undecidedAt ?? index }
      return nil
    }
    if let undecidedAt, undecidedAt <= index { self.undecidedAt = nil }
    return (right, answers.filter { $0.hash != right }.map(\.node))
  }
}

/// Compares the state hashes of a shard's replicas, and quarantines a replica that differs from the majority.
///
/// It owns `Replica.comparison`.
///
/// Invariant: the lists of hashes are bounded, and a replica's own hashes are in log order.
final class ConsistencyChecker {
  private let lane: Lane
  private let peerSet: PeerSet
  private let repair: ReplicaRepair

  init(lane: Lane, peerSet: PeerSet, repair: ReplicaRepair) {
    self.lane = lane
    self.peerSet = peerSet
    self.repair = repair
  }

  /// An entry is applied, whole, at which states are perhaps to be compared.
  func noteStateHash(_ replica: Replica) {
    let (index, interval) = (replica.appliedIndex, lane.settings.limits.compareEvery)
    replica.comparison.next = LogIndex((index.rawValue / interval + 1) * interval)
    guard index.rawValue % interval == 0, let hash = replica.stateHash else { return }
    let state = StateHash(index: index, hash: hash)
    replica.comparison.note(state)
    if replica.isLeader { return compareStates(replica, at: index) }
    if let leader = replica.raft.leader?.node { peerSet.send(.stateHash(replica.shard, state), to: leader) }
  }

  /// At the leader: what a follower has. At a follower: what a majority has.
  func stateHashSaid(_ replica: Replica, _ state: StateHash, by node: NodeID) {
    guard replica.isLeader else {
      guard replica.raft.leader?.node == node else { return }
      if let own = replica.comparison.own(at: state.index), own != state.hash { quarantine(replica, at: state.index) }
      return
    }
    guard state.index <= replica.raft.commitIndex, state.index.rawValue % lane.settings.limits.compareEvery == 0 else {
      return
    }
    replica.comparison.note(state, of: node)
    compareStates(replica, at: state.index)
  }

  /// Not while members change: then it is not only the voters who are needed, and a new node may answer under an old one's name.
  private func compareStates(_ replica: Replica, at index: LogIndex) {
    let configuration = replica.raft.configuration
    guard configuration.isSettled, configuration.learners.isEmpty else { return }
    let (voters, before) = (configuration.voters.map(\.node), replica.comparison.undecidedAt)
    let present = voters.filter { $0 == lane.settings.me.node || peerSet.isHeard($0) }
    let verdict = replica.comparison.verdict(
      at: index, me: lane.settings.me.node, voters: voters.count, present: present)
    if let undecided = replica.comparison.undecidedAt, before == nil {
      lane.effects.notices.append(.statesDiffer(replica.shard, undecided))
    }
    guard let verdict else { return }
    for node in verdict.wrong where node != lane.settings.me.node {
      lane.effects.notices.append(.stateDiverged(replica.shard, node, index))
      peerSet.send(.stateHash(replica.shard, StateHash(index: index, hash: verdict.right)), to: node)
    }
    if verdict.wrong.contains(lane.settings.me.node) { quarantine(replica, at: index) }
  }

  private func quarantine(_ replica: Replica, at index: LogIndex) {
    repair.loseState(of: replica, "its rows behind \(index) are not those of the majority", isWrong: true)
  }

  func checkInvariants(of replica: Replica) {
    replica.comparison.checkInvariants()
  }
}
