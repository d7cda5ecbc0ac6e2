import Primitives
import Raft
import Testing

@testable import Journal

/// A log that begins anew behind a snapshot: *installed* voids what stands before it.
@Suite struct InstalledTests {
  private let shard = ShardID(1)

  /// Entries 1 … 8 of term 1, then a snapshot of (20, 3), then entries 21 … 23.
  private func world(_ harness: Harness) {
    harness.settle()
    harness.append(1, hardState: hardState(1), (1...8).map { entry($0, 1) })
    harness.settle()
    install(harness, 20, 3)
    harness.append(1, (21...23).map { entry($0, 3) })
    harness.settle()
  }

  private func install(_ harness: Harness, _ index: UInt64, _ term: UInt64) {
    harness.append(
      1, hardState: hardState(term), installed: LogPosition(index: LogIndex(index), term: Term(term)))
    harness.settle()
  }

  private func recover(_ harness: Harness, applied: UInt64) throws(JournalRefusal) -> RecoveredShard {
    let checkpoint = ShardCheckpoint(shard: shard, appliedIndex: LogIndex(applied), hardState: nil)
    let recovered = try recoverJournal(
      harness.disk, identity: Harness.identity(harness.boot + 1), checkpoints: [checkpoint])
    return recovered.shards[0]
  }

  @Test func aStartWithAnOlderCheckpointIsToldOfTheSnapshot() throws {
    let harness = try Harness()
    world(harness)
    for applied in [UInt64(0), 5, 8, 19] {
      let found = try recover(harness, applied: applied)
      #expect(found.installed == LogPosition(index: LogIndex(20), term: Term(3)))
      #expect(found.entries.map(\.index.rawValue) == [21, 22, 23])
      #expect(found.terms == [TermStart(index: LogIndex(21), term: Term(3))])
      #expect(found.hardState == hardState(3))
    }
  }

  @Test func aCheckpointThatHoldsItNeedsNoMore() throws {
    let harness = try Harness()
    world(harness)
    for applied in [UInt64(20), 22] {
      let found = try recover(harness, applied: applied)
      #expect(found.installed == nil)
      #expect(found.entries.map(\.index.rawValue) == Array(applied + 1...23))
    }
  }

  @Test func whatIsBeforeItCannotBeLoadedAndWhatIsBehindCan() throws {
    let harness = try Harness()
    world(harness)
    #expect(harness.journal.firstIndex(of: shard) == LogIndex(21))
    for from in [UInt64(1), 8, 20] {
      let order = LoadOrder(
        shard: shard, id: from, from: LogIndex(from), through: LogIndex(23), bytesMax: 1 << 20)
      harness.journal.load(order, into: &harness.effects)
      harness.settle()
      #expect(harness.loadFailures.contains { $0.0 == order && $0.1 == .notHere })
    }
    let order = LoadOrder(shard: shard, id: 99, from: LogIndex(21), through: LogIndex(23), bytesMax: 1 << 20)
    harness.journal.load(order, into: &harness.effects)
    harness.settle()
    #expect(harness.loaded.first { $0.0 == order }?.1.count == 3)
  }

  /// What was committed before is not handed out early for a state that another one takes the place of.
  @Test func nothingBehindItIsTakenEarly() throws {
    let harness = try Harness()
    world(harness)
    harness.journal.noteCommitted(shard, LogIndex(23), Term(3))
    harness.append(1, [entry(24, 3)])
    harness.settle()
    var taken: [UInt64] = []
    let checkpoint = ShardCheckpoint(shard: shard, appliedIndex: LogIndex(3), hardState: nil)
    _ = try recoverJournal(
      harness.disk, identity: Harness.identity(harness.boot + 1), checkpoints: [checkpoint],
      take: { _, entry in
        taken.append(entry.index.rawValue)
        return true
      })
    #expect(taken.allSatisfy { $0 < 20 })
  }

  /// After a loss the log begins anew at the checkpoint, and is shorter than it was. Whoever took its entries, even part of one, is
  /// ahead of it.
  @Test(arguments: [true, false]) func whatWasTakenBeforeALogBeganAnewAtTheCheckpointIsVoid(takesAll: Bool) throws {
    let harness = try Harness()
    harness.settle()
    harness.append(1, hardState: hardState(1), (1...8).map { entry($0, 1) })
    harness.journal.noteCommitted(shard, LogIndex(8), Term(1))
    harness.append(1, [entry(9, 1)])
    harness.settle()
    install(harness, 3, 1)
    harness.append(1, (4...6).map { entry($0, 1) })
    harness.settle()
    let checkpoint = ShardCheckpoint(shard: shard, appliedIndex: LogIndex(5), hardState: nil)
    let refusal = #expect(throws: JournalRefusal.self) {
      try recoverJournal(
        harness.disk, identity: Harness.identity(harness.boot + 1), checkpoints: [checkpoint],
        take: { _, _ in takesAll })
    }
    guard case .damage = refusal else { return #expect(Bool(false), "only damage makes a start begin again") }
    #expect(try recover(harness, applied: 5).entries.map(\.index.rawValue) == [6])
  }

  /// The record keeps its segment like the entry in whose place it stands: until every checkpoint has it.
  @Test func itsSegmentStaysUntilCheckpointsHoldIt() throws {
    let harness = try Harness()
    world(harness)
    var next: UInt64 = 24
    func fill() {
      for _ in 0..<14 {
        harness.append(1, [entry(next, 3, 8000)])
        harness.settle()
        next += 1
      }
    }
    fill()
    harness.step(.held(shard, LogIndex(next - 1)))
    harness.step(.checkpointed(shard, LogIndex(8), nil))
    let kept = harness.journal.segmentCount
    harness.settle()
    #expect(try recover(harness, applied: 8).installed != nil)
    harness.step(.checkpointed(shard, LogIndex(next - 1), nil))
    fill()
    harness.settle()
    #expect(harness.journal.segmentCount < kept + 2)
    #expect(try recover(harness, applied: next - 1).installed == nil)
  }

  @Test func aSecondSnapshotVoidsTheFirst() throws {
    let harness = try Harness()
    world(harness)
    install(harness, 40, 4)
    let found = try recover(harness, applied: 22)
    #expect(found.installed == LogPosition(index: LogIndex(40), term: Term(4)))
    #expect(found.entries.isEmpty && found.lastIndex == LogIndex(40))
  }

  /// A log that lost the record: what is behind it does not continue what is before.
  @Test func aLogWithoutTheRecordIsDamaged() throws {
    let harness = try Harness()
    harness.settle()
    harness.append(1, hardState: hardState(1), (1...8).map { entry($0, 1) })
    harness.settle()
    #expect(try recover(harness, applied: 5).lastIndex == LogIndex(8))
    #expect(throws: JournalRefusal.self) { try recover(harness, applied: 9) }
  }
}
