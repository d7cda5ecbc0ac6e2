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

/// One node runs the oracle, the second leads the shard of table `a`, and the third has neither role.
@Suite struct RemoteReadTests {
  private final class World {
    let tables: DirectReadTests.World
    let oracle: Int
    var leader: Int { (oracle + 1) % 3 }
    var third: Int { (oracle + 2) % 3 }
    var harness: Harness { tables.harness }
    /// The payloads that `hold` has kept back.
    var held: [[UInt8]] = []

    init() throws {
      tables = try DirectReadTests.World()
      oracle = try #require(tables.harness.machines.firstIndex { $0.node.isLeader })
      try tables.moveLeader(of: tables.a, to: leader)
    }

    func key(_ number: UInt8) -> [UInt8] { tables.key(tables.a, number) }
    func statistics(_ node: Int) -> NodeStatistics { harness.machines[node].node.statistics }

    func hold(to node: Int, where isHeld: @escaping (PeerMessage) -> Bool) {
      let receiver = harness.machines[node].identity.node
      harness.interceptor = { [unowned self] to, payload in
        guard to == receiver,
          try PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount).contains(where: isHeld)
        else { return payload }
        held.append(payload)
        // The receiver ignores this. Any valid part of the payload would make the rest a duplicate.
        return []
      }
    }

    func release(_ payloads: [[UInt8]], from sender: Int, to receiver: Int) {
      harness.interceptor = nil
      for payload in payloads {
        harness.deliver(
          harness.machines[receiver], .received(from: harness.machines[sender].identity.node, payload: payload))
        harness.settle()
      }
    }

    /// Buffers a write of a row in a session of the oracle's node, and returns the session.
    func write(_ number: UInt8) throws -> SessionID {
      let session = SessionID(10 + UInt64(number))
      try tables.run(tables.writing([(key(number), [10 * number])]), at: oracle, in: session)
      return session
    }

    func scan(_ ranges: [KeyRange], limit: Int, after calls: [SessionCall]) throws -> ScannedRanges {
      let results = try tables.run(calls + [.scanRanges(ranges, limit: limit, .ifSerializable)], at: third)
      guard case .pages(let scanned)? = results.last else { throw Rejection(.internal, "the call returned no pages") }
      return scanned
    }
  }

  private static let begin = SessionCall.begin(.repeatableRead, user: "ada")

  @Test func aShardClosesASnapshotWithoutAskingTheOracle() throws {
    let world = try World()
    try world.tables.run([Self.begin], at: world.third)
    let requests = world.statistics(world.oracle).oracleRequests
    let results = try world.tables.run([.get([world.key(2)])], at: world.third)
    guard case .rows(let rows) = results[0] else { throw Rejection(.internal, "the call returned no rows") }
    #expect(rows == [KeyValueTable.row([2])])
    #expect(world.statistics(world.oracle).oracleRequests == requests)
  }

  @Test func aReadWaitsForACommandWhoseEarlierTimestampIsOnItsWay() throws {
    let world = try World()
    let writer = try world.write(2)
    world.hold(to: world.leader) { if case .forwardReply = $0 { true } else { false } }
    world.tables.start([.commit], at: world.oracle, in: writer)
    world.harness.pass(.milliseconds(20))
    try #require(!world.held.isEmpty)
    world.tables.start([Self.begin, .get([world.key(2)])], at: world.third)
    world.harness.pass(.milliseconds(20))
    #expect(world.harness.machines[world.third].sessionReplies.isEmpty)
    world.release(world.held, from: world.oracle, to: world.leader)
    guard case .rows(let rows)? = try world.tables.reply(at: world.third).results.last else {
      throw Rejection(.internal, "the call returned no rows")
    }
    #expect(rows == [KeyValueTable.row([20])])
  }

  @Test func commandsGetAscendingTimestampsAlthoughTheirRequestsOvertakeEachOther() throws {
    let world = try World()
    let writers = [try world.write(1), try world.write(2)]
    world.hold(to: world.oracle) { if case .forward(_, _, _, _, .takeTimestamps) = $0 { true } else { false } }
    for writer in writers {
      world.tables.start([.commit], at: world.oracle, in: writer)
      world.harness.pass(.milliseconds(30))
    }
    try #require(world.held.count >= 2)
    world.release(world.held.reversed(), from: world.leader, to: world.oracle)
    world.harness.pass(.milliseconds(50))
    let timestamps = world.harness.machines[world.oracle].sessionReplies.compactMap { reply -> Timestamp? in
      if case .committed(let timestamp)? = reply.results.last { timestamp } else { nil }
    }
    try #require(timestamps.count == 2)
    #expect(timestamps[0] < timestamps[1])
  }

  @Test func theRangesOfAShardShareARequestAndSeeOwnWrites() throws {
    let world = try World()
    world.harness.finalize()
    let ranges = [1, 2, 4, 7, 8].map { KeyRange(only: world.key($0)) }
    let own: [SessionCall] = [
      Self.begin, .lock([world.key(2), world.key(7)], SessionLock(.update)),
      .write([(world.key(2), nil), (world.key(7), KeyValueTable.row([7]))]),
    ]
    try world.tables.run(own, at: world.third)
    let forwarded = world.statistics(world.third).forwarded
    let all = try world.scan(ranges, limit: 9, after: [])
    #expect(all.rows.map { $0.key } == [1, 4, 7].map { world.key($0) })
    #expect(all.completed == 5 && all.rest == nil)
    #expect(world.statistics(world.third).forwarded == forwarded + 1)
    let first = try world.scan(ranges, limit: 1, after: [])
    #expect(first.rows.map { $0.key } == [world.key(1)])
    #expect(first.completed <= 1)
  }
}
