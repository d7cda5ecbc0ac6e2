import FSPrimitives
import FSRaft
import Testing

@testable import FSJournal

/// The log of a group that has left the lane pins no segment and is not required by recovery.
@Suite struct GoneGroupTests {
  private func fill(_ harness: Harness, _ shard: UInt64, _ indexes: ClosedRange<UInt64>) {
    for index in indexes {
      let payload = [UInt8](repeating: 7, count: 9000)
      harness.append(
        shard, [Entry(index: LogIndex(index), term: Term(1), kind: .command, payload: payload)])
      harness.settle()
    }
  }

  /// Returns a journal in which group 2 writes first and group 1 then fills several segments.
  private func world() throws -> Harness {
    let harness = try Harness()
    harness.settle()
    harness.append(2, hardState: hardState(1), (1...3).map { entry($0, 1) })
    fill(harness, 1, 1...12)
    return harness
  }

  private func recover(_ harness: Harness, _ checkpoints: [ShardCheckpoint]) throws(JournalError) -> RecoveredJournal {
    try recoverJournal(harness.disk, identity: Harness.identity(harness.boot + 1), checkpoints: checkpoints)
  }

  private let first = ShardCheckpoint(shard: ShardID(1), appliedIndex: LogIndex(12), hardState: hardState(1))

  @Test func aGroupThatIsForgottenIsNotWrittenAgain() throws {
    let harness = try world()
    harness.checkpoint(1, 12, hardState: hardState(1))
    harness.hold(1, 12)
    harness.settle()
    harness.journal.forget(ShardID(2))
    fill(harness, 1, 13...24)
    harness.checkpoint(1, 24, hardState: hardState(1))
    harness.hold(1, 24)
    fill(harness, 1, 25...26)
    let found = try recover(
      harness, [ShardCheckpoint(shard: ShardID(1), appliedIndex: LogIndex(24), hardState: hardState(1))])
    #expect(found.shards.map(\.shard) == [ShardID(1)])
  }

  /// The deleted group's last records may be after the freed segments or entirely within them.
  @Test(arguments: [false, true]) func recoveryDoesNotNeedADeletedGroupsFreedEntries(writesMore: Bool) throws {
    let harness = try world()
    if writesMore { harness.append(2, [entry(4, 1)]) }
    harness.settle()
    harness.checkpoint(1, 12, hardState: hardState(1))
    harness.checkpoint(2, 3, hardState: hardState(1))
    harness.hold(1, 12)
    harness.hold(2, 3)
    fill(harness, 1, 13...14)
    let found = try recover(harness, [first])
    #expect(found.shards.map(\.shard) == [ShardID(1)])
  }

  /// The newer checkpoint lacks group 2, for example after a merge, but the older one still needs its last entries. The
  /// oldest segment has only those entries, so that group 1 does not pin it.
  @Test func aDroppedLogIsRetainedForTheOlderCheckpointAfterARestart() throws {
    let harness = try world()
    fill(harness, 2, 4...24)
    for (shard, index): (UInt64, UInt64) in [(1, 12), (2, 14)] {
      harness.checkpoint(shard, index, hardState: hardState(1))
      harness.hold(shard, index)
    }
    fill(harness, 1, 13...24)
    let newer = [ShardCheckpoint(shard: ShardID(1), appliedIndex: LogIndex(24), hardState: hardState(1))]
    let older = newer + [ShardCheckpoint(shard: ShardID(2), appliedIndex: LogIndex(14), hardState: hardState(1))]

    let recovered = try recover(harness, newer)
    harness.boot += 1
    harness.journal = Journal(
      recovered: recovered, identity: Harness.identity(harness.boot), settings: harness.settings)
    harness.hold(1, 24)
    fill(harness, 1, 25...26)
    #expect(try recover(harness, older).shards.last?.entries.map(\.index.rawValue) == Array(15...24))
    #expect(harness.journal.statistics.segmentsFreed == 0)

    harness.checkpoint(1, 26, hardState: hardState(1))
    #expect(harness.journal.statistics.segmentsFreed > 0, "the first checkpoint replaces the older one")
  }

  /// In contrast to a deleted group, a new group that is in no checkpoint yet keeps its whole log.
  @Test func aNewGroupIsFound() throws {
    let harness = try world()
    harness.checkpoint(1, 12, hardState: hardState(1))
    harness.hold(1, 12)
    fill(harness, 1, 13...14)
    let found = try recover(harness, [first])
    #expect(found.shards.map(\.shard) == [ShardID(1), ShardID(2)])
    #expect(found.shards[1].entries.map(\.index.rawValue) == [1, 2, 3])
  }
}
