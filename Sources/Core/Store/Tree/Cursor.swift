// Iteration over a tree in key order, forward and backward.

import FSPrimitives

/// A position in a shard's tree.
///
/// The cursor refers to pages by their page pointers, so it survives evictions and loads. A step that misses leaves the
/// cursor unchanged and can be retried after the page is loaded. A change to any tree, or a freeze, invalidates the
/// cursor until the next seek.
package final class Cursor {
  /// A page on the path to the row, and the slot followed in it.
  private struct Step {
    var pointer = PagePointer.none
    var slot = 0
  }

  private let store: Store
  private var tree: UnsafeMutablePointer<Tree>
  /// `steps` is the path to the current row. `trial` is the path being explored, which replaces `steps` if no page is
  /// missing.
  private let steps: UnsafeMutablePointer<Step>
  private let trial: UnsafeMutablePointer<Step>
  private let state: UnsafeMutablePointer<State>

  /// Allocated at the first compact leaf that needs it.
  private var buffers: RunBuffers?

  /// Stored behind a pointer to avoid an exclusivity check on each step.
  private struct State {
    var changeCount: UInt64
    var isOnRow = false
    /// The most records in the next run of a compact leaf.
    var expandedRecords = RunBuffers.firstRecords
  }

  init(_ store: Store, _ tree: UnsafeMutablePointer<Tree>) {
    self.store = store
    self.tree = tree
    state = .allocate(capacity: 1)
    state.initialize(to: State(changeCount: store.changeCount))
    steps = .allocate(capacity: Int(Tree.heightMax))
    trial = .allocate(capacity: Int(Tree.heightMax))
    steps.initialize(repeating: Step(), count: Int(Tree.heightMax))
    trial.initialize(repeating: Step(), count: Int(Tree.heightMax))
  }

  deinit {
    steps.deallocate()
    trial.deallocate()
    state.deallocate()
    buffers?.deallocate()
  }
}

extension Cursor {
  /// Whether the cursor is on a row. False before the first seek and past either end.
  package var isOnRow: Bool { state.pointee.isOnRow }

  /// Makes this a new cursor for a shard of the same store, which saves allocating one.
  package func reset(to shard: ShardID) throws(PageMissing) {
    guard let found = try store.find(shard) else { preconditionFailure("rows are read from shards that exist") }
    tree = found.pointee.tree
    state.pointee.isOnRow = false
  }
}

extension Store {
  package func cursor(_ shard: ShardID) throws(PageMissing) -> Cursor {
    guard let state = try find(shard) else { preconditionFailure("rows are read from shards that exist") }
    return Cursor(self, state.pointee.tree)
  }
}

// MARK: Seeking. Each method returns whether the cursor is on a row.

extension Cursor {
  /// Moves to the first row whose key is at or after `key`.
  package func seek(atOrAfter key: UnsafeRawBufferPointer) throws(PageMissing) -> Bool {
    try seek { $0.level == 0 ? $0.find(key).index : $0.childIndex(key) }
  }

  /// Moves to the last row whose key is before `key`.
  package func seek(before key: UnsafeRawBufferPointer) throws(PageMissing) -> Bool {
    try seek { $0.level == 0 ? $0.find(key).index - 1 : $0.childIndex(key) }
  }

  package func first() throws(PageMissing) -> Bool { try seek { _ in 0 } }

  package func last() throws(PageMissing) -> Bool { try seek { $0.count - 1 } }

  private func seek(_ choose: (Page) -> Int) throws(PageMissing) -> Bool {
    state.pointee = State(changeCount: store.changeCount)
    guard tree.pointee.height > 0 else { return false }
    var level = Int(tree.pointee.height) - 1
    var pointer = tree.pointee.root
    while true {
      let page = try store.access(pointer, .tree, level: UInt8(level))
      trial[level] = Step(pointer: pointer, slot: choose(page))
      if level == 0 { return try settle(page) }
      pointer = page.child(trial[level].slot)
      level -= 1
      if level == 0 { store.prefetchSlots(of: pointer.page) }
    }
  }

  /// Finishes a seek. If the slot is just outside the leaf, the row is in the adjacent leaf on that side.
  private func settle(_ leaf: Page) throws(PageMissing) -> Bool {
    let slot = trial[0].slot
    if slot >= 0, slot < leaf.count {
      accept()
      return true
    }
    return try cross(forward: slot >= 0)
  }

  private func accept() {
    steps.update(from: trial, count: Int(tree.pointee.height))
    state.pointee.isOnRow = true
  }
}

// MARK: Stepping

extension Cursor {
  /// The prefetch distance. Records are laid out in insertion order, which the hardware prefetcher cannot predict.
  private static var prefetchDistance: Int { 4 }

  /// Moves to the next row. Returns false at the end, leaving the cursor on no row.
  package func next() throws(PageMissing) -> Bool {
    let leaf = try leaf()
    let slot = steps[0].slot &+ 1
    if slot < leaf.count {
      steps[0].slot = slot
      leaf.prefetchRecord(slot &+ Cursor.prefetchDistance)
      return true
    }
    return try leave(forward: true)
  }

  /// Moves to the previous row.
  package func previous() throws(PageMissing) -> Bool {
    let leaf = try leaf()
    let slot = steps[0].slot &- 1
    if slot >= 0 {
      steps[0].slot = slot
      leaf.prefetchRecord(slot &- Cursor.prefetchDistance)
      return true
    }
    return try leave(forward: false)
  }

  private func leave(forward: Bool) throws(PageMissing) -> Bool {
    trial.update(from: steps, count: Int(tree.pointee.height))
    if try cross(forward: forward) { return true }
    state.pointee.isOnRow = false
    return false
  }

  /// Moves from the leaf of `trial` to the nearest non-empty leaf in the given direction.
  private func cross(forward: Bool) throws(PageMissing) -> Bool {
    let height = Int(tree.pointee.height)
    while true {
      var level = 1
      while level < height, try !turn(level, forward: forward) { level += 1 }
      if level >= height { return false }
      let leaf = try descend(from: level, forward: forward)
      guard leaf.count > 0 else { continue }
      accept()
      return true
    }
  }

  /// Moves to the adjacent slot of an inner page. Returns false if there is none.
  private func turn(_ level: Int, forward: Bool) throws(PageMissing) -> Bool {
    let page = try store.access(trial[level].pointer, .tree, level: UInt8(level))
    let slot = trial[level].slot + (forward ? 1 : -1)
    guard slot >= 0, slot < page.count else { return false }
    trial[level].slot = slot
    return true
  }

  /// Descends to the near end of the subtree that `trial` points to at `level`.
  private func descend(from level: Int, forward: Bool) throws(PageMissing) -> Page {
    var page = try store.access(trial[level].pointer, .tree, level: UInt8(level))
    for lower in (0..<level).reversed() {
      let slot = trial[lower + 1].slot
      let pointer = page.child(slot)
      if lower == 0 { prefetchLeaf(of: page, slot + (forward ? 1 : -1)) }
      page = try store.access(pointer, .tree, level: UInt8(lower))
      trial[lower] = Step(pointer: pointer, slot: forward ? 0 : page.count - 1)
    }
    return page
  }

  /// Prefetches the slots of the following leaf, so that they arrive while the current leaf is read.
  private func prefetchLeaf(of parent: Page, _ slot: Int) {
    if slot >= 0, slot < parent.count { store.prefetchSlots(of: parent.child(slot).page) }
  }
}

// MARK: A leaf at a time

extension Cursor {
  /// Returns the records from the current one to the end of its leaf, or only some of them if the leaf is compact. With a bound, a
  /// forward run has only keys before the bound, and a backward run only keys at or after it.
  package func run(forward: Bool, bound: UnsafeRawBufferPointer?) throws(PageMissing) -> LeafRun {
    let leaf = try leaf()
    let slot = steps[0].slot
    let (count, available) = remainingRecords(of: leaf, forward: forward, bound: bound)
    if leaf.isCompact, count > 0 { return run(inCompact: leaf, forward: forward, wanted: count, available: available) }
    let stops = count < available
    return LeafRun(leaf, first: slot, count: count, isForward: forward, reachesBound: stops, stopsInLeaf: stops)
  }

  /// Returns the number of the leaf's records from the current one on: of those within the bound, and of all.
  @inline(__always) private func remainingRecords(of leaf: Page, forward: Bool, bound: UnsafeRawBufferPointer?)
    -> (wanted: Int, available: Int)
  {
    let slot = steps[0].slot
    let available = forward ? leaf.count - slot : slot + 1
    guard let bound else { return (available, available) }
    let boundary = leaf.find(bound).index
    return (max(0, forward ? boundary - slot : slot + 1 - boundary), available)
  }

  /// Like `run`, but expands nothing, and so reaches the bound or the end of the leaf. Returns nil unless the current record is short.
  package func shortRun(forward: Bool, bound: UnsafeRawBufferPointer) throws(PageMissing) -> ShortRun? {
    let leaf = try leaf()
    guard leaf.isCompact, leaf.isShort(steps[0].slot) else { return nil }
    let (count, available) = remainingRecords(of: leaf, forward: forward, bound: bound)
    return ShortRun(leaf, first: steps[0].slot, count: count, isForward: forward, reachesBound: count < available)
  }

  /// Moves to a record of the run that starts at the current row.
  package func move(to index: Int, in run: ShortRun) {
    precondition(index >= 0 && index < run.count, "the run has the record")
    steps[0].slot += run.isForward ? index : -index
  }

  /// Returns the first of the wanted records that have the same form: full ones in place, or short ones expanded.
  @inline(never) private func run(inCompact leaf: Page, forward: Bool, wanted: Int, available: Int) -> LeafRun {
    let slot = steps[0].slot
    guard leaf.isShort(slot) else {
      var count = 1
      while count < wanted, !leaf.isShort(forward ? slot + count : slot - count) { count += 1 }
      let stops = count < available
      return LeafRun(
        leaf, first: slot, count: count, isForward: forward, reachesBound: stops && count == wanted, stopsInLeaf: stops)
    }
    let countMax = min(wanted, state.pointee.expandedRecords)
    state.pointee.expandedRecords = min(RunBuffers.recordsMax, 4 * state.pointee.expandedRecords)
    var used = buffers ?? RunBuffers()
    let (start, count) = used.expand(leaf, from: slot, countMax: countMax, isForward: forward)
    buffers = used
    let stops = count < available
    return LeafRun(
      expanded: start, count: count, isForward: forward, reachesBound: stops && count == wanted, stopsInLeaf: stops)
  }

  /// Returns a value of the run that starts at the current row. It is valid for as long as the result of `value` is.
  package func value(at index: Int, in run: LeafRun) throws(PageMissing) -> UnsafeRawBufferPointer {
    precondition(index >= 0 && index < run.count, "the run has the record")
    return try store.value(of: try leaf(), steps[0].slot + (run.isForward ? index : -index))
  }

  /// Like `value(at:in:)`, but reads no overflow page.
  package func lazyValue(at index: Int, in run: LeafRun) throws(PageMissing) -> LazyValue {
    precondition(index >= 0 && index < run.count, "the run has the record")
    return LazyValue(store: store, leaf: try leaf(), slot: steps[0].slot + (run.isForward ? index : -index))
  }

  /// Returns where the records of the leaf after the current run probably lie. The result may only be prefetched.
  ///
  /// Reading that leaf's header would wait for memory, so it is assumed to be as full as this one. The result is empty if the scan ends
  /// here, or the leaf has another parent or is not in memory.
  package func recordsOfLeaf(after run: LeafRun) throws(PageMissing) -> UnsafeRawBufferPointer {
    let none = UnsafeRawBufferPointer(start: nil, count: 0)
    let heap = try leaf().heap
    guard !run.stopsInLeaf, tree.pointee.height > 1, let parent = store.resident(steps[1].pointer, .tree, level: 1)
    else { return none }
    let slot = steps[1].slot + (run.isForward ? 1 : -1)
    guard slot >= 0, slot < parent.count else { return none }
    let index = Int(parent.child(slot).page.rawValue)
    guard index < store.tableCount, let frame = store.table[index].frame else { return none }
    return UnsafeRawBufferPointer(start: frame + heap, count: Page.contentEnd - heap)
  }

  /// Moves past the run that starts at the current row. Returns whether the cursor is on a row.
  package func skip(_ run: LeafRun) throws(PageMissing) -> Bool {
    guard run.stopsInLeaf else { return try leave(forward: run.isForward) }
    steps[0].slot += run.isForward ? run.count : -run.count
    return true
  }

  /// Returns the value of a key, or nil if the tree does not have it. A key that belongs in the cursor's leaf needs no descent,
  /// which makes a series of neighbouring keys cheap.
  ///
  /// - Parameter descents: Is incremented if the search has started at the root.
  package func find(_ key: UnsafeRawBufferPointer, descents: inout Int) throws(PageMissing) -> UnsafeRawBufferPointer? {
    try locate(key, descents: &descents)?.whole()
  }

  /// Like `find`, but reads no overflow page.
  @inline(__always) package func locate(_ key: UnsafeRawBufferPointer, descents: inout Int) throws(PageMissing)
    -> LazyValue?
  {
    if isOnRow {
      let leaf = try leaf()
      let (slot, isFound) = leaf.find(key)
      if isFound { return LazyValue(store: store, leaf: leaf, slot: slot) }
      if slot > 0, slot < leaf.count { return nil }
    }
    descents += 1
    var isFound = false
    // Staying within the leaf avoids the miss of its neighbour.
    let hasRow = try seek { page in
      guard page.level == 0 else { return page.childIndex(key) }
      let result = page.find(key)
      isFound = result.found
      return max(0, min(result.index, page.count - 1))
    }
    return hasRow && isFound ? LazyValue(store: store, leaf: try leaf(), slot: steps[0].slot) : nil
  }

  /// After a seek or a step has missed a leaf, saves the leaves that follow it for `takeReadAhead`, as far as they have the same
  /// parent and can have keys within the bound.
  package func noteReadAhead(after missing: PageMissing, forward: Bool, bound: UnsafeRawBufferPointer, leavesMax: Int) {
    guard tree.pointee.height > 1, let parent = store.resident(trial[1].pointer, .tree, level: 1) else { return }
    let start = trial[1].slot
    guard start < parent.count, parent.child(start).page == missing.page else { return }
    let last = parent.childIndex(bound)
    for distance in 0..<max(0, min(leavesMax, forward ? last - start : start - last)) {
      let pointer = parent.child(forward ? start + 1 + distance : start - 1 - distance)
      guard store.resident(pointer, .tree, level: 0) == nil else { continue }
      store.noteReadAhead(PageMissing(pointer: pointer, kind: .tree, level: 0))
    }
  }
}

// MARK: The row

extension Cursor {
  /// Returns the key and the value. Both are valid until the next call that may change or load pages, or that reads
  /// another overflow value, and within the limit of `key`.
  package func row() throws(PageMissing) -> (key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) {
    let (leaf, slot) = (try leaf(), steps[0].slot)
    if leaf.hasValueInPlace(slot) { return (leaf.key(slot), UnsafeRawBufferPointer(leaf.stored(slot))) }
    return (key(of: leaf), try store.value(of: leaf, slot))
  }

  /// Returns the row's key, valid until the next call that may change or load pages. A key or value of a compact leaf is also
  /// overwritten once `CompactLeaves.assembledCountMax` others have been read from the store.
  package func key() throws(PageMissing) -> UnsafeRawBufferPointer { key(of: try leaf()) }

  /// Like `key`, for a caller that keeps the key while it reads any number of other rows. The key is valid only while the cursor
  /// exists, and until the next call of this method.
  package func lastingKey() throws(PageMissing) -> UnsafeRawBufferPointer {
    let leaf = try leaf()
    guard leaf.isShort(steps[0].slot) else { return leaf.key(steps[0].slot) }
    let used = buffers ?? RunBuffers()
    buffers = used
    return leaf.assembleKey(steps[0].slot, in: used.key)
  }

  @inline(__always) private func key(of leaf: Page) -> UnsafeRawBufferPointer {
    leaf.isShort(steps[0].slot) ? assembledKey(of: leaf) : leaf.key(steps[0].slot)
  }

  @inline(never) private func assembledKey(of leaf: Page) -> UnsafeRawBufferPointer {
    store.key(of: leaf, steps[0].slot)
  }

  /// Returns the row's value, valid until the next call that may change or load pages, or that reads another overflow
  /// value.
  package func value() throws(PageMissing) -> UnsafeRawBufferPointer {
    try store.value(of: try leaf(), steps[0].slot)
  }

  @inline(__always) private func leaf() throws(PageMissing) -> Page {
    precondition(isOnRow, "the cursor is on a row")
    precondition(state.pointee.changeCount == store.changeCount, "a cursor must seek again after a tree changes")
    let pointer = steps[0].pointer
    guard let page = store.resident(pointer, .tree, level: 0) else {
      throw PageMissing(pointer: pointer, kind: .tree, level: 0)
    }
    return page
  }
}
