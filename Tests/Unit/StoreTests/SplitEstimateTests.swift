import FSPrimitives
import Testing

@testable import FSStore

@Suite struct SplitEstimateTests {
  /// Applies one batch of puts, and returns the pages that it has added and those that the estimate allowed.
  private func put(_ rows: [(key: [UInt8], value: [UInt8])], _ harness: Harness) throws -> (added: Int, estimated: Int)
  {
    let store = harness.store
    for row in rows {
      try row.key.withUnsafeBytes { key in
        try harness.prepare { () throws(PrepareFailure) in
          try store.prepareWrite(shard, key, valueCount: row.value.count)
        }
      }
    }
    let estimated = store.reservedCount - store.state.pointee.splits.excess
    let before = store.statistics.livePages
    for row in rows { row.key.withUnsafeBytes { key in row.value.withUnsafeBytes { store.put(shard, key, $0) } } }
    store.endWrite()
    return (store.statistics.livePages - before, estimated)
  }

  @Test func manySmallPutsFitIntoASmallCache() throws {
    var limits = defaultLimits()
    limits.framesMax = 512
    let harness = try Harness(limits: limits)
    try harness.create()
    for number in 0..<300 { try harness.put(numbered(number), filled(100, number)) }
    _ = try put((300..<1_300).map { (numbered($0), filled(20, $0)) }, harness)
    #expect(try harness.rows().count == 1_300)
    harness.store.checkInvariants()
  }

  @Test(arguments: [10, 300, 4_000]) func batchesStayWithinTheEstimate(valueCountMax: Int) throws {
    var random = SeededRandom(seed: UInt64(valueCountMax))
    let harness = try Harness()
    try harness.create()
    for round in 0..<30 {
      // Scattered, ascending and descending keys split pages in different ways.
      let start = Int(random.below(1_000_000))
      let numbers = (0..<300).map { [Int(random.below(1_000_000)), start + $0, start + 300 - $0][round % 3] }
      let rows = numbers.map { (numbered($0), filled(Int(random.below(UInt64(valueCountMax))), $0)) }
      let pages = try put(rows, harness)
      #expect(pages.added <= pages.estimated)
    }
  }
}
