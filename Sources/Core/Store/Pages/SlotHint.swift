// Searching a page near the slot at which the previous search has ended.
//
// A large command changes several ranges of a tree side by side, each in ascending order: rows, their old versions, intents. The
// path to a key is then the path to the previous key of its range, or one slot beside it. Two comparisons confirm that, whereas a
// binary search of an inner page needs many, because its keys have little in common and their heads tie.
//
// A hint is only a guess that each search verifies, so no change to a tree has to invalidate it.

/// Where the last search at one level of a tree has ended.
struct SlotHint {
  var slot = 0
  /// Whether that search ended at or beside the slot of the one before. Searches for random keys thus do not try the hint.
  var isSteady = false
}

/// One hint for each level of a tree and each first byte of a key, by which callers tell their ranges apart.
struct SlotHints {
  private let hints = UnsafeMutablePointer<SlotHint>.allocate(capacity: SlotHints.rangeCount * SlotHints.levelCount)

  /// Further ranges and levels share hints with these.
  private static var rangeCount: Int { 32 }
  private static var levelCount: Int { 4 }

  init() { hints.initialize(repeating: SlotHint(), count: Self.rangeCount * Self.levelCount) }

  func deallocate() { hints.deallocate() }

  @inline(__always) private func hint(for key: UnsafeRawBufferPointer, level: Int) -> UnsafeMutablePointer<SlotHint> {
    let range = key.isEmpty ? 0 : Int(key[0]) & (Self.rangeCount - 1)
    return hints + (range &* Self.levelCount &+ level & (Self.levelCount - 1))
  }

  /// Like `Page.find`.
  @inline(__always) func find(_ key: UnsafeRawBufferPointer, in leaf: Page) -> (index: Int, found: Bool) {
    leaf.search(key, from: 0, hint: hint(for: key, level: 0))
  }

  /// Like `Page.childIndex`.
  @inline(__always) func childIndex(_ key: UnsafeRawBufferPointer, in page: Page) -> Int {
    let (index, found) = page.search(key, from: 1, hint: hint(for: key, level: Int(page.level)))
    return found ? index : index &- 1
  }
}

extension Page {
  @inline(__always) fileprivate func search(
    _ key: UnsafeRawBufferPointer, from low: Int, hint: UnsafeMutablePointer<SlotHint>
  ) -> (index: Int, found: Bool) {
    let previous = hint.pointee.slot
    if hint.pointee.isSteady, let result = search(key, from: low, beside: previous) {
      hint.pointee.slot = result.index
      return result
    }
    let result = search(key, from: low)
    hint.pointee = SlotHint(slot: result.index, isSteady: UInt(bitPattern: result.index &- previous &+ 1) <= 2)
    return result
  }

  /// Like `search`, but returns nil unless the key's slot or insertion point is `slot` or next to it, in a page with
  /// only full records.
  @inline(never) private func search(_ key: UnsafeRawBufferPointer, from low: Int, beside slot: Int)
    -> (index: Int, found: Bool)?
  {
    let end = count
    guard slot >= low, slot <= end, !isCompact else { return nil }
    let order = slot < end ? compareBytes(self.key(slot), key) : 1
    if order == 0 { return (slot, true) }
    if order < 0 {
      let next = slot &+ 1
      let nextOrder = next < end ? compareBytes(self.key(next), key) : 1
      return nextOrder < 0 ? nil : (next, nextOrder == 0)
    }
    let previousOrder = slot > low ? compareBytes(self.key(slot &- 1), key) : -1
    if previousOrder == 0 { return (slot &- 1, true) }
    return previousOrder < 0 ? (slot, false) : nil
  }
}
