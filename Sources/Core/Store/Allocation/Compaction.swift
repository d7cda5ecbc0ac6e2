// The page file can only shrink at its end, so one live page near the end keeps all free pages before it allocated.
// Compaction moves such pages. It uses ordinary copy-on-write: a copied page takes the lowest free page number, and the
// original becomes free after two checkpoints. Rows, state hashes and crash recovery are unaffected.

import FSPrimitives

/// The progress of moving one tree's pages towards the start of the file.
package struct TreeCompaction: Sendable {
  /// The shard whose tree is compacted, or nil for the directory and the bitmaps.
  package let shard: ShardID?
  /// Pages with this number or higher are moved.
  package let end: UInt32
  /// If false, only the leaves that must move are read, which misses the overflow pages of all other leaves.
  package let readsEveryLeaf: Bool
  /// The number of tree paths and overflow pages moved so far.
  package fileprivate(set) var moves = 0
  /// A key in the next leaf to visit, or nil when the tree is finished.
  fileprivate var key: [UInt8]? = []

  package init(shard: ShardID?, end: UInt32, readsEveryLeaf: Bool) {
    (self.shard, self.end, self.readsEveryLeaf) = (shard, end, readsEveryLeaf)
  }

  package var isFinished: Bool { key == nil }
}

/// The use of the page file up to the last page that either superblock or the current trees need, in pages.
package struct PageFileUsage: Equatable, Sendable {
  /// Pages of the current trees.
  package let live: Int
  /// Pages that become free within the next two checkpoints.
  package let garbage: Int
  /// Pages that only a snapshot being sent still needs.
  package let held: Int
  package let free: Int
}

extension Store {
  /// Whether the bitmaps are loaded.
  package var knowsUsage: Bool { space.pointee.awaited.isEmpty }

  /// Valid once the bitmaps are loaded.
  package var usage: PageFileUsage {
    let (live, pendingFree, held) = (space.pointee.liveCount, space.pointee.pendingFreeCount, space.pointee.heldCount)
    let end = max(resize.durablePages.newest, resize.durablePages.older, space.pointee.pageCount)
    return PageFileUsage(live: live, garbage: pendingFree - held, held: held, free: Int(end) - live - pendingFree)
  }

  /// Whether a tree is pinned, for a snapshot that is being sent. A moved page would then occupy its old place too.
  package var hasPinnedTrees: Bool { space.pointee.hasPinnedTrees }

  /// Whether more than half of the allowed dirty pages are in use. The rest is left to clients' writes.
  package var hasManyDirtyPages: Bool { dirtyCount + frozenCount > dirtyPagesMax / 2 }

  /// Returns whether the current trees use a page with the number `start` or higher.
  package func hasLivePage(from start: UInt32) -> Bool { space.pointee.hasLivePage(from: start) }

  /// Visits one leaf, or moves one overflow page, in a write batch of its own. The tree may change between calls.
  /// - Throws: `.missing` if a page must be loaded, or a lack of memory or disk space. Nothing has changed then.
  package func compactNextLeaf(_ compaction: inout TreeCompaction) throws(PrepareFailure) {
    precondition(!isBatchOpen, "compaction runs between write batches")
    guard let key = compaction.key else { return }
    isBatchOpen = true
    defer { endWrite() }
    try missing { () throws(PageMissing) in try requireSpace() }
    let (shard, end) = (compaction.shard, compaction.end)
    if shard == nil {
      for (index, bitmap) in space.pointee.bitmaps.enumerated() where bitmap.page.rawValue >= end {
        space.pointee.rewriteBitmap(index)
      }
    }
    guard try stillExists(shard), space.pointee.hasFreePage(below: end) else { return compaction.key = nil }
    let tree = try preparedTree(shard)
    guard tree.pointee.height > 0 else { return compaction.key = nil }
    let readsEveryLeaf = compaction.readsEveryLeaf
    let plan = try missing { () throws(PageMissing) in
      // A dirty page is changed in place, so it can only move after the next checkpoint.
      try planMove(in: tree.pointee, at: key, readsEveryLeaf: readsEveryLeaf) {
        $0.page.rawValue >= end && $0.birth != epoch
      }
    }
    try move(plan, in: tree, of: shard, at: key)
    if plan.lowestLevel != nil { compaction.moves += 1 }
    // The same leaf may have more overflow pages to move.
    if plan.overflow == nil { compaction.key = plan.nextKey }
  }

  /// Copies the pages that the plan names.
  func move(
    _ plan: MovePlan, in tree: UnsafeMutablePointer<Tree>, of shard: ShardID?, at key: [UInt8]
  ) throws(PrepareFailure) {
    guard let level = plan.lowestLevel else { return }
    try reserve(plan.overflow == nil ? 0 : 1, keepsFree: limits.putHeadroomPages)
    let dirty = makeAncestorsDirty(tree, shard, key, downTo: level)
    if let (page, record, part) = plan.overflow { moveOverflowPage(page, part: part, ofRecord: record, in: dirty) }
  }

  struct MovePlan {
    /// The lowest level of the path that must be copied, or nil if no page on it has to move.
    var lowestLevel: UInt8?
    var overflow: (page: Page, record: Int, part: Int)?
    /// The separator key of the next leaf.
    var nextKey: [UInt8]?
  }

  /// Pins the path to `key` and finds the pages on it that must move.
  func planMove(
    in tree: Tree, at key: [UInt8], readsEveryLeaf: Bool, mustMove: (PagePointer) -> Bool
  ) throws(PageMissing) -> MovePlan {
    var plan = MovePlan()
    var pointer = tree.root
    for level in (1..<UInt8(tree.height)).reversed() {
      let page = try access(pointer, .tree, level: level)
      pin(page)
      if mustMove(pointer) { plan.lowestLevel = level }
      let slot = key.withUnsafeBytes { page.childIndex($0) }
      if slot + 1 < page.count { plan.nextKey = Array(page.key(slot + 1)) }
      pointer = page.child(slot)
    }
    // A dirty leaf is read as well: it may have moved in the previous call, with only its first overflow page.
    guard mustMove(pointer) || pointer.birth == epoch || readsEveryLeaf else { return plan }
    let leaf = try access(pointer, .tree, level: 0)
    pin(leaf)
    if mustMove(pointer) { plan.lowestLevel = 0 }
    for record in 0..<leaf.count where leaf.isOverflow(record) {
      let list = OverflowList(checked: UnsafeRawBufferPointer(leaf.stored(record)))
      guard let part = (0..<list.pageCount).first(where: { mustMove(list.pointer($0)) }) else { continue }
      let page = try access(list.pointer(part), .overflow, level: 0)
      pin(page)
      (plan.lowestLevel, plan.overflow) = (0, (page, record, part))
      break
    }
    return plan
  }
}
