import Primitives
import Store
import Testing

@testable import Tables

/// Commands on a tree of which a part is ahead of them end in the state that they made the first time.
@Suite struct ReplayTests {
  private let table: Table

  init() throws { table = try makeTable(simple) }

  /// Puts of these keys; one that ends in `!` only if there is no such row. With a number, in a slot.
  private func batch(_ keys: String..., number: UInt64? = nil) throws -> [UInt8] {
    let operations = keys.map {
      let condition = $0.hasSuffix("!") ? #","if_none_match":true"# : ""
      return #"{"op":"put","table":"simple","key":"\#($0.prefix(1))","row":{"v":"x"}\#(condition)}"#
    }
    var writer = CommandWriter()
    try bytes(#"{"operations":[\#(operations.joined(separator: ","))]}"#).withBytes { (json) throws(Refusal) in
      try writer.batch(json: json, catalog: Catalog(only: table))
    }
    if let number {
      let key = IdempotencyKey(user: "ada", key: bytes("slot"), sequence: number)
      writer.makeOnce(key, keepMilliseconds: 5000, bytesMax: 1 << 20)
    }
    return writer.bytes
  }

  private func adopt(_ key: [UInt8], _ value: [UInt8]?, at shard: Shard) {
    shard.disk.run { (store) throws(PrepareFailure) in try shard.machine.adopt(key: key, value: value, store: store) }
  }

  /// Both have the first command. `behind` gets the row "m" and the records as they are at the end, and replays the others.
  private func replay(_ commands: [[UInt8]]) -> (whole: Shard, behind: Shard) {
    var (whole, behind) = (Shard(of: table), Shard(of: table, coolPercent: 50))
    for command in commands { _ = whole.apply(command) }
    _ = behind.apply(commands[0])
    let row = whole.entries().first { $0.key[0] == StateKey.rowKind && $0.key.contains(UInt8(ascii: "m")) }?.key ?? []
    for (key, value) in whole.entries() where key == row || key[0] != StateKey.rowKind { adopt(key, value, at: behind) }
    behind.machine.replay = Replay()
    behind.machine.replay?.keysAhead = [(row, row + [0])]
    for command in commands.dropFirst() { _ = behind.apply(command) }
    behind.checkTotals()
    return (whole, behind)
  }

  @Test func aBatchHasFailedIfItsRowIsOlderThanIt() throws {
    let (whole, behind) = replay([try batch("m"), try batch("a", "m!"), try batch("b")])
    #expect(whole.machine.totals.rows == 2 && behind.machine.totals == whole.machine.totals)
  }

  @Test func butNotWhereItsEntryIsYetToWriteTheRow() throws {
    var shard = Shard(of: table)
    _ = shard.apply(try batch("m"))
    shard.machine.replay = Replay()
    shard.machine.replay?.keysAhead = [([0], [])]
    shard.machine.replay?.isAheadWithinEntry = true
    #expect(shard.apply(try batch("m")) == .batch([.checked(nil)]))
  }

  @Test func aBatchHasFailedIfItsRecordSaysSo() throws {
    let (whole, behind) = replay([try batch("m"), try batch("a", "m!", number: 1), try batch("m")])
    #expect(whole.machine.totals.rows == 1 && behind.machine.totals == whole.machine.totals)
  }

  @Test func aWriteThatWasSentTwiceIsReplayedOnce() throws {
    let twice = try batch("a", number: 1)
    let (whole, behind) = replay([try batch("m"), twice, twice, try batch("b", number: 2)])
    #expect(behind.machine.totals == whole.machine.totals)
  }

  @Test func whatCannotBeInferredIsAdopted() throws {
    let (whole, behind) = replay([try batch("m", "b"), try batch("a", "b", "m!"), try batch("m")])
    try #require(behind.machine.totals.rows == 3 && whole.machine.totals.rows == 2)
    for (key, _) in behind.entries() { adopt(key, whole.entries().first { $0.key == key }?.value, at: behind) }
    adopt([], [1], at: behind)
    adopt([IdempotencyRecord.ofSlotKind], [1], at: behind)
    behind.checkTotals()
    #expect(behind.machine.totals == whole.machine.totals)
  }
}
