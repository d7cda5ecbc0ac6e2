import FSPrimitives
import TestScale
import Testing

@testable import FSStore

/// Preallocating, reserving and returning space in the page file.
@Suite struct FreeSpaceTests {
  private func limits(_ pages: UInt32) -> StoreLimits {
    var limits = StoreLimits(framesMax: 4096, pagesMax: pages)
    limits.growPages = 16
    limits.preallocates = true
    return limits
  }

  private func resize(_ harness: Harness) throws {
    var effects: [CheckpointEffect] = []
    harness.store.resizeWhenDue(into: &effects)
    _ = try harness.run(effects)
  }

  private func make(_ pages: UInt32) throws -> Harness {
    let harness = try Harness(limits: limits(pages))
    try resize(harness)
    try harness.create()
    return harness
  }

  /// Puts one-page rows until the file is full.
  private func fill(_ harness: Harness) throws -> Int {
    var rows = 0
    do {
      while rows < 5000 {
        try resize(harness)
        try harness.put(numbered(rows), filled(15_000, rows))
        rows += 1
      }
    } catch PrepareFailure.diskFull { harness.store.endWrite() }
    return rows
  }

  /// Runs two checkpoints, as a node does when a command finds no free space.
  private func checkpointForSpace(_ harness: Harness) throws {
    for _ in 0..<2 {
      try harness.prepare { () throws(PrepareFailure) in try harness.store.prepareCheckpoint(shard) }
      harness.store.setMetadata(shard, bytes("m"))
      harness.store.endWrite()
      try harness.checkpoint()
    }
  }

  @Test func noPageIsAllocatedBeyondThePreallocatedFile() throws {
    let harness = try make(1600)
    harness.isDiskFull = true
    let before = harness.store.statistics.filePages
    let rows = try fill(harness)
    #expect(rows > 50 && rows < before)
    #expect(
      harness.store.freeSpace.isLimitedByDisk && harness.store.freeSpace.more == 0
        && harness.store.freeSpace.total < harness.store.freeSpace.low)
    // The checkpoint gets its pages without growing the file.
    try checkpointForSpace(harness)
    #expect(harness.store.statistics.pages <= before && harness.disk.pageCount == before)
    #expect(harness.verify().findings == [])
    harness.isDiskFull = false
    _ = try harness.run(harness.step(.retryGrow))
    #expect(harness.store.statistics.filePages > before && !harness.store.freeSpace.isLimitedByDisk)
    try harness.put(numbered(rows), filled(15_000, 1))
  }

  /// The last pages are reserved for checkpoints, which free the others.
  @Test func aCheckpointBeginsAfterDeletesExhaustTheirReserve() throws {
    let harness = try make(300)
    let rows = try fill(harness)
    try harness.checkpoint()
    var isStopped = false
    for row in 0..<rows where !isStopped {
      // Without checkpoints, each delete in a new leaf uses up pages.
      do { try harness.delete(numbered((row &* 7) % rows)) } catch PrepareFailure.diskFull {
        harness.store.endWrite()
        isStopped = true
      }
    }
    while harness.store.freeSpace.free > 64 + 8 {
      do { try harness.put(numbered(0), filled(15_000, 9)) } catch PrepareFailure.diskFull {
        harness.store.endWrite()
        break
      }
    }
    try checkpointForSpace(harness)
    #expect(harness.store.freeSpace.free > 64 + 8)
    #expect(harness.verify().findings == [])
  }

  /// Fills the file, deletes most rows and shrinks it. The file must open intact after a crash at any effect.
  @Test func theFileShrinksAndOpensAfterACrashAtAnyStep() throws {
    var random = SeededRandom(seed: 3)
    let full = try make(1600)
    for row in 0..<400 {
      try resize(full)
      try full.put(numbered(row), filled(15_000, row))
    }
    try full.checkpoint()
    let largest = full.disk.pageCount
    for stopAt in stride(from: 0, to: 150, by: scaled(7, long: 1)) {
      let harness = try Harness(full.disk, limits: limits(1600))
      var effectCount = 0
      var isStopped = false
      for row in 10..<400 { try harness.delete(numbered(row)) }
      #expect(try harness.reclaim(), "a node reclaims soon after startup")
      for _ in 0..<8 where !isStopped {
        // Rewrite the remaining rows, because unchanged pages never move.
        for row in 0..<10 { try harness.put(numbered(row), filled(15_000, row)) }
        try harness.checkpoint { _ in
          effectCount += 1
          isStopped = effectCount == stopAt
          return !isStopped
        }
        guard !isStopped else { break }
        var due: [CheckpointEffect] = []
        harness.store.resizeWhenDue(into: &due)
        _ = try harness.run(due) { _ in
          effectCount += 1
          isStopped = effectCount == stopAt
          return !isStopped
        }
      }
      if !isStopped { #expect(harness.disk.pageCount < largest * 2 / 3) }
      var disk = harness.disk
      disk.crash(&random)
      let again = try Harness(disk, limits: limits(1600))
      #expect(again.store.damagedSuperblock == nil, "stopped at \(stopAt)")
      for row in 0..<10 { #expect(try again.get(numbered(row)) == filled(15_000, row)) }
      try again.put(numbered(1), filled(100, 1))
      try again.checkpoint()
      #expect(again.verify().findings == [], "stopped at \(stopAt)")
      again.store.checkInvariants()
    }
  }

  /// Either superblock can open the file alone, even if the newer one has a lower page count.
  @Test func theOlderSuperblockStaysValidWhenTheFileShrinks() throws {
    let harness = try make(1600)
    for row in 0..<400 {
      try resize(harness)
      try harness.put(numbered(row), filled(15_000, row))
    }
    try harness.checkpoint()
    try harness.setMetadata(bytes("y"))
    try harness.checkpoint()
    for row in 10..<400 { try harness.delete(numbered(row)) }
    #expect(try harness.reclaim(), "a node reclaims soon after startup")
    var isShorter = false
    for _ in 0..<6 where !isShorter {
      for row in 0..<10 { try harness.put(numbered(row), filled(15_000, row)) }
      try harness.checkpoint()
      try resize(harness)
      let all = try (0..<2).map { slot in
        try harness.disk.page(PageID(UInt32(slot))).withUnsafeBytes { try Superblock.decode($0) }
      }.sorted { $0.epoch < $1.epoch }
      isShorter = all[1].pageCount < all[0].pageCount
      guard isShorter else { continue }
      #expect(harness.disk.pageCount >= Int(all[0].pageCount))
      #expect(verifyStore(&harness.disk, all[0]).findings == [] && verifyStore(&harness.disk, all[1]).findings == [])
      for slot in [all[0].slot, all[1].slot] {
        var disk = harness.disk
        disk.flip(Int(slot.fileOffset) + 200, mask: 1)
        let again = try Harness(disk, limits: limits(1600))
        #expect(again.store.damagedSuperblock != nil)
        try again.put(numbered(5000), filled(100, 1))
        try again.checkpoint()
        #expect(again.verify().findings == [])
      }
    }
    #expect(isShorter)
  }

  @Test func theFileGrowsOnlyToTheCapOfItsQuota() throws {
    let harness = try make(300)
    harness.store.setQuota(FileQuota(pagesMax: 1000, cap: 500))
    let rows = try fill(harness)
    #expect(rows > 300 && harness.disk.pageCount == 500 && harness.store.freeSpace.more == 500)
    harness.store.setQuota(FileQuota(pagesMax: 1000, cap: 600))
    try resize(harness)
    try harness.put(numbered(rows), filled(15_000, 1))
  }

  /// The space must not be lent to another file before the disk has it back.
  @Test func aFileOccupiesItsOldSizeUntilItsTruncationCompletes() throws {
    let harness = try make(1600)
    #expect(throws: PrepareFailure.self) { try harness.store.reserve(600, keepsFree: 0) }
    try resize(harness)
    let large = harness.disk.pageCount
    #expect(large > 600 && harness.store.fileDemand.occupied == large)
    #expect(!harness.store.forgetOldNeed(), "the need is recent")
    #expect(harness.store.forgetOldNeed())
    var effects: [CheckpointEffect] = []
    harness.store.resizeWhenDue(into: &effects)
    #expect(harness.store.statistics.filePages < 400 && harness.store.fileDemand.occupied == large)
    _ = try harness.run(effects)
    #expect(harness.store.fileDemand.occupied == harness.disk.pageCount && harness.disk.pageCount < 400)
  }

  /// With a limit below the file's size, writes are rejected but deletes work and bring the data below the limit.
  @Test func aLoweredLimitLeavesSpaceForDeletes() throws {
    let large = try make(1600)
    for row in 0..<600 {
      try resize(large)
      try large.put(numbered(row), filled(15_000, row))
    }
    try large.checkpoint()
    let harness = try Harness(large.disk, limits: limits(400))
    try resize(harness)
    #expect(harness.store.freeSpace.total < harness.store.freeSpace.lowest)
    for row in 0..<500 {
      try harness.delete(numbered(row))
      if row % 20 == 0 { try checkpointForSpace(harness) }
    }
    for _ in 0..<3 {
      try checkpointForSpace(harness)
      try resize(harness)
    }
    #expect(harness.store.freeSpace.total >= harness.store.freeSpace.high && harness.store.statistics.livePages < 400)
    try harness.put(numbered(0), filled(15_000, 0))
    #expect(harness.verify().findings == [])
  }
}
