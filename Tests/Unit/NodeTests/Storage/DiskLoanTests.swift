import FSPlacement
import FSPrimitives
import Testing

import struct FSTables.ShardRequest
import enum FSTables.StateKey
import struct FSTables.TransactionID
import struct FSTables.VersionRange

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStore
@testable import FSStreams

/// Lanes that borrow their disk space from one pool. A cluster of one node stands for each lane.
@Suite struct DiskLoanTests {
  private final class Ledger {
    var value: DiskLedger

    init(_ value: DiskLedger) { self.value = value }
  }

  private final class Access: DiskPool, @unchecked Sendable {
    let ledger: Ledger
    let lane: Int

    init(_ ledger: Ledger, lane: Int) { (self.ledger, self.lane) = (ledger, lane) }

    func settle(_ request: DiskLedger.Request) -> DiskLedger.Statement { ledger.value.settle(request, for: lane) }
  }

  private final class Lanes {
    static let partPages = 512
    let ledger: Ledger
    var worlds: [Harness] = []
    private var nextKey = 0

    init(_ count: Int, retention: Nanoseconds = .zero) throws {
      ledger = Ledger(DiskLedger(laneCount: count, pages: count * Self.partPages))
      var limits = NodeLimits()
      (limits.compaction.interval, limits.compaction.pagesMin) = (.seconds(1), 32)
      for lane in 0..<count {
        var resources = Harness.Resources(logBytesMax: 64 << 20)
        resources.pagesMax = { _ in UInt32(Self.partPages) }
        resources.versions = { _ in .release }
        resources.diskPool = { [ledger] _ in Access(ledger, lane: lane) }
        worlds.append(try Harness(1, limits: limits, resources: resources, retention: retention))
      }
      for world in worlds {
        let machine = try world.elect()
        for name in ["a", "b"] {
          let table =
            #"{"name":"\#(name)","columns":[{"name":"k","type":"int64"},{"name":"s","type":"text"}],"primary_key":["k"]}"#
          world.request(machine, .createTable(body: Array(table.utf8)))
        }
      }
      pass(.seconds(1))
    }

    var limit: Int { ledger.value.pages }
    var filePages: [Int] { worlds.map { $0.machines[0].files.pages.count / Store.pageBytes } }

    func node(_ lane: Int) -> Node { worlds[lane].machines[0].node }
    func livePages(_ lane: Int) -> Int { node(lane).storeStatistics.livePages }

    func pass(_ time: Nanoseconds) {
      for _ in 0..<time.rawValue / Nanoseconds.milliseconds(250).rawValue {
        for world in worlds { world.pass(.milliseconds(250)) }
      }
    }

    func request(_ operation: Operation, in lane: Int) throws -> Problem? {
      let world = worlds[lane]
      let id = world.request(world.machines[0], operation)
      if world.reply(id) == nil { pass(.milliseconds(500)) }
      return try #require(world.reply(id)).problem
    }

    /// Writes a new row of about four pages.
    func write(in lane: Int, table: String = "a") throws -> Problem? {
      nextKey += 1
      let body = Array("{\"s\":\"\(String(repeating: "x", count: 60_000))\"}".utf8)
      return try request(.put(RowPath(table: table, key: Array("\(nextKey)".utf8)), body: body, .none), in: lane)
    }

    /// Writes to the lanes in turn until each has rejected a write, and checks the limit after every write.
    func fill(_ lanes: [Int], table: String = "a") throws {
      var open = lanes
      for _ in 0..<limit where !open.isEmpty {
        open = try open.filter { try write(in: $0, table: table) == nil }
        try #require(filePages.reduce(0, +) <= limit, "\(filePages)")
      }
      for lane in lanes { #expect(node(lane).shortage == .pages, "lane \(lane) of \(filePages)") }
    }

    /// Sends a request for a transaction without intents to the first shard of table `a` in each lane. No time passes, so no lane
    /// reviews its loan between two of them. Returns the error of each.
    func requestInAll(_ action: ([UInt8]) -> ShardRequest.Action) throws -> [Problem?] {
      try worlds.map { world in
        let node: Node = world.machines[0].node
        let table = try #require(node.catalog.table(named: "a"))
        let history = node.view(of: node.catalog.firstShard(of: table.id))?.totals.history
        try #require(history?.isRetained == true, "only then does an intent count for its whole worst case")
        let id = TransactionID(begin: Timestamp(1), coordinator: NodeID(1), user: "ada")
        let request = world.request(world.machines[0], .shard(ShardRequest(id, action(StateKey.rowPrefix(table.id)))))
        return try #require(world.reply(request)).problem
      }
    }

    func restart(limit: Int) throws {
      ledger.value = DiskLedger(laneCount: worlds.count, pages: limit)
      for world in worlds.reversed() {
        try world.restart(0)
        _ = try world.elect()
      }
      pass(.seconds(1))
    }
  }

  @Test func oneLaneTakesMostOfTheSpaceAndKeepsItAfterARestart() throws {
    let lanes = try Lanes(4)
    let capacity = lanes.node(1).spaceBudget.capacityBytes
    try lanes.fill([0])
    #expect(lanes.livePages(0) > 2 * Lanes.partPages, "\(lanes.livePages(0)) of \(lanes.filePages)")
    #expect(try lanes.write(in: 1) == nil, "a lane keeps its minimum")
    lanes.pass(.seconds(1))
    let reports = (0..<4).map { lanes.node($0).spaceBudget.diskUse }
    #expect(reports.allSatisfy { $0.percent >= 90 }, "the scheduler sees a full node: \(reports)")
    #expect(lanes.node(1).spaceBudget.capacityBytes >= capacity, "the size at which a database is detached stays")
    try lanes.restart(limit: lanes.limit)
    try lanes.fill([1, 2, 3, 0])
    #expect(lanes.livePages(0) > 2 * Lanes.partPages)
  }

  /// The dropped table is at the start of its file, and too small for the compactor to act unless space is contended.
  @Test func theSpaceOfADroppedTableServesAnotherLane() throws {
    let lanes = try Lanes(4)
    for _ in 0..<45 { #expect(try lanes.write(in: 0, table: "b") == nil) }
    try lanes.fill([0])
    try lanes.fill([1, 2, 3])
    let before = lanes.livePages(1)
    #expect(try lanes.request(.dropTable("b"), in: 0) == nil)
    lanes.pass(.seconds(5))
    try lanes.fill([1])
    #expect(lanes.livePages(1) > before + 20, "\(before) before, now \(lanes.livePages(1)) of \(lanes.filePages)")
  }

  @Test func everyLaneCanDropATableAfterAllHaveCompeted() throws {
    let lanes = try Lanes(3)
    try lanes.fill([0, 1, 2])
    for lane in 0..<3 { #expect(try lanes.request(.dropTable("a"), in: lane) == nil) }
    lanes.pass(.seconds(12))
    try lanes.fill([2], table: "b")
    #expect(lanes.livePages(2) > Lanes.partPages, "\(lanes.filePages)")
  }

  @Test func aLoweredLimitRejectsWritesUntilTheFilesFit() throws {
    let lanes = try Lanes(3)
    for _ in 0..<150 { #expect(try lanes.write(in: 0) == nil) }
    try lanes.restart(limit: 900)
    #expect(try lanes.write(in: 0)?.code == .diskFull)
    #expect(try lanes.request(.dropTable("a"), in: 0) == nil)
    lanes.pass(.seconds(8))
    #expect(lanes.filePages.reduce(0, +) <= 900, "\(lanes.filePages)")
    #expect(try lanes.write(in: 0, table: "b") == nil)
  }

  /// The worst case of the batch is several times what the lane holds.
  @Test func aLargeBatchBorrowsAtOnceAndRepaysOnceItIsApplied() throws {
    let lanes = try Lanes(4)
    let puts = (0..<100).map { #"{"op":"put","table":"a","key":\#($0),"row":{"s":"x"}}"# }.joined(separator: ",")
    #expect(lanes.node(0).pageFileQuota < 400)
    #expect(try lanes.request(.batch(body: Array(#"{"operations":[\#(puts)]}"#.utf8)), in: 0) == nil)
    #expect(lanes.node(0).pageFileQuota > 800)
    lanes.pass(.seconds(3))
    #expect(lanes.node(0).pageFileQuota < 400)
  }

  /// A search for a transaction's status sends these aborts.
  @Test func abortsWithoutIntentsInAllLanesLeaveThePoolToOthers() throws {
    let lanes = try Lanes(8, retention: .seconds(10))
    lanes.pass(.seconds(3))
    let before = (0..<8).map { lanes.node($0).pageFileQuota }
    #expect(try lanes.requestInAll { .abort($0) }.allSatisfy { $0 == nil })
    let borrowed = (0..<8).map { lanes.node($0).pageFileQuota - before[$0] }
    #expect(borrowed.allSatisfy { $0 < 200 }, "a quarter of the pool is about 600 pages: \(borrowed)")
  }

  /// Each lane last saw the whole pool, and eight quarters of that do not fit.
  @Test func simultaneousCommandsInAllLanesAreCutToFitWhatIsLeftOfThePool() throws {
    let lanes = try Lanes(8, retention: .seconds(10))
    lanes.pass(.seconds(3))
    let before = lanes.node(0).pageFileQuota
    let problems = try lanes.requestInAll { .resolve($0, committedAt: nil) }
    #expect(problems.allSatisfy { $0 == nil }, "\(problems)")
    #expect(lanes.node(0).pageFileQuota > before + 300, "the first lane takes its quarter")
  }

  @Test func aLaneReturnsWhatItPreallocatedForALargeCommandWhenAnotherNeedsIt() throws {
    let lanes = try Lanes(3)
    #expect(throws: PrepareFailure.self) { try lanes.node(0).lane.store.reserve(0, keepsFree: 500) }
    lanes.pass(.seconds(6))
    #expect(lanes.filePages[0] > 500, "the pool is ample")
    try lanes.fill([1])
    lanes.pass(.seconds(8))
    #expect(lanes.filePages[0] < 300, "\(lanes.filePages)")
    #expect(try lanes.write(in: 1) == nil)
  }
}
