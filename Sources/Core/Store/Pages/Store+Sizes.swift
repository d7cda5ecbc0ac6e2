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

  /// Returns the bytes that a record takes in a compact leaf whose keys share `prefixCount` bytes, if its value has no template.
  /// Returns nil if it would be a full record.
  package static func compactSpace(keyCount: Int, prefixCount: Int, valueCount: Int) -> Int? {
    let keyRest = keyCount - min(prefixCount, Page.prefixMax)
    guard keyRest <= ShortRecord.keyRestMax, valueCount <= ShortRecord.valueRestMax else { return nil }
    return Page.slotCount + ShortRecord(keyRest: keyRest, valueRest: valueCount, template: 0).byteCount
  }
}
