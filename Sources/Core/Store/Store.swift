import FSPrimitives

/// The page file of one lane: a copy-on-write B+tree per shard, made durable by checkpoints and two superblocks.
///
/// **Purpose.** The store holds one sorted map from bytes to bytes per shard, in a single file of 16 KiB pages. It
/// performs no I/O: it throws `PageMissing` when it needs a page, and a checkpoint returns its writes as effects. It
/// knows nothing about logs or tables. Between checkpoints, changes are durable only through the log in front of the
/// store.
///
/// - Pages/: the layout of a page, and searching and editing within it.
/// - CompactLeaves/: a second format for leaves of small records, and the choice between the two.
/// - Tree/: lookups, cursors, insertions, deletions and cuts.
/// - Writes/: the two passes of a write, sorted batches, range deletions and bulk loads.
/// - Shards/: the directory, pinned trees and their differences, and discarded trees.
/// - Cache/: frames, loading and eviction, and the exchange of frames between the lanes of a node.
/// - Allocation/: free space, the file's size, and compaction.
/// - Checkpoint/: the freeze, the writes and the superblocks.
/// - Integrity/: verification, scrubbing and salvage.
/// - Reencryption/: rewrites old pages after a key rotation.
///
/// **The tree.** `Page` defines the page layout. Leaves hold records, and large values are stored in overflow pages
/// that the leaf points to. A child pointer is (page id, birth epoch, CRC-32C), so each parent verifies its children
/// and the superblock indirectly verifies every page. The directory is another such tree. For each shard it stores the
/// root and a few bytes of the node's metadata (applied position, configuration).
///
///     superblock ──► directory tree ──► shard 1: root, rows, metadata ──► inner ──► leaf ──► overflow
///           └──────► bitmap pages   └─► shard 2 …
///
/// **Copy on write.** The first change to a page after a freeze gives the page and all its ancestors new page ids.
/// Later changes are made in place until the next freeze. A changed page is *dirty*, becomes *frozen* at the freeze,
/// and is *clean* once its write completes. Clean pages may be evicted at any time. Changing a clean page relabels its
/// frame instead of copying it, because the old bytes are on disk and no longer needed in memory.
///
/// **Space.** A page that belongs to checkpoint n but not to n + 1 may be reused once n + 2 is durable. Until then it
/// is *pending free*: one of the two superblocks may still reference it. Each checkpoint has a bitmap of its pages.
/// After a restart, the difference between the two superblocks' bitmaps gives the pages that only the older one needs.
///
/// **Two passes.** Pass one (`prepareWrite`, `prepareDelete`, `prepareAppend`, `prepareShard`, …) pins
/// the pages that an operation will touch and reserves frames and page ids. It may throw and be retried. Pins survive a
/// retry, so a long batch makes progress. Pass two (`put`, `delete`, `append`, `setMetadata`, …) cannot fail, and
/// `endWrite` unpins. Operations in one batch may split and merge each other's pages. That is safe because every page
/// they can reach is pinned or dirty, and dirty pages stay in memory. For the same reason only `endWrite` unlinks an
/// empty leaf: its key range passes to a sibling that is not pinned. Merging is opportunistic and happens only when a
/// sibling is in memory.
///
/// **Ranges.** `deleteRange` cuts the tree at both ends of the range and joins the outer parts, in time proportional to
/// the tree's height. The removed subtree is pushed onto a stack of discarded trees, which `reclaim` frees page by page
/// in the background. `moveRange` works the same way but attaches the subtree to another shard's tree, which may have
/// any height.
///
/// **Bulk load.** `append` adds rows in ascending order after a shard's last row. It fills one leaf after another up to
/// a fill factor, without searching. Its batches are ordinary batches, so a load may take long: checkpoints freeze the
/// partly built tree, the right edge may be evicted and reloaded, and a restart resumes after the last row.
///
/// **Sorted batches.** `insertSorted` and `deleteSorted` change many keys in ascending order, with one descent and one
/// reservation for each leaf. See Store+Sorted.swift.
///
/// **Checkpoint.** `beginCheckpoint` freezes the store: it lists the dirty pages, children before parents, and starts
/// the next epoch. The pages are then written while writers continue on copies. Each page is *sealed* when its write is
/// issued: its pointers receive the checksums of its children, and its own checksum is recorded in the page table. This
/// spreads the work over as many turns as the writes take, and `allowWrites` paces the writes. Then the file is synced,
/// the checkpoint waits for the log to be durable, and one superblock is written.
///
/// A writer may copy a parent before its children are sealed, in which case the copy's pointers have no checksums. A
/// missing checksum is looked up in the page table (`sealed`) when a later checkpoint seals the copy, or when the child
/// was evicted and must be loaded. The table entry stays valid because a live page id is never reallocated.
///
/// **Invariants** (`checkInvariants`, `verifyStore`)
/// - No data is served from a page that was not verified against the pointer to it.
/// - A frozen page is sealed after its children and before it is written. An unsealed page is in memory.
/// - A page born in the current epoch is dirty and in memory. No other page is ever changed.
/// - Every page is exactly one of: live (in the newest trees), pending free, or free.
/// - Dirty, frozen and pinned pages plus reservations never exceed the number of frames.
/// - Keys ascend from leaf to leaf and lie between their leaf's separators. A tree's row and byte counts match its
///   contents.
///
/// **Limitations**
/// - The freeze lists all dirty pages in one step.
/// - Eviction does not distinguish scans from other reads.
/// - Reservations assume the worst case. A put reserves a split on every level, so a batch of 1000 needs about 6000
///   frames (`allowLargeBatch` lets a small store exceed its limit), and an append needs frames for all its pages at
///   once.
/// - The file cannot shrink below its highest live page, and unchanged pages are never moved.
/// - A shard must be empty before it is dropped.
/// - The caller must supply the row count of a range that it deletes or moves.
/// - Rows can be appended only at the end of a tree.
/// - Except in compact leaves, keys are stored in full, and the shared prefix only speeds up the search.
/// - Versioning and encryption are implemented elsewhere.
/// - Pages are validated one at a time as they are loaded. Valid pages that are linked incorrectly under correct
///   checksums (such as a child with two parents) are detected by `verifyStore` and may trap here.
package final class Store {
  /// The state used by every operation. See Store+State.swift.
  let state: UnsafeMutablePointer<StoreState>
  let frames: UnsafeMutablePointer<FrameArenas>
  let space: UnsafeMutablePointer<Space>
  /// Pages allocated in this epoch, without duplicates. Some may have been freed since.
  var dirtyList: [UInt32] = []
  /// The pages of `dirtyList` that were allocated as inner pages.
  var dirtyInner: [UInt32] = []
  /// Leaves that the current batch has emptied. See Tree+Delete.swift.
  var emptied: [EmptiedLeaf] = []
  /// The number of trees waiting to be freed, or nil until the directory has been read. See Store+Discarded.swift.
  var discardedCount: UInt32?
  var missRandom: SeededRandom
  /// The value of `accessCount` when each page was loaded. Used only for injected misses.
  var loadedAt: [PageID: UInt32] = [:]
  /// Whether a test injects misses or traces leaves.
  let isInstrumented: Bool
  @exclusivity(unchecked) var isTracingLeaves = false
  var tracedLeaves: Set<PageID> = []

  // Trees: Store+Directory.swift
  let directory: UnsafeMutablePointer<Tree>
  var shardStates = ShardMap<UnsafeMutablePointer<ShardState>>()
  let path: UnsafeMutablePointer<PathStep>
  /// The key of the cached walk. See Tree+Walk.swift.
  let walkedKey: UnsafeMutableRawPointer
  let hints: SlotHints
  package let compactLeaves: CompactLeaves
  let scratchPage: UnsafeMutableRawPointer
  let separators: UnsafeMutableRawPointer
  let overflowScratch: UnsafeMutableRawPointer
  /// Holds the stored bytes of a record while it moves to another key.
  let retainedScratch: UnsafeMutableRawPointer
  var valueScratch: UnsafeMutableRawBufferPointer
  /// Other missing pages that will be needed along with the one that was thrown.
  var readAhead: [PageMissing] = []
  var insertSeries = InsertSeries()

  // Space, epochs, checkpoints: Store+Space.swift, Checkpoint.swift
  package let limits: StoreLimits
  package let identity: StoreIdentity
  /// The newest durable checkpoint.
  package internal(set) var durableEpoch: Epoch
  /// Set if one of the two superblocks was damaged when the file was opened.
  package let damagedSuperblock: SuperblockProblem?
  /// The newest durable checkpoint when the file was opened.
  let openedEpoch: Epoch
  /// The file's size in pages. With `preallocates`, no page beyond it is allocated.
  var filePages: UInt32
  package internal(set) var quota: FileQuota
  var resize = FileResize()
  var checkpoint: Checkpoint
  let superblockFrame: UnsafeMutableRawPointer
  var erasure = Erasure()

  /// Opens a page file of `fileBytes` bytes, given its first two pages. All other pages are loaded on demand.
  package init(
    superblocks first: UnsafeRawBufferPointer, _ second: UnsafeRawBufferPointer, fileBytes: UInt64,
    identity: StoreIdentity, limits: StoreLimits
  ) throws(StoreError) {
    limits.check()
    let choice = try chooseSuperblock(first, second, identity: identity, fileBytes: fileBytes)
    let newest = choice.newest
    self.limits = limits
    self.identity = identity
    durableEpoch = newest.epoch
    openedEpoch = newest.epoch
    damagedSuperblock = choice.problem
    filePages = UInt32(min(fileBytes / UInt64(Page.byteCount), UInt64(UInt32.max)))
    let pageCount = max(newest.pageCount, choice.older?.pageCount ?? 0)
    quota = FileQuota(pagesMax: limits.pagesMax, cap: limits.cap(pagesNow: pageCount))
    resize.durablePages = (newest.pageCount, choice.older?.pageCount ?? 0)
    space = .allocate(capacity: 1)
    space.initialize(to: Space(newest: newest, older: choice.older))
    checkpoint = Checkpoint()
    frames = .allocate(capacity: 1)
    frames.initialize(to: FrameArenas(limits))
    let tableCount = Store.tableCapacity(for: pageCount)
    state = .allocate(capacity: 1)
    state.initialize(to: StoreState(epoch: newest.epoch.next, tableCount: tableCount))
    missRandom = SeededRandom(seed: limits.missSeed)
    isInstrumented = limits.missChance > 0 || limits.tracesLeaves
    directory = .allocate(capacity: 1)
    directory.initialize(to: newest.directory)
    path = .allocate(capacity: Int(Tree.heightMax))
    scratchPage = .allocate(byteCount: Page.byteCount, alignment: 4096)
    path.initialize(repeating: PathStep(page: Page(scratchPage)), count: Int(Tree.heightMax))
    walkedKey = .allocate(byteCount: LastWalk.keyCountMax, alignment: 16)
    hints = SlotHints()
    compactLeaves = CompactLeaves(areInUse: newest.hasCompactLeaves, isEager: limits.compactsEagerly)
    separators = .allocate(byteCount: 2 * StoreLimits.keyCountMax, alignment: 16)
    overflowScratch = .allocate(byteCount: OverflowList.byteCountMax, alignment: 16)
    retainedScratch = .allocate(byteCount: StoreLimits.entryCountMax, alignment: 16)
    valueScratch = .allocate(byteCount: 0, alignment: 16)
    superblockFrame = .allocate(byteCount: Page.byteCount, alignment: 4096)
    space.pointee.reserve(tableCount)
  }

  deinit {
    table.deallocate()
    state.deallocate()
    frames.deinitialize(count: 1).deallocate()
    for state in shardStates.values { Store.deallocate(state) }
    directory.deallocate()
    path.deallocate()
    scratchPage.deallocate()
    walkedKey.deallocate()
    hints.deallocate()
    separators.deallocate()
    overflowScratch.deallocate()
    retainedScratch.deallocate()
    valueScratch.deallocate()
    superblockFrame.deallocate()
    erasure.zeros?.deallocate()
    space.pointee.deallocate()
    space.deinitialize(count: 1).deallocate()
  }

  package var statistics: StoreStatistics {
    StoreStatistics(
      pages: Int(space.pointee.pageCount), filePages: Int(filePages), livePages: space.pointee.liveCount,
      garbagePages: space.pointee.pendingFreeCount,
      freePages: space.pointee.freeCount, residentPages: residentCount, dirtyPages: dirtyCount,
      frozenPages: frozenCount,
      frameBytes: frames.pointee.allocatedCount * Page.byteCount)
  }
}

/// The root and the size of a tree. An empty tree has height 0.
struct Tree: Equatable {
  var root: PagePointer = .none
  var height: UInt32 = 0
  var rows: UInt64 = 0
  /// The total size of keys and values, in bytes.
  var bytes: UInt64 = 0

  /// No tree reaches this height, even with 2^32 pages and two children per inner page.
  static let heightMax: UInt32 = 32
}

/// An empty leaf, identified by its tree and a key in its range.
struct EmptiedLeaf {
  let tree: UnsafeMutablePointer<Tree>
  let key: [UInt8]
}

/// A page on the path from the root to a leaf, and the slot followed in it. Paths are indexed by level.
struct PathStep {
  var page: Page
  var slot = 0
}

// MARK: Invariants

extension Store {
  /// Checks the page table against the counters. Slow; for tests and the simulator.
  package func checkInvariants() {
    var (resident, dirty, frozen) = (0, 0, 0)
    var rewritten = 0
    for index in 0..<tableCount {
      let entry = table[index]
      precondition((entry.frame == nil) == (entry.state == .absent), "a page in memory has a frame and a state")
      guard let frame = entry.frame else { continue }
      resident += 1
      precondition(Page(frame).id == PageID(UInt32(index)), "a page table entry holds the page with its id")
      switch entry.state {
      case .dirty:
        dirty += 1
        if entry.use.isRewritten { rewritten += 1 }
        precondition(Page(frame).birth == epoch && space.pointee.isLive(UInt32(index)), "a dirty page is new and live")
      case .frozen, .frozenOrphan: frozen += 1
      case .clean, .absent: break
      }
      if entry.state != .dirty { precondition(Page(frame).birth < epoch, "only dirty pages are of this epoch") }
    }
    precondition(resident == residentCount, "resident pages are counted")
    precondition(dirty == dirtyCount && frozen == frozenCount, "dirty and frozen pages are counted")
    precondition(rewritten == state.pointee.rewrittenCount, "rewritten pages are counted")
    precondition(frames.pointee.allocatedCount - frames.pointee.freeCount == residentCount, "no frame is lost")
    precondition(
      space.pointee.liveCount + space.pointee.pendingFreeCount + space.pointee.freeCount == Int(space.pointee.pageCount)
        || !space.pointee.awaited.isEmpty,
      "a page is live, pending free or free")
  }
}
