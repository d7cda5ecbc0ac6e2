import FSPrimitives
import FSRaft
import Testing

@testable import FSJournal

/// Recovery of a log that contains carried entries.
@Suite struct CarriedLogTests {
  /// Returns a journal in which group 2's log is fully committed and exists only as a carried run.
  private func carriedWorld() throws -> Harness {
    let harness = try Harness.opened()
    harness.append(2, hardState: hardState(1), (1...3).map { entry($0, 1, 1200) })
    harness.settle()
    harness.commit(2, 3, term: 1)
    harness.append(2, hardState: hardState(1, 2))
    harness.settle()
    while harness.journal.statistics.entriesCarried == 0 { harness.work() }
    harness.settle()
    harness.wipeFreeFiles()
    return harness
  }

  @Test func committedEntriesOfARunAreTakenEarly() throws {
    let harness = try carriedWorld()
    var taken: [UInt64] = []
    _ = try recoverJournal(
      harness.disk, identity: Harness.identity(2), checkpoints: Array(harness.checkpoints.values),
      take: { shard, entry in
        if shard == ShardID(2) { taken.append(entry.index.rawValue) }
        return true
      })
    #expect(taken == [1, 2, 3])
  }

  /// The checksum matches, but the run contradicts the log, which no correct writer produces.
  @Test func aRunThatContradictsTheLogIsDamage() throws {
    let harness = try Harness.carrying([entry(1, 1), entry(2, 1)])
    harness.completeReads()
    let write = try #require(harness.disk.pending.first).write
    harness.disk.settle(write.id)
    #expect(try harness.recover().entriesOfIdle?.count == 2)
    // Without a checkpoint, the shard could be treated as deleted.
    harness.checkpoints[ShardID(2)] = ShardCheckpoint(shard: ShardID(2), appliedIndex: .zero, hardState: nil)
    var bytes = harness.disk.bytes(write.file, write.offset, write.count)
    let first = JournalFormat.headerBytes + Int(bytes.withUnsafeBytes { read32($0, 80) })
    #expect(bytes[first] == RecordKind.carry.rawValue)
    // A different term, a different index, and a missing first fragment.
    for (offset, value) in [(28, UInt8(2)), (20, 3), (1, 2)] {
      let old = bytes[first + offset]
      bytes[first + offset] = value
      withUnsafeBytes(of: crc32c(Array(bytes[8...])).littleEndian) { bytes.replaceSubrange(4..<8, with: $0) }
      harness.disk.overwrite(write.file, Int(write.offset), bytes)
      #expect(throws: JournalError.self, "offset \(offset)") { try harness.recover() }
      bytes[first + offset] = old
    }
  }

  /// Arbitrary carry records with a valid checksum must result in an error or in a usable log.
  @Test func arbitraryRunsNeverTrap() throws {
    let harness = try Harness.carrying((1...3).map { entry($0, 1, 600) })
    harness.completeReads()
    let write = try #require(harness.disk.pending.first).write
    harness.disk.settle(write.id)
    let whole = harness.disk.bytes(write.file, write.offset, write.count)
    let start = JournalFormat.headerBytes + Int(whole.withUnsafeBytes { read32($0, 80) })
    var random = SeededRandom(seed: 11)
    var failures = 0
    for _ in 0..<400 {
      var bytes = whole
      for _ in 0..<1 + random.below(3) {
        let field = [0, 1, 2, 4, 8, 12, 20, 28][Int(random.below(8))]
        bytes[start + Int(random.below(3)) * 636 + field] = UInt8(random.below(8))
      }
      withUnsafeBytes(of: crc32c(Array(bytes[8...])).littleEndian) { bytes.replaceSubrange(4..<8, with: $0) }
      let disk = harness.disk.copy()
      disk.overwrite(write.file, Int(write.offset), bytes)
      guard let recovered = try? harness.recover(disk) else {
        failures += 1
        continue
      }
      for shard in recovered.shards {
        #expect(zip(shard.entries, shard.entries.dropFirst()).allSatisfy { $1.index == $0.index.next })
      }
      Journal(recovered: recovered, identity: Harness.identity(9), settings: harness.settings).checkInvariants()
    }
    #expect(failures > 100 && failures < 400)
  }
}
