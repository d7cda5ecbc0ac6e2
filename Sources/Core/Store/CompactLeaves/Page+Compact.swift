// The layout of a compact leaf, which stores small records without the bytes that they share.
//
// It is a tree page of level 0 with a prefix of at least one byte, and byte 23 of its header is 0x80 plus the number of its
// *templates*. A template is the start of several values of one length. The templates precede the page's tail, the first one last:
//
//     template   0      30     bytes, zero-padded
//                30     1      their number, 8 to 30
//                31     1      the length of the values
//
// Its records are either *full records*, as in any other leaf, or *short records*. The top bit of the first 16 tells them apart.
//
//     short      0      2      bits 0 to 5: key length after the prefix; bits 6 to 10: value length after the template;
//                              bits 11 to 14: the template's number from 1, or 0; bit 15: set
//                2      k      the key after the prefix and after the 6 bytes in its slot
//                2 + k  v      the value after the template
//
// A short record has no contiguous key or value, so readers assemble them in a buffer.

/// The first two bytes of a short record.
@usableFromInline struct ShortRecord {
  @usableFromInline let bits: Int

  @inlinable static var flag: Int { 0x8000 }
  @inlinable static var headerCount: Int { 2 }
  /// The key bytes that a slot holds.
  @inlinable static var headCount: Int { 6 }
  static var keyRestMax: Int { 63 }
  static var valueRestMax: Int { 31 }
  /// The longest key and value together, in bytes.
  static var assembledMax: Int { Page.prefixMax + keyRestMax + ValueTemplate.countMax + valueRestMax }
  /// The bytes that assembling a key or a value may overwrite, since it copies in steps of 32.
  static var bufferCount: Int { 128 }

  @inlinable @inline(__always) init(at record: UnsafeRawPointer) {
    bits = Int(UInt16(littleEndian: record.loadUnaligned(as: UInt16.self)))
  }

  @inline(__always) init(keyRest: Int, valueRest: Int, template: Int) {
    bits = Self.flag | template &<< 11 | valueRest &<< 6 | keyRest
  }

  @inlinable @inline(__always) var keyRest: Int { bits & 63 }
  @inlinable @inline(__always) var valueRest: Int { bits &>> 6 & 31 }
  @inlinable @inline(__always) var template: Int { bits &>> 11 & 15 }
  /// The key bytes in the record.
  @inlinable @inline(__always) var keyTailCount: Int { max(0, keyRest &- Self.headCount) }
  @inline(__always) var byteCount: Int { Self.headerCount &+ keyTailCount &+ valueRest }
}

/// The start of several values of one length. The templates of a leaf differ in their first 8 bytes or in that length.
@usableFromInline struct ValueTemplate {
  let start: UnsafeMutableRawPointer

  @inlinable static var byteCount: Int { 32 }
  static var countMin: Int { 8 }
  @inlinable static var countMax: Int { 30 }
  static var perPageMax: Int { 15 }

  @inline(__always) var count: Int { Int(start.load(fromByteOffset: Self.countMax, as: UInt8.self)) }
  @inline(__always) var valueCount: Int { Int(start.load(fromByteOffset: Self.countMax + 1, as: UInt8.self)) }
  @inline(__always) var firstWord: UInt64 { start.loadUnaligned(as: UInt64.self) }
  @inline(__always) var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start, count: count) }

  func set(_ value: UnsafeRawBufferPointer, count: Int) {
    precondition(count >= Self.countMin && count <= min(Self.countMax, value.count), "a template has 8 to 30 bytes")
    start.initializeMemory(as: UInt8.self, repeating: 0, count: Self.byteCount)
    if let source = value.baseAddress { start.copyMemory(from: source, byteCount: count) }
    start.storeBytes(of: UInt8(count), toByteOffset: Self.countMax, as: UInt8.self)
    start.storeBytes(of: UInt8(value.count), toByteOffset: Self.countMax + 1, as: UInt8.self)
  }

  /// Returns whether a value of `valueCount` bytes that starts with `firstWord` starts with the whole template.
  @inline(__always) func isStart(of value: UnsafeRawBufferPointer) -> Bool {
    compareBytes(bytes, UnsafeRawBufferPointer(start: value.baseAddress, count: count), from: Self.countMin) == 0
  }
}

// MARK: Header and templates

extension Page {
  static var compactFlag: UInt8 { 0x80 }

  @inline(__always) var leafFormat: UInt8 {
    get { base.load(fromByteOffset: 23, as: UInt8.self) }
    nonmutating set { base.storeBytes(of: newValue, toByteOffset: 23, as: UInt8.self) }
  }
  @inline(__always) var isCompact: Bool { leafFormat != 0 }
  @inline(__always) var templateCount: Int { Int(leafFormat & ~Page.compactFlag) }
  /// The offset after the highest record byte.
  var heapEnd: Int { Page.contentEnd - templateCount * ValueTemplate.byteCount }

  /// Returns a template by its number, which counts from 1.
  @inline(__always) func template(_ number: Int) -> ValueTemplate {
    ValueTemplate(start: base + (Page.contentEnd &- number &* ValueTemplate.byteCount))
  }

  /// Returns the number of the template that is for the value's first 8 bytes and length, or 0.
  @inline(__always) func templateNumber(resembling value: UnsafeRawBufferPointer) -> Int {
    guard value.count >= ValueTemplate.countMin else { return 0 }
    return templateNumber(firstWord: value.loadUnaligned(as: UInt64.self), valueCount: value.count)
  }

  @inline(__always) private func templateNumber(firstWord: UInt64, valueCount: Int) -> Int {
    var number = templateCount
    while number > 0, template(number).firstWord != firstWord || template(number).valueCount != valueCount {
      number &-= 1
    }
    return number
  }
}

// MARK: Reading

extension Page {
  @inline(__always) static func isShort(_ record: UnsafeRawPointer) -> Bool { keyCount(record) & ShortRecord.flag != 0 }
  @inline(__always) func isShort(_ index: Int) -> Bool { Page.isShort(record(index)) }

  /// Returns whether `stored` is the record's value: the record is not short and has no overflow pages.
  @inline(__always) func hasValueInPlace(_ index: Int) -> Bool { Page.flags(record(index)) == 0 }

  /// Returns the size of a record of either form, without its slot.
  @inline(__always) func recordCount(at index: Int) -> Int {
    let record = record(index)
    return Page.isShort(record) ? ShortRecord(at: record).byteCount : Page.recordCount(record)
  }

  /// Returns the length of the key of a record of either form.
  @inline(__always) func keyCount(at index: Int) -> Int {
    let record = record(index)
    return Page.isShort(record) ? prefixCount &+ ShortRecord(at: record).keyRest : Page.keyCount(record)
  }

  @inline(__always) private func shortRecord(at index: Int) -> ShortRun.Record {
    ShortRun.Record(page: base, prefixCount: prefixCount, slot: slot(index))
  }

  func shortValueCount(_ index: Int) -> Int { shortRecord(at: index).valueCount }

  /// Assembles the key of a short record in a buffer of `ShortRecord.bufferCount` bytes.
  @inline(__always) func assembleKey(_ index: Int, in buffer: UnsafeMutableRawPointer) -> UnsafeRawBufferPointer {
    let record = shortRecord(at: index)
    record.copyKey(to: buffer)
    return UnsafeRawBufferPointer(start: buffer, count: record.keyCount)
  }

  /// Assembles the value of a short record in a buffer of `ShortRecord.bufferCount` bytes.
  @inline(__always) func assembleValue(_ index: Int, in buffer: UnsafeMutableRawPointer) -> UnsafeRawBufferPointer {
    let record = shortRecord(at: index)
    let count = record.valueCount
    record.copyValue(to: buffer)
    return UnsafeRawBufferPointer(start: buffer, count: count)
  }

  /// Returns a copy of the key of a record of either form.
  func copyOfKey(_ index: Int) -> [UInt8] {
    guard isShort(index) else { return Array(key(index)) }
    return Page.copy { assembleKey(index, in: $0) }
  }

  /// Returns a copy of the value of a record of either form, which must not have overflow pages.
  func copyOfInlineValue(_ index: Int) -> [UInt8] {
    guard isShort(index) else { return Array(stored(index)) }
    return Page.copy { assembleValue(index, in: $0) }
  }

  private static func copy(_ assemble: (UnsafeMutableRawPointer) -> UnsafeRawBufferPointer) -> [UInt8] {
    withUnsafeTemporaryAllocation(byteCount: ShortRecord.bufferCount, alignment: 16) { buffer in
      buffer.baseAddress.map { Array(assemble($0)) } ?? []
    }
  }
}

// MARK: Searching

/// What decides the order of two keys that have the same prefix and the same head.
struct KeyTail {
  /// The bytes after the prefix and the head.
  let bytes: UnsafeRawBufferPointer
  /// The key's length after the prefix. A head is padded with zeros, so keys of different lengths can have the same one.
  let restCount: Int

  @inline(__always) init(_ key: UnsafeRawBufferPointer, skip: Int) {
    bytes = UnsafeRawBufferPointer(rebasing: key[min(key.count, skip &+ ShortRecord.headCount)...])
    restCount = key.count &- skip
  }

  @inline(__always) init(ofShort record: UnsafeRawPointer) {
    let short = ShortRecord(at: record)
    bytes = UnsafeRawBufferPointer(start: record + ShortRecord.headerCount, count: short.keyTailCount)
    restCount = short.keyRest
  }

  /// Like `compareBytes`.
  @inline(__always) func compare(with other: KeyTail) -> Int {
    let order = compareBytes(bytes, other.bytes)
    return order != 0 ? order : restCount &- other.restCount
  }
}

extension Page {
  @inline(__always) func keyTail(_ index: Int) -> KeyTail {
    let record = record(index)
    return Page.isShort(record) ? KeyTail(ofShort: record) : KeyTail(Page.key(record), skip: prefixCount)
  }

  /// Like `searchTies`, for a compact leaf. `low` is the first slot with the key's head.
  @inline(never) func searchCompactTies(_ key: UnsafeRawBufferPointer, head: UInt64, from low: Int)
    -> (index: Int, found: Bool)
  {
    let tail = KeyTail(key, skip: prefixCount)
    var start = low
    let hasTies = low + 1 < count && slot(low + 1) & ~0xFFFF == head
    var end = hasTies ? lowerBound(head | 0xFFFF, from: low) : low + 1
    while start < end {
      let middle = (start + end) / 2
      let order = keyTail(middle).compare(with: tail)
      if order == 0 { return (middle, true) }
      if order < 0 { start = middle + 1 } else { end = middle }
    }
    return (start, false)
  }
}

// MARK: Writing

extension Page {
  /// Returns the header of the entry's short record in this compact leaf, or nil if it needs a full one. Its key must start with
  /// the page's prefix.
  @inline(__always) func shortRecord(for entry: RecordBytes) -> ShortRecord? {
    let keyRest = entry.key.count &- prefixCount
    guard !entry.isOverflow, keyRest <= ShortRecord.keyRestMax else { return nil }
    var number = templateNumber(resembling: entry.stored)
    if number > 0, !template(number).isStart(of: entry.stored) { number = 0 }
    let valueRest = entry.stored.count &- (number == 0 ? 0 : template(number).count)
    guard valueRest <= ShortRecord.valueRestMax else { return nil }
    return ShortRecord(keyRest: keyRest, valueRest: valueRest, template: number)
  }

  /// Inserts an entry at slot `index` of a compact leaf, in the form that `shortRecord(for:)` has returned. The gap must be large
  /// enough.
  @inline(__always) func insert(_ entry: RecordBytes, as short: ShortRecord?, at index: Int) {
    let size = entry.entryCount(as: short)
    let old = count
    precondition(index <= old && gapCount >= size, "an inserted record fits in the gap")
    let place = heap - (size - Page.slotCount)
    let record = base + place
    if let short {
      record.storeBytes(of: UInt16(truncatingIfNeeded: short.bits).littleEndian, as: UInt16.self)
      Page.copyLast(short.keyTailCount, of: entry.key, to: record + ShortRecord.headerCount)
      Page.copyLast(short.valueRest, of: entry.stored, to: record + ShortRecord.headerCount + short.keyTailCount)
    } else {
      let stored = Page.writeRecord(
        record, key: entry.key, storedCount: entry.stored.count, isOverflow: entry.isOverflow)
      Page.copyLast(entry.stored.count, of: entry.stored, to: stored)
    }
    heap = place
    if index < old {
      let start = content + index * Page.slotCount
      (start + Page.slotCount).copyMemory(from: start, byteCount: (old - index) * Page.slotCount)
    }
    setSlot(index, Page.head(entry.key, skip: prefixCount) | UInt64(place))
    count = old + 1
  }

  @inline(__always) private static func copyLast(
    _ count: Int, of bytes: UnsafeRawBufferPointer, to target: UnsafeMutableRawPointer
  ) {
    guard count > 0, let start = bytes.baseAddress else { return }
    target.copyMemory(from: start + (bytes.count &- count), byteCount: count)
  }

  /// Replaces this leaf's records by some of a compact leaf's. They keep their prefix, templates and form, and so always fit.
  func setRecords(to range: Range<Int>, of source: Page) {
    precondition(source.isCompact && source.base != base, "the records come from another, compact leaf")
    clear()
    guard !range.isEmpty else { return }
    prefix.copyMemory(from: source.prefix, byteCount: Page.prefixMax)
    prefixCount = source.prefixCount
    copyTemplates(of: source)
    var place = heap
    for index in range {
      let size = source.recordCount(at: index)
      place -= size
      (base + place).copyMemory(from: source.record(index), byteCount: size)
      setSlot(index - range.lowerBound, source.slot(index) & ~0xFFFF | UInt64(place))
    }
    heap = place
    count = range.count
  }

  /// Makes this empty page a compact leaf with the templates of another.
  func copyTemplates(of source: Page) {
    leafFormat = source.leafFormat
    heap = heapEnd
    (base + heap).copyMemory(from: source.base + heap, byteCount: Page.contentEnd - heap)
  }

  /// Replaces this leaf's format and records by those of another, and keeps its identity.
  func setContent(to other: Page) {
    let identityCount = 16
    other.base.copyMemory(from: base, byteCount: identityCount)
    take(other)
  }
}

// MARK: Validation

extension Page {
  /// Returns a description of the first defect in a compact leaf, or nil. The slots must have been found to end below the heap.
  func compactLeafProblem(pageCount: UInt32) -> String? {
    guard level == 0, leafFormat & Page.compactFlag != 0, templateCount <= ValueTemplate.perPageMax else {
      return "unknown page format"
    }
    guard count > 0, prefixCount > 0, prefixCount <= Page.prefixMax else {
      return "compact leaf has no prefix or records"
    }
    for number in 1..<templateCount + 1 {
      let template = template(number)
      guard template.count >= ValueTemplate.countMin,
        template.count <= min(ValueTemplate.countMax, template.valueCount),
        templateNumber(firstWord: template.firstWord, valueCount: template.valueCount) == number
      else { return "template is invalid" }
    }
    var recordBytes = 0
    for index in 0..<count {
      if let problem = compactRecordProblem(index, pageCount: pageCount) { return problem }
      recordBytes += recordCount(at: index)
      guard index > 0 else { continue }
      let previous = slot(index - 1) & ~0xFFFF
      let head = slot(index) & ~0xFFFF
      guard previous < head || previous == head && keyTail(index - 1).compare(with: keyTail(index)) < 0 else {
        return "keys out of order"
      }
    }
    return recordBytes + garbage == heapEnd - heap ? nil : "records and garbage do not fill the heap"
  }

  @inline(__always) private func compactRecordProblem(_ index: Int, pageCount: UInt32) -> String? {
    let place = Int(slot(index) & 0xFFFF)
    guard place >= heap, place + ShortRecord.headerCount <= heapEnd else { return "record is outside the heap" }
    guard place + recordCount(at: index) <= heapEnd else { return "record extends beyond the page" }
    guard isShort(index) else { return recordProblem(index, pageCount: pageCount) ?? prefixProblem(index) }
    let short = ShortRecord(at: base + place)
    guard short.template <= templateCount else { return "record refers to a missing template" }
    guard short.template == 0 || shortValueCount(index) == template(short.template).valueCount else {
      return "value does not match its template"
    }
    let padding = (slot(index) & ~0xFFFF) << UInt64(8 * min(short.keyRest, ShortRecord.headCount))
    return padding == 0 ? nil : "slot head does not match its key"
  }
}
