import FSAdmin

/// Chooses an agent's next step towards a membership with one voter for each pod of the StatefulSet.
///
/// Only a node's own agent adds it, but every agent removes obsolete nodes, because their pods may be gone. Agents may
/// take the same step at once or act on a stale view; the leader then rejects the request.
///
/// Invariants:
/// - A voter is removed only if its pod was scaled away, or in the change that adds its successor.
/// - Nodes outside the StatefulSet are never changed.
struct MembershipPlanner {
  enum Step: Equatable {
    case change(MembershipRequest)
    /// Cancel a change whose joining node will not catch up.
    case cancel
    /// Transfer the leadership of the system shard. A joining node accepts only the peers in its configuration, which
    /// lacks those that were registered after it.
    case transferLeadership(to: String)
    case deregister(String)
    case wait(reason: String)
  }

  static let systemShard: UInt64 = 1

  let pod: Pod
  let node: PodNode
  let view: MembershipView
  /// The StatefulSet's desired replicas, read after `view`; nil if they are unknown.
  let replicas: Int?
  /// Whether this node responds locally. The view shows it as down if it comes from a voter that the node does not know.
  let isRunning: Bool

  /// Returns nil if there is nothing to do.
  func nextStep() -> Step? {
    if let change = view.change, !change.isDecided { return step(during: change) }
    if let wanted = wantedChange { return .change(wanted) }
    if let former = view.nodes.first(where: { $0.member == nil && isObsolete($0) }) { return .deregister(former.id) }
    guard let own = view.node(node.name), own.member == nil else { return nil }
    return .wait(reason: isRunning ? "\(node.name) is not a member" : "waiting for \(node.name) to start")
  }

  /// Whether this node is a voter, and all replicas of the pod's earlier nodes have been rebuilt.
  var hasJoined: Bool { view.node(node.name)?.member == "voter" && predecessors.isEmpty }

  private var wantedChange: MembershipRequest? {
    func list(_ nodes: [NodeList.Node]) -> String? { nodes.isEmpty ? nil : nodes.map(\.id).joined(separator: ",") }
    // Without the desired replicas, a node that is being scaled away would add itself again.
    if let replicas, pod.ordinal < replicas, let own = view.node(node.name), own.member == nil, isRunning,
      !isSuperseded(own)
    {
      return MembershipRequest(add: own.id, remove: list(predecessors.filter { $0.member == "voter" }))
    }
    // One change removes all of them, so that no shard moves to a node that is also leaving.
    return list(view.voters.filter { isScaledAway($0) }).map { MembershipRequest(remove: $0) }
  }

  private func step(during change: NodeList.Change) -> Step {
    for joining in view.nodes where joining.member == "joining" && change.state == "learning" {
      if isObsolete(joining) { return .cancel }
      if joining.id != node.name {
        if joining.state == "down", wantedChange != nil { return .cancel }
      } else if joining.replicas.first?.leader == nil, let known = knownVoterIfLeaderIsUnknown {
        return .transferLeadership(to: known)
      }
    }
    return .wait(reason: "waiting for the change to voters \(change.voters.joined(separator: ", "))")
  }

  private var knownVoterIfLeaderIsUnknown: String? {
    guard let leader = NodeList(nodes: view.nodes).leader(of: Self.systemShard)?.node,
      node.peers[leader.id] == nil
    else { return nil }
    return view.voters.first { $0.state == "up" && node.peers[$0.id] != nil }?.id
  }

  // MARK: Obsolete nodes

  /// The earlier nodes of this pod that are still in the node directory.
  private var predecessors: [NodeList.Node] {
    view.nodes.prefix { $0.id != node.name }.filter { $0.hostAndPort == pod.address }
  }

  private func isObsolete(_ other: NodeList.Node) -> Bool { isScaledAway(other) || isSuperseded(other) }

  /// Returns whether the node's pod has registered a newer node. The view is sorted by node number.
  private func isSuperseded(_ other: NodeList.Node) -> Bool {
    pod.ordinal(at: other.hostAndPort) != nil && view.nodes.last { $0.hostAndPort == other.hostAndPort }?.id != other.id
  }

  /// Scaling to fewer than three pods only stops nodes, so that scaling to zero and back loses nothing.
  private func isScaledAway(_ other: NodeList.Node) -> Bool {
    guard let replicas, replicas >= Pod.initialVoterCount, let ordinal = pod.ordinal(at: other.hostAndPort),
      ordinal >= replicas
    else { return false }
    let remaining = view.voters.count { voter in pod.ordinal(at: voter.hostAndPort).map { $0 < replicas } ?? true }
    return remaining >= Pod.initialVoterCount
  }
}

/// Detects when a node that has started has applied the writes that it missed.
struct CatchUpWatch {
  /// The commit index of each shard when the node was first seen running.
  private var targets: [UInt64: UInt64]?

  mutating func hasCaughtUp(_ name: String, in view: MembershipView) -> Bool {
    guard let node = view.node(name), node.state == "up" else { return false }
    let leaders = view.nodes.flatMap(\.replicas).filter { $0.role == "leader" }
    let wanted = targets ?? Dictionary(leaders.map { ($0.shard, $0.commitIndex) }, uniquingKeysWith: max)
    targets = wanted
    return node.replicas.allSatisfy { $0.appliedIndex >= wanted[$0.shard] ?? 0 }
  }
}
