// Deletes a key range, or moves it to another shard, in time independent of the number of rows.

import FSPrimitives

extension Store {
  /// Prepares `deleteRange`.
  package func prepareDeleteRange(
    _ shard: ShardID, from: UnsafeRawBufferPointer, to: UnsafeRawBufferPointer
  ) throws(PrepareFailure) {
    precondition(max(from.count, to.count) <= StoreLimits.keyCountMax, "a key is within its limit")
    let tree = try openTree(shard)
    try missing { () throws(PageMissing) in
      try pinPath(tree, from, forDelete: true)
      try pinPath(tree, to, forDelete: true)
    }
    try reserve(2 * Int(tree.pointee.height) + 1, keepsFree: limits.deleteHeadroomPages)
    try prepareDiscard()
  }

  /// Deletes the rows in `from..<to`, where `from` is less than `to`. The caller supplies the range's row count and its
  /// size in bytes of keys and values, which the tree cannot compute. Requires `prepareDeleteRange`.
  ///
  /// The range is detached as a separate tree, whose pages `reclaim` frees incrementally.
  package func deleteRange(
    _ shard: ShardID, from: UnsafeRawBufferPointer, to: UnsafeRawBufferPointer, rows: UInt64, bytes: UInt64
  ) {
    precondition(compareBytes(from, to) < 0, "a range ends after its start")
    let state = preparedShard(shard)
    let tree = state.pointee.tree
    guard tree.pointee.height > 0 else { return }
    touch(state)
    changeCount &+= 1
    structureVersion &+= 1
    if deleteInLeaf(tree, from, to, rows: rows) { return }
    discard(takeOut(tree, from, to, rows: rows, bytes: bytes).tree)
  }

  /// Prepares `moveRange`.
  package func prepareMoveRange(
    _ shard: ShardID, from: UnsafeRawBufferPointer, to: UnsafeRawBufferPointer, into other: ShardID
  ) throws(PrepareFailure) {
    try prepareDeleteRange(shard, from: from, to: to)
    let (tree, target) = (try openTree(shard), try openTree(other))
    _ = try missing { () throws(PageMissing) in try pinEdge(target, .first) }
    try reserve(Int(max(tree.pointee.height, target.pointee.height)) + 2, keepsFree: limits.deleteHeadroomPages)
  }

  /// Like `deleteRange`, but moves the rows and their pages to `other`. The range must not be empty, and `other` must
  /// have no key before `to`. Requires `prepareMoveRange`, and must be the first change of its batch.
  package func moveRange(
    _ shard: ShardID, from: UnsafeRawBufferPointer, to: UnsafeRawBufferPointer, into other: ShardID, rows: UInt64,
    bytes: UInt64
  ) {
    precondition(rows > 0 && emptied.isEmpty, "a move has at least one row and starts its batch")
    let (state, otherState) = (preparedShard(shard), preparedShard(other))
    let target = otherState.pointee.tree
    touch(state)
    touch(otherState)
    // Leaves move to another tree, which invalidates the cached walk, cursors and leaf hints.
    invalidateWalk()
    changeCount &+= 1
    structureVersion &+= 1
    space.pointee.old.noteMove()
    let (range, last) = takeOut(state.pointee.tree, from, to, rows: rows, bytes: bytes)
    let first = target.pointee.height > 0 ? dirtyEdge(target, .first) : []
    (target.pointee.root, target.pointee.height) = (range.root, range.height)
    if first.isEmpty { lowerRoot(target) } else { close(target, left: last, to, right: first) }
    target.pointee.rows += rows
    target.pointee.bytes += bytes
    emptied += [from, to].map { EmptiedLeaf(tree: target, key: Array($0)) }
  }

  /// Detaches the range. Returns it as a tree without counts, along with its last page on each level.
  private func takeOut(
    _ tree: UnsafeMutablePointer<Tree>, _ from: UnsafeRawBufferPointer, _ to: UnsafeRawBufferPointer, rows: UInt64,
    bytes: UInt64
  ) -> (tree: Tree, last: [Page]) {
    let low = lowerBoundOfLeaf(tree, from)
    var (left, middle, end, right): ([Page], [Page], [Page], [Page]) = ([], [], [], [])
    var rest = cut(tree, from, left: &left, right: &middle)
    _ = withUnsafeMutablePointer(to: &rest) { cut($0, to, left: &end, right: &right) }
    close(tree, left: left, to, right: right)
    precondition(
      tree.pointee.rows >= rows && tree.pointee.bytes >= bytes, "the deleted counts do not exceed the tree's counts")
    tree.pointee.rows -= rows
    tree.pointee.bytes -= bytes
    if left[0].count == 0 { emptied.append(EmptiedLeaf(tree: tree, key: low)) }
    return (rest, end)
  }

  /// Returns the lower bound of the key range of the leaf that `key` belongs to.
  private func lowerBoundOfLeaf(_ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer) -> [UInt8] {
    _ = descend(tree, key)
    for level in 1..<max(1, Int(tree.pointee.height)) where path[level].slot > 0 {
      return Array(path[level].page.key(path[level].slot))
    }
    return []
  }

  /// Deletes the records one by one if both ends of the range are in the same leaf. Returns false otherwise.
  private func deleteInLeaf(
    _ tree: UnsafeMutablePointer<Tree>, _ from: UnsafeRawBufferPointer, _ to: UnsafeRawBufferPointer, rows: UInt64
  ) -> Bool {
    let (last, end, _) = locate(tree, to)
    let (leaf, start, _) = locate(tree, from)
    guard leaf.base == last.base else { return false }
    precondition(end - start == Int(rows), "the given row count matches the range")
    for _ in start..<end { removeRecord(tree, leaf, start) }
    if start < end { rebalance(tree, from) }
    return true
  }
}
