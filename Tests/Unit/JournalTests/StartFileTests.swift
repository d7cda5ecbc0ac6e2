import FSPrimitives
import FSRaft
import Testing

@testable import FSJournal

/// Each startup needs a new segment. It is small and preallocated, so a full disk does not prevent startup.
@Suite struct StartFileTests {
  private func open() throws -> Harness {
    let harness = try Harness(Harness.settingsWithStartFiles())
    harness.settle()
    #expect(harness.isOpen)
    return harness
  }

  private func sizes(_ harness: Harness) -> [UInt64] { harness.disk.files.map(\.bytes).sorted() }

  @Test func onAFullDiskANodeStartsAgainAndAgain() throws {
    let harness = try open()
    harness.isDiskFull = true
    var index: UInt64 = 0
    while !harness.journal.isFull {
      index += 1
      harness.append(1, hardState: hardState(1), [entry(index, 1, 100_000)])
      harness.settle()
      try #require(index < 1000)
    }
    let sizes = sizes(harness)
    for _ in 0..<10 {
      try harness.restart()
      harness.settle()
      try #require(harness.isOpen)
      // Files freed by a checkpoint are available to the next startup and to the log.
      harness.checkpoint(1, index, hardState: hardState(1))
      harness.hold(1, index)
      harness.settle()
      #expect(self.sizes(harness) == sizes && !harness.journal.isStalled)
      index += 1
      harness.append(1, [entry(index, 1, 100_000)])
      harness.settle()
    }
    #expect(harness.persisted.last!.1 == 1)
  }

  /// The file has its name but no blocks yet.
  @Test func aCrashBeforeTheStartBlockIsNotDamage() throws {
    let harness = try Harness(Harness.settingsWithStartFiles())
    harness.turn()
    harness.completePreparation()
    #expect(sizes(harness) == [JournalFormat.startSegmentBytes])
    try harness.restart()
    harness.settle()
    #expect(harness.isOpen)
    // Write into a regular segment, so that its blocks record the regular size.
    for index in UInt64(1)...15 {
      harness.append(1, hardState: hardState(1), [entry(index, 1, 100_000)])
      harness.settle()
    }
    #expect(harness.journal.segmentCount == 2)
    for _ in 0..<3 {
      try harness.restart()
      harness.turn()
      while harness.disk.pending.isEmpty { harness.completePreparation() }
    }
    try harness.restart()
    harness.settle()
    #expect(harness.isOpen && harness.journal.indexes(of: ShardID(1)) == LogIndex(1)...LogIndex(15))
  }

  /// `disk-limit` determines the segment size. Files preallocated with another size hold no data.
  @Test(arguments: [false, true]) func theLengthOfSegmentsMayChange(grows: Bool) throws {
    let harness = try open()
    var index: UInt64 = 0
    func write(_ count: Int) {
      for _ in 0..<count {
        index += 1
        harness.append(1, hardState: hardState(1), [entry(index, 1, 100_000)])
        harness.settle()
      }
    }
    if !grows { harness.settings = larger(harness.settings) }
    try harness.restart()
    harness.settle()
    write(20)
    harness.settings = grows ? larger(harness.settings) : Harness.settingsWithStartFiles()
    for _ in 0..<3 {
      try harness.restart()
      harness.settle()
      try #require(harness.isOpen)
      write(8)
    }
    #expect(harness.journal.indexes(of: ShardID(1)) == LogIndex(1)...LogIndex(index))
  }

  private func larger(_ settings: JournalSettings) -> JournalSettings {
    var settings = settings
    settings.segmentBytes *= 2
    settings.logBytesMax *= 2
    settings.reserveBytes *= 2
    return settings
  }

  /// Appends entries until the journal stalls, and returns the last index.
  private func fill(_ harness: Harness) throws -> UInt64 {
    var index: UInt64 = 0
    while !harness.journal.isStalled {
      index += 1
      harness.append(1, hardState: hardState(1), [entry(index, 1, 100_000)])
      harness.settle()
      try #require(index < 1000)
    }
    return index
  }

  /// The preallocated startup file does not count as space for the log.
  @Test func aFullLogResumesWhenSegmentsAreFreed() throws {
    let harness = try open()
    _ = try fill(harness)
    let covered = UInt64(harness.model.durable[ShardID(1)]!.entries.count)
    harness.checkpoint(1, covered, hardState: hardState(1))
    harness.hold(1, covered)
    harness.settle()
    #expect(!harness.journal.isStalled && harness.model.open.isEmpty && !harness.journal.isFull)
  }

  /// Stalled requests do not block shutdown. They are written if space is freed just before it.
  @Test(arguments: [false, true]) func aFullLogCloses(isFreed: Bool) throws {
    let harness = try open()
    let index = try fill(harness)
    let durable = UInt64(harness.model.durable[ShardID(1)]!.entries.count)
    #expect(durable < index)
    if isFreed {
      harness.checkpoint(1, durable, hardState: hardState(1))
      harness.hold(1, durable)
    }
    harness.step(.shutdown)
    harness.settle()
    #expect(harness.isClosed)
    try harness.restart()
    harness.settle()
    #expect(harness.journal.indexes(of: ShardID(1))?.upperBound == LogIndex(isFreed ? index : durable))
  }

  @Test func restartsDoNotFillTheDisk() throws {
    let harness = try open()
    let whole = harness.journal.fileBytes
    for _ in 0..<4 {
      try harness.restart()
      harness.settle()
    }
    #expect(harness.journal.fileBytes <= whole + 4 * JournalFormat.startSegmentBytes)
  }
}
