import FSPrimitives
import FSRaft
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// A returning node catches up at a limited rate, and at full speed as soon as a request depends on it.
@Suite struct CatchingUpTests {
  private static let missed = 200

  private func put(_ key: Int) -> Operation {
    .put(RowPath(table: "t", key: Array("k\(key)".utf8)), body: Array("{\"v\":\(key)}".utf8), .none)
  }

  private func lag(_ follower: Harness.Machine, behind leader: Harness.Machine) -> Int {
    Int(leader.node.rows.raft.lastIndex.rawValue - follower.node.rows.raft.lastIndex.rawValue)
  }

  /// Makes a follower lag. It then receives one entry per message and twenty messages per second.
  private func makeLaggingFollower(
    cacheBytesMax: Int = 1 << 20, _ change: (inout NodeLimits) -> Void = { _ in }
  ) throws -> (world: Harness, leader: Harness.Machine, away: Harness.Machine) {
    var limits = NodeLimits()
    limits.catchUpBytesPerSecond = 20
    change(&limits)
    let world = try Harness(3, limits: limits, resources: .init(cacheBytesMax: cacheBytesMax, appendBytesMax: 1))
    let leader = try world.elect()
    world.request(leader, Harness.createTable)
    world.pass(.milliseconds(100))
    // This follower would be the first choice for a leadership transfer.
    let away = world.machines.first { $0.identity.node > leader.identity.node } ?? world.machines[0]
    world.isolated = [away.identity.node.rawValue]
    for key in 0..<Self.missed { world.request(leader, put(key)) }
    world.pass(.seconds(1))
    world.isolated = []
    for _ in 0..<100 where lag(away, behind: leader) == Self.missed { world.pass(.milliseconds(10)) }
    return (world, leader, away)
  }

  @Test(arguments: [0, 1 << 20]) func aFollowerCatchesUpAtTheConfiguredRate(cacheBytesMax: Int) throws {
    let (world, leader, away) = try makeLaggingFollower(cacheBytesMax: cacheBytesMax)
    let before = lag(away, behind: leader)
    world.pass(.seconds(2))
    #expect((35...41).contains(before - lag(away, behind: leader)))
    #expect(world.machines.filter(\.node.isOnlyCatchingUp).map(\.identity.node) == [away.identity.node])
    world.pass(.seconds(10))
    #expect(away.node.rows.totals == leader.node.rows.totals && leader.node.catchUpPacer.catchingUp.turnDueAt == .never)
    #expect(!away.node.isOnlyCatchingUp)
  }

  @Test func aNodeThatServesWritesIsNotOnlyCatchingUp() throws {
    let (world, leader, _) = try makeLaggingFollower()
    world.pass(.seconds(1))
    leader.node.applier.noteCatchUpProgress()
    #expect(leader.node.isOnlyCatchingUp)
    world.request(leader, put(0))
    #expect(!leader.node.isOnlyCatchingUp)
  }

  @Test func writesFasterThanTheRateDoNotIncreaseTheLag() throws {
    let (world, leader, away) = try makeLaggingFollower()
    let before = lag(away, behind: leader)
    for key in 0..<100 {
      #expect(world.reply(world.request(leader, put(key)))?.status == 200)
      world.pass(.milliseconds(10))
    }
    #expect((15...21).contains(before - lag(away, behind: leader)))
  }

  @Test func aWriteThatNeedsTheFollowerBypassesTheRateLimit() throws {
    let (world, leader, away) = try makeLaggingFollower()
    let other = try #require(world.machines.first { $0 !== leader && $0 !== away })
    world.isolated = [other.identity.node.rawValue]
    let write = world.request(leader, put(0))
    #expect(world.reply(write) == nil)
    world.pass(.milliseconds(250))
    #expect(world.reply(write)?.status == 200)
  }

  @Test func aLeadershipTransferBypassesTheRateLimit() throws {
    let (world, leader, away) = try makeLaggingFollower()
    leader.node.raftDriver.stepRaft(leader.node.rows, .transferRequested(away.node.settings.me))
    world.pass(.milliseconds(250))
    #expect(away.node.rows.isLeader)
  }

  @Test func aDrainingLeaderTransfersToTheUpToDateFollower() throws {
    let (world, leader, away) = try makeLaggingFollower()
    let other = try #require(world.machines.first { $0 !== leader && $0 !== away })
    try #require(leader.node.rows.raft.isCatchingUp(away.node.settings.me))
    world.deliver(leader, .drainRequested)
    world.pass(.milliseconds(20))
    #expect(other.node.rows.isLeader)
  }

  @Test func aLaggingFollowerServesFollowerReads() throws {
    let (world, leader, away) = try makeLaggingFollower()
    let read = world.request(away, .follower(.get(RowPath(table: "t", key: Array("k199".utf8)), columns: nil)))
    world.pass(.milliseconds(20))
    #expect(world.reply(read)?.status == 200 && lag(away, behind: leader) > 100)
  }

  @Test func theRateLimitIsLiftedBeforeTheLogIsTruncated() throws {
    let (world, leader, away) = try makeLaggingFollower { $0.logRetainedBytesMax = 800 << 10 }
    for key in 0..<100 where lag(away, behind: leader) > 0 { world.request(leader, put(key)) }
    world.pass(.milliseconds(500))
    #expect(lag(away, behind: leader) == 0 && away.node.statistics.snapshotsInstalled == 0)
  }

  /// Restarts the lagging follower with a log that its checkpoint does not cover. It replays 50 commands per second.
  private func restartLaggingFollower() throws -> (world: Harness, leader: Harness.Machine, back: Harness.Machine) {
    let (world, leader, back) = try makeLaggingFollower {
      ($0.recoveredBytesMax, $0.turnWork, $0.replayBytesPerSecond) = (0, .command, 50 << 10)
    }
    world.pass(.seconds(4))
    try world.restart(try #require(world.machines.firstIndex { $0 === back }))
    for _ in 0..<100 where !back.node.applier.isReplayPaced(back.node.rows) { world.pass(.milliseconds(5)) }
    return (world, leader, back)
  }

  @Test func aRestartedFollowerReplaysItsLogAtALimitedRate() throws {
    let (world, leader, back) = try restartLaggingFollower()
    let before = back.node.rows.appliedIndex.rawValue
    world.pass(.milliseconds(500))
    #expect((15...26).contains(back.node.rows.appliedIndex.rawValue - before))
    #expect(back.node.applier.applyDeadline > world.now && back.node.hasMoreToApply)
    world.pass(.seconds(10))
    #expect(back.node.rows.totals == leader.node.rows.totals)
  }

  @Test func replayRunsAtFullSpeedOnceTheFollowerHasTheLeadersLog() throws {
    let (world, leader, back) = try restartLaggingFollower()
    #expect(back.node.applier.isReplayPaced(back.node.rows))
    leader.node.raftDriver.stepRaft(leader.node.rows, .transferRequested(back.node.settings.me))
    world.settle()
    #expect(
      back.node.rows.appliedIndex < back.node.rows.apply.recoveredIndex && back.node.applier.applyDeadline == world.now)
  }
}
