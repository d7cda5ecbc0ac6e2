/// The contents of a record, apart from any page.
struct RecordBytes {
  let key: UnsafeRawBufferPointer
  /// The value or its overflow list.
  let stored: UnsafeRawBufferPointer
  let isOverflow: Bool

  /// Returns the size with the slot, in bytes, as a short record or, for nil, as a full one.
  @inline(__always) func entryCount(as short: ShortRecord?) -> Int {
    guard let short else { return Page.entryCount(keyCount: key.count, storedCount: stored.count) }
    return Page.slotCount &+ short.byteCount
  }
}

/// Builds leaves of either format from the records of other leaves.
///
/// It holds a sequence of entries, and writes a range of them into a page of its own. Nothing else changes, so a caller can try
/// several ranges. The entries of full records point into their leaves, which must stay unchanged until the last page is built.
struct LeafBuilder {
  /// The page that `build` writes into. A split needs both.
  let left = LeafBuilder.allocatePage()
  let right = LeafBuilder.allocatePage()
  private(set) var count = 0

  private let entries = UnsafeMutablePointer<RecordBytes>.allocate(capacity: countMax)
  /// The keys and values of short records.
  private let assembled = UnsafeMutableRawPointer.allocate(
    byteCount: countMax * ShortRecord.assembledMax + ShortRecord.bufferCount, alignment: 16)
  private var assembledCount = 0
  private let sightings = UnsafeMutablePointer<Sighting>.allocate(capacity: sightingCount)

  /// As many of the smallest records as fit into a page, and a new one.
  private static var countMax: Int { Page.contentCount / (Page.slotCount + ShortRecord.headerCount) + 1 }

  private static func allocatePage() -> Page {
    let page = Page(UnsafeMutableRawPointer.allocate(byteCount: Page.byteCount, alignment: 64))
    page.format(kind: .tree, level: 0, id: PageID(0), birth: Epoch(0))
    return page
  }

  func deallocate() {
    left.base.deallocate()
    right.base.deallocate()
    entries.deallocate()
    assembled.deallocate()
    sightings.deallocate()
  }

  subscript(position: Int) -> RecordBytes {
    precondition(position >= 0 && position < count, "the entry exists")
    return entries[position]
  }

  // MARK: Collecting entries, in key order

  mutating func removeAll() {
    count = 0
    assembledCount = 0
  }

  @inline(__always) mutating func append(_ entry: RecordBytes) {
    precondition(count < Self.countMax, "the entries come from at most a page of records")
    (entries + count).initialize(to: entry)
    count += 1
  }

  mutating func append(_ range: Range<Int>, of leaf: Page) {
    precondition(count + range.count <= Self.countMax, "the entries come from at most a page of records")
    for index in range {
      guard leaf.isShort(index) else {
        let stored = UnsafeRawBufferPointer(leaf.stored(index))
        append(RecordBytes(key: leaf.key(index), stored: stored, isOverflow: leaf.isOverflow(index)))
        continue
      }
      let key = leaf.assembleKey(index, in: assembled + assembledCount)
      let value = leaf.assembleValue(index, in: assembled + assembledCount + key.count)
      assembledCount += key.count + value.count
      append(RecordBytes(key: key, stored: value, isOverflow: false))
    }
  }

  // MARK: Building

  /// Returns the bytes that the entries take as full records.
  func plainBytes(_ range: Range<Int>) -> Int {
    var bytes = 0
    for position in range { bytes &+= entries[position].entryCount(as: nil) }
    return bytes
  }

  /// Builds a plain leaf. The entries must fit.
  func buildPlain(_ range: Range<Int>, in page: Page) {
    page.clear()
    for position in range {
      let entry = entries[position]
      let target = page.append(key: entry.key, storedCount: entry.stored.count, isOverflow: entry.isOverflow)
      if let source = entry.stored.baseAddress { target.copyMemory(from: source, byteCount: entry.stored.count) }
    }
    page.finish()
  }

  /// Builds a compact leaf with the longest prefix. Returns false if the keys have none, or the leaf would use more than `bytesMax`.
  ///
  /// - Parameter source: A compact leaf whose templates are used instead of new ones. None of its records then grows, unless the
  ///   prefix is shorter than its own.
  func buildCompact(_ range: Range<Int>, in page: Page, bytesMax: Int, withTemplatesOf source: Page? = nil) -> Bool {
    precondition(!range.isEmpty && range.upperBound <= count, "a compact leaf has records")
    let first = entries[range.lowerBound].key
    let prefixCount = sharedCount(first, entries[range.upperBound - 1].key, limit: Page.prefixMax)
    guard prefixCount > 0 else { return false }
    page.clear()
    page.setPrefix(first, count: prefixCount)
    if let source { page.copyTemplates(of: source) } else { chooseTemplates(range, in: page) }
    var used = page.usedCount
    for position in range {
      let entry = entries[position]
      let short = page.shortRecord(for: entry)
      used += entry.entryCount(as: short)
      guard used <= bytesMax else { return false }
      page.insert(entry, as: short, at: position - range.lowerBound)
    }
    return true
  }

  // MARK: Choosing templates

  /// The values so far that have the same length and first 8 bytes. Other values with the same hash displace it.
  private struct Sighting {
    var word: UInt64 = 0
    var valueCount = 0
    var count: Int32 = 0
    var firstPosition: Int32 = 0
  }

  private static var sightingCount: Int { 64 }
  /// A template takes about as much space as it saves in two records.
  private static var usesMin: Int32 { 3 }

  /// Groups the values by their length and first 8 bytes, and gives the first groups that reach `usesMin` their common start as a template.
  private func chooseTemplates(_ range: Range<Int>, in page: Page) {
    sightings.initialize(repeating: Sighting(), count: Self.sightingCount)
    page.leafFormat = Page.compactFlag
    for position in range {
      let value = entries[position].stored
      guard !entries[position].isOverflow, value.count >= ValueTemplate.countMin,
        value.count <= ValueTemplate.countMax + ShortRecord.valueRestMax
      else { continue }
      let number = page.templateNumber(resembling: value)
      if number > 0 {
        let template = page.template(number)
        if !template.isStart(of: value) { template.set(value, count: sharedCount(template.bytes, value)) }
      } else if page.templateCount < ValueTemplate.perPageMax, let first = sight(value, at: position) {
        page.leafFormat += 1
        page.template(page.templateCount).set(value, count: sharedCount(first, value, limit: ValueTemplate.countMax))
      }
    }
    page.heap = page.heapEnd
  }

  /// Counts a value. Returns the first one of its group if the group now deserves a template.
  @inline(__always) private func sight(_ value: UnsafeRawBufferPointer, at position: Int) -> UnsafeRawBufferPointer? {
    let word = value.loadUnaligned(as: UInt64.self)
    let sighting = sightings + Int(((word &+ UInt64(value.count)) &* 0x9E37_79B9_7F4A_7C15) >> 58)
    if sighting.pointee.word != word || sighting.pointee.valueCount != value.count {
      sighting.pointee = Sighting(word: word, valueCount: value.count, count: 0, firstPosition: Int32(position))
    }
    sighting.pointee.count += 1
    return sighting.pointee.count < Self.usesMin ? nil : entries[Int(sighting.pointee.firstPosition)].stored
  }
}
