// Scrubbing rereads every page of the newest trees from disk, one at a time, while writes continue.
//
//     superblocks ─► bitmaps ─► directory ─► each shard's tree, in pre-order and key order
//                                            └─ after each leaf, its overflow pages
//
// A page's checksum is stored in its parent. Each step therefore descends by key from the root, through pages in
// memory, to the pointer of the next page, and requests that page from disk even if it is cached. Only the key is saved
// between steps, so concurrent changes to the tree cannot invalidate the position.
//
//     key "k", level 1 ──► next: key "k", level 0        down to the first child
//     key "k", level 0 ──► next: key "m", level 0 or 1   on to the next separator in the ancestors
//
// Scrubbed pages are not cached, so they evict nothing. Only the pages that hold the pointers must be in memory, about
// one for every few hundred others. A step pins no page and marks none as accessed.
//
// **What counts as damage.** A page may be freed, reallocated and overwritten while it is being read. A mismatch with
// the pointer is therefore damage only if the page is still live, has not been reallocated and is not being written. A
// page is never written twice with the same birth epoch, so there is no other case.
//
// **What is skipped.**
// - Pages that are dirty or being written, because their disk contents are about to be replaced.
// - Pages that only the older superblock references, because the next checkpoint frees most of them.
// - Discarded trees, because `reclaim` reads them itself.

import FSPrimitives

/// A request to read a page from disk. Pass it to `PageScrub.completed` together with the bytes.
package struct PageScrubRead: Hashable, Sendable {
  enum Target: Hashable, Sendable {
    /// A superblock of the given epoch. The expectation holds only while `durableEpoch` equals `durable`.
    case superblock(Epoch, durable: Epoch)
    case bitmap(Int)
    /// A page of a shard, or of the directory if nil, on the path to `key`.
    case tree(ShardID?, key: [UInt8])
    /// An overflow page of the value of `key`.
    case overflow(ShardID, key: [UInt8])
  }

  let expected: PageMissing
  let target: Target

  package var page: PageID { expected.page }
  package var fileOffset: UInt64 { page.fileOffset }
  package var count: Int { Page.byteCount }
  package var isSuperblock: Bool { page.rawValue < 2 }
  package var missing: PageMissing { expected }

  /// The shard that the page belongs to, or nil for the store's own pages.
  package var shard: ShardID? {
    switch target {
    case .superblock, .bitmap: nil
    case .tree(let shard, _): shard
    case .overflow(let shard, _): shard
    }
  }
}

/// The result of one scrub step.
package enum PageScrubStep: Equatable, Sendable {
  /// The next page to read, if one was found, and the number of pages skipped before it.
  case next(PageScrubRead?, skipped: Int)
  /// All reads of this pass have been issued.
  case done
}

package enum PageScrubVerdict: Equatable, Sendable {
  case sound
  /// The page has changed since the read was issued.
  case outdated
  case damaged(PageScrubDamage)
}

/// A page whose copy on disk does not match the pointer to it.
package struct PageScrubDamage: Equatable, Sendable, CustomStringConvertible {
  package enum Found: Equatable, Sendable {
    case page(PageDamage)
    case superblock(SuperblockProblem)
    case unreadable(errno: Int32)
  }

  package let read: PageScrubRead
  package let found: Found
  package var page: PageID { read.page }

  package var description: String {
    switch found {
    case .page(let damage): damage.description + details(damage.reason)
    case .superblock(let problem):
      "superblock \(page.rawValue) at offset \(page.fileOffset) is damaged: \(problem.message)"
    case .unreadable(let errno): "page \(page.rawValue) at offset \(page.fileOffset) cannot be read (errno \(errno))"
    }
  }

  private func details(_ reason: PageDamage.Reason) -> String {
    func hex(_ number: UInt32) -> String { String(number, radix: 16) }
    guard case .checksum(let found, let expected) = reason else { return "" }
    return " (\(hex(found)), not \(hex(expected)))"
  }
}

/// The position of a scrub pass over a store's pages.
package struct PageScrub: Sendable {
  /// The maximum number of pages skipped in one step.
  static let skipsMax = 64

  private enum Place: Equatable {
    case superblock(UInt32)
    case bitmap(Int)
    /// The next page is at `level` on the path to `key`. A nil level means the root.
    case tree(ShardID?, key: [UInt8], level: Int?)
    /// The first shard after the given one.
    case shard(after: ShardID?)
    case end
  }

  private var place = Place.superblock(0)
  /// Overflow pages of recently visited leaves, in reverse order.
  private var values: [PageScrubRead] = []

  package init() {}

  /// The shard being scrubbed, or nil while scrubbing the store's own pages.
  package var shard: ShardID? {
    if case .tree(let shard, _, _) = place { shard } else { nil }
  }

  /// Returns the next page to read. Throws if the page that holds its pointer must be loaded first.
  package mutating func next(_ store: Store) throws(PageMissing) -> PageScrubStep {
    for skipped in 0..<PageScrub.skipsMax {
      guard let read = try advance(store) else { return skipped > 0 ? .next(nil, skipped: skipped) : .done }
      if store.needsScrub(read) { return .next(read, skipped: skipped) }
      queueCachedOverflowPages(read, store)
    }
    return .next(nil, skipped: PageScrub.skipsMax)
  }

  /// Starts a new pass.
  package mutating func restart() { self = PageScrub() }

  private mutating func advance(_ store: Store) throws(PageMissing) -> PageScrubRead? {
    if let value = values.popLast() { return value }
    while true {
      switch place {
      case .superblock(let slot):
        place = slot == 0 ? .superblock(1) : .bitmap(0)
        if let read = store.scrubRead(superblock: slot) { return read }
      case .bitmap(let index):
        let bitmaps = store.space.pointee.bitmaps
        guard index < bitmaps.count else {
          place = .tree(nil, key: [], level: nil)
          continue
        }
        place = .bitmap(index + 1)
        if bitmaps[index].isNone { continue }
        return PageScrubRead(
          expected: PageMissing(pointer: bitmaps[index], kind: .bitmap, level: 0), target: .bitmap(index))
      case .tree(let shard, let key, let level):
        if let read = try advance(store, shard, key, level) { return read }
      case .shard(let last):
        guard let shard = try store.shard(after: last) else {
          place = .end
          continue
        }
        place = .tree(shard, key: [], level: nil)
      case .end: return nil
      }
    }
  }

  /// Returns a read for the page at `level` on the path to `key` and advances. Returns nil if the tree is empty or
  /// gone, and continues with the next shard.
  private mutating func advance(
    _ store: Store, _ shard: ShardID?, _ key: [UInt8], _ level: Int?
  ) throws(PageMissing) -> PageScrubRead? {
    let tree = try store.scrubbedTree(shard)
    guard let tree, tree.height > 0 else {
      place = .shard(after: shard)
      return nil
    }
    let level = min(level ?? .max, Int(tree.height) - 1)
    let found = try store.lookUp(to: key, level: level, in: tree)
    if level > 0 {
      place = .tree(shard, key: key, level: level - 1)
    } else if let next = found.next {
      place = .tree(shard, key: next.key, level: next.level)
    } else {
      place = .shard(after: shard)
    }
    let expected = PageMissing(pointer: store.sealed(found.pointer), kind: .tree, level: UInt8(level))
    return PageScrubRead(expected: expected, target: .tree(shard, key: key))
  }

  /// Queues the overflow pages of a leaf that is skipped or damaged on disk, using its copy in memory.
  private mutating func queueCachedOverflowPages(_ read: PageScrubRead, _ store: Store) {
    guard case .tree = read.target, read.expected.level == 0,
      let leaf = store.resident(read.expected.pointer, .tree, level: 0)
    else { return }
    queueOverflowPages(of: leaf, read.target, before: store.epoch)
  }

  /// Queues the leaf's overflow pages that were born before `epoch`. A newer page is not on disk yet, and may be freed
  /// and reallocated with the same birth epoch.
  private mutating func queueOverflowPages(of leaf: Page, _ target: PageScrubRead.Target, before epoch: Epoch) {
    guard case .tree(let shard?, _) = target else { return }
    var found: [PageScrubRead] = []
    for index in 0..<leaf.count where leaf.isOverflow(index) {
      let list = OverflowList(checked: UnsafeRawBufferPointer(leaf.stored(index)))
      let key = Array(leaf.key(index))
      for i in 0..<list.pageCount where list.pointer(i).birth < epoch {
        let expected = PageMissing(pointer: list.pointer(i), kind: .overflow, level: 0)
        found.append(PageScrubRead(expected: expected, target: .overflow(shard, key: key)))
      }
    }
    values += found.reversed()
  }
}

// MARK: Verification

extension PageScrub {
  /// Verifies the decrypted bytes of a page that was read from disk.
  package mutating func completed(
    _ read: PageScrubRead, _ bytes: UnsafeRawBufferPointer, _ store: Store
  ) -> PageScrubVerdict {
    guard let base = bytes.baseAddress else { preconditionFailure("a page is read whole") }
    if case .superblock(let epoch, _) = read.target { return verify(superblock: bytes, read, epoch, store) }
    do throws(PageDamage) {
      try checkPage(bytes, is: read.expected, pageCount: store.space.pointee.pageCount)
    } catch {
      queueCachedOverflowPages(read, store)
      return store.isStillExpected(read) ? .damaged(PageScrubDamage(read: read, found: .page(error))) : .outdated
    }
    if read.expected.kind == .tree, read.expected.level == 0 {
      queueOverflowPages(of: Page(base), read.target, before: store.epoch)
    }
    return .sound
  }

  /// Handles a read that failed with an I/O error.
  package func failed(_ read: PageScrubRead, errno: Int32, _ store: Store) -> PageScrubVerdict {
    store.isStillExpected(read) ? .damaged(PageScrubDamage(read: read, found: .unreadable(errno: errno))) : .outdated
  }

  private func verify(
    superblock bytes: UnsafeRawBufferPointer, _ read: PageScrubRead, _ epoch: Epoch, _ store: Store
  ) -> PageScrubVerdict {
    var problem: SuperblockProblem?
    do throws(SuperblockProblem) {
      let found = try Superblock.decode(bytes)
      if found.epoch != epoch { problem = .field("its epoch is \(found.epoch.rawValue), expected \(epoch.rawValue)") }
      if found.identity != store.identity { problem = .field("it belongs to another data directory") }
    } catch { problem = error }
    guard let problem, store.isStillExpected(read) else { return problem == nil ? .sound : .outdated }
    return .damaged(PageScrubDamage(read: read, found: .superblock(problem)))
  }
}

// MARK: Store queries

extension Store {
  /// The approximate number of pages that one scrub pass reads.
  package var pagesToScrub: Int {
    space.pointee.awaited.isEmpty ? space.pointee.liveCount : Int(space.pointee.pageCount)
  }

  /// Returns a read for a superblock, or nil if it was damaged when the file was opened and has not been rewritten
  /// since.
  fileprivate func scrubRead(superblock slot: UInt32) -> PageScrubRead? {
    let isNewest = durableEpoch.rawValue & 1 == UInt64(slot)
    let isKnownDamage = damagedSuperblock != nil && durableEpoch == openedEpoch
    guard isNewest || !isKnownDamage && durableEpoch.rawValue > 0 else { return nil }
    let epoch = isNewest ? durableEpoch : Epoch(durableEpoch.rawValue - 1)
    let pointer = PagePointer(page: PageID(slot), checksum: 0, birth: epoch)
    return PageScrubRead(
      expected: PageMissing(pointer: pointer, kind: .bitmap, level: 0),
      target: .superblock(epoch, durable: durableEpoch))
  }

  fileprivate func scrubbedTree(_ shard: ShardID?) throws(PageMissing) -> Tree? {
    guard let shard else { return directory.pointee }
    return try find(shard)?.pointee.tree.pointee
  }

  func shard(after last: ShardID?) throws(PageMissing) -> ShardID? {
    if let last, last.rawValue == .max { return nil }
    var key = (last.map { $0.rawValue + 1 } ?? 0).bigEndian
    let cursor = Cursor(self, directory)
    var isOn = try withUnsafeBytes(of: &key) { bytes throws(PageMissing) in try cursor.seek(atOrAfter: bytes) }
    while isOn {
      let key = try cursor.key()
      if key.count == 8 { return ShardID(UInt64(bigEndian: key.loadUnaligned(as: UInt64.self))) }
      isOn = try cursor.next()
    }
    return nil
  }

  /// Returns the pointer to the page at `level` on the path to `key`, and the first key and level of the next subtree.
  fileprivate func lookUp(
    to key: [UInt8], level: Int, in tree: Tree
  ) throws(PageMissing) -> (pointer: PagePointer, next: (key: [UInt8], level: Int)?) {
    var pointer = tree.root
    var next: (key: [UInt8], level: Int)?
    for above in (level + 1..<Int(tree.height)).reversed() {
      guard let page = resident(pointer, .tree, level: UInt8(above)) else {
        throw PageMissing(pointer: pointer, kind: .tree, level: UInt8(above))
      }
      let slot = key.withUnsafeBytes { page.childIndex($0) }
      if slot + 1 < page.count { next = (Array(page.key(slot + 1)), above - 1) }
      pointer = page.child(slot)
    }
    return (pointer, next)
  }

  /// Returns whether the copy on disk is expected to match the pointer.
  fileprivate func needsScrub(_ read: PageScrubRead) -> Bool {
    read.isSuperblock ? !isBeingWritten(superblock: read.page) : isOnDisk(read.page)
  }

  private func isOnDisk(_ page: PageID) -> Bool {
    guard Int(page.rawValue) < tableCount else { return false }
    switch entry(page).pointee.state {
    case .absent, .clean: return true
    case .dirty, .frozen, .frozenOrphan: return false
    }
  }

  private func isBeingWritten(superblock page: PageID) -> Bool {
    checkpoint.state == .writingSuperblock && UInt64(page.rawValue) == checkpoint.epoch.rawValue & 1
  }

  /// Rechecks after a mismatch that the same page is still referenced and is not being written.
  func isStillExpected(_ read: PageScrubRead) -> Bool {
    if case .superblock(_, let durable) = read.target {
      return durableEpoch == durable && !isBeingWritten(superblock: read.page)
    }
    guard isOnDisk(read.page), entry(read.page).pointee.birth <= read.expected.pointer.birth else { return false }
    return !space.pointee.awaited.isEmpty || space.pointee.isLive(read.page.rawValue)
  }
}

extension Store {
  /// For bit-rot tests: returns whether the page is live, clean and in memory.
  package func isCleanInMemory(_ page: PageID) -> Bool {
    guard page.rawValue > 1, Int(page.rawValue) < tableCount, space.pointee.awaited.isEmpty else { return false }
    return space.pointee.isLive(page.rawValue) && entry(page).pointee.state == .clean
  }

  package func isInMemory(_ page: PageID) -> Bool {
    Int(page.rawValue) < tableCount && entry(page).pointee.frame != nil
  }
}
