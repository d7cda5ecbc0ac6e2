import FSPrimitives
import Testing

@testable import FSSchema
@testable import FSTables

/// Commands with enough rows that they take the shortcuts of `WriterSearch` and `RowIntents`.
@Suite struct RowIntentTests {
  private let shard: TransactionShard
  private let names = (10..<50).map { "row\($0)" }

  init() throws { shard = try TransactionShard() }

  @Test(arguments: [0, 20, 39]) func aLargeRequestMeetsTheOnlyIntentOfAnotherTransaction(position: Int) throws {
    let first = shard.begin()
    let second = shard.begin()
    let taken = shard.key(names[position])
    try shard.prepare(first, [try shard.write(names[position])], anchor: taken)
    let rows = try names.map { try shard.write($0) }
    let request = WriteRequest(key: rows[0].key, rows: rows, anchor: rows[0].key, prepares: false)
    #expect(try shard.send(second, .write(request)) == .conflict(Conflict(.beingChanged, key: taken, other: first)))
  }

  @Test func oneCommandResolvesSeveralGenerationsOfTheSameRows() throws {
    let versions = try names.map { try shard.put($0) }
    let before = shard.now
    let id = shard.begin()
    let anchor = shard.key(names[0])
    let written = try zip(names, versions).map { try shard.write($0, over: $1) }
    let deleted = written.prefix(20).map { RowWrite(key: $0.key, version: $0.version, row: nil, generation: 1) }
    // The first request arrives twice.
    for rows in [written, written, deleted] { try shard.prepare(id, rows, anchor: anchor) }
    let committed = shard.now
    #expect(try shard.decide(id, anchor: anchor, at: committed) == .committed(committed, isResolving: false))
    for (position, name) in names.enumerated() {
      #expect(try shard.get(name) == (position < 20 ? .rowNotFound : .row(committed)))
      #expect(try shard.get(name, at: before) == .row(versions[position]))
    }
    shard.audit()
    shard.collectHistory()
    shard.audit()
    #expect(!shard.entries.contains { $0.key[0] == HistoryKey.deletedKind || $0.key[0] == HistoryKey.deletionKind })
  }
}
