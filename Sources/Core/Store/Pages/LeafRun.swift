import FSPrimitives

/// Consecutive records of one leaf, in the order of a scan. It is valid until the next call that may change or load pages.
///
/// A scan of many rows loops over such runs, so that it finds the page and compares with its bound once for each leaf. The
/// accessors are inlined into that loop, and therefore repeat the layout of a record from `Page`.
///
/// A compact leaf is read in several runs, whose records the cursor expands in its own memory. Such a run is valid only while the
/// cursor exists, and until the cursor has returned two further runs that have records.
@usableFromInline package struct LeafRun {
  /// The number of readable bytes that follow every key and every value in a page.
  @inlinable package static var slackBytes: Int { 32 }

  @usableFromInline package let count: Int
  /// Whether the leaf has a further record, which is beyond the scan's bound.
  package let reachesBound: Bool
  /// Whether the record after the run is in the same leaf.
  let stopsInLeaf: Bool
  let isForward: Bool
  @usableFromInline let page: UnsafeRawPointer
  /// The slot of the first record, and the distance to the next one in bytes.
  @usableFromInline let slots: UnsafeRawPointer
  @usableFromInline let step: Int

  init(_ leaf: Page, first: Int, count: Int, isForward: Bool, reachesBound: Bool, stopsInLeaf: Bool) {
    assert(Self.slackBytes <= Page.tailCount, "the tail of a page is the slack of its last record")
    self.count = count
    self.reachesBound = reachesBound
    self.stopsInLeaf = stopsInLeaf
    self.isForward = isForward
    page = UnsafeRawPointer(leaf.base)
    slots = UnsafeRawPointer(leaf.content) + first * Page.slotCount
    step = isForward ? Page.slotCount : -Page.slotCount
  }

  /// Creates a run of the records that `RunBuffers.expand` has returned.
  init(expanded start: UnsafeRawPointer, count: Int, isForward: Bool, reachesBound: Bool, stopsInLeaf: Bool) {
    self.count = count
    self.reachesBound = reachesBound
    self.stopsInLeaf = stopsInLeaf
    self.isForward = isForward
    page = start
    slots = start
    step = Page.slotCount
  }

  @inlinable @inline(__always) func record(_ index: Int) -> UnsafeRawPointer {
    precondition(UInt(bitPattern: index) < UInt(bitPattern: count), "the run has the record")
    return page + Int(UInt16(littleEndian: slots.load(fromByteOffset: index &* step, as: UInt16.self)))
  }

  /// Returns a record. Its value is nil if it is in overflow pages, and `Cursor.value(at:in:)` then returns it.
  @inlinable @inline(__always) package subscript(index: Int) -> (
    key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?
  ) {
    let record = record(index)
    let keyCount = Int(UInt16(littleEndian: record.loadUnaligned(as: UInt16.self)))
    // The flag for overflow pages is the sign bit.
    let valueCount = Int(Int16(littleEndian: record.loadUnaligned(fromByteOffset: 2, as: Int16.self)))
    let key = UnsafeRawBufferPointer(start: record + 4, count: keyCount)
    return (key, valueCount < 0 ? nil : UnsafeRawBufferPointer(start: record + 4 + keyCount, count: valueCount))
  }

  /// Prefetches a record that follows this one soon. Records lie in insertion order, which the hardware cannot predict.
  @inlinable @inline(__always) package func prefetchRecord(after index: Int) {
    guard index &+ 8 < count else { return }
    let record = record(index &+ 8)
    prefetch(record)
    prefetch(record + 64)
    prefetch(record + 127)
  }

  /// Prefetches the start of a record, if the run has it. This suits wide records, of which a leaf has few.
  @inlinable @inline(__always) package func prefetchHeader(at index: Int) {
    if index < count { prefetch(record(index), bytes: 128) }
  }
}
