import FSPrimitives
import Testing

@testable import FSStore

/// Estimates and samples of a range, compared with its rows.
@Suite struct SampleTests {
  /// The first third of the rows are narrow, and the others wide. They fill about 1,000 leaves under several parents.
  private static let rowCount = 21_000
  private static let narrowCount = 7_000

  /// A store with no pages in memory.
  private let harness: Harness

  init() throws {
    let filling = try Harness()
    try filling.create()
    for i in 0..<Self.rowCount { try filling.put(numbered(i), filled(Self.valueBytes(i), i)) }
    try filling.checkpoint()
    harness = try Harness(filling.disk)
  }

  private static func valueBytes(_ row: Int) -> Int { row < narrowCount ? 200 : 1_000 }

  private func estimate(_ rows: Range<Int>) throws -> TreeSize {
    try numbered(rows.lowerBound).withUnsafeBytes { from in
      try numbered(rows.upperBound).withUnsafeBytes { to in
        try harness.retry { () throws(PageMissing) in try harness.store.estimateSize(shard, from: from, to: to) }
      }
    }
  }

  /// Returns the sum of all parts of a sample.
  private func sample(_ rows: Range<Int>, at rate: SampleRate) throws -> KeySample {
    var total = KeySample()
    var next: [UInt8]? = numbered(rows.lowerBound)
    while let start = next {
      let loads = harness.loads
      let (part, end) = try start.withUnsafeBytes { from in
        try numbered(rows.upperBound).withUnsafeBytes { to in
          try harness.retry { () throws(PageMissing) in
            try harness.store.sampleKeys(shard, from: from, to: to, at: rate)
          }
        }
      }
      #expect(harness.loads - loads <= KeySample.leavesMax + 4)
      total.keys += part.keys
      total.leaves += part.leaves
      total.hits += part.hits
      total.hitRecords += part.hitRecords
      next = end
    }
    return total
  }

  @Test func anEstimateReadsFewPagesAndIsExactForShortRanges() throws {
    for rows in [5..<5, 5..<9, 6_900..<7_200, 100..<6_000, 8_000..<20_000, 0..<Self.rowCount] {
      let loads = harness.loads
      let size = try estimate(rows)
      let bytes = rows.reduce(0) { $0 + numbered($1).count + Self.valueBytes($1) }
      #expect(abs(size.records - rows.count) <= (rows.count <= 300 ? 0 : rows.count / 5), "\(rows)")
      #expect(abs(size.bytes - bytes) <= (rows.count <= 300 ? 0 : bytes / 10), "\(rows)")
      #expect(harness.loads - loads < 40)
    }
    try harness.put(numbered(30_000), filled(500_000, 1))
    #expect(try estimate(30_000..<30_001).overflowPages == OverflowList.pageCount(500_000))
  }

  @Test func theMissingLeavesOfASampleAreReadTogether() throws {
    let rate = SampleRate(hitsPerLeaf: SampleRate.scale / 4, recordsPerHit: 15, seed: 1)
    // A missing inner page would end the sample early.
    _ = try estimate(8_000..<20_000)
    var largestGroup = 0
    var isComplete = false
    while !isComplete {
      do throws(PageMissing) {
        _ = try withBytes(numbered(8_000)) { (from) throws(PageMissing) in
          try withBytes(numbered(20_000)) { (to) throws(PageMissing) in
            try harness.store.sampleKeys(shard, from: from, to: to, at: rate)
          }
        }
        isComplete = true
      } catch {
        let group = [error] + harness.store.takeReadAhead()
        largestGroup = max(largestGroup, group.count)
        for page in group { try harness.load(page) }
      }
    }
    #expect(largestGroup > 8)
  }

  @Test func eachRowHasTheSameChanceAndOnlyTheLeavesThatAreHitAreRead() throws {
    let rows = 50..<20_950
    let rate = SampleRate(hitsPerLeaf: SampleRate.scale / 4, recordsPerHit: 25, seed: 1)
    let cold = try sample(rows, at: rate)
    #expect(harness.loads <= cold.hits + 10 && harness.loads < cold.leaves / 3)
    #expect(try sample(rows, at: rate) == cold, "the cache changes only where the parts end")

    // Each of 100 samples has one row in 100.
    var narrow = 0
    var wide = 0
    var estimatedRows = 0
    for seed in 1...100 {
      let drawn = try sample(rows, at: SampleRate(hitsPerLeaf: rate.hitsPerLeaf, recordsPerHit: 25, seed: UInt64(seed)))
      let bounded = [numbered(rows.lowerBound - 1)] + drawn.keys + [numbered(rows.upperBound)]
      #expect(zip(bounded, bounded.dropFirst()).allSatisfy { $0.lexicographicallyPrecedes($1) })
      let firstWide = numbered(Self.narrowCount)
      narrow += drawn.keys.count { $0.lexicographicallyPrecedes(firstWide) }
      wide += drawn.keys.count { !$0.lexicographicallyPrecedes(firstWide) }
      estimatedRows += drawn.leaves * drawn.hitRecords / drawn.hits
    }
    #expect(abs(narrow - 6_950) < 700)
    #expect(abs(wide - 13_950) < 700)
    #expect(abs(estimatedRows / 100 - rows.count) < 500)
  }

  @Test func aSparseSampleStillCountsTheLeaves() throws {
    let all = 0..<Self.rowCount
    let dense = try sample(all, at: SampleRate(hitsPerLeaf: SampleRate.scale, recordsPerHit: 15, seed: 1))
    let sparse = try sample(all, at: SampleRate(hitsPerLeaf: 1, recordsPerHit: 15, seed: 1))
    #expect(sparse.hits == 0)
    #expect(abs(sparse.leaves - dense.leaves) < dense.leaves / 3)
  }
}
