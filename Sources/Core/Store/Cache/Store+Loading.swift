// Loading pages: access, miss, read and verify.

import FSPrimitives

extension Store {
  /// Returns the page if it is in memory and matches the pointer.
  @inline(__always) func resident(_ pointer: PagePointer, _ kind: PageKind, level: UInt8) -> Page? {
    let index = Int(pointer.page.rawValue)
    guard index < tableCount, let frame = table[index].frame else { return nil }
    let page = Page(frame)
    guard page.tag == Page.tag(kind: kind, level: level, id: pointer.page), page.birth == pointer.birth else {
      return nil
    }
    return page
  }

  /// Accesses a page and marks it as recently used. Throws if the page is not in memory or a miss is injected.
  @inline(__always) func access(_ pointer: PagePointer, _ kind: PageKind, level: UInt8) throws(PageMissing) -> Page {
    if let page = resident(pointer, kind, level: level), !isInstrumented || instrument(pointer.page, kind, level: level)
    {
      table[Int(pointer.page.rawValue)].use.noteAccess()
      state.pointee.hitCount &+= 1
      return page
    }
    isTracingLeaves = false
    throw PageMissing(pointer: pointer, kind: kind, level: level)
  }

  /// Accesses a page in pass two, where it must be pinned or dirty.
  @inline(__always) func prepared(_ pointer: PagePointer, _ kind: PageKind, level: UInt8) -> Page {
    guard let page = resident(pointer, kind, level: level) else {
      preconditionFailure("pass two touches only pages that pass one has pinned")
    }
    return page
  }

  /// Returns the error with which a read stops although no page is missing.
  package func yield() -> PageMissing {
    isTracingLeaves = false
    return .yield
  }

  /// For tests: returns the leaves that `body` has read before its first miss or yield. Requires `StoreLimits.tracesLeaves`.
  package func leavesRead(by body: () -> Void) -> Set<PageID> {
    precondition(limits.tracesLeaves, "only an instrumented store sees every access")
    isTracingLeaves = true
    body()
    isTracingLeaves = false
    return exchange(&tracedLeaves, with: [])
  }

  /// For tests: the changes to all trees, and the accesses to pages. Only an instrumented store counts the accesses.
  package var operationCounts: (changes: UInt64, accesses: UInt32) { (changeCount, accessCount) }

  /// For tests: observes the access to a page in memory. Returns false if the access is to miss.
  @inline(never) private func instrument(_ page: PageID, _ kind: PageKind, level: UInt8) -> Bool {
    accessCount &+= 1
    if limits.missChance > 0, injectsMiss(page) { return false }
    if isTracingLeaves, kind == .tree, level == 0 { tracedLeaves.insert(page) }
    return true
  }

  /// The number of accesses to the store for which a loaded page is spared from injected misses.
  private static let sparedAccesses: UInt32 = 500
  /// No miss is injected during the last `injectionPause` of every `injectionPeriod` accesses.
  private static let injectionPeriod: UInt32 = 1 << 17
  private static let injectionPause: UInt32 = 1 << 14

  /// For tests: evicts the page at random, if it is evictable.
  ///
  /// A command starts again after each miss. Recently loaded pages are spared, so that a small command soon succeeds. A
  /// command with more than `sparedAccesses` would miss at every attempt, and succeeds in the next pause.
  private func injectsMiss(_ page: PageID) -> Bool {
    guard accessCount % Self.injectionPeriod < Self.injectionPeriod - Self.injectionPause else { return false }
    guard accessCount &- loadedAt[page, default: 0] > Self.sparedAccesses else { return false }
    return missRandom.chance(limits.missChance, outOf: 1000) && evict(page)
  }

  /// Returns the read request for a missing page. Requesting a page twice is harmless.
  package func pageRead(for missing: PageMissing) -> PageRead {
    precondition(!missing.isYield, "a read that has yielded is retried without loading a page")
    return PageRead(PageMissing(pointer: sealed(missing.pointer), kind: missing.kind, level: missing.level))
  }

  /// Installs a page that was read from disk. The bytes are copied, so the caller may reuse the buffer.
  ///
  /// Throws, without changing anything, if the bytes do not match the pointer. If the page id was reallocated after the
  /// request, the bytes are ignored: they are no longer needed and may belong to the new page.
  package func pageLoaded(_ read: PageRead, _ bytes: UnsafeRawBufferPointer) throws(PageDamage) {
    guard try shouldCache(read, bytes), let source = bytes.baseAddress else { return }
    let frame = takeFrame()
    frame.copyMemory(from: source, byteCount: Page.byteCount)
    place(read.page, in: frame)
  }

  /// Installs a page that was read into a buffer from `lendFrames`, without copying. The buffer becomes the page's
  /// frame, and `lent` is replaced with another one.
  package func pageLoaded(_ read: PageRead, in lent: inout LentFrame) throws(PageDamage) {
    guard try shouldCache(read, UnsafeRawBufferPointer(lent.bytes)) else { return }
    let frame = takeFrame()
    place(read.page, in: lent.start)
    lent = LentFrame(start: frame)
  }

  private func shouldCache(_ read: PageRead, _ bytes: UnsafeRawBufferPointer) throws(PageDamage) -> Bool {
    guard read.missing.kind == .bitmap || isWanted(read) else { return false }
    try checkPage(bytes, is: read.missing, pageCount: space.pointee.pageCount)
    guard read.missing.kind == .bitmap else { return true }
    try bitmapLoaded(read.missing.pointer, bytes)
    return false
  }

  private func place(_ page: PageID, in frame: UnsafeMutableRawPointer) {
    let entry = entry(page)
    entry.pointee.frame = frame
    entry.pointee.state = .clean
    entry.pointee.use = PageUse()
    // A page that was read ahead must outlast the next visit of the clock hand, like one that is used at once.
    entry.pointee.use.noteAccess()
    if limits.missChance > 0 { loadedAt[page] = accessCount }
    residentCount += 1
  }

  /// Returns false if the page is already in memory, or was freed or reallocated after the request. The pages of a
  /// pinned tree may have been freed when it was released.
  private func isWanted(_ read: PageRead) -> Bool {
    guard Int(read.page.rawValue) < tableCount, space.pointee.mayBeInUse(read.page.rawValue) else { return false }
    let entry = entry(read.page)
    return entry.pointee.frame == nil && read.missing.pointer.birth >= entry.pointee.birth
  }
}
