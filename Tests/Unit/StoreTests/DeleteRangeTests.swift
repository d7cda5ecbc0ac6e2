import FSPrimitives
import Testing

@testable import FSStore

/// Range deletes and moves, and the reclamation of their pages.
@Suite struct DeleteRangeTests {
  /// The number of 1 000-byte rows per leaf when they are inserted in ascending order.
  private let rowsPerLeaf = 15

  private func filledStore(leaves: Int) throws -> (Harness, Model) {
    let harness = try Harness()
    var model = Model()
    try harness.create()
    for i in 0..<leaves * rowsPerLeaf {
      try harness.put(numbered(i), filled(1_000, i))
      model.put(numbered(i), filled(1_000, i))
    }
    try harness.checkpoint()
    return (try Harness(harness.disk), model)
  }

  @Test func theCostIsIndependentOfTheNumberOfDeletedRows() throws {
    var (harness, model) = try filledStore(leaves: 900)
    #expect(try harness.retry { () throws(PageMissing) in try harness.store.statistics(of: shard)?.height } == 3)
    let loads = harness.loads
    try harness.deleteRange(numbered(100), numbered(850 * rowsPerLeaf), &model)
    #expect(harness.loads - loads < 12, "only two paths and the directory are loaded")
    #expect(harness.store.statistics.dirtyPages < 20)
    #expect(try harness.rows() == model.rows)
    try harness.checkpoint()
    #expect(harness.verify().findings == [])
  }

  @Test func theSizeOfARangeIsEstimatedFromAFewPages() throws {
    let (harness, _) = try filledStore(leaves: 900)
    func estimate(_ from: [UInt8], _ to: [UInt8]) throws -> Int {
      try from.withUnsafeBytes { from in
        try to.withUnsafeBytes { to in
          Int(
            try harness.retry { () throws(PageMissing) in try harness.store.estimatedBytes(shard, from: from, to: to) })
        }
      }
    }
    let rowBytes = numbered(0).count + 1_000
    for (first, count) in [(3, 0), (3, 5), (10, 25), (100, 600), (7, 13_000)] {
      let (loads, bytes) = (harness.loads, try estimate(numbered(first), numbered(first + count)))
      #expect(abs(bytes - count * rowBytes) <= (count < 30 ? 0 : count * rowBytes / 4), "\(count) rows")
      #expect(harness.loads - loads < 10)
    }
    try harness.put(numbered(20_000), filled(500_000, 1))
    #expect(try estimate(numbered(20_000), numbered(20_001)) > 500_000, "overflow pages count")
  }

  @Test func deletingRangesDoesNotGrowTheTree() throws {
    var (harness, model) = try filledStore(leaves: 60)
    for i in 0..<50 {
      let start = (i * 37) % (58 * rowsPerLeaf)
      try harness.deleteRange(numbered(start), numbered(start + 17), &model)
      #expect(try harness.rows() == model.rows)
    }
    #expect(try harness.retry { () throws(PageMissing) in try harness.store.statistics(of: shard)?.height } == 2)
    #expect(try harness.reclaim())
    try harness.checkpoint()
    #expect(harness.verify().findings == [])
    #expect(harness.store.statistics.livePages < 45)
  }

  @Test(arguments: [(4, 0), (4, 1), (4, 40), (900, 0), (900, 40)]) func aRangeMovesToAnotherShard(
    leaves: Int, held: Int
  ) throws {
    let (harness, whole) = try filledStore(leaves: leaves)
    let (other, count) = (ShardID(77), leaves * rowsPerLeaf)
    let ranges =
      leaves > 4 ? [(15, count - 15), (20, 21)] : [(0, 60), (0, 15), (15, 30), (14, 16), (20, 21), (59, 61), (30, 61)]
    for (start, end) in ranges {
      let part = try Harness(harness.disk)
      var (left, right) = (whole, whole)
      let moved = left.deleteRange(numbered(start), numbered(end))
      right = right.split(at: numbered(start))
      _ = right.split(at: numbered(end))
      try part.create(other)
      for i in end..<end + held {
        try part.put(numbered(i), filled(900, i), in: other)
        right.put(numbered(i), filled(900, i))
      }
      try numbered(start).withUnsafeBytes { from in
        try numbered(end).withUnsafeBytes { to in
          try part.prepare { () throws(PrepareFailure) in
            try part.store.prepareMoveRange(shard, from: from, to: to, into: other)
          }
          part.store.moveRange(shard, from: from, to: to, into: other, rows: moved.rows, bytes: moved.bytes)
        }
      }
      part.store.endWrite()
      #expect(part.store.statistics.dirtyPages < 20)
      try part.checkpoint()
      #expect(
        try part.holds(left) && part.holds(right, in: other) && part.verify().findings == [], "\(start) ..< \(end)")
    }
  }

  /// Tries ranges with many pairs of bounds in a small tree.
  @Test func everyRangeOfASmallTreeCanBeDeleted() throws {
    let (harness, whole) = try filledStore(leaves: 4)
    for from in stride(from: 0, through: 60, by: 3) {
      for to in stride(from: from + 1, through: 61, by: 3) {
        var model = whole
        let part = try Harness(harness.disk)
        try part.deleteRange(numbered(from), numbered(to), &model)
        #expect(try part.rows() == model.rows, "\(from) ..< \(to)")
        let statistics = try part.retry { () throws(PageMissing) in try part.store.statistics(of: shard) }
        #expect(statistics?.rows == UInt64(model.rows.count) && statistics?.bytes == UInt64(model.bytes))
        part.store.checkInvariants()
      }
    }
  }

  @Test func discardedPagesAreReclaimedIncrementallyAcrossRestarts() throws {
    var (harness, model) = try filledStore(leaves: 900)
    for i in 0..<20 {
      let key = numbered(200 * rowsPerLeaf + i) + bytes("long")
      try harness.put(key, filled(50_000, i))
      model.put(key, filled(50_000, i))
    }
    let before = harness.store.statistics.livePages
    try harness.deleteRange(numbered(10), numbered(890 * rowsPerLeaf), &model)
    var steps = 0
    while harness.store.discardedCount != 0 {
      steps += 1
      do throws(PrepareFailure) { _ = try harness.store.reclaim(pagesMax: 50) } catch {
        guard case .missing(let missing) = error else { throw error }
        try harness.load(missing)
      }
      guard steps % 100 == 0 else { continue }
      try harness.checkpoint()
      #expect(harness.verify().findings == [])
      if steps % 300 == 0 { try harness.reopen() }
    }
    #expect(steps > 900)
    #expect(harness.store.statistics.livePages < before - 940)
    #expect(try harness.rows() == model.rows)
    for _ in 0..<3 {
      try harness.setMetadata(bytes("\(steps)"))
      try harness.checkpoint()
    }
    #expect(harness.verify().findings == [])
    #expect(harness.store.statistics.garbagePages < 20, "the freed pages are no longer referenced")
  }

  /// With many discarded trees, the top of the stack may be in a different directory leaf than the shards.
  @Test func manyDiscardedTreesCanBeQueued() throws {
    let harness = try Harness()
    var models: [ShardID: Model] = [:]
    for id in (1...400).map({ ShardID($0) }) + [ShardID(UInt64.max)] {
      try harness.create(id)
      var model = Model()
      for i in 0..<40 {
        try harness.put(numbered(i), filled(1_000, i), in: id)
        model.put(numbered(i), filled(1_000, i))
      }
      models[id] = model
    }
    try harness.checkpoint()
    for (id, old) in models.sorted(by: { $0.key < $1.key }) {
      var model = old
      try harness.deleteRange(numbered(2), numbered(38), &model, in: id)
      models[id] = model
    }
    #expect(harness.store.discardedCount == 401)
    try harness.checkpoint()
    try harness.reopen()
    #expect(harness.verify().findings == [])
    let shards = try harness.retry { () throws(PageMissing) in try harness.store.shards() }
    #expect(shards.count == 401)
    #expect(try harness.reclaim())
    for (id, model) in models { #expect(try harness.rows(in: id) == model.rows) }
    try harness.checkpoint()
    #expect(harness.verify().findings == [])
  }

  /// One batch deletes a range and puts rows into it. Everything is prepared before anything is changed.
  @Test func aBatchCanWriteIntoARangeItDeleted() throws {
    var (harness, model) = try filledStore(leaves: 40)
    let (from, to) = (numbered(5 * rowsPerLeaf), numbered(35 * rowsPerLeaf))
    let removed = model.deleteRange(from, to)
    let keys = [5, 20, 34].map { numbered($0 * rowsPerLeaf + 2) }
    for key in keys {
      try key.withUnsafeBytes { key in
        try harness.prepare { () throws(PrepareFailure) in try harness.store.prepareWrite(shard, key, valueCount: 1) }
      }
      model.put(key, bytes("7"))
    }
    try from.withUnsafeBytes { from in
      try to.withUnsafeBytes { to in
        try harness.prepare { () throws(PrepareFailure) in
          try harness.store.prepareDeleteRange(shard, from: from, to: to)
        }
        harness.store.deleteRange(shard, from: from, to: to, rows: removed.rows, bytes: removed.bytes)
      }
    }
    for key in keys { key.withUnsafeBytes { key in bytes("7").withUnsafeBytes { harness.store.put(shard, key, $0) } } }
    harness.store.endWrite()
    #expect(try harness.rows() == model.rows)
    #expect(try harness.reclaim())
    try harness.checkpoint()
    #expect(harness.verify().findings == [])
  }

  /// A page of a discarded tree points to children that are already freed, some of them at the end of the file. The
  /// file must not be trimmed, or the page would look damaged when it is reloaded.
  @Test func theFileIsNotTrimmedWhileADiscardedTreePointsToItsEnd() throws {
    let (harness, other) = (try Harness(), ShardID(8))
    try harness.create()
    try harness.create(other)
    var model = Model()
    for i in 0..<20 { try harness.put(numbered(i), filled(15_000, i)) }
    // With descending inserts, the leftmost leaves are the last pages of the file.
    for i in (0..<30 * rowsPerLeaf).reversed() {
      try harness.put(numbered(i), filled(1_000, i), in: other)
      model.put(numbered(i), filled(1_000, i))
    }
    try harness.checkpoint()
    // Free some low pages, so that all later changes use those.
    for i in 0..<20 { try harness.delete(numbered(i)) }
    func settle() throws {
      for i in 0..<3 {
        try harness.setMetadata([UInt8(i)])
        try harness.checkpoint()
      }
    }
    try settle()
    try harness.deleteRange([], [0xFF], &model, in: other)
    let last = harness.store.statistics.pages
    #expect(try !harness.reclaim(pagesMax: 30), "some children are freed, and the root is not")
    try settle()
    #expect(harness.store.statistics.pages == last)
    harness.store.evictAll()
    #expect(try harness.reclaim())
    try settle()
    #expect(harness.store.statistics.pages < last)
    #expect(harness.verify().findings == [])
  }
}
