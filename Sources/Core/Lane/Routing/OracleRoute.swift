import FSAPI
import FSPrimitives
import FSRaft

/// The way of timestamp requests to the leader of the system shard: direct, or for a while through a peer if that gets no reply.
package final class OracleRoute {
  private let lane: Lane
  private let peerSet: PeerSet
  private let system: Replica

  /// The peer that relays timestamp requests, and when the direct route is tried again.
  private var detour: NodeID?
  private var directAt = Instant.zero
  /// The number of detours so far, for rotating through the peers.
  private var detours = 0

  init(lane: Lane, peerSet: PeerSet) {
    self.lane = lane
    self.peerSet = peerSet
    system = lane.system
  }

  /// The peer that relays timestamp requests, or nil to send them directly. A node that has left the system shard no
  /// longer learns its leader and needs a relay.
  var relay: NodeID? {
    guard detour == nil, system.isRemovedWithoutLeader else { return detour }
    return system.raft.successors.map(\.node).first(where: peerSet.isHeard)
  }

  /// Returns whether to relay a peer's request to the oracle. Relaying cannot loop, because a former leader only knows
  /// of later leaders.
  package func relays(_ operation: Operation, of node: NodeID) -> Bool {
    guard case .takeTimestamps = operation, let leader = system.leader else { return false }
    return leader != node
  }

  /// Sends timestamp requests directly to the oracle again once a detour has lasted long enough.
  func expireDetour() { if lane.now >= directAt, system.leader != nil { detour = nil } }

  /// Chooses the next peer as the relay.
  func takeNextDetour() {
    let candidates = peerSet.peers.map(\.node).filter { peerSet.isHeard($0) && $0 != detour ?? system.leader }
    detours += 1
    detour = candidates.isEmpty ? nil : candidates[detours % candidates.count]
    directAt = lane.now + .seconds(10)
  }

  /// Ends the detour if it leads through a peer that has refused to relay.
  func refused(by node: NodeID) { if detour == node { detour = nil } }

  func systemLeaderChanged() { detour = nil }
}
