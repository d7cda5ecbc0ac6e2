import FSPrimitives
import Testing

@testable import FSStore

/// Which pages are evicted when frames run out.
@Suite struct EvictionTests {
  /// Returns a freshly opened store with the given number of leaves and no pages in memory.
  private func storeOfLeaves(_ leaves: Int, frames: Int) throws -> Harness {
    let limits = defaultLimits()
    let filling = try Harness(limits: limits)
    try filling.create()
    for i in 0..<leaves * rowsPerLeaf { try filling.put(numbered(i), filled(1_000, i)) }
    try filling.checkpoint()
    var few = limits
    few.framesMax = frames
    return try Harness(filling.disk, limits: few)
  }

  /// The number of 1 000-byte rows per leaf when they are inserted in ascending order.
  private let rowsPerLeaf = 15

  @Test func aHotPageSurvivesAScanOfColdPages() throws {
    let harness = try storeOfLeaves(1_000, frames: 256)
    let hot = numbered(500 * rowsPerLeaf)
    #expect(try harness.get(hot) == filled(1_000, 500 * rowsPerLeaf))
    var lost = 0
    for leaf in 0..<1_000 {
      #expect(try harness.get(numbered(leaf * rowsPerLeaf)) != nil)
      let loads = harness.loads
      #expect(try harness.get(hot) != nil)
      lost += harness.loads - loads
    }
    #expect(harness.loads > 990, "the scan came from the disk")
    #expect(lost == 0, "the page that was in use stayed")
    harness.store.checkInvariants()
  }

  @Test func aPageThatIsNoLongerReadIsEvicted() throws {
    let harness = try storeOfLeaves(1_000, frames: 256)
    for _ in 0..<100 { #expect(try harness.get(numbered(0)) != nil) }
    for leaf in 1..<1_000 { #expect(try harness.get(numbered(leaf * rowsPerLeaf)) != nil) }
    let loads = harness.loads
    #expect(try harness.get(numbered(0)) != nil)
    #expect(harness.loads > loads)
  }

  /// The clock hand passes several times between two accesses.
  @Test func anOccasionallyReadPageSurvivesAScan() throws {
    let harness = try storeOfLeaves(2_000, frames: 256)
    let warm = numbered(500 * rowsPerLeaf)
    var lost = 0
    for leaf in 0..<2_000 {
      #expect(try harness.get(numbered(leaf * rowsPerLeaf)) != nil)
      let isLearning = leaf < 1_000
      guard leaf % (isLearning ? 100 : 400) == 0 else { continue }
      let loads = harness.loads
      #expect(try harness.get(warm) != nil)
      if !isLearning { lost += harness.loads - loads }
    }
    #expect(lost == 0, "about two hundred pages are loaded per revolution of the hand")
    harness.store.checkInvariants()
  }

  @Test func oneEvictionSearchSparesABoundedNumberOfPages() throws {
    let harness = try storeOfLeaves(700, frames: 600)
    var leaf = 0
    while harness.store.statistics.residentPages < 600 {
      #expect(try harness.get(numbered(leaf * rowsPerLeaf)) != nil)
      leaf += 1
    }
    #expect(unreferenced(harness.store) == 0, "all were accessed")
    #expect(try harness.get(numbered(leaf * rowsPerLeaf)) != nil)
    #expect(unreferenced(harness.store) == Store.chancesMax)
    #expect(harness.store.statistics.residentPages == 600)
  }

  private func unreferenced(_ store: Store) -> Int {
    (0..<store.tableCount).count { store.table[$0].frame != nil && !store.table[$0].use.isAccessed }
  }

  /// Prefetching changes no state, whatever the store contains and whichever keys are prefetched.
  @Test func prefetchingChangesNothing() throws {
    let harness = try Harness()
    try harness.create()
    prefetchKeys(harness, [numbered(1), []])
    for row in 0..<3_000 { try harness.put(numbered(row), filled(100, row)) }
    try harness.checkpoint()
    let rows = try harness.rows()
    for isEvicted in [false, true] {
      if isEvicted { harness.store.evictAll() }
      let before = harness.store.statistics
      prefetchKeys(harness, [numbered(1), [], numbered(2_999), [0xFF, 0xFF], numbered(1_500), [0]])
      #expect(harness.store.statistics == before)
    }
    #expect(try harness.rows() == rows)
    harness.store.checkInvariants()
  }

  private func prefetchKeys(_ harness: Harness, _ keys: [[UInt8]]) {
    let bytes = keys.flatMap { $0 }
    bytes.withUnsafeBytes { raw in
      var start = 0
      var ahead: [PrefetchKey] = []
      for key in keys {
        ahead.append(
          PrefetchKey(key: UnsafeRawBufferPointer(rebasing: raw[start..<start + key.count]), recordCount: 20_000))
        start += key.count
      }
      ahead.withUnsafeMutableBufferPointer { harness.store.prefetchLeaves(shard, $0) }
      for key in ahead { harness.store.prefetchInsertionPoint(key) }
    }
  }
}
