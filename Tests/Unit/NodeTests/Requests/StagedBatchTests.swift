import FSPrimitives
import Testing

import struct FSTables.IdempotencyKey

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// A batch that is written to the log in parts is atomic like any other batch.
@Suite struct StagedBatchTests {
  private typealias Machine = Harness.Machine
  private let world: Harness
  private let leader: Machine
  private let follower: Machine

  /// Each part has one row, each turn applies one command, and a checkpoint begins whenever possible.
  init() throws {
    var limits = NodeLimits()
    (limits.partOperations, limits.turnWork, limits.checkpointLogBytes) = (1, .command, 1)
    (limits.stagedBytesMax, limits.deadlineMax, limits.idempotencyTime) = (2000, .seconds(3), .seconds(10))
    world = try Harness(3, limits: limits)
    world.request(try world.elect(), Harness.createTable)
    let leader = try world.elect()
    (self.leader, follower) = (leader, try #require(world.machines.first { $0 !== leader }))
  }

  private func batch(_ value: Int, keys: [String] = ["a", "b", "c"]) -> Operation {
    let puts = keys.map { #"{"op":"put","table":"t","key":"\#($0)","row":{"v":\#(value)}}"# }
    return .batch(body: Array(#"{"operations":[\#(puts.joined(separator: ","))]}"#.utf8))
  }

  private let lookup = Operation.lookup(body: Array(#"{"table":"t","keys":["a","b","c"]}"#.utf8))

  private func awaitReply(to id: UInt64) throws -> Reply {
    for _ in 0..<600 where world.reply(id) == nil { world.pass(.milliseconds(5)) }
    return try #require(world.reply(id))
  }

  /// Returns the distinct values that a lookup found.
  private func values(of id: UInt64) throws -> Set<UInt8> {
    let reply = try awaitReply(to: id)
    #expect(reply.status == 200)
    return Set(reply.body.filter { (0x30...0x39).contains($0) }.map { $0 - 0x30 })
  }

  private func pass(until isReached: () -> Bool) throws {
    for _ in 0..<200 where !isReached() { world.pass(.milliseconds(5)) }
    try #require(isReached())
  }

  @Test func batchesOfAShardAreSerializedAndOtherWritesContinue() throws {
    let ids = [world.begin(leader, batch(1)), world.begin(follower, batch(2)), world.begin(leader, Harness.put(3))]
    #expect(try ids.map { try awaitReply(to: $0).status } == [200, 200, 201])
    #expect(try values(of: world.request(follower, lookup)) == [2])
    #expect(leader.node.statistics.batchesStaged == 2 && leader.node.rows.totals.idempotency.bytes == 0)
  }

  @Test func noReadSeesAPartialBatch() throws {
    _ = try awaitReply(to: world.request(leader, batch(1)))
    #expect(try values(of: world.request(leader, lookup)) == [1])
    #expect(try values(of: world.request(follower, .follower(lookup))) == [1])
    world.request(leader, batch(2))
    var reads: [UInt64] = []
    for _ in 0..<40 {
      reads += [world.request(follower, .follower(lookup)), world.request(leader, .follower(lookup))]
      world.pass(.milliseconds(5))
    }
    #expect(Set(try reads.map(values)) == [[1], [2]])
  }

  @Test func aRestartResumesFromACheckpointBetweenTwoParts() throws {
    world.request(leader, batch(1))
    try pass { follower.node.rows.totals.rows == 1 }
    let checkpoints = follower.checkpoints
    follower.node.checkpointer.requestCheckpoints(1)
    world.settle()
    try #require(follower.checkpoints > checkpoints && follower.node.rows.totals.rows < 3)
    try world.restart(try #require(world.machines.firstIndex { $0 === follower }))
    #expect(try values(of: world.request(follower, .follower(lookup))) == [1])
    #expect(follower.node.rows.totals == leader.node.rows.totals)
  }

  @Test func partsLeftByADeposedLeaderAreInvisibleAndExpire() throws {
    world.interceptor = { [unowned world, leader, follower] _, payload in
      if follower.node.rows.totals.idempotency.bytes > 0 { world.isolated = [leader.identity.node.rawValue] }
      return payload
    }
    let id = world.request(leader, batch(1, keys: ["a", "b", "c", "d", "e"]))
    let next = try world.elect()
    #expect(try awaitReply(to: id).problem?.retry == .later && next.node.rows.totals.idempotency.bytes > 0)
    world.pass(.seconds(7))
    #expect(next.node.rows.totals.rows == 0 && next.node.rows.totals.idempotency.bytes == 0)
  }

  @Test func aBatchFollowsALeadershipTransferAndTakesEffectOnce() throws {
    let once = Operation.idempotent(IdempotencyKey(user: "ada", key: [65]), batch(1))
    let third = try #require(world.machines.first { $0 !== leader && $0 !== follower })
    let ids = [world.begin(third, once), world.begin(leader, batch(2, keys: ["d", "e"]))]
    world.deliver(leader, .turnEnded)
    world.request(leader, .transferLeadership(Harness.rows, to: follower.identity.node))
    _ = try awaitReply(to: ids[0])
    #expect(try awaitReply(to: ids[1]).status == 200)
    let (first, again) = (
      try awaitReply(to: world.request(third, once)), try awaitReply(to: world.request(third, once))
    )
    #expect(first.status == 200 && again.isReplayed && again.body == first.body)
    #expect(follower.node.statistics.batchesStaged == 4 && follower.node.rows.totals.rows == 5)
  }

  @Test func largeBatchesAreParsedOneAtATime() throws {
    let (world, node) = try Harness.withTextTable(NodeLimits(), frames: 1024, segmentBytes: 4 << 20)
    let row = #"{"v":"\#(String(repeating: "v", count: 550_000))"}"#
    let puts = ["a", "b"].map { #"{"op":"put","table":"t","key":"\#($0)","row":\#(row)}"# }
    let batch = Operation.batch(body: Array(#"{"operations":[\#(puts.joined(separator: ","))]}"#.utf8))
    let ids = [world.begin(node, batch), world.begin(node, batch)]
    #expect(node.node.proposer.staged.planned.count == 1)
    world.pass(.milliseconds(100))
    #expect(ids.map { world.reply($0)?.status } == [200, 200] && node.node.proposer.staged.isEmpty)
  }

  @Test func anExpiredBatchIsNotExecutedAndLeavesNothing() throws {
    let id = world.begin(leader, batch(1), timeout: .milliseconds(10))
    world.deliver(leader, .turnEnded)
    world.now = world.now + .milliseconds(50)
    world.deliver(leader, .tick)
    world.pass(.milliseconds(100))
    #expect(world.reply(id)?.problem?.retry == .later && leader.node.statistics.internalCommandsApplied >= 2)
    #expect(leader.node.rows.totals.rows == 0 && leader.node.rows.totals.idempotency.bytes == 0)
  }

  @Test func theQueueOfWaitingBatchesIsBounded() throws {
    let keys = ["a", "b"].map { $0 + String(repeating: "k", count: 300) }
    let ids = (1...4).map { world.begin(leader, batch($0, keys: keys)) }
    #expect(try ids.map { try awaitReply(to: $0).status } == [200, 200, 200, 429])
  }
}
