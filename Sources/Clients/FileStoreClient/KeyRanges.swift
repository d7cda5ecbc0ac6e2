import FSEncoding
import FSSchema

/// The division of a table's keys among its shards. Shards are identified by their position in the shard map.
package struct KeyRanges: Sendable {
  /// The shards of one leaf of a partitioned table. They are adjacent in the map.
  private struct Leaf {
    var first: Int
    var ranges = KeyRanges()
  }

  /// Nil unless the table is partitioned.
  private(set) var partitioning: Partitioning?
  /// By number. Never iterated.
  private var leaves: [Int: Leaf] = [:]
  /// The encoded start key of each shard except the first, in ascending order. It is empty for a partitioned table.
  package var cuts: [[UInt8]] = []
  /// A split table needs the first for the typed format, and the second for the key-value format.
  private var table: Table?
  private var encoding: KeyValueEncoding?

  package init() {}

  package var needsDescription: Bool { !cuts.isEmpty && table == nil && encoding == nil }

  mutating func take(_ map: Routes.Map) {
    partitioning = map.partitioning
    leaves = [:]
    guard partitioning == nil else { return takeLeaves(of: map) }
    cuts = map.shards.dropFirst().map { Array($0.start) }
    encoding = map.shards.first?.keyEncoding.map(KeyValueEncoding.init)
  }

  private mutating func takeLeaves(of map: Routes.Map) {
    cuts = []
    for (position, shard) in map.shards.enumerated() {
      guard let number = shard.leaf else { continue }
      if leaves[number] == nil {
        leaves[number] = Leaf(first: position)
        leaves[number]?.ranges.encoding = shard.leafKeyEncoding.map(KeyValueEncoding.init)
      } else {
        leaves[number]?.ranges.cuts.append(Array(shard.start))
      }
    }
  }

  /// Parses the response to `GET /v1/tables/{table}`. If it cannot be parsed, no key can be mapped to a shard.
  package mutating func describe(_ json: [UInt8]) {
    table = json.withUnsafeBytes { bytes in
      let members = JSONPart(bytes)
      guard members["storage"]?.string != "sql", var description = try? TableDescription.parse(response: json) else {
        return nil
      }
      description.isHashed = members["partition"]?.string == "hash"
      return Table(description)
    }
  }

  /// Returns the position of the shard that holds a path key, or nil if it cannot be determined. The key is not evaluated
  /// for a table with one shard and no partitions.
  package func position(of pathKey: @autoclosure () -> [UInt8]?) -> Int? {
    if let partitioning {
      guard let key = pathKey(), let leaf = partitioning.leaf(of: key).flatMap({ leaves[$0] }) else { return nil }
      return leaf.ranges.position(of: key).map { leaf.first + $0 }
    }
    if cuts.isEmpty { return 0 }
    if let encoding {
      guard let key = pathKey().flatMap(encoding.encode) else { return nil }
      let first = position(ofEncoded: key.bytes)
      return key.isWhole || first == cuts.count || !cuts[first].starts(with: key.bytes) ? first : nil
    }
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
