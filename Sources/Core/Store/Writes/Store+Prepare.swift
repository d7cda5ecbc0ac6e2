// Pass one: find, pin and reserve. Pass two relies on these guarantees.
//
// Pages on disk are reserved for the worst case: every pinned page may be copied, and every operation may split each level
// of its tree. Frames are reserved for dirty, frozen and pinned pages, for those copies, and for the splits of
// `SplitEstimate`. The total, plus headroom for loading pages and for the next freeze, must fit in the available frames.

import FSPrimitives

/// Bounds the pages that the single puts of a batch create by splits.
///
/// Each put could split a whole path, but not all of them can: a page that has been split must receive many bytes before it splits
/// again. For example, 1,000 puts of 50 bytes into three leaves reserve 5,000 pages on disk, and about 110 frames. If a batch ever
/// exceeds the estimate, it takes frames beyond the cache's size, as a large batch does.
struct SplitEstimate {
  /// The part of `Store.reservedCount` that the puts have reserved for splits.
  var worstCase = 0
  /// The distinct pages that the batch has pinned. Each may be full, and so split at its first put.
  var touchedPages = 0
  /// The size of the new entries in their leaves.
  var entryBytes = 0

  /// The frames that the worst case reserves in vain. Each further split may add an inner page, and the tree may get a new root.
  var excess: Int { max(0, worstCase - (touchedPages + 2 * entryBytes / Store.bytesPerSplit + 2)) }

  @inline(__always) mutating func addPut(reserving pages: Int, entryBytes bytes: Int) {
    worstCase &+= pages
    entryBytes &+= bytes
  }
}

extension Store {
  /// Frames that no batch may reserve. They are for loading pages (a large value needs 74 at once) and for the next
  /// freeze.
  var headroomFrames: Int { Store.framesToLoad + framesToFreeze }
  private static let framesToLoad = 128
  private var framesToFreeze: Int { space.pointee.bitmapCount }

  /// The usual limit of dirty pages: three eighths of the frames. The lane's `CheckpointPolicy` lets rewritten pages exceed it.
  /// Checkpoint pacing keeps dirty plus frozen pages within twice that, which leaves a quarter for pins and reservations. Trees
  /// with fewer pages than this can never reach the threshold, so it does not trigger when all data fits in memory.
  package var dirtyPagesMax: Int { 3 * max(0, frames.pointee.framesMax - headroomFrames) / 8 }

  /// Prepares a `put` or `delete` of `key` with a value of at most `valueCount` bytes. With `forDelete`, the write is
  /// part of a deletion and may use the disk space reserved for deletes.
  package func prepareWrite(
    _ shard: ShardID, _ key: UnsafeRawBufferPointer, valueCount: Int, forDelete: Bool = false
  ) throws(PrepareFailure) {
    precondition(key.count <= StoreLimits.keyCountMax, "a key is within its limit")
    precondition(valueCount <= StoreLimits.valueCountMax, "a value is within its limit")
    let isInline = Store.isInline(keyCount: key.count, valueCount: valueCount)
    let overflowPages = isInline ? 0 : OverflowList.pageCount(valueCount)
    let tree = try openTree(shard)
    try missing { () throws(PageMissing) in try pinPath(tree, key, forDelete: false) }
    let pathPages = Int(tree.pointee.height) + 2
    state.pointee.splits.addPut(
      reserving: pathPages, entryBytes: Store.entryBytes(keyCount: key.count, valueCount: valueCount))
    try reserve(pathPages + overflowPages, keepsFree: limits.headroomPages(forDelete: forDelete))
  }

  /// Returns at least the size of an entry in its leaf.
  @inline(__always) private static func entryBytes(keyCount: Int, valueCount: Int) -> Int {
    Page.entryCount(keyCount: keyCount, storedCount: min(valueCount, StoreLimits.inlineValueCountMax))
  }

  /// Prepares a `delete` of `key`, including a possible merge of its leaf.
  package func prepareDelete(_ shard: ShardID, _ key: UnsafeRawBufferPointer) throws(PrepareFailure) {
    precondition(key.count <= StoreLimits.keyCountMax, "a key is within its limit")
    let tree = try openTree(shard)
    try missing { () throws(PageMissing) in try pinPath(tree, key, forDelete: true) }
    try reserve(0, keepsFree: limits.deleteHeadroomPages)
  }

  /// Prepares a `put` or `delete` with `retainingOldAs: retainedKey`, in addition to `prepareWrite` or `prepareDelete`
  /// for the row itself. `valueCount` is the size of the old value. If that is in overflow pages, it keeps them.
  ///
  /// The retained keys of one batch must be adjacent in call order, as ascending versions are. Each then splits at most
  /// one leaf, and on the levels above, one page in a hundred besides the first.
  package func prepareRetain(
    _ shard: ShardID, as retainedKey: UnsafeRawBufferPointer, valueCount: Int, forDelete: Bool
  ) throws(PrepareFailure) {
    precondition(retainedKey.count <= StoreLimits.retainedKeyCountMax, "a retained key is within its limit")
    let tree = try openTree(shard)
    try missing { () throws(PageMissing) in try pinPath(tree, retainedKey, forDelete: false) }
    let levels = retainedRound == round ? 0 : Int(tree.pointee.height) + 2
    state.pointee.splits.addPut(
      reserving: levels + 2, entryBytes: Store.entryBytes(keyCount: retainedKey.count, valueCount: valueCount))
    try reserve(levels + 2, keepsFree: limits.headroomPages(forDelete: forDelete))
    retainedRound = round
  }

  /// Prepares `createShard`, `dropShard` or `setMetadata`.
  package func prepareShard(_ shard: ShardID) throws(PrepareFailure) {
    isBatchOpen = true
    try missing { () throws(PageMissing) in
      try requireSpace()
      _ = try find(shard)
    }
    try prepareRecord(shard, keepsFree: limits.deleteHeadroomPages)
  }

  /// Prepares `setMetadata` for a checkpoint. It may use the last pages and frames, because checkpoints are what frees
  /// them.
  package func prepareCheckpoint(_ shard: ShardID) throws(PrepareFailure) {
    isBatchOpen = true
    try missing { () throws(PageMissing) in
      try requireSpace()
      _ = try find(shard)
    }
    try prepareRecord(shard, keepsFree: 0, forCheckpoint: true)
  }

  /// Lets a batch exceed `framesMax` until the next checkpoint begins, because entries in the log must be applied. Call
  /// after a batch ran out of frames. Returns false, and allows nothing, if a checkpoint would free enough frames to
  /// matter, or if the cache is about to get frames back from other lanes.
  package func allowLargeBatch() -> Bool {
    guard hasLittleToWrite, !state.pointee.expectsGrowth else { return false }
    state.pointee.allowsLargeBatch = true
    return true
  }

  func endLargeBatches() {
    state.pointee.allowsLargeBatch = false
    state.pointee.largeBatchFrames = 0
  }

  /// Ends a completed or abandoned batch and unpins all pages.
  package func endWrite() {
    cutEmptied()
    round &+= 1
    pinnedCount = 0
    reservedCount = 0
    state.pointee.splits = SplitEstimate()
    isBatchOpen = false
  }

  func openTree(_ shard: ShardID) throws(PrepareFailure) -> UnsafeMutablePointer<Tree> {
    isBatchOpen = true
    let state = try missing { () throws(PageMissing) in
      try requireSpace()
      return try find(shard)
    }
    guard let state else { preconditionFailure("rows are written to shards that exist") }
    if state.pointee.touched != epoch, state.pointee.preparedRound != round {
      try prepareRecord(shard, keepsFree: limits.deleteHeadroomPages)
      state.pointee.preparedRound = round
    }
    return state.pointee.tree
  }

  func prepareRecord(_ shard: ShardID, keepsFree: Int, forCheckpoint: Bool = false) throws(PrepareFailure) {
    var key = shard.rawValue.bigEndian
    try missing { () throws(PageMissing) in
      try withUnsafeBytes(of: &key) { bytes throws(PageMissing) in try pinPath(directory, bytes, forDelete: true) }
    }
    try reserve(Int(directory.pointee.height) + 2, keepsFree: keepsFree, forCheckpoint: forCheckpoint)
  }

  @inline(__always) func missing<T>(_ body: () throws(PageMissing) -> T) throws(PrepareFailure) -> T {
    do throws(PageMissing) { return try body() } catch { throw .missing(error) }
  }
}

// MARK: Pinning

extension Store {
  func pinPath(
    _ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer, forDelete: Bool
  ) throws(PageMissing) {
    let height = Int(tree.pointee.height)
    guard height > 0 else { return }
    if isWalked(tree, key) {
      for level in 0..<height { pin(path[level].page) }
    } else {
      try walk(tree, key, pins: true)
    }
    guard forDelete else { return }
    for level in 0..<height - 1 where willBeSmall(path[level].page) {
      try pinSibling(path[level + 1].page, path[level + 1].slot, level: UInt8(level))
    }
  }

  @inline(__always) func pin(_ page: Page) {
    let entry = entry(page.id)
    guard entry.pointee.pinRound != round else { return }
    entry.pointee.pinRound = round
    entry.pointee.preparedDeletes = 0
    state.pointee.splits.touchedPages &+= 1
    if page.birth != epoch { pinnedCount += 1 }
  }

  /// Returns whether a page of the last walk will be small enough to merge after all deletes prepared on it.
  private func willBeSmall(_ page: Page) -> Bool {
    guard page.level == 0 else { return page.usedCount < Store.smallCount }
    guard state.pointee.walk.isFound else { return false }
    let entry = entry(page.id)
    entry.pointee.preparedDeletes &+= 1
    let size = Page.slotCount + page.recordCount(at: state.pointee.walk.index)
    return page.usedCount - Int(entry.pointee.preparedDeletes) * size < Store.smallCount
  }

  private func pinSibling(_ parent: Page, _ slot: Int, level: UInt8) throws(PageMissing) {
    guard parent.count > 1 else { return }
    let neighbour = slot + 1 < parent.count ? slot + 1 : slot - 1
    pin(try access(parent.child(neighbour), .tree, level: level))
  }

  @inline(never) private func admit(needingAtMost worstCase: Int, _ forCheckpoint: Bool) -> Bool {
    let needed = worstCase - state.pointee.splits.excess
    return needed <= frames.pointee.framesMax || admitLargeBatch(needing: needed, forCheckpoint)
  }

  /// Allows only one large batch at a time, so that the pages left to write are again bounded by `framesMax`.
  ///
  /// Reservations assume that pages split. The cache grows only for what the batch certainly needs: its
  /// pinned pages and their copies.
  private func admitLargeBatch(needing capacity: Int, _ forCheckpoint: Bool) -> Bool {
    state.pointee.shortage = max(state.pointee.shortage, capacity)
    guard state.pointee.allowsLargeBatch, forCheckpoint || hasLittleToWrite else { return false }
    let needed = (dirtyCount + frozenCount + 2 * pinnedCount) * 4 / 3 + headroomFrames
    state.pointee.largeBatchFrames = max(state.pointee.largeBatchFrames, needed)
    return true
  }

  private var hasLittleToWrite: Bool { dirtyCount + frozenCount <= frames.pointee.framesMax / 8 }

  /// Reserves `need` new pages, in addition to one copy of each pinned page.
  func reserve(_ need: Int, keepsFree: Int, forCheckpoint: Bool = false) throws(PrepareFailure) {
    let new = pinnedCount + reservedCount + need
    let staying = dirtyCount + frozenCount + pinnedCount
    let forFreeze = framesToFreeze
    let headroom = forCheckpoint ? forFreeze : Store.framesToLoad + forFreeze
    let needed = staying + new + headroom
    guard needed <= frames.pointee.framesMax || admit(needingAtMost: needed, forCheckpoint) else { throw .outOfMemory }
    let pages = new + forFreeze + keepsFree
    if pages > resize.recentNeed { resize.recentNeed = pages }
    guard pages <= space.pointee.available(pagesMax: pageLimit) else {
      resize.needed = max(resize.needed, pages)
      throw .diskFull
    }
    reservedCount += need
  }
}

extension StoreLimits {
  func headroomPages(forDelete: Bool) -> Int { forDelete ? deleteHeadroomPages : putHeadroomPages }
  /// The pages left for deletes and checkpoints when writes are rejected.
  var putHeadroomPages: Int { deleteHeadroomPages + reservePages }
  /// The pages left for checkpoints when deletes are rejected.
  var deleteHeadroomPages: Int { 64 }
}
