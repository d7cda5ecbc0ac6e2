// Changing the records of a tree page: insert, remove, rebuild.

extension Page {
  /// Returns the size of a record in bytes, including its slot.
  @inline(__always) static func entryCount(keyCount: Int, storedCount: Int) -> Int {
    slotCount + recordHeaderCount + keyCount + storedCount
  }

  /// Inserts a record at slot `index` and returns the address of its stored bytes, which the caller must fill
  /// immediately. The gap must be large enough.
  func insert(
    at index: Int, key: UnsafeRawBufferPointer, storedCount: Int, isOverflow: Bool
  ) -> UnsafeMutableRawPointer {
    let size = Page.recordHeaderCount + key.count + storedCount
    let old = count
    precondition(index <= old && gapCount >= size + Page.slotCount, "an inserted record fits in the gap")
    assert(!isCompact, "a compact leaf cannot change its prefix in place")
    var head: UInt64 = 0
    if index >= firstKeyed {
      admit(key)
      head = Page.head(key, skip: prefixCount)
    }
    let place = heap - size
    let stored = Page.writeRecord(base + place, key: key, storedCount: storedCount, isOverflow: isOverflow)
    heap = place
    let start = base + Page.headerCount + index * Page.slotCount
    (start + Page.slotCount).copyMemory(from: start, byteCount: (old - index) * Page.slotCount)
    setSlot(index, head | UInt64(place))
    count = old + 1
    return stored
  }

  static func writeRecord(
    _ record: UnsafeMutableRawPointer, key: UnsafeRawBufferPointer, storedCount: Int, isOverflow: Bool
  ) -> UnsafeMutableRawPointer {
    let field = UInt16(storedCount) | (isOverflow ? overflowFlag : 0)
    record.storeBytes(of: UInt16(key.count).littleEndian, as: UInt16.self)
    record.storeBytes(of: field.littleEndian, toByteOffset: 2, as: UInt16.self)
    let body = record + recordHeaderCount
    if let start = key.baseAddress { body.copyMemory(from: start, byteCount: key.count) }
    return body + key.count
  }

  /// Lengthens the stored bytes of an inline record, which the caller must then fill. The start of the record and the heap
  /// below it move into the gap, which must be large enough.
  func growRecord(at index: Int, by extra: Int) {
    precondition(extra > 0 && extra <= gapCount && !isOverflow(index), "a grown record fits in the gap")
    let place = slot(index) & 0xFFFF
    let storedCount = stored(index).count + extra
    moveDown(heap..<Int(place) + Page.recordHeaderCount + key(index).count, by: extra)
    heap -= extra
    for other in 0..<count {
      let old = slot(other)
      setSlot(other, old & 0xFFFF <= place ? old &- UInt64(truncatingIfNeeded: extra) : old)
    }
    record(index).storeBytes(of: UInt16(storedCount).littleEndian, toByteOffset: 2, as: UInt16.self)
  }

  /// Shortens the stored bytes of an inline record, which the caller must then fill. The bytes after them become garbage.
  func shrinkRecord(at index: Int, by surplus: Int) {
    let storedCount = stored(index).count - surplus
    precondition(surplus > 0 && storedCount >= 0 && hasValueInPlace(index), "a record shrinks within its value")
    record(index).storeBytes(of: UInt16(storedCount).littleEndian, toByteOffset: 2, as: UInt16.self)
    garbage += surplus
  }

  /// `memmove` would use a string instruction, which copies single bytes if the distance is short.
  private func moveDown(_ range: Range<Int>, by distance: Int) {
    var source = base + range.lowerBound
    let end = base + range.upperBound
    for _ in 0..<range.count / 32 {
      let bytes = source.loadUnaligned(as: SIMD4<UInt64>.self)
      (source - distance).storeBytes(of: bytes, as: SIMD4<UInt64>.self)
      source += 32
    }
    (source - distance).copyMemory(from: source, byteCount: end - source)
  }

  /// Removes a record. Its bytes become garbage.
  func remove(at index: Int) {
    let rest = count - 1
    precondition(index <= rest, "the removed record exists")
    let place = Int(slot(index) & 0xFFFF)
    let size = recordCount(at: index)
    let start = base + Page.headerCount + index * Page.slotCount
    start.copyMemory(from: start + Page.slotCount, byteCount: (rest - index) * Page.slotCount)
    count = rest
    if rest == 0 {
      heap = Page.contentEnd
      garbage = 0
      leafFormat = 0
    } else if place == heap {
      heap = place + size
    } else {
      garbage += size
    }
  }
}

// MARK: Prefix

extension Page {
  /// Adjusts the page's prefix so that `key` shares it. The first key sets the prefix; later keys can only shorten it.
  @inline(__always) private func admit(_ key: UnsafeRawBufferPointer) {
    if count <= firstKeyed {
      setPrefix(key, count: min(key.count, Page.prefixMax))
    } else if prefixCount > 0, compareWithPrefix(key, prefixCount) != 0 {
      let shared = sharedCount(key, prefixBytes)
      setPrefix(key, count: shared)
      rebuildHeads()
    }
  }

  func setPrefix(_ key: UnsafeRawBufferPointer, count: Int) {
    prefix.initializeMemory(as: UInt8.self, repeating: 0, count: Page.prefixMax)
    if let start = key.baseAddress { prefix.copyMemory(from: start, byteCount: count) }
    prefixCount = count
  }

  private func rebuildHeads() {
    let skip = prefixCount
    for index in firstKeyed..<max(firstKeyed, count) {
      setSlot(index, Page.head(key(index), skip: skip) | slot(index) & 0xFFFF)
    }
  }
}

// MARK: Rebuilding: clear, append in key order, finish

extension Page {
  func clear() {
    count = 0
    heap = Page.contentEnd
    garbage = 0
    leafFormat = 0
    setPrefix(UnsafeRawBufferPointer(start: nil, count: 0), count: 0)
  }

  /// Appends a copy of another page's record. The page is not searchable until `finish` is called.
  func append(_ record: UnsafeRawPointer) {
    assert(!isCompact && !Page.isShort(record), "only plain leaves are rebuilt record by record")
    let size = Page.recordCount(record)
    let place = allocateRecord(size)
    (base + place).copyMemory(from: record, byteCount: size)
  }

  /// Appends a copy of another page's record under a different key.
  func append(_ record: UnsafeRawPointer, key: UnsafeRawBufferPointer) {
    let storedCount = Page.storedCount(record)
    let stored = append(key: key, storedCount: storedCount, isOverflow: Page.isOverflow(record))
    stored.copyMemory(
      from: record + Page.recordHeaderCount + Page.keyCount(record), byteCount: storedCount)
  }

  func append(key: UnsafeRawBufferPointer, storedCount: Int, isOverflow: Bool) -> UnsafeMutableRawPointer {
    let place = allocateRecord(Page.recordHeaderCount + key.count + storedCount)
    return Page.writeRecord(base + place, key: key, storedCount: storedCount, isOverflow: isOverflow)
  }

  private func allocateRecord(_ size: Int) -> Int {
    precondition(gapCount >= size + Page.slotCount, "records are distributed so that they fit")
    let place = heap - size
    setSlot(count, UInt64(place))
    heap = place
    count += 1
    return place
  }

  /// Computes the longest prefix and all heads.
  func finish() {
    let first = firstKeyed
    guard count > first else { return }
    let low = key(first)
    setPrefix(low, count: sharedCount(low, key(count - 1), limit: Page.prefixMax))
    rebuildHeads()
  }

  /// Packs the records so that all free bytes are in the gap. `scratch` is a 16 KiB work buffer.
  func compact(scratch: UnsafeMutableRawPointer) {
    let tidy = Page(scratch)
    tidy.begin(as: self)
    if isCompact {
      tidy.setRecords(to: 0..<count, of: self)
    } else {
      tidy.setPlainRecords(toThoseOf: self)
    }
    take(tidy)
  }

  /// Copies all records of a plain page into this empty one. A full leaf does this whenever a record replaces a deleted one, so
  /// adjacent records are copied together, and the slots keep their heads unless the prefix becomes longer.
  private func setPlainRecords(toThoseOf source: Page) {
    let total = source.count
    var place = Page.contentEnd
    var first = 0
    while first < total {
      var low = Int(source.slot(first) & 0xFFFF)
      let high = low + Page.recordCount(source.base + low)
      var end = first + 1
      while end < total {
        let next = Int(source.slot(end) & 0xFFFF)
        guard next + Page.recordCount(source.base + next) == low else { break }
        low = next
        end += 1
      }
      let distance = place - high
      place = low + distance
      precondition(place >= Page.headerCount + total * Page.slotCount, "the records of a page fit into a page")
      (base + place).copyMemory(from: source.base + low, byteCount: high - low)
      for index in first..<end { setSlot(index, source.slot(index) &+ UInt64(truncatingIfNeeded: distance)) }
      first = end
    }
    heap = place
    count = total
    guard total > firstKeyed else { return }
    let lowest = key(firstKeyed)
    setPrefix(lowest, count: sharedCount(lowest, key(total - 1), limit: Page.prefixMax))
    if prefixCount != source.prefixCount { rebuildHeads() }
  }

  /// Initializes this page as an empty page with the header of `other`. The gap is not cleared.
  func begin(as other: Page) {
    base.copyMemory(from: other.base, byteCount: Page.headerCount)
    clear()
  }

  /// Copies the slots and records of `other`, which was initialized from this page with `begin(as:)`.
  func take(_ other: Page) {
    base.copyMemory(from: other.base, byteCount: Page.headerCount + other.count * Page.slotCount)
    (base + other.heap).copyMemory(from: other.base + other.heap, byteCount: Page.contentEnd - other.heap)
  }

  /// Zeroes the gap between slots and records. Needed when the frame previously held other data.
  func clearGap() {
    (base + heap - gapCount).initializeMemory(as: UInt8.self, repeating: 0, count: gapCount)
  }
}
