import FSAdmin
import FSImport
import FSSchema
import FSTables
import FileStoreClient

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
    let hasTypedBounds = shards.contains { !$0.start.isEmpty && $0.startKey == nil }
    let storedNames = hasTypedBounds ? storedNames(cluster) : [:]
    let replicas = try cluster.decode(NodeList.self, "/v1/nodes").nodes.flatMap(\.replicas)
    let leaders = Dictionary(grouping: replicas.filter { $0.role == "leader" }, by: \.shard)
    return shards.map { shard in
      let report = leaders[shard.id]?.max { $0.term < $1.term }
      // A hash is shown in hex.
      let types =
        shapes[Name(storedNames[shard.id] ?? shard.table)]?.first { $0.partition != "hash" }.map {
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

  /// Returns the stored table of each shard, which keeps its name when its table is renamed.
  private static func storedNames(_ cluster: Cluster) -> [UInt64: String] {
    var request = ClientRequest(.get, "/v1/shards")
    request.headers = [.storageSchema]
    let list = try? Cluster.decode(ShardList.self, cluster.send(request).body, of: request.path)
    return Dictionary((list?.shards ?? []).map { ($0.id, $0.table) }) { first, _ in first }
  }

  /// Returns whether `node` has a replica, or true if the shard's replicas are unknown.
  func mayHaveReplica(on node: String) -> Bool { replicas?.contains { $0.node == node } ?? true }

  /// Whether no table uses the storage: it is kept for reads of the past, awaits removal, or is still being built.
  var isUnused: Bool { table.hasSuffix(" (not in use)") }

  /// Returns a sentence about the unused storage among `shards`, or nil if there is none.
  static func summary(ofUnusedIn shards: [ShardLine]) -> String? {
    let unused = shards.filter(\.isUnused)
    guard !unused.isEmpty else { return nil }
    let used = Set(shards.filter { !$0.isUnused }.map(\.id))
    let others = Dictionary(unused.filter { !used.contains($0.id) }.map { ($0.id, $0.bytes ?? 0) }) { first, _ in first
    }
    var text =
      "Not listed: \(Pretty.count(unused.count, "line")) for storage that is not in use, such as dropped tables that "
    text += "are kept for reads of the past."
    if !others.isEmpty {
      text +=
        " It fills \(Pretty.count(others.count, "further shard")) with \(Pretty.bytes(others.values.reduce(0, +)))."
    }
    return text + " Add --all to see it."
  }

  static func table(_ shards: [ShardLine]) -> [String] {
    let head = ["shard", "table", "start", "leader", "replicas", "bytes", "requests/s", "note"]
    return Pretty.listing(head, shards.map(\.cells), right: [0, 5, 6], ifEmpty: "No shards.")
  }

  /// Lists the nodes, and puts those that do not vote in parentheses.
  static func text(_ replicas: [ShardList.Shard.Replica]?) -> String {
    replicas?.map { $0.role == "voter" ? $0.node : "(\($0.node))" }.joined(separator: ",") ?? "unknown"
  }

  private var cells: [String] {
    let nodes = Self.text(replicas)
    let size = bytes.map(Pretty.bytes) ?? "-"
    let load = requestsPerSecond.map { Pretty.count(Int(clamping: $0)) } ?? "-"
    let notes = [colocation.map { "shared by group \(Pretty.printable($0))" }, note].compactMap { $0 }
    return [String(id), table, start ?? "-", leader ?? "-", nodes, size, load, notes.joined(separator: "; ")]
  }
}
