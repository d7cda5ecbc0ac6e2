// The walk from the root to a key's leaf, and a cache of the last walk. A command looks up a row, prepares a change and
// applies it, which follows the same path three times.

import FSPrimitives

/// The cached walk. Its pages are in `Store.path`. Any code that evicts a page, relocates one or changes a record must
/// invalidate it.
struct LastWalk {
  /// The tree that was walked, or nil if no walk is cached.
  var tree: UnsafeMutablePointer<Tree>?
  /// The key's slot in its leaf, or its insertion point.
  var index = 0
  var isFound = false
  /// Compared along with the tree as a quick check, since keys in a batch often differ in length.
  var keyCount = 0

  /// Walks for longer keys are not cached, because the key must be copied and compared.
  static let keyCountMax = 256
}

extension Store {
  /// Performs `get` for a key that is about to be written. A following `prepareWrite` or `prepareDelete`, and the
  /// change itself, reuse the walk if nothing intervenes. It is also faster than `get` for keys in ascending order.
  package func getToWrite(
    _ shard: ShardID, _ key: UnsafeRawBufferPointer
  ) throws(PageMissing) -> UnsafeRawBufferPointer? {
    guard let state = try find(shard) else { preconditionFailure("rows are read from shards that exist") }
    let tree = state.pointee.tree
    guard tree.pointee.height > 0 else { return nil }
    if !isWalked(tree, key) { try walk(tree, key, pins: false) }
    let last = self.state.pointee.walk
    return last.isFound ? try value(of: path[0].page, last.index) : nil
  }

  /// Returns the length of the value that `getToWrite` would return, or 0 if there is none. Does not load overflow
  /// pages.
  package func valueCountToWrite(_ shard: ShardID, _ key: UnsafeRawBufferPointer) throws(PageMissing) -> Int {
    guard let state = try find(shard) else { preconditionFailure("rows are read from shards that exist") }
    let tree = state.pointee.tree
    guard tree.pointee.height > 0 else { return 0 }
    if !isWalked(tree, key) { try walk(tree, key, pins: false) }
    let last = self.state.pointee.walk
    return last.isFound ? path[0].page.valueCount(last.index) : 0
  }

  /// Walks to the leaf of `key` in a non-empty tree and records the path in `path`. If a page is missing, earlier pins
  /// remain.
  @inline(__always) func walk(
    _ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer, pins: Bool
  ) throws(PageMissing) {
    invalidateWalk()
    var level = Int(tree.pointee.height) - 1
    var page = try access(tree.pointee.root, .tree, level: UInt8(level))
    path[level].page = page
    if pins { pin(page) }
    while level > 0 {
      let slot = hints.childIndex(key, in: page)
      path[level].slot = slot
      level -= 1
      let child = page.child(slot)
      if level == 0 { prefetchSlots(of: child.page) }
      page = try access(child, .tree, level: UInt8(level))
      path[level].page = page
      if pins { pin(page) }
    }
    endWalk(tree, key, in: page)
  }

  /// Finds the key in its leaf, and caches the walk. `path` must lead to that leaf.
  @inline(__always) func endWalk(_ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer, in leaf: Page) {
    let (index, found) = hints.find(key, in: leaf)
    if key.count <= LastWalk.keyCountMax, let start = key.baseAddress {
      walkedKey.copyMemory(from: start, byteCount: key.count)
      state.pointee.walk = LastWalk(tree: tree, index: index, isFound: found, keyCount: key.count)
    } else {
      (state.pointee.walk.index, state.pointee.walk.isFound) = (index, found)
    }
  }

  /// Returns whether the cached walk is valid and leads to this key.
  @inline(__always) func isWalked(_ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer) -> Bool {
    guard state.pointee.walk.tree == tree, state.pointee.walk.keyCount == key.count else { return false }
    return compareBytes(UnsafeRawBufferPointer(start: walkedKey, count: key.count), key) == 0
  }

  @inline(__always) func invalidateWalk() { state.pointee.walk.tree = nil }
}
