import FSPrimitives
import FSStore
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Components that are slow or silent but have not failed, such as a slow disk or a partitioned leader.
@Suite struct GrayFailureTests {
  private let second = Nanoseconds.seconds(1)

  /// Returns the time until a disk with latency `write` is detected as slow under constant load, or nil if that does
  /// not happen within ten seconds.
  private func slow(after write: Nanoseconds) -> Nanoseconds? {
    var lag = DiskLag()
    var (committed, durable, now) = (LogIndex(1), LogIndex(1), Instant(nanoseconds: 1))
    let begun = now
    var writing: (index: LogIndex, done: Instant)?
    while now - begun < .seconds(10) {
      now = now + .milliseconds(1)
      committed = committed.next
      if let pending = writing, pending.done <= now { (durable, writing) = (pending.index, nil) }
      if writing == nil { writing = (committed, now + write) }
      if lag.observe(committed: committed, durable: durable, now: now) { return now - begun }
    }
    return nil
  }

  @Test func onlyAStalledPageReadIndicatesASlowDisk() {
    var stall = Stall<PageID>()
    let looks: [(page: UInt32?, milliseconds: UInt64)] = [
      (1, 0), (2, 400), (2, 800), (2, 900), (2, 950), (nil, 1000), (nil, 2000),
    ]
    let found = looks.map {
      stall.observe(awaiting: $0.page.map { PageID($0) }, now: .zero + .milliseconds($0.milliseconds))
    }
    #expect(found == [false, false, false, true, false, false, false])
  }

  @Test func aSlowDiskIsDetectedWithinTwoSecondsAndAFastOneNever() throws {
    #expect(slow(after: .milliseconds(1)) == nil)
    #expect(slow(after: .milliseconds(10)) == nil)
    #expect(try #require(slow(after: .milliseconds(100))) < .seconds(2))
    #expect(try #require(slow(after: .seconds(10))) < second)
  }

  @Test func aSingleDiskStallIsTolerated() {
    var lag = DiskLag()
    let start = Instant(nanoseconds: 1)
    var slow = lag.observe(committed: LogIndex(5), durable: LogIndex(4), now: start)
    slow = slow || lag.observe(committed: LogIndex(5), durable: LogIndex(5), now: start + .milliseconds(350))
    for index in 6...20 {
      let index = LogIndex(UInt64(index))
      slow = slow || lag.observe(committed: index, durable: index, now: start + second)
    }
    #expect(!slow && lag.mean < .milliseconds(10))
  }

  @Test func aLeaderWhoseDiskHangsTransfersLeadership() throws {
    let world = try Harness(3)
    let old = try world.elect()
    world.request(old, Harness.createTable)
    old.holdsLog = true
    #expect(world.reply(world.request(old, Harness.put(1)))?.status == 201, "the others are a majority")
    world.pass(second)
    let new = try world.leader()
    #expect(new !== old)
    #expect(old.notices.contains(.transferringLeadership(Harness.rows, to: new.identity.node, .slowDisk)))
    #expect(world.reply(world.request(old, Harness.put(2)))?.status == 200, "the old leader forwards requests")
  }

  @Test(arguments: [true, false]) func aLeaderWithOnlyReadsTransfersLeadershipIfPageReadsHang(hangs: Bool) throws {
    var limits = NodeLimits()
    limits.checkpointLogBytes = 1
    let world = try Harness(3, limits: limits)
    let first = try world.elect()
    world.request(first, Harness.createTable)
    let paths = (0..<200).map { RowPath(table: "t", key: Array("\($0)\(String(repeating: "k", count: 200))".utf8)) }
    for path in paths { world.request(first, .put(path, body: Array(#"{"v":1}"#.utf8), .none)) }
    world.pass(second)
    for index in world.machines.indices { try world.restart(index) }
    let old = try world.elect()
    world.pass(.seconds(5))
    old.losesPageReads = hangs
    let read = world.request(old, .get(paths[100], columns: nil))
    #expect((world.reply(read) == nil) == hangs)
    world.pass(second)
    #expect((try world.leader() !== old) == hangs)
    #expect(world.reply(world.request(old, .get(paths[100], columns: nil)))?.status == 200)
  }

  @Test func aLeaderThatCannotReadItsLogForAFollowerTransfersLeadership() throws {
    let world = try Harness(3, resources: .init(cacheBytesMax: 0))
    let old = try world.elect()
    world.request(old, Harness.createTable)
    let away = try #require(world.machines.first { $0 !== old })
    world.isolated = [away.identity.node.rawValue]
    for value in 0..<10 { world.request(old, Harness.put(value)) }
    world.pass(second)
    (old.holdsReads, world.isolated) = (true, [])
    world.pass(.seconds(2))
    #expect(try world.leader() !== old && away.node.rows.totals == old.node.rows.totals)
  }

  /// Commits need this leader's disk, so transferring leadership would not help.
  @Test func aSlowLeaderThatTheQuorumNeedsKeepsLeading() throws {
    let world = try Harness(3)
    let leader = try world.elect()
    world.request(leader, Harness.createTable)
    let other = try #require(world.machines.first { $0 !== leader })
    world.isolated = [other.identity.node.rawValue]
    leader.holdsLog = true
    world.request(leader, Harness.put(1))
    world.pass(second)
    #expect(leader.node.rows.isLeader)
  }

  @Test func aWriteForwardedToASilentLeaderFailsOnceASuccessorIsElected() throws {
    let world = try Harness(3)
    let old = try world.elect()
    world.request(old, Harness.createTable)
    let follower = try #require(world.machines.first { $0 !== old })
    world.isolated = [old.identity.node.rawValue]
    let id = world.request(follower, Harness.put(1))
    #expect(world.reply(id) == nil)
    let begun = world.now
    while !world.machines.contains(where: { $0 !== old && $0.node.rows.isLeader }) { world.pass(.milliseconds(10)) }
    world.pass(.milliseconds(20))
    #expect(world.reply(id)?.problem?.code == .outcomeUnknown)
    #expect(world.now - begun < .milliseconds(1500))
  }

  /// A slow disk is not a full disk: writes wait instead of failing for lack of space.
  @Test func writesWaitForSegmentsBeingCreated() throws {
    let world = try Harness(3)
    let leader = try world.elect()
    let table =
      #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"text"}],"primary_key":["k"]}"#
    world.request(leader, .createTable(body: Array(table.utf8)))
    for machine in world.machines { machine.holdsSegments = true }
    let body = Array("{\"v\":\"\(String(repeating: "x", count: 15_000))\"}".utf8)
    let writes = (0..<150).map { row in
      world.pass(.milliseconds(5))
      return world.request(leader, .put(RowPath(table: "t", key: Array("\(row)".utf8)), body: body, .none))
    }
    #expect(writes.contains { world.reply($0) == nil }, "the writes exceed the existing segments")
    for machine in world.machines { world.releaseSegments(of: machine) }
    world.pass(second)
    #expect(writes.allSatisfy { world.reply($0)?.status == 201 })
  }
}
