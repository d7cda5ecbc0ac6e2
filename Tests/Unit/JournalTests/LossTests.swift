import FSEncoding
import FSPrimitives
import FSRaft
import Testing

@testable import FSJournal

/// Recovery skips a lost block and determines the effect on each group.
@Suite struct LossTests {
  private func recover(_ harness: Harness, skipsLostBlocks: Bool = true) throws(JournalError) -> RecoveredJournal {
    try recoverJournal(
      harness.disk, identity: Harness.identity(harness.boot + 1),
      checkpoints: harness.checkpoints.values.sorted { $0.shard < $1.shard }, opened: harness.opened,
      skipsLostBlocks: skipsLostBlocks)
  }

  private func lose(_ write: JournalWrite, _ harness: Harness) {
    harness.disk.flip(write.file, Int(write.offset) + 200, 4)
  }

  @Test func onlyGroupsInTheLostBlockLoseTheirLog() throws {
    let harness = try Harness()
    harness.settle()
    harness.append(1, hardState: hardState(1), (1...3).map { entry($0, 1) })
    harness.append(2, hardState: hardState(1), (1...3).map { entry($0, 1) })
    harness.settle()
    harness.append(1, hardState: hardState(2, 3), (4...6).map { entry($0, 2) })
    harness.settle()
    let lost = try #require(harness.writeLog.last)
    for index in 7...9 {
      harness.append(1, [entry(UInt64(index), 2)])
      harness.append(2, [entry(UInt64(index) - 3, 1)])
      harness.settle()
    }
    lose(lost, harness)
    #expect(throws: JournalError.self) { try recover(harness, skipsLostBlocks: false) }
    let recovered = try recover(harness)
    #expect(recovered.losses.map(\.offset) == [lost.offset])
    #expect(recovered.shards[0].lostThrough == LogPosition(index: LogIndex(9), term: Term(2)))
    #expect(recovered.shards[0].hardState == hardState(2, 3), "the next block's summary has the vote")
    #expect(recovered.shards[0].entries.isEmpty)
    #expect(recovered.shards[1].lostThrough == nil && recovered.shards[1].entries.count == 6)
  }

  @Test func aSnapshotRepairsALostLog() throws {
    let harness = try Harness()
    harness.settle()
    harness.append(1, hardState: hardState(1), (1...3).map { entry($0, 1) })
    harness.settle()
    lose(try #require(harness.writeLog.last), harness)
    harness.append(1, [entry(4, 1)])
    harness.settle()
    let recovered = try recover(harness)
    #expect(recovered.shards[0].lostThrough?.index == LogIndex(4))
    // The next process installs a snapshot and recovers it, even though the lost block is still in the log.
    harness.boot += 1
    harness.journal = Journal(
      recovered: recovered, identity: Harness.identity(harness.boot), settings: harness.settings)
    harness.settle()
    let position = LogPosition(index: LogIndex(6), term: Term(1))
    harness.journal.append(
      shard: ShardID(1), request: PersistRequest(id: 1, hardState: hardState(1), installed: position, entries: []))
    harness.journal.append(
      shard: ShardID(1), request: PersistRequest(id: 2, hardState: nil, installed: nil, entries: [entry(7, 1)]))
    harness.turn()
    while let write = harness.disk.pending.first?.write {
      harness.disk.settle(write.id)
      harness.journal.step(.written(write.id), at: harness.now, into: &harness.effects)
      harness.effects.removeAll()
    }
    let again = try recover(harness)
    #expect(again.shards[0].lostThrough == nil && again.shards[0].installed == position)
    #expect(again.shards[0].entries.map(\.index) == [LogIndex(7)])
  }

  /// A group that lost entries records a log restart and its promised position.
  @Test func aPromiseIsPersisted() throws {
    let harness = try Harness()
    harness.settle()
    harness.append(1, hardState: hardState(1), (1...3).map { entry($0, 1) })
    harness.settle()
    let promised = LogPosition(index: LogIndex(3), term: Term(1))
    let state = HardState(term: Term(2), vote: hardState(2, 3).vote, promised: promised)
    let checkpoint = LogPosition(index: .zero, term: .zero)
    harness.journal.append(
      shard: ShardID(1), request: PersistRequest(id: 2, hardState: state, installed: checkpoint, entries: []))
    harness.journal.append(
      shard: ShardID(1), request: PersistRequest(id: 3, hardState: nil, entries: [entry(1, 1)]))
    harness.turn()
    while let write = harness.disk.pending.first?.write {
      harness.disk.settle(write.id)
      harness.journal.step(.written(write.id), at: harness.now, into: &harness.effects)
      harness.effects.removeAll()
    }
    let recovered = try recover(harness)
    #expect(recovered.shards[0].hardState == state && recovered.shards[0].installed == nil)
    #expect(recovered.shards[0].entries.map(\.index) == [LogIndex(1)])
    var summary = GroupSummary(shard: ShardID(1))
    summary.hardState = state
    var writer = ByteWriter(capacity: 100)
    summary.encode(to: &writer)
    #expect(try decode(writer.bytes) { (reader) throws(DecodeError) in try GroupSummary(from: &reader) } == summary)
  }

  /// Returns a random log of four groups with fragmented, replaced and carried entries, and checkpoints.
  private func randomLog(_ seed: UInt64) throws -> Harness {
    var random = SeededRandom(seed: seed)
    let harness = try Harness()
    harness.settle()
    var terms: [UInt64: UInt64] = [:]
    for _ in 0..<150 {
      let shard = 1 + random.below(4)
      let last = harness.model.newest[ShardID(shard)]?.last ?? 0
      let term = terms[shard, default: 1] + (random.chance(1, outOf: 8) ? 1 : 0)
      let isNew = term > terms[shard, default: 0]
      terms[shard] = term
      let applied = harness.checkpoints[ShardID(shard)]?.appliedIndex.rawValue ?? 0
      let back = isNew ? random.below(3) : 0
      let from = max(UInt64(last) + 1 - min(back, UInt64(last)), applied + 1)
      let count = random.chance(1, outOf: 10) ? 20_000 : Int(random.below(900))
      let base = harness.model.newest[ShardID(shard)]?.base ?? 0
      guard from > UInt64(base) else { continue }
      harness.append(shard, hardState: isNew ? hardState(term, 1) : nil, [entry(from, term, count)])
      if !random.chance(1, outOf: 3) { harness.settle() }
      if random.chance(1, outOf: 6) {
        harness.settle()
        // A full log may not have accepted every entry.
        let index = UInt64(harness.model.durable[ShardID(shard)]?.last ?? 0)
        harness.checkpoint(shard, index)
        harness.hold(shard, index)
        harness.settle()
      }
    }
    harness.settle()
    harness.advance(.milliseconds(10))
    harness.settle()
    return harness
  }

  /// After losing any block, each group either matches the undamaged log or reports the loss and how far its log
  /// reached.
  @Test(arguments: 0..<24) func losingAnyBlockNeverYieldsWrongEntries(seed: UInt64) throws {
    let harness = try randomLog(seed)
    let whole = try recover(harness, skipsLostBlocks: false)
    var (lossCount, failures) = (0, 0)
    for write in harness.writeLog.dropLast(2) {
      lose(write, harness)
      defer { lose(write, harness) }
      guard let recovered = try? recover(harness) else {
        failures += 1
        continue
      }
      #expect(recovered.shards.map(\.shard) == whole.shards.map(\.shard))
      for (found, right) in zip(recovered.shards, whole.shards) {
        #expect(found.hardState == right.hardState)
        if let lost = found.lostThrough {
          lossCount += 1
          #expect(lost.index == right.lastIndex && lost.term == right.terms.last?.term ?? lost.term)
        } else {
          #expect(found.entries == right.entries && found.lastIndex == right.lastIndex)
        }
      }
    }
    #expect(lossCount > 0 && failures <= 2, "\(failures) of \(harness.writeLog.count) blocks cannot be skipped")
  }

  /// A loss is still reported after other groups write, checkpoint and free segments between two startups.
  @Test(arguments: 0..<12) func theNextRecoveryReportsTheSameLosses(seed: UInt64) throws {
    var harness = try randomLog(seed)
    let count = harness.writeLog.count
    for place in stride(from: count / 3, to: count - 2, by: 9) {
      harness = try randomLog(seed)
      lose(harness.writeLog[place], harness)
      guard let first = try? recover(harness) else { continue }
      harness.boot += 1
      harness.journal = Journal(
        recovered: first, identity: Harness.identity(harness.boot), settings: harness.settings)
      harness.nextID = [:]
      harness.settle()
      for checkpoint in harness.checkpoints.values.sorted(by: { $0.shard < $1.shard }) {
        harness.checkpoint(checkpoint.shard.rawValue, checkpoint.appliedIndex.rawValue)
        harness.hold(checkpoint.shard.rawValue, checkpoint.appliedIndex.rawValue)
      }
      for index in 1...90 {
        harness.append(9, [entry(UInt64(index), 1, 4000)])
        harness.settle()
        // A full log may not have accepted every entry.
        let durable = UInt64(harness.model.durable[ShardID(9)]?.last ?? 0)
        harness.checkpoint(9, durable)
        harness.hold(9, durable)
      }
      harness.settle()
      let second = try recover(harness)
      for (before, after) in zip(first.shards, second.shards) {
        #expect(before.lostThrough == after.lostThrough && before.hardState == after.hardState)
        #expect(before.entries == after.entries && before.salvagedEntries == after.salvagedEntries)
      }
    }
  }
}
