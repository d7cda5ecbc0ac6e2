// Freezing and sealing, the two steps that a checkpoint applies to pages.
//
//     freeze (all pages at once)   dirty ─► frozen, listed children first; bitmaps written; the next epoch begins
//     seal (one page at a time)    just before its write: store the children's checksums, record the page's own

import FSPrimitives

extension Store {
  /// Assigns the current state to the checkpoint and starts the next epoch.
  func freeze() {
    changeCount &+= 1
    endLargeBatches()
    // A page of a discarded tree still points to children that are already freed. Do not trim until that page is freed
    // too, so that its pointers stay within the file.
    if !mayHaveDiscarded { trim() }
    for state in shardStates.values where state.pointee.touched == epoch { writeRecord(of: state) }
    moveBitmaps()
    checkpoint.superblock = currentSuperblock()
    listWrites()
    listErasures()
    space.pointee.freeze()
    checkpoint.epoch = epoch
    epoch = epoch.next
  }

  /// Drops the free pages at the end of the file. Readers of a pinned tree may have left some of them in memory. Evict
  /// those now, because the clock hand would no longer reach them.
  private func trim() {
    let end = space.pointee.pageCount
    space.pointee.trim()
    for page in space.pointee.pageCount..<end where entry(PageID(page)).pointee.state == .clean {
      dropFrame(entry(PageID(page)))
    }
  }

  /// Relocates every changed bitmap page. Relocating changes the bitmaps again, so this repeats until all have moved.
  private func moveBitmaps() {
    var moved: [Page?] = []
    while let index = nextUnmoved(moved) {
      while moved.count <= index { moved.append(nil) }
      while space.pointee.bitmaps.count <= index { space.pointee.bitmaps.append(.none) }
      if !space.pointee.bitmaps[index].isNone { free(space.pointee.bitmaps[index]) }
      moved[index] = newPage(.bitmap, level: 0)
    }
    for (index, page) in moved.enumerated() {
      guard let page else { continue }
      space.pointee.writeBitmap(index, to: page)
      space.pointee.bitmaps[index] = PagePointer(page: page.id, checksum: checksum(page), birth: epoch)
    }
  }

  private func nextUnmoved(_ moved: [Page?]) -> Int? {
    space.pointee.isChanged.indices.first { space.pointee.isChanged[$0] && ($0 >= moved.count || moved[$0] == nil) }
  }

  private func currentSuperblock() -> Superblock {
    let tree = directory.pointee
    return Superblock(
      epoch: epoch, identity: identity, pageCount: space.pointee.pageCount, directoryHeight: tree.height,
      directoryRoot: tree.root, directoryRows: tree.rows, directoryBytes: tree.bytes, bitmaps: space.pointee.bitmaps,
      hasCompactLeaves: compactLeaves.areInUse)
  }

  /// Marks the dirty pages frozen and builds the write list.
  private func listWrites() {
    let ofDirectory = freezeDirectory()
    checkpoint.writes = freezeOthers()
    checkpoint.directoryStart = checkpoint.writes.count
    checkpoint.writes += ofDirectory
    dirtyList.removeAll(keepingCapacity: true)
    dirtyInner.removeAll(keepingCapacity: true)
    checkpoint.issuedCount = 0
    checkpoint.writtenCount = 0
    precondition(checkpoint.writes.count == dirtyCount, "all dirty pages are written")
    frozenCount = dirtyCount
    dirtyCount = 0
    state.pointee.rewrittenCount = 0
  }

  /// Freezes and returns leaves and overflow pages, followed by inner pages by level. There may be very many leaves and
  /// touching each would dominate the freeze, so only their page table entries are read.
  private func freezeOthers() -> [UInt32] {
    let inner = freezeInner()
    var pages: [UInt32] = []
    pages.reserveCapacity(dirtyCount)
    for id in dirtyList where table[Int(id)].state == .dirty {
      table[Int(id)].state = .frozen
      pages.append(id)
    }
    for level in inner { pages += level }
    // Bitmap pages are not needed in memory once they are written.
    for bitmap in space.pointee.bitmaps where bitmap.birth == epoch { entry(bitmap.page).pointee.state = .frozenOrphan }
    return pages
  }

  /// Freezes inner pages and groups them by level. The level is read now because a listed page may have been freed and
  /// reallocated.
  private func freezeInner() -> [[UInt32]] {
    var levels: [[UInt32]] = []
    for id in dirtyInner {
      let entry = table + Int(id)
      guard entry.pointee.state == .dirty, let frame = entry.pointee.frame else { continue }
      let level = Int(Page(frame).level)
      entry.pointee.state = .frozen
      while levels.count <= level { levels.append([]) }
      levels[level].append(id)
    }
    return levels
  }

  private func freezeDirectory() -> [UInt32] {
    var pages: [UInt32] = []
    let tree = directory.pointee
    if tree.height > 0 { freezeDirectory(tree.root, level: UInt8(tree.height - 1), into: &pages) }
    return pages
  }

  private func freezeDirectory(_ pointer: PagePointer, level: UInt8, into pages: inout [UInt32]) {
    guard pointer.birth == epoch else { return }
    let page = prepared(pointer, .tree, level: level)
    if level > 0 {
      for index in 0..<page.count { freezeDirectory(page.child(index), level: level - 1, into: &pages) }
    }
    entry(pointer.page).pointee.state = .frozen
    pages.append(pointer.page.rawValue)
  }
}

// MARK: Sealing

extension Store {
  /// Gives a frozen page its final on-disk form. Its children must already be sealed. Overflow and bitmap pages are
  /// sealed when they are created.
  func seal(_ id: PageID, isOfDirectory: Bool) {
    guard let frame = entry(id).pointee.frame else { preconditionFailure("a frozen page is in memory") }
    let page = Page(frame)
    guard page.kind == .tree else { return }
    if page.level > 0 { sealChildren(page) } else if isOfDirectory { sealRecords(page) }
    entry(id).pointee.checksum = checksum(page)
  }

  private func sealChildren(_ page: Page) {
    for index in 0..<page.count where page.child(index).checksum == 0 {
      page.setChild(index, sealed(page.child(index)))
    }
  }

  /// Fills in the checksums of the shard roots stored in a directory leaf.
  private func sealRecords(_ leaf: Page) {
    for index in 0..<leaf.count {
      guard let record = leaf.stored(index).baseAddress else { continue }
      sealed(PagePointer(from: record)).store(to: record)
    }
  }

  /// Returns the pointer with its checksum filled in, if the page was sealed after the pointer was created.
  func sealed(_ pointer: PagePointer) -> PagePointer {
    guard pointer.checksum == 0, !pointer.isNone, Int(pointer.page.rawValue) < tableCount else { return pointer }
    let entry = entry(pointer.page)
    guard entry.pointee.birth == pointer.birth else { return pointer }
    return PagePointer(page: pointer.page, checksum: entry.pointee.checksum, birth: pointer.birth)
  }

  /// Encodes the superblock. All pages must have been written; the directory's root is the last of them.
  func encodeSuperblock() {
    guard var superblock = checkpoint.superblock else { preconditionFailure("a checkpoint has frozen a superblock") }
    superblock.directoryRoot = sealed(superblock.directoryRoot)
    superblockFrame.copyMemory(from: superblock.encoded(), byteCount: Page.byteCount)
  }
}
