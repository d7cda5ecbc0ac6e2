import FileStoreClient
import Foundation
import Glibc

private struct Shards: Decodable {
  struct Shard: Decodable {
    var id: UInt64
    var table: String
    var leader: String?
    var replicas: [Replica]
  }
  struct Replica: Decodable {
    var node: String
    var role: String
  }
  struct Node: Decodable {
    var id: String
    var address: String
  }
  var shards: [Shard]
  var nodes: [Node]
}

/// The leader of a table's shard.
struct TableLeader {
  var shard: UInt64
  var node: String
  var endpoint: Endpoint
  /// The other voters.
  var followers: [(node: String, endpoint: Endpoint)]
}

/// Finds the leaders of tables with `GET /v1/shards`.
struct LeaderFinder {
  let client: Client

  /// Returns the table's leader, with the same scheme as the client's first endpoint. Retries briefly, because a new
  /// table may not have a leader yet.
  func leader(of table: String) throws(ClientError) -> TableLeader {
    for _ in 0..<100 {
      let response = try client.send(ClientRequest(.get, "/v1/shards?table=\(table)"))
      guard response.status == 200 else { throw .configuration("/v1/shards?table=\(table): status \(response.status)") }
      let list = try? JSONDecoder().decode(Shards.self, from: Data(response.body))
      if let list, let shard = list.shards.first, let leader = shard.leader, let found = endpoint(of: leader, list) {
        let others = shard.replicas.filter { $0.role == "voter" && $0.node != leader }.map(\.node)
        let followers = others.compactMap { node in endpoint(of: node, list).map { (node, $0) } }
        return TableLeader(shard: shard.id, node: leader, endpoint: found, followers: followers)
      }
      usleep(50_000)
    }
    throw .configuration("table \(table) has no leader")
  }

  /// Returns the leader of each table's first shard. Retries like `leader`.
  func leaders(of tables: [String]) throws(ClientError) -> [Endpoint] {
    for _ in 0..<100 {
      let response = try client.send(ClientRequest(.get, "/v1/shards"))
      guard response.status == 200, let list = try? JSONDecoder().decode(Shards.self, from: Data(response.body)) else {
        throw .configuration("/v1/shards: status \(response.status)")
      }
      let shards = Dictionary(list.shards.map { ($0.table, $0) }) { first, _ in first }
      let found = tables.compactMap { shards[$0]?.leader.flatMap { endpoint(of: $0, list) } }
      if found.count == tables.count { return found }
      usleep(50_000)
    }
    throw .configuration("some of the tables have no leader")
  }

  private func endpoint(of node: String, _ list: Shards) -> Endpoint? {
    guard let known = list.nodes.first(where: { $0.id == node }), let found = Endpoint(known.address) else {
      return nil
    }
    return Endpoint(isSecure: client.configuration.endpoints[0].isSecure, host: found.host, port: found.port)
  }
}
