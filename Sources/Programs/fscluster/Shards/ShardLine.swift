import FSAdmin
import FSImport
import FSSchema
import FSTables

/// One row of `fscluster shards`: a shard's placement and the statistics that its leader reports.
struct ShardLine: Encodable {
  var id: UInt64
  var table: String
  /// The start key, formatted as in a URL path; nil for a table's first shard.
  var start: String?
  var leader: String?
  var replicas: [ShardList.Shard.Replica]?
  var bytes: UInt64?
  var requestsPerSecond: UInt64?
  var colocation: String?
  var note: String?

  /// Returns the shards of `table`, or all shards except the system shard.
  static func all(_ cluster: Cluster, of table: String? = nil) throws(CommandError) -> [ShardLine] {
    let query = table.map { "?table=" + URLText.encoded($0) } ?? ""
    let shards = try cluster.decode(ShardList.self, "/v1/shards" + query).shards
    let shapes = Dictionary(grouping: try cluster.storedTables(TableShape.self)) { Name($0.name) }
    let replicas = try cluster.decode(NodeList.self, "/v1/nodes").nodes.flatMap(\.replicas)
    let leaders = Dictionary(grouping: replicas.filter { $0.role == "leader" }, by: \.shard)
    return shards.map { shard in
      let report = leaders[shard.id]?.max { $0.term < $1.term }
      // A hash is shown in hex.
      let types =
        shapes[Name(shard.table)]?.first { $0.partition != "hash" }.map {
          $0.primaryKey.compactMap($0.column).map(\.type)
        }
        ?? []
      return ShardLine(
        id: shard.id, table: shard.table,
        start: shard.start.isEmpty ? nil : shard.startKey ?? BoundText.text(Array(shard.start), types: types),
        leader: shard.leader, replicas: shard.replicas, bytes: report?.bytes,
        requestsPerSecond: report?.requestsPerSecond, colocation: shard.colocation, note: report?.note)
    }
  }

  /// Returns whether `node` has a replica, or true if the shard's replicas are unknown.
  func mayHaveReplica(on node: String) -> Bool { replicas?.contains { $0.node == node } ?? true }

  static func table(_ shards: [ShardLine]) -> [String] {
    let head = ["shard", "table", "start", "leader", "replicas", "bytes", "requests/s", "note"]
    return Pretty.table([head] + shards.map(\.cells), right: [0, 5, 6])
  }

  private var cells: [String] {
    let nodes = replicas?.map { $0.role == "voter" ? $0.node : "(\($0.node))" }.joined(separator: ",") ?? "unknown"
    let size = bytes.map(Pretty.bytes) ?? "-"
    let load = requestsPerSecond.map { Pretty.count(Int(clamping: $0)) } ?? "-"
    let notes = [colocation.map { "shared by group \(Pretty.printable($0))" }, note].compactMap { $0 }
    return [String(id), table, start ?? "-", leader ?? "-", nodes, size, load, notes.joined(separator: "; ")]
  }
}
