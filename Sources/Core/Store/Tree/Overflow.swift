// Values too large for a leaf are split across overflow pages, which the leaf's record lists.
//
//     stored bytes of the record   0      4       value length
//                                  4      16 n    pointers to the pages, in order; all but the last are full

import FSPrimitives

/// The stored bytes of a record whose value is in overflow pages.
struct OverflowList {
  let bytes: UnsafeRawBufferPointer

  static func pageCount(_ valueCount: Int) -> Int { (valueCount + Page.contentCount - 1) / Page.contentCount }
  static func byteCount(_ valueCount: Int) -> Int { 4 + pageCount(valueCount) * PagePointer.byteCount }
  static let byteCountMax = byteCount(StoreLimits.valueCountMax)

  /// Returns nil if the list's length does not match the value's length.
  init?(_ bytes: UnsafeRawBufferPointer) {
    self.bytes = bytes
    guard bytes.count >= 4, valueCount <= StoreLimits.valueCountMax,
      bytes.count == OverflowList.byteCount(valueCount)
    else { return nil }
  }

  /// Wraps the bytes of a record that has already been validated.
  init(checked bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

  var valueCount: Int { Int(UInt32(littleEndian: bytes.loadUnaligned(as: UInt32.self))) }
  var pageCount: Int { OverflowList.pageCount(valueCount) }
  func pointer(_ index: Int) -> PagePointer {
    guard let base = bytes.baseAddress else { preconditionFailure("an overflow list is not empty") }
    return PagePointer(from: base + 4 + index * PagePointer.byteCount)
  }
  /// Returns the number of value bytes on page `index`.
  func chunkLength(_ index: Int) -> Int { min(Page.contentCount, valueCount - index * Page.contentCount) }
}

extension Page {
  /// Returns the length of a value, whether it is inline or in overflow pages.
  func valueCount(_ index: Int) -> Int {
    if isShort(index) { return shortValueCount(index) }
    let stored = UnsafeRawBufferPointer(stored(index))
    return isOverflow(index) ? OverflowList(checked: stored).valueCount : stored.count
  }
}

extension Store {
  /// Returns whether a value of this size is stored in the leaf.
  static func isInline(keyCount: Int, valueCount: Int) -> Bool {
    valueCount <= StoreLimits.inlineValueCountMax
      && Page.entryCount(keyCount: keyCount, storedCount: valueCount) <= StoreLimits.leafEntryCountMax
  }

  /// Writes the value to new pages and returns the list to store in the record, valid until the next call. Overflow
  /// pages never change, so they are sealed immediately.
  func writeOverflow(_ value: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    let list = UnsafeRawBufferPointer(start: overflowScratch, count: OverflowList.byteCount(value.count))
    overflowScratch.storeBytes(of: UInt32(value.count).littleEndian, as: UInt32.self)
    for index in 0..<OverflowList.pageCount(value.count) {
      let start = index * Page.contentCount
      let chunk = UnsafeRawBufferPointer(rebasing: value[start..<min(start + Page.contentCount, value.count)])
      let page = newPage(.overflow, level: 0)
      page.payloadCount = chunk.count
      if let bytes = chunk.baseAddress { page.content.copyMemory(from: bytes, byteCount: chunk.count) }
      PagePointer(page: page.id, checksum: checksum(page), birth: epoch)
        .store(to: overflowScratch + 4 + index * PagePointer.byteCount)
    }
    return list
  }

  func freeOverflow(_ list: OverflowList) {
    for index in 0..<list.pageCount { free(list.pointer(index)) }
  }

  /// Returns the key of a leaf's record, which is valid for as long as the result of `Cursor.key` is.
  @inline(__always) func key(of leaf: Page, _ index: Int) -> UnsafeRawBufferPointer {
    leaf.isShort(index) ? compactLeaves.key(ofShort: index, in: leaf) : leaf.key(index)
  }

  /// Returns the value or the overflow list of a leaf's record, which is valid for as long as the result of `Cursor.key` is.
  @inline(__always) func stored(of leaf: Page, _ index: Int) -> UnsafeRawBufferPointer {
    leaf.isShort(index) ? compactLeaves.value(ofShort: index, in: leaf) : UnsafeRawBufferPointer(leaf.stored(index))
  }

  /// Returns a record's value, either in place or assembled in a buffer.
  @inline(__always) func value(of page: Page, _ index: Int) throws(PageMissing) -> UnsafeRawBufferPointer {
    if page.hasValueInPlace(index) { return UnsafeRawBufferPointer(page.stored(index)) }
    return try assembleValue(of: page, index)
  }

  @inline(never) private func assembleValue(of leaf: Page, _ index: Int) throws(PageMissing) -> UnsafeRawBufferPointer {
    if leaf.isShort(index) { return compactLeaves.value(ofShort: index, in: leaf) }
    let list = OverflowList(checked: UnsafeRawBufferPointer(leaf.stored(index)))
    // Copy nothing until all pages are in memory.
    try requireAll(list)
    reserveValueScratch(list.valueCount)
    guard let target = valueScratch.baseAddress else { preconditionFailure("the scratch buffer is allocated") }
    for index in 0..<list.pageCount {
      let page = try access(list.pointer(index), .overflow, level: 0)
      (target + index * Page.contentCount).copyMemory(from: page.content, byteCount: list.chunkLength(index))
    }
    return UnsafeRawBufferPointer(start: target, count: list.valueCount)
  }

  /// Throws the first missing page and saves the others for `takeReadAhead`, because a disk reads many pages in about
  /// the time it takes to read one.
  private func requireAll(_ list: OverflowList) throws(PageMissing) {
    readAhead.removeAll(keepingCapacity: true)
    var first: PageMissing?
    for index in 0..<list.pageCount {
      do throws(PageMissing) { _ = try access(list.pointer(index), .overflow, level: 0) } catch {
        if first == nil { first = error } else { readAhead.append(error) }
      }
    }
    if let first { throw first }
  }

  private static let readAheadMax = 64

  /// After a miss, saves the next pages that a read of `key` will miss for `takeReadAhead`: a page on the path to its
  /// leaf, or else its overflow pages. Returns false once the list is full.
  package func noteReadAhead(_ shard: ShardID, _ key: UnsafeRawBufferPointer) -> Bool {
    do throws(PageMissing) {
      guard try valueCountToWrite(shard, key) > 0 else { return true }
      let (leaf, index) = (path[0].page, state.pointee.walk.index)
      guard leaf.isOverflow(index) else { return true }
      let list = OverflowList(checked: UnsafeRawBufferPointer(leaf.stored(index)))
      for number in 0..<list.pageCount where resident(list.pointer(number), .overflow, level: 0) == nil {
        noteReadAhead(PageMissing(pointer: list.pointer(number), kind: .overflow, level: 0))
      }
    } catch { noteReadAhead(error) }
    return readAhead.count < Store.readAheadMax
  }

  func noteReadAhead(_ missing: PageMissing) {
    if readAhead.count < Store.readAheadMax, !readAhead.contains(missing) { readAhead.append(missing) }
  }

  /// Returns and clears the other pages that a read needs besides the one it just missed.
  package func takeReadAhead() -> [PageMissing] {
    defer { readAhead.removeAll(keepingCapacity: true) }
    return readAhead
  }

  private func reserveValueScratch(_ count: Int) {
    guard valueScratch.count < count else { return }
    valueScratch.deallocate()
    valueScratch = .allocate(byteCount: max(count, 64 * 1024), alignment: 16)
  }

  func checksum(_ page: Page) -> UInt32 {
    crc32c(UnsafeRawBufferPointer(start: page.base, count: Page.byteCount))
  }
}
