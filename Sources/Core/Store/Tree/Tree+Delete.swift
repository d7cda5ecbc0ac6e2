// Deleting a key, and merging underfull pages.

import FSPrimitives

extension Store {
  /// A page that uses fewer bytes is merged with a sibling, if the sibling is in memory and has space.
  static let smallCount = Page.contentCount / 4
  /// The maximum size of a merged page. It leaves slack so that the next insert does not split the page again.
  static let mergedCountMax = Page.contentCount * 3 / 4

  /// Deletes `key` and returns whether it existed. Requires `prepareDelete` or `prepareWrite`.
  @discardableResult
  package func delete(_ shard: ShardID, _ key: UnsafeRawBufferPointer) -> Bool {
    let state = preparedShard(shard)
    guard contains(state.pointee.tree, key) else { return false }
    touch(state)
    deleteExisting(state.pointee.tree, key)
    return true
  }

  func delete(_ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer) -> Bool {
    guard contains(tree, key) else { return false }
    deleteExisting(tree, key)
    return true
  }

  private func deleteExisting(_ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer) {
    changeCount &+= 1
    let (leaf, index, _) = locate(tree, key)
    removeRecord(tree, leaf, index)
    rebalance(tree, key)
  }

  /// Looks up the key without copying any page. The deletion reuses the walk.
  private func contains(_ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer) -> Bool {
    guard tree.pointee.height > 0 else { return false }
    if isWalked(tree, key) { return state.pointee.walk.isFound }
    invalidateWalk()
    var level = Int(tree.pointee.height) - 1
    var page = prepared(tree.pointee.root, .tree, level: UInt8(level))
    path[level].page = page
    while level > 0 {
      let slot = hints.childIndex(key, in: page)
      path[level].slot = slot
      level -= 1
      page = prepared(page.child(slot), .tree, level: UInt8(level))
      path[level].page = page
    }
    endWalk(tree, key, in: page)
    return state.pointee.walk.isFound
  }

  /// Removes a record from a dirty leaf, frees its overflow pages and updates the tree's counts.
  func removeRecord(_ tree: UnsafeMutablePointer<Tree>, _ leaf: Page, _ index: Int) {
    if leaf.isOverflow(index) { freeOverflow(OverflowList(checked: UnsafeRawBufferPointer(leaf.stored(index)))) }
    takeOutRecord(tree, leaf, index)
  }

  /// Like `removeRecord`, but keeps the overflow pages, which another record now references.
  func takeOutRecord(_ tree: UnsafeMutablePointer<Tree>, _ leaf: Page, _ index: Int) {
    tree.pointee.rows -= 1
    tree.pointee.bytes -= UInt64(leaf.keyCount(at: index) + leaf.valueCount(index))
    leaf.remove(at: index)
  }

  /// Merges underfull pages from the leaf of `path` upward, then lowers the root. An empty leaf stays until the batch
  /// ends, because its range would pass to an unpinned sibling and the batch may still write to that range.
  func rebalance(_ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer) {
    guard path[0].page.count > 0 else { return emptied.append(EmptiedLeaf(tree: tree, key: Array(key))) }
    rebalance(tree, from: 0)
  }

  private func rebalance(_ tree: UnsafeMutablePointer<Tree>, from start: Int) {
    var level = start
    while level < Int(tree.pointee.height) - 1 {
      if path[level].page.usedCount < Store.smallCount { mergeWithSibling(level: level) }
      level += 1
    }
    lowerRoot(tree)
  }

  /// Unlinks the leaves that the finished batch left empty, in `tree` or in all trees. They and their ancestors are
  /// dirty, so nothing is loaded or copied.
  func cutEmptied(of tree: UnsafeMutablePointer<Tree>? = nil) {
    guard !emptied.isEmpty else { return }
    changeCount &+= 1
    for leaf in emptied where tree == nil || leaf.tree == tree {
      leaf.key.withUnsafeBytes { key in
        guard isEmptied(leaf.tree, key) else { return }
        _ = descend(leaf.tree, key)
        rebalance(leaf.tree, from: cutEmptyLeaf(leaf.tree))
      }
    }
    emptied.removeAll { tree == nil || $0.tree == tree }
  }

  /// Returns whether the leaf of `key` is still empty. It may have been refilled or merged, or already unlinked if it
  /// was listed twice.
  private func isEmptied(_ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer) -> Bool {
    guard tree.pointee.height > 0 else { return false }
    var (pointer, level) = (tree.pointee.root, UInt8(tree.pointee.height - 1))
    while let page = resident(pointer, .tree, level: level), page.birth == epoch {
      guard level > 0 else { return page.count == 0 }
      pointer = page.child(page.childIndex(key))
      level -= 1
    }
    return false
  }

  /// Frees the empty leaf of `path` and every ancestor that has no other child. Returns the level of the lowest
  /// remaining page.
  private func cutEmptyLeaf(_ tree: UnsafeMutablePointer<Tree>) -> Int {
    let top = Int(tree.pointee.height) - 1
    var level = 0
    while level < top {
      free(dirtyPointer(path[level].page))
      level += 1
      let parent = path[level].page
      if parent.count > 1 {
        cutChild(parent, path[level].slot)
        return level
      }
    }
    free(dirtyPointer(path[top].page))
    (tree.pointee.root, tree.pointee.height) = (.none, 0)
    return top
  }

  /// Removes a child from an inner page. Its key range passes to a sibling.
  private func cutChild(_ parent: Page, _ slot: Int) {
    if slot == 0 { parent.removeFirstChild() } else { parent.remove(at: slot) }
  }

  /// Replaces the root with its child for as long as it has only one.
  func lowerRoot(_ tree: UnsafeMutablePointer<Tree>) {
    while tree.pointee.height > 1 {
      let old = tree.pointee.root
      guard let root = resident(old, .tree, level: UInt8(tree.pointee.height - 1)), root.birth == epoch else { return }
      guard root.count == 1 else { return }
      tree.pointee.root = root.child(0)
      tree.pointee.height -= 1
      free(old)
    }
  }

  /// Merges the page of `path` with its right or left sibling.
  private func mergeWithSibling(level: Int) {
    let slot = path[level + 1].slot
    if !merge(level: level, left: slot, right: slot + 1) { _ = merge(level: level, left: slot - 1, right: slot) }
  }

  /// Merges two siblings into the one on the path, which is dirty, and frees the other.
  private func merge(level: Int, left: Int, right: Int) -> Bool {
    let (parent, slot) = (path[level + 1].page, path[level + 1].slot)
    guard left >= 0, right < parent.count else { return false }
    let page = path[level].page
    let other = parent.child(left == slot ? right : left)
    guard let neighbour = resident(other, .tree, level: UInt8(level)) else { return false }
    let separator = parent.key(right)
    let total = page.usedCount + neighbour.usedCount + (level > 0 ? separator.count : 0)
    let totalMax = page.count <= 1 ? Page.contentCount : Store.mergedCountMax
    guard total <= totalMax else { return false }
    if page.isCompact || neighbour.isCompact {
      let (first, second) = left == slot ? (page, neighbour) : (neighbour, page)
      guard compactLeaves.merge(first, second, into: page, bytesMax: totalMax) else { return false }
    } else {
      scratchPage.copyMemory(from: page.base, byteCount: Page.byteCount)
      let copy = Page(scratchPage)
      page.clear()
      append(left == slot ? copy : neighbour, to: page, firstKey: nil)
      append(left == slot ? neighbour : copy, to: page, firstKey: level > 0 ? separator : nil)
      page.finish()
    }
    parent.setChild(left, dirtyPointer(page))
    parent.remove(at: right)
    path[level + 1].slot = left
    free(other)
    return true
  }

  /// Appends all records of `source`. The first record of an inner page gets `firstKey`, its separator in the parent.
  private func append(_ source: Page, to page: Page, firstKey: UnsafeRawBufferPointer?) {
    for index in 0..<source.count {
      if index == 0, let firstKey {
        page.append(source.record(0), key: firstKey)
      } else {
        page.append(source.record(index))
      }
    }
  }
}
