import FSAPI
import FSPrimitives
import FSRaft

/// Makes sure that no later follower read, on any lane, misses a fence that has been raised (Docs/Decisions/0173).
///
/// A lane that is asked forgets the `Freshness` of its replicas, so each has to catch up with its leader before it serves another
/// read. A lane that does not reply is waited out: its replicas stop serving by themselves after `Freshness.ageMax`.
package final class FreshnessExpiry {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let peerSet: PeerSet
  /// The lanes that have yet to reply, by round. Never iterated.
  private var unconfirmed: [Timestamp: [NodeID]] = [:]

  /// Exceeds `Freshness.ageMax` by more than the drift between two nodes' clocks.
  private static let expiryTime = Nanoseconds(Freshness.ageMax.rawValue / 4 * 5)
  private static let firstPause = Nanoseconds.milliseconds(2)
  private static let pauseMax = Nanoseconds.milliseconds(200)

  init(lane: Lane, replicaSet: ReplicaSet, peerSet: PeerSet) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.peerSet = peerSet
  }

  /// Calls `done` with nil once all lanes have replied or are waited out.
  ///
  /// - Parameter round: Identifies the replies, and is never used again.
  func expireEverywhere(round: Timestamp, _ limits: SessionCalls.Limits, then done: @escaping (SessionFailure?) -> Void)
  {
    #if PLANTED_BUGS
      if PlantedBug.followerIgnoresFence.isPlanted { return done(nil) }
    #endif
    expireHere()
    let members = lane.system.raft.configuration.peers(of: lane.settings.me).map { $0.node }
    // A node that is leaving the cluster can still have replicas.
    unconfirmed[round] = members + peerSet.peers.map { $0.node }.filter { peerSet.isHeard($0) && !members.contains($0) }
    let end = lane.now + Self.expiryTime
    func request(thenPause pause: Nanoseconds) {
      let waiting = lane.now < end ? unconfirmed[round] ?? [] : []
      guard !waiting.isEmpty, limits.isWanted(), lane.now < limits.statement else {
        unconfirmed[round] = nil
        return done(waiting.isEmpty ? nil : .problem(.deadlinePassed(executed: false)))
      }
      for node in waiting { peerSet.send(.transactions(.expireFreshness(round)), to: node) }
      lane.resume(at: lane.now + pause) { request(thenPause: min(pause + pause, Self.pauseMax)) }
    }
    request(thenPause: Self.firstPause)
  }

  package func requested(_ round: Timestamp, by node: NodeID) {
    expireHere()
    peerSet.send(.transactions(.freshnessExpired(round)), to: node)
  }

  package func confirmed(_ round: Timestamp, by node: NodeID) { unconfirmed[round]?.removeAll { $0 == node } }

  private func expireHere() {
    for replica in replicaSet.replicas where replica !== lane.system { replica.reads.freshness.expire() }
  }
}
