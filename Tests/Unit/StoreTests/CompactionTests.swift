import FSPrimitives
import Testing

@testable import FSStore

@Suite struct CompactionTests {
  private func compact(_ harness: Harness, end: UInt32, readsEveryLeaf: Bool) throws {
    for tree in [shard, nil] {
      var compaction = TreeCompaction(shard: tree, end: end, readsEveryLeaf: readsEveryLeaf)
      while !compaction.isFinished {
        try harness.prepare { () throws(PrepareFailure) in try harness.store.compactNextLeaf(&compaction) }
      }
    }
    try harness.checkpoint()
  }

  /// Runs the checkpoints after which deleted pages are free.
  private func freeGarbage(_ harness: Harness) throws {
    for round in 0..<3 {
      try harness.setMetadata([UInt8(round)])
      try harness.checkpoint()
    }
  }

  @Test func leavesAndOverflowPagesMoveIntoFreePages() throws {
    let harness = try Harness()
    try harness.create()
    for row in 0..<300 { try harness.put(numbered(row), filled(15_000, row)) }
    for row in 300..<500 { try harness.put(numbered(row), filled(row % 50 == 0 ? 40_000 : 1000, row)) }
    try harness.checkpoint()
    for row in 0..<300 { try harness.delete(numbered(row)) }
    try freeGarbage(harness)
    let rows = try harness.rows()
    try harness.reopen()
    #expect(try harness.reclaim() && harness.store.hasLivePage(from: 100))

    try compact(harness, end: 100, readsEveryLeaf: false)
    #expect(!harness.store.hasLivePage(from: 100))
    #expect(try harness.rows() == rows && harness.verify().findings == [])
  }

  @Test func overflowPagesOfALeafThatStaysNeedAPassOverEveryLeaf() throws {
    let harness = try Harness()
    try harness.create()
    for row in 0..<200 { try harness.put(numbered(row), filled(15_000, row)) }
    try harness.put(numbered(200), filled(40_000, 0))
    for row in 0..<200 { try harness.delete(numbered(row)) }
    try freeGarbage(harness)
    // This write copies the only leaf to the start of the file.
    try harness.put(numbered(201), filled(10, 0))
    try harness.checkpoint()
    let rows = try harness.rows()

    try compact(harness, end: 100, readsEveryLeaf: false)
    #expect(harness.store.hasLivePage(from: 100))
    try compact(harness, end: 100, readsEveryLeaf: true)
    #expect(!harness.store.hasLivePage(from: 100))
    #expect(try harness.rows() == rows && harness.verify().findings == [])
  }
}
