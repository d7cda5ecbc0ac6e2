import FSPrimitives
import TestScale
import Testing

@testable import FSStore

/// Bulk loading of rows in ascending key order.
@Suite struct AppendTests {
  private func rows(_ numbers: Range<Int>, valueCount: Int = 100) -> [Row] {
    numbers.map { Row(key: numbered($0), value: filled(valueCount, $0)) }
  }

  private func empty(_ limits: StoreLimits = defaultLimits(), compacts: Bool = false) throws -> Harness {
    let harness = try Harness(limits: limits, compacts: compacts)
    try harness.create()
    return harness
  }

  /// Checks the rows and all invariants, in memory and on disk.
  private func check(_ harness: Harness, _ rows: [Row]) throws {
    #expect(try harness.holds(Model(sorted: rows)))
    harness.store.checkInvariants()
    try harness.checkpoint()
    #expect(harness.verify().findings == [])
    #expect(harness.verify().shards.first?.rows == UInt64(rows.count))
  }

  @Test func rowsOfAllLengthsRoundTrip() throws {
    let harness = try empty()
    var all = [Row(key: [], value: bytes("the empty key")), Row(key: [0], value: [])]
    for (index, count) in [0, 1, 4_096, 4_097, 16_289, 100_000, 1_200_000, 3, 8_000].enumerated() {
      for keyCount in [8, 3_000, 5_000] {
        let number = withUnsafeBytes(of: UInt32(all.count).bigEndian) { Array($0) }
        all.append(Row(key: [1] + number + filled(keyCount - 5, 1), value: filled(count, index)))
      }
    }
    try harness.append(all)
    try check(harness, all)
    try harness.reopen()
    try check(harness, all)
  }

  /// The batch size affects neither the rows nor the number of pages.
  @Test(arguments: [1, 7, 64, 1_000, 5_000])
  func pagesAreFilledToTheFillFactor(rowsPerBatch: Int) throws {
    let harness = try empty()
    let all = rows(0..<5_000)
    for start in stride(from: 0, to: all.count, by: rowsPerBatch) {
      try harness.append(Array(all[start..<min(start + rowsPerBatch, all.count)]))
    }
    // At 131 bytes per entry, 118 entries fill 95 % of a page. Add the root, the directory and two superblocks.
    #expect(harness.store.statistics.livePages == (5_000 + 117) / 118 + 4)
    try check(harness, all)
  }

  @Test func aLaterInsertSplitsOnlyCompletelyFullPages() throws {
    for (percent, isSplit) in [(95, false), (100, true)] {
      var limits = defaultLimits()
      limits.appendFillPercent = percent
      let harness = try empty(limits)
      try harness.append(rows(0..<5_000))
      let before = harness.store.statistics.livePages
      for number in stride(from: 50, to: 5_000, by: 120) { try harness.put(numbered(number) + [0], filled(100, 1)) }
      #expect((harness.store.statistics.livePages - before > 20) == isSplit)
      #expect((harness.store.statistics.livePages == before) == !isSplit)
    }
  }

  @Test func rowsAreAppendedAfterExistingRows() throws {
    let harness = try empty()
    for number in [3, 1, 2, 0] { try harness.put(numbered(number), filled(3_000, number)) }
    try harness.delete(numbered(1))
    try harness.append(rows(4..<200))
    let all = [0, 2, 3].map { Row(key: numbered($0), value: filled(3_000, $0)) } + rows(4..<200)
    try check(harness, all)
    for number in stride(from: 0, to: 200, by: 3) { try harness.put(numbered(number), filled(500, number)) }
    #expect(try harness.rows().count == 199)
    for number in 0..<200 { try harness.delete(numbered(number)) }
    try check(harness, [])
    #expect(harness.store.statistics.livePages == 4)
  }

  /// The new leaves reuse frames that held other rows.
  @Test func staleFrameContentsAreNotWrittenToDisk() throws {
    let harness = try empty()
    for number in 0..<2_000 { try harness.put(numbered(number), filled(300, number)) }
    for number in 0..<2_000 { try harness.delete(numbered(number)) }
    try harness.append(rows(0..<1_000, valueCount: 2_000))
    #expect(harness.dirtyLeaves.count > 100)
    for leaf in harness.dirtyLeaves where leaf.count > 0 && leaf.key(0).count > 8 {
      let gap = UnsafeRawBufferPointer(start: leaf.base + leaf.heap - leaf.gapCount, count: leaf.gapCount)
      #expect(gap.allSatisfy { $0 == 0 })
    }
  }

  /// Invalid rows are detected before anything is changed.
  @Test func invalidRowsAreRejected() throws {
    let harness = try empty()
    let good = rows(10..<20)
    let longest = bytes("u") + filled(StoreLimits.keyCountMax, 1)
    let wrong: [([Row], AppendError)] = [
      ([good[1], good[0]], .notAscending(row: 1)),
      ([good[1], good[2], good[2]], .notAscending(row: 2)),
      ([good[0], Row(key: Array(good[0].key.dropLast()), value: [])], .notAscending(row: 1)),
      ([good[0], Row(key: longest, value: [])], .keyTooLong(row: 1)),
      ([Row(key: numbered(30), value: filled(StoreLimits.valueCountMax + 1, 1))], .valueTooLong(row: 0)),
    ]
    for (rows, rejection) in wrong {
      #expect(throws: AppendFailure.rejected(rejection)) { try harness.append(rows) }
    }
    #expect(try harness.rows() == [])
    try harness.append(good)
    for row in [good[9], good[4], Row(key: [], value: [])] {
      #expect(throws: AppendFailure.rejected(.notAscending(row: 0))) { try harness.append([row]) }
    }
    #expect(throws: AppendFailure.rejected(.notAscending(row: 1))) { try harness.append([rows(20..<21)[0], good[0]]) }
    try harness.append([])
    try check(harness, good)
  }

  /// During a load, the right edge is frozen and evicted, and the store is reopened.
  @Test func aLoadContinuesAcrossCheckpointsEvictionsAndRestarts() throws {
    let harness = try empty()
    let all = rows(0..<scaled(4_000, long: 12_000), valueCount: 300)
    var end = 0
    func next(_ count: Int) throws {
      let start = end
      end = min(start + count, all.count)
      try harness.append(Array(all[start..<end]))
    }
    while end < all.count {
      try next(150)
      var frozen = end
      try harness.checkpoint { effect in
        if case .writePage = effect { try next(20) }
        return true
      }
      let report = harness.verify()
      #expect(report.findings == [])
      #expect(report.shards.first?.rows == UInt64(frozen))
      harness.store.checkInvariants()
      switch frozen % 3 {
      case 0: harness.store.evictAll()
      case 1:
        try harness.reopen()
        swap(&end, &frozen)
      default: break
      }
    }
    #expect(harness.loads > scaled(5, long: 20))
    try check(harness, all)
  }

  /// With `compacts`, the interrupted checkpoint has the file's first compact leaves, and so raises its version.
  @Test(arguments: [false, true]) func aLoadResumesAfterACrashAtAnyStep(compacts: Bool) throws {
    var random = SeededRandom(seed: 11)
    let all = compacts ? rows(0..<1_000) + (1_000..<3_000).map(smallRow) : rows(0..<3_000, valueCount: 700)
    var recoveredCounts: Set<Int> = []
    for stopAt in stride(from: 1, to: 200, by: compacts ? 1 : scaled(20, long: 1)) {
      let harness = try empty(compacts: compacts)
      try harness.append(Array(all[..<1_000]))
      try harness.checkpoint()
      try harness.append(Array(all[1_000..<2_000]))
      var left = stopAt
      try harness.checkpoint { _ in
        left -= 1
        return left > 0
      }
      harness.disk.crash(&random)
      try harness.reopen()
      let there = try harness.rows()
      recoveredCounts.insert(there.count)
      #expect(harness.store.compactLeaves.areInUse == (compacts && there.count == 2_000))
      #expect(harness.verify().findings == [])
      try harness.append(Array(all[there.count...]))
      try check(harness, all)
      #expect((harness.verify().compactLeaves > 0) == compacts)
      let wasInterrupted = left == 0
      if !wasInterrupted { break }
    }
    #expect(recoveredCounts == [1_000, 2_000])
  }

  /// Deletes in the same batch empty the last leaf, which then receives the appended rows.
  @Test func rowsAreAppendedWhereTheBatchHasDeletedTheLastOnes() throws {
    let harness = try empty()
    try harness.append(rows(0..<1_000))
    try harness.checkpoint()
    let (old, new) = (rows(800..<1_000), rows(1_000..<1_400))
    try withAppendRows(old) { old in
      try withAppendRows(new) { new in
        for row in old {
          try harness.prepare { () throws(PrepareFailure) in try harness.store.prepareDelete(shard, row.key) }
        }
        try harness.prepareAppend(new)
        for row in old { #expect(harness.store.delete(shard, row.key)) }
        harness.store.append(shard, new)
        harness.store.endWrite()
      }
    }
    try check(harness, rows(0..<800) + new)
  }

  @Test func aBatchThatIsTooLargeForMemoryIsNotPrepared() throws {
    var limits = defaultLimits()
    limits.framesMax = 256
    let harness = try empty(limits)
    let all = rows(0..<4_000, valueCount: 1_000)
    #expect(throws: AppendFailure.notPrepared(.outOfMemory)) { try harness.append(all) }
    for start in stride(from: 0, to: all.count, by: 200) {
      try harness.append(Array(all[start..<start + 200]))
      try harness.checkpoint()
    }
    try check(harness, all)
  }

  @Test func aFullFileRejectsRows() throws {
    var limits = defaultLimits()
    limits.pagesMax = 400
    let harness = try empty(limits)
    var end = 0
    #expect(throws: AppendFailure.notPrepared(.diskFull)) {
      while end < 10_000 {
        try harness.append(rows(end..<end + 50, valueCount: 1_000))
        end += 50
      }
    }
    #expect(end > 2_000)
    try check(harness, rows(0..<end, valueCount: 1_000))
  }

  /// Pass two allocates no more pages than pass one reserved, even with the longest keys and in trees of any height.
  @Test(arguments: [75, 95, 100])
  func noMorePagesAreAllocatedThanWereReserved(percent: Int) throws {
    var random = SeededRandom(seed: UInt64(percent))
    for round in 0..<scaled(2, long: 300) {
      var limits = defaultLimits()
      limits.appendFillPercent = percent
      let harness = try empty(limits)
      let keyCount = [12, 300, 2_500, 5_000][round % 4]
      var all: [Row] = []
      for _ in 0..<1 + random.below(scaled(5, long: 10)) {
        let batch = (0..<1 + Int(random.below(120))).map { index in
          let number = withUnsafeBytes(of: UInt32(all.count + index).bigEndian) { Array($0) }
          let key = [UInt8](repeating: 0x61, count: keyCount - 4) + number
          return Row(key: key, value: filled(Int(random.below(6_000)), index))
        }
        try harness.append(batch)
        all += batch
        if random.chance(1, outOf: 3) { try harness.checkpoint() }
      }
      try check(harness, all)
    }
  }
}
