import FSPrimitives
import Testing

@testable import FSSchema
@testable import FSTables

/// One shard's change index. `NodeTests/ChangeFeedTests` covers feeds, subscriptions and resharding.
@Suite struct ChangeIndexTests {
  private static let table = Table(
    TableDescription(id: TableID(100), name: "sql.t", columns: [Column(id: 1, name: "k", type: .text)], primaryKey: [1])
  )
  private var shard = Shard(of: table, coolPercent: 20)

  private mutating func capture(_ isCapturing: Bool, catalog: UInt64, neededAfter: UInt64 = 0) throws {
    let command = CaptureCommand(
      isCapturing: isCapturing, catalogVersion: Timestamp(catalog), neededAfter: Timestamp(neededAfter))
    #expect(try shard.apply { $0.capture(command) } == .captured)
    shard.checkTotals()
  }

  @Test mutating func aCommandFromAnOlderCatalogNeitherStopsNorTrimsTheIndex() throws {
    try capture(true, catalog: 9)
    _ = try shard.put(Self.table, "a", "{}")
    let before = shard.machine.totals.changes
    try capture(false, catalog: 8, neededAfter: 2)
    #expect(shard.machine.totals.changes == before && before.bytes > 0)
    try capture(false, catalog: 10)
    #expect(!shard.machine.totals.changes.isActive)
  }

  @Test mutating func aNoteReachesOnlyTheIndex() throws {
    try capture(true, catalog: 9)
    let key = Self.table.key([.string("a")])
    let write = RowWrite(key: StateKey.rowPrefix(Self.table.id) + key, version: nil, row: [0x80, 0xAA], generation: 0)
    let request = ShardRequest(
      TransactionID(begin: Timestamp(1), coordinator: NodeID(1), user: "admin"), .commit([write], []))
    _ = try shard.apply { $0.transaction(request) }
    shard.checkTotals()
    let entries = shard.entries().filter { $0.key[0] == StateKey.rowKind || $0.key[0] == ChangeKey.kind }
    let prefix: [UInt8] = [0x2D, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 100]
    #expect(entries.map(\.key) == [prefix + key + [3]])
    #expect(entries.map(\.value) == [[0xAA]])
  }

  @Test mutating func theChangeIndexHasItsGoldenBytes() throws {
    try capture(true, catalog: 9)
    for _ in 0..<2 { _ = try shard.put(Self.table, "a", "{}") }
    let (key, row) = (Self.table.key([.string("a")]), Self.table.row([]))
    func indexKey(_ timestamp: UInt8, _ side: UInt8) -> [UInt8] {
      [0x2D, 0, 0, 0, 0, 0, 0, 0, timestamp, 0, 0, 0, 100] + key + [side]
    }
    let entries = shard.entries().dropFirst()
    #expect(entries.map(\.key) == [indexKey(2, 1), indexKey(3, 0), indexKey(3, 1)])
    #expect(entries.map(\.value) == [row, [2, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF] + row, row])

    var writer = CommandWriter()
    writer.capture(
      CaptureCommand(isCapturing: true, catalogVersion: Timestamp(2), neededAfter: Timestamp(3), bytesMax: 4))
    #expect(writer.bytes == [1, 26, 1, 2, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0])
    writer.markTime(DateTime(microseconds: 5))
    #expect(writer.bytes == [1, 28, 5, 0, 0, 0, 0, 0, 0, 0])
    let commands: [(SubscriptionCommand, [UInt8])] = [
      (.create(name: "a", table: nil, owner: "b"), [1, 0, 0, 0, 0, 1, 0x61, 1, 0x62]),
      (
        .renew(table: TableID(100), position: Timestamp(2), period: 3),
        [2, 100, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0]
      ),
      (
        .renew(table: TableID(100), position: Timestamp(2), period: 3, owner: "b"),
        [8, 100, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 1, 0x62]
      ),
      (.acknowledge(name: "a", Timestamp(2)), [3, 1, 0x61, 2, 0, 0, 0, 0, 0, 0, 0]), (.drop(name: "a"), [4, 1, 0x61]),
      (
        .recordBackup(name: "a", .backup, .succeeded(through: 2), destination: "c"),
        [31, 1, 0x61, 1, 1, 2, 0, 0, 0, 0, 0, 0, 0, 1, 0x63]
      ),
      (.recordBackup(name: "a", .rehearsal, .failed("b"), destination: ""), [31, 1, 0x61, 3, 2, 1, 0x62, 0]),
      (.move(name: "a", to: TableID(100), coversDatabase: true), [9, 7, 100, 0, 0, 0, 1, 0x61]),
      (.redirect(from: TableID(100), to: TableID(101)), [10, 100, 0, 0, 0, 101, 0, 0, 0]),
      (.narrow(name: "a", to: TableID(100)), [11, 100, 0, 0, 0, 1, 0x61]),
      (.retain(TableID(100)), [5, 100, 0, 0, 0]), (.release(TableID(100)), [6, 100, 0, 0, 0]),
    ]
    for (command, golden) in commands {
      writer.subscription(command)
      #expect(writer.bytes == [1, 27] + golden)
    }
  }
}
