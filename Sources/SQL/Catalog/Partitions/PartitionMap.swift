import FSSQLSyntax
import FSSQLTypes

/// The direct partitions of one table, arranged so that those for a key or for an interval of keys are found in O(log n).
///
/// A *position* is an index into `partitions`. The values of a key must have the representations of the key's types.
///
/// Invariant: no two bounds overlap. The map is immutable, and the versions of a catalog share it until a bound changes.
package final class PartitionMap: Sendable {
  package struct Partition: Sendable {
    package let oid: OID
    package let bound: PartitionBound<Datum>
    /// False if it is partitioned itself.
    package let isLeaf: Bool
  }

  /// One end of an interval of values. The value is not null.
  package typealias Endpoint = (value: Datum, isInclusive: Bool)
  /// A place between keys: the limits of its columns, followed by `.minimum` for just before them or `.maximum` for just after.
  private typealias Cut = [PartitionLimit<Datum>]

  private struct Residue: Hashable {
    let modulus: Int
    let remainder: Int
  }

  package let key: PartitionKey
  /// In the order of their bounds, which is the order of scans. The default partition is the last.
  package let partitions: [Partition]
  package let defaultPosition: Int?
  private let types: [SQLType]
  /// This node's collator for each column of the key.
  private let collators: [Collator?]
  /// For a range: the ends of the partition at each position.
  private let ranges: [(from: Cut, to: Cut)]
  /// For a list: all values in ascending order, in which null is the last.
  private let listed: [(value: Datum, position: Int)]
  /// For a hash: the distinct moduli in ascending order. Each divides the next.
  package let moduli: [Int]
  /// Never iterated.
  private let residues: [Residue: Int]
  /// Whether there is one modulus and a partition for each remainder, which is then its position.
  private let isUniform: Bool
  private let hasCollators: Bool

  /// Throws XX001 if a bound does not fit the key.
  init(key: PartitionKey, tables: [TableDescriptor]) throws {
    let collators: [Collator?] = try key.columns.map { try $0.collator?.open() }
    self.collators = collators
    var entries: [(partition: Partition, compared: PartitionBound<Datum>, order: Cut)] = []
    for table in tables {
      guard let link = table.partitionOf else { continue }
      let bound = try key.decode(link.bound)
      let compared = bound.map(collators.comparable)
      entries.append(
        (Partition(oid: table.oid, bound: bound, isLeaf: !table.isPartitioned), compared, Self.order(of: compared)))
    }
    entries.sort { Self.compare($0.order, $1.order) < 0 }
    var ranges: [(from: Cut, to: Cut)] = []
    var listed: [(value: Datum, position: Int)] = []
    var moduli: [Int] = []
    var residues: [Residue: Int] = [:]
    for (position, entry) in entries.enumerated() {
      switch entry.compared {
      case .default: break
      case .range(let from, let to): ranges.append((from, to))
      case .list(let values): for value in values { listed.append((value ?? .null, position)) }
      case .hash(let modulus, let remainder):
        if moduli.last != modulus { moduli.append(modulus) }
        residues[Residue(modulus: modulus, remainder: remainder)] = position
      }
    }
    self.key = key
    partitions = entries.map { $0.partition }
    defaultPosition = entries.lastIndex { $0.compared == .default }
    types = key.types
    self.ranges = ranges
    self.listed = listed.sorted { $0.value < $1.value }
    self.moduli = moduli
    self.residues = residues
    isUniform = moduli.count == 1 && moduli[0] == entries.count && residues.count == entries.count
    hasCollators = collators.contains { $0 != nil }
  }

  /// Throws 55000 if this node could put a row into another partition than the node that created the table.
  package func checkCollators() throws {
    for (column, collator) in zip(key.columns, collators) {
      try column.collator?.checkVersion(
        of: collator, for: "the partition key", remedy: "copy the rows of the partitions into a new table")
    }
  }

  /// Returns the position of the partition that holds a key, or nil if there is none. Values can be null.
  package func position(of values: [Datum]) -> Int? {
    switch key.strategy {
    case .list: return position(listing: collators.comparable(values[0], 0)) ?? defaultPosition
    case .range:
      guard !values.contains(where: { $0.isNull }) else { return defaultPosition }
      let cut = self.cut(before: values)
      let position = firstRange(endingAfter: cut)
      return position < ranges.count && Self.compare(ranges[position].from, cut) <= 0 ? position : defaultPosition
    case .hash:
      let hash = self.hash(of: values)
      if isUniform { return Int(hash % UInt64(partitions.count)) }
      for modulus in moduli {
        if let found = residues[Residue(modulus: modulus, remainder: Int(hash % UInt64(modulus)))] { return found }
      }
      return nil
    }
  }

  /// Returns the number whose remainder selects the hash partition of a key.
  package func hash(of values: [Datum]) -> UInt64 {
    guard hasCollators else { return PortableHash.partitioning.hash(key: values, of: types) }
    return PortableHash.partitioning.hash(key: values.indices.map { collators.comparable(values[$0], $0) }, of: types)
  }

  /// Returns, in ascending order, the positions of the partitions that can hold a key which starts with `prefix`, and whose next
  /// value lies between the endpoints. A null in the prefix matches null. The prefix can be empty, or the whole key.
  package func positions(prefix: [Datum], from lower: Endpoint? = nil, to upper: Endpoint? = nil) -> [Int] {
    guard prefix.count < types.count else { return position(of: prefix).map { [$0] } ?? [] }
    let isLimited = lower != nil || upper != nil
    guard key.strategy != .hash, isLimited || !prefix.isEmpty else { return Array(partitions.indices) }
    let fallback: [Int] = defaultPosition.map { [$0] } ?? []
    guard !prefix.contains(where: { $0.isNull }) else { return fallback }
    var start = cut(before: lower.map { prefix + [$0.value] } ?? prefix)
    if lower?.isInclusive == false { start.append(.maximum) }
    var end = cut(before: upper.map { prefix + [$0.value] } ?? prefix)
    if upper?.isInclusive != false { end.append(.maximum) }
    guard Self.compare(start, end) < 0 else { return [] }
    if key.strategy == .list {
      return Set(listed[firstValue(after: start)..<firstValue(after: end)].map { $0.position }).sorted() + fallback
    }

    // The default partition is needed if a later column can be null, or if the ranges leave a gap.
    var needsDefault = prefix.count + (isLimited ? 1 : 0) < types.count
    var found: [Int] = []
    for position in firstRange(endingAfter: start)..<ranges.count {
      guard Self.compare(ranges[position].from, end) < 0 else { break }
      if Self.compare(start, ranges[position].from) < 0 { needsDefault = true }
      found.append(position)
      start = ranges[position].to
    }
    return needsDefault || Self.compare(start, end) < 0 ? found + fallback : found
  }

  /// Whether a bound is a range without any key.
  package func isEmpty(_ bound: PartitionBound<Datum>) -> Bool {
    guard case .range(let from, let to) = bound.map(collators.comparable) else { return false }
    return Self.compare(from, to) >= 0
  }

  /// Returns the position of a partition that conflicts with a new bound. A new modulus must divide, or be a multiple of, all others.
  package func position(overlapping bound: PartitionBound<Datum>) -> Int? {
    switch bound.map(collators.comparable) {
    case .default: return defaultPosition
    case .list(let values): return values.compactMap { position(listing: $0 ?? .null) }.first
    case .range(let from, let to):
      let position = firstRange(endingAfter: from)
      return position < ranges.count && Self.compare(ranges[position].from, to) < 0 ? position : nil
    case .hash(let modulus, let remainder):
      return partitions.firstIndex { partition in
        guard case .hash(let otherModulus, let otherRemainder) = partition.bound else { return false }
        return (remainder - otherRemainder).isMultiple(of: min(modulus, otherModulus))
      }
    }
  }

  // MARK: - Searching

  private func cut(before values: [Datum]) -> Cut {
    values.indices.map { .finite(value: collators.comparable(values[$0], $0)) }
  }

  private func position(listing value: Datum) -> Int? {
    let index = Self.first(below: listed.count) { listed[$0].value.compare(value) >= 0 }
    return index < listed.count && listed[index].value == value ? listed[index].position : nil
  }

  private func firstValue(after cut: Cut) -> Int {
    Self.first(below: listed.count) {
      listed[$0].value.isNull || Self.compare([.finite(value: listed[$0].value)], cut) >= 0
    }
  }

  private func firstRange(endingAfter cut: Cut) -> Int {
    Self.first(below: ranges.count) { Self.compare(ranges[$0].to, cut) > 0 }
  }

  /// A binary search for the first index with a property that all later ones have too. Returns `count` if there is none.
  private static func first(below count: Int, where holds: (Int) -> Bool) -> Int {
    var low = 0
    var high = count
    while low < high {
      let middle = (low + high) / 2
      if holds(middle) { high = middle } else { low = middle + 1 }
    }
    return low
  }

  /// A missing limit counts as `.minimum`. Nothing after an infinite limit matters.
  private static func compare(_ a: Cut, _ b: Cut) -> Int {
    for column in 0..<max(a.count, b.count) {
      let left: PartitionLimit<Datum> = column < a.count ? a[column] : .minimum
      let right: PartitionLimit<Datum> = column < b.count ? b[column] : .minimum
      switch (left, right) {
      case (.finite(let x), .finite(let y)):
        let order = x.compare(y)
        if order != 0 { return order }
      case (.minimum, .minimum), (.maximum, .maximum): return 0
      case (.minimum, _), (_, .maximum): return -1
      default: return 1
      }
    }
    return 0
  }

  private static func order(of bound: PartitionBound<Datum>) -> Cut {
    switch bound {
    case .default: return [.maximum]
    case .range(let from, _): return from
    case .list(let values): return [.finite(value: values.compactMap { $0 }.min() ?? .null)]
    case .hash(let modulus, let remainder):
      return [.finite(value: .integer(modulus)), .finite(value: .integer(remainder))]
    }
  }
}

extension [Collator?] {
  /// Returns a value whose plain order and equality are those of the column's collation. A string that is too long to have a
  /// collation key precedes all others.
  fileprivate func comparable(_ value: Datum, _ column: Int) -> Datum { (try? self[column]?.key(of: value)) ?? value }
}
