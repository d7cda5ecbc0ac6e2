import DequeModule
import FSPrimitives
import FSRaft

// Replicas that have applied the same log must have the same state. They verify this continuously:
//
//     each follower, after every 256th entry ── index, hash ──► the leader looks for a majority with the same hash
//     a replica with a different hash ◄── index, the majority's hash ──┘
//
// A divergent replica stops serving from its state, also after a restart, and replaces the state with the leader's. Its
// log may be correct, but its replies and snapshots would not be. A divergent leader transfers leadership. A replica is
// declared divergent only while the majority that disagrees with it is reachable.
//
// If no majority agrees, the correct state is unknown. The leader logs this and all replicas keep serving. No snapshot
// is sent, because the recipient would then vouch for a state that it did not compute. The exception is a membership
// change, which is an explicit decision.
//
// Limitations: a state that diverged after the last comparison can still be sent as a snapshot. The hash sums the
// changes that commands made, so a row that is later corrupted in memory is detected only when it is written again.

/// The hash of a replica's state after applying the entry at `index`.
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
  private static let reportedMax = 256

  /// The next index at which a hash is due.
  var next = LogIndex.zero
  /// This replica's most recent hashes, in log order.
  private var own: Deque<StateHash> = []
  /// The hashes that other replicas reported, in order of arrival.
  private var reported: Deque<(node: NodeID, state: StateHash)> = []
  /// The index since which the hashes differ without a majority.
  private(set) var undecidedAt: LogIndex?

  mutating func note(_ state: StateHash) {
    if own.count == Self.ownMax { own.removeFirst() }
    own.append(state)
  }

  mutating func note(_ state: StateHash, of node: NodeID) {
    reported.removeAll { $0.node == node && $0.state.index == state.index }
    if reported.count == Self.reportedMax { reported.removeFirst() }
    reported.append((node, state))
  }

  func checkInvariants() {
    precondition(
      own.count <= Self.ownMax && reported.count <= Self.reportedMax, "the lists of state hashes are bounded")
    precondition(zip(own, own.dropFirst()).allSatisfy { $0.index < $1.index }, "own state hashes are in log order")
  }

  /// Discards the hashes of a node whose state is being replaced.
  mutating func forget(_ node: NodeID) { reported.removeAll { $0.node == node } }

  /// Returns this replica's hash at `index`, or nil if it is no longer or not yet known.
  func own(at index: LogIndex) -> UInt64? { own.first { $0.index == index }?.hash }

  /// Returns the hash that a majority of the voters has at `index`, and the voters that have a different one. Returns
  /// nil if there is no majority. Only `reachable` voters count.
  mutating func verdict(
    at index: LogIndex, me: NodeID, voters: Int, reachable: [NodeID]
  ) -> (right: UInt64, wrong: [NodeID])? {
    var hashes = reported.filter { $0.state.index == index }.map { (node: $0.node, hash: $0.state.hash) }
    if let hash = own(at: index) { hashes.append((me, hash)) }
    hashes.removeAll { !reachable.contains($0.node) }
    let right = hashes.map(\.hash).first { hash in hashes.count { $0.hash == hash } > voters / 2 }
    guard let right else {
      // The comparison is undecided only once all reachable voters have reported.
      if hashes.count == reachable.count, Set(hashes.map(\.hash)).count > 1 { undecidedAt = undecidedAt ?? index }
      return nil
    }
    if let undecidedAt, undecidedAt <= index { self.undecidedAt = nil }
    return (right, hashes.filter { $0.hash != right }.map(\.node))
  }
}

/// Compares the state hashes of a shard's replicas, and quarantines a replica that differs from the majority.
///
/// It owns `Replica.comparison`.
///
/// Invariant: the lists of hashes are bounded, and a replica's own hashes are in log order.
package final class ConsistencyChecker {
  private let lane: Lane
  private let peerSet: PeerSet
  private let repair: ReplicaRepair

  package init(lane: Lane, peerSet: PeerSet, repair: ReplicaRepair) {
    self.lane = lane
    self.peerSet = peerSet
    self.repair = repair
  }

  /// Records and reports the state hash if a comparison is due. Called after an entry is completely applied.
  package func noteStateHash(_ replica: Replica) {
    let (index, interval) = (replica.appliedIndex, lane.settings.limits.compareEvery)
    replica.comparison.next = LogIndex((index.rawValue / interval + 1) * interval)
    guard index.rawValue % interval == 0, let hash = replica.stateHash else { return }
    let state = StateHash(index: index, hash: hash)
    replica.comparison.note(state)
    if replica.isLeader { return compareStates(replica, at: index) }
    if let leader = replica.raft.leader?.node { peerSet.send(.stateHash(replica.shard, state), to: leader) }
  }

  /// Handles a hash from a peer. The leader receives a follower's hash; a follower receives the majority's.
  package func stateHashReceived(_ replica: Replica, _ state: StateHash, by node: NodeID) {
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

  /// Compares the hashes at `index`. Skipped during a membership change, when the voters alone are not a quorum and a
  /// new node may report under the name of an old one.
  private func compareStates(_ replica: Replica, at index: LogIndex) {
    let configuration = replica.raft.configuration
    guard configuration.isSettled, configuration.learners.isEmpty else { return }
    let (voters, before) = (configuration.voters.map(\.node), replica.comparison.undecidedAt)
    let reachable = voters.filter { $0 == lane.settings.me.node || peerSet.isHeard($0) }
    let verdict = replica.comparison.verdict(
      at: index, me: lane.settings.me.node, voters: voters.count, reachable: reachable)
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
    repair.handleCorruption(of: replica, "its rows at index \(index) differ from the majority's", isDivergent: true)
  }

  package func checkInvariants(of replica: Replica) {
    replica.comparison.checkInvariants()
  }
}
