import FSEncoding
import FSPrimitives
import Testing

@testable import FSSchema
@testable import FSTables

/// The keys that a shard lists for the caches of SQL.
@Suite struct ChangedKeyTests {
  private let shard: TransactionShard
  private let start: Timestamp

  init() throws {
    shard = try TransactionShard()
    try shard.put("a")
    start = shard.now
    shard.machine.trackChanges(after: start)
  }

  private func keys(_ names: String...) -> Set<[UInt8]> { Set(names.map(shard.key)) }

  /// Returns nil if the shard declines.
  private func changes(since: Timestamp, upTo last: String = "z") throws -> Set<[UInt8]>? {
    let range = KeyRange(lower: shard.key("a"), upper: shard.key(last))
    let response = try shard.send(shard.begin(), .listChanges(range, since: since, through: shard.now))
    guard case .page(let rows, range) = response else {
      #expect(response == .declined)
      return nil
    }
    return Set(rows.map { $0.key })
  }

  @Test func aTableIsFollowedFromItsLastChangeBeforeTheFirstRequest() throws {
    let unlogged = try shard.put("b")
    #expect(try changes(since: start) == nil)
    #expect(try changes(since: unlogged) == [])
    try shard.put("c")
    #expect(try changes(since: unlogged) == keys("c"))
    #expect(try changes(since: start) == nil)
  }

  @Test func everyKindOfWriteIsListed() throws {
    #expect(try changes(since: start) == [])
    try shard.put("b")
    let middle = try shard.put("b")
    try shard.delete("a")
    try shard.send(shard.begin(), .commit([shard.write("c")], []))
    #expect(try changes(since: start) == keys("a", "b", "c"))
    #expect(try changes(since: middle) == keys("a", "c"))
    #expect(try changes(since: start, upTo: "c") == keys("a", "b"))
  }

  @Test func aWriteInTwoPhasesIsListedFromItsPrepareOn() throws {
    let id = shard.begin()
    let anchor = shard.key("b")
    try shard.send(id, .write(WriteRequest(key: anchor, rows: [shard.write("b")], anchor: anchor, prepares: false)))
    #expect(try changes(since: start) == [])
    let timestamp = try shard.prepare(id, [shard.write("c", generation: 1)], anchor: anchor)
    #expect(try changes(since: start) == keys("b", "c"))
    _ = try shard.decide(id, anchor: anchor, at: timestamp)
    #expect(try changes(since: start) == keys("b", "c"))
  }

  @Test func theRowsOfARunAreListed() throws {
    #expect(try changes(since: start) == [])
    let id = shard.begin()
    let anchor = shard.key("a")
    let row = try #require(try shard.write("a").row)
    var run = SortedRun()
    for name in ["a", "b", "c"] { withBytes(shard.key(name), row) { run.append(.put, key: $0, row: $1) } }
    try shard.send(id, .stage(RunRequest(run, generation: 0, attempt: 0, anchor: anchor)))
    try shard.send(id, .write(WriteRequest(key: anchor, rows: [], anchor: anchor, prepares: true)))
    let timestamp = shard.now
    try shard.send(id, .decide(CommitDecision(anchor: anchor, timestamp: timestamp, participants: [], result: nil)))
    for _ in 0..<3 where shard.totals.participants > 0 { try shard.send(id, .resolve(anchor, committedAt: timestamp)) }
    #expect(shard.totals.participants == 0)
    #expect(try changes(since: start) == keys("a", "b", "c"))
  }

  @Test func theLogKeepsTheLatestChangesOfAllItsTables() {
    let log = ChangedKeyLog()
    var busy = ChangedKeyLog.Link(unloggedThrough: Timestamp(1))
    let quiet = [UInt8(7)].withBytes { log.append($0, at: Timestamp(2), after: busy) }
    let last = UInt64(2 + 2 * ChangedKeyLog.entriesMax)
    func key(_ version: UInt64) -> [UInt8] { Array(String(version).utf8) }
    for version in 3...last {
      if version == last { #expect(log.keys(through: quiet, after: Timestamp(1), countMax: 1) == [[7]]) }
      busy = key(version).withBytes { log.append($0, at: Timestamp(version), after: busy) }
    }
    #expect(log.keys(through: quiet, after: Timestamp(1), countMax: 1) == nil)
    #expect(log.keys(through: quiet, after: Timestamp(2), countMax: 1) == [])
    #expect(log.keys(through: busy, after: Timestamp(last - 2), countMax: 2) == [key(last), key(last - 1)])
    #expect(log.keys(through: busy, after: Timestamp(last - 3), countMax: 2) == nil)
    #expect(log.keys(through: busy, after: Timestamp(1), countMax: .max) == nil)
  }
}
