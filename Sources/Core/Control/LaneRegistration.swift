import FSPrimitives
import FSRaft

/// Keeps the system shard's learners on this node equal to the lanes within `cores`, and finds out when the other lanes have
/// lost their last replicas (Docs/Decisions/0068). It acts only in lane 0.
///
///     a new lane ─► a learner of the system shard ─► receives the catalog, connections and replicas
///     a lane beyond `cores` ─► leaves the system shard ─► its replicas move ─► `Notice.lanesInUse`
///
/// Invariant: at most one request is in flight.
package final class LaneRegistration {
  private let lane: Lane
  private let client: ShardClient

  /// The lanes after lane 0, and those of them that should be learners. Nil until the driver has named them.
  private var lanes: (all: [Member], active: [Member])?
  /// Whether the lanes beyond `cores` may still have replicas.
  private var isRetiring = false
  private var isWaiting = false
  private var checkedIndex: LogIndex?
  /// Why some lanes are not in use, for the cluster's status.
  package private(set) var problem: String?

  private static let timeout = Nanoseconds.seconds(2)
  private static let retryPause = Nanoseconds.milliseconds(100)
  private static let slowRetryPause = Nanoseconds.seconds(1)

  package init(lane: Lane, client: ShardClient) { (self.lane, self.client) = (lane, client) }

  package func start(_ all: [Member], active: Int) {
    (lanes, isRetiring, checkedIndex) = ((all, Array(all.prefix(active))), active < all.count, nil)
  }

  /// Called at the end of each turn.
  @inline(__always) package func work() { if checkedIndex != lane.system.raft.configurationIndex { check() } }

  private func check() {
    checkedIndex = lane.system.raft.configurationIndex
    guard let (all, active) = lanes, !isWaiting else { return }
    let (me, configuration) = (lane.settings.me, lane.system.raft.configuration)
    let registered = configuration.lanes(of: me.node)
    // A quorum recovery registers every lane that is running.
    if !isRetiring, all.dropFirst(active.count).contains(where: registered.contains) { setRetiring(true) }
    guard !lane.isDraining, configuration.voters.contains(me), registered != active || isRetiring else {
      return problem = nil
    }
    isWaiting = true
    client.call(.changeMembers(.lanes(of: me, active)), until: lane.now + Self.timeout) { [self] reply in
      if reply.outcome == .done, isRetiring { setRetiring(false) }
      problem = reply.problem.flatMap { $0.code == .tooLarge ? $0.detail : nil }
      lane.tasks.at(lane.now + (problem != nil || isRetiring ? Self.slowRetryPause : Self.retryPause)) {
        self.isWaiting = false
        self.check()
      }
    }
  }

  private func setRetiring(_ isRetiring: Bool) {
    guard let (all, active) = lanes else { return }
    self.isRetiring = isRetiring
    lane.effects.notices.append(.lanesInUse(1 + (isRetiring ? all : active).count))
  }
}
