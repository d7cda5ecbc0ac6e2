/// What one node is cut off from.
struct Cut {
  var node: String
  /// It hears nothing of these.
  var unheard: [String] = []
  /// These hear nothing of it.
  var unreached: [String] = []
  /// Clients do not reach it either. Only in namespaces: the fault layer has to hear the order that heals it.
  var includesClients = false

  /// Both ways.
  static func isolating(_ node: String, includesClients: Bool = false) -> Cut {
    let others = LocalCluster.nodes(but: node)
    return Cut(node: node, unheard: others, unreached: others, includesClients: includesClients)
  }
}

/// Cuts links between nodes, and tells none of them. Cuts add up until all are healed.
protocol Cutter {
  func cut(_ cut: Cut) throws(ChaosError)
  func heal() throws(ChaosError)
  /// A count that grows with all that is thrown away.
  func dropped() throws(ChaosError) -> Int
}

/// Cuts without privilege: the nodes' fault layer throws away what arrives. TCP notices nothing of it, so its retransmissions and
/// timeouts are not tried: such a run does not count for the bars.
final class FaultLayerCutter: Cutter {
  private let cluster: LocalCluster
  private var unheard: [String: Set<String>] = [:]

  init(_ cluster: LocalCluster) { self.cluster = cluster }

  func cut(_ cut: Cut) throws(ChaosError) {
    unheard[cut.node, default: []].formUnion(cut.unheard)
    for other in cut.unreached { unheard[other, default: []].insert(cut.node) }
    try tellNodes()
  }

  func heal() throws(ChaosError) {
    unheard = [:]
    try tellNodes()
  }

  func dropped() throws(ChaosError) -> Int { try Faults.injected(cluster) }

  private func tellNodes() throws(ChaosError) {
    for node in LocalCluster.nodes {
      try Faults.set("deaf_to", unheard[node, default: []].sorted().joined(separator: ","), of: node, cluster)
    }
  }
}

extension LocalCluster {
  func makeCutter() -> any Cutter {
    if let network { network } else { FaultLayerCutter(self) }
  }
}
