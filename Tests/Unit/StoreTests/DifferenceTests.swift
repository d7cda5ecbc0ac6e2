import FSPrimitives
import Testing

@testable import FSStore

/// The differences between two pinned trees, and the pages that several pins hold.
@Suite struct DifferenceTests {
  private func pin(_ harness: Harness) throws -> PinnedTree {
    try harness.checkpoint()
    return try harness.retry { () throws(PageMissing) in try harness.store.pinTree(shard) }
  }

  /// Applies the differences to `model`. Returns their number, and that of the pages that had to be read.
  private func apply(
    from old: PinnedTree, to new: PinnedTree, _ harness: Harness, to model: inout Model
  ) throws -> (changes: Int, reads: Int) {
    harness.store.evictAll()
    var position: [UInt8] = []
    var changes: [(key: [UInt8], value: [UInt8]?)] = []
    var (reads, hasMore) = (0, true)
    while hasMore {
      do throws(PageMissing) {
        hasMore = try harness.store.visitDifferences(from: old, to: new, at: &position) { key, value in
          changes.append((Array(key), value.map { Array($0) }))
          return changes.count % 7 != 0
        }
      } catch {
        for page in Set([error] + harness.store.takeReadAhead()) {
          try harness.load(page)
          reads += 1
        }
      }
    }
    #expect(zip(changes, changes.dropFirst()).allSatisfy { $0.key.lexicographicallyPrecedes($1.key) })
    for (key, value) in changes {
      #expect(model.get(key) != value)
      if let value { model.put(key, value) } else { _ = model.delete(key) }
    }
    return (changes.count, reads)
  }

  /// Long keys make the tree three levels high, so that its height and its inner pages change too.
  @Test(arguments: 1...3 as ClosedRange<UInt64>) func theDifferencesTurnTheOldTreeIntoTheNewOne(seed: UInt64) throws {
    func key(_ number: Int) -> [UInt8] { [UInt8](repeating: 7, count: 1500) + numbered(number) }
    var random = SeededRandom(seed: seed)
    let harness = try Harness()
    try harness.create()
    var (model, replica) = (Model(), Model())
    var old = try pin(harness)
    for round in 0..<12 {
      for _ in 0..<[300, 2, 20][round % 3] {
        let number = Int(random.below(600))
        if random.chance(1, outOf: 4) {
          _ = (try harness.delete(key(number)), model.delete(key(number)))
        } else {
          let value = filled(
            random.chance(1, outOf: 30) ? 40_000 : 8 + Int(random.below(100)), Int(random.below(1 << 40)))
          try harness.put(key(number), value)
          model.put(key(number), value)
        }
      }
      let start = Int(random.below(500))
      if round % 2 == 1 { try harness.deleteRange(key(start), key(start + 1 + Int(random.below(200))), &model) }
      if round == 8 { try harness.deleteRange(key(0), key(600), &model) }
      try harness.reclaim()
      try harness.checkpoint()
      let new = try pin(harness)
      _ = try apply(from: old, to: new, harness, to: &replica)
      #expect(replica == model, "round \(round)")
      harness.store.releaseTree(old)
      old = new
      harness.store.checkInvariants()
    }
  }

  @Test func sharedPagesAreNotRead() throws {
    let harness = try Harness()
    try harness.create()
    var model = Model(sorted: (0..<3000).map { Row(key: numbered($0), value: filled(1000, $0)) })
    try harness.append(model.rows)
    let old = try pin(harness)
    for number in [5, 1500] { try harness.put(numbered(number), filled(1000, -number)) }
    let (changes, reads) = try apply(from: old, to: try pin(harness), harness, to: &model)
    #expect(changes == 2 && reads == 6)
  }

  @Test func releasingTheOlderOfTwoTreesFreesOnlyItsPages() throws {
    let harness = try Harness()
    try harness.create()
    func rewrite(_ round: Int) throws {
      for number in 0..<300 { try harness.put(numbered(number), filled(1000, number + 1000 * round)) }
      for _ in 0..<3 {
        try harness.setMetadata([UInt8(round)])
        try harness.checkpoint()
      }
    }
    let empty = try pin(harness)
    try rewrite(0)
    let first = try pin(harness)
    try rewrite(1)
    let second = try pin(harness)
    var expected = Model(sorted: try harness.rows())
    try rewrite(2)
    let held = harness.store.heldBytes
    harness.store.releaseTree(first)
    #expect((held * 2 / 5...held * 3 / 5).contains(harness.store.heldBytes))
    // Pages that were born after the newest pin are not held.
    let left = harness.store.heldBytes
    try rewrite(3)
    #expect(harness.store.heldBytes == left)
    #expect(try apply(from: second, to: empty, harness, to: &expected).changes == 300)
    for tree in [second, empty] { harness.store.releaseTree(tree) }
    #expect(harness.store.heldBytes == 0)
    harness.store.checkInvariants()
  }
}
