import FSEncoding
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Forwarded requests that are lost while the sender's link stays open and the leader stays the same.
@Suite struct ForwardAuditTests {
  private let world: ShardTests.World
  private let leader: Harness.Machine
  private let follower: Harness.Machine
  private var harness: Harness { world.harness }

  private static let row = RowPath(table: "t", key: Array("1".utf8))
  private static let get = Operation.get(row, columns: nil)
  private static let put = Operation.put(row, body: Array(#"{"v":"x"}"#.utf8), .none)

  init() throws {
    let world = try ShardTests.World(retention: .seconds(60))
    try world.execute(Self.put)
    let leader = try world.harness.leader()
    follower = try #require(world.harness.machines.first { $0 !== leader })
    self.leader = leader
    self.world = world
  }

  @Test func aReadIsResentIfTheLinkBackWasClosed() {
    harness.deliver(leader, .linkClosed(follower.identity.node))
    let read = harness.request(follower, Self.get, timeout: .seconds(20))
    harness.deliver(leader, .linkOpened(follower.identity.node))
    #expect(harness.reply(read) == nil)
    harness.pass(.seconds(2))
    #expect(harness.reply(read)?.status == 200)
    #expect(follower.node.statistics.forwardsLost > 0)
  }

  @Test func aLostWriteFailsEarlyAndIsNotRepeated() throws {
    let version = try world.execute(Self.get).etag
    harness.isolated = [follower.identity.node.rawValue]
    let write = harness.request(follower, Self.put, timeout: .seconds(20))
    harness.isolated = []
    harness.pass(.seconds(2))
    #expect(harness.reply(write)?.problem?.code == .outcomeUnknown)
    #expect(try world.execute(Self.get).etag == version)
  }

  @Test func aWriteThatWaitsForALockIsNotLost() throws {
    let holder = try world.beginTransaction(at: 0)
    try world.execute(.execute(Self.put, lock: nil), in: holder, at: 0)
    let write = harness.request(follower, Self.put, timeout: .seconds(20))
    harness.pass(.seconds(3))
    #expect(harness.reply(write) == nil)
    try world.execute(.commit, in: holder, at: 0)
    harness.pass(.milliseconds(500))
    #expect(harness.reply(write)?.status == 200)
    #expect(follower.node.statistics.forwardsLost == 0)
  }

  @Test func forwardAuditsHaveTheirGoldenBytes() throws {
    let messages: [PeerMessage] = [.forwardsPending([7]), .forwardsMissing([9])]
    var writer = ByteWriter()
    for message in messages { message.encode(into: &writer) }
    let expected: [UInt8] = [80, 8, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 81, 8, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0]
    #expect(writer.bytes == expected)
    #expect(try PeerMessage.decodeAll(expected) == messages)
  }
}
