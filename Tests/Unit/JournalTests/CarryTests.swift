import FSPrimitives
import FSRaft
import TestScale
import Testing

@testable import FSJournal

/// A small amount of live data in the oldest segment is copied forward so that the segment can be freed.
@Suite struct CarryTests {
  private func load(_ harness: Harness, _ from: UInt64, _ through: UInt64) {
    harness.journal.load(
      LoadRequest(shard: ShardID(2), id: from, from: LogIndex(from), through: LogIndex(through), bytesMax: 1 << 20),
      into: &harness.effects)
    harness.turn()
  }

  // MARK: When entries are carried

  @Test func anIdleGroupDoesNotPinTheLogOfABusyOne() throws {
    let harness = try Harness.opened()
    let idle = (1...3).map { entry($0, 1) }
    harness.append(2, hardState: hardState(1, 2), idle)
    for _ in 0..<200 {
      harness.work()
      let count = harness.journal.segmentCount
      try #require(count <= harness.settings.segmentsBeforeCarry + 1)
    }
    #expect(harness.journal.statistics.segmentsFreed > 20)
    #expect(harness.journal.statistics.entriesCarried >= 3 * 5)
    harness.settle()
    load(harness, 1, 3)
    harness.completeReads()
    #expect(harness.loaded.last?.1 == idle)
    harness.wipeFreeFiles()
    #expect(try harness.restart().entriesOfIdle == idle)
  }

  /// Many groups each have a few entries in several segments, and all are carried together.
  @Test func manyIdleGroupsAreCarriedTogether() throws {
    let harness = try Harness.opened()
    for shard: UInt64 in 2...20 { harness.append(shard, hardState: hardState(1), [entry(1, 1, 80)]) }
    harness.settle()
    for shard: UInt64 in 2...20 { harness.append(shard, [entry(2, 1, 8)]) }
    for _ in 0..<100 { harness.work() }
    #expect(harness.journal.segmentCount <= harness.settings.segmentsBeforeCarry + 1)
    harness.wipeFreeFiles()
    let recovered = try harness.restart()
    #expect(recovered.shards.filter { $0.shard != ShardID(1) }.allSatisfy { $0.entries.count == 2 })
  }

  /// The live entries track the end of the log, as with a trailing checkpoint or voter, so nothing needs carrying.
  @Test func theLogOfASingleGroupIsNotCarried() throws {
    var settings = Harness.smallSettings()
    settings.logBytesMax = 4 * settings.segmentBytes
    let harness = try Harness.opened(settings)
    for index: UInt64 in 1...500 {
      harness.append(1, [entry(index, 1, 1000)])
      harness.settle()
      harness.checkpoint(1, index)
      harness.hold(1, index - min(index, 1 + index / 10 % 40))
      harness.settle()
    }
    #expect(harness.journal.statistics.segmentsFreed > 5 && harness.journal.statistics.entriesCarried == 0)
  }

  @Test func aShortLogIsNotCarried() throws {
    let harness = try Harness.opened()
    harness.append(2, [entry(1, 1)])
    while harness.journal.segmentCount < harness.settings.segmentsBeforeCarry { harness.work() }
    harness.settle()
    #expect(harness.reads.isEmpty && harness.journal.statistics.entriesCarried == 0)
  }

  @Test func onAFullDiskAShortLogIsCarriedToo() throws {
    var settings = Harness.smallSettings()
    settings.logBytesMax = 64 * settings.segmentBytes
    let harness = try Harness.opened(settings)
    harness.append(2, [entry(1, 1)])
    while harness.journal.segmentCount < 2 { harness.work() }
    harness.isDiskFull = true
    for _ in 0..<80 { harness.work() }
    #expect(harness.journal.statistics.entriesCarried > 3 && !harness.journal.isStalled)
    #expect(harness.model.open.isEmpty)
  }

  /// Committed data above the limit is not carried, and the log grows as needed.
  @Test func liveDataAboveTheCarryLimitPinsItsSegment() throws {
    let limit = Harness.smallSettings().carriedBytesMax
    for (bytes, isCarried) in [(limit - 36, true), (limit - 35, false)] {
      let harness = try Harness.opened()
      harness.append(2, [entry(1, 1, bytes)])
      harness.commit(2, 1, term: 1)
      for _ in 0..<30 { harness.work() }
      #expect((harness.journal.statistics.entriesCarried > 0) == isCarried)
      #expect((harness.journal.segments.oldest?.use == 1) == !isCarried)
    }
  }

  /// The entries are larger than a segment together. The first carry is checked with a crash at several of its writes.
  @Test func uncommittedEntriesAboveTheCarryLimitDoNotFillTheLog() throws {
    var settings = Harness.smallSettings()
    settings.logBytesMax = 16 * settings.segmentBytes
    let harness = try Harness.opened(settings)
    let stalled = [entry(1, 1, 30_000), entry(2, 1, 100), entry(3, 1, 40_000)]
    harness.append(2, hardState: hardState(1), stalled)
    try harness.workUntilCarrying()
    while !harness.reads.isEmpty { harness.completeReads() }
    var writes = 0
    while let first = harness.disk.pending.first {
      if writes % 8 == 0 || harness.journal.carry.stage != .writing { try checkCrashes(harness) }
      harness.completeWrite(first.write.id)
      while !harness.preparations.isEmpty { harness.completePreparation() }
      writes += 1
    }
    for _ in 0..<120 {
      harness.work()
      try #require(!harness.journal.isFull)
    }
    #expect((6...15).contains(harness.journal.statistics.entriesCarried))
    harness.wipeFreeFiles()
    #expect(try harness.restart().entriesOfIdle == stalled)
  }

  /// Each startup takes a segment. Without carrying, a log filled by restarts would accept no entries and stay full
  /// forever.
  @Test func aFullSparseLogIsCarriedAboveTheUsualLimit() throws {
    let harness = try Harness.opened()
    harness.append(1, [entry(1, 1, harness.settings.carriedBytesMax + 1000)])
    harness.settle()
    for _ in 0..<12 {
      try harness.restart()
      harness.settle()
      harness.advance(harness.settings.sealAfter)
      harness.settle()
      #expect(harness.journal.shortage == nil && harness.journal.segmentCount < 8)
    }
    #expect(try harness.restart().shards.first?.entries.count == 1)
  }

  /// A restart record is needed until every checkpoint has the snapshot. After that, the entries are carried as usual.
  @Test func aRestartedLogIsCarriedOnceItsSnapshotIsCheckpointed() throws {
    for entries: [Entry] in [[], [entry(21, 3), entry(22, 3)]] {
      let harness = try Harness.opened()
      harness.append(2, hardState: hardState(3), installed: LogPosition(index: LogIndex(20), term: Term(3)), entries)
      while harness.journal.segmentCount < 5 { harness.work() }
      #expect(harness.journal.statistics.entriesCarried == 0)
      harness.checkpoint(2, 20)
      harness.settle()
      #expect(harness.journal.segmentCount <= harness.settings.segmentsBeforeCarry)
      #expect(harness.journal.firstIndex(of: ShardID(2)) == LogIndex(21))
      harness.wipeFreeFiles()
      #expect(try harness.restart().entriesOfIdle == entries)
    }
  }

  // MARK: During a carry

  /// Completes I/O one operation at a time and checks crash recovery after each, from the start of a carry until the
  /// segment is durably freed.
  private func settleWithCrashes(_ harness: Harness) throws {
    harness.turn()
    while true {
      let journal = harness.journal
      if journal.carry.stage != .idle || journal.durableOldest < journal.namedOldest { try checkCrashes(harness) }
      if !harness.preparations.isEmpty {
        harness.completePreparation()
      } else if let first = harness.disk.pending.first {
        harness.completeWrite(first.write.id)
      } else if !harness.reads.isEmpty {
        harness.completeReads()
      } else {
        return
      }
    }
  }

  /// Checks recovery with none, part or all of the pending writes on disk. The contents of free files must not matter.
  private func checkCrashes(_ harness: Harness) throws {
    for sectors in [0, 1, 5, Int.max] {
      let disk = harness.disk.copy()
      for file in harness.journal.files.free {
        disk.prepare(SegmentPreparation(file: file.file, bytes: file.bytes, isFresh: true))
      }
      disk.pending = harness.disk.pending
      for position in disk.pending.indices { disk.tear(position) { $0 < sectors } }
      let recovered = try harness.recover(disk)
      var model = harness.model
      let isRight = model.settle(recovered, checkpoints: harness.checkpoints)
      #expect(isRight, "\(sectors) sectors")
    }
  }

  /// Small entries, entries that span two blocks, and a fragmented entry.
  @Test(arguments: [[20, 20, 20], [1200, 1200, 1200], [4000], [30, 3900]])
  func aCrashAtAnyWriteLosesNothing(sizes: [Int]) throws {
    let harness = try Harness.opened()
    harness.append(2, hardState: hardState(1, 2), sizes.enumerated().map { entry(UInt64($0 + 1), 1, $1) })
    for _ in 0..<60 {
      harness.append(1, [entry(harness.lastIndex(1) + 1, 1, 8000)])
      try settleWithCrashes(harness)
      harness.cover()
      try settleWithCrashes(harness)
    }
    #expect(harness.journal.statistics.entriesCarried >= 2 * sizes.count)
    #expect(harness.journal.statistics.segmentsFreed > 3)
  }

  /// A write by a group while it is being carried.
  enum Change: CaseIterable {
    case more, anotherLast, anotherTail, all, somethingLarge, snapshot, snapshotAndMore

    func apply(to harness: Harness) {
      func write(_ entries: [Entry], installed: UInt64? = nil) {
        let term = entries.first?.term.rawValue ?? 2
        let position = installed.map { LogPosition(index: LogIndex($0), term: Term(2)) }
        harness.append(2, hardState: hardState(term), installed: position, entries)
      }
      switch self {
      case .more: write([entry(4, 1)])
      case .anotherLast: write([entry(3, 2)])
      case .anotherTail: write([entry(2, 2), entry(3, 2), entry(4, 2)])
      case .all: write([entry(1, 2, 5000)])
      case .somethingLarge: write([entry(3, 2, 70_000)])
      case .snapshot: write([], installed: 3)
      case .snapshotAndMore: write([entry(10, 2)], installed: 9)
      }
    }
  }

  /// The group's own write takes precedence at every step between the first read and the last write.
  @Test(arguments: Change.allCases, scaled([1, 3], long: Array(0..<6)))
  func aGroupMayWriteWhileItIsCarried(change: Change, steps: Int) throws {
    let harness = try Harness.carrying((1...3).map { entry($0, 1, 1200) })
    for _ in 0..<steps {
      if !harness.reads.isEmpty {
        harness.completeReads()
      } else if let first = harness.disk.pending.first {
        harness.completeWrite(first.write.id)
      }
    }
    change.apply(to: harness)
    try settleWithCrashes(harness)
    for _ in 0..<25 { harness.work() }
    try settleWithCrashes(harness)
    harness.wipeFreeFiles()
    try harness.restart()
    harness.settle()
    for _ in 0..<25 { harness.work() }
    try harness.restart()
  }

  /// Entries are read from their old locations until the copies are durable.
  @Test func entriesStayLoadableDuringACarry() throws {
    let idle = (1...3).map { entry($0, 1, 1200) }
    let harness = try Harness.carrying(idle)
    harness.completeReads()
    while harness.journal.carry.stage != .written {
      harness.append(1, [entry(harness.lastIndex(1) + 1, 1)])
      harness.turn()
    }
    #expect(harness.disk.pending.count > 1)
    let last = harness.journal.carry.lastBlock
    while let first = harness.disk.pending.first {
      #expect(first.write.id > last || harness.journal.segments.oldest?.use == 1)
      harness.completeWrite(first.write.id)
      load(harness, 1, 3)
      harness.completeReads()
    }
    #expect(harness.journal.carry.stage == .idle && harness.journal.segments.oldest?.use != 1)
    #expect(harness.loadFailures.isEmpty && harness.loaded.count > 1 && harness.loaded.allSatisfy { $0.1 == idle })
  }

  @Test func theOldSegmentStaysWhileALoadReadsIt() throws {
    let idle = (1...3).map { entry($0, 1, 1200) }
    let harness = try Harness.carrying(idle)
    let carried = harness.reads.removeFirst()
    load(harness, 1, 3)
    let pendingReads = harness.reads
    harness.reads = [carried]
    harness.completeReads()
    while let first = harness.disk.pending.first { harness.completeWrite(first.write.id) }
    #expect(harness.journal.carry.stage == .written && harness.journal.segments.oldest?.use == 1)
    harness.reads = pendingReads
    harness.completeReads()
    #expect(harness.journal.carry.stage == .idle && harness.journal.segments.oldest?.use != 1)
    #expect(harness.loadFailures.isEmpty && harness.loaded.map(\.1) == [idle])
  }

  /// A client's write shares a block with carried entries and never queues behind them.
  @Test func clientWritesDoNotWaitForACarry() throws {
    let harness = try Harness.carrying((1...3).map { entry($0, 1, 1200) })
    let count = harness.writeLog.count
    harness.completeReads()
    #expect(harness.disk.pending.count == 1 && harness.writeLog.count == count + 1)
    harness.append(1, [entry(harness.lastIndex(1) + 1, 1)])
    harness.turn()
    #expect(harness.disk.pending.count == 2)
    let write = try #require(harness.writeLog.last)
    #expect(write.count <= 4096 + harness.settings.carriedBlockBytesMax)
    while let first = harness.disk.pending.first, first.write.id <= write.id { harness.completeWrite(first.write.id) }
    #expect(harness.model.open.isEmpty)
  }

  @Test func corruptionIsReportedAndKeepsTheSegment() throws {
    let harness = try Harness.carrying([entry(1, 1)])
    let read = try #require(harness.reads.first)
    harness.disk.flip(read.file, Int(read.offset) + 300, 4)
    harness.completeReads()
    let fault = JournalFault(kind: .damage, file: read.file, offset: read.offset, errno: 0)
    #expect(harness.loadFailures.map(\.1) == [.fault(fault)])
    for _ in 0..<10 { harness.work() }
    #expect(harness.journal.segments.oldest?.use == 1 && harness.loadFailures.count == 1)
  }

  @Test func aFailedReadIsReportedAndKeepsTheSegment() throws {
    let harness = try Harness.carrying([entry(1, 1)])
    let read = harness.reads.removeFirst()
    harness.step(.readFailed(read.id, errno: 5))
    let fault = JournalFault(kind: .read, file: read.file, offset: read.offset, errno: 5)
    #expect(harness.loadFailures.map(\.1) == [.fault(fault)])
    #expect(harness.journal.segments.oldest?.use == 1)
  }

  @Test func shutdownDoesNotWaitForACarry() throws {
    for steps in 0..<4 {
      let harness = try Harness.carrying((1...3).map { entry($0, 1, 1200) })
      for _ in 0..<steps where harness.reads.isEmpty == false || !harness.disk.pending.isEmpty {
        if harness.reads.isEmpty {
          harness.completeWrite(harness.disk.pending[0].write.id)
        } else {
          harness.completeReads()
        }
      }
      harness.step(.shutdown)
      harness.settle()
      #expect(harness.isClosed)
      try harness.restart()
    }
  }

}

extension Harness {
  static func opened(_ settings: JournalSettings = smallSettings()) throws -> Harness {
    let harness = try Harness(settings)
    harness.settle()
    return harness
  }

  /// Group 1 writes an entry, which is checkpointed and held by all voters as soon as it is durable.
  func work() {
    append(1, [entry(lastIndex(1) + 1, 1, 8000)])
    settle()
    cover()
    settle()
  }

  func cover() {
    let durable = UInt64(model.durable[ShardID(1)]?.last ?? 0)
    checkpoint(1, durable)
    hold(1, durable)
  }

  /// Returns a journal in which group 2 wrote `entries` and group 1 kept writing until their carry started reading.
  static func carrying(_ entries: [Entry]) throws -> Harness {
    let harness = try opened()
    harness.append(2, hardState: hardState(1), entries)
    try harness.workUntilCarrying()
    return harness
  }

  func workUntilCarrying() throws {
    while reads.isEmpty {
      append(1, [entry(lastIndex(1) + 1, 1, 8000)])
      turn()
      writeAll()
      cover()
      try #require(lastIndex(1) < 100)
    }
    writeAll()
    #expect(journal.carry.stage == .reading)
  }

  /// Completes all I/O except reads.
  private func writeAll() {
    while !disk.pending.isEmpty || !preparations.isEmpty {
      if preparations.isEmpty { completeWrite(disk.pending[0].write.id) } else { completePreparation() }
    }
  }
}

extension RecoveredJournal {
  /// The recovered entries of group 2.
  var entriesOfIdle: [Entry]? { shards.first { $0.shard == ShardID(2) }?.entries }
}
