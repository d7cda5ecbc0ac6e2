// The state used by every operation. It is stored behind a pointer because class properties have run-time exclusivity
// checks, which took a quarter of the instructions of a get or put.

struct StoreState {
  var table: UnsafeMutablePointer<PageEntry>
  var tableCount: Int
  var epoch: Epoch
  var residentCount = 0
  var dirtyCount = 0
  /// The dirty pages that `copyPage` has made.
  var rewrittenCount = 0
  var frozenCount = 0
  var sweepHand = 2
  /// Where `PageCache` resumes its searches for idle pages, and for frames of another NUMA node.
  var idleHand = 2
  var exchangeHand = 0
  /// The accesses that have found their page in memory.
  var hitCount: UInt64 = 0
  /// The number of calls of `takeFrame`.
  var framesTaken = 0
  var round: UInt64 = 1
  var isBatchOpen = false
  /// Whether batches may exceed the frame limit. See `allowLargeBatch`.
  var allowsLargeBatch = false
  /// The frames that those batches need so far, with some to spare. The cache grows to this size before it evicts.
  var largeBatchFrames = 0
  /// See `PageCache.takeShortage` and `PageCache.setExpectsGrowth`.
  var shortage = 0
  var expectsGrowth = false
  var pinnedCount = 0
  var reservedCount = 0
  var splits = SplitEstimate()
  var retainedRound: UInt64 = 0
  var accessCount: UInt32 = 0
  var changeCount: UInt64 = 0
  var structureVersion: UInt64 = 0
  var lastShard: UnsafeMutablePointer<ShardState>?
  var walk = LastWalk()

  init(epoch: Epoch, tableCount: Int) {
    self.epoch = epoch
    self.tableCount = tableCount
    table = .allocate(capacity: tableCount)
    table.initialize(repeating: PageEntry(), count: tableCount)
  }
}

extension Store {
  /// The page table, which maps page ids to frames. See Store+Frames.swift.
  var table: UnsafeMutablePointer<PageEntry> {
    @inline(__always) get { state.pointee.table }
    set { state.pointee.table = newValue }
  }
  var tableCount: Int {
    @inline(__always) get { state.pointee.tableCount }
    set { state.pointee.tableCount = newValue }
  }
  /// The current epoch. The newest durable checkpoint is from an earlier one.
  package internal(set) var epoch: Epoch {
    @inline(__always) get { state.pointee.epoch }
    set { state.pointee.epoch = newValue }
  }
  /// The number of pages in memory, including dirty and frozen ones.
  var residentCount: Int {
    @inline(__always) get { state.pointee.residentCount }
    set { state.pointee.residentCount = newValue }
  }
  var dirtyCount: Int {
    @inline(__always) get { state.pointee.dirtyCount }
    set { state.pointee.dirtyCount = newValue }
  }
  var frozenCount: Int {
    @inline(__always) get { state.pointee.frozenCount }
    set { state.pointee.frozenCount = newValue }
  }
  /// The clock hand: the position at which the search for a page to evict resumes.
  var sweepHand: Int {
    @inline(__always) get { state.pointee.sweepHand }
    set { state.pointee.sweepHand = newValue }
  }
  /// The number of the current batch. Pages marked with it are pinned.
  var round: UInt64 {
    @inline(__always) get { state.pointee.round }
    set { state.pointee.round = newValue }
  }
  /// True from a batch's first prepare call until `endWrite`.
  package internal(set) var isBatchOpen: Bool {
    @inline(__always) get { state.pointee.isBatchOpen }
    set { state.pointee.isBatchOpen = newValue }
  }
  /// Pages pinned in this batch that a change would have to copy.
  var pinnedCount: Int {
    @inline(__always) get { state.pointee.pinnedCount }
    set { state.pointee.pinnedCount = newValue }
  }
  /// New pages reserved for this batch, not counting copies.
  var reservedCount: Int {
    @inline(__always) get { state.pointee.reservedCount }
    set { state.pointee.reservedCount = newValue }
  }
  /// The last batch that called `prepareRetain`.
  var retainedRound: UInt64 {
    @inline(__always) get { state.pointee.retainedRound }
    set { state.pointee.retainedRound = newValue }
  }
  /// The number of page accesses. Counted only if the store is instrumented.
  var accessCount: UInt32 {
    @inline(__always) get { state.pointee.accessCount }
    set { state.pointee.accessCount = newValue }
  }
  /// Incremented on every change to a tree. A cursor traps if it is stepped after a change.
  var changeCount: UInt64 {
    @inline(__always) get { state.pointee.changeCount }
    set { state.pointee.changeCount = newValue }
  }
  /// Incremented when a page of this epoch leaves its tree, which invalidates leaf hints.
  var structureVersion: UInt64 {
    @inline(__always) get { state.pointee.structureVersion }
    set { state.pointee.structureVersion = newValue }
  }
  var lastShard: UnsafeMutablePointer<ShardState>? {
    @inline(__always) get { state.pointee.lastShard }
    set { state.pointee.lastShard = newValue }
  }
}
