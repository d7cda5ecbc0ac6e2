// Trees that stay as they are while writers go on, for whoever sends them to another node; and trees that take another's place.
//
// A page that is changed gets a new id, so the tree that was there at a freeze needs nothing but that its pages are not given out
// again. While a tree is kept, what it may need and would become free is held back. Nothing of it is on record: after a restart those pages are
// free.

import Primitives

/// A shard's tree as it was at a freeze.
package final class KeptTree {
  fileprivate let tree: UnsafeMutablePointer<Tree>

  fileprivate init(_ tree: Tree) {
    self.tree = .allocate(capacity: 1)
    self.tree.initialize(to: tree)
  }

  deinit { tree.deallocate() }

  package var rows: UInt64 { tree.pointee.rows }
  /// Of keys and values.
  package var bytes: UInt64 { tree.pointee.bytes }
}

extension Store {
  /// Keeps the shard's tree as it is, until `letGo`. Right after `beginCheckpoint`, before anything is changed: its pages are
  /// of older epochs then, and will be on disk.
  package func keep(_ shard: ShardID) throws(PageMissing) -> KeptTree {
    guard let tree = try find(shard)?.pointee.tree.pointee else {
      preconditionFailure("a tree is kept of a shard that exists")
    }
    precondition(tree.root.isNone || tree.root.birth < epoch, "a tree is kept at a freeze")
    space.pointee.keepTree(before: epoch)
    return KeptTree(tree)
  }

  /// Nobody reads the tree any more. Exactly once for each that was kept.
  package func letGo(_: KeptTree) {
    precondition(!isBatchOpen, "a tree is let go between batches")
    // The end of the file may be given up before these pages: the search for one to evict would pass them by.
    for page in space.pointee.held where entry(PageID(page)).pointee.state == .clean { dropFrame(entry(PageID(page))) }
    space.pointee.letGoOfTree()
  }

  package func cursor(_ kept: KeptTree) -> Cursor { Cursor(self, kept.tree) }

  /// Bytes of the file that only kept trees need.
  package var heldBytes: UInt64 { UInt64(space.pointee.heldCount) * UInt64(Page.byteCount) }
}

// MARK: Taking the place of another shard

extension Store {
  /// Prepares `replace` or, for `shard` alone, `discardShard`.
  ///
  /// - Parameter isOpening: a start cannot do without it: it may use the last pages, as a checkpoint may.
  package func prepareReplace(
    _ shard: ShardID, by other: ShardID? = nil, isOpening: Bool = false
  ) throws(PrepareFailure) {
    let keepsFree = isOpening ? 0 : limits.deleteHeadroomPages
    isBatchOpen = true
    try missing { () throws(PageMissing) in
      try requireSpace()
      for id in [shard, other ?? shard] where try find(id) == nil {
        preconditionFailure("trees of shards that exist")
      }
    }
    try prepareRecord(shard, keepsFree: keepsFree)
    if let other { try prepareRecord(other, keepsFree: keepsFree) }
    try prepareDiscard(keepsFree: keepsFree)
  }

  /// The rows of `other` take the place of the shard's, with this metadata; `other` is gone. What the shard had is freed by
  /// `reclaim`. Work that does not follow from the rows. Needs `prepareReplace`, and a batch of its own.
  package func replace(_ shard: ShardID, by other: ShardID, metadata: [UInt8]) {
    let state = preparedShard(shard)
    let source = preparedShard(other).pointee.tree
    forgetTrees()
    discard(state.pointee.tree.pointee)
    state.pointee.tree.pointee = source.pointee
    source.pointee = Tree()
    setMetadata(shard, metadata)
    dropShard(other)
  }

  /// Removes a shard with its rows, which are freed by `reclaim`. Needs `prepareReplace`, and a batch of its own.
  package func discardShard(_ shard: ShardID) {
    discardRows(shard)
    dropShard(shard)
  }

  /// The same, but the shard stays, with its metadata.
  package func discardRows(_ shard: ShardID) {
    let state = preparedShard(shard)
    forgetTrees()
    discard(state.pointee.tree.pointee)
    state.pointee.tree.pointee = Tree()
    touch(state)
  }

  /// What is remembered of places in trees is of no use any more.
  private func forgetTrees() {
    precondition(emptied.isEmpty, "a tree goes in a batch of its own")
    forgetWalk()
    changeCount &+= 1
    reshapeCount &+= 1
  }
}
