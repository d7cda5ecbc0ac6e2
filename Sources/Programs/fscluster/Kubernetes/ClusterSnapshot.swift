import FSAdmin
import FSPrimitives
import FileStoreClient

/// The membership as reported by a voter that has a quorum, and a client for that voter.
struct ClusterSnapshot {
  let members: Members
  let view: MembershipView
  let recorded: [RecordedNode]

  /// Queries the pods at `addresses` in turn. Throws if none of them is a voter with a quorum.
  static func find(at addresses: [String], secret: PodSecret) throws(CommandError) -> ClusterSnapshot {
    var reasons: [String] = []
    for (index, address) in addresses.enumerated() where !addresses[..<index].contains(address) {
      do throws(CommandError) { return try ClusterSnapshot(at: address, secret: secret) } catch {
        reasons.append("\(address.prefix { $0 != "." }): \(error.message)")
      }
    }
    throw .failed("no member with a quorum responds", next: reasons.joined(separator: "; "))
  }

  private init(at address: String, secret: PodSecret) throws(CommandError) {
    struct Page: Decodable { var rows: [RecordedNode] }
    let members = try secret.connect(to: address)
    _ = try members.cluster.probe("/readyz")
    // This read is linearizable, so it proves the quorum.
    let path = "/v1/tables/fs_nodes/rows?limit=10000"
    recorded = try Cluster.decode(Page.self, members.cluster.probe(path), of: path).rows
    let list = try Cluster.decode(NodeList.self, members.cluster.probe("/v1/nodes"), of: "/v1/nodes")
    view = MembershipView(nodes: list.nodes, change: list.change, index: nil)
    self.members = members
    guard view.voters.contains(where: { $0.hostAndPort == address && $0.state == "up" }) else {
      throw .failed("the node is not a voter")
    }
  }

  /// The names of all present and former nodes.
  var usedNames: [NodeID] { view.nodes.compactMap { NodeID(name: $0.id) } + recorded.map { NodeID($0.node) } }

  func isRemoved(_ node: NodeID) -> Bool { recorded.contains(RecordedNode(node: node.rawValue, state: "removed")) }

  /// Returns the `peers` setting for `node`. Of several nodes with one address, only the newest can be running.
  func peers(of node: NodeID, at address: String) -> [String: String] {
    var newest: [String: String] = [:]
    for peer in view.nodes where peer.id != node.description { newest[peer.hostAndPort] = peer.id }
    newest[address] = node.description
    return Dictionary(uniqueKeysWithValues: newest.map { ($0.value, $0.key) })
  }
}

extension Cluster {
  /// Sends a GET request once, with a short timeout, and returns the body. Throws unless it succeeds.
  func probe(_ path: String) throws(CommandError) -> [UInt8] {
    var request = ClientRequest(.get, path)
    request.retries = false
    (request.timeoutMilliseconds, request.attemptMilliseconds) = (3000, 3000)
    return try send(request).body
  }
}
