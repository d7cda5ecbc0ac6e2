// Rewrites every live page that was born before an epoch. The driver encrypts whatever a checkpoint writes with the
// current key, so ordinary copy-on-write is all that re-encryption needs. Rows and state hashes are unaffected.
//
//     bitmaps ─► directory ─► each shard's tree, leaf by leaf ─► again, until `OldPages` is empty
//
// Only a key is saved between steps. A split, a snapshot or a retained version can move an old page behind that key, so
// one walk may not be enough. Discarded trees are not walked, because `reclaim` frees them.

import FSPrimitives

/// The position of a walk over the trees in search of old pages.
package struct OldPageWalk: Sendable {
  fileprivate enum Place: Equatable {
    case start
    /// The leaf that has `key`, in a shard's tree or, for nil, in the directory.
    case leaf(ShardID?, key: [UInt8])
    case shard(after: ShardID?)
    case end
  }

  fileprivate var place = Place.start
  /// The value of `OldPages.changes` when the walk began.
  fileprivate var changesAtStart: UInt64 = 0

  package init() {}

  /// The shard that the next step reads, or nil for the store's own pages.
  package var shard: ShardID? {
    if case .leaf(let shard, _) = place { shard } else { nil }
  }
}

extension Store {
  /// Starts to track the live pages born before `cutoff`, which must not be after the current epoch. Replaces any
  /// earlier tracking. Throws until the bitmaps are loaded.
  package func trackOldPages(before cutoff: Epoch) throws(PageMissing) {
    precondition(cutoff <= epoch, "dirty pages are not old")
    try requireSpace()
    var words = Array(UnsafeBufferPointer(start: space.pointee.live, count: (Int(space.pointee.pageCount) + 63) / 64))
    for page in [0, 1] + dirtyList where Int(page / 64) < words.count {
      words[Int(page / 64)] &= ~(1 << UInt64(page % 64))
    }
    space.pointee.old = OldPages(words, cutoff: cutoff)
  }

  /// The number of live pages that are old or have not been examined yet.
  package var oldPageCount: Int { space.pointee.old.count }

  /// Visits one leaf, or rewrites one overflow page, in a write batch of its own. The trees may change between calls.
  /// - Returns: False if nothing can be done until `reclaim` has freed the discarded trees.
  /// - Throws: `.missing` if a page must be loaded, or a lack of memory or disk space. The step can be repeated.
  package func rewriteOldPages(_ walk: inout OldPageWalk) throws(PrepareFailure) -> Bool {
    precondition(!isBatchOpen, "old pages are rewritten between write batches")
    isBatchOpen = true
    defer { endWrite() }
    switch walk.place {
    case .start:
      rewriteOldBitmaps()
      (walk.place, walk.changesAtStart) = (.leaf(nil, key: []), space.pointee.old.changes)
    case .leaf(let shard, let key):
      walk.place = try rewriteOldPages(of: shard, at: key).map { .leaf(shard, key: $0) } ?? .shard(after: shard)
    case .shard(let last):
      let next = try missing { () throws(PageMissing) in try shard(after: last) }
      walk.place = next.map { .leaf($0, key: []) } ?? .end
    case .end:
      guard !mayHaveDiscarded else { return false }
      guard walk.changesAtStart == space.pointee.old.changes else {
        walk.place = .start
        return true
      }
      freeLeakedPages()
      walk.changesAtStart = space.pointee.old.changes
    }
    return true
  }

  /// The next freeze moves a bitmap that is marked as changed.
  private func rewriteOldBitmaps() {
    for (index, bitmap) in space.pointee.bitmaps.enumerated() where !bitmap.isNone {
      if isOld(bitmap) { space.pointee.rewriteBitmap(index) }
      space.pointee.old.remove(bitmap.page.rawValue)
    }
  }

  /// Frees old pages after a whole walk has met none of them, although none has moved. No tree leads to such a page: it
  /// was below an unreadable page of a discarded tree (`abandonDiscarded`).
  private func freeLeakedPages() {
    for page in space.pointee.old.first(Self.leakedPagesPerStep) {
      free(PagePointer(page: PageID(page), checksum: 0, birth: Epoch(0)))
    }
  }

  private static let leakedPagesPerStep = 4096

  /// Returns whether the page is old. If it is not, it leaves the set of pages to examine.
  private func isOld(_ pointer: PagePointer) -> Bool {
    guard pointer.birth >= space.pointee.old.cutoff else { return true }
    space.pointee.old.remove(pointer.page.rawValue)
    return false
  }

  /// Rewrites the old pages on the path to `key`. Returns the key of the next step, or nil at the end of the tree.
  private func rewriteOldPages(of shard: ShardID?, at key: [UInt8]) throws(PrepareFailure) -> [UInt8]? {
    guard try stillExists(shard) else { return nil }
    let tree = try preparedTree(shard)
    guard tree.pointee.height > 0 else { return nil }
    let plan = try missing { () throws(PageMissing) in
      try planMove(in: tree.pointee, at: key, readsEveryLeaf: true, mustMove: isOld)
    }
    try move(plan, in: tree, of: shard, at: key)
    // The same leaf may have more old overflow pages.
    return plan.overflow == nil ? plan.nextKey : key
  }

  /// Notes that a value's overflow pages now belong to another key, which the walk may have passed.
  @inline(never) func noteMoved(_ list: OverflowList) {
    guard (0..<list.pageCount).contains(where: { space.pointee.old.contains(list.pointer($0).page.rawValue) }) else {
      return
    }
    space.pointee.old.noteMove()
  }
}
