// The fast path for a put whose leaf is already dirty and has enough free space. Such a put needs no frame and no page,
// so there is nothing to pin, reserve or release, and one pass suffices. Most puts between two checkpoints qualify.

import FSPrimitives

/// The position or insertion point of a key in a dirty leaf. Valid until the next call that loads or changes a page.
package struct LeafPosition {
  fileprivate let tree: UnsafeMutablePointer<Tree>
  fileprivate let leaf: Page
  fileprivate let index: Int
  fileprivate let isFound: Bool

  /// The existing value, or nil.
  package var value: UnsafeRawBufferPointer? { isFound ? UnsafeRawBufferPointer(leaf.stored(index)) : nil }
}

extension Store {
  /// Returns the position for a fast-path put of `key`, or nil if the put involves more than the leaf, the leaf is
  /// compact or the existing value is in overflow pages. `ahead` is the hint from `prefetchLeaves` and saves the descent.
  package func fastPathPosition(
    _ shard: ShardID, _ key: UnsafeRawBufferPointer, ahead: LeafHint
  ) throws(PageMissing) -> LeafPosition? {
    guard let state = try find(shard), state.pointee.touched == epoch, !isBatchOpen else { return nil }
    let tree = state.pointee.tree
    guard let place = hintedPosition(tree, key, ahead) else { return try walkedPosition(tree, key) }
    return place
  }

  /// Uses the hinted leaf if it is still the same page and the key is in it or between two of its keys. Leaf ranges do
  /// not overlap, so the key then belongs there regardless of intervening puts, splits and merges.
  @inline(__always) private func hintedPosition(
    _ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer, _ ahead: LeafHint
  ) -> LeafPosition? {
    guard let frame = ahead.frame, ahead.structureVersion == structureVersion, case let leaf = Page(frame),
      leaf.tag == Page.tag(kind: .tree, level: 0, id: ahead.page), leaf.birth == epoch
    else { return nil }
    let (index, isFound) = leaf.find(key)
    guard !leaf.isCompact, isFound ? !leaf.isOverflow(index) : index > 0 && index < leaf.count else { return nil }
    return LeafPosition(tree: tree, leaf: leaf, index: index, isFound: isFound)
  }

  private func walkedPosition(
    _ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer
  ) throws(PageMissing) -> LeafPosition? {
    guard tree.pointee.height > 0 else { return nil }
    if !isWalked(tree, key) { try walk(tree, key, pins: false) }
    let (leaf, walk) = (path[0].page, self.state.pointee.walk)
    assert(leaf.birth < epoch || (0..<Int(tree.pointee.height)).allSatisfy { path[$0].page.birth == epoch })
    guard leaf.birth == epoch, !leaf.isCompact, !walk.isFound || !leaf.isOverflow(walk.index) else { return nil }
    return LeafPosition(tree: tree, leaf: leaf, index: walk.index, isFound: walk.isFound)
  }

  /// Inserts a record for `key` at `place`, or reuses the existing one if its value also has `valueCount` bytes.
  /// Returns the value's buffer, which the caller must fill immediately. Returns nil, without changing anything, if the
  /// value does not fit.
  package func open(
    _ place: LeafPosition, _ key: UnsafeRawBufferPointer, valueCount: Int
  ) -> UnsafeMutableRawBufferPointer? {
    let (tree, leaf) = (place.tree, place.leaf)
    if place.isFound {
      let stored = leaf.stored(place.index)
      guard stored.count == valueCount else { return nil }
      invalidateWalk()
      changeCount &+= 1
      return stored
    }
    guard Store.isInline(keyCount: key.count, valueCount: valueCount),
      leaf.gapCount >= Page.entryCount(keyCount: key.count, storedCount: valueCount)
    else { return nil }
    invalidateWalk()
    changeCount &+= 1
    tree.pointee.rows += 1
    tree.pointee.bytes += UInt64(key.count + valueCount)
    let target = leaf.insert(at: place.index, key: key, storedCount: valueCount, isOverflow: false)
    return UnsafeMutableRawBufferPointer(start: target, count: valueCount)
  }
}
