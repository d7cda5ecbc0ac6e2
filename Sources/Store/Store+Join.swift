// Splitting a shard at a key, and joining two shards of which one's keys are all above the other's: work that follows from
// the height of their trees, not from what is in them. How trees are cut and closed stands in Tree+Cut.swift.

import Primitives

// MARK: Joining

extension Store {
  /// Prepares `join`. False when not all keys of `right` are above those of `left`: then they cannot be joined.
  package func prepareJoin(_ left: ShardID, _ right: ShardID) throws(PrepareFailure) -> Bool {
    precondition(left != right, "two shards are joined")
    let (tree, other) = (try openTree(left), try openTree(right))
    let (last, first) = try missing { () throws(PageMissing) in
      (try pinEdge(tree, .last), try pinEdge(other, .first))
    }
    // Two more, as with every write: others of this batch may add a level.
    let height = Int(max(tree.pointee.height, other.pointee.height))
    try reserve(height + 2, keepsFree: limits.deleteHeadroomPages)
    guard let last, let first, last.count > 0, first.count > 0 else { return true }
    return compareBytes(last.key(last.count - 1), first.key(0)) < 0
  }

  /// Moves all rows of `right` behind those of `left`. `right` stays, without rows and with its metadata. Needs
  /// `prepareJoin`, which said that it is possible.
  package func join(_ left: ShardID, _ right: ShardID) {
    let (leftState, rightState) = (preparedShard(left), preparedShard(right))
    let (tree, other) = (leftState.pointee.tree, rightState.pointee.tree)
    guard other.pointee.height > 0 else { return }
    touch(leftState)
    touch(rightState)
    leavesChangeTrees()
    moveEmptied(from: other, to: tree, atOrBehind: nil)
    let (rows, bytes) = (other.pointee.rows, other.pointee.bytes)
    if tree.pointee.height == 0 {
      (tree.pointee.root, tree.pointee.height) = (other.pointee.root, other.pointee.height)
    } else {
      let first = dirtyEdge(other, .first)
      let last = dirtyEdge(tree, .last)
      close(tree, left: last, separator(last[0], first[0]), right: first)
    }
    tree.pointee.rows += rows
    tree.pointee.bytes += bytes
    other.pointee = Tree()
  }

  /// Between the last leaf of one tree and the first of another, copied aside. Nothing if one of them is empty: then they become
  /// one leaf.
  private func separator(_ left: Page, _ right: Page) -> UnsafeRawBufferPointer {
    guard left.count > 0, right.count > 0 else { return UnsafeRawBufferPointer(start: nil, count: 0) }
    let (last, first) = (left.key(left.count - 1), right.key(0))
    precondition(compareBytes(last, first) < 0, "the keys of the right shard are above those of the left one")
    return setAside(UnsafeRawBufferPointer(rebasing: first[..<(sharedCount(last, first) + 1)]), level: 0)
  }

  /// Whoever remembers a leaf of some tree looks for it again.
  func leavesChangeTrees() {
    forgetWalk()
    changeCount &+= 1
    reshapeCount &+= 1
  }

  /// Leaves that this batch has emptied are cut off when it is over: from the tree where they are then.
  private func moveEmptied(
    from tree: UnsafeMutablePointer<Tree>, to other: UnsafeMutablePointer<Tree>,
    atOrBehind start: UnsafeRawBufferPointer?
  ) {
    for index in emptied.indices where emptied[index].tree == tree {
      let key = emptied[index].key
      if let start, key.withUnsafeBytes({ compareBytes($0, start) < 0 }) { continue }
      emptied[index] = EmptiedLeaf(tree: other, key: key)
    }
  }
}

// MARK: Splitting

extension Store {
  /// A key that divides the rows before `end` about in half, by the pages on one way down. Nil without two rows.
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
    return count > 0 && tree.rows > 1 ? Array(page.key(Int(share * Double(count)))) : nil
  }

  /// Prepares `split` at `key`. `other` need not exist.
  package func prepareSplit(
    _ shard: ShardID, at key: UnsafeRawBufferPointer, into other: ShardID
  ) throws(PrepareFailure) {
    precondition(key.count <= StoreLimits.keyCountMax, "a key within its limit")
    precondition(shard != other, "a shard is split into two")
    let tree = try openTree(shard)
    try missing { () throws(PageMissing) in try pinPath(tree, key, forDelete: false) }
    try reserve(Int(tree.pointee.height) + 2, keepsFree: limits.deleteHeadroomPages)
    try prepareShard(other)
  }

  /// Moves the rows at or behind `key` to `other`, which has none, and is created if need be: `rows` rows of `bytes` bytes of
  /// keys and values, which the caller knows and the tree does not. Needs `prepareSplit`.
  package func split(
    _ shard: ShardID, at key: UnsafeRawBufferPointer, into other: ShardID, rows: UInt64, bytes: UInt64
  ) {
    createShard(other)
    let (state, otherState) = (preparedShard(shard), preparedShard(other))
    let (tree, new) = (state.pointee.tree, otherState.pointee.tree)
    cutEmptied(of: new)
    precondition(new.pointee.height == 0, "a shard is split into an empty one")
    precondition(tree.pointee.rows >= rows && tree.pointee.bytes >= bytes, "no more is split off than there is")
    guard tree.pointee.height > 0 else { return }
    touch(state)
    touch(otherState)
    leavesChangeTrees()
    moveEmptied(from: tree, to: new, atOrBehind: key)
    var (left, right): ([Page], [Page]) = ([], [])
    new.pointee = cut(tree, key, left: &left, right: &right)
    (new.pointee.rows, new.pointee.bytes) = (rows, bytes)
    tree.pointee.rows -= rows
    tree.pointee.bytes -= bytes
    tidyEdges(tree, new, key)
  }

  /// What a cut leaves behind: small pages, inner pages with one child, perhaps an empty leaf on either side. `path` leads to
  /// the left one.
  private func tidyEdges(
    _ left: UnsafeMutablePointer<Tree>, _ right: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer
  ) {
    rebalance(left, key)
    descend(right, along: .first)
    rebalance(right, UnsafeRawBufferPointer(start: nil, count: 0))
  }
}
