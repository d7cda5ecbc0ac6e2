import Primitives
import Raft
import Testing

@testable import Journal

/// A group that is gone from the lane: its log holds nothing up, and no start asks for it.
@Suite struct GoneGroupTests {
  private func fill(_ harness: Harness, _ shard: UInt64, _ indexes: ClosedRange<UInt64>) {
    for index in indexes {
      let payload = [UInt8](repeating: 7, count: 9000)
      harness.append(
        shard, [Entry(index: LogIndex(index), term: Term(1), kind: .command, payload: payload)])
      harness.settle()
    }
  }

  /// Group 2 begins the log and is in every checkpoint, until it is gone; group 1 fills segments behind it.
  private func world() throws -> Harness {
    let harness = try Harness()
    harness.settle()
    harness.append(2, hardState: hardState(1), (1...3).map { entry($0, 1) })
    fill(harness, 1, 1...12)
    return harness
  }

  private func recover(_ harness: Harness, _ checkpoints: [ShardCheckpoint]) throws(JournalRefusal) -> RecoveredJournal
  {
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

  /// Its last records may stand behind the segments that were freed, or all of them before.
  @Test(arguments: [false, true]) func aStartWithoutItDoesNotMissWhatWasFreed(writesMore: Bool) throws {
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

  /// The newer checkpoint lacks group 2, for example after a merge, but the older one still needs its last entry.
  @Test func aDroppedLogIsRetainedForTheOlderCheckpointAfterARestart() throws {
    let harness = try world()
    for (shard, index): (UInt64, UInt64) in [(1, 12), (2, 3)] {
      harness.checkpoint(shard, index, hardState: hardState(1))
      harness.hold(shard, index)
    }
    harness.append(2, [entry(4, 1)])
    fill(harness, 1, 13...24)
    let newer = [ShardCheckpoint(shard: ShardID(1), appliedIndex: LogIndex(24), hardState: hardState(1))]
    let older = newer + [ShardCheckpoint(shard: ShardID(2), appliedIndex: LogIndex(3), hardState: hardState(1))]

    let recovered = try recover(harness, newer)
    harness.boot += 1
    harness.journal = Journal(
      recovered: recovered, identity: Harness.identity(harness.boot), settings: harness.settings)
    harness.hold(1, 24)
    fill(harness, 1, 25...26)
    #expect(try recover(harness, older).shards.last?.entries.map(\.index.rawValue) == [4])
    #expect(harness.journal.statistics.segmentsFreed == 0)

    harness.checkpoint(1, 26, hardState: hardState(1))
    #expect(harness.journal.statistics.segmentsFreed > 0, "the first checkpoint replaces the older one")
  }

  /// Not to be mistaken for it: a group that no checkpoint has yet keeps all of its log.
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
