import ArgumentParser
import FSAdmin
import FileStoreClient
import Glibc

/// `fscluster leader [SHARD] [--to NODE]`: shows a shard's leader, or transfers leadership to another node.
struct Leader: ParsableCommand {
  static let configuration = CommandConfiguration(abstract: "Show a shard's leader, or transfer leadership.")

  @Argument(help: "The shard ID.") var shard: UInt64 = 1
  @Option(help: ArgumentHelp("Transfer leadership to this node.", valueName: "node")) var to: String?
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  private struct Found: Codable {
    var shard: UInt64
    var leader: String
    var address: String
    var term: UInt64
  }

  func run() throws(CommandError) {
    let cluster = try Cluster(connection.clientConfiguration())
    if let to { try move(to, cluster) }
    let found = try find(cluster)
    Console.out(json ? Console.json(found) : "\(found.leader)  \(found.address)  shard \(shard)  term \(found.term)")
  }

  private func find(_ cluster: Cluster) throws(CommandError) -> Found {
    let list = try cluster.decode(NodeList.self, "/v1/nodes")
    guard let leader = list.leader(of: shard) else {
      if !list.nodes.contains(where: { node in node.replicas.contains { $0.shard == shard } }) {
        throw .usage("shard \(shard) does not exist", next: "See `fscluster shards`.")
      }
      throw .failed(
        "shard \(shard) has no leader", next: "It needs a quorum of its replicas. See `fscluster status`.")
    }
    return Found(shard: shard, leader: leader.node.id, address: leader.node.address, term: leader.replica.term)
  }

  /// Requests the leadership transfer and waits for it to complete.
  private func move(_ to: String, _ cluster: Cluster) throws(CommandError) {
    struct Body: Encodable { var to: String }
    let list = try cluster.decode(NodeList.self, "/v1/nodes")
    guard list.nodes.contains(where: { $0.id == to }) else {
      throw .usage("node `\(to)` does not exist", next: "Known nodes: \(list.nodes.map(\.id).joined(separator: ", ")).")
    }
    var request = ClientRequest(
      .post, "/v1/shards/\(shard)/leader", body: Array(Console.json(Body(to: to)).utf8), isSafeToRetry: true)
    request.headers = [Header("content-type", "application/json")]
    _ = try cluster.send(request)
    let end = Monotonic.now() + 10
    while try cluster.decode(NodeList.self, "/v1/nodes").leader(of: shard)?.node.id != to {
      guard Monotonic.now() < end else {
        throw .failed("\(to) did not become the leader within 10 s", next: "It may be lagging. See `fscluster status`.")
      }
      usleep(50_000)
    }
  }
}
