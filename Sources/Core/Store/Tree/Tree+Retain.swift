// Replaces or deletes a row while retaining its old value under another key, for MVCC history.
//
// The record's stored bytes move unchanged, including any overflow list. Retaining a value therefore costs one more
// record and never copies overflow pages, however often the value moves.

import FSPrimitives

extension Store {
  /// Stores `value` under the existing `key` and moves the old value to `retainedKey`, which must not exist. Requires
  /// `prepareWrite` of `key` and `prepareRetain` of `retainedKey`.
  package func put(
    _ shard: ShardID, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer,
    retainingOldAs retainedKey: UnsafeRawBufferPointer
  ) {
    precondition(value.count <= StoreLimits.valueCountMax, "a value is within its limit")
    let tree = beginChange(of: shard)
    let (leaf, index, old) = saveRecord(tree, key)
    if !replaceInPlace(tree, leaf, index, value) {
      let before = leaf.usedCount
      takeOutRecord(tree, leaf, index)
      add(tree, leaf, index, key, value, usedBefore: before)
    }
    retainOld(tree, old, as: retainedKey)
  }

  /// Deletes the existing `key` and moves its value to `retainedKey`, which must not exist. Requires `prepareDelete` of
  /// `key` and `prepareRetain` of `retainedKey`.
  package func delete(
    _ shard: ShardID, _ key: UnsafeRawBufferPointer, retainingOldAs retainedKey: UnsafeRawBufferPointer
  ) {
    let tree = beginChange(of: shard)
    let (leaf, index, old) = saveRecord(tree, key)
    takeOutRecord(tree, leaf, index)
    rebalance(tree, key)
    retainOld(tree, old, as: retainedKey)
  }

  func beginChange(of shard: ShardID) -> UnsafeMutablePointer<Tree> {
    let state = preparedShard(shard)
    touch(state)
    changeCount &+= 1
    return state.pointee.tree
  }

  /// Describes the record whose stored bytes are in `retainedScratch`.
  private struct RetainedRecord {
    let storedCount: Int
    let valueCount: Int
    let isOverflow: Bool
  }

  private func saveRecord(
    _ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer
  ) -> (leaf: Page, index: Int, old: RetainedRecord) {
    let (leaf, index, found) = locate(tree, key)
    precondition(found, "the retained row exists")
    let stored = stored(of: leaf, index)
    if let start = stored.baseAddress { retainedScratch.copyMemory(from: start, byteCount: stored.count) }
    let old = RetainedRecord(
      storedCount: stored.count, valueCount: leaf.valueCount(index), isOverflow: leaf.isOverflow(index))
    return (leaf, index, old)
  }

  private func retainOld(
    _ tree: UnsafeMutablePointer<Tree>, _ old: RetainedRecord, as retainedKey: UnsafeRawBufferPointer
  ) {
    if old.isOverflow, space.pointee.old.count > 0 {
      noteMoved(OverflowList(checked: UnsafeRawBufferPointer(start: retainedScratch, count: old.storedCount)))
    }
    if tree.pointee.height == 0 { createRoot(tree) }
    let (_, index, found) = locate(tree, retainedKey)
    precondition(!found, "a retained key is used only once")
    tree.pointee.rows += 1
    tree.pointee.bytes += UInt64(retainedKey.count + old.valueCount)
    place(
      tree, level: 0, index, retainedKey, UnsafeRawBufferPointer(start: retainedScratch, count: old.storedCount),
      isOverflow: old.isOverflow)
  }
}
