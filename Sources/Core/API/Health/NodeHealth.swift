/// The rules that judge one node by its own measurements. The node applies them for its status and its readiness, and
/// `fscluster doctor` applies them to the node's diagnostics.
package struct NodeHealth: Sendable {
  /// A disk that has not finished a log write for this long counts as failed.
  static let hangSeconds: UInt64 = 5

  private let node: String
  /// Why the node has stopped serving.
  package var failure: String?
  package var isDraining = false
  package var shortage: HealthProblem.Space?
  /// How long the oldest log write has been in flight.
  package var pendingWriteMilliseconds: UInt64 = 0
  /// The nodes that this one reaches only through a relay.
  package var relayedPeers: [String] = []

  package init(node: String) { self.node = node }

  package var isDiskHanging: Bool { pendingWriteMilliseconds >= Self.hangSeconds * 1000 }

  /// The node's state in `GET /v1/nodes`. Only a node that is `up` counts towards the failures that a cluster tolerates.
  package var state: String {
    if failure != nil { return "failed" }
    if isDiskHanging { return "stalled" }
    if isDraining { return "draining" }
    return relayedPeers.isEmpty ? "up" : "relayed"
  }

  /// Returns whether a node in this state persists entries, and so counts towards a quorum.
  package static func isVoting(in state: String) -> Bool { state != "failed" && state != "stalled" }

  package var problems: [HealthProblem] {
    var problems: [HealthProblem] = []
    if let failure { problems.append(.failed(node: node, reason: failure)) }
    if isDiskHanging { problems.append(.hangingDisk(node: node)) }
    if let shortage { problems.append(.fullDisk(node: node, shortage)) }
    if isDraining { problems.append(.draining(node: node)) }
    if !relayedPeers.isEmpty { problems.append(.cutLink(node: node, peers: relayedPeers)) }
    return problems
  }
}
