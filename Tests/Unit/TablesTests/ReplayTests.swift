import FSPrimitives
import FSStore
import Testing

@testable import FSSchema
@testable import FSTables

/// Replaying commands on a tree that is partly ahead of them produces the original final state.
@Suite struct ReplayTests {
  private let table: Table

  init() throws { table = try makeTable(simple) }

  /// Builds a batch of puts. A key ending in `!` requires that the row does not exist. `number` is the sequence number
  /// in an idempotency slot.
  private func batch(_ keys: String..., number: UInt64? = nil) throws -> [UInt8] {
    let operations = keys.map {
      let condition = $0.hasSuffix("!") ? #","if_none_match":true"# : ""
      return #"{"op":"put","table":"simple","key":"\#($0.prefix(1))","row":{"v":"x"}\#(condition)}"#
    }
    var writer = CommandWriter()
    try bytes(#"{"operations":[\#(operations.joined(separator: ","))]}"#).withBytes { (json) throws(Rejection) in
      try writer.batch(json: json, catalog: Catalog(only: table))
    }
    if let number {
      let key = IdempotencyKey(user: "ada", key: bytes("slot"), sequence: number)
      writer.makeIdempotent(key, ttlMilliseconds: 5000, bytesMax: 1 << 20)
    }
    return writer.bytes
  }

  private func install(_ key: [UInt8], _ value: [UInt8]?, at shard: Shard) {
    shard.disk.run { (store) throws(PrepareFailure) in try shard.machine.install(key: key, value: value, store: store) }
  }

  /// Applies the first command to both shards. `lagging` then adopts the final state of row "m" and of the idempotency
  /// records, and replays the remaining commands.
  private func replay(_ commands: [[UInt8]]) -> (whole: Shard, lagging: Shard) {
    var (whole, lagging) = (Shard(of: table), Shard(of: table, coolPercent: 50))
    for command in commands { _ = whole.apply(command) }
    _ = lagging.apply(commands[0])
    let row = whole.entries().first { $0.key[0] == StateKey.rowKind && $0.key.contains(UInt8(ascii: "m")) }?.key ?? []
    for (key, value) in whole.entries() where key == row || key[0] != StateKey.rowKind {
      install(key, value, at: lagging)
    }
    lagging.machine.replay = Replay()
    lagging.machine.replay?.keysAhead = [(row, row + [0])]
    for command in commands.dropFirst() { _ = lagging.apply(command) }
    lagging.checkTotals()
    return (whole, lagging)
  }

  @Test func aBatchHasFailedIfItsRowIsOlderThanIt() throws {
    let (whole, lagging) = replay([try batch("m"), try batch("a", "m!"), try batch("b")])
    #expect(whole.machine.totals.rows == 2 && lagging.machine.totals == whole.machine.totals)
  }

  @Test func noFailureIsInferredWhileTheEntryHasYetToWriteTheRow() throws {
    var shard = Shard(of: table)
    _ = shard.apply(try batch("m"))
    shard.machine.replay = Replay()
    shard.machine.replay?.keysAhead = [([0], [])]
    shard.machine.replay?.isAheadWithinEntry = true
    #expect(shard.apply(try batch("m")) == .batch([.checked(nil)]))
  }

  @Test func aBatchHasFailedIfItsRecordSaysSo() throws {
    let (whole, lagging) = replay([try batch("m"), try batch("a", "m!", number: 1), try batch("m")])
    #expect(whole.machine.totals.rows == 1 && lagging.machine.totals == whole.machine.totals)
  }

  @Test func aWriteThatWasSentTwiceIsReplayedOnce() throws {
    let twice = try batch("a", number: 1)
    let (whole, lagging) = replay([try batch("m"), twice, twice, try batch("b", number: 2)])
    #expect(lagging.machine.totals == whole.machine.totals)
  }

  @Test func adoptingEntriesRepairsAWrongInference() throws {
    let (whole, lagging) = replay([try batch("m", "b"), try batch("a", "b", "m!"), try batch("m")])
    try #require(lagging.machine.totals.rows == 3 && whole.machine.totals.rows == 2)
    for (key, _) in lagging.entries() { install(key, whole.entries().first { $0.key == key }?.value, at: lagging) }
    install([], [1], at: lagging)
    install([IdempotencyRecord.slotRecordKind], [1], at: lagging)
    lagging.checkTotals()
    #expect(lagging.machine.totals == whole.machine.totals)
  }
}
