import FSEncoding
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Typed reads and writes, and lookups in several tables. Table `t` has the rows 0 to 29 in two shards, and `u` is empty.
@Suite struct TypedRequestTests {
  private let world: ShardTests.World
  private let (t, u): (Table, Table)

  init() throws {
    world = try ShardTests.World(retention: .seconds(10))
    try world.fill(30)
    try world.split(at: 10)
    try world.execute(Self.create("u", type: "text"))
    t = try #require(world.catalog.table(named: "t"))
    u = try #require(world.catalog.table(named: "u"))
  }

  private static func create(_ name: String, type: String) -> Operation {
    let columns = #"[{"name":"k","type":"int64"},{"name":"v","type":"\#(type)"}]"#
    return .createTable(body: Array(#"{"name":"\#(name)","columns":\#(columns),"primary_key":["k"]}"#.utf8))
  }

  private func key(_ number: Int) -> [UInt8] { t.key([.int64(Int64(number))]) }

  private func put(_ table: Table, _ number: Int, _ condition: Condition = .none) -> TypedWrite.Change {
    .init(.put, TableReference(table), key: key(number), condition: condition, body: table.row([.string("new")]))
  }

  private func lookup(_ table: Table, _ numbers: Int...) -> Operation {
    .read(TypedRead(TableReference(table), .rows(numbers.map(key))))
  }

  /// Returns each row of a typed reply as "key value", or as "-" if it does not exist.
  private func rows(_ reply: NodeReply) throws -> [String] {
    try reply.body.withUnsafeBytes { body in
      try #require(ResultFormat.rows(in: body)).map { row in
        guard let values = try t.values(result: row, columns: [0, 1]), case .int64(let key) = values[0],
          case .text(let text) = values[1]
        else { return "-" }
        return "\(key) \(String(decoding: text, as: UTF8.self))"
      }
    }
  }

  @Test(arguments: 0..<3) func typedRequestsReachTheirShardsThroughAnyNode(node: Int) throws {
    #expect(try world.execute(.write(TypedWrite(put(t, 40))), at: node).outcome == .created)
    let batch = try world.execute(.write(TypedWrite(batch: [put(t, 2), put(u, 1), put(t, 20)])), at: node)
    #expect(batch.batchOutcomes.map(Reply.Outcome.init) == [.result, .created, .result])
    let failed = try world.execute(.write(TypedWrite(batch: [put(t, 3), put(u, 1, .ifNoneMatch)])), at: node).problem
    #expect(failed?.code == .conditionFailed && failed?.operation == 1 && failed?.table == "u")
    #expect(try rows(world.execute(lookup(t, 20, 99, 3, 2), at: node)) == ["20 new", "-", "3 x", "2 new"])
    #expect(try rows(world.execute(.read(TypedRead(TableReference(u), .row(key(1)))), at: node)) == ["1 new"])
    var (scan, scanned) = (TypedRead.Scan(), [String]())
    (scan.start, scan.end, scan.isDescending, scan.limit) = (key(8), key(12), true, 3)
    repeat {
      let page = try world.execute(.read(TypedRead(TableReference(t), .page(scan))), at: node)
      (scanned, scan.cursor) = (scanned + (try rows(page)), page.cursor)
    } while scan.cursor != nil
    #expect(scanned == ["11 x", "10 x", "9 x", "8 x"])
  }

  @Test func typedRequestsHaveTheirGoldenBytes() throws {
    let (table, reference) = (TableReference(name: "t", layoutHash: 9), [UInt8]([1, 0x74, 9, 0, 0, 0, 0, 0, 0, 0]))
    var scan = TypedRead.Scan()
    (scan.end, scan.isDescending, scan.limit) = ([7], true, 5)
    let rows = Operation.read(TypedRead(table, .rows([[7], [8]])))
    let samples: [(Operation, head: [UInt8], tail: [UInt8])] = [
      (.read(TypedRead(table, columns: [2], .row([7]))), [32], [1, 2, 0, 1, 1, 7]),
      (.read(TypedRead(table, .page(scan))), [32], [0, 3, 0, 1, 1, 7, 0, 0, 1, 5]),
      (.lookups([rows]), [34, 1, 32], [0, 2, 2, 1, 7, 1, 8]),
      (.write(TypedWrite(batch: [.init(.patch, table, key: [7], body: [8])])), [33, 1, 1, 2], [1, 7, 0, 1, 8]),
    ]
    for (operation, head, tail) in samples {
      var writer = ByteWriter()
      operation.encode(into: &writer)
      #expect(writer.bytes == head + reference + tail)
      #expect(try decode(writer.bytes) { (reader) throws(DecodeError) in try Operation(from: &reader) } == operation)
    }
    let result: [UInt8] = [17, 0, 0, 0, 8, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0x78, 255, 255, 255, 255]
    #expect(try world.execute(lookup(t, 1, 99)).body == result)
  }

  @Test func aRequestForAnotherLayoutIsNotExecuted() throws {
    try world.execute(.dropTable("u"))
    // Text and bytes have the same encoding, so only the layout hash can tell them apart.
    try world.execute(Self.create("u", type: "bytes"))
    for operation in [
      Operation.write(TypedWrite(put(u, 1))), lookup(u, 1), .write(TypedWrite(batch: [put(t, 1), put(u, 1)])),
    ] {
      #expect(try world.execute(operation, at: 1).problem?.code == .conflict)
    }
    var (badKey, badRow) = (put(t, 1), put(t, 1))
    (badKey.key, badRow.body) = ([1], [1])
    #expect(try world.execute(.write(TypedWrite(badKey))).problem?.code == .invalidKey)
    #expect(try world.execute(.write(TypedWrite(badRow))).problem?.code == .invalidRow)
    #expect(try rows(world.execute(lookup(t, 1))) == ["1 x"])
  }

  @Test func aLookupInSeveralTablesSeesABatchEntirelyOrNotAtAll() throws {
    let both = Operation.lookups([lookup(t, 1, 20), lookup(u, 1)])
    let harness = world.harness
    let before = try #require(try world.execute(both).snapshot)
    var reads: [UInt64] = []
    _ = harness.request(harness.machines[1], .write(TypedWrite(batch: [put(t, 1), put(t, 20), put(u, 1)])))
    for step in 0..<9 {
      reads.append(harness.request(harness.machines[step % 3], both))
      harness.pass(.milliseconds(1))
    }
    harness.pass(.seconds(1))
    let (old, new) = (["1 x", "20 x", "-"], ["1 new", "20 new", "1 new"])
    for id in reads { #expect([old, new].contains(try rows(#require(harness.reply(id))))) }
    #expect(try rows(world.execute(both, at: 2)) == new && rows(world.execute(.snapshot(before, both))) == old)
  }

  @Test func aTransactionLooksUpSeveralTablesInEitherForm() throws {
    let begin = TransactionCall(user: "ada", .begin(.readCommitted, isReadOnly: false, now: DateTime(microseconds: 0)))
    let id = try #require(try world.execute(.transaction(begin)).transaction)
    func run(_ operation: Operation) throws -> NodeReply {
      try world.execute(.transaction(TransactionCall(user: "ada", .on(id, .execute(operation, lock: nil)))), at: 1)
    }
    #expect(try run(.write(TypedWrite(put(u, 5)))).outcome == .created)
    #expect(try rows(run(.lookups([lookup(u, 5, 6), lookup(t, 20)]))) == ["5 new", "-", "20 x"])
    let json = [#"{"table":"u","keys":[5]}"#, #"{"table":"t","keys":[1,99],"columns":["k"]}"#].map {
      Operation.lookup(body: Array($0.utf8))
    }
    let inside = #"{"results":[{"rows":[{"k":5,"v":"new"}]},{"rows":[{"k":1},null]}]}"#
    let outside = #"{"results":[{"rows":[null]},{"rows":[{"k":1},null]}]}"#
    #expect(
      try run(.lookups(json)).body == Array(inside.utf8) && world.execute(.lookups(json)).body == Array(outside.utf8))
  }
}
