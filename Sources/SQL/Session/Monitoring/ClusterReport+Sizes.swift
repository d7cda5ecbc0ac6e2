import FSAPI
import FSSQLTypes

extension ClusterReport {
  /// Asks the nodes for the bytes of keys and values in each of a few stored tables. One replica of each shard counts.
  ///
  /// Throws 40001 if no replica of some shard replies.
  package static func sizes(ofTables tables: [UInt32], _ node: NodeClient, _ notices: Notices) throws -> [Int64] {
    try shardSizes(ofTables: tables, node, notices).map { (sizes: [Int64]) -> Int64 in sizes.reduce(0, +) }
  }

  /// Like `sizes`, but returns for each table its bytes in each of its shards, in ascending order.
  package static func shardSizes(ofTables tables: [UInt32], _ node: NodeClient, _ notices: Notices) throws -> [[Int64]]
  {
    try shardSizes(ofTables: tables, node, notices) { $0.integer("bytes") }
  }

  /// Like `sizes`, but returns the bytes of the pages that hold the keys and values. A node of release 1.2 does not report those.
  package static func diskSizes(ofTables tables: [UInt32], _ node: NodeClient, _ notices: Notices) throws -> [Int64] {
    let shards = try shardSizes(ofTables: tables, node, notices) { $0.integer("disk_bytes") ?? $0.integer("bytes") }
    return shards.map { (sizes: [Int64]) -> Int64 in sizes.reduce(0, +) }
  }

  private static func shardSizes(
    ofTables tables: [UInt32], _ node: NodeClient, _ notices: Notices, bytes: (Record) -> Int64?
  ) throws -> [[Int64]] {
    // Other replicas report the shards of an unreachable node, so it needs no warning.
    let report = try ClusterReport(
      .tableSizes, argument: DiagnosticRequest.argument(listing: tables), warns: false, node, notices)
    // By table and shard. Iterated only where the order does not matter.
    var largest: [[Int64?]: Int64] = [:]
    for record in report.records() {
      let key = [record.integer("table"), record.integer("shard")]
      largest[key] = max(largest[key] ?? -1, bytes(record) ?? -1)
    }
    guard !largest.values.contains(-1) else {
      throw SQLError(.serializationFailure, "a shard has not reported its size")
    }
    return tables.map { table in largest.filter { $0.key[0] == Int64(table) }.values.sorted() }
  }
}
