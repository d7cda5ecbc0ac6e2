import FSPrimitives
import Testing

@testable import FSStore

/// The store's part of re-encryption: rewriting old pages and erasing free ones.
@Suite struct ReencryptionTests {
  private let other = ShardID(shard.rawValue + 1)

  /// Returns a store with inline and overflow values in `other`, and an empty `shard`, that tracks all of its pages.
  private func makeStore() throws -> (Harness, cutoff: Epoch) {
    let harness = try Harness()
    for id in [shard, other] { try harness.create(id) }
    for row in 0..<200 { try harness.put(numbered(row), filled(row % 40 == 39 ? 40_000 : 1000, row), in: other) }
    try harness.checkpoint()
    try harness.reopen()
    let cutoff = harness.store.epoch
    try track(harness, cutoff)
    return (harness, cutoff)
  }

  private func track(_ harness: Harness, _ cutoff: Epoch) throws {
    try harness.retry { () throws(PageMissing) in try harness.store.trackOldPages(before: cutoff) }
  }

  private func step(_ harness: Harness, _ walk: inout OldPageWalk) throws {
    var canContinue = true
    try harness.prepare { () throws(PrepareFailure) in canContinue = try harness.store.rewriteOldPages(&walk) }
    if !canContinue { _ = try harness.reclaim() }
  }

  private func checkpoint(_ harness: Harness) throws {
    try harness.setMetadata([UInt8(truncatingIfNeeded: harness.store.epoch.rawValue)])
    try harness.checkpoint()
  }

  /// Finishes the walk and erases the free pages. Afterwards the file must be sound and have no old page at all.
  private func finish(_ harness: Harness, _ walk: OldPageWalk, _ cutoff: Epoch) throws {
    var walk = walk
    for _ in 0..<1000 where harness.store.oldPageCount > 0 { try step(harness, &walk) }
    try #require(harness.store.oldPageCount == 0)
    for _ in 0..<2 { try checkpoint(harness) }
    harness.store.beginErasing()
    while !harness.store.hasErased {
      harness.store.eraseInNextCheckpoint(100)
      try checkpoint(harness)
    }
    harness.store.checkInvariants()
    #expect(harness.verify().findings == [])
    #expect(oldPages(harness, cutoff) == [])
  }

  private func oldPages(_ harness: Harness, _ cutoff: Epoch) -> [UInt32] {
    (2..<harness.store.filePages).filter { page in
      harness.disk.page(PageID(page)).withUnsafeBytes {
        $0.loadUnaligned(as: UInt64.self) != 0 && $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self) < cutoff.rawValue
      }
    }
  }

  @Test func noOldPageRemainsInTheFile() throws {
    let (harness, cutoff) = try makeStore()
    let rows = try harness.rows(in: other)
    #expect(oldPages(harness, cutoff).count > 25)
    try finish(harness, OldPageWalk(), cutoff)
    try harness.reopen()
    #expect(try harness.rows(in: other) == rows)
  }

  @Test func pagesThatAreNewEnoughAreNotRewrittenAfterARestart() throws {
    let (harness, cutoff) = try makeStore()
    try finish(harness, OldPageWalk(), cutoff)
    try harness.reopen()
    try track(harness, cutoff)
    #expect(harness.store.oldPageCount > 25)
    var walk = OldPageWalk()
    for _ in 0..<1000 where harness.store.oldPageCount > 0 { try step(harness, &walk) }
    #expect(harness.store.oldPageCount == 0 && harness.store.statistics.dirtyPages == 0)
  }

  @Test func aRangeThatMovesBehindTheWalkIsFound() throws {
    let (harness, cutoff) = try makeStore()
    var walk = OldPageWalk()
    while walk.shard != other { try step(harness, &walk) }
    try harness.moveRange(numbered(50), numbered(150), of: other, into: shard)
    try finish(harness, walk, cutoff)
    #expect(try harness.rows().count == 100)
  }

  /// The only old pages are those of one value, which always moves to a key that the walk has passed. They must not be
  /// taken for leaked pages.
  @Test func aValueThatMovesBehindTheWalkIsNotTakenForALeak() throws {
    let (harness, cutoff) = try makeStore()
    var (walk, key) = (OldPageWalk(), numbered(199))
    for row in 0..<199 { try harness.put(numbered(row), filled(1000, row), in: other) }
    try harness.replace(key, by: [1], retainingOldAs: [0xFF], in: other)
    key = [0xFF]
    try checkpoint(harness)
    for round: UInt8 in 0..<2 {
      while walk.shard != other { try step(harness, &walk) }
      try step(harness, &walk)
      try harness.replace(key, by: nil, retainingOldAs: [0, round], in: other)
      while walk.shard == other { try step(harness, &walk) }
      key = [0xFF, round]
      try harness.replace([0, round], by: nil, retainingOldAs: key, in: other)
    }
    try finish(harness, walk, cutoff)
    #expect(try harness.get(key, in: other) == filled(40_000, 199))
  }

  @Test func pagesThatNoTreeLeadsToAreFreed() throws {
    let (harness, cutoff) = try makeStore()
    try harness.prepare { () throws(PrepareFailure) in try harness.store.prepareReplace(other) }
    let root = harness.store.preparedShard(other).pointee.tree.pointee.root.page
    harness.store.discardShard(other)
    harness.store.endWrite()
    try harness.prepare { () throws(PrepareFailure) in _ = try harness.store.abandonDiscarded(root) }
    try checkpoint(harness)
    #expect(harness.verify().findings != [])
    try finish(harness, OldPageWalk(), cutoff)
  }

  @Test func aPageThatIsAllocatedWhileItIsErasedKeepsItsNewContents() throws {
    let (harness, _) = try makeStore()
    for row in 0..<200 { try harness.put(numbered(row), filled(1000, row), in: other) }
    for _ in 0..<2 { try checkpoint(harness) }
    harness.store.beginErasing()
    harness.store.eraseInNextCheckpoint(1000)
    try harness.setMetadata([0xFF])
    var effects: [CheckpointEffect] = []
    harness.store.beginCheckpoint(into: &effects)
    for row in 0..<20 { try harness.put(numbered(row), filled(15_000, row)) }
    #expect(harness.store.erasure.pages.contains { harness.store.space.pointee.isLive($0.rawValue) })
    _ = try harness.run(effects)
    try checkpoint(harness)
    try harness.reopen()
    #expect(try harness.rows().count == 20)
    #expect(harness.verify().findings == [])
  }
}
