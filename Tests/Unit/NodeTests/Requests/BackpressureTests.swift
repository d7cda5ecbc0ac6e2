import FSPrimitives
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Response limits of reads, and the window for large forwarded requests.
@Suite struct BackpressureTests {
  private let world: ShardTests.World
  private var harness: Harness { world.harness }

  /// Rows 0 to 9 are small and rows 10 to 19 have 20 000 bytes each.
  init() throws {
    var limits = NodeLimits()
    limits.forwardWindowBytes = 40_000
    world = try ShardTests.World(retention: .seconds(60), limits: limits)
    try world.execute(ShardTests.World.batch(0..<10))
    try world.execute(ShardTests.World.batch(10..<20, bytes: 20_000))
  }

  private func read(_ operation: Operation, limit: Int, at node: Int) throws -> NodeReply {
    let id = harness.begin(harness.machines[node], operation, responseBytesMax: limit)
    harness.settle()
    while harness.reply(id) == nil { harness.pass(.milliseconds(5)) }
    return try #require(harness.reply(id))
  }

  private func path(_ key: Int) -> RowPath { RowPath(table: "t", key: Array("\(key)".utf8)) }

  @Test(arguments: 0..<3) func aGetOverItsLimitReportsTheSizeItNeeds(node: Int) throws {
    let small = try read(.get(path(1), columns: nil), limit: 4096, at: node)
    #expect(small.status == 200)
    let get = Operation.get(path(10), columns: nil)
    let version = try #require(try world.execute(get).etag)
    for operation in [get, .follower(get), .snapshot(version, get)] {
      let first = try read(operation, limit: 4096, at: node)
      let needed = try #require(first.responseBytesNeeded)
      #expect(first.body.isEmpty && (20_000..<20_100).contains(needed))
      #expect(try read(operation, limit: needed, at: node).body.count > 20_000)
    }
  }

  @Test(arguments: 0..<3) func aScanPageEndsBeforeARowOverItsLimit(node: Int) throws {
    var query = ScanQuery(table: "t")
    query.lines = true
    let page = try read(.scan(query), limit: 4096, at: node)
    #expect(page.body.count { $0 == 10 } == 10)
    try #require(page.cursor != nil)
    query.cursor = page.cursor
    let needed = try #require(try read(.scan(query), limit: 4096, at: node).responseBytesNeeded)
    #expect(try read(.scan(query), limit: needed, at: node).body.count { $0 == 10 } == 1)
  }

  @Test(arguments: [false, true]) func aLookupSucceedsOnceItsLimitHasGrown(isSplit: Bool) throws {
    if isSplit { try world.split(at: 15) }
    let lookup = Operation.lookup(body: Array(#"{"table":"t","keys":\#(Array(0..<20))}"#.utf8))
    let expected = try world.execute(lookup).body
    for node in 0..<3 {
      var (limit, reply) = (4096, try read(lookup, limit: 4096, at: node))
      while let needed = reply.responseBytesNeeded {
        try #require(needed > limit)
        (limit, reply) = (needed, try read(lookup, limit: needed, at: node))
      }
      #expect(reply.body == expected && limit >= expected.count && limit < 8 * expected.count)
    }
  }

  private func put(_ key: Int, bytes: Int) -> Operation {
    .put(path(key), body: Array(#"{"v":"\#(String(repeating: "x", count: bytes))"}"#.utf8), .none)
  }

  /// Sends writes to a follower in one turn, twice as many bytes as its window holds.
  private func flood() throws -> (follower: Harness.Machine, ids: [UInt64]) {
    let leader = try harness.leader()
    let follower = try #require(harness.machines.first { $0 !== leader })
    return (follower, (0..<8).map { harness.begin(follower, put($0, bytes: 10_000)) })
  }

  @Test func largeWritesAreForwardedAWindowAtATimeAndSmallOnesPass() throws {
    let (follower, large) = try flood()
    let small = harness.begin(follower, put(99, bytes: 1))
    harness.deliver(follower, .turnEnded)
    #expect(follower.effects.sends.reduce(0) { $0 + $1.1.count } < 45_000)
    harness.settle()
    let versions = try large.map { try #require(harness.reply($0)?.etag) }
    #expect(versions == versions.sorted())
    #expect(try #require(harness.reply(small)?.etag) < versions[4])
  }

  @Test func writesThatWaitForATransactionDoNotBlockItsCommit() throws {
    let leader = try harness.leader()
    let node = try #require(harness.machines.firstIndex { $0 !== leader })
    let id = try world.beginTransaction(at: node)
    for key in 0..<8 { try world.execute(.execute(put(key, bytes: 10_000), lock: nil), in: id, at: node) }
    let (_, waiting) = try flood()
    harness.settle()
    #expect(try world.execute(.commit, in: id, at: node).status == 200)
    harness.pass(.seconds(1))
    #expect(waiting.allSatisfy { harness.reply($0)?.etag != nil })
  }

  @Test func writesThatWereHeldBackFollowANewLeader() throws {
    let old = try harness.leader()
    let (_, large) = try flood()
    harness.isolated = [old.identity.node.rawValue]
    harness.pass(.seconds(5))
    let codes = try large.map { try #require(harness.reply($0)).problem?.code }
    #expect(codes == Array(repeating: .outcomeUnknown, count: 4) + Array(repeating: nil, count: 4))
  }
}
