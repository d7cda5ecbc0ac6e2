import FSPrimitives

/// The blocks that one store has allocated for frames. They are freed once no store and no `FrameChunk` refers to them.
///
/// Only the store that created the object changes it.
final class FrameMemory: @unchecked Sendable {
  private let allocator: PageMemory
  private var blocks: [(start: UnsafeMutableRawPointer, byteCount: Int)] = []

  init(_ allocator: PageMemory) { self.allocator = allocator }

  deinit { for block in blocks { allocator.deallocate(block.start, block.byteCount) } }

  var region: PageMemory.Region? { allocator.region }

  func allocate(frames count: Int) -> UnsafeMutableRawPointer {
    let size = count * Page.byteCount
    let block = allocator.allocate(size, FrameArenas.chunkFrames * Page.byteCount)
    blocks.append((block, size))
    return block
  }
}

/// Frames on their way from one store to another. Neither store counts or touches them meanwhile, so the chunk may cross
/// threads. It must be given to one store only.
package struct FrameChunk: @unchecked Sendable {
  package internal(set) var frames: [UnsafeMutableRawPointer] = []
  /// Keeps the frames allocated if the store that they come from is closed.
  var owners: [FrameMemory] = []

  package var count: Int { frames.count }
}

/// The frames of one store. It allocates its own in blocks of 2 MiB, aligned to 2 MiB, and can exchange frames with other
/// stores. Free frames form an intrusive list.
///
/// Exchanges change `framesMax` by exactly the frames that come or go. So a store never allocates more than
/// `StoreLimits.framesMax`, apart from `takeBeyond`, however often its cache grows and shrinks.
package struct FrameArenas {
  private var free: UnsafeMutableRawPointer?
  private(set) var freeCount = 0
  /// The frames that the store has now, whether or not it has allocated them itself.
  private(set) var allocatedCount = 0
  /// The capacity of the cache.
  private(set) var framesMax: Int
  /// Free frames from other stores. They are not in the list, because linking them would fault their memory in at once.
  private var received: [UnsafeMutableRawPointer] = []
  private let memory: FrameMemory
  /// The memory of other stores, of which this one may have frames.
  private var otherMemories: [FrameMemory] = []

  static let chunkFrames = 128

  package init(_ limits: StoreLimits) {
    framesMax = limits.framesMax
    memory = FrameMemory(limits.memory)
  }

  /// Returns a frame with arbitrary contents, or nil if all frames are in use.
  package mutating func take() -> UnsafeMutableRawPointer? {
    if free == nil { refill() }
    guard let frame = free else { return nil }
    free = frame.load(as: UnsafeMutableRawPointer?.self)
    freeCount -= 1
    return frame
  }

  package mutating func give(_ frame: UnsafeMutableRawPointer) {
    frame.storeBytes(of: free, as: UnsafeMutableRawPointer?.self)
    free = frame
    freeCount += 1
  }

  /// Like `take`, but may exceed `framesMax`.
  mutating func takeBeyond() -> UnsafeMutableRawPointer? {
    grow(to: framesMax + StoreLimits.framesBeyondMax)
    return take()
  }

  /// The store's own memory comes first, because it is on the right NUMA node.
  private mutating func refill() {
    grow(to: framesMax)
    guard free == nil, let frame = received.popLast() else { return }
    freeCount -= 1
    give(frame)
  }

  private mutating func grow(to most: Int) {
    let count = min(FrameArenas.chunkFrames, most - allocatedCount)
    guard count > 0 else { return }
    let block = memory.allocate(frames: count)
    for index in (0..<count).reversed() { give(block + index * Page.byteCount) }
    allocatedCount += count
  }

  /// Allocates frames outside the pool that `take` draws from.
  mutating func lend(_ count: Int) -> [LentFrame] {
    let block = memory.allocate(frames: count)
    return (0..<count).map { LentFrame(start: block + $0 * Page.byteCount) }
  }

  // MARK: - Exchanging frames

  /// The frames that `take` can return without an eviction.
  var unusedCount: Int { freeCount + max(0, framesMax - allocatedCount) }

  mutating func add(_ chunk: FrameChunk) {
    for owner in chunk.owners where owner !== memory && !otherMemories.contains(where: { $0 === owner }) {
      otherMemories.append(owner)
    }
    received += chunk.frames
    freeCount += chunk.count
    allocatedCount += chunk.count
    framesMax += chunk.count
  }

  /// Removes `count` unused frames: first those of other stores, then new ones, and then those that have held pages.
  mutating func remove(_ count: Int) -> FrameChunk {
    precondition(count <= unusedCount, "only unused frames leave a cache")
    var frames = Array(received.suffix(count))
    received.removeLast(frames.count)
    freeCount -= frames.count
    while case let new = min(Self.chunkFrames, count - frames.count, framesMax - allocatedCount), new > 0 {
      let block = memory.allocate(frames: new)
      for index in 0..<new { frames.append(block + index * Page.byteCount) }
      allocatedCount += new
    }
    while frames.count < count, let frame = take() { frames.append(frame) }
    allocatedCount -= count
    framesMax -= count
    return FrameChunk(frames: frames, owners: otherMemories + [memory])
  }

  /// The NUMA node of the store's own memory.
  var numaNode: Int { memory.region?.numaNode ?? 0 }

  /// Returns the address ranges of other stores on a NUMA node, of which this one may have frames.
  func otherAddresses(on numaNode: Int) -> [Range<UInt>] {
    otherMemories.compactMap(\.region).filter { $0.numaNode == numaNode }.map(\.addresses)
  }
}
