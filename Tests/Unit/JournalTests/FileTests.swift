import FSPrimitives
import FSRaft
import Testing

@testable import FSJournal

/// Truncated and deleted segment files must never cause silent data loss.
@Suite struct FileTests {
  /// Returns a durable log of several segments from two boots. The last segment is in use.
  func log() throws -> Harness {
    let harness = try Harness()
    harness.settle()
    fill(harness, 1...14)
    try harness.restart()
    harness.settle()
    fill(harness, 15...29)
    #expect(harness.disk.files.count >= 6)
    return harness
  }

  private func fill(_ harness: Harness, _ indexes: ClosedRange<UInt64>) {
    for index in indexes {
      harness.append(1, hardState: hardState(1), [entry(index, 1, 9000)])
      harness.settle()
    }
  }

  func damage(_ harness: Harness, _ disk: VirtualDisk) -> JournalDamage? {
    do throws(JournalError) {
      let recovered = try harness.recover(disk)
      Issue.record("through \(recovered.shards.map(\.lastIndex)) is accepted")
      return nil
    } catch .damage(let damage) {
      return damage
    } catch {
      Issue.record("\(error)")
      return nil
    }
  }

  @Test func aSegmentTruncatedAnywhereIsDamage() throws {
    let harness = try log()
    for file in harness.disk.files {
      for count in [0, 1, 511, 4095, 4096, 4097, 8192, 12_288, 40_000, 61_440, 65_535] {
        let disk = harness.disk.copy()
        disk.truncate(file.file, count)
        let damage = damage(harness, disk)
        // If a later segment shows that blocks are missing, the first missing block is reported.
        let isNamed = damage?.file == file.file && damage?.offset ?? .max <= UInt64(count)
        #expect(damage?.kind == .shortFile ? damage?.offset == UInt64(count) : damage?.kind == .lostBlock)
        #expect(isNamed || damage?.kind == .lostBlock, "\(file.file) cut to \(count): \(String(describing: damage))")
      }
    }
  }

  @Test func aTruncatedCurrentSegmentIsReportedWithItsLength() throws {
    let harness = try log()
    let current = harness.journal.segments.current!.file
    for count in stride(from: 0, to: 64 << 10, by: 512) {
      let disk = harness.disk.copy()
      disk.truncate(current, count)
      #expect(
        damage(harness, disk)
          == JournalDamage(
            kind: .shortFile, file: current, offset: UInt64(count), sequence: damage(harness, disk)?.sequence ?? 0,
            held: nil
          ))
    }
  }

  @Test func aSegmentThatIsMissingIsDamage() throws {
    let harness = try log()
    for file in harness.disk.files {
      let disk = harness.disk.copy()
      disk.remove(file.file)
      #expect(damage(harness, disk) != nil, "\(file.file)")
    }
  }

  @Test func aMissingCurrentSegmentIsReported() throws {
    let harness = try log()
    let disk = harness.disk.copy()
    disk.remove(harness.journal.segments.current!.file)
    #expect(damage(harness, disk)?.file == harness.journal.segments.current!.file)
    #expect(damage(harness, disk)?.kind == .missingFile)
  }

  /// No earlier block refers to a startup's first segment, but the record of startups outside the log does.
  @Test func aMissingStartupSegmentIsReported() throws {
    let harness = try Harness()
    harness.settle()
    fill(harness, 1...3)
    try harness.restart()
    harness.settle()
    let file = harness.journal.segments.current!.file
    let disk = harness.disk.copy()
    disk.remove(file)
    #expect(damage(harness, disk)?.kind == .missingStart)
    #expect(damage(harness, disk)?.file == file)
    for file in harness.disk.files { disk.remove(file.file) }
    #expect(damage(harness, disk)?.kind == .missingStart, "all of the log")
  }

  /// Even without a recorded startup, a checkpoint proves that a log existed.
  @Test func aCheckpointWithoutAnyLogIsDamage() throws {
    let checkpoint = ShardCheckpoint(shard: ShardID(1), appliedIndex: LogIndex(4), hardState: nil)
    do throws(JournalError) {
      _ = try recoverJournal(VirtualDisk(), identity: Harness.identity(2), checkpoints: [checkpoint])
      Issue.record("recovery should have reported damage")
    } catch {
      #expect(
        error
          == .damage(JournalDamage(kind: .lostEntries, file: 1, offset: 0, sequence: 1, held: nil)))
    }
  }

  /// A file gets its name only at its full size.
  @Test func filesTooShortToBeSegmentsAreDamage() throws {
    for count in [0, 4096, 61_440] {
      let disk = VirtualDisk()
      for file: UInt32 in 1...3 {
        disk.prepare(SegmentPreparation(file: file, bytes: UInt64(count), isFresh: true))
      }
      #expect(throws: JournalError.self) {
        try recoverJournal(disk, identity: Harness.identity(2), checkpoints: [])
      }
    }
  }

  /// A freed file holds no live data and is recreated.
  @Test func aTruncatedFreeSegmentIsIgnored() throws {
    let harness = try log()
    harness.checkpoint(1, 29)
    harness.hold(1, 29)
    fill(harness, 30...34)
    let free = try #require(harness.journal.files.free.first)
    harness.disk.truncate(free.file, 5000)
    try harness.restart()
    harness.settle()
    fill(harness, 35...60)
    try harness.restart()
    #expect(harness.lastIndex(1) == 60)
  }

  /// A restart may leave more files than the cap allows. The surplus is deleted only after the new start block is
  /// durable, because the last block of the previous boot may refer to it.
  @Test func aCrashBeforeTheStartBlockFindsAllFiles() throws {
    let harness = try log()
    harness.checkpoint(1, 29)
    harness.hold(1, 29)
    fill(harness, 30...33)
    harness.settings.logBytesMax = 4 * 64 << 10
    harness.settings.reserveBytes = 64 << 10
    try harness.restart()
    harness.turn()
    let files = harness.disk.files.count
    #expect(files > 4)
    try harness.restart()
    harness.settle()
    #expect(harness.disk.files.count < files, "the surplus files are deleted")
    try harness.restart()
    #expect(harness.lastIndex(1) == 33)
  }

  /// Each startup takes a small file. Once they reach the cap, large files must not be created and deleted in a loop.
  @Test func repeatedRestartsDoNotCauseEndlessFileChurn() throws {
    let harness = try Harness(Harness.settingsWithStartFiles())
    for start in 1...12 {
      harness.append(1, [entry(UInt64(start), 1, 100)])
      harness.turn()
      // A bounded version of `settle`, which would not terminate if the bug were present.
      for _ in 0..<60 {
        if !harness.preparations.isEmpty { harness.completePreparation() }
        if let first = harness.disk.pending.first { harness.completeWrite(first.write.id) }
      }
      try #require(harness.preparations.isEmpty && harness.disk.pending.isEmpty, "start \(start)")
      try harness.restart()
      harness.turn()
    }
  }

  /// After a random workload, truncating or deleting any file must either fail recovery or lose nothing acknowledged.
  @Test(arguments: 1...12)
  func truncatingAnyFileNeverLosesDataSilently(seed: UInt64) throws {
    var random = SeededRandom(seed: seed)
    let harness = try Harness()
    harness.settle()
    var index: UInt64 = 0
    for _ in 0..<60 {
      switch random.below(10) {
      case 0:
        try harness.restart()
        if random.chance(3, outOf: 4) { harness.settle() }
      case 1, 2:
        let through = index - min(index, random.below(4))
        if through > harness.checkpoints[ShardID(1)]?.appliedIndex.rawValue ?? 0 {
          harness.checkpoint(1, through)
          harness.hold(1, through)
        }
      case 3: harness.advance(.milliseconds(20))
      default:
        if !harness.isOpen { harness.settle() }
        index += 1
        harness.append(1, hardState: hardState(1), [entry(index, 1, Int(random.below(30_000)))])
        harness.settle()
      }
      harness.settle()
    }
    for file in harness.disk.files {
      for count in [nil, 0, Int(random.below(64 << 10)), Int(random.below(16)) * 4096] {
        let disk = harness.disk.copy()
        if let count { disk.truncate(file.file, count) } else { disk.remove(file.file) }
        guard let recovered = try? harness.recover(disk) else { continue }
        let (shard, applied) = (recovered.shards[0], harness.checkpoints[ShardID(1)]?.appliedIndex.rawValue ?? 0)
        #expect(shard.lastIndex.rawValue == index, "\(file.file) cut to \(String(describing: count))")
        #expect(UInt64(shard.entries.count) == index - applied)
      }
    }
  }
}
