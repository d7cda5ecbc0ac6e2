import FSEncoding
import FSPrimitives

/// Collects the pages that a batch of keys is going to miss, so that they can be read together (Docs/Decisions/0275).
///
///     var prefetch = PagePrefetch(store, shard, pagesMax: 256)
///     for key in keys where !prefetch.isFull { prefetch.add(key, for: .deleting) }
///     for page in prefetch.missing { … start a read … }
///
/// It changes no tree and never fails. The pages that it finds in memory count as used, so that they stay until the batch runs. It
/// remembers the last leaf for each first byte of a key, so keys that ascend within their kind need one descent for each leaf.
///
/// No page may be loaded or changed while keys are being added.
package struct PagePrefetch {
  /// What the batch does with a key.
  package enum Access {
    /// It inserts the key, or looks at the keys around it. That needs the leaf.
    case inserting
    /// It also moves a cursor to the first entry at or after the key, which may be in the next leaf.
    case seeking
    /// It reads or replaces the value, which also needs its overflow pages.
    case reading
    /// It reads and may delete the key. A leaf that becomes small also needs its sibling.
    case deleting
  }

  /// A leaf that has been visited. The bounds point into inner pages; nil is the edge of the tree.
  private struct Leaf {
    let kind: UInt8?
    var lower: UnsafeRawBufferPointer?
    var upper: UnsafeRawBufferPointer?
    /// Nil if the leaf, or a page above it, is not in memory.
    var page: Page?
    /// The leaf that it would be merged with. Nil once that has been added.
    var sibling: PagePointer?
    var deletedBytes = 0

    @inline(__always) func contains(_ key: UnsafeRawBufferPointer) -> Bool {
      if let upper, compareBytes(key, upper) >= 0 { return false }
      if let lower, compareBytes(key, lower) < 0 { return false }
      return true
    }
  }

  /// The pages to load, without duplicates, in the order in which the batch needs them.
  package private(set) var missing: [PageMissing] = []
  /// False if a missing page has hidden others. Collect the pages again once it is loaded.
  package private(set) var isComplete = true
  /// The leaves and overflow pages that the keys need, whether or not they are in memory.
  package private(set) var pageCount = 0

  private let store: Store
  private let shard: ShardID
  private let pagesMax: Int
  private var root: (pointer: PagePointer, level: UInt8)?
  private var leaves: [Leaf] = []

  /// - Parameter pagesMax: The `pageCount` at which the prefetch `isFull`. It should be a small part of the cache.
  package init(_ store: Store, _ shard: ShardID, pagesMax: Int) {
    self.store = store
    self.shard = shard
    self.pagesMax = pagesMax
    do throws(PageMissing) {
      guard let tree = try store.find(shard)?.pointee.tree.pointee, tree.height > 0 else { return }
      root = (tree.root, UInt8(tree.height - 1))
    } catch { add(hiding: error) }
  }

  package var isFull: Bool { pageCount >= pagesMax }

  /// Adds the pages of one key, which need not exist.
  package mutating func add(_ key: UnsafeRawBufferPointer, for access: Access) {
    let position = visitLeaf(of: key)
    guard access != .inserting, let page = leaves[position].page else { return }
    guard access != .seeking else {
      guard let sibling = leaves[position].sibling, page.count > 0, page.find(key).index == page.count
      else { return }
      leaves[position].sibling = nil
      _ = require(sibling, .tree, level: 0)
      return
    }
    let (index, isFound) = store.hints.find(key, in: page)
    guard isFound else { return }
    if page.isOverflow(index) { addOverflowPages(OverflowList(checked: UnsafeRawBufferPointer(page.stored(index)))) }
    guard access == .deleting, let sibling = leaves[position].sibling else { return }
    leaves[position].deletedBytes += Page.slotCount + page.recordCount(at: index)
    guard page.usedCount - leaves[position].deletedBytes < Store.smallCount else { return }
    leaves[position].sibling = nil
    _ = require(sibling, .tree, level: 0)
  }

  /// Returns whether a key belongs to the leaf of the last key with the same first byte. False while a missing page hides any leaf.
  package func isInLatestLeaf(_ key: UnsafeRawBufferPointer) -> Bool {
    isComplete && leaves.contains { $0.kind == key.first && $0.contains(key) }
  }

  /// Adds the first leaves and overflow pages of the keys in `from..<to`, `countMax` in all. They do not count towards `isFull`.
  package mutating func addRange(from: UnsafeRawBufferPointer, to: UnsafeRawBufferPointer, countMax: Int) {
    for page in store.missingPages(shard, scanning: from, to: to, count: min(countMax, pagesMax)) {
      if page.level > 0 { add(hiding: page) } else { add(page) }
    }
  }

  /// Adds a page without which the caller cannot find its next keys.
  package mutating func add(hiding page: PageMissing) {
    isComplete = false
    add(page)
  }

  package mutating func add(_ page: PageMissing) {
    if !missing.contains(where: { $0.page == page.page }) { missing.append(page) }
  }

  /// Returns the position of the key's leaf in `leaves`.
  @inline(__always) private mutating func visitLeaf(of key: UnsafeRawBufferPointer) -> Int {
    let kind = key.first
    guard let position = leaves.firstIndex(where: { $0.kind == kind }) else {
      leaves.append(descend(to: key))
      return leaves.count - 1
    }
    if !leaves[position].contains(key) { leaves[position] = descend(to: key) }
    return position
  }

  private mutating func descend(to key: UnsafeRawBufferPointer) -> Leaf {
    var leaf = Leaf(kind: key.first)
    guard let root else { return leaf }
    pageCount += 1
    var pointer = root.pointer
    for level in stride(from: root.level, to: 0, by: -1) {
      guard let page = require(pointer, .tree, level: level) else {
        isComplete = false
        return leaf
      }
      let slot = store.hints.childIndex(key, in: page)
      let hasNext = slot + 1 < page.count
      if slot > 0 { leaf.lower = page.key(slot) }
      if hasNext { leaf.upper = page.key(slot + 1) }
      if level == 1, page.count > 1 { leaf.sibling = page.child(hasNext ? slot + 1 : slot - 1) }
      pointer = page.child(slot)
    }
    leaf.page = require(pointer, .tree, level: 0)
    return leaf
  }

  private mutating func addOverflowPages(_ list: OverflowList) {
    pageCount += list.pageCount
    for index in 0..<list.pageCount { _ = require(list.pointer(index), .overflow, level: 0) }
  }

  /// Returns the page if it is in memory, and otherwise adds it to `missing`.
  private mutating func require(_ pointer: PagePointer, _ kind: PageKind, level: UInt8) -> Page? {
    guard let page = store.resident(pointer, kind, level: level) else {
      add(PageMissing(pointer: pointer, kind: kind, level: level))
      return nil
    }
    store.entry(pointer.page).pointee.use.noteAccess()
    return page
  }
}

extension Store {
  /// The frames that batches and their read-ahead can use.
  package var usableFrames: Int { max(1, frames.pointee.framesMax - headroomFrames) }

  /// The frames that do not wait for a checkpoint, and so can hold pages that are read ahead.
  package var cleanFrames: Int { max(1, frames.pointee.framesMax - dirtyCount - frozenCount) }

  /// Whether the pages that wait for a checkpoint leave so few frames that a large batch would soon have to wait for it.
  package var isShortOfCleanFrames: Bool { dirtyCount + frozenCount > 2 * dirtyPagesMax + usableFrames / 32 }

  /// False if every page is in memory, so that nothing can miss.
  package var mayMissPages: Bool { space.pointee.liveCount - residentCount > space.pointee.bitmapCount + 2 }
}
