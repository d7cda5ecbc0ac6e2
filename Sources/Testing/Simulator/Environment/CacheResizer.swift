import FSPrimitives
import FSStore

/// Resizes the page caches of one process at random, by moving frames between its lanes.
///
/// The simulated data is too small to create demand, so this takes the place of `CacheBalancer`. Chunks stay in transit for a
/// while, and their frames are overwritten, so a store that still uses one finds no page in it.
struct CacheResizer {
  /// The size with which each cache starts.
  static let framesAtStart = 640

  private var random: SeededRandom
  private var inTransit: [FrameChunk] = []

  init(seed: UInt64) { random = SeededRandom(seed: seed) }

  /// Sometimes shrinks or grows a cache. With `isHealing`, it restores the sizes instead. Returns whether the size has changed.
  mutating func resize(_ cache: PageCache, isHealing: Bool) -> Bool {
    let before = cache.capacity
    let excess = before - Self.framesAtStart
    if isHealing {
      cache.setExpectsGrowth(false)
      if excess > 0 { shrink(cache, by: excess) } else if excess < 0 { grow(cache) }
    } else if random.chance(1, outOf: 200) {
      cache.setExpectsGrowth(false)
      if excess < 0 || random.chance(1, outOf: 2) { grow(cache) }
    } else if random.chance(1, outOf: 400) {
      _ = cache.evictIdlePages(atMost: Int(random.below(64)))
      shrink(cache, by: Int(random.below(UInt64(before))))
      cache.setExpectsGrowth(cache.capacity < Self.framesAtStart)
    }
    guard cache.capacity != before else { return false }
    cache.checkInvariants()
    return true
  }

  private mutating func grow(_ cache: PageCache) {
    guard !inTransit.isEmpty else { return }
    cache.grow(by: inTransit.remove(at: Int(random.below(UInt64(inTransit.count)))))
  }

  private mutating func shrink(_ cache: PageCache, by count: Int) {
    let chunk = cache.shrink(by: count)
    for frame in chunk.frames { frame.initializeMemory(as: UInt8.self, repeating: 0xA5, count: 64) }
    if chunk.count > 0 { inTransit.append(chunk) }
  }
}
