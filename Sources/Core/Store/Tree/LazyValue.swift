/// A record's value that has not been assembled from its overflow pages, for a reader that needs only parts of it.
///
/// It is valid until the next call that may change or load pages.
package struct LazyValue {
  unowned(unsafe) let store: Store
  let leaf: Page
  let slot: Int

  package var count: Int { leaf.valueCount(slot) }

  /// Returns all bytes. They are valid for as long as the result of `Cursor.value` is.
  package func whole() throws(PageMissing) -> UnsafeRawBufferPointer { try store.value(of: leaf, slot) }

  /// Returns the bytes from an offset on that lie in one page, of which there is at least one.
  package func piece(at offset: Int) throws(PageMissing) -> UnsafeRawBufferPointer {
    precondition(offset >= 0 && offset < count, "the offset lies within the value")
    let stored = store.stored(of: leaf, slot)
    guard leaf.isOverflow(slot) else { return UnsafeRawBufferPointer(rebasing: stored[offset...]) }
    let list = OverflowList(checked: stored)
    let (index, start) = offset.quotientAndRemainder(dividingBy: Page.contentCount)
    let page = try store.access(list.pointer(index), .overflow, level: 0)
    return UnsafeRawBufferPointer(start: page.content + start, count: list.chunkLength(index) - start)
  }
}
