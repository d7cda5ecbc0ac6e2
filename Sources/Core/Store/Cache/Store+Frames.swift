// The page cache. A flat table maps each page id to its frame (16 KiB of memory). Frames are allocated from arenas and
// returned to a free list. The eviction policy is also here.

import FSPrimitives

/// The page table entry of one page id, whether or not the page is in memory.
struct PageEntry {
  enum State: UInt8 {
    /// Not in memory.
    case absent
    /// In memory and identical to the copy on disk. May be evicted.
    case clean
    /// Born in the current epoch. Changed in place.
    case dirty
    /// Part of a checkpoint and not yet written. Only sealing changes it, just before the write.
    case frozen
    /// Frozen and no longer part of any tree. Its frame is released once it is written.
    case frozenOrphan
  }

  var frame: UnsafeMutableRawPointer?
  /// The epoch in which this process last allocated the page id. A loaded page that is older is stale. A page of the
  /// current epoch is in the dirty list.
  var birth = Epoch(0)
  /// The page is pinned while this equals `Store.round`.
  var pinRound: UInt64 = 0
  /// The checksum of the page born in `birth`, once it is sealed.
  var checksum: UInt32 = 0
  /// The number of deletes prepared on this page in the current batch.
  var preparedDeletes: UInt16 = 0
  var state = State.absent
  /// This field brings the entry to 32 bytes.
  var use = PageUse()
}

/// The recent use of a cached page, which decides whether the clock hand evicts it.
struct PageUse {
  private static let isAccessed: UInt8 = 1
  /// Bits 1 and 2 count how often the hand may find the page unaccessed and still spare it.
  private static let credit: UInt8 = 2
  private static let creditMax: UInt8 = 3 * credit
  /// Like `isAccessed`, for the search for idle pages, which has its own pace.
  private static let isActive: UInt8 = 8
  private static let isRewritten: UInt8 = 16
  private static let isNew: UInt8 = 128
  /// A page that is not accessed is evicted after at most this many revolutions of the hand.
  static let roundsMax = 5

  private var bits = isNew | isActive

  /// Whether the page was accessed since the hand last passed.
  var isAccessed: Bool { bits & Self.isAccessed != 0 }

  @inline(__always) mutating func noteAccess() { bits |= Self.isAccessed | Self.isActive }

  /// Whether the page is a copy of an older one. Valid only while it is dirty.
  var isRewritten: Bool { bits & Self.isRewritten != 0 }

  mutating func noteRewritten() { bits |= Self.isRewritten }

  /// Handles a visit by `PageCache.evictIdlePages`, and returns whether the page was not accessed since the last one.
  mutating func visitForIdleness() -> Bool {
    defer { bits &= ~Self.isActive }
    return bits & Self.isActive == 0
  }

  /// Handles a visit by the clock hand and returns whether the page stays. The access that loaded a page earns no
  /// credit. Each later revolution with an access earns one revolution without.
  mutating func survivesSweep() -> Bool {
    let credit = bits & Self.creditMax
    let active = bits & Self.isActive
    switch (bits & Self.isNew != 0, isAccessed) {
    case (true, let stays):
      bits = active
      return stays
    case (false, true): bits = active | min(credit + Self.credit, Self.creditMax)
    case (false, false):
      guard credit > 0 else { return false }
      bits = active | (credit - Self.credit)
    }
    return true
  }
}

/// A 4096-aligned buffer to read one page into. The store owns the memory and frees it when it is deinitialized.
package struct LentFrame {
  let start: UnsafeMutableRawPointer
  package var bytes: UnsafeMutableRawBufferPointer {
    UnsafeMutableRawBufferPointer(start: start, count: Page.byteCount)
  }
}

extension Store {
  static func tableCapacity(for pageCount: UInt32) -> Int { max(1024, Int(pageCount).roundedUpToPowerOfTwo) }

  /// The most entries by which the page table grows at once. They cover 1 GiB of the file.
  static let tableGrowthMax = 1 << 16

  /// Grows the page table and the bitmaps to cover page `last`. Doubling a large table would stall the lane for a time that is
  /// proportional to the file.
  func growTable(through last: Int) {
    guard last >= tableCount else { return }
    let doubled = (last + 1).roundedUpToPowerOfTwo
    let grown = min(doubled, (last / Self.tableGrowthMax + 1) * Self.tableGrowthMax)
    table = table.reallocated(capacity: grown)
    (table + tableCount).initialize(repeating: PageEntry(), count: grown - tableCount)
    tableCount = grown
    space.pointee.reserve(doubled)
  }

  @inline(__always) func entry(_ page: PageID) -> UnsafeMutablePointer<PageEntry> { table + Int(page.rawValue) }

  /// Returns read buffers that do not count against the frame limit. They are valid for the store's lifetime.
  package func lendFrames(_ count: Int) -> [LentFrame] { frames.pointee.lend(count) }

  /// The number of additional frames that the next checkpoint may need. It writes each dirty page as frozen, and most
  /// pages change again in the meantime, so each may need a copy. Frames of the running checkpoint are free by then.
  package var framesToCopy: Int {
    let free = frames.pointee.allocatedCount - residentCount
    return max(0, min(dirtyCount - frozenCount - free, frames.pointee.framesMax - frames.pointee.allocatedCount))
  }

  /// Returns a frame, evicting a clean page if necessary.
  func takeFrame() -> UnsafeMutableRawPointer {
    state.pointee.framesTaken &+= 1
    if let frame = frames.pointee.take() { return frame }
    // Do not evict the pages that a large batch has loaded so far.
    if frames.pointee.allocatedCount < state.pointee.largeBatchFrames, let frame = frames.pointee.takeBeyond() {
      return frame
    }
    var visitsLeft = Int.max
    let isReclaimed = reclaimFrame(visitsLeft: &visitsLeft)
    guard let frame = isReclaimed ? frames.pointee.take() : frames.pointee.takeBeyond() else {
      preconditionFailure("dirty, frozen and pinned pages leave a frame free")
    }
    return frame
  }

  /// The maximum number of pages spared in one search. After that the hand evicts the next page even if it was
  /// accessed, so that a search never stalls the lane by sweeping all of a large table.
  static let chancesMax = 256

  /// Evicts the next clean, unpinned page that was not used recently, and returns false if there is none. This is the
  /// clock algorithm (Corbató, 1968) with counters, as in Smith's GCLOCK (1978).
  /// - Parameter visitsLeft: The number of page table entries that it may still visit.
  func reclaimFrame(visitsLeft: inout Int) -> Bool {
    let end = Int(space.pointee.pageCount)
    var chances = Store.chancesMax
    for _ in 0..<min(visitsLeft, PageUse.roundsMax * max(end, 1)) {
      visitsLeft &-= 1
      sweepHand = sweepHand + 1 < end ? sweepHand + 1 : 2
      guard sweepHand < end, mayEvict(table + sweepHand) else { continue }
      guard chances > 0, table[sweepHand].use.survivesSweep() else {
        dropFrame(table + sweepHand)
        return true
      }
      chances -= 1
    }
    return false
  }

  func mayEvict(_ entry: UnsafeMutablePointer<PageEntry>) -> Bool {
    entry.pointee.state == .clean && entry.pointee.pinRound != round
  }

  /// Evicts a clean, unpinned page. Returns false if the page is not in memory or cannot be evicted.
  @discardableResult
  package func evict(_ page: PageID) -> Bool {
    guard Int(page.rawValue) < tableCount else { return false }
    let entry = entry(page)
    guard mayEvict(entry) else { return false }
    dropFrame(entry)
    return true
  }

  /// Evicts every evictable page. For tests and for releasing memory.
  package func evictAll() {
    for page in 2..<UInt32(space.pointee.pageCount) { evict(PageID(page)) }
  }

  func dropFrame(_ entry: UnsafeMutablePointer<PageEntry>) {
    guard let frame = entry.pointee.frame else { preconditionFailure("a page in memory has a frame") }
    invalidateWalk()
    frames.pointee.give(frame)
    entry.pointee.frame = nil
    entry.pointee.state = .absent
    residentCount -= 1
  }
}

extension Int {
  var roundedUpToPowerOfTwo: Int { self <= 1 ? 1 : 1 << (Int.bitWidth - (self - 1).leadingZeroBitCount) }
}
