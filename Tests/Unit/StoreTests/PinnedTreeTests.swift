import FSPrimitives
import Testing

@testable import FSStore

/// A pinned tree is unaffected by writes, and one shard's tree can replace another's.
@Suite struct PinnedTreeTests {
  private let other = ShardID(1 << 63 | 1)

  private func rows(_ harness: Harness, _ pinned: PinnedTree) throws -> [[UInt8]: [UInt8]] {
    var found: [[UInt8]: [UInt8]] = [:]
    var last: [UInt8]?
    while true {
      let row = try harness.retry { () throws(PageMissing) -> ([UInt8], [UInt8])? in
        let cursor = harness.store.cursor(pinned)
        var isOn: Bool
        if let last {
          isOn = try seek(cursor, last)
          if isOn, try Array(cursor.key()) == last { isOn = try cursor.next() }
        } else {
          isOn = try cursor.first()
        }
        guard isOn else { return nil }
        let (key, value) = try cursor.row()
        return (Array(key), Array(value))
      }
      guard let row else { return found }
      found[row.0] = row.1
      last = row.0
    }
  }

  private func seek(_ cursor: Cursor, _ key: [UInt8]) throws(PageMissing) -> Bool {
    let result = key.withUnsafeBytes { key -> Result<Bool, PageMissing> in
      do throws(PageMissing) { return .success(try cursor.seek(atOrAfter: key)) } catch { return .failure(error) }
    }
    return try result.get()
  }

  private func pin(_ harness: Harness) throws -> PinnedTree {
    try harness.checkpoint()
    return try harness.retry { () throws(PageMissing) in try harness.store.pinTree(shard) }
  }

  @Test func aReleaseFreesABoundedNumberOfPagesAtOnce() throws {
    var limits = defaultLimits()
    limits.releasedPagesMax = 8
    let harness = try Harness(limits: limits)
    try harness.create()
    for i in 0..<600 { try harness.put(numbered(i), filled(1_000, i)) }
    let pinned = try pin(harness)
    for i in 0..<600 { try harness.put(numbered(i), filled(1_000, i + 1)) }
    for i in 0..<3 {
      try harness.put(numbered(0), filled(10, i))
      try harness.checkpoint()
    }
    let held = Int(harness.store.heldBytes) / pageBytes
    let pending = harness.store.statistics.garbagePages
    harness.store.releaseTree(pinned)
    #expect(held > 24 && harness.store.statistics.garbagePages == pending - 8 && harness.store.mayHaveDiscarded)
    while try !harness.reclaim(pagesMax: 1) {}
    #expect(harness.store.statistics.garbagePages == pending - held)
    harness.store.checkInvariants()
  }

  @Test func aPinnedTreeIsUnchangedAcrossManyCheckpoints() throws {
    let harness = try Harness()
    try harness.create()
    var before: [[UInt8]: [UInt8]] = [:]
    for i in 0..<1500 {
      let value = filled(i % 300 == 0 ? 40_000 : 100, i)
      try harness.put(numbered(i), value)
      before[numbered(i)] = value
    }
    let pinned = try pin(harness)
    let pages = harness.store.statistics.livePages
    for round in 1...6 {
      for i in 0..<1500 { try harness.put(numbered(i), filled(90, i + round)) }
      try harness.checkpoint()
      harness.store.evictAll()
    }
    // Pages born after the pin are reused, however long the tree stays pinned.
    #expect(harness.store.heldBytes > 0 && harness.store.heldBytes <= UInt64(pages * pageBytes))
    #expect(try rows(harness, pinned) == before)
    harness.store.checkInvariants()
    let (pendingFree, free) = (harness.store.statistics.garbagePages, harness.store.statistics.freePages)
    harness.store.releaseTree(pinned)
    #expect(harness.store.heldBytes == 0)
    #expect(harness.store.statistics.freePages > free && harness.store.statistics.garbagePages < pendingFree)
    harness.store.checkInvariants()
    for i in 0..<1500 { try harness.put(numbered(i), filled(80, i)) }
    try harness.checkpoint()
    #expect(harness.verify().findings == [])
  }

  @Test func aRestartReleasesPinnedTrees() throws {
    let harness = try Harness()
    try harness.create()
    for i in 0..<500 { try harness.put(numbered(i), filled(100, i)) }
    _ = try pin(harness)
    for round in 1...4 {
      for i in 0..<500 { try harness.put(numbered(i), filled(100, i + round)) }
      try harness.checkpoint()
    }
    try harness.reopen()
    _ = try harness.get(numbered(1))
    #expect(harness.store.heldBytes == 0)
    try harness.put(numbered(1), filled(100, 9))
    try harness.checkpoint()
    #expect(harness.verify().findings == [])
    harness.store.checkInvariants()
  }

  private func replace(_ harness: Harness) throws {
    try harness.prepare { () throws(PrepareFailure) in try harness.store.prepareReplace(shard, by: other) }
    harness.store.replace(shard, by: other, metadata: [7])
    harness.store.endWrite()
  }

  /// Returns a store with two shards of the given sizes.
  private func pair(_ counts: (Int, Int)) throws -> (Harness, Model) {
    let harness = try Harness()
    try harness.create()
    try harness.create(other)
    var model = Model()
    for i in 0..<counts.0 { try harness.put(numbered(i), filled(i % 100 == 0 ? 30_000 : 60, i)) }
    for i in 0..<counts.1 {
      try harness.put(numbered(2 * i), filled(70, i), in: other)
      model.put(numbered(2 * i), filled(70, i))
    }
    return (harness, model)
  }

  @Test(arguments: [0, 1, 40, 1200], [0, 1, 50, 900])
  func aShardIsReplacedByAnother(had: Int, gets: Int) throws {
    for checkpoints in [false, true] {
      let (harness, model) = try pair((had, gets))
      if checkpoints { try harness.checkpoint() }
      try replace(harness)
      #expect(try harness.rows() == model.rows)
      #expect(try harness.retry { () throws(PageMissing) in try harness.store.metadata(shard) } == [7])
      #expect(try harness.retry { () throws(PageMissing) in try harness.store.shards() } == [shard])
      try harness.put(numbered(1), filled(10, 1))
      try harness.checkpoint()
      try harness.reopen()
      while try !harness.reclaim() {}
      try harness.checkpoint()
      #expect(harness.verify().findings == [])
      harness.store.checkInvariants()
      #expect(try harness.get(numbered(1)) == filled(10, 1))
    }
  }

  @Test func aDiscardedShardLeavesNothing() throws {
    let (harness, _) = try pair((300, 300))
    try harness.checkpoint()
    try harness.prepare { () throws(PrepareFailure) in try harness.store.prepareReplace(other) }
    harness.store.discardShard(other)
    harness.store.endWrite()
    while try !harness.reclaim() {}
    for _ in 0..<3 {
      try harness.put(numbered(0), filled(5, 1))
      try harness.checkpoint()
    }
    #expect(try harness.retry { () throws(PageMissing) in try harness.store.shards() } == [shard])
    #expect(harness.verify().findings == [])
    #expect(harness.verify().pages == harness.store.statistics.livePages)
  }

  /// Damage found in a shard that has since been removed is not repaired under that shard.
  @Test func damageInARemovedShardIsNotRewritten() throws {
    let (harness, _) = try pair((10, 10))
    try harness.put(bytes("long"), filled(40_000, 1), in: other)
    try harness.checkpoint()
    var scrub = PageScrub()
    var damages: [PageScrubDamage] = []
    while case .next(let read?, _) = try harness.retry({ () throws(PageMissing) in try scrub.next(harness.store) }) {
      var bytes = harness.disk.page(read.page)
      if case .overflow = read.target { bytes[700] ^= 1 }
      let verdict = bytes.withUnsafeBytes { scrub.completed(read, $0, harness.store) }
      if case .damaged(let damage) = verdict { damages.append(damage) }
    }
    let damage = try #require(damages.first)
    try replace(harness)
    #expect(try harness.store.rewrite(damage) == .elsewhere)
    #expect(!harness.store.isBatchOpen)
  }
}
