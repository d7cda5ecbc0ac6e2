import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSSchema

/// Tells clients which leaf of a partitioned table has a key (Docs/API/Writing-a-client.md, "Find the partition").
///
/// A level whose partition a client cannot compute is described as `{}`, and any node serves its keys. The bounds of lists and ranges
/// are values of the key, and can name tenants. For a restricted role, such a level is therefore `{}` too, and has no leaves.
package struct PartitionDescription {
  private let catalog: StoredCatalog
  /// Set for a role that must not learn keys. It returns whether the shards of a stored table may be shown.
  private var showsRestrictedLeaf: ((String) -> Bool)?
  private var valueCount = 0
  /// The stored tables of the leaves that have been described. A description refers to them by their positions.
  package private(set) var leaves: [String] = []

  /// Deeper levels, and those with further values in their bounds, are described as `{}`.
  private static let depthMax = 4
  private static let valuesMax = 10_000
  private static let opaque = Array("{}".utf8)

  package init(_ catalog: StoredCatalog) { self.catalog = catalog }

  package mutating func restrict(toLeavesWhere isShown: @escaping (String) -> Bool) { showsRestrictedLeaf = isShown }

  /// Returns the member `partitioning` of a shard map, and adds to `leaves`.
  package mutating func describe(_ table: TableDescriptor) -> [UInt8] {
    let keyNames = table.declaredPrimaryKey?.columns.map { table.column($0.id).name } ?? []
    return describeLevel(table, keyNames: keyNames, depth: 1)
  }

  private mutating func describeLevel(_ table: TableDescriptor, keyNames: [String], depth: Int) -> [UInt8] {
    guard let map = try? catalog.partitionMap(of: table.oid), showsRestrictedLeaf == nil || map.key.strategy == .hash
    else { return Self.opaque }
    let addedValues = map.partitions.reduce(0) { $0 + Self.valueCount(of: $1.bound) }
    guard depth <= Self.depthMax, valueCount + addedValues <= Self.valuesMax,
      let columns = Self.columns(of: map.key, in: table, keyNames: keyNames)
    else {
      if showsRestrictedLeaf == nil { leaves += catalog.leaves(of: table).map(\.storage) }
      return Self.opaque
    }
    valueCount += addedValues
    var partitions: [[UInt8]] = []
    for partition in map.partitions {
      guard let child = catalog.table(partition.oid) else { continue }
      var json = Self.writer(for: partition.bound, of: map.key.columns[0].type)
      if child.isPartitioned {
        json.add("partitioning", json: describeLevel(child, keyNames: keyNames, depth: depth + 1))
      } else if showsRestrictedLeaf?(child.storage) ?? true {
        json.add("leaf", UInt64(leaves.count))
        leaves.append(child.storage)
      }
      partitions.append(json.finish())
    }
    var json = JSONObjectWriter()
    json.add("strategy", Self.name(of: map.key))
    json.add("columns", columns)
    json.add("partitions", partitions)
    return json.finish()
  }

  /// Returns nil unless a client can take each column from a row's key, and compare or hash it.
  private static func columns(of key: PartitionKey, in table: TableDescriptor, keyNames: [String]) -> [[UInt8]]? {
    guard key.strategy == .hash || key.columns.count == 1 else { return nil }
    var columns: [[UInt8]] = []
    for column in key.columns {
      guard column.expression == nil, column.collator == nil, let type = clientType(column.type),
        let position = keyNames.firstIndex(exactly: table.column(column.id).name)
      else { return nil }
      var json = JSONObjectWriter()
      json.add("position", UInt64(position))
      json.add("type", type.name)
      columns.append(json.finish())
    }
    return columns
  }

  private static func clientType(_ type: SQLType) -> ColumnType? {
    switch type {
    case .int2, .int4, .int8: .int64
    case .text, .varchar: .text
    case .uuid: .uuid
    default: nil
    }
  }

  private static func name(of key: PartitionKey) -> String {
    switch key.strategy {
    case .hash: "hash"
    case .list: "list"
    case .range: "range"
    }
  }

  // MARK: - Bounds

  private static func valueCount(of bound: PartitionBound<Datum>) -> Int {
    switch bound {
    case .default, .hash: 0
    case .list(let values): values.count
    case .range: 2
    }
  }

  /// Starts the description of a partition. A list and a range have one column, of this type.
  private static func writer(for bound: PartitionBound<Datum>, of type: SQLType) -> JSONObjectWriter {
    var json = JSONObjectWriter()
    switch bound {
    case .default: json.add("default", json: Array("true".utf8))
    case .hash(let modulus, let remainder):
      json.add("modulus", UInt64(modulus))
      json.add("remainder", UInt64(remainder))
    case .list(let values): json.add("values", values.compactMap { $0 }.map { text(of: $0, type) })
    case .range(let from, let to):
      if case .finite(let value) = from[0] { json.add("from", text(of: value, type)) }
      if case .finite(let value) = to[0] { json.add("to", text(of: value, type)) }
    }
    return json
  }

  private static func text(of value: Datum, _ type: SQLType) -> String {
    if case .int(let integer) = value { return String(integer) }
    var bytes: [UInt8] = []
    // This cannot fail for the types of `clientType`.
    try? BinaryFormat.append(value, as: type, to: &bytes)
    guard type == .uuid else { return String(utf8: bytes) }
    return [0..<4, 4..<6, 6..<8, 8..<10, 10..<16].map { Hex.encode(bytes[$0]) }.joined(separator: "-")
  }
}
