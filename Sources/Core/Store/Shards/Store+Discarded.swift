// Discarded trees: trees that are no longer read and are freed one page at a time.
//
// They form a stack of directory records, so they are checkpointed like any other data and a restart resumes the work:
//
//     key     0      1      FF
//             1      4      stack position from 0, big-endian
//     value                 a shard record with no rows; its metadata is the number of freed children, u16
//
// Each step pushes the next child of the top page or, if there is none left, frees that page. A tree therefore has at
// most one record per level.

enum DiscardedKey {
  static let mark: UInt8 = 0xFF
  /// A key after every possible stack position and before the highest shard id.
  static let end: [UInt8] = [mark, 0xFF]

  static func encoded(_ place: UInt32) -> [UInt8] {
    precondition(place < 0xFF00_0000, "the discard stack is within its limit")
    return [mark] + withUnsafeBytes(of: place.bigEndian) { Array($0) }
  }

  /// Returns the stack position, or nil for a shard's key, which has a different length.
  static func place(_ key: UnsafeRawBufferPointer) -> UInt32? {
    guard key.count == 5, key[0] == mark else { return nil }
    return UInt32(bigEndian: key.loadUnaligned(fromByteOffset: 1, as: UInt32.self))
  }
}

/// A page of a discarded tree.
struct DiscardedPage: Equatable {
  var pointer: PagePointer
  var level: UInt8
  /// The number of children that are already freed.
  var freedChildren: Int

  /// Returns nil if the record does not describe a discarded page.
  init?(_ record: DirectoryRecord) {
    guard record.metadata.count == 2, record.tree.height > 0 else { return nil }
    pointer = record.tree.root
    level = UInt8(record.tree.height - 1)
    freedChildren = Int(record.metadata[0]) | Int(record.metadata[1]) << 8
  }

  init(_ pointer: PagePointer, level: UInt8) {
    (self.pointer, self.level) = (pointer, level)
    freedChildren = 0
  }

  var record: DirectoryRecord {
    DirectoryRecord(
      tree: Tree(root: pointer, height: UInt32(level) + 1),
      metadata: [UInt8(truncatingIfNeeded: freedChildren), UInt8(truncatingIfNeeded: freedChildren >> 8)])
  }
}

extension Store {
  /// Pins the directory path for the next push onto the stack. Any further pushes go to the same leaf.
  func prepareDiscard(keepsFree: Int? = nil) throws(PrepareFailure) {
    try missing { () throws(PageMissing) in
      if discardedCount == nil { discardedCount = try topDiscarded().map { $0.place + 1 } ?? 0 }
      try pinPlace(discardedCount ?? 0, forDelete: false)
    }
    try reserve(Int(directory.pointee.height) + 2, keepsFree: keepsFree ?? limits.deleteHeadroomPages)
  }

  /// Queues a tree that is no longer read for freeing. Requires `prepareDiscard`.
  func discard(_ tree: Tree) {
    guard tree.height > 0 else { return }
    guard let count = discardedCount else { preconditionFailure("pass one has counted the discarded trees") }
    write(DiscardedPage(tree.root, level: UInt8(tree.height - 1)), at: count)
    discardedCount = count + 1
  }

  /// False when `reclaim` has nothing to do.
  package var mayHaveDiscarded: Bool { discardedCount != 0 || space.pointee.hasReleased }

  /// Frees up to `pagesMax` pages of discarded trees, each in its own batch, and returns true if none remain. Throws if
  /// a page must be loaded or space is short; some pages may have been freed by then. It also frees some of the pages
  /// of a released pin.
  package func reclaim(pagesMax: Int) throws(PrepareFailure) -> Bool {
    freeReleasedPages()
    for _ in 0..<pagesMax {
      guard discardedCount != 0 else { break }
      defer { endWrite() }
      if let top = try prepareReclaim() { reclaim(top.page, at: top.place) }
    }
    return !mayHaveDiscarded
  }

  private typealias Top = (place: UInt32, page: DiscardedPage)

  /// Frees the page at the top of the stack without reading it, for a page that is unreadable. Its descendants become
  /// unreachable and are leaked for the life of the page file. Returns false if another page is at the top.
  package func abandonDiscarded(_ page: PageID) throws(PrepareFailure) -> Bool {
    defer { endWrite() }
    isBatchOpen = true
    let top = try missing { () throws(PageMissing) -> Top? in
      try requireSpace()
      guard let top = try topDiscarded() else { return nil }
      try pinPlace(top.place, forDelete: true)
      return top
    }
    guard let top, top.page.pointer.page == page else { return false }
    try reserve(Int(directory.pointee.height) + 2, keepsFree: 0)
    changeCount &+= 1
    remove(top)
    return true
  }

  /// Pins every page needed to free the top of the stack.
  private func prepareReclaim() throws(PrepareFailure) -> Top? {
    isBatchOpen = true
    let top = try missing { () throws(PageMissing) -> Top? in
      try requireSpace()
      guard let top = try topDiscarded() else { return nil }
      pin(try access(top.page.pointer, .tree, level: top.page.level))
      try pinPlace(top.place, forDelete: true)
      try pinPlace(top.place + 1, forDelete: false)
      return top
    }
    discardedCount = top.map { $0.place + 1 } ?? 0
    if top != nil { try reserve(Int(directory.pointee.height) + 2, keepsFree: 0) }
    return top
  }

  private func pinPlace(_ place: UInt32, forDelete: Bool) throws(PageMissing) {
    try DiscardedKey.encoded(place).withBytes { key throws(PageMissing) in
      try pinPath(directory, key, forDelete: forDelete)
    }
  }

  private func topDiscarded() throws(PageMissing) -> Top? {
    let cursor = Cursor(self, directory)
    let isOn = try DiscardedKey.end.withBytes { end throws(PageMissing) in try cursor.seek(before: end) }
    guard isOn else { return nil }
    let (key, value) = try cursor.row()
    guard let place = DiscardedKey.place(key) else { return nil }
    guard let record = DirectoryRecord(value, pageCount: space.pointee.pageCount), let page = DiscardedPage(record)
    else {
      preconditionFailure("the directory holds records of shards and of discarded trees")
    }
    return (place, page)
  }

  /// Pushes the page's next child onto the stack, or frees the page if it has none left.
  private func reclaim(_ top: DiscardedPage, at place: UInt32) {
    changeCount &+= 1
    let page = prepared(top.pointer, .tree, level: top.level)
    if top.level > 0, top.freedChildren < page.count {
      var rest = top
      rest.freedChildren += 1
      write(rest, at: place)
      write(DiscardedPage(page.child(top.freedChildren), level: top.level - 1), at: place + 1)
      discardedCount = place + 2
      return
    }
    if top.level == 0 {
      for index in 0..<page.count where page.isOverflow(index) {
        freeOverflow(OverflowList(checked: UnsafeRawBufferPointer(page.stored(index))))
      }
    }
    remove((place: place, page: top))
  }

  private func remove(_ top: Top) {
    let wasThere = DiscardedKey.encoded(top.place).withUnsafeBytes { delete(directory, $0) }
    precondition(wasThere, "a reclaimed page is on the discard stack")
    free(top.page.pointer)
    discardedCount = top.place
  }

  private func write(_ page: DiscardedPage, at place: UInt32) {
    DiscardedKey.encoded(place).withUnsafeBytes { key in
      page.record.encoded().withUnsafeBytes { put(directory, key, $0) }
    }
  }
}

extension [UInt8] {
  /// `withUnsafeBytes` with a typed error.
  fileprivate func withBytes<T>(
    _ body: (UnsafeRawBufferPointer) throws(PageMissing) -> T
  ) throws(PageMissing) -> T {
    let result = withUnsafeBytes { bytes -> Result<T, PageMissing> in
      do throws(PageMissing) { return .success(try body(bytes)) } catch { return .failure(error) }
    }
    return try result.get()
  }
}
