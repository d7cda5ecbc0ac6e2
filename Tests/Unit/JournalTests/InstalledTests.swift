import FSPrimitives
import FSRaft
import Testing

@testable import FSJournal

/// Log restarts after a snapshot: an *installed* record voids the earlier log.
@Suite struct InstalledTests {
  private let shard = ShardID(1)

  /// Writes entries 1 … 8 in term 1, a snapshot at (20, 3), and entries 21 … 23.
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

  private func recover(_ harness: Harness, applied: UInt64) throws(JournalError) -> RecoveredShard {
    let checkpoint = ShardCheckpoint(shard: shard, appliedIndex: LogIndex(applied), hardState: nil)
    let recovered = try recoverJournal(
      harness.disk, identity: Harness.identity(harness.boot + 1), checkpoints: [checkpoint])
    return recovered.shards[0]
  }

  @Test func recoveryFromAnOlderCheckpointReportsTheSnapshot() throws {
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

  @Test func aSnapshotCoveredByTheCheckpointIsNotReported() throws {
    let harness = try Harness()
    world(harness)
    for applied in [UInt64(20), 22] {
      let found = try recover(harness, applied: applied)
      #expect(found.installed == nil)
      #expect(found.entries.map(\.index.rawValue) == Array(applied + 1...23))
    }
  }

  @Test func onlyEntriesAfterTheSnapshotCanBeLoaded() throws {
    let harness = try Harness()
    world(harness)
    #expect(harness.journal.firstIndex(of: shard) == LogIndex(21))
    for from in [UInt64(1), 8, 20] {
      let request = LoadRequest(
        shard: shard, id: from, from: LogIndex(from), through: LogIndex(23), bytesMax: 1 << 20)
      harness.journal.load(request, into: &harness.effects)
      harness.settle()
      #expect(harness.loadFailures.contains { $0.0 == request && $0.1 == .notHere })
    }
    let request = LoadRequest(shard: shard, id: 99, from: LogIndex(21), through: LogIndex(23), bytesMax: 1 << 20)
    harness.journal.load(request, into: &harness.effects)
    harness.settle()
    #expect(harness.loaded.first { $0.0 == request }?.1.count == 3)
  }

  /// Entries after the snapshot must not be applied early to the state that the snapshot replaces.
  @Test func entriesAfterTheSnapshotAreNotTakenEarly() throws {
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

  /// After a loss, the log restarts at the checkpoint and is shorter than before. A caller that took even part of an
  /// old entry is ahead of the log.
  @Test(arguments: [true, false]) func entriesTakenBeforeARestartAtTheCheckpointAreVoid(takesAll: Bool) throws {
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
    let recoveryError = #expect(throws: JournalError.self) {
      try recoverJournal(
        harness.disk, identity: Harness.identity(harness.boot + 1), checkpoints: [checkpoint],
        take: { _, _ in takesAll })
    }
    guard case .damage = recoveryError else { return #expect(Bool(false), "only damage makes recovery restart") }
    #expect(try recover(harness, applied: 5).entries.map(\.index.rawValue) == [6])
  }

  /// The record pins its segment like the entry that it represents, until every checkpoint includes that entry.
  @Test func theInstalledRecordPinsItsSegmentUntilCheckpointed() throws {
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

  /// Without the record, the later entries do not continue the earlier ones.
  @Test func aLogWithoutTheRecordIsDamaged() throws {
    let harness = try Harness()
    harness.settle()
    harness.append(1, hardState: hardState(1), (1...8).map { entry($0, 1) })
    harness.settle()
    #expect(try recover(harness, applied: 5).lastIndex == LogIndex(8))
    #expect(throws: JournalError.self) { try recover(harness, applied: 9) }
  }
}
