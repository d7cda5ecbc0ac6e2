// Reading around damage: a tree of which pages cannot be had is a sequence of ranges that can be read and ranges that cannot.

import Primitives

/// What a tree has from some key on.
package struct SalvagedRange: Equatable, Sendable {
  /// Of each row: varint length and bytes of its key, then of its value. Nil: a damaged page has them.
  package var rows: [UInt8]?
  /// The range ends before this key; nil: with the tree.
  package var end: [UInt8]?

  package init(rows: [UInt8]?, end: [UInt8]?) { (self.rows, self.end) = (rows, end) }
}

extension Store {
  /// A range ends with the row that brings it to so many bytes.
  private static let salvagedBytesMax = 256 << 10

  /// The range that begins at `start`: at most the rest of a leaf, or all that is below one of the `damaged` pages, and nothing from
  /// `limit` on. Throws for any other page that is not in memory.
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
      let key = leaf.key(index)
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
