import FSPrimitives
import Testing

@testable import FSStore

/// Caches that grow and shrink.
@Suite struct PageCacheTests {
  @Test func framesOfAnotherStoreHoldPagesAndOutliveThatStore() throws {
    let borrower = try PagedRows.open(frames: 256)
    let dirtyPagesMax = borrower.store.dirtyPagesMax
    do {
      let lender = try PagedRows.open(frames: 1_024)
      try lender.read(0..<900)
      let chunk = lender.cache.shrink(by: 512).overwritten()
      #expect(chunk.count == 512 && Set(chunk.frames).count == 512 && lender.cache.capacity == 512)
      borrower.cache.grow(by: chunk)
      try borrower.read(1_000..<1_700)
      #expect(try lender.read(0..<900) > 0)
      lender.store.checkInvariants()
    }
    #expect(try borrower.read(1_000..<1_700) == 0)
    #expect(borrower.cache.capacity == 768 && borrower.store.dirtyPagesMax == dirtyPagesMax + 192)
    borrower.store.checkInvariants()
  }

  @Test func unusedFramesLeaveBeforeAnyPage() throws {
    let harness = try PagedRows.open(frames: 1_024)
    try harness.read(0..<300)
    #expect(harness.cache.shrink(by: harness.cache.unusedFrames).overwritten().count > 700)
    #expect(try harness.read(0..<300) == 0)
  }

  @Test func dirtyPagesStayAndMakeACheckpointDue() throws {
    let harness = try PagedRows.open(frames: 2_048)
    for row in 0..<600 { try harness.put(numbered(row), PagedRows.value(row)) }
    #expect(harness.store.statistics.dirtyPages < harness.store.dirtyPagesMax)
    _ = harness.cache.shrink(by: 2_048).overwritten()
    #expect(harness.cache.capacity > 1_200 && harness.store.statistics.dirtyPages > harness.store.dirtyPagesMax)
    try harness.checkpoint { _ in
      _ = harness.cache.shrink(by: 2_048).overwritten()
      return true
    }
    #expect(harness.cache.capacity < 300)
    try harness.read(0..<700)
    #expect(harness.verify().findings == [])
    harness.store.checkInvariants()
  }

  @Test func aPreparedBatchKeepsItsPagesAndItsReservation() throws {
    let harness = try PagedRows.open(frames: 2_048, memory: LaneMemory(frames: 2_048).forPages)
    try harness.read(0..<2_000)
    let (rows, value) = (stride(from: 0, to: PagedRows.count, by: 40), filled(100_000, 2))
    for row in rows {
      try numbered(row).withUnsafeBytes { key in
        try harness.prepare { () throws(PrepareFailure) in
          try harness.store.prepareWrite(shard, key, valueCount: value.count)
        }
      }
    }
    for _ in 0..<2 { _ = harness.cache.evictIdlePages(atMost: .max) }
    #expect(harness.cache.shrink(by: 2_048).overwritten().count > 500)
    for row in rows {
      numbered(row).withUnsafeBytes { key in value.withUnsafeBytes { harness.store.put(shard, key, $0) } }
    }
    harness.store.endWrite()
    #expect(try rows.allSatisfy { try harness.get(numbered($0))?.isEqual(to: value) == true })
    harness.store.checkInvariants()
  }

  @Test func onlyPagesThatWereNotAccessedForARevolutionAreIdle() throws {
    let harness = try PagedRows.open(frames: 1_024)
    try harness.read(0..<600)
    #expect(harness.cache.evictIdlePages(atMost: .max) == (0, true))
    try harness.read(0..<200)
    #expect(harness.cache.evictIdlePages(atMost: 100) == (100, false))
    #expect(harness.cache.evictIdlePages(atMost: .max).evicted >= 300)
    #expect(try harness.read(0..<200) == 0)
  }

  @Test func aHintToAFrameThatHasLeftIsIgnored() throws {
    var limits = defaultLimits()
    limits.framesMax = 512
    let harness = try Harness(limits: limits)
    try harness.create()
    for number in 0..<2_000 { try harness.put(numbered(number), filled(100, number)) }
    // Only frames that have held pages can leave once the store has allocated all of its own.
    for number in 2_000..<2_500 {
      try harness.put(numbered(number), PagedRows.value(number))
      if number % 100 == 0 { try harness.checkpoint() }
    }
    try harness.checkpoint()
    try harness.put(numbered(0), [1])
    let key = numbered(1_000)
    _ = try harness.get(key)
    let hint = key.withUnsafeBytes { bytes in
      var ahead = [PrefetchKey(key: bytes, recordCount: 100)]
      ahead.withUnsafeMutableBufferPointer { harness.store.prefetchLeaves(shard, $0) }
      return ahead[0].leaf
    }
    let frame = try #require(hint.frame)
    let leaf = Array(UnsafeRawBufferPointer(start: frame, count: pageBytes))
    #expect(harness.store.evict(hint.page))
    let chunk = harness.cache.shrink(by: 1)
    try #require(chunk.frames == [frame])
    // The next owner of the frame has a dirty leaf with the same page id and epoch.
    leaf.withUnsafeBytes { UnsafeMutableRawBufferPointer(start: frame, count: pageBytes).copyMemory(from: $0) }
    Page(frame).relabel(kind: .tree, level: 0, id: hint.page, birth: harness.store.epoch)
    if try harness.putFast(key, filled(100, 7), ahead: hint) == nil { try harness.put(key, filled(100, 7)) }
    #expect(try harness.get(key) == filled(100, 7))
  }

  @Test func framesReturnToTheirNUMANode() throws {
    let memories = [LaneMemory(frames: 1_024, numaNode: 0), LaneMemory(frames: 1_024, numaNode: 1)]
    let near = try PagedRows.open(frames: 1_024, memory: memories[0].forPages)
    let far = try PagedRows.open(frames: 1_024, memory: memories[1].forPages)
    near.cache.grow(by: far.cache.shrink(by: 512, for: 0))
    try near.read(0..<900)
    let cached = (0..<near.store.tableCount).compactMap { near.store.table[$0].frame }
    #expect(cached.allSatisfy(memories[0].contains), "its own frames are used first")
    try near.read(0..<1_500)
    for _ in 0..<2 {
      let chunk = near.cache.shrink(by: 256, for: 1).overwritten()
      #expect(chunk.count == 256 && chunk.frames.count(where: memories[1].contains) >= 200)
      far.cache.grow(by: chunk)
    }
    near.store.checkInvariants()
    try near.read(0..<1_500)
  }
}
