import FSPrimitives
import FSRaft
import Testing

@testable import FSNode

/// A node that comes back catches up in the background, and at full speed as soon as somebody waits for it.
@Suite struct CatchingUpTests {
  private static let missed = 200

  private func put(_ key: Int) -> Operation {
    .put(RowPath(table: "t", key: Array("k\(key)".utf8)), body: Array("{\"v\":\(key)}".utf8), .none)
  }

  private func lag(_ follower: Harness.Machine, behind leader: Harness.Machine) -> Int {
    Int(leader.node.rows.raft.lastIndex.rawValue - follower.node.rows.raft.lastIndex.rawValue)
  }

  /// One entry in a message, and twenty messages a second.
  private func leaveBehind(
    cacheBytesMax: Int = 1 << 20, _ change: (inout NodeLimits) -> Void = { _ in }
  ) throws -> (world: Harness, leader: Harness.Machine, away: Harness.Machine) {
    var limits = NodeLimits()
    limits.catchUpBytesPerSecond = 20
    change(&limits)
    let world = try Harness(3, limits: limits, room: .init(cacheBytesMax: cacheBytesMax, appendBytesMax: 1))
    let leader = try world.elect()
    world.request(leader, Harness.createTable)
    world.pass(.milliseconds(100))
    // The one that would be asked first to take over.
    let away = world.machines.first { $0.identity.node > leader.identity.node } ?? world.machines[0]
    world.isolated = [away.identity.node.rawValue]
    for key in 0..<Self.missed { world.request(leader, put(key)) }
    world.pass(.seconds(1))
    world.isolated = []
    for _ in 0..<100 where lag(away, behind: leader) == Self.missed { world.pass(.milliseconds(10)) }
    return (world, leader, away)
  }

  @Test(arguments: [0, 1 << 20]) func itGainsAtTheRateAndArrives(cacheBytesMax: Int) throws {
    let (world, leader, away) = try leaveBehind(cacheBytesMax: cacheBytesMax)
    let before = lag(away, behind: leader)
    world.pass(.seconds(2))
    #expect((35...41).contains(before - lag(away, behind: leader)))
    #expect(world.machines.filter(\.node.onlyCatchesUp).map(\.identity.node) == [away.identity.node])
    world.pass(.seconds(10))
    #expect(away.node.rows.totals == leader.node.rows.totals && leader.node.catchUpPacer.catchingUp.turnDueAt == .never)
    #expect(!away.node.onlyCatchesUp)
  }

  @Test func aNodeThatAnswersWritesDoesMoreThanCatchUp() throws {
    let (world, leader, _) = try leaveBehind()
    world.pass(.seconds(1))
    leader.node.applier.noteStepOfCatchingUp()
    #expect(leader.node.onlyCatchesUp)
    world.request(leader, put(0))
    #expect(!leader.node.onlyCatchesUp)
  }

  @Test func writesThatComeFasterThanTheRateDoNotLeaveItFurtherBehind() throws {
    let (world, leader, away) = try leaveBehind()
    let before = lag(away, behind: leader)
    for key in 0..<100 {
      #expect(world.reply(world.request(leader, put(key)))?.status == 200)
      world.pass(.milliseconds(10))
    }
    #expect((15...21).contains(before - lag(away, behind: leader)))
  }

  @Test func aWriteThatNeedsItDoesNotWaitForTheRate() throws {
    let (world, leader, away) = try leaveBehind()
    let other = try #require(world.machines.first { $0 !== leader && $0 !== away })
    world.isolated = [other.identity.node.rawValue]
    let write = world.request(leader, put(0))
    #expect(world.reply(write) == nil)
    world.pass(.milliseconds(250))
    #expect(world.reply(write)?.status == 200)
  }

  @Test func norDoesAHandOverToIt() throws {
    let (world, leader, away) = try leaveBehind()
    leader.node.raftDriver.stepRaft(leader.node.rows, .transferRequested(away.node.settings.me))
    world.pass(.milliseconds(250))
    #expect(away.node.rows.isLeader)
  }

  @Test func aNodeThatStopsHandsOverToTheOther() throws {
    let (world, leader, away) = try leaveBehind()
    let other = try #require(world.machines.first { $0 !== leader && $0 !== away })
    try #require(leader.node.rows.raft.isCatchingUp(away.node.settings.me))
    world.tell(leader, .drainRequested)
    world.pass(.milliseconds(20))
    #expect(other.node.rows.isLeader)
  }

  @Test func aFollowerReadThereIsAnsweredMeanwhile() throws {
    let (world, leader, away) = try leaveBehind()
    let read = world.request(away, .follower(.get(RowPath(table: "t", key: Array("k199".utf8)), columns: nil)))
    world.pass(.milliseconds(20))
    #expect(world.reply(read)?.status == 200 && lag(away, behind: leader) > 100)
  }

  @Test func theRateIsGivenUpBeforeTheLogIs() throws {
    let (world, leader, away) = try leaveBehind { $0.logKeptBytesMax = 800 << 10 }
    for key in 0..<100 where lag(away, behind: leader) > 0 { world.request(leader, put(key)) }
    world.pass(.milliseconds(500))
    #expect(lag(away, behind: leader) == 0 && away.node.statistics.snapshotsInstalled == 0)
  }

  /// It has started anew on a log of which its checkpoint holds nothing, and replays 50 commands a second.
  private func restartBehind() throws -> (world: Harness, leader: Harness.Machine, back: Harness.Machine) {
    let (world, leader, back) = try leaveBehind {
      ($0.recoveredBytesMax, $0.applyBytesMax, $0.replayBytesPerSecond) = (0, 1, 55_000)
    }
    world.pass(.seconds(4))
    try world.restart(try #require(world.machines.firstIndex { $0 === back }))
    for _ in 0..<100 where !back.node.applier.isReplayPaced(back.node.rows) { world.pass(.milliseconds(5)) }
    return (world, leader, back)
  }

  @Test func itReplaysItsOwnLogAtARate() throws {
    let (world, leader, back) = try restartBehind()
    let before = back.node.rows.appliedIndex.rawValue
    world.pass(.milliseconds(500))
    #expect((15...26).contains(back.node.rows.appliedIndex.rawValue - before))
    #expect(back.node.applier.applyDeadline > world.now && back.node.hasMoreToApply)
    world.pass(.seconds(10))
    #expect(back.node.rows.totals == leader.node.rows.totals)
  }

  @Test func andAtFullSpeedOnceItHasTheLeaders() throws {
    let (world, leader, back) = try restartBehind()
    #expect(back.node.applier.isReplayPaced(back.node.rows))
    leader.node.raftDriver.stepRaft(leader.node.rows, .transferRequested(back.node.settings.me))
    world.settle()
    #expect(
      back.node.rows.appliedIndex < back.node.rows.apply.recoveredIndex && back.node.applier.applyDeadline == world.now)
  }
}
