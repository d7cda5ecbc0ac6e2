import FSEncoding
import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// A session loads 20,000 rows, whose intents take dozens of commands to resolve, while some replicas cannot apply.
@Suite struct BulkPacerTests {
  private final class World {
    let shards: ShardTests.World
    let leader: Harness.Machine
    let followers: [Harness.Machine]
    var harness: Harness { shards.harness }
    var hasIntents: Bool { leader.node.rows.totals.transactions.participants > 0 }

    /// Stores the rows as intents, and leaves the transaction open.
    init() throws {
      shards = try ShardTests.World(retention: .seconds(10)) { $0.placement.balances = false }
      shards.harness.finalize()
      let leader = try #require(shards.harness.machines.first { $0.node.rows.isLeader })
      self.leader = leader
      followers = shards.harness.machines.filter { $0 !== leader }
      let table = try #require(shards.catalog.table(named: "t"))
      run(.begin(.readCommitted, user: "ada"))
      for start in stride(from: 0, to: 20_000, by: 2_000) {
        var rows = SortedRun()
        for number in start..<start + 2_000 {
          let key = StateKey.rowPrefix(table.id) + table.key([.int64(Int64(number))])
          withBytes(key, table.row([.string("loaded")])) { rows.append(.insert, key: $0, row: $1) }
        }
        run(.stage([rows], firstNumber: 0), .awaitRuns(all: true))
      }
    }

    func run(_ calls: SessionCall...) {
      leader.sessionReplies = []
      harness.start(calls, in: SessionID(1), on: leader)
      harness.settle()
      while leader.sessionReplies.isEmpty { harness.pass(.milliseconds(5)) }
      #expect(leader.sessionReplies[0].failure == nil)
    }

    /// Makes followers wait for a page, until they have reported that they lag.
    func stall(_ machines: [Harness.Machine]) throws {
      for machine in machines { machine.node.rows.apply.awaitedPage = .init(1) }
      #expect(try shards.execute(ShardTests.World.batch([-1])).status == 200)
      harness.pass(.milliseconds(200))
      #expect(machines.allSatisfy { $0.node.rows.raft.capacity == .applying })
    }

    func resume(_ machines: [Harness.Machine]) {
      for machine in machines {
        machine.node.rows.apply.awaitedPage = nil
        harness.deliver(machine, .tick)
      }
    }

    func expectAllRows() {
      harness.pass(.seconds(2))
      #expect(harness.machines.allSatisfy { $0.node.rows.totals.rows >= 20_000 } && !hasIntents)
    }
  }

  @Test func requestsThatTimeOutAddNothingToTheLog() throws {
    let world = try World()
    try world.stall(world.followers)
    world.run(.commit)
    // A wait for a page would make the leader transfer its leadership.
    world.leader.node.rows.apply.applyStall = .catalog
    world.resume(world.followers)
    world.harness.pass(.seconds(30))
    #expect(world.hasIntents)
    #expect(world.leader.node.rows.raft.lastIndex.rawValue - world.leader.node.rows.appliedIndex.rawValue <= 8)
    world.leader.node.rows.apply.applyStall = nil
    world.harness.deliver(world.leader, .tick)
    world.expectAllRows()
  }

  @Test func aLaggingMajoritySlowsResolutionToOneCommandAtATime() throws {
    let world = try World()
    try world.stall(world.followers)
    world.run(.commit)
    let first = world.leader.node.rows.raft.lastIndex
    world.harness.pass(.seconds(3))
    #expect(world.hasIntents)
    #expect((3...10).contains(world.leader.node.rows.raft.lastIndex.rawValue - first.rawValue))
    world.resume(world.followers)
    world.expectAllRows()
  }

  @Test func oneLaggingFollowerDoesNotStopResolution() throws {
    let world = try World()
    try world.stall([world.followers[0]])
    world.run(.commit)
    for _ in 0..<100 {
      #expect(try world.shards.execute(ShardTests.World.batch([-1])).status == 200)
      world.harness.pass(.milliseconds(20))
    }
    #expect(!world.hasIntents)
    world.resume([world.followers[0]])
    world.expectAllRows()
  }

  @Test func transactionsTakeTurnsInTheQueue() {
    let queue = BulkQueue(at: .zero)
    for (handle, begin) in [1, 1, 1, 1, 2, 2, 3, 1].enumerated() {
      let id = TransactionID(begin: Timestamp(UInt64(begin)), coordinator: NodeID(1), user: "ada")
      queue.add(RequestHandle(UInt64(handle)), of: id)
    }
    #expect(queue.waiters.map { $0.handle.rawValue } == [0, 4, 6, 1, 5, 2, 3, 7])
  }

  @Test func theCreditAllowsWaitingForHalfOfTheTime() {
    var credit = WaitCredit(at: .zero)
    let waits = (1...10_000).filter { credit.waits(if: true, at: .zero + .milliseconds(UInt64($0))) }
    #expect(waits.starts(with: 1...200) && (5_000...5_200).contains(waits.count))
  }
}
