import FSAPI
import FSNode
import FSPrimitives

/// Whether this lane takes new work, as the probes report it.
package final class Availability {
  /// Why a node has known no leader of the system shard for longer than an election takes.
  enum Isolation: String, Sendable {
    case quorumLost = "the node cannot reach a quorum"
    case removed = "the node was removed from the cluster"
  }

  private let node: Node
  private let lanes: Lanes
  package private(set) var isDraining = false
  /// Lane 0's verdict, which is up to a second old.
  var isolation: Isolation?
  /// The lanes whose disk hangs.
  var stalledLanes: Set<LaneID> = []
  /// Whether the cluster rejects writes because of its role, or has lacked the primary's lease for longer than an election explains.
  package internal(set) var isStandby = false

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

  /// Why the node can serve no SQL session, or nil. It then rejects new sessions, and ends the open ones.
  package var obstacleToSessions: String? {
    if node.failure != nil { return "the node has failed" }
    if node.nodeDirectory.isSelfRemoved { return Isolation.removed.rawValue }
    return node.knowsSystemLeader ? nil : isolation?.rawValue
  }

  /// Why the node can serve no watch of keys, or nil. It then rejects new watches, and ends the open ones.
  var obstacleToWatches: Problem? {
    if let problem = endOfService { return problem }
    guard let obstacle = obstacleToSessions else { return nil }
    return Problem(.noQuorum, "The watch cannot be served here, because \(obstacle). Use another node.")
  }

  /// Whether a new session would report that it can write.
  package var acceptsWrites: Bool { !node.rejectsClientWrites }

  /// Why `/readyz` fails, or nil.
  var readiness: Problem? {
    if let problem = endOfService ?? lanes.hangProblem { return problem }
    if !stalledLanes.isEmpty {
      return Problem(.notReady, HealthProblem.hangingDisk(node: node.settings.me.node.host.description).summary + ".")
    }
    guard node.isReady else { return Problem(.notReady, "The node does not know of a leader.") }
    // A new cluster would reject the features of its own version until its first leader has recorded that.
    return node.catalog.clusterVersion > .first ? nil : Problem(.notReady, "The node has yet to load the catalog.")
  }
}
