/// The links to cut for one node.
struct Cut {
  var node: String
  /// The nodes whose traffic to `node` is dropped.
  var dropFrom: [String] = []
  /// The nodes that receive no traffic from `node`.
  var dropTo: [String] = []
  /// Whether clients are cut off too. Applies only with namespaces, because the fault layer must still receive the
  /// request that heals it.
  var includesClients = false

  /// Returns a cut in both directions between `node` and all other nodes.
  static func isolating(_ node: String, includesClients: Bool = false) -> Cut {
    let others = LocalCluster.nodes(but: node)
    return Cut(node: node, dropFrom: others, dropTo: others, includesClients: includesClients)
  }
}

/// Cuts links between nodes without notifying them. Cuts accumulate until `heal` removes them all.
protocol Partitioner {
  func cut(_ cut: Cut) throws(ChaosError)
  func heal() throws(ChaosError)
  /// Returns a counter that increases whenever traffic is dropped.
  func dropped() throws(ChaosError) -> Int
}

/// Cuts links without privileges, by making the nodes' fault layer drop incoming messages. TCP retransmissions and
/// timeouts are not exercised, so such a run does not count toward the thresholds.
final class FaultLayerPartitioner: Partitioner {
  private let cluster: LocalCluster
  private var dropFrom: [String: Set<String>] = [:]

  init(_ cluster: LocalCluster) { self.cluster = cluster }

  func cut(_ cut: Cut) throws(ChaosError) {
    dropFrom[cut.node, default: []].formUnion(cut.dropFrom)
    for other in cut.dropTo { dropFrom[other, default: []].insert(cut.node) }
    try configureNodes()
  }

  func heal() throws(ChaosError) {
    dropFrom = [:]
    try configureNodes()
  }

  func dropped() throws(ChaosError) -> Int { try FaultAPI.injected(cluster) }

  private func configureNodes() throws(ChaosError) {
    for node in LocalCluster.nodes {
      try FaultAPI.set("drop_from", dropFrom[node, default: []].sorted().joined(separator: ","), of: node, cluster)
    }
  }
}

extension LocalCluster {
  func makePartitioner() -> any Partitioner {
    if let network { network } else { FaultLayerPartitioner(self) }
  }
}
