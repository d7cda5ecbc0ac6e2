import Tables

/// How a table's keys are divided among its shards, which are known here by their positions in the order of keys.
package struct KeyRanges: Sendable {
  /// The encoded key at which each shard but the first begins, ascending.
  package var cuts: [[UInt8]] = []
  private var table: Table?

  package init() {}

  package var needsDescription: Bool { !cuts.isEmpty && table == nil }

  /// Takes the answer to `GET /v1/tables/{table}`. By one that is not understood no key is placed.
  package mutating func describe(_ json: [UInt8]) { table = (try? TableDescription.parse(json)).map { Table($0) } }

  /// Of the shard that has a key, written as in a path; nil when that cannot be told. With one shard the key is not looked at.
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
  /// The key by which it is routed, as in a path; nil for scans.
  var pathKey: [UInt8]? {
    if let routingKey { return routingKey }
    if let firstKey { return Array(firstKey.fileStoreKey.inPath.utf8) }
    // /v1/tables/{table}/rows/{key}
    let segments = path.utf8.prefix { $0 != UInt8(ascii: "?") }.split(
      separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
    return segments.count == 6 ? Array(segments[5]) : nil
  }
}
