import FSPrimitives

// The page allocator. It tracks which pages belong to the newest trees and which only a superblock still references.
//
//     live    set if the page belongs to the newest trees; a checkpoint's bitmap pages store these bits
//     busy    set if the page is live or pending free; a page whose bit is clear can be allocated
//
// A bitmap page (kind 3) holds 130 304 bits after its header. Page n of the file is bit n % 130304 of bitmap page n /
// 130304, starting from the lowest bit of the first byte. Bitmap pages are copy-on-write like all others.

enum Bitmap {
  static let bitsPerPage = Page.contentCount * 8
  static let wordsPerPage = Page.contentCount / 8
}

struct Space {
  private(set) var live: UnsafeMutablePointer<UInt64>
  private(set) var busy: UnsafeMutablePointer<UInt64>
  private var wordCount = 0
  /// One more than the highest page that was in use at the last trim or has been allocated since.
  private(set) var pageCount: UInt32
  private(set) var liveCount = 2
  private(set) var pendingFreeCount = 0
  /// Clear bits of `busy` below `pageCount`.
  private(set) var freeCount = 0
  /// The index of the lowest word that may contain a free page.
  private var hint = 0

  /// The bitmap pages of the last freeze. `isChanged` marks those that no longer match `live`.
  var bitmaps: [PagePointer]
  private(set) var isChanged: [Bool]

  /// The bitmap pages of both superblocks that must still be loaded before anything can be changed.
  private(set) var awaited: [PagePointer]
  private let older: [PagePointer]

  /// Pages freed in the current epoch. The previous checkpoint still references them.
  private var freedCurrent: [FreedPage] = []
  /// Pages freed in the epoch that is being written.
  private var freedFrozen: [FreedPage] = []
  /// Pages freed in the newest durable epoch. The older superblock still references them.
  private var freedOlder: [FreedPage] = []
  /// The pinned trees (see Store+PinnedTrees.swift), in ascending order of their epochs.
  private var pins: [Pin] = []
  /// Pages that a pin held until it ended. They count as pending free until `takeReleased` returns them.
  private var released: [FreedPage] = []
  /// Empty except during re-encryption.
  var old = OldPages()

  /// The trees that were pinned at the start of one epoch.
  private struct Pin {
    let epoch: Epoch
    var trees = 1
    /// Pages that would be free if no tree were pinned. They count as pending free.
    var held: [FreedPage] = []
  }

  private struct FreedPage {
    let page: UInt32
    var birth = Epoch(0)
    /// The epoch of the newest pin when the page was freed. Later pins cannot reference it.
    var lastPin = Epoch(0)
  }

  init(newest: Superblock, older: Superblock?) {
    live = .allocate(capacity: 1)
    busy = .allocate(capacity: 1)
    pageCount = max(newest.pageCount, older?.pageCount ?? 0)
    bitmaps = newest.bitmaps
    isChanged = Array(repeating: false, count: newest.bitmaps.count)
    self.older = older?.bitmaps ?? []
    awaited = newest.bitmaps
    for pointer in self.older where !awaited.contains(pointer) { awaited.append(pointer) }
  }

  func deallocate() {
    live.deallocate()
    busy.deallocate()
  }

  /// Grows the bitmaps to cover `pages` pages, a multiple of 64.
  mutating func reserve(_ pages: Int) {
    let words = pages / 64
    guard words > wordCount else { return }
    live = Space.grown(live, from: wordCount, to: words)
    busy = Space.grown(busy, from: wordCount, to: words)
    if wordCount == 0 { (live[0], busy[0]) = (3, 3) }
    wordCount = words
  }

  private static func grown(
    _ old: UnsafeMutablePointer<UInt64>, from count: Int, to grown: Int
  ) -> UnsafeMutablePointer<UInt64> {
    let new = UnsafeMutablePointer<UInt64>.allocate(capacity: grown)
    new.initialize(repeating: 0, count: grown)
    new.update(from: old, count: count)
    old.deallocate()
    return new
  }
}

// MARK: Allocating and freeing

extension Space {
  /// Allocates the lowest free page, or a new one at the end. The caller must have checked `available`.
  mutating func take() -> UInt32 {
    let page = freeCount > 0 ? lowestFree() : pageCount
    if page == pageCount {
      pageCount += 1
      if Int(pageCount) > wordCount * 64 { reserve(wordCount * 128) }
    } else {
      freeCount -= 1
    }
    busy[Int(page / 64)] |= 1 << UInt64(page % 64)
    setLive(page, true)
    return page
  }

  private mutating func lowestFree() -> UInt32 {
    while ~busy[hint] == 0 { hint += 1 }
    return UInt32(hint * 64 + (~busy[hint]).trailingZeroBitCount)
  }

  /// Whether `take` would return a page number below `end`.
  mutating func hasFreePage(below end: UInt32) -> Bool { freeCount > 0 && lowestFree() < end }

  /// Returns the first page from `start` on that is neither live nor pending free. It may be beyond `pageCount`.
  func firstFree(from start: UInt32) -> UInt32 {
    var page = start
    while mayBeInUse(page) { page = busy[Int(page / 64)] == .max ? page / 64 * 64 + 64 : page + 1 }
    return page
  }

  /// Whether the newest trees use a page with the number `start` or higher.
  func hasLivePage(from start: UInt32) -> Bool {
    let first = Int(start / 64)
    guard first < wordCount else { return false }
    return live[first] >> UInt64(start % 64) != 0 || (first + 1..<wordCount).contains { live[$0] != 0 }
  }

  /// Returns how many pages can be allocated without exceeding `pagesMax`.
  func available(pagesMax: UInt32) -> Int { freeCount + Int(pagesMax) - Int(pageCount) }

  /// Frees a page that was allocated in this epoch and that no superblock references.
  mutating func freeNow(_ page: UInt32) {
    setLive(page, false)
    makeFree(page)
  }

  /// Marks a page of the previous checkpoint as pending free.
  mutating func deferFree(_ page: UInt32, birth: Epoch) {
    setLive(page, false)
    if old.count > 0 { old.remove(page) }
    freedCurrent.append(FreedPage(page: page, birth: birth, lastPin: pins.last?.epoch ?? Epoch(0)))
    pendingFreeCount += 1
  }

  private mutating func makeFree(_ page: UInt32) {
    busy[Int(page / 64)] &= ~(1 << UInt64(page % 64))
    freeCount += 1
    hint = min(hint, Int(page / 64))
  }

  private mutating func setLive(_ page: UInt32, _ value: Bool) {
    let bit: UInt64 = 1 << UInt64(page % 64)
    precondition((live[Int(page / 64)] & bit != 0) != value, "a page is allocated once and freed once")
    live[Int(page / 64)] ^= bit
    liveCount += value ? 1 : -1
    markChanged(Int(page) / Bitmap.bitsPerPage)
  }

  private mutating func markChanged(_ index: Int) {
    while isChanged.count <= index { isChanged.append(true) }
    isChanged[index] = true
  }

  /// Makes the next checkpoint relocate bitmap page `index` even if its bits are unchanged.
  mutating func rewriteBitmap(_ index: Int) { markChanged(index) }

  func isLive(_ page: UInt32) -> Bool { live[Int(page / 64)] >> UInt64(page % 64) & 1 == 1 }

  var isAnyChanged: Bool { isChanged.contains(true) }

  /// The number of bitmap pages needed to cover the pages in use.
  var bitmapCount: Int { (Int(pageCount) + Bitmap.bitsPerPage - 1) / Bitmap.bitsPerPage }
}

// MARK: Checkpoints

extension Space {
  /// Ends the current epoch. Its bitmap pages must be up to date.
  mutating func freeze() {
    for index in isChanged.indices { isChanged[index] = false }
    precondition(freedFrozen.isEmpty, "one checkpoint at a time")
    swap(&freedFrozen, &freedCurrent)
  }

  /// Frees the pages that only the overwritten superblock referenced. Call when the frozen epoch's superblock is
  /// durable.
  mutating func frozenIsDurable() {
    for freed in freedOlder { freeUnlessPinned(freed) }
    freedOlder.removeAll(keepingCapacity: true)
    swap(&freedOlder, &freedFrozen)
  }

  /// Prevents the pages now in use from becoming free until `releaseTree`. `epoch` is the current epoch; pages born in
  /// it or later are not part of the tree.
  mutating func pinTree(before epoch: Epoch) {
    if pins.last?.epoch == epoch { pins[pins.count - 1].trees += 1 } else { pins.append(Pin(epoch: epoch)) }
  }

  /// The number of pages that became pending free in the current epoch.
  var freedCurrentCount: Int { freedCurrent.count }

  var hasPinnedTrees: Bool { !pins.isEmpty }

  private mutating func freeUnlessPinned(_ freed: FreedPage) {
    if let index = newestPin(of: freed) { return pins[index].held.append(freed) }
    makeFree(freed.page)
    pendingFreeCount -= 1
  }

  /// Returns the index of the newest pin that was made during the page's life.
  private func newestPin(of freed: FreedPage) -> Int? {
    #if PLANTED_BUGS
      if PlantedBug.snapshotTreeNotKept.isPlanted { return nil }
    #endif
    guard freed.birth < freed.lastPin else { return nil }
    return pins.lastIndex { freed.birth < $0.epoch && $0.epoch <= freed.lastPin }
  }

  /// Releases a tree that was pinned in `epoch`.
  mutating func releaseTree(before epoch: Epoch) {
    guard let index = pins.firstIndex(where: { $0.epoch == epoch }) else {
      preconditionFailure("a pinned tree is released once")
    }
    pins[index].trees -= 1
    guard pins[index].trees == 0 else { return }
    let held = pins.remove(at: index).held
    if released.isEmpty { released = held } else { released += held }
  }

  /// The number of pages held only for pinned trees.
  var heldCount: Int { pins.reduce(0) { $0 + $1.held.count } }

  var hasReleased: Bool { !released.isEmpty }

  /// Frees one of the released pages, unless another pin holds it too. Returns it, or nil if none is left.
  mutating func takeReleased() -> UInt32? {
    guard let freed = released.popLast() else { return nil }
    freeUnlessPinned(freed)
    return freed.page
  }

  /// Drops the free pages at the end, so that the file can shrink.
  mutating func trim() {
    guard awaited.isEmpty else { return }
    var word = Int(pageCount - 1) / 64
    while busy[word] == 0 { word -= 1 }
    let count = UInt32(word * 64 + 64 - busy[word].leadingZeroBitCount)
    freeCount -= Int(pageCount - count)
    pageCount = count
  }

  /// Returns whether the page may be in use. Always true until the bitmaps are loaded.
  func mayBeInUse(_ page: UInt32) -> Bool {
    !awaited.isEmpty || Int(page) < wordCount * 64 && busy[Int(page / 64)] >> UInt64(page % 64) & 1 == 1
  }

  /// Writes the bits of bitmap page `index` into its content.
  func writeBitmap(_ index: Int, to page: Page) {
    for i in 0..<Bitmap.wordsPerPage {
      let word = index * Bitmap.wordsPerPage + i
      guard word < wordCount else { return }
      page.content.storeBytes(of: live[word].littleEndian, toByteOffset: i * 8, as: UInt64.self)
    }
  }
}

// MARK: Opening

extension Space {
  /// Merges a loaded and verified bitmap page. Returns a description of any defect in its bits, or nil.
  mutating func accept(_ pointer: PagePointer, _ page: Page) -> String? {
    guard let place = awaited.firstIndex(of: pointer) else { return nil }
    for (index, known) in bitmaps.enumerated() where known == pointer {
      guard merge(page, index, intoLive: true) else { return "bitmap marks pages beyond the file" }
    }
    for (index, known) in older.enumerated() where known == pointer {
      guard merge(page, index, intoLive: false) else { return "bitmap marks pages beyond the file" }
    }
    guard live[0] & 3 == 3 else { return "bitmap does not mark the superblocks" }
    awaited.remove(at: place)
    if awaited.isEmpty { settle() }
    return nil
  }

  private mutating func merge(_ page: Page, _ index: Int, intoLive: Bool) -> Bool {
    for i in 0..<Bitmap.wordsPerPage {
      let bits = UInt64(littleEndian: page.content.load(fromByteOffset: i * 8, as: UInt64.self))
      if bits == 0 { continue }
      let word = index * Bitmap.wordsPerPage + i
      let highest = word * 64 + 63 - bits.leadingZeroBitCount
      guard highest < Int(pageCount), word < wordCount else { return false }
      busy[word] |= bits
      if intoLive { live[word] |= bits }
    }
    return true
  }

  /// Computes the counters once all bitmaps are loaded. Pages that are busy but not live belong to the older
  /// superblock.
  private mutating func settle() {
    var busyCount = 0
    liveCount = 0
    for word in 0..<wordCount {
      liveCount += live[word].nonzeroBitCount
      busyCount += busy[word].nonzeroBitCount
      var pendingFree = busy[word] & ~live[word]
      while pendingFree != 0 {
        freedOlder.append(FreedPage(page: UInt32(word * 64 + pendingFree.trailingZeroBitCount)))
        pendingFree &= pendingFree - 1
      }
    }
    pendingFreeCount = freedOlder.count
    freeCount = Int(pageCount) - busyCount
  }
}
