// Cuts a tree in two along one path, and joins two trees along their edges. The cost is proportional to the height of
// the tree, not to its size.
//
//     before                     cut at `from`, then at `to`               joined
//
//          [ a b c d ]           [ a b ]   [ b c ]   [ c d ]               [ a b c d ]
//         /   |   |   \     ─►     |  \     /   \     /  \           ─►      |  |  |  |
//                                 … left    discarded   right …             as before, without the range

extension Store {
  /// Detaches and returns the keys at or after `key` from a non-empty tree. Both trees keep the original height, so
  /// inner pages with one child and an empty leaf may remain on either side. `left` and `right` receive the pages along
  /// the cut, by level. The counts stay with `tree`. The path to `key` must be pinned or dirty. Allocates one page per
  /// level.
  func cut(
    _ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer, left: inout [Page], right: inout [Page]
  ) -> Tree {
    let (leaf, index, _) = locate(tree, key)
    right = [newPage(.tree, level: 0)]
    left = [leaf]
    move(from: leaf, at: index, to: right[0])
    for level in 1..<max(1, Int(tree.pointee.height)) {
      let (page, slot) = (path[level].page, path[level].slot)
      let new = newPage(.tree, level: UInt8(level))
      let none = UnsafeRawBufferPointer(start: nil, count: 0)
      let first = new.append(key: none, storedCount: PagePointer.byteCount, isOverflow: false)
      dirtyPointer(right[level - 1]).store(to: first)
      move(from: page, at: slot + 1, to: new)
      left.append(page)
      right.append(new)
    }
    return Tree(root: dirtyPointer(right[right.count - 1]), height: tree.pointee.height)
  }

  /// Moves the records from `index` onward to the end of another page.
  private func move(from page: Page, at index: Int, to other: Page) {
    scratchPage.copyMemory(from: page.base, byteCount: Page.byteCount)
    let all = Page(scratchPage)
    if all.isCompact {
      precondition(other.count == 0, "a leaf's records move to a new leaf")
      page.setRecords(to: 0..<index, of: all)
      other.setRecords(to: index..<all.count, of: all)
      return
    }
    page.clear()
    for i in 0..<index { page.append(all.record(i)) }
    page.finish()
    for i in index..<all.count { other.append(all.record(i)) }
    other.finish()
  }

  /// Joins two trees. `left` holds the last pages of the first tree by level and `right` the first pages of the second;
  /// all are dirty. `separator` is greater than every key on the left and not greater than any key on the right. Edge
  /// pages are merged where they fit. The root of the shorter tree is attached to the taller one at its own level.
  func close(
    _ tree: UnsafeMutablePointer<Tree>, left: [Page], _ separator: UnsafeRawBufferPointer, right: [Page]
  ) {
    let (isOpen, separator) = closeEdges(left, separator, right)
    if left.count > right.count {
      if isOpen { attachLast(tree, left, separator, right[right.count - 1]) }
    } else if left.count < right.count {
      (tree.pointee.root, tree.pointee.height) = (dirtyPointer(right[right.count - 1]), UInt32(right.count))
      if isOpen { attachFirst(tree, right, separator, level: left.count) }
      right[left.count].setChild(0, dirtyPointer(left[left.count - 1]))
    } else if isOpen {
      growRoot(tree, left[left.count - 1], separator, right[right.count - 1])
    }
    lowerRoot(tree)
  }

  /// Merges the two edges level by level where the pages fit. Returns whether the topmost pages remain separate and, if
  /// so, their separator.
  private func closeEdges(
    _ left: [Page], _ separator: UnsafeRawBufferPointer, _ right: [Page]
  ) -> (isOpen: Bool, separator: UnsafeRawBufferPointer) {
    var separator = separator
    var isOpen = !merge(left[0], separator, right[0])
    for level in 1..<max(1, min(left.count, right.count)) {
      let page = right[level]
      if !isOpen {
        // The first child was merged into the left side.
        guard page.count > 1 else {
          free(dirtyPointer(page))
          continue
        }
        separator = copyToSeparatorBuffer(page.key(1), level: level)
        page.removeFirstChild()
      }
      isOpen = !merge(left[level], separator, page)
    }
    return (isOpen, separator)
  }

  /// Attaches a page after the last pages of a taller tree.
  private func attachLast(
    _ tree: UnsafeMutablePointer<Tree>, _ edge: [Page], _ separator: UnsafeRawBufferPointer, _ page: Page
  ) {
    let level = Int(page.level) + 1
    for above in level..<edge.count { path[above] = PathStep(page: edge[above], slot: edge[above].count - 1) }
    let key = copyToSeparatorBuffer(separator, level: level - 1)
    placeChild(tree, level: level, edge[level].count, key, dirtyPointer(page))
  }

  /// Frees the first slot of the tree's first page at `level` by inserting its first child again as the second. The
  /// caller then sets the first child.
  private func attachFirst(
    _ tree: UnsafeMutablePointer<Tree>, _ edge: [Page], _ separator: UnsafeRawBufferPointer, level: Int
  ) {
    for above in level..<edge.count { path[above] = PathStep(page: edge[above], slot: 0) }
    let key = copyToSeparatorBuffer(separator, level: level - 1)
    placeChild(tree, level: level, 1, key, edge[level].child(0))
  }

  /// Moves all records of `right` into `left` and frees `right`. Returns false if they do not fit.
  private func merge(_ left: Page, _ separator: UnsafeRawBufferPointer, _ right: Page) -> Bool {
    let total = left.usedCount + right.usedCount + (left.level > 0 ? separator.count : 0)
    guard total <= Page.contentCount else { return false }
    if left.isCompact || right.isCompact {
      guard compactLeaves.merge(left, right, into: left, bytesMax: Page.contentCount) else { return false }
      free(dirtyPointer(right))
      return true
    }
    left.compact(scratch: scratchPage)
    for index in 0..<right.count {
      if index == 0, left.level > 0 {
        left.append(right.record(0), key: separator)
      } else {
        left.append(right.record(index))
      }
    }
    left.finish()
    free(dirtyPointer(right))
    return true
  }

  /// Copies a separator into the buffer that `level` uses to pass keys to its parent. `copySeparator` uses the other
  /// buffer for the next level.
  func copyToSeparatorBuffer(_ key: UnsafeRawBufferPointer, level: Int) -> UnsafeRawBufferPointer {
    let target = separators + (level & 1) * StoreLimits.keyCountMax
    if let start = key.baseAddress { target.copyMemory(from: start, byteCount: key.count) }
    return UnsafeRawBufferPointer(start: target, count: key.count)
  }

  /// Adds a new root above the old root and another page of the same level.
  private func growRoot(
    _ tree: UnsafeMutablePointer<Tree>, _ left: Page, _ separator: UnsafeRawBufferPointer, _ right: Page
  ) {
    let level = Int(tree.pointee.height)
    precondition(level < Int(Tree.heightMax), "a tree has fewer than 32 levels")
    let root = newPage(.tree, level: UInt8(level))
    let none = UnsafeRawBufferPointer(start: nil, count: 0)
    for (key, child) in [(none, left), (separator, right)] {
      let place = root.append(key: key, storedCount: PagePointer.byteCount, isOverflow: false)
      dirtyPointer(child).store(to: place)
    }
    root.finish()
    tree.pointee.root = dirtyPointer(root)
    tree.pointee.height += 1
  }
}

extension Page {
  /// Removes the first of an inner page's several children. The second child takes over the lower bound of negative
  /// infinity.
  func removeFirstChild() {
    let second = child(1)
    remove(at: 1)
    setChild(0, second)
  }
}
