import FSCheckers
import FSPrimitives
import FileStoreClient
import Foundation

/// The response to `GET /v1/nodes`.
struct NodesResponse: Decodable {
  struct Node: Decodable {
    var id: String
    var state: String
    var replicas: [Replica]
  }

  struct Replica: Decodable {
    var shard: UInt64
    /// Nil for the system shard.
    var table: String?
    var role: String
    var term: UInt64
    var commitIndex: UInt64
    var appliedIndex: UInt64
    var stateHash: String?
    var rows: UInt64?
    var logBytes: UInt64
    var logBytesMax: UInt64
    /// The size of the rows. Only the leader reports it.
    var bytes: UInt64?

    enum CodingKeys: String, CodingKey {
      case shard, table, role, term, rows, bytes
      case commitIndex = "commit_index"
      case appliedIndex = "applied_index"
      case stateHash = "state_hash"
      case logBytes = "log_bytes"
      case logBytesMax = "log_bytes_max"
    }
  }

  var nodes: [Node]

  /// The shard under load: that of the newest table, or the system shard if there is no table.
  private var shard: UInt64 { nodes.flatMap(\.replicas).map(\.shard).max() ?? 1 }

  private func replica(_ node: Node, of shard: UInt64) -> Replica? { node.replicas.first { $0.shard == shard } }

  /// The leader of the shard under load. If several nodes claim leadership, the one with the highest term wins.
  var leader: (node: String, replica: Replica)? {
    let leaders = nodes.compactMap { node in
      replica(node, of: shard).flatMap { $0.role == "leader" ? (node.id, $0) : nil }
    }
    return leaders.max { $0.1.term < $1.1.term }
  }

  /// Returns whether `node` has applied what `goal` had committed. A split may have changed the shard under load since then.
  func hasReached(_ goal: Replica, on node: String) -> Bool {
    let replicas = nodes.first { $0.id == node && $0.state == "up" }?.replicas ?? []
    return replicas.contains { $0.shard == goal.shard && $0.appliedIndex >= goal.commitIndex }
  }

  /// Returns whether all nodes are up and `node` is within `entries` of the commit index of every shard.
  func isCurrent(_ node: String, within entries: UInt64) -> Bool {
    guard let own = nodes.first(where: { $0.id == node && $0.state == "up" }), nodes.allSatisfy({ $0.state == "up" })
    else { return false }
    return nodes.flatMap(\.replicas).allSatisfy { other in
      replica(own, of: other.shard).map { $0.appliedIndex > 0 && $0.appliedIndex + entries >= other.commitIndex }
        ?? false
    }
  }

  /// Whether all nodes are up and every shard has at least three replicas with the same applied index and state hash.
  var areEqual: Bool {
    let up = nodes.filter { $0.state == "up" }
    guard up.count == nodes.count, up.count >= LocalCluster.nodes.count else { return false }
    return Dictionary(grouping: up.flatMap(\.replicas), by: \.shard).values.allSatisfy { copies in
      copies.count >= LocalCluster.nodes.count
        && copies.allSatisfy {
          $0.stateHash != nil && ($0.appliedIndex, $0.stateHash) == (copies[0].appliedIndex, copies[0].stateHash)
        }
    }
  }

  var summary: String {
    nodes.map { node in
      let replica = replica(node, of: shard)
      return "\(node.id) \(node.state) \(replica?.role ?? "-") applied \(replica?.appliedIndex ?? 0) "
        + "hash \(replica?.stateHash ?? "-")"
    }.joined(separator: ", ")
  }
}

/// Observes the cluster through its API, and compares replicas whenever two report the same applied index.
final class ClusterView {
  private let client: Client
  private(set) var equality = ReplicaEquality()
  private(set) var violations: [Violation] = []

  init(_ cluster: LocalCluster) throws(ChaosError) { client = try cluster.client() }

  /// Fetches the state of the nodes. Returns nil if no node responds in time.
  func poll() -> NodesResponse? {
    var request = ClientRequest(.get, "/v1/nodes")
    request.timeoutMilliseconds = 3000
    request.attemptMilliseconds = 2000
    guard let response = try? client.send(request), response.isSuccess,
      let nodesResponse = try? JSONDecoder().decode(NodesResponse.self, from: Data(response.body))
    else { return nil }
    compare(nodesResponse)
    return nodesResponse
  }

  /// Polls until `condition` holds. Returns the elapsed time, or nil after `limit`.
  func wait(_ limit: Nanoseconds, until condition: (NodesResponse) -> Bool) -> Nanoseconds? {
    let begun = Clock.now()
    while Clock.now() - begun < limit {
      if let nodesResponse = poll(), condition(nodesResponse) { return Clock.now() - begun }
      Clock.sleep(.milliseconds(20))
    }
    return nil
  }

  /// Waits until there is a leader and `nodes` have applied everything that is currently committed.
  func awaitCatchUp(of nodes: [String]) throws(ChaosError) {
    var goal: NodesResponse.Replica?
    var last = "no node responded"
    let time = wait(.seconds(30)) { nodesResponse in
      last = nodesResponse.summary
      guard let leader = nodesResponse.leader else { return false }
      let first = goal ?? leader.replica
      goal = first
      return nodes.allSatisfy { nodesResponse.hasReached(first, on: $0) }
    }
    guard time != nil else {
      throw ChaosError(message: "\(nodes.joined(separator: ", ")) did not catch up within 30 s: \(last)")
    }
  }

  func leader() throws(ChaosError) -> String { try leadership().node }

  /// Returns the shard under load and its leader.
  func leadership() throws(ChaosError) -> (node: String, shard: UInt64) {
    var found: (String, UInt64)?
    let time = wait(.seconds(15)) { nodesResponse in
      found = nodesResponse.leader.map { ($0.node, $0.replica.shard) }
      return found != nil
    }
    guard time != nil, let found else { throw ChaosError(message: "no leader for 15 s") }
    return found
  }

  private func compare(_ nodesResponse: NodesResponse) {
    for node in nodesResponse.nodes where node.state == "up" {
      for replica in node.replicas {
        guard let id = NodeID(name: node.id), let hash = replica.stateHash.flatMap({ UInt64($0, radix: 16) }) else {
          continue
        }
        let violation = equality.observe(
          node: id, shard: ShardID(replica.shard), applied: LogIndex(replica.appliedIndex), stateHash: hash)
        if let violation { violations.append(violation) }
      }
    }
  }
}
