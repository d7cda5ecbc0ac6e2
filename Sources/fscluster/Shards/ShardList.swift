import FileStoreClient
import Foundation

/// `GET /v1/shards`: by table, then in the order of keys.
struct ShardList: Decodable {
  struct Shard: Decodable {
    struct Replica: Codable { var node, role: String }
    var id: UInt64
    var table: String
    /// An encoded key, or its beginning; empty in a table's first shard.
    var start: Data
    var leader: String?
    /// Nil while the cluster does not know them.
    var replicas: [Replica]?
  }

  var shards: [Shard]
}

extension Cluster {
  func keyRanges(of table: String) throws(CommandError) -> KeyRanges {
    var ranges = KeyRanges()
    ranges.cuts = try decode(ShardList.self, "/v1/shards?table=\(table)").shards.dropFirst().map { Array($0.start) }
    if ranges.needsDescription { ranges.describe(try send(ClientRequest(.get, "/v1/tables/\(table)")).body) }
    return ranges
  }
}
