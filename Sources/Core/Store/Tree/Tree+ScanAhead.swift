// Finds the pages that a forward scan is going to miss, so that they can be read together and ahead of the scan.

import FSPrimitives

extension Store {
  /// Returns the pages that are not in memory among the next `count` leaves and overflow pages of a scan of `from..<to`, in the
  /// order of the scan.
  ///
  /// The search ends at an inner page that is missing, so a caller that wants all pages loads the result and calls again. `count`
  /// is limited to an eighth of the cache. The pages that are in memory count as used, so that they stay until the scan reaches them.
  package func missingPages(
    _ shard: ShardID, scanning from: UnsafeRawBufferPointer, to: UnsafeRawBufferPointer, count: Int
  ) -> [PageMissing] {
    guard count > 0, compareBytes(from, to) < 0 else { return [] }
    var search = ScanAhead(store: self, from: from, to: to, pagesLeft: min(count, frames.pointee.framesMax / 8))
    do throws(PageMissing) {
      guard let tree = try find(shard)?.pointee.tree.pointee, tree.height > 0 else { return [] }
      try search.visit(tree.root, level: UInt8(tree.height - 1))
    } catch { search.missing.append(error) }
    return search.missing
  }

  /// After a scan of `from..<to` has missed a page, saves the other missing ones among its next `count` for `takeReadAhead`.
  package func noteReadAhead(
    _ shard: ShardID, scanning from: UnsafeRawBufferPointer, to: UnsafeRawBufferPointer, count: Int
  ) {
    for page in missingPages(shard, scanning: from, to: to, count: count) { noteReadAhead(page) }
  }
}

private struct ScanAhead {
  let store: Store
  let from: UnsafeRawBufferPointer
  let to: UnsafeRawBufferPointer
  var pagesLeft: Int
  var missing: [PageMissing] = []
  /// The overflow pages that a missing leaf is assumed to have: as many as the last leaf that was in memory.
  var overflowPagesPerLeaf = 0

  /// Visits a subtree. Throws an inner page that is missing.
  mutating func visit(_ pointer: PagePointer, level: UInt8) throws(PageMissing) {
    guard level > 0 else { return visitLeaf(pointer) }
    let page = try store.access(pointer, .tree, level: level)
    for slot in page.childIndex(from)...page.childIndex(to) {
      guard pagesLeft > 0 else { return }
      try visit(page.child(slot), level: level - 1)
    }
  }

  private mutating func visitLeaf(_ pointer: PagePointer) {
    guard let leaf = take(pointer, .tree) else {
      pagesLeft -= overflowPagesPerLeaf
      return
    }
    let wanted = leaf.find(from).index..<leaf.find(to).index
    overflowPagesPerLeaf = 0
    for slot in 0..<leaf.count where leaf.isOverflow(slot) {
      let list = OverflowList(checked: UnsafeRawBufferPointer(leaf.stored(slot)))
      overflowPagesPerLeaf += list.pageCount
      guard wanted.contains(slot) else { continue }
      for index in 0..<list.pageCount where pagesLeft > 0 { _ = take(list.pointer(index), .overflow) }
    }
  }

  /// Counts a leaf or an overflow page, and returns it if it is in memory.
  private mutating func take(_ pointer: PagePointer, _ kind: PageKind) -> Page? {
    pagesLeft -= 1
    do throws(PageMissing) { return try store.access(pointer, kind, level: 0) } catch {
      missing.append(error)
      return nil
    }
  }
}
