// Pinned trees, which stay unchanged while writes continue so that they can be sent to another node; and replacing one
// shard's tree with another's.
//
// A changed page always gets a new id, so preserving the tree of a freeze only requires that its pages are not reused.
// While a tree is pinned, freed pages that it may reference are held back. Pins are not persistent: after a restart
// those pages are free.

import FSPrimitives

/// A shard's tree as it was at a freeze.
package final class PinnedTree {
  let tree: UnsafeMutablePointer<Tree>
  /// The epoch that began with the freeze.
  fileprivate let epoch: Epoch

  fileprivate init(_ tree: Tree, before epoch: Epoch) {
    self.epoch = epoch
    self.tree = .allocate(capacity: 1)
    self.tree.initialize(to: tree)
  }

  deinit { tree.deallocate() }

  package var rows: UInt64 { tree.pointee.rows }
  /// The total size of keys and values, in bytes.
  package var bytes: UInt64 { tree.pointee.bytes }
}

extension Store {
  /// Pins the shard's tree until `releaseTree`. Call right after `beginCheckpoint` and before any change, so that all
  /// its pages belong to older epochs and will be written to disk.
  package func pinTree(_ shard: ShardID) throws(PageMissing) -> PinnedTree {
    guard let tree = try find(shard)?.pointee.tree.pointee else {
      preconditionFailure("a pinned tree's shard exists")
    }
    precondition(tree.root.isNone || tree.root.birth < epoch, "a tree is pinned right after a freeze")
    space.pointee.pinTree(before: epoch)
    return PinnedTree(tree, before: epoch)
  }

  /// Releases a pinned tree. Call exactly once for each. A large tree may hold millions of pages, most of which `reclaim` frees later.
  package func releaseTree(_ pinned: PinnedTree) {
    precondition(!isBatchOpen, "a pinned tree is released between batches")
    space.pointee.releaseTree(before: pinned.epoch)
    freeReleasedPages()
  }

  /// Frees a bounded number of the pages that pinned trees no longer hold.
  func freeReleasedPages() {
    for _ in 0..<limits.releasedPagesMax {
      guard let page = space.pointee.takeReleased() else { return }
      // The file may be trimmed to end before this page, and the clock hand would then no longer reach it.
      if entry(PageID(page)).pointee.state == .clean { dropFrame(entry(PageID(page))) }
    }
  }

  package func cursor(_ pinned: PinnedTree) -> Cursor { Cursor(self, pinned.tree) }

  /// The bytes of the file that are held only for pinned trees.
  package var heldBytes: UInt64 { UInt64(space.pointee.heldCount) * UInt64(Page.byteCount) }
}

// MARK: Replacing a shard's tree

extension Store {
  /// Prepares `replace` or, without `other`, `discardShard`.
  /// - Parameter isOpening: Whether startup depends on the operation. If so, it may use the last free pages, like a
  ///   checkpoint.
  package func prepareReplace(
    _ shard: ShardID, by other: ShardID? = nil, isOpening: Bool = false
  ) throws(PrepareFailure) {
    let keepsFree = isOpening ? 0 : limits.deleteHeadroomPages
    isBatchOpen = true
    try missing { () throws(PageMissing) in
      try requireSpace()
      for id in [shard, other ?? shard] where try find(id) == nil {
        preconditionFailure("the shards in a replacement exist")
      }
    }
    try prepareRecord(shard, keepsFree: keepsFree)
    if let other { try prepareRecord(other, keepsFree: keepsFree) }
    try prepareDiscard(keepsFree: keepsFree)
  }

  /// Replaces the shard's rows with those of `other`, sets its metadata and removes `other`. The old rows are freed by
  /// `reclaim`, so the cost is independent of the row count. Requires `prepareReplace` and a batch of its own.
  package func replace(_ shard: ShardID, by other: ShardID, metadata: [UInt8]) {
    let state = preparedShard(shard)
    let source = preparedShard(other).pointee.tree
    invalidatePositions()
    discard(state.pointee.tree.pointee)
    state.pointee.tree.pointee = source.pointee
    source.pointee = Tree()
    space.pointee.old.noteMove()
    setMetadata(shard, metadata)
    dropShard(other)
  }

  /// Removes a shard and leaves its rows for `reclaim` to free. Requires `prepareReplace` and a batch of its own.
  package func discardShard(_ shard: ShardID) {
    discardRows(shard)
    dropShard(shard)
  }

  /// Like `discardShard`, but keeps the shard and its metadata.
  package func discardRows(_ shard: ShardID) {
    let state = preparedShard(shard)
    invalidatePositions()
    discard(state.pointee.tree.pointee)
    state.pointee.tree.pointee = Tree()
    touch(state)
  }

  /// Invalidates all cached positions in trees.
  private func invalidatePositions() {
    precondition(emptied.isEmpty, "a tree is discarded in its own batch")
    invalidateWalk()
    changeCount &+= 1
    structureVersion &+= 1
  }
}
