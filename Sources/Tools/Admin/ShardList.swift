import FSSchema
import FSTables
import FileStoreClient
import FoundationEssentials

/// `GET /v1/shards`, sorted by table and then by key.
package struct ShardList: Decodable {
  package struct Shard: Decodable {
    package struct Replica: Codable { package var node, role: String }
    package var id: UInt64
    package var table: String
    /// An encoded key or key prefix; empty for a table's first shard.
    package var start: Data
    package var leader: String?
    /// Nil while the cluster does not know the replicas.
    package var replicas: [Replica]?
    /// The group's name, while the table is in a shared shard.
    package var colocation: String?
    /// For a table or an index of SQL, the values of `start` as in a URL path.
    package var startKey: String?
    /// Set in the list of a partitioned table.
    package var leaf: Int?

    private enum CodingKeys: String, CodingKey {
      case id, table, start, leader, replicas, colocation, leaf
      case startKey = "start_key"
    }
  }

  package var shards: [Shard]
}

extension Cluster {
  package func keyRanges(of table: String) throws(CommandError) -> KeyRanges {
    var ranges = KeyRanges()
    var request = ClientRequest(.get, "/v1/shards?table=" + URLText.encoded(table))
    // An import sends no new batch while it waits, and can do without the boundaries.
    request.timeoutMilliseconds = 2000
    let shards = try Cluster.decode(ShardList.self, send(request).body, of: request.path).shards
    // SQL encodes keys differently from the row API.
    ranges.cuts = shards.dropFirst().filter { $0.startKey == nil && $0.leaf == nil }.map { Array($0.start) }
    return ranges
  }
}
