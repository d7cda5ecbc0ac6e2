// Reading one key.

import FSPrimitives

/// The result of a read that accepts values up to a given length.
package enum BoundedValue {
  /// The value, valid until the next call to the store.
  case value(UnsafeRawBufferPointer)
  case tooLong(bytes: Int)
}

extension Store {
  /// Returns the value of `key`, or nil. The bytes are valid until the next call that may change or load pages, or that
  /// reads another overflow value, and within the limit of `Cursor.key`.
  package func get(
    _ shard: ShardID, _ key: UnsafeRawBufferPointer
  ) throws(PageMissing) -> UnsafeRawBufferPointer? {
    guard let state = try find(shard) else { preconditionFailure("rows are read from shards that exist") }
    return try get(state.pointee.tree, key)
  }

  /// Like `get`, but a value of more than `bytesMax` bytes is neither loaded nor copied: only its length is returned.
  ///
  /// Throws `PageMissing` if a page has to be loaded first.
  package func get(
    _ shard: ShardID, _ key: UnsafeRawBufferPointer, bytesMax: Int
  ) throws(PageMissing) -> BoundedValue? {
    guard let state = try find(shard) else { preconditionFailure("rows are read from shards that exist") }
    guard state.pointee.tree.pointee.height > 0 else { return nil }
    let leaf = try findLeaf(state.pointee.tree, key)
    let (index, found) = leaf.find(key)
    guard found else { return nil }
    let length = leaf.hasValueInPlace(index) ? leaf.stored(index).count : leaf.valueCount(index)
    return length > bytesMax ? .tooLong(bytes: length) : .value(try value(of: leaf, index))
  }

  @inline(__always) func get(
    _ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer
  ) throws(PageMissing) -> UnsafeRawBufferPointer? {
    guard tree.pointee.height > 0 else { return nil }
    let leaf = try findLeaf(tree, key)
    let (index, found) = leaf.find(key)
    return found ? try value(of: leaf, index) : nil
  }

  @inline(__always) private func findLeaf(
    _ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer
  ) throws(PageMissing) -> Page {
    var level = UInt8(tree.pointee.height - 1)
    var page = try access(tree.pointee.root, .tree, level: level)
    while level > 0 {
      level -= 1
      let child = page.child(page.childIndex(key))
      if level == 0 { prefetchSlots(of: child.page) }
      page = try access(child, .tree, level: level)
    }
    return page
  }

  /// Prefetches the first cache lines of the page that will be searched next.
  @inline(__always) func prefetchSlots(of page: PageID) {
    let index = Int(page.rawValue)
    if index < tableCount, let frame = table[index].frame { Page(frame).prefetchSlots() }
  }

  /// Returns a key that divides the rows before `end` roughly in half, estimated from a single root-to-leaf path.
  /// Returns nil if there are fewer than two rows.
  package func middleKey(_ shard: ShardID, before end: UnsafeRawBufferPointer) throws(PageMissing) -> [UInt8]? {
    guard let tree = try find(shard)?.pointee.tree.pointee, tree.height > 0 else { return nil }
    var page = try access(tree.root, .tree, level: UInt8(tree.height - 1))
    var share = 0.5
    while page.level > 0 {
      let place = share * Double(page.childIndex(end) + 1)
      share = place - place.rounded(.down)
      page = try access(page.child(Int(place)), .tree, level: page.level - 1)
    }
    let count = page.find(end).index
    return count > 0 && tree.rows > 1 ? page.copyOfKey(Int(share * Double(count))) : nil
  }

  /// Estimates the bytes of the keys and values in `from..<to`, where `from` is less than `to`. It reads the paths to
  /// both ends and one path between them. The result is exact for a range of up to three leaves with one parent, and
  /// otherwise assumes that the pages in the range are like those on the middle path.
  package func estimatedBytes(
    _ shard: ShardID, from: UnsafeRawBufferPointer, to: UnsafeRawBufferPointer
  ) throws(PageMissing) -> UInt64 {
    guard let tree = try find(shard)?.pointee.tree.pointee, tree.height > 0 else { return 0 }
    var low = try access(tree.root, .tree, level: UInt8(tree.height - 1))
    // The pages of the current level that lie between the two paths, and one of them.
    var (high, between, middle) = (low, 0, Page?.none)
    while low.level > 0 {
      let (first, last, level) = (low.childIndex(from), high.childIndex(to), low.level - 1)
      let isShared = low.base == high.base
      let (after, before) = (first + 1..<max(first + 1, isShared ? last : low.count), 0..<(isShared ? 0 : last))
      between = between * (middle?.count ?? 0) + after.count + before.count
      if between > 0 {
        let (page, slots) = middle.map { ($0, 0..<$0.count) } ?? (after.isEmpty ? (high, before) : (low, after))
        middle = try access(page.child(slots.lowerBound + slots.count / 2), .tree, level: level)
      }
      (low, high) = (
        try access(low.child(first), .tree, level: level), try access(high.child(last), .tree, level: level)
      )
    }
    let (start, end) = (low.find(from).index, high.find(to).index)
    if low.base == high.base { return UInt64(low.bytes(start..<end)) }
    let inner = between * (middle.map { $0.bytes(0..<$0.count) } ?? 0)
    return min(tree.bytes, UInt64(low.bytes(start..<low.count) + inner + high.bytes(0..<end)))
  }
}

extension Page {
  /// Returns the bytes of the keys and values of some records of a leaf, including those in overflow pages.
  fileprivate func bytes(_ records: Range<Int>) -> Int {
    records.reduce(0) { sum, index in sum + keyCount(at: index) + valueCount(index) }
  }
}
