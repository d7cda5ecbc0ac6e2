import FSAPI
import FSAdmin
import FileStoreClient

/// The node whose view `fscluster status` shows.
///
/// A node that is cut off sees a cluster without a quorum, while the others serve. So if the first node to respond misses a leader
/// or a node, all nodes are asked, and the one that knows most is chosen.
struct StatusSource {
  /// Longer than a node waits for its peers and for the names of tables.
  private static let timeoutMilliseconds: UInt32 = 2500

  /// A client for the chosen node.
  var cluster: Cluster
  /// The bodies of `GET /v1/cluster` and `GET /v1/nodes`, and their contents.
  var infoBody: [UInt8]
  var info: ClusterInfo
  var listBody: [UInt8]
  var list: NodeList
  /// The nodes that have responded to this program themselves. Empty if only one was asked.
  var responders: [String] = []
  /// The problems that those nodes have reported.
  private var problemsOfResponders: [String] = []

  /// The nodes whose data directory has been rejected, by their own account or by that of a peer.
  var rejected: [String] {
    let problems = info.limits + problemsOfResponders
    return list.nodes.map(\.id).filter { node in
      let signs: [HealthProblem] = [.oldCopy(node: node), .failed(node: node, reason: HealthProblem.rejectionPrefix)]
      return signs.contains { sign in problems.contains { $0.hasPrefix(sign.summary) } }
    }
  }

  /// `get` returns the body of a successful response from any node.
  init(_ cluster: Cluster, get: (String) throws(CommandError) -> [UInt8]) throws(CommandError) {
    self.cluster = cluster
    infoBody = try get("/v1/cluster")
    listBody = try get("/v1/nodes")
    info = try Cluster.decode(ClusterInfo.self, infoBody, of: "/v1/cluster")
    list = try Cluster.decode(NodeList.self, listBody, of: "/v1/nodes")
    if info.leader == nil || list.nodes.contains(where: { $0.state == "down" && $0.member != nil }) { try askAll() }
  }

  private mutating func askAll() throws(CommandError) {
    var configuration = cluster.client.configuration
    let advertised = list.nodes.compactMap { cluster.endpoint(advertisedAs: $0.address) }
    configuration.endpoints += advertised.filter { !cluster.client.configuration.endpoints.contains($0) }
    let outcomes = try Cluster(configuration).get(
      "/v1/cluster", from: configuration.endpoints.indices, milliseconds: Self.timeoutMilliseconds)
    var best: (endpoint: Endpoint, body: [UInt8], info: ClusterInfo)?
    for case (let endpoint, .success(let response)) in zip(configuration.endpoints, outcomes) where response.isSuccess {
      guard let other = try? Cluster.decode(ClusterInfo.self, response.body, of: "/v1/cluster"), other.id == info.id
      else { continue }
      if let node = other.node { responders.append(node) }
      problemsOfResponders += other.limits
      if Self.rank(other) > Self.rank(best?.info ?? info) { best = (endpoint, response.body, other) }
    }
    guard let best else { return }
    configuration.endpoints = [best.endpoint]
    let chosen = try Cluster(configuration)
    guard
      case .success(let response)? = try chosen.get("/v1/nodes", from: 0..<1, milliseconds: Self.timeoutMilliseconds)
        .first,
      response.isSuccess
    else { return }
    list = try Cluster.decode(NodeList.self, response.body, of: "/v1/nodes")
    (cluster, infoBody, info, listBody) = (chosen, best.body, best.info, response.body)
  }

  /// A node that hears more of the cluster has a higher rank.
  private static func rank(_ info: ClusterInfo) -> (Int, Int, Int) {
    (info.leader == nil ? 0 : 1, -(info.unavailable?.count ?? 0), info.failuresTolerated)
  }
}
