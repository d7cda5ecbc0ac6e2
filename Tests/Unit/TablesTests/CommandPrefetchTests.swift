import FSEncoding
import FSPrimitives
import FSStore
import Testing

@testable import FSSchema
@testable import FSTables

/// Each command starts with an empty cache. After a few rounds of read-ahead, it must miss hardly any page, however many it needs.
@Suite struct CommandPrefetchTests {
  private final class ColdShard {
    var shard: Shard
    let table: Table
    let id: TransactionID
    /// Over all measured commands: the most rounds of reads, the most pages in those rounds, and the most serial misses afterwards.
    private(set) var worst = (rounds: 0, prefetched: 0, missed: 0)

    static let rowCount = 3_000
    /// Every fifteenth row, so that nearly each has a leaf of its own.
    static let scattered = Array(stride(from: 0, to: rowCount, by: 15))

    init() throws {
      table = try makeTable(simple)
      shard = Shard(of: table)
      _ = shard.advance(0, retention: 1000)
      let value = #"{"v":"\#(String(repeating: "x", count: 1_000))"}"#
      for number in 0..<Self.rowCount { _ = try shard.put(table, Self.name(number), value) }
      shard.version += 1
      id = TransactionID(begin: Timestamp(shard.version), coordinator: NodeID(1), user: "ada")
    }

    /// Long keys spread intents and tombstones over many leaves too.
    static func name(_ number: Int) -> String { "k\(10_000 + number)" + String(repeating: "k", count: 300) }
    func key(_ number: Int) -> [UInt8] { StateKey.rowPrefix(table.id) + bytes(Self.name(number)) + [0, 1] }
    var anchor: [UInt8] { key(0) }

    /// The first command is an advance, and each row has taken one timestamp.
    func deletions() -> [RowWrite] {
      Self.scattered.map { RowWrite(key: key($0), version: Timestamp(UInt64($0) + 2), row: nil, generation: 0) }
    }

    @discardableResult func apply(_ encode: (inout CommandWriter) -> Void) -> CommandResult {
      var writer = CommandWriter()
      encode(&writer)
      let disk = shard.disk
      disk.cool()
      let cold = disk.loads
      var rounds = 0
      while true {
        let pages = writer.bytes.withBytes { shard.machine.pages(for: $0, pagesMax: 2_000, store: disk.store) }
        guard !pages.missing.isEmpty else { break }
        for page in pages.missing { disk.load(page) }
        rounds += 1
      }
      let warm = disk.loads
      let result = shard.apply(writer.bytes)
      worst = (max(worst.rounds, rounds), max(worst.prefetched, warm - cold), max(worst.missed, disk.loads - warm))
      return result
    }

    func send(_ action: ShardRequest.Action) {
      guard case .transaction(_, let response) = apply({ $0.transaction(ShardRequest(id, action)) }) else {
        Issue.record("the command is malformed")
        return
      }
      if case .conflict = response { Issue.record("unexpected \(response)") }
    }

    func finish(commits: Bool) {
      send(.write(WriteRequest(key: anchor, rows: [], anchor: anchor, prepares: true)))
      let timestamp = commits ? Timestamp(shard.version) : nil
      while shard.machine.totals.transactions.participants > 0 { send(.resolve(anchor, committedAt: timestamp)) }
    }

    /// Checks the commands since the previous call. The serial misses are the bitmap, the records and the edges of ranges.
    func expectReadAhead(of pageCount: Int, sourceLocation: SourceLocation = #_sourceLocation) {
      #expect(worst.prefetched >= pageCount, "\(worst)", sourceLocation: sourceLocation)
      #expect(worst.missed <= 8 && worst.rounds <= 12, "\(worst)", sourceLocation: sourceLocation)
      worst = (0, 0, 0)
    }
  }

  @Test func listedIntentsAreStoredResolvedAndCollected() throws {
    let cold = try ColdShard()
    cold.send(.write(WriteRequest(key: cold.anchor, rows: cold.deletions(), anchor: cold.anchor, prepares: false)))
    cold.expectReadAhead(of: 150)
    cold.finish(commits: true)
    cold.expectReadAhead(of: 150)
    #expect(cold.shard.machine.totals.rows == ColdShard.rowCount - ColdShard.scattered.count)
    while cold.shard.machine.totals.history.records > 0 { cold.apply { $0.advance(elapsed: 2_000, retention: 1_000) } }
    cold.expectReadAhead(of: 8)
  }

  @Test func aRollbackReadsNoRows() throws {
    let cold = try ColdShard()
    cold.send(.write(WriteRequest(key: cold.anchor, rows: cold.deletions(), anchor: cold.anchor, prepares: false)))
    cold.expectReadAhead(of: 150)
    cold.finish(commits: false)
    #expect(cold.worst.prefetched < 40)
    cold.expectReadAhead(of: 8)
  }

  @Test func aRunOfDeletionsIsSwept() throws {
    let cold = try ColdShard()
    var run = SortedRun()
    for number in ColdShard.scattered { withBytes(cold.key(number), []) { run.append(.delete, key: $0, row: $1) } }
    cold.send(.stage(RunRequest(run, generation: 0, attempt: 0, anchor: cold.anchor)))
    cold.finish(commits: true)
    cold.expectReadAhead(of: 100)
    #expect(cold.shard.machine.totals.rows == ColdShard.rowCount - ColdShard.scattered.count)
  }

  @Test func aCommitInOnePhaseIsReadAhead() throws {
    let cold = try ColdShard()
    cold.send(.commit(cold.deletions(), []))
    cold.expectReadAhead(of: 150)
    #expect(cold.shard.machine.totals.rows == ColdShard.rowCount - ColdShard.scattered.count)
  }
}
