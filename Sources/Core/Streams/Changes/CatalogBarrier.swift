import FSAPI
import FSPrimitives

/// Waits until all other lanes of the cluster have applied this lane's version of the catalog (Docs/Decisions/0238).
///
/// It polls the status of those that are not known to have it. So that one bad node cannot stop the caller, it does not wait for a
/// lane that is disconnected or has failed, nor for any lane longer than `waitMax`.
package final class CatalogBarrier {
  private struct Wait {
    let version: Timestamp
    var behind: [NodeID]
  }

  private let lane: Lane
  private let peerSet: PeerSet
  /// By the ID of their status requests. Never iterated.
  private var waits: [UInt64: Wait] = [:]
  /// `StatusCollector` counts its requests from 1, and never reaches this.
  private var nextID: UInt64 = 1 << 62

  private static let waitMax = Nanoseconds.seconds(5)
  private static let firstPause = Nanoseconds.milliseconds(2)
  private static let pauseMax = Nanoseconds.milliseconds(200)

  package init(lane: Lane, peerSet: PeerSet) { (self.lane, self.peerSet) = (lane, peerSet) }

  func wait(then done: @escaping () -> Void) {
    let id = nextID
    nextID += 1
    waits[id] = Wait(version: lane.system.latestVersion, behind: peerSet.peers.map(\.node))
    poll(id, pause: Self.firstPause, until: lane.now + Self.waitMax, then: done)
  }

  package func receivedStatus(id: UInt64, _ status: NodeStatus, from node: NodeID) {
    guard let version = waits[id]?.version else { return }
    let hasApplied = status.replicas.contains { $0.shard == .system && $0.latestVersion >= version }
    if hasApplied || !NodeHealth.isVoting(in: status.state) { waits[id]?.behind.removeAll { $0 == node } }
  }

  private func poll(_ id: UInt64, pause: Nanoseconds, until deadline: Instant, then done: @escaping () -> Void) {
    let behind = waits[id]?.behind.filter(peerSet.isLinkOpen) ?? []
    guard !behind.isEmpty, lane.now < deadline else {
      waits[id] = nil
      return done()
    }
    for node in behind { peerSet.send(.statusRequest(id: id), to: node) }
    lane.tasks.at(lane.now + pause) { [self] in
      poll(id, pause: min(pause + pause, Self.pauseMax), until: deadline, then: done)
    }
  }
}
