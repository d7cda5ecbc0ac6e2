import FSStore

/// Converts the sizes of rows to the disk space that they take (Docs/Decisions/0364).
package enum RowSpace {
  /// A leaf is between half full and full.
  private static let leafFillPercent = 80

  /// Returns the bytes of the pages that hold a row, with its share of their free space. The key is a state key.
  package static func bytes(keyCount: Int, rowCount: Int) -> Int {
    let space = Store.space(keyCount: keyCount, valueCount: StoredValue.headerBytes + rowCount)
    return space.leafBytes * 100 / leafFillPercent + space.overflowPages * Store.pageBytes
  }

  /// Like `bytes`, for an entry of an index, whose leaf can be compact. `neighbour` is the key of an entry that is near it.
  ///
  /// Entries that one transaction has written share more, but a concurrent build has many transactions.
  package static func bytes(entryKey key: [UInt8], neighbour: [UInt8], rowCount: Int) -> Int {
    let shared = zip(key, neighbour).prefix { $0.0 == $0.1 }.count
    let compact = Store.compactSpace(
      keyCount: key.count, prefixCount: max(shared, StateKey.rowPrefixBytes),
      valueCount: StoredValue.headerBytes + rowCount)
    return compact.map { $0 * 100 / leafFillPercent } ?? bytes(keyCount: key.count, rowCount: rowCount)
  }

  /// Returns the share of a range's leaves that its rows use, or more. Returns nil if the range has no leaf, or has overflow pages.
  package static func fill(of size: RangeSize) -> Double? {
    guard size.leaves > 0, size.overflowPages == 0 else { return nil }
    let overhead = Store.space(keyCount: 0, valueCount: 0).leafBytes
    return Double(size.bytes + size.rows * overhead) / Double(size.leaves * Store.pageBytes)
  }
}
