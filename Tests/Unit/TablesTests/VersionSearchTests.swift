import FSEncoding
import FSPrimitives
import FSStore
import Testing

@testable import FSSchema
@testable import FSTables

/// Reads in old snapshots of a row that has many later versions.
@Suite struct VersionSearchTests {
  /// A shard whose row `a` is overwritten again and again.
  private final class HotRow {
    var shard: Shard
    let table: Table
    /// The row's versions, oldest first.
    var versions: [UInt64] = []

    init(cutsChains: Bool) throws {
      let table = try makeTable(simple)
      self.table = table
      shard = Shard(of: table)
      var writer = CommandWriter()
      writer.advance(elapsed: 0, retention: 1000, startsCuts: cutsChains)
      _ = shard.apply(writer.bytes)
    }

    var stepCount: Int { shard.machine.versionSearches?.stepCount ?? 0 }
    var key: [UInt8] { StateKey.rowPrefix(table.id) + bytes("a") + [0, 1] }

    func write(times: Int, bytes: Int = 1) throws {
      let row = #"{"v":"\#(String(repeating: "x", count: bytes))"}"#
      for _ in 0..<times {
        _ = try shard.put(table, "a", row)
        versions.append(shard.version)
      }
    }

    /// Reads the row as a node would. Returns its version, and the steps of each attempt. With `evicts`, the cache has only the
    /// pages that the read has requested since it last took a step.
    func read(at snapshot: UInt64, evicts: Bool = false) -> (version: UInt64?, steps: [Int]) {
      let id = TransactionID(begin: Timestamp(snapshot), coordinator: NodeID(1), user: "ada")
      let request = ShardRequest(id, .get([key], at: Timestamp(snapshot)))
      let store = shard.disk.store
      var steps: [Int] = []
      while steps.count < 10_000 {
        let before = stepCount
        do throws(PageMissing) {
          let response = try shard.machine.read(request, store: store)
          steps.append(stepCount - before)
          guard case .rows(let rows, _) = response else { break }
          return (rows[0].version?.rawValue, steps)
        } catch {
          steps.append(stepCount - before)
          if error.isYield { shard.machine.versionSearches?.renewBudget() }
          if evicts, stepCount > before { store.evictAll() }
          for page in [error] + store.takeReadAhead() { shard.disk.load(page) }
        }
      }
      Issue.record("the read has not returned its row")
      return (nil, steps)
    }
  }

  @Test func aLongChainIsFollowedInBoundedStepsAndOnlyOnce() throws {
    let row = try HotRow(cutsChains: false)
    let count = 2 * VersionSearches.budgetSteps + 100
    try row.write(times: count)
    let first = row.read(at: row.versions[0])
    #expect(first.version == row.versions[0])
    #expect(first.steps.count == 3 && first.steps.allSatisfy { $0 <= VersionSearches.budgetSteps + 1 })
    #expect(row.stepCount < count)
    try row.write(times: 100)
    let again = row.read(at: row.versions[0])
    #expect(again.version == row.versions[0] && again.steps == [1])
    #expect(row.read(at: row.versions[0] - 1).version == nil)
  }

  @Test func aSearchEndsAlthoughItsStartIsEvicted() throws {
    let row = try HotRow(cutsChains: false)
    try row.write(times: 600, bytes: 3000)
    row.shard.disk.cool()
    let result = row.read(at: row.versions[0], evicts: true)
    #expect(result.version == row.versions[0])
    #expect(row.stepCount < 600)
    // The history has at least 120 leaves, and most of them are read ahead.
    #expect(result.steps.count { $0 > 0 } < 30)
  }

  @Test func withCutsAnyVersionIsAFewStepsAway() throws {
    let row = try HotRow(cutsChains: true)
    try row.write(times: 3000)
    let samples = stride(from: 0, to: row.versions.count, by: 29).map { row.versions[$0] }
    for version in samples { #expect(row.read(at: version).version == version) }
    #expect(row.stepCount < 2 * Int(HistoryTotals.chainLength) * samples.count)
    row.shard.checkTotals()

    _ = row.shard.advance(0, retention: 1000)
    while !row.shard.advance(2000, retention: 1000) {}
    #expect(row.shard.entries().count == 1, "garbage collection removes the cuts")
    row.shard.checkTotals()
  }

  /// Release 1.2 must reach the same state hash, and rows that are written once need no index.
  @Test func chainsAreCutOnlyOnRequestAndOnlyIfTheyAreLong() throws {
    let uncut = try HotRow(cutsChains: false)
    try uncut.write(times: 500)
    let cold = try HotRow(cutsChains: true)
    for number in 0..<1000 { _ = try cold.shard.put(cold.table, "k\(number / 2)", #"{"v":"x"}"#) }
    for row in [uncut, cold] { #expect(!row.shard.entries().contains { $0.key[0] == HistoryKey.deletedKind }) }
  }

  @Test func theTotalsRecordThatChainsAreCut() throws {
    let totals = try HotRow(cutsChains: true).shard.machine.totals
    var writer = ByteWriter()
    totals.encode(into: &writer)
    #expect(writer.bytes[16] == 0b11)
    #expect(try decode(writer.bytes) { (reader) throws(DecodeError) in try ShardTotals(from: &reader) } == totals)
  }

  /// A batch may cut a row's chain, and then change or delete the row again.
  @Test func cutsWithinBatchesKeepEverySnapshot() throws {
    let row = try HotRow(cutsChains: true)
    let put = #"{"op":"put","table":"simple","key":"a","row":{"v":"x"}}"#
    let delete = #"{"op":"delete","table":"simple","key":"a"}"#
    let batches = [[put], [put, put], [put, put], [put], [put, delete, put], [put], [put], [put, delete]]
    var expected: [(snapshot: UInt64, exists: Bool)] = []
    for number in 0..<1200 {
      let operations = batches[number % batches.count]
      _ = try row.shard.batch(#"{"operations":[\#(operations.joined(separator: ","))]}"#)
      expected.append((row.shard.version, operations.last == put))
    }
    for (snapshot, exists) in expected { #expect(row.read(at: snapshot).version == (exists ? snapshot : nil)) }
    row.shard.checkTotals()
  }

  @Test(arguments: [false, true]) func aValidationReadsFewOfARowsTombstones(isDescending: Bool) throws {
    let row = try HotRow(cutsChains: false)
    for _ in 0..<5000 {
      try row.write(times: 1)
      _ = try row.shard.delete(row.table, "a")
    }
    let now = Timestamp(row.shard.version)
    let range = KeyRange(row.table, isDescending: isDescending)
    func check(since: Timestamp) -> ShardResponse {
      let id = TransactionID(begin: since, coordinator: NodeID(1), user: "ada")
      let request = ShardRequest(id, .checkRange(range, since: since, through: now))
      return row.shard.disk.read { (store) throws(PageMissing) in try row.shard.machine.read(request, store: store) }
    }
    row.shard.disk.cool()
    let loads = row.shard.disk.loads
    #expect(check(since: now) == .page([], covered: range))
    // The directory, the root, the first leaf, and both ends of at least ten leaves of tombstones.
    #expect(row.shard.disk.loads - loads <= 8)
    #expect(check(since: Timestamp(now.rawValue - 1)) == .conflict(Conflict(.changed, key: row.key, committedAt: now)))
  }

  /// The tombstones of the consumed rows fill over 50 leaves. Two rows are deleted after the snapshot.
  @Test(arguments: [false, true]) func aScanOfAQueueSkipsItsOldTombstones(isDescending: Bool) throws {
    let table = try makeTable(simple)
    var shard = Shard(of: table, span: ShardSpan(), coolPercent: 0)
    _ = shard.advance(0, retention: 1000)
    func name(_ number: Int) -> String { "\(10_000 + number)" + String(repeating: "x", count: 200) }
    let waiting = [1_000, 2_000, 3_000]
    for number in 0..<4_000 {
      _ = try shard.put(table, name(number), #"{"v":"job"}"#)
      if !waiting.contains(number) { _ = try shard.delete(table, name(number)) }
    }
    let snapshot = Timestamp(shard.version)
    for number in [1_000, 3_000] { _ = try shard.delete(table, name(number)) }
    let id = TransactionID(begin: snapshot, coordinator: NodeID(1), user: "ada")
    var keys: [[UInt8]] = []
    var rest: KeyRange? = KeyRange(table, isDescending: isDescending)
    let machine = shard.machine
    shard.disk.cool()
    let loads = shard.disk.loads
    while let range = rest {
      let request = ShardRequest(id, .scan(range, limit: 10, at: snapshot))
      let response = shard.disk.read { (store) throws(PageMissing) in try machine.read(request, store: store) }
      guard case .page(let rows, let covered) = response else { throw Rejection(.internal, "the scan was not served") }
      keys += rows.map { $0.key }
      rest = range.rest(after: covered)
    }
    let order: [Int] = isDescending ? [3_000, 2_000, 1_000] : waiting
    let expected = order.map { (number: Int) -> [UInt8] in StateKey.rowPrefix(table.id) + bytes(name(number)) + [0, 1] }
    #expect(keys == expected)
    #expect(shard.disk.loads - loads <= 35)
  }

  /// The next page of a scan starts just after the key of the last row, and so before that row's tombstones.
  @Test func aRangeAfterARowSkipsItsTombstones() throws {
    let row = try HotRow(cutsChains: false)
    for _ in 0..<5000 {
      try row.write(times: 1)
      _ = try row.shard.delete(row.table, "a")
    }
    let snapshot = Timestamp(row.versions[0])
    let id = TransactionID(begin: snapshot, coordinator: NodeID(1), user: "ada")
    let range = KeyRange(lower: row.key + [0], upper: StateKey.rowsEnd(of: row.table.id))
    let actions: [ShardRequest.Action] = [
      .scan(range, limit: 10, at: snapshot), .checkRange(range, since: snapshot, through: Timestamp(row.shard.version)),
    ]
    for action in actions {
      row.shard.disk.cool()
      let loads = row.shard.disk.loads
      let response = row.shard.disk.read { (store) throws(PageMissing) in
        try row.shard.machine.read(ShardRequest(id, action), store: store)
      }
      #expect(response == .page([], covered: range))
      #expect(row.shard.disk.loads - loads <= 8)
    }
  }
}
