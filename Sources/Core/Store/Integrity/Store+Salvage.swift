// Reading around damage. A tree with unreadable pages is treated as a sequence of readable and unreadable key ranges.

import FSEncoding
import FSPrimitives

/// The contents of a tree from a given key up to `end`.
package struct SalvagedRange: Equatable, Sendable {
  /// For each row, the key and then the value, each as a varint length and bytes. Nil if the range is on a damaged
  /// page.
  package var rows: [UInt8]?
  /// The exclusive end of the range, or nil at the end of the tree.
  package var end: [UInt8]?

  package init(rows: [UInt8]?, end: [UInt8]?) { (self.rows, self.end) = (rows, end) }
}

extension Store {
  /// A range ends with the row that brings it to this size.
  private static let salvagedBytesMax = 256 << 10

  /// Returns the range that begins at `start` and ends no later than `limit`. It covers at most the rest of one leaf,
  /// or the subtree of one of the `damaged` pages. Throws for any other page that is not in memory.
  package func salvage(
    _ shard: ShardID, from start: [UInt8], before limit: [UInt8]?, damaged: [PageID]
  ) throws(PageMissing) -> SalvagedRange {
    guard let tree = try find(shard)?.pointee.tree.pointee, tree.height > 0 else {
      return SalvagedRange(rows: [], end: limit)
    }
    var (pointer, level, end) = (tree.root, UInt8(tree.height - 1), limit)
    while true {
      if damaged.contains(pointer.page) { return SalvagedRange(rows: nil, end: end) }
      let page = try access(pointer, .tree, level: level)
      if level == 0 { return try salvage(page, from: start, before: end, damaged) }
      let slot = start.withUnsafeBytes { page.childIndex($0) }
      if slot + 1 < page.count, isBefore(page.key(slot + 1), end) { end = Array(page.key(slot + 1)) }
      (pointer, level) = (page.child(slot), level - 1)
    }
  }

  private func salvage(
    _ leaf: Page, from start: [UInt8], before end: [UInt8]?, _ damaged: [PageID]
  ) throws(PageMissing) -> SalvagedRange {
    var writer = ByteWriter()
    for index in start.withUnsafeBytes({ leaf.find($0).index })..<leaf.count {
      let key = key(of: leaf, index)
      guard isBefore(key, end) else { break }
      guard writer.count < Self.salvagedBytesMax else { return SalvagedRange(rows: writer.bytes, end: Array(key)) }
      do throws(PageMissing) {
        let value = try value(of: leaf, index)
        writer.writeSized(key)
        writer.writeSized(value)
      } catch {
        if writer.count > 0 { return SalvagedRange(rows: writer.bytes, end: Array(key)) }
        guard damaged.contains(error.page) else { throw error }
        return SalvagedRange(rows: nil, end: Array(key) + [0])
      }
    }
    return SalvagedRange(rows: writer.bytes, end: end)
  }

  private func isBefore(_ key: UnsafeRawBufferPointer, _ end: [UInt8]?) -> Bool {
    end.map { key.lexicographicallyPrecedes($0) } ?? true
  }
}
