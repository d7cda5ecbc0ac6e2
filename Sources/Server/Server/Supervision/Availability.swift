import FSAPI
import FSNode

/// Whether this lane takes new work, as the probes report it.
package final class Availability {
  private let node: Node
  private let lanes: Lanes
  package private(set) var isDraining = false
  package var quorum = QuorumMonitor.State.available

  init(node: Node, lanes: Lanes) {
    self.node = node
    self.lanes = lanes
  }

  /// Called when the shutdown begins.
  func beginDraining() { isDraining = true }

  /// Why nothing that lasts may begin, such as a watch or a statement. Nil while the node serves.
  package var endOfService: Problem? {
    if let failure = node.failure { return Problem(.notReady, "The node has failed: \(failure.text).") }
    return isDraining ? Problem(.draining, "The node is stopping.") : nil
  }

  /// Why a client of PostgreSQL's protocol should connect to another node, or nil.
  package var obstacleToSessions: String? {
    if node.failure != nil { return "the node has failed" }
    if isDraining { return "the node is shutting down" }
    // `quorum` is up to a second old.
    return quorum == .available || node.knowsSystemLeader ? nil : "the node cannot reach a quorum"
  }

  /// Why `/readyz` fails, or nil.
  var readiness: Problem? {
    if let problem = endOfService ?? lanes.hangProblem { return problem }
    guard node.isReady else { return Problem(.notReady, "The node does not know of a leader.") }
    // A new cluster would reject the features of its own version until its first leader has recorded that.
    return node.catalog.clusterVersion > .first ? nil : Problem(.notReady, "The node has yet to load the catalog.")
  }
}
