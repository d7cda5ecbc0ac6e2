// Key search in a tree page: compare the prefix, then the slots as integers, and the full keys only on ties.

import FSPrimitives

/// Compares lexicographically and returns a negative, zero or positive value if `a` sorts before, equal to or after
/// `b`. The bytes before `start` must be known to be equal.
@inline(__always) package func compareBytes(
  _ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer, from start: Int = 0
) -> Int {
  let shared = min(a.count, b.count)
  guard let x = a.baseAddress, let y = b.baseAddress else { return a.count - b.count }
  var offset = start
  while offset &+ 8 <= shared {
    let p = x.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
    let q = y.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
    if p != q { return UInt64(bigEndian: p) < UInt64(bigEndian: q) ? -1 : 1 }
    offset &+= 8
  }
  if offset < shared, shared >= 8 {
    // Compare the last eight bytes. Any that were already compared are equal, so the overlap is harmless.
    offset = shared
    let p = x.loadUnaligned(fromByteOffset: shared &- 8, as: UInt64.self)
    let q = y.loadUnaligned(fromByteOffset: shared &- 8, as: UInt64.self)
    if p != q { return UInt64(bigEndian: p) < UInt64(bigEndian: q) ? -1 : 1 }
  }
  while offset < shared {
    let p = x.load(fromByteOffset: offset, as: UInt8.self)
    let q = y.load(fromByteOffset: offset, as: UInt8.self)
    if p != q { return p < q ? -1 : 1 }
    offset &+= 1
  }
  return a.count - b.count
}

/// Returns the length of the common prefix, up to `limit`.
func sharedCount(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer, limit: Int = .max) -> Int {
  let end = min(a.count, b.count, limit)
  var offset = 0
  while offset < end, a[offset] == b[offset] { offset += 1 }
  return offset
}

extension Page {
  /// Returns the head of `key`: the upper 48 bits of its slot in a page with a prefix of `skip` bytes. The lower 16
  /// bits are zero.
  @inline(__always) static func head(_ key: UnsafeRawBufferPointer, skip: Int) -> UInt64 {
    let rest = key.count &- skip
    guard rest > 0, let base = key.baseAddress else { return 0 }
    if rest >= 8 {
      return UInt64(bigEndian: base.loadUnaligned(fromByteOffset: skip, as: UInt64.self)) & ~0xFFFF
    }
    var head: UInt64 = 0
    for i in 0..<min(rest, 6) {
      head |= UInt64(base.load(fromByteOffset: skip + i, as: UInt8.self)) << UInt64(56 - 8 * i)
    }
    return head
  }

  /// Returns the first slot at or after `low` that is not less than `target`. Neither the branches nor the number of
  /// steps depend on the keys.
  @inline(__always) func lowerBound(_ target: UInt64, from low: Int) -> Int {
    var start = low
    var rest = count &- low
    guard rest > 0 else { return low }
    while rest > 1 {
      let half = rest >> 1
      start = select(slot(start &+ half &- 1) < target, start &+ half, start)
      rest &-= half
    }
    return slot(start) < target ? start &+ 1 : start
  }

  /// Returns the slot of `key`, or its insertion point.
  @inline(__always) func search(_ key: UnsafeRawBufferPointer, from low: Int) -> (index: Int, found: Bool) {
    let skip = prefixCount
    if skip > 0 {
      let order = compareWithPrefix(key, skip)
      if order != 0 { return (order < 0 ? low : max(low, count), false) }
    }
    let head = Page.head(key, skip: skip)
    let index = lowerBound(head, from: low)
    if index >= count || slot(index) & ~0xFFFF != head { return (index, false) }
    if isCompact { return searchCompactTies(key, head: head, from: index) }
    let record = record(index)
    prefetchRest(of: record)
    let order = compareBytes(Page.key(record), key, from: skip &+ 6)  // the 6 head bytes are equal
    if order >= 0 { return (index, order == 0) }
    return searchTies(key, head: head, from: index + 1, skip: skip)
  }

  /// Binary search on the full keys, for keys that share a head.
  @inline(never) func searchTies(
    _ key: UnsafeRawBufferPointer, head: UInt64, from low: Int, skip: Int
  ) -> (index: Int, found: Bool) {
    var start = low
    var end = lowerBound(head | 0xFFFF, from: low)
    while start < end {
      let middle = (start + end) / 2
      let order = compareBytes(self.key(middle), key, from: skip)
      if order == 0 { return (middle, true) }
      if order < 0 { start = middle + 1 } else { end = middle }
    }
    return (start, false)
  }

  /// Returns zero if the key starts with the page's prefix. Otherwise the sign says whether it sorts before or after
  /// all keys with that prefix.
  @inline(__always) func compareWithPrefix(_ key: UnsafeRawBufferPointer, _ skip: Int) -> Int {
    if skip <= 8, key.count >= 8, let base = key.baseAddress {
      let unused = UInt64(64 &- 8 &* skip)
      let mine = UInt64(bigEndian: base.loadUnaligned(as: UInt64.self)) >> unused
      let shared = UInt64(bigEndian: prefix.loadUnaligned(as: UInt64.self)) >> unused
      return mine == shared ? 0 : mine < shared ? -1 : 1
    }
    let shared = min(skip, key.count)
    let order = compareBytes(
      UnsafeRawBufferPointer(start: key.baseAddress, count: shared),
      UnsafeRawBufferPointer(start: UnsafeRawPointer(prefix), count: shared))
    return order != 0 ? order : key.count < skip ? -1 : 0
  }

  @inline(__always) func find(_ key: UnsafeRawBufferPointer) -> (index: Int, found: Bool) { search(key, from: 0) }

  /// Returns the index of the child whose range contains `key`.
  @inline(__always) func childIndex(_ key: UnsafeRawBufferPointer) -> Int {
    let (index, found) = search(key, from: 1)
    return found ? index : index &- 1
  }
}

// MARK: Prefetching. In an uncached leaf, each dependent load would otherwise be a separate cache miss.

extension Page {
  /// Prefetches the header and the slots of about 100 records.
  @inline(__always) func prefetchSlots() {
    for line in 0..<Page.slotLines { prefetch(base + line &* 64) }
  }

  /// The first half of a two-step `prefetchSlots`. Once the header has arrived, `prefetchOtherSlots` fetches the
  /// remaining slots that are in use.
  @inline(__always) func prefetchFirstSlots() {
    for line in 0..<Page.firstSlotLines { prefetch(base + line &* 64) }
  }

  @inline(__always) func prefetchOtherSlots() {
    let lines = min(Page.slotLines, (Page.headerCount &+ count &* Page.slotCount &+ 63) / 64)
    for line in Page.firstSlotLines..<max(Page.firstSlotLines, lines) { prefetch(base + line &* 64) }
  }

  private static var firstSlotLines: Int { 3 }

  private static var slotLines: Int { 14 }

  /// Prefetches all records of a page that is about to be split. They are visited in key order, which is not memory
  /// order.
  @inline(__always) func prefetchRecords() {
    for offset in stride(from: heap & ~63, to: Page.byteCount, by: 64) { prefetch(base + offset) }
  }

  /// Prefetches the cache lines after a record's first, assuming a record of about 100 bytes.
  @inline(__always) func prefetchRest(of record: UnsafeRawPointer) {
    prefetch(record + 64)
    prefetch(record + 127)
  }

  /// Prefetches the record in slot `index`, if there is one.
  @inline(__always) func prefetchRecord(_ index: Int) {
    guard index >= 0, index < count else { return }
    let record = record(index)
    prefetch(record)
    prefetchRest(of: record)
  }
}
