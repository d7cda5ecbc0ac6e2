// Inserts or deletes many keys that are in ascending order, anywhere in a tree.
//
// Both passes descend once for each leaf instead of once for each key: the keys below a leaf's upper bound all belong to it. Pass
// one also reserves pages by the size of the keys of a leaf, where separate puts would each reserve a split of every level.
//
// Ordinary splits would leave half-empty leaves behind a long series of inserts in the middle of a tree. Such a series therefore
// first splits off the records that follow it, and then fills one leaf after another:
//
//     [ a b │ y z ]   ─►   [ a b c d ][ y z ]   ─►   [ a b c d e f ][ g h i j k l ][ m ][ y z ]
//
// Leaves of small records keep a twentieth free (`SplitRule.leavingGap`).

import FSPrimitives

/// The position of a key in a buffer. Its value follows it.
package struct SortedEntry {
  package var start: Int
  package var keyCount: Int
  package var valueCount: Int

  package init(start: Int, keyCount: Int, valueCount: Int) {
    self.start = start
    self.keyCount = keyCount
    self.valueCount = valueCount
  }

  @inline(__always) fileprivate func key(in bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(rebasing: bytes[start..<start + keyCount])
  }

  @inline(__always) fileprivate func value(in bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(rebasing: bytes[start + keyCount..<start + keyCount + valueCount])
  }

  @inline(__always) fileprivate var isInline: Bool { Store.isInline(keyCount: keyCount, valueCount: valueCount) }

  /// The entry's size in its leaf, in bytes.
  @inline(__always) fileprivate var entryCount: Int {
    Page.entryCount(keyCount: keyCount, storedCount: isInline ? valueCount : OverflowList.byteCount(valueCount))
  }

  /// Traps unless the entry is within the buffer and the store's limits, and follows `previous`.
  @inline(__always) fileprivate func check(in bytes: UnsafeRawBufferPointer, after previous: SortedEntry?) {
    precondition(start >= 0 && start + keyCount + valueCount <= bytes.count, "an entry lies within its buffer")
    precondition(keyCount <= StoreLimits.keyCountMax, "a key is within its limit")
    precondition(valueCount <= StoreLimits.valueCountMax, "a value is within its limit")
    guard let previous else { return }
    precondition(compareBytes(previous.key(in: bytes), key(in: bytes)) < 0, "sorted keys ascend")
  }
}

// MARK: Pass one

extension Store {
  /// After a leaf's first split, its halves split again only once they have received this many bytes for each split. The true
  /// bound is an eighth of a page.
  static var bytesPerSplit: Int { Page.byteCount / 16 }

  /// Prepares `insertSorted`. See `prepareWrite` for `forDelete`.
  package func prepareInsertSorted(
    _ shard: ShardID, _ entries: [SortedEntry], in bytes: UnsafeRawBufferPointer, forDelete: Bool
  ) throws(PrepareFailure) {
    let tree = try openTree(shard)
    let keepsFree = limits.headroomPages(forDelete: forDelete)
    let pathPages = Int(tree.pointee.height) + 2
    // Other changes of the batch may divide the first or the last leaf. The last one may also split twice for a few entries, if they
    // continue a series.
    try reserve(2 * pathPages, keepsFree: keepsFree)
    var next = 0
    while next < entries.count {
      let end = try pinLeaf(tree, for: entries, from: next, in: bytes, forDelete: false)
      var size = 0
      var overflowPages = 0
      for index in next..<end {
        let entry = entries[index]
        size += entry.entryCount
        if !entry.isInline { overflowPages += OverflowList.pageCount(entry.valueCount) }
      }
      // The first split may reach the root. The others add fewer inner pages than leaves.
      let compactSplits = splitsOfCompactLeaf(tree, entries[next].key(in: bytes), entries[end - 1].key(in: bytes))
      let furtherSplits = min(end - next - 1, size / Self.bytesPerSplit + compactSplits)
      try reserve(pathPages + 2 * furtherSplits + overflowPages, keepsFree: keepsFree)
      next = end
    }
  }

  /// Returns the further splits that the leaf of `path` may need for keys from `first` to `last` because it is compact: one after
  /// the end of a series has been split off, or more if a shorter prefix makes its records grow.
  private func splitsOfCompactLeaf(
    _ tree: UnsafeMutablePointer<Tree>, _ first: UnsafeRawBufferPointer, _ last: UnsafeRawBufferPointer
  ) -> Int {
    guard tree.pointee.height > 0, case let leaf = path[0].page, leaf.isCompact else { return 0 }
    return first.starts(with: leaf.prefixBytes) && last.starts(with: leaf.prefixBytes) ? 1 : CompactLeaves.expansionMax
  }

  /// Prepares `deleteSorted`.
  package func prepareDeleteSorted(_ shard: ShardID, _ entries: [SortedEntry], in bytes: UnsafeRawBufferPointer)
    throws(PrepareFailure)
  {
    let tree = try openTree(shard)
    var next = 0
    while next < entries.count {
      next = try pinLeaf(tree, for: entries, from: next, in: bytes, forDelete: true)
      try reserve(0, keepsFree: limits.deleteHeadroomPages)
    }
  }

  /// Pins the path of the entry at `start`, and returns the index of the first entry that belongs to another leaf.
  private func pinLeaf(
    _ tree: UnsafeMutablePointer<Tree>, for entries: [SortedEntry], from start: Int, in bytes: UnsafeRawBufferPointer,
    forDelete: Bool
  ) throws(PrepareFailure) -> Int {
    entries[start].check(in: bytes, after: start > 0 ? entries[start - 1] : nil)
    let first = entries[start].key(in: bytes)
    guard tree.pointee.height > 0 else { return end(of: entries, from: start, in: bytes, below: nil) }
    try missing { () throws(PageMissing) in try pinPath(tree, first, forDelete: forDelete) }
    return end(of: entries, from: start, in: bytes, below: upperBoundOfLeaf(tree))
  }

  private func end(
    of entries: [SortedEntry], from start: Int, in bytes: UnsafeRawBufferPointer, below bound: UnsafeRawBufferPointer?
  ) -> Int {
    for index in start + 1..<entries.count {
      entries[index].check(in: bytes, after: entries[index - 1])
      guard Self.isKey(entries[index].key(in: bytes), below: bound) else { return index }
    }
    return entries.count
  }

  @inline(__always) private static func isKey(_ key: UnsafeRawBufferPointer, below bound: UnsafeRawBufferPointer?)
    -> Bool
  {
    guard let bound else { return true }
    return compareBytes(key, bound) < 0
  }

  /// Returns the separator after the leaf of `path`, or nil for the last leaf. It is valid until an inner page changes.
  private func upperBoundOfLeaf(_ tree: UnsafeMutablePointer<Tree>) -> UnsafeRawBufferPointer? {
    for level in 1..<Int(tree.pointee.height) where path[level].slot + 1 < path[level].page.count {
      return path[level].page.key(path[level].slot + 1)
    }
    return nil
  }
}

// MARK: Pass two

extension Store {
  /// Inserts entries whose keys do not exist. Requires `prepareInsertSorted`. The bytes must not point into the store.
  package func insertSorted(_ shard: ShardID, _ entries: [SortedEntry], in bytes: UnsafeRawBufferPointer) {
    let tree = beginChange(of: shard)
    var next = 0
    while next < entries.count {
      if tree.pointee.height == 0 { createRoot(tree) }
      let leaf = descend(tree, entries[next].key(in: bytes))
      let bound = upperBoundOfLeaf(tree)
      var isSplit = false
      repeat {
        isSplit = insert(entries, at: next, in: bytes, into: leaf, of: tree)
        next += 1
      } while !isSplit && next < entries.count && Self.isKey(entries[next].key(in: bytes), below: bound)
    }
  }

  /// Inserts one entry into the leaf of `path`. Returns true if the leaf was split.
  @inline(__always) private func insert(
    _ entries: [SortedEntry], at next: Int, in bytes: UnsafeRawBufferPointer, into leaf: Page,
    of tree: UnsafeMutablePointer<Tree>
  ) -> Bool {
    let entry = entries[next]
    let key = entry.key(in: bytes)
    let (index, isFound) = hints.find(key, in: leaf)
    precondition(!isFound, "a key that is inserted does not exist")
    tree.pointee.rows += 1
    tree.pointee.bytes += UInt64(entry.keyCount + entry.valueCount)
    var split = index == leaf.count ? SplitRule.leavingGap : .automatic
    if leaf.gapCount + leaf.garbage < entry.entryCount, index < leaf.count {
      let following = self.key(of: leaf, index)
      split = isLongSeries(entries, from: next, in: bytes, below: following) ? .afterNewRecord : .balanced
    }
    let stored = entry.isInline ? entry.value(in: bytes) : writeOverflow(entry.value(in: bytes))
    return place(tree, level: 0, index, key, stored, isOverflow: !entry.isInline, split: split)
  }

  /// Returns whether the entries below `bound` fill half a leaf, or end their batch and continue the series of an earlier one.
  private func isLongSeries(
    _ entries: [SortedEntry], from start: Int, in bytes: UnsafeRawBufferPointer, below bound: UnsafeRawBufferPointer
  ) -> Bool {
    var size = 0
    for index in start..<entries.count {
      guard Self.isKey(entries[index].key(in: bytes), below: bound) else { return false }
      size += entries[index].entryCount
      if size >= Page.contentCount / 2 { return true }
    }
    return insertSeries.noteSplit(before: bound)
  }

  /// Deletes keys that exist. Requires `prepareDeleteSorted`.
  package func deleteSorted(_ shard: ShardID, _ entries: [SortedEntry], in bytes: UnsafeRawBufferPointer) {
    let tree = beginChange(of: shard)
    var next = 0
    while next < entries.count {
      let first = entries[next].key(in: bytes)
      let leaf = descend(tree, first)
      let bound = upperBoundOfLeaf(tree)
      let start = next
      repeat { next += 1 } while next < entries.count && Self.isKey(entries[next].key(in: bytes), below: bound)
      // From the last to the first, so that few slots move.
      for position in (start..<next).reversed() {
        let (index, isFound) = hints.find(entries[position].key(in: bytes), in: leaf)
        precondition(isFound, "a key that is deleted exists")
        removeRecord(tree, leaf, index)
      }
      rebalance(tree, first)
    }
  }
}
