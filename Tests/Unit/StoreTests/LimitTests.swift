import FSPrimitives
import Testing

@testable import FSStore

@Suite struct LimitTests {
  @Test func aLargePageTableGrowsByABoundedStep() throws {
    let harness = try Harness()
    try harness.create()
    try harness.put(numbered(1), filled(100, 1))
    for _ in 0..<10 {
      let before = harness.store.tableCount
      harness.store.growTable(through: before)
      #expect((1...Store.tableGrowthMax).contains(harness.store.tableCount - before))
    }
    #expect(harness.store.tableCount > 4 * Store.tableGrowthMax)
    #expect(try harness.get(numbered(1)) == filled(100, 1))
    harness.store.checkInvariants()
  }

  @Test func dataFarLargerThanMemoryIsReadAndChanged() throws {
    var limits = defaultLimits()
    limits.framesMax = 256
    let harness = try Harness(limits: limits)
    try harness.create()
    for i in 0..<8_000 {
      while try !tryPut(harness, numbered((i &* 919) % 8_000), filled(1_000, i)) { try harness.checkpoint() }
    }
    try harness.checkpoint()
    #expect(harness.store.statistics.livePages > 500)
    #expect(harness.store.statistics.frameBytes == 256 * pageBytes)
    #expect(harness.loads > 500)
    #expect(try harness.rows().count == 8_000)
    #expect(harness.verify().findings == [])
    harness.store.checkInvariants()
  }

  /// 125 frames are not headroom. A put into a one-level tree reserves 3, and a shard's first change in an epoch
  /// reserves 3 more for its record.
  @Test func aBatchPreparesItsShardsRecordOnce() throws {
    var limits = defaultLimits()
    limits.framesMax = 256
    let harness = try Harness(limits: limits)
    try harness.create()
    try harness.put(numbered(0), filled(100, 0))
    for round in 1...3 {
      try harness.checkpoint()
      for i in 1...30 {
        try numbered(i).withUnsafeBytes { key in
          try harness.prepare { () throws(PrepareFailure) in
            try harness.store.prepareWrite(shard, key, valueCount: 100)
          }
        }
      }
      for i in 1...30 {
        numbered(i).withUnsafeBytes { key in
          filled(100, i + round).withUnsafeBytes { harness.store.put(shard, key, $0) }
        }
      }
      harness.store.endWrite()
    }
    #expect(try harness.rows().count == 31)
    try harness.checkpoint()
    #expect(harness.verify().findings == [])
  }

  /// Writes continue during a checkpoint, with memory for a fifth of the rows. A write that gets no frame fails, and
  /// succeeds once more pages are written.
  @Test func dirtyAndFrozenPagesNeverTakeAllFrames() throws {
    var limits = defaultLimits()
    limits.framesMax = 256
    let harness = try Harness(limits: limits)
    try harness.create()
    var random = SeededRandom(seed: 5)
    var model: [Int: Int] = [:]
    var (rejections, mostPages) = (0, 0)
    func write(_ version: Int) throws {
      let key = Int(random.below(8_000))
      if try tryPut(harness, numbered(key), filled(1_000, version)) { model[key] = version } else { rejections += 1 }
      let now = harness.store.statistics
      mostPages = max(mostPages, now.dirtyPages + now.frozenPages)
    }
    for round in 0..<60 {
      while harness.store.statistics.dirtyPages <= harness.store.dirtyPagesMax { try write(round) }
      try harness.checkpoint { effect in
        if case .writePage = effect { for _ in 0..<4 { try write(round) } }
        return true
      }
      harness.store.checkInvariants()
    }
    #expect(rejections > 100)
    #expect(mostPages > 256 - harness.store.headroomFrames - 20 && mostPages <= 256 - harness.store.headroomFrames)
    for (key, version) in model.sorted(by: { $0.key < $1.key }) {
      #expect(try harness.get(numbered(key)) == filled(1_000, version))
    }
    #expect(harness.verify().findings == [])
  }

  @Test func smallTreesNeverExceedTheDirtyPageLimit() throws {
    var limits = defaultLimits()
    limits.framesMax = 1_024
    let harness = try Harness(limits: limits)
    try harness.create()
    var random = SeededRandom(seed: 6)
    let most = harness.store.dirtyPagesMax
    #expect(most == (1_024 - harness.store.headroomFrames) * 3 / 8)
    var rows = 0
    while harness.store.statistics.livePages < most {
      try harness.put(numbered(rows), filled(1_000, rows))
      rows += 1
      if rows % 500 == 0 { try harness.checkpoint() }
    }
    for round in 0..<3 {
      for _ in 0..<4 * rows { try harness.put(numbered(Int(random.below(UInt64(rows)))), filled(1_000, round)) }
      #expect(harness.store.statistics.dirtyPages > most * 9 / 10 && harness.store.statistics.dirtyPages <= most)
      // The same number can become dirty while those are written, without any write failing.
      try harness.checkpoint { effect in
        if case .writePage = effect {
          for _ in 0..<40 { try harness.put(numbered(Int(random.below(UInt64(rows)))), filled(1_000, round)) }
        }
        return true
      }
    }
  }

  @Test func onlyCopiesThatAreStillDirtyCountAsRewritten() throws {
    let harness = try Harness()
    try harness.create()
    for row in 0..<1_500 { try harness.put(numbered(row), filled(1_000, row)) }
    #expect(harness.store.cacheUsage.dirtyPages >= 100 && harness.store.cacheUsage.rewrittenPages < 5)
    try harness.checkpoint()
    #expect(harness.store.cacheUsage.rewrittenPages == 0)
    for row in 0..<1_500 { try harness.put(numbered(row), filled(1_000, 0)) }
    #expect(harness.store.cacheUsage.rewrittenPages >= 100)
    for row in 0..<1_500 { try harness.delete(numbered(row)) }
    #expect(harness.store.cacheUsage.rewrittenPages < 5)
    harness.store.checkInvariants()
  }

  @Test func framesAreAllocatedOnDemand() throws {
    var limits = defaultLimits()
    limits.framesMax = 512
    #expect(try Harness(limits: limits).store.statistics.frameBytes < 256 * pageBytes)
  }

  /// Both batches reserve more frames than the cache has, but only the second one needs them.
  @Test(arguments: [(writes: 60, framesMax: 320), (writes: 400, framesMax: 1400)])
  func aLargeBatchGrowsTheCacheOnlyByWhatItPins(writes: Int, framesMax: Int) throws {
    var limits = defaultLimits()
    limits.framesMax = 320
    let harness = try Harness(limits: limits)
    try harness.create()
    for row in 0..<6000 {
      try harness.put(numbered(row), filled(4000, row))
      if row % 100 == 99 { try harness.checkpoint() }
    }
    let keys = (0..<writes).map { numbered($0 * 15) }
    func prepareAll() throws {
      for key in keys {
        try key.withUnsafeBytes { key in
          try harness.prepare { () throws(PrepareFailure) in try harness.store.prepareWrite(shard, key, valueCount: 1) }
        }
      }
    }
    #expect(throws: PrepareFailure.outOfMemory) { try prepareAll() }
    harness.store.endWrite()
    #expect(harness.store.allowLargeBatch())
    try prepareAll()
    for key in keys {
      key.withUnsafeBytes { key in bytes("v").withUnsafeBytes { harness.store.put(shard, key, $0) } }
    }
    harness.store.endWrite()
    #expect(try harness.rows().count == 6000)
    #expect(harness.store.statistics.frameBytes <= framesMax * pageBytes)
  }

  /// Returns false if the store is out of frames.
  private func tryPut(_ harness: Harness, _ key: [UInt8], _ value: [UInt8]) throws -> Bool {
    do {
      try harness.put(key, value)
      return true
    } catch PrepareFailure.outOfMemory {
      harness.store.endWrite()
      return false
    }
  }

  /// Each delete in a clean leaf takes a frame, until the batch limit is reached.
  @Test func aCheckpointBeginsThoughDeletesHaveFilledMemory() throws {
    var limits = defaultLimits()
    limits.framesMax = 320
    let harness = try Harness(limits: limits)
    try harness.create()
    for row in 0..<6000 {
      try harness.put(numbered(row), filled(1_000, row))
      if row % 500 == 499 { try harness.checkpoint() }
    }
    var deleted = 0
    do {
      for row in stride(from: 0, to: 6000, by: 13) { try harness.delete(numbered(row)); deleted += 1 }
    } catch PrepareFailure.outOfMemory { harness.store.endWrite() }
    #expect(deleted > 100 && deleted < 400)
    try harness.prepare { () throws(PrepareFailure) in try harness.store.prepareCheckpoint(shard) }
    harness.store.setMetadata(shard, bytes("m"))
    harness.store.endWrite()
    try harness.checkpoint()
    try harness.delete(numbered(5999))
    #expect(harness.verify().findings == [])
  }

  /// Simulates an election: every shard's record changes, and there are more shards than frames.
  @Test func aCheckpointBeginsThoughAllOfManyShardsChanged() throws {
    var limits = defaultLimits()
    limits.framesMax = 320
    let harness = try Harness(limits: limits)
    let shards = (1...900).map { ShardID($0) }
    try harness.create()
    for other in shards {
      try harness.create(other)
      try harness.setMetadata(bytes("m"), of: other)
      if other.rawValue % 50 == 0 { try harness.checkpoint() }
    }
    for row in 0..<1000 { try harness.put(numbered(row), filled(1_000, row)) }
    #expect(harness.store.statistics.dirtyPages > 320 / 8)
    for other in shards {
      try harness.prepare { () throws(PrepareFailure) in try harness.store.prepareCheckpoint(other) }
      harness.store.setMetadata(other, filled(100, Int(other.rawValue)))
      harness.store.endWrite()
    }
    try harness.checkpoint()
    #expect(harness.verify().findings == [])
  }

  @Test func theLongestValueIsReadWithTheFewestFrames() throws {
    var limits = defaultLimits()
    limits.framesMax = 256
    let harness = try Harness(limits: limits)
    try harness.create()
    for i in 0..<6 {
      try harness.put(numbered(i), filled(1_200_000, i))
      try harness.checkpoint()
    }
    for i in [3, 0, 5, 1] { #expect(try harness.get(numbered(i)) == filled(1_200_000, i)) }
  }

  @Test func aFullFileRejectsWritesBeforeDeletesAndRecovers() throws {
    var limits = defaultLimits()
    limits.pagesMax = 400
    let harness = try Harness(limits: limits)
    try harness.create()
    var rows = 0
    var isFull = false
    while !isFull {
      do {
        try harness.put(numbered(rows), filled(2_000, rows))
        rows += 1
        if rows % 50 == 0 { try harness.checkpoint() }
      } catch PrepareFailure.diskFull {
        harness.store.endWrite()
        isFull = true
      }
    }
    #expect(harness.disk.pageCount <= 400)
    for i in 0..<rows where i % 3 != 0 {
      try harness.delete(numbered(i))
      if i % 50 == 0 { try harness.checkpoint() }
    }
    for _ in 0..<3 {
      try harness.setMetadata(bytes("x"))
      try harness.checkpoint()
    }
    try harness.put(numbered(rows), filled(2_000, rows))
    #expect(try harness.rows().count == (rows + 2) / 3 + 1)
    try harness.checkpoint()
    #expect(harness.verify().findings == [])
    #expect(harness.disk.pageCount <= 400)
  }

  @Test func onlyCleanUnpinnedPagesAreEvicted() throws {
    let harness = try Harness()
    try harness.create()
    for i in 0..<500 { try harness.put(numbered(i), filled(100, i)) }
    #expect(harness.store.statistics.dirtyPages == harness.store.statistics.residentPages)
    harness.store.evictAll()
    #expect(harness.store.statistics.dirtyPages == harness.store.statistics.residentPages)
    try harness.checkpoint()
    try numbered(17).withUnsafeBytes { key in
      try harness.prepare { () throws(PrepareFailure) in
        try harness.store.prepareWrite(shard, key, valueCount: 10)
      }
    }
    harness.store.evictAll()
    // Inner page, leaf and directory.
    #expect(harness.store.statistics.residentPages == 3)
    harness.store.endWrite()
    harness.store.evictAll()
    #expect(harness.store.statistics.residentPages == 0)
    #expect(try harness.rows().count == 500)
  }

  @Test func pinsSurviveMissesSoThatABatchMakesProgress() throws {
    var limits = defaultLimits()
    limits.missChance = 500
    let harness = try Harness(limits: limits)
    try harness.create()
    for i in 0..<2_000 { try harness.put(numbered(i), filled(500, i)) }
    try harness.checkpoint()
    try harness.reopen()
    for i in 0..<1_000 {
      try numbered(i * 2).withUnsafeBytes { key in
        try harness.prepare { () throws(PrepareFailure) in
          try harness.store.prepareWrite(shard, key, valueCount: 900)
        }
      }
    }
    for i in 0..<1_000 {
      numbered(i * 2).withUnsafeBytes { key in filled(900, i).withUnsafeBytes { harness.store.put(shard, key, $0) } }
    }
    harness.store.endWrite()
    try harness.checkpoint()
    #expect(harness.verify().findings == [])
  }
}
