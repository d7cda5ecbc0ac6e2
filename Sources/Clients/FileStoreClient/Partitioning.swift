import FSEncoding

/// One level of a partitioned table, as the member `partitioning` of a shard map describes it (Docs/API/Writing-a-client.md).
///
/// Whatever a newer node adds makes the leaf of a key unknown, and never fails.
struct Partitioning: Decodable, Equatable, Sendable {
  private struct Column: Decodable, Equatable {
    /// The position in a row's key.
    var position: Int
    var type: String
  }

  private struct Partition: Decodable, Equatable {
    var modulus: UInt64?
    var remainder: UInt64?
    var values: [String]?
    var from: String?
    var to: String?
    var `default`: Bool?
    var leaf: Int?
    var partitioning: Partitioning?
  }

  private struct Residue: Hashable {
    var modulus: UInt64
    var remainder: UInt64
  }

  /// A range includes `from` and excludes `to`. Nil is unbounded.
  private struct Span: Equatable {
    var from: PartitionValue?
    var to: PartitionValue?
    var position: Int
  }

  private enum Index: Equatable {
    case unknown
    case hash(moduli: [UInt64], positions: [Residue: Int])
    case list([PartitionValue: Int])
    /// In ascending order.
    case range([Span])
  }

  private enum CodingKeys: CodingKey { case strategy, columns, partitions }

  private let columns: [Column]
  private let partitions: [Partition]
  private let index: Index
  private let defaultPosition: Int?

  init(from decoder: any Decoder) throws {
    let members = try decoder.container(keyedBy: CodingKeys.self)
    let strategy = try members.decodeIfPresent(String.self, forKey: .strategy)
    let columns = try members.decodeIfPresent([Column].self, forKey: .columns) ?? []
    let partitions = try members.decodeIfPresent([Partition].self, forKey: .partitions) ?? []
    self.columns = columns
    self.partitions = partitions
    index = Self.index(of: partitions, by: strategy, columns)
    defaultPosition = partitions.firstIndex { $0.default == true }
  }

  private static func index(of partitions: [Partition], by strategy: String?, _ columns: [Column]) -> Index {
    guard let type = columns.first?.type, strategy == "hash" || columns.count == 1 else { return .unknown }
    func value(_ text: String) -> PartitionValue? { PartitionValue(Array(text.utf8), of: type) }
    switch strategy {
    case "hash":
      var positions: [Residue: Int] = [:]
      for (position, partition) in partitions.enumerated() {
        guard let modulus = partition.modulus, modulus > 0, let remainder = partition.remainder else { continue }
        positions[Residue(modulus: modulus, remainder: remainder)] = position
      }
      return .hash(moduli: Set(positions.keys.map(\.modulus)).sorted(), positions: positions)
    case "list":
      var positions: [PartitionValue: Int] = [:]
      for (position, partition) in partitions.enumerated() {
        for listed in (partition.values ?? []).compactMap(value) { positions[listed] = position }
      }
      return .list(positions)
    case "range":
      let bounded = partitions.enumerated().filter { $0.element.default != true }
      return .range(
        bounded.map {
          Span(from: $0.element.from.flatMap(value), to: $0.element.to.flatMap(value), position: $0.offset)
        }
      )
    default: return .unknown
    }
  }

  /// Returns the number of the leaf that holds a path key, or nil if that is unknown.
  func leaf(of pathKey: [UInt8]) -> Int? {
    leaf(of: pathKey.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false))
  }

  private func leaf(of key: [ArraySlice<UInt8>]) -> Int? {
    var values: [PartitionValue] = []
    for column in columns {
      guard key.indices.contains(column.position), let text = key[column.position].withUnsafeBytes(Percent.decode),
        let value = PartitionValue(text, of: column.type)
      else { return nil }
      values.append(value)
    }
    guard let position = position(of: values) else { return nil }
    return partitions[position].leaf ?? partitions[position].partitioning?.leaf(of: key)
  }

  private func position(of values: [PartitionValue]) -> Int? {
    switch index {
    case .unknown: return nil
    case .hash(let moduli, let positions):
      let hash = PartitionHash.hash(of: values)
      return moduli.lazy.compactMap { positions[Residue(modulus: $0, remainder: hash % $0)] }.first
    case .list(let positions): return positions[values[0]] ?? defaultPosition
    case .range(let spans): return Self.position(of: values[0], in: spans) ?? defaultPosition
    }
  }

  private static func position(of value: PartitionValue, in spans: [Span]) -> Int? {
    var low = 0
    var high = spans.count
    while low < high {
      let middle = (low + high) / 2
      if let from = spans[middle].from, value < from {
        high = middle
      } else if let to = spans[middle].to, to <= value {
        low = middle + 1
      } else {
        return spans[middle].position
      }
    }
    return nil
  }
}

/// A value of a partition key. Text and UUIDs compare as bytes.
enum PartitionValue: Hashable, Comparable, Sendable {
  case integer(Int64)
  case bytes([UInt8])

  /// Returns nil if the text is not of the type, or the type is unknown.
  init?(_ text: [UInt8], of type: String) {
    switch type {
    case "int64":
      guard let integer = Int64(String(decoding: text, as: UTF8.self)) else { return nil }
      self = .integer(integer)
    case "uuid":
      guard let bytes = Hex.decode(text.filter { $0 != UInt8(ascii: "-") }) else { return nil }
      self = .bytes(bytes)
    case "text": self = .bytes(text)
    default: return nil
    }
  }

  static func < (a: PartitionValue, b: PartitionValue) -> Bool {
    switch (a, b) {
    case (.integer(let a), .integer(let b)): a < b
    case (.bytes(let a), .bytes(let b)): a.lexicographicallyPrecedes(b)
    case (.integer, .bytes): true
    case (.bytes, .integer): false
    }
  }
}
