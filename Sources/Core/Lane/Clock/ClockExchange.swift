import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// Exchanges wall clocks with the other nodes, and owns the cluster's time (Docs/Decisions/0317). It is active only in lane 0.
///
/// Invariant: it sends nothing before the driver has read the wall clock, or before cluster version 4.
package final class ClockExchange {
  private let lane: Lane
  private let peerSet: PeerSet

  private var clock: ClusterClock
  private var sendAt = Instant.zero

  private static let interval = Nanoseconds.seconds(2)

  package init(lane: Lane, peerSet: PeerSet) {
    self.lane = lane
    self.peerSet = peerSet
    clock = ClusterClock(me: lane.settings.me.node)
  }

  private var electorate: ClusterClock.Electorate {
    let configuration = lane.system.raft.configuration
    let version = lane.catalog.clusterVersion
    // An earlier version is that of a catalog which is still being replayed or copied.
    guard configuration.isKnown, version >= .third else { return .unknown }
    let lists: [[NodeID]] = [configuration.voters, configuration.outgoing].filter { !$0.isEmpty }.map { $0.map(\.node) }
    if lists == [[lane.settings.me.node]] { return .alone }
    return version >= .fourth ? .majorities(lists) : .ownClock
  }

  package func wallClockRead(_ time: DateTime) {
    guard lane.settings.me.node.isHost else { return }
    let hadJumped = difference?.isJump == true
    clock.noteOwn(ClockReading(microseconds: time.microseconds, readAt: lane.now), among: electorate)
    if !hadJumped, let difference, difference.isJump {
      lane.effects.notices.append(.clockJumped(seconds: difference.microseconds / 1_000_000))
    }
  }

  package func received(microseconds: Int64, from node: NodeID) {
    clock.note(ClockReading(microseconds: microseconds, readAt: lane.now), of: node)
  }

  /// Call it with the node heartbeats, so that the message needs no turn of its own.
  package func sendWhenDue() {
    guard lane.now >= sendAt, let own = clock.own, lane.catalog.clusterVersion >= .fourth else { return }
    sendAt = lane.now + Self.interval
    for peer in peerSet.peers where peer.node.isHost {
      peerSet.send(.wallClock(microseconds: own.microseconds(at: lane.now)), to: peer.node)
    }
  }

  /// Accepts the jump of a lone node's clock, and returns its size in microseconds. Returns 0 if there is none.
  package func confirmJump() -> Int64 {
    guard let difference, difference.isJump else { return 0 }
    clock.confirmJump()
    return difference.microseconds
  }

  /// Nil if too few clocks are known.
  package var estimate: ClusterTimeEstimate? { clock.estimate(at: lane.now, among: electorate) }
  package var difference: ClusterClock.Difference? { clock.difference(at: lane.now, among: electorate) }
}
