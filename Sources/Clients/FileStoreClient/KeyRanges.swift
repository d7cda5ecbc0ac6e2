import FSSchema

/// The division of a table's keys among its shards. Shards are identified by their position in key order.
package struct KeyRanges: Sendable {
  /// The encoded start key of each shard except the first, in ascending order.
  package var cuts: [[UInt8]] = []
  private var table: Table?

  package init() {}

  package var needsDescription: Bool { !cuts.isEmpty && table == nil }

  /// Parses the response to `GET /v1/tables/{table}`. If it cannot be parsed, no key can be mapped to a shard.
  package mutating func describe(_ json: [UInt8]) { table = (try? TableDescription.parse(json)).map { Table($0) } }

  /// Returns the position of the shard that holds a path key, or nil if it cannot be determined. With one shard, the
  /// key is not evaluated.
  package func position(of pathKey: @autoclosure () -> [UInt8]?) -> Int? {
    if cuts.isEmpty { return 0 }
    guard let table, let path = pathKey() else { return nil }
    var key: [UInt8] = []
    do { try path.withUnsafeBytes { try table.appendKey(path: $0, to: &key) } } catch { return nil }
    return position(ofEncoded: key)
  }

  /// The position of the shard that holds an encoded key.
  package func position(ofEncoded key: [UInt8]) -> Int {
    var (low, high) = (0, cuts.count)
    while low < high {
      let middle = (low + high) / 2
      if key.lexicographicallyPrecedes(cuts[middle]) { high = middle } else { low = middle + 1 }
    }
    return low
  }
}

extension ClientRequest {
  /// The routing key in path form; nil for scans.
  var pathKey: [UInt8]? {
    if let routingKey { return routingKey }
    if let firstKey { return Array(firstKey.fileStoreKey.inPath.utf8) }
    // /v1/tables/{table}/rows/{key}
    let segments = path.utf8.prefix { $0 != UInt8(ascii: "?") }.split(
      separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
    return segments.count == 6 ? Array(segments[5]) : nil
  }
}
