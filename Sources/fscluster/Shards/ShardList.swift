import FSSchema
import FSTables
import FileStoreClient
import Foundation

/// `GET /v1/shards`, sorted by table and then by key.
struct ShardList: Decodable {
  struct Shard: Decodable {
    struct Replica: Codable { var node, role: String }
    var id: UInt64
    var table: String
    /// An encoded key or key prefix; empty for a table's first shard.
    var start: Data
    var leader: String?
    /// Nil while the cluster does not know the replicas.
    var replicas: [Replica]?
    /// The group's name, while the table is in a shared shard.
    var colocation: String?
  }

  var shards: [Shard]
}

extension Cluster {
  func keyRanges(of table: String) throws(CommandError) -> KeyRanges {
    var ranges = KeyRanges()
    var request = ClientRequest(.get, "/v1/shards?table=" + URLText.encoded(table))
    // An import sends no new batch while it waits, and can do without the boundaries.
    request.timeoutMilliseconds = 2000
    let shards = try Cluster.decode(ShardList.self, send(request).body, of: request.path).shards
    ranges.cuts = shards.dropFirst().map { Array($0.start) }
    return ranges
  }
}
