import FSPrimitives
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// A table that is flooded with writes does not starve other tables.
@Suite struct FairnessTests {
  private typealias Machine = Harness.Machine

  /// Returns a cluster and the machine that leads the tables `t` and `quiet`.
  private func makeWorld(_ count: Int, queueBytes: Int = 1 << 20, requestsMax: Int = 1000) throws -> (Harness, Machine)
  {
    var limits = NodeLimits()
    (limits.windowBytes, limits.requestsMax) = (2 << 10, requestsMax)
    let world = try Harness(count, limits: limits, resources: Harness.Resources(waitingBytesMax: queueBytes))
    let leader = try world.elect()
    for (number, name) in ["t", "quiet"].enumerated() {
      let columns = #"[{"name":"k","type":"text"},{"name":"v","type":"text"}]"#
      world.request(
        leader, .createTable(body: Array(#"{"name":"\#(name)","columns":\#(columns),"primary_key":["k"]}"#.utf8)))
      world.pass(.milliseconds(100))
      lead(ShardID(Harness.rows.rawValue + UInt64(number)), at: leader, world)
    }
    return (world, leader)
  }

  private func lead(_ shard: ShardID, at machine: Machine, _ world: Harness) {
    world.request(machine, .transferLeadership(shard, to: machine.identity.node))
    world.pass(.milliseconds(100))
  }

  private func put(_ table: String, _ row: Int, bytes: Int) -> Operation {
    let body = #"{"v":"\#(String(repeating: "v", count: bytes))"}"#
    return .put(RowPath(table: table, key: Array("r\(row)".utf8)), body: Array(body.utf8), .none)
  }

  /// Submits each write in its own turn, without performing disk or network I/O in between.
  private func flood(_ world: Harness, _ leader: Machine, count: Int, bytes: Int) -> [UInt64] {
    (0..<count).map { row in
      defer { world.deliver(leader, .turnEnded) }
      return world.begin(leader, put("t", row, bytes: bytes))
    }
  }

  @Test(arguments: [false, true]) func aWriteToAnotherTableWaitsForAWindowOnly(isOracleElsewhere: Bool) throws {
    let (world, leader) = try makeWorld(3)
    let other = try #require(world.machines.first { $0 !== leader })
    lead(Node.systemShard, at: isOracleElsewhere ? other : leader, world)
    let flood = flood(world, leader, count: 40, bytes: 1000)
    let quiet = world.request(leader, put("quiet", 0, bytes: 1))
    let order = leader.replies.map(\.id).filter { flood.contains($0) || $0 == quiet }
    #expect(try #require(order.firstIndex(of: quiet)) <= 3)
    // The flooding writes also completed without the clock advancing.
    let versions = try flood.map { try #require(world.reply($0)?.etag) }
    #expect(versions == versions.sorted() && Set(versions + [world.reply(quiet)?.etag]).count == 41)
  }

  /// The limit is either the journal's queue or the request table.
  @Test(arguments: [(30_000, 1000), (1 << 20, 30)])
  func onlyWritesToTheFloodedTableAreRejected(queueBytes: Int, requestsMax: Int) throws {
    let (world, leader) = try makeWorld(1, queueBytes: queueBytes, requestsMax: requestsMax)
    let flood = flood(world, leader, count: 40, bytes: 1000)
    let quiet = world.request(leader, put("quiet", 0, bytes: 1000))
    let statuses = flood.map { world.reply($0)?.status }
    #expect(statuses.prefix(18).allSatisfy { $0 == 201 } && statuses.suffix(16).allSatisfy { $0 == 429 })
    #expect(world.reply(quiet)?.status == 201)
  }

  @Test func twoFloodedTablesTogetherHoldNoMoreThanTheQueue() throws {
    let (world, leader) = try makeWorld(1, queueBytes: 30_000)
    let writes = (0..<80).map { row in
      defer { world.deliver(leader, .turnEnded) }
      return world.begin(leader, put(row % 2 == 0 ? "t" : "quiet", row, bytes: 1000))
    }
    world.settle()
    let statuses = writes.map { world.reply($0)?.status }
    let taken = statuses.count { $0 == 201 }
    // The queue's capacity, plus a window of three writes per table.
    #expect((28...36).contains(taken))
    #expect(statuses.count { $0 == 429 } == writes.count - taken)
  }

  @Test func queuedWritesAreForwardedToTheNextLeader() throws {
    let (world, leader) = try makeWorld(3)
    let flood = flood(world, leader, count: 10, bytes: 1000)
    lead(Harness.rows, at: try #require(world.machines.first { $0 !== leader }), world)
    #expect(!leader.node.rows.isLeader && flood.allSatisfy { world.reply($0)?.status == 201 })
  }
}
