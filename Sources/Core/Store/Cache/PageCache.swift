import FSPrimitives

/// Resizes the page cache of a store while it runs, by taking frames out of it and by adding those of other stores.
///
/// Call its methods between the store's other operations. Shrinking evicts pages, as loading one does. It never takes a frame
/// that a dirty, frozen or pinned page or a reservation needs, so it cannot make an open batch fail. Everything that depends on
/// the cache's size, such as `dirtyPagesMax`, follows at once.
package struct PageCache {
  /// The maximum number of page table entries that one call visits, which keeps it well below a millisecond.
  static let visitsMax = 32_768
  /// The maximum number of pages that one call copies to other frames.
  private static let copiesMax = 256

  private let store: Store

  package init(_ store: Store) { self.store = store }

  /// The size of the cache, in frames.
  package var capacity: Int { store.frames.pointee.framesMax }
  /// The frames that hold no page.
  package var unusedFrames: Int { store.frames.pointee.unusedCount }
  /// The number of accesses that have found their page in memory.
  package var hits: UInt64 { store.state.pointee.hitCount }
  package var numaNode: Int { store.frames.pointee.numaNode }

  /// The capacity below which the cache cannot shrink now.
  ///
  /// The pages that must stay count twice, because each may be copied. Dirty pages then fill half of a cache that has shrunk
  /// this far, which is above `dirtyPagesMax`. If it has borrowed frames, a checkpoint therefore begins, and afterwards the cache can
  /// shrink further.
  package var capacityMin: Int {
    let staying = store.dirtyCount + store.frozenCount + store.pinnedCount
    let needed = 2 * staying + store.reservedCount + store.headroomFrames + FrameArenas.chunkFrames
    return max(StoreLimits.framesMin, needed, store.isBatchOpen ? store.state.pointee.largeBatchFrames : 0)
  }

  package func grow(by chunk: FrameChunk) { store.frames.pointee.add(chunk) }

  /// Removes at most `count` frames, and evicts pages if too few are unused. It removes fewer if it reaches `capacityMin`, or
  /// if the search for pages takes long.
  /// - Parameter numaNode: The NUMA node of the store that gets the frames.
  package func shrink(by count: Int, for numaNode: Int = 0) -> FrameChunk {
    let wanted = max(0, min(count, capacity - capacityMin))
    var visitsLeft = Self.visitsMax
    while unusedFrames < wanted, store.reclaimFrame(visitsLeft: &visitsLeft) {}
    // A stale `LeafHint` must not be checked against a frame that holds another store's page.
    store.structureVersion &+= 1
    var chunk = store.frames.pointee.remove(min(wanted, unusedFrames))
    // The store would otherwise allocate new frames in place of these.
    if chunk.count > 0, !store.isBatchOpen { store.endLargeBatches() }
    if numaNode != self.numaNode { exchangeFrames(of: &chunk, forThoseOn: numaNode) }
    return chunk
  }

  /// Evicts at most `count` clean pages that were not accessed since this method last visited them. Each call continues a
  /// revolution through the page table, so the caller's pause between two revolutions is the least time for which an evicted
  /// page was idle.
  package func evictIdlePages(atMost count: Int) -> (evicted: Int, endsRevolution: Bool) {
    let end = Int(store.space.pointee.pageCount)
    var hand = store.state.pointee.idleHand
    let stop = min(end, hand + Self.visitsMax)
    var evicted = 0
    while hand < stop, evicted < count {
      let entry = store.table + hand
      hand += 1
      guard entry.pointee.frame != nil, entry.pointee.use.visitForIdleness(), store.mayEvict(entry) else { continue }
      #if PLANTED_BUGS
        if PlantedBug.lentFrameStillMapped.isPlanted, let frame = entry.pointee.frame {
          store.frames.pointee.give(frame)
          evicted += 1
          continue
        }
      #endif
      store.dropFrame(entry)
      evicted += 1
    }
    store.state.pointee.idleHand = hand < end ? hand : 2
    return (evicted, hand >= end)
  }

  /// Moves pages out of frames that are on another NUMA node, into the chunk's frames, and puts those frames into the chunk
  /// instead. Otherwise the frames of all nodes would mix for good as the load moves between lanes.
  private func exchangeFrames(of chunk: inout FrameChunk, forThoseOn numaNode: Int) {
    let ranges = store.frames.pointee.otherAddresses(on: numaNode)
    guard !ranges.isEmpty else { return }
    func isOnNode(_ frame: UnsafeMutableRawPointer) -> Bool { ranges.contains { $0.contains(UInt(bitPattern: frame)) } }
    var misplaced = Array(chunk.frames.indices.filter { !isOnNode(chunk.frames[$0]) }.prefix(Self.copiesMax))
    let end = Int(store.space.pointee.pageCount)
    var hand = store.state.pointee.exchangeHand
    for _ in 0..<min(end, Self.visitsMax) {
      guard let position = misplaced.last else { break }
      hand = hand + 1 < end ? hand + 1 : 0
      let entry = store.table + hand
      guard let frame = entry.pointee.frame, store.mayEvict(entry), isOnNode(frame) else { continue }
      chunk.frames[position].copyMemory(from: frame, byteCount: Page.byteCount)
      entry.pointee.frame = chunk.frames[position]
      chunk.frames[position] = frame
      misplaced.removeLast()
    }
    store.state.pointee.exchangeHand = hand
    store.invalidateWalk()
  }

  /// Samples the frames that hold pages. Returns how many are on the calling CPU's NUMA node, and how many were examined.
  package var nearness: (near: Int, resident: Int) {
    let (samples, end) = (256, Int(store.space.pointee.pageCount))
    let distance = max(1, end / samples)
    let frames = stride(from: 0, to: end, by: distance).compactMap { first -> UInt? in
      let candidates = first..<min(end, first + distance, first + Self.visitsMax / samples)
      return candidates.first { store.table[$0].frame != nil }.map { UInt(bitPattern: store.table[$0].frame) }
    }
    return store.limits.memory.nearness(frames)
  }

  /// Checks the page table against the frames. Slow; for the simulator.
  package func checkInvariants() { store.checkInvariants() }
}

// MARK: What `CacheBalancer` needs

extension PageCache {
  /// The number of frames that were taken for pages so far.
  var framesTaken: Int { store.state.pointee.framesTaken }
  var dirtyPages: Int { store.dirtyCount }

  /// The capacity at which the pages that wait to be written are well below `dirtyPagesMax`.
  var capacityForDirtyPages: Int { 4 * max(store.dirtyCount, store.frozenCount) + store.headroomFrames }

  /// Returns the largest capacity that a batch has needed in vain since the last call, or zero.
  func takeShortage() -> Int {
    defer { store.state.pointee.shortage = 0 }
    return store.state.pointee.shortage
  }

  /// Sets whether a batch that does not fit waits for the cache to grow, instead of exceeding its capacity.
  package func setExpectsGrowth(_ expectsGrowth: Bool) { store.state.pointee.expectsGrowth = expectsGrowth }
}
