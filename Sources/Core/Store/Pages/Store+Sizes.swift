extension Store {
  /// The size of a page, and of each superblock, in bytes.
  package static let pageBytes = Page.byteCount

  /// Returns the bytes that a record takes in a plain leaf, and the number of its overflow pages.
  package static func space(keyCount: Int, valueCount: Int) -> (leafBytes: Int, overflowPages: Int) {
    guard !isInline(keyCount: keyCount, valueCount: valueCount) else {
      return (Page.entryCount(keyCount: keyCount, storedCount: valueCount), 0)
    }
    let leafBytes = Page.entryCount(keyCount: keyCount, storedCount: OverflowList.byteCount(valueCount))
    return (leafBytes, OverflowList.pageCount(valueCount))
  }
}
