import FSPrimitives
import Testing

@testable import FSStore

/// Batches of inserts and deletes in ascending key order.
@Suite struct SortedTests {
  private func rows(_ numbers: some Sequence<Int>, valueCount: Int = 100) -> [Row] {
    numbers.map { Row(key: numbered($0), value: filled(valueCount, $0)) }
  }

  private func packed(_ rows: [Row]) -> (entries: [SortedEntry], bytes: [UInt8]) {
    var entries: [SortedEntry] = []
    var all: [UInt8] = []
    for row in rows {
      entries.append(SortedEntry(start: all.count, keyCount: row.key.count, valueCount: row.value.count))
      all += row.key + row.value
    }
    return (entries, all)
  }

  /// Deletes and inserts in one batch, with only the pinned pages in memory and within the reserved pages.
  private func change(_ harness: Harness, _ model: inout Model, deleting old: [Row] = [], inserting new: [Row]) throws {
    let store = harness.store
    let deleted = packed(old)
    let inserted = packed(new)
    defer { store.endWrite() }
    try deleted.bytes.withUnsafeBytes { deletedBytes in
      try inserted.bytes.withUnsafeBytes { insertedBytes in
        try harness.prepare { () throws(PrepareFailure) in
          store.endWrite()
          try store.prepareDeleteSorted(shard, deleted.entries, in: deletedBytes)
          try store.prepareInsertSorted(shard, inserted.entries, in: insertedBytes, forDelete: false)
        }
        store.evictAll()
        let allowed = store.statistics.livePages + store.reservedCount
        store.deleteSorted(shard, deleted.entries, in: deletedBytes)
        store.insertSorted(shard, inserted.entries, in: insertedBytes)
        #expect(store.statistics.livePages <= allowed)
      }
    }
    for row in old { _ = model.delete(row.key) }
    for row in new { model.put(row.key, row.value) }
  }

  private func check(_ harness: Harness, _ model: Model) throws {
    #expect(try harness.holds(model))
    harness.store.checkInvariants()
    try harness.checkpoint()
    #expect(harness.verify().findings == [])
  }

  @Test func aSeriesInTheMiddleOfATreeFillsItsLeaves() throws {
    let harness = try Harness()
    try harness.create()
    var model = Model()
    try change(harness, &model, inserting: rows(1_000_000..<1_000_060))
    for start in stride(from: 0, to: 5_000, by: 500) {
      try change(harness, &model, inserting: rows(start..<start + 500))
    }
    // A leaf holds 124 entries of 131 bytes. Halved leaves would be more than 80.
    #expect(harness.store.statistics.livePages < 50)
    try check(harness, model)
    try change(harness, &model, deleting: rows(0..<5_000), inserting: [])
    try check(harness, model)
    #expect(harness.verify().shards.first?.rows == 60)
  }

  @Test func aSeriesOfSmallBatchesFillsItsLeaves() throws {
    let harness = try Harness()
    try harness.create()
    var model = Model()
    try change(harness, &model, inserting: rows(1_000_000..<1_000_020))
    for start in stride(from: 0, to: 5_000, by: 20) {
      try change(harness, &model, inserting: rows(start..<start + 20))
    }
    #expect(harness.store.statistics.livePages < 52)
    try check(harness, model)
  }

  /// The later inserts add 2 % to every leaf.
  @Test func aSeriesOfSmallRecordsLeavesAGapForLaterInserts() throws {
    let harness = try Harness()
    try harness.create()
    var model = Model()
    for start in stride(from: 0, to: 40_000, by: 2_000) {
      try change(harness, &model, inserting: rows(stride(from: start, to: start + 2_000, by: 2), valueCount: 10))
    }
    let built = harness.store.statistics.livePages
    // A full leaf holds 397 entries of 41 bytes, so the rows would fit into 51.
    #expect(built < 60)
    for row in rows(stride(from: 1, to: 39_000, by: 100), valueCount: 10) {
      try harness.put(row.key, row.value)
      model.put(row.key, row.value)
    }
    #expect(harness.store.statistics.livePages <= built + 1)
    try check(harness, model)
  }

  /// The series is followed by nothing, by another table's rows, or by records of another kind.
  @Test(arguments: [[], [0x20, 0, 0, 0, 101], [0x28]] as [[UInt8]], [64, 1_000])
  func aSeriesFillsCompactLeaves(following: [UInt8], batchRows: Int) throws {
    let harness = try Harness(compacts: true)
    try harness.create()
    var model = Model()
    let later = following.isEmpty ? [] : (0..<20).map { Row(key: following + [$0], value: filled(100, 1)) }
    try change(harness, &model, inserting: later)
    for start in stride(from: 0, to: 16_000, by: batchRows) {
      try change(harness, &model, inserting: (start..<start + batchRows).map { entry($0) })
    }
    // A compact leaf is filled with 1,000 entries of 14 bytes, where a plain one would hold 378.
    #expect(harness.dirtyLeaves.count <= 20)
    try check(harness, model)
  }

  @Test func aBatchThatShortensPrefixesStaysWithinItsReservation() throws {
    let harness = try Harness(compacts: true)
    try harness.create()
    var model = Model()
    let prefix = [UInt8](repeating: 5, count: 30)
    let value = filled(14, 0)
    let keys: [[UInt8]] = (0..<1_450).map { prefix + [UInt8($0 / 256), UInt8($0 % 256)] }
    try change(harness, &model, inserting: keys.map { Row(key: $0, value: value) })
    let before: [[UInt8]] = (1..<30).map { prefix[..<$0] + [4] }
    let after: [[UInt8]] = (1..<30).reversed().map { prefix[..<$0] + [6] }
    try change(harness, &model, inserting: (before + after).map { Row(key: $0, value: value) })
    try check(harness, model)
  }

  @Test(arguments: 1...6 as ClosedRange<UInt64>) func randomBatchesMatchTheModel(seed: UInt64) throws {
    var random = SeededRandom(seed: seed)
    let harness = try Harness()
    try harness.create()
    var model = Model()
    for round in 0..<12 {
      let step = [1, 1, 7, 90][Int(random.below(4))]
      let first = Int(random.below(3_000))
      let keyTail = seed % 3 == 0 ? filled(4_000, 0) : []
      let valueMax: UInt64 = [40, 400, 9_000][Int(random.below(3))]
      var old: [Row] = []
      var new: [Row] = []
      for number in stride(from: first, to: first + 150 * step, by: step) {
        let row = Row(key: numbered(number) + keyTail, value: filled(Int(random.below(valueMax)), number))
        if model.get(row.key) == nil { new.append(row) } else { old.append(row) }
      }
      try change(harness, &model, deleting: old, inserting: new)
      if round % 4 == 3 { try check(harness, model) }
    }
  }
}
