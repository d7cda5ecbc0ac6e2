import FSPlacement
import FSPrimitives

/// Knows on which nodes the clients of each database are (Docs/Decisions/0199).
///
///     the driver's measurement ─► this node's next report ─► the census in lane 0 of every node ─► the scheduler
///
/// Every node keeps the census, so that a new leader of the system shard does not undo its predecessor's decisions.
package final class ClientTracker {
  private let lane: Lane
  private(set) var census: ClientCensus
  /// The measurement that waits for the next report.
  private var unreported: [ClientLoad] = []

  package init(lane: Lane) {
    self.lane = lane
    census = ClientCensus(at: lane.now)
  }

  package func measured(_ loads: [ClientLoad]) { unreported = Array(loads.prefix(ClientLoad.countMax)) }

  func takeUnreported() -> [ClientLoad] { exchange(&unreported, with: []) }

  /// Handles a part of any node's report. This node's own periodic reports make the periods end.
  func reported(_ loads: [ClientLoad], by node: NodeID) {
    guard lane.settings.me.node.isHost else { return }
    census.advance(to: lane.now, settings: lane.settings.placement)
    for load in loads { census.count(load, at: node.host) }
  }
}
