import FSPrimitives
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

private func at(_ milliseconds: UInt64) -> Instant { .zero + .milliseconds(milliseconds) }

@Suite struct ApplyDelayTests {
  private var delay = ApplyDelay()
  private var delays = DecimalHistogram()

  private mutating func update(committed: UInt64, applied: UInt64, at time: UInt64) {
    delay.update(committed: LogIndex(committed), applied: LogIndex(applied), at: at(time), delays: &delays)
  }

  @Test mutating func theAgeIsThatOfTheOldestUnappliedEntry() {
    update(committed: 7, applied: 4, at: 10)
    update(committed: 9, applied: 4, at: 30)
    #expect(delay.age(at: at(35)) == .milliseconds(25))
    update(committed: 9, applied: 6, at: 40)
    #expect(delay.age(at: at(40)) == .milliseconds(30))
    update(committed: 9, applied: 8, at: 50)
    #expect(delay.age(at: at(50)) == .milliseconds(20))
    update(committed: 9, applied: 9, at: 60)
    #expect(delay.age(at: at(1000)) == .zero)
    // Entries 5 and 6 have waited for 30 ms, 7 for 40, 8 for 20 and 9 for 30.
    #expect(delays.count == 5 && delays.sum == 150_000_000)
  }

  /// An entry is committed every millisecond, and applied a second later.
  @Test mutating func aSteadyBacklogKeepsItsAgeWithinASixteenth() {
    for time in UInt64(1)...20_000 {
      update(committed: time, applied: time - min(time, 1000), at: time)
      guard time > 1000 else { continue }
      let age = delay.age(at: at(time))
      guard age < .milliseconds(999) || age > .milliseconds(1070) else { continue }
      Issue.record("the age is \(age.wholeMilliseconds) ms at \(time) ms")
      return
    }
    #expect(delays.count == 19_000)
  }

  @Test mutating func aBoundBelongsToItsBucket() {
    for microseconds: UInt64 in [0, 100, 1000, 1001, 61_000_000] { delays.record(.microseconds(microseconds)) }
    var counts: [UInt64: UInt64] = [:]
    delays.forEachCumulative { counts[$0 / 1000] = $1 }
    #expect(counts[100] == 2 && counts[1000] == 3 && counts[2500] == 4 && counts[60_000_000] == 4 && delays.count == 5)
  }
}

@Suite struct ApplyBacklogSurveyTests {
  private func backlogs(of machine: Harness.Machine) -> [ApplyBacklog] {
    machine.node.applyBacklogs(ageMin: .milliseconds(250), countMax: 8)
  }

  @Test func aFollowerThatWaitsForAPageIsDescribedWhileItWaits() throws {
    let world = try Harness(3)
    let first = try world.elect()
    world.request(first, Harness.createTable)
    let paths = (0..<200).map { RowPath(table: "t", key: Array("\($0)\(String(repeating: "k", count: 200))".utf8)) }
    for path in paths { world.request(first, .put(path, body: Array(#"{"v":1}"#.utf8), .none)) }
    world.pass(.seconds(1))
    let leader = try world.leader()
    let follower = try #require(world.machines.first { $0 !== leader })
    let appliedBefore = leader.node.applyDelays.count

    follower.node.checkpointer.requestCheckpoints(1)
    world.pass(.seconds(15))
    follower.node.lane.store.evictAll()
    follower.losesPageReads = true
    world.request(leader, .put(paths[100], body: Array(#"{"v":2}"#.utf8), .none))
    world.pass(.seconds(2))
    world.deliver(follower, .tick)
    let backlog = try #require(backlogs(of: follower).first { $0.shard == Harness.rows })
    #expect(backlog.cause == ApplyBacklog.Cause(work: .write, resource: .pageReads, table: "t"))
    #expect(!backlog.isLeader && backlog.entryCount >= 1 && backlog.age >= .seconds(1))
    #expect(follower.node.oldestApplyDelay >= backlog.age)
    #expect(backlogs(of: leader).isEmpty && leader.node.oldestApplyDelay == .zero)
    #expect(leader.node.applyDelays.count > appliedBefore)
  }

  @Test func theDelayIsRecordedWhenTheBacklogEnds() throws {
    let world = try ShardTests.World { $0.placement.balances = false }
    let follower = try #require(world.harness.machines.first { !$0.node.rows.isLeader })
    follower.node.rows.apply.awaitedPage = .init(1)
    try world.fill(1)
    world.harness.pass(.seconds(2))
    world.harness.deliver(follower, .tick)
    #expect(backlogs(of: follower).map(\.cause.resource) == [.pageReads])
    let before = follower.node.applyDelays.sum
    follower.node.rows.apply.awaitedPage = nil
    world.harness.deliver(follower, .tick)
    world.harness.pass(.milliseconds(300))
    #expect(backlogs(of: follower).isEmpty && follower.node.applyDelays.sum - before >= 1_000_000_000)
  }
}
