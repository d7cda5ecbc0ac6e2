// Repairs a page that is damaged on disk but intact in memory. The page and its ancestors are marked dirty as if they
// had changed, so the next checkpoint writes them to new locations. After two checkpoints, no superblock references the
// old location.
//
// A page may have moved since the read was issued, to another shard or to another key (an overflow value retained as an
// older version). It is then not found under the old key, and the next scrub pass encounters it again.

import FSPrimitives

/// The outcome of rewriting a damaged page.
package enum PageRewrite: Equatable, Sendable {
  /// The next checkpoint writes the page to a new location, or a superblock to its fixed one.
  case rewritten
  /// The page was freed or changed in the meantime, so its old location is no longer referenced.
  case notNeeded
  /// The page is no longer on the path to its key. A later pass will find it.
  case elsewhere
  /// The page is not in memory, or the copy in memory does not match its pointer either.
  case impossible
}

extension Store {
  /// Relocates a damaged page. Runs as its own batch, so call it only between batches. Throws if a page on the path
  /// must be loaded or if space is short.
  package func rewrite(_ damage: PageScrubDamage) throws(PrepareFailure) -> PageRewrite {
    precondition(!isBatchOpen, "a page is rewritten between batches")
    if damage.read.isSuperblock { return .rewritten }
    guard isStillExpected(damage.read) else { return .notNeeded }
    isBatchOpen = true
    defer { endWrite() }
    try missing { () throws(PageMissing) in try requireSpace() }
    switch damage.read.target {
    case .superblock: return .rewritten
    case .bitmap(let index):
      space.pointee.rewriteBitmap(index)
      return .rewritten
    case .tree(let shard, let key):
      guard try stillExists(shard) else { return .elsewhere }
      return try rewrite(damage.read.expected, of: shard, key)
    case .overflow(let shard, let key):
      guard try stillExists(shard) else { return .elsewhere }
      return try rewrite(value: damage.read.expected, of: shard, key)
    }
  }

  /// Returns whether the shard still exists. After a merge or a replacement, its pages belong to another shard.
  func stillExists(_ shard: ShardID?) throws(PrepareFailure) -> Bool {
    guard let shard else { return true }
    return try missing { () throws(PageMissing) in try shardExists(shard) }
  }

  /// Returns the page if it is in memory and matches the pointer's checksum.
  private func isSoundInMemory(_ expected: PageMissing) -> Page? {
    guard let page = resident(expected.pointer, expected.kind, level: expected.level),
      checksum(page) == expected.pointer.checksum
    else { return nil }
    return page
  }

  private func rewrite(
    _ expected: PageMissing, of shard: ShardID?, _ key: [UInt8]
  ) throws(PrepareFailure) -> PageRewrite {
    guard let page = isSoundInMemory(expected) else { return .impossible }
    let tree = try preparedTree(shard)
    // The original key may lead to another page by now, but a key stored in the page cannot.
    let own = page.count > page.firstKeyed ? page.copyOfKey(page.firstKeyed) : key
    for key in [key, own] where try pinAncestors(tree, key, to: page, expected) {
      try reserve(0, keepsFree: limits.deleteHeadroomPages)
      _ = makeAncestorsDirty(tree, shard, key, downTo: expected.level)
      return .rewritten
    }
    return .elsewhere
  }

  private func rewrite(
    value expected: PageMissing, of shard: ShardID, _ key: [UInt8]
  ) throws(PrepareFailure) -> PageRewrite {
    guard let chunk = isSoundInMemory(expected) else { return .impossible }
    let tree = try preparedTree(shard)
    guard tree.pointee.height > 0 else { return .elsewhere }
    try missing { () throws(PageMissing) in
      try withKey(key) { key throws(PageMissing) in try pinPath(tree, key, forDelete: false) }
    }
    let leaf = path[0].page
    let (index, found) = key.withUnsafeBytes { leaf.find($0) }
    guard found, let part = part(of: leaf, index, expected.page) else { return .elsewhere }
    pin(chunk)
    try reserve(1, keepsFree: limits.deleteHeadroomPages)
    moveOverflowPage(chunk, part: part, ofRecord: index, in: makeAncestorsDirty(tree, shard, key, downTo: 0))
    return .rewritten
  }

  /// Copies a pinned overflow page to the lowest free page and frees the original. The leaf must be dirty.
  func moveOverflowPage(_ chunk: Page, part: Int, ofRecord index: Int, in dirty: Page) {
    let old = OverflowList(checked: UnsafeRawBufferPointer(dirty.stored(index))).pointer(part)
    let new = newPage(.overflow, level: 0)
    new.payloadCount = chunk.payloadCount
    new.content.copyMemory(from: chunk.content, byteCount: Page.contentCount)
    guard let list = dirty.stored(index).baseAddress else { preconditionFailure("an overflow list is not empty") }
    PagePointer(page: new.id, checksum: checksum(new), birth: epoch)
      .store(to: list + 4 + part * PagePointer.byteCount)
    free(old)
  }

  private func part(of leaf: Page, _ index: Int, _ page: PageID) -> Int? {
    guard leaf.isOverflow(index) else { return nil }
    let list = OverflowList(checked: UnsafeRawBufferPointer(leaf.stored(index)))
    return (0..<list.pageCount).first { list.pointer($0).page == page }
  }

  func preparedTree(_ shard: ShardID?) throws(PrepareFailure) -> UnsafeMutablePointer<Tree> {
    guard let shard else { return directory }
    return try openTree(shard)
  }

  /// Pins `page` and its ancestors. Returns false if the path to `key` does not lead to `page`.
  private func pinAncestors(
    _ tree: UnsafeMutablePointer<Tree>, _ key: [UInt8], to page: Page, _ expected: PageMissing
  ) throws(PrepareFailure) -> Bool {
    let height = Int(tree.pointee.height)
    guard height > Int(expected.level) else { return false }
    var pointer = tree.pointee.root
    for level in (Int(expected.level) + 1..<height).reversed() {
      let above = try missing { () throws(PageMissing) in try access(pointer, .tree, level: UInt8(level)) }
      pin(above)
      pointer = above.child(key.withUnsafeBytes { above.childIndex($0) })
    }
    pin(page)
    return pointer.page == expected.page && pointer.birth == expected.pointer.birth
  }

  /// Makes the pages on the path to `key` dirty, down to level `lowest`, and returns the last one.
  func makeAncestorsDirty(
    _ tree: UnsafeMutablePointer<Tree>, _ shard: ShardID?, _ key: [UInt8], downTo lowest: UInt8
  ) -> Page {
    if let shard { touch(preparedShard(shard)) }
    invalidateWalk()
    changeCount &+= 1
    var level = UInt8(tree.pointee.height - 1)
    var page = prepared(tree.pointee.root, .tree, level: level)
    if page.birth != epoch {
      page = copyPage(page)
      tree.pointee.root = dirtyPointer(page)
    }
    while level > lowest {
      level -= 1
      let slot = key.withUnsafeBytes { page.childIndex($0) }
      var child = prepared(page.child(slot), .tree, level: level)
      if child.birth != epoch {
        child = copyPage(child)
        page.setChild(slot, dirtyPointer(child))
      }
      page = child
    }
    return page
  }

  private func withKey(
    _ key: [UInt8], _ body: (UnsafeRawBufferPointer) throws(PageMissing) -> Void
  ) throws(PageMissing) {
    let result = key.withUnsafeBytes { bytes -> Result<Void, PageMissing> in
      do throws(PageMissing) { return .success(try body(bytes)) } catch { return .failure(error) }
    }
    try result.get()
  }
}
