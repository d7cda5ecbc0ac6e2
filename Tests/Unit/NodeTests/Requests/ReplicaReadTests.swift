import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Linearizable reads of the row API that a follower serves from its own replica.
@Suite struct ReplicaRowReadTests {
  private let world: Harness
  private let leader: Harness.Machine
  private let follower: Harness.Machine

  init() throws {
    let harness = try Harness(3)
    harness.request(try harness.elect(), Harness.createTable)
    harness.finalize()
    let elected = try harness.elect()
    harness.request(elected, Harness.put(1))
    world = harness
    leader = elected
    follower = try #require(harness.machines.first { $0 !== elected })
  }

  private func hasValue(_ value: Int, _ request: UInt64) -> Bool {
    String(decoding: world.reply(request)?.body ?? [], as: UTF8.self).contains("\"v\":\(value)")
  }

  private var counts: (served: UInt64, declined: UInt64, requests: UInt64) {
    let statistics = follower.node.statistics
    return (statistics.replicaRowReads, statistics.replicaReadsDeclined, statistics.readIndexRequests)
  }

  /// No time passes, so no heartbeat brings the commit index.
  @Test func aFollowerAppliesTheLastCommitAtOnce() {
    world.request(leader, Harness.put(2))
    #expect(follower.node.rows.appliedIndex < leader.node.rows.appliedIndex)
    #expect(hasValue(2, world.request(follower, Harness.get)))
    #expect(counts == (1, 0, 1))
  }

  @Test func theReadsOfOneTurnShareARequest() {
    let reads: [Operation] = [
      Harness.get, .scan(ScanQuery(table: "t")), .lookup(body: Array(#"{"table":"t","keys":["a"]}"#.utf8)),
    ]
    let requests = reads.map { world.begin(follower, $0) }
    world.settle()
    #expect(requests.allSatisfy { hasValue(1, $0) })
    #expect(counts == (3, 0, 1))
  }

  @Test func aReadNeverUsesARequestThatWasSentBeforeItBegan() throws {
    var held: [[UInt8]] = []
    var holdsReplies = true
    world.interceptor = { [follower] node, payload in
      guard node == follower.identity.node else { return payload }
      let messages = try PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount)
      guard holdsReplies, messages.contains(where: { if case .forwardReply = $0 { true } else { false } }) else {
        return try Harness.dropping(from: payload) { _ in true }
      }
      held.append(payload)
      return []
    }
    let early = world.request(follower, Harness.get)
    holdsReplies = false
    #expect(world.reply(world.request(leader, Harness.put(2)))?.outcome == .result)
    let late = world.request(follower, Harness.get)
    for payload in held { world.deliver(follower, .received(from: leader.identity.node, payload: payload)) }
    world.settle()
    #expect(hasValue(1, early))
    #expect(hasValue(2, late))
  }

  @Test func aFollowerThatLacksEntriesDeclinesWithoutWaiting() {
    world.interceptor = { [follower] node, payload in
      node == follower.identity.node ? try Harness.dropping(from: payload) { _ in true } : payload
    }
    world.request(leader, Harness.put(2))
    #expect(hasValue(2, world.request(follower, Harness.get)))
    #expect(hasValue(2, world.request(follower, Harness.get)))
    #expect(counts == (0, 2, 1), "the second read goes straight to the leader")
    world.interceptor = nil
    world.pass(.seconds(1))
    #expect(hasValue(2, world.request(follower, Harness.get)))
    #expect(counts.served == 1)
  }

  @Test func aFollowerThatIsCutOffServesNothing() {
    #expect(hasValue(1, world.request(follower, Harness.get)))
    world.isolated = [follower.identity.node.rawValue]
    let request = world.request(follower, Harness.get, timeout: .seconds(2))
    world.pass(.seconds(3))
    #expect(world.reply(request)?.problem != nil)
  }

  /// Reads until the follower has a lease.
  private func acquireLease() {
    for _ in 0..<3 {
      world.pass(.milliseconds(6))
      world.request(follower, Harness.get)
    }
    #expect(follower.node.rows.raft.hasFollowerLease(at: follower.node.lane.now))
  }

  @Test func aLeaseSavesTheRequestsUntilTheNextWrite() {
    acquireLease()
    let requests = counts.requests
    #expect(hasValue(1, world.request(follower, Harness.get)))
    #expect(counts.requests == requests && follower.node.statistics.leasedReads == 1)
    #expect(world.reply(world.request(leader, Harness.put(2)))?.outcome == .result, "the write waits for no timer")
    #expect(hasValue(2, world.request(follower, Harness.get)))
    #expect(counts.requests == requests + 1)
  }

  @Test func aFollowerWithLeasesOffTakesNone() {
    follower.node.lane.settings.raft.leases = false
    for _ in 0..<5 {
      world.pass(.milliseconds(6))
      #expect(hasValue(1, world.request(follower, Harness.get)))
      #expect(!follower.node.rows.raft.hasFollowerLease(at: follower.node.lane.now))
    }
  }

  @Test func aWriteWaitsForTheLeaseOfAFollowerThatIsCutOff() {
    acquireLease()
    world.isolated = [follower.identity.node.rawValue]
    let write = world.request(leader, Harness.put(2))
    #expect(world.reply(write) == nil)
    #expect(hasValue(1, world.request(follower, Harness.get)))
    world.pass(.milliseconds(25))
    #expect(world.reply(write)?.outcome == .result)
    #expect(world.reply(world.request(follower, Harness.get))?.outcome != .result)
  }

  @Test func aQuiescentLeaderConfirmsItselfFirst() {
    world.pass(.seconds(5))
    let rounds = leader.node.statistics.readRounds
    #expect(leader.node.rows.raft.isQuiescent)
    #expect(hasValue(1, world.request(follower, Harness.get)))
    #expect(leader.node.statistics.readRounds == rounds + 1)
    #expect(counts == (1, 0, 1))
  }

  @Test func aCorruptReplicaDeclines() {
    follower.node.repair.handleCorruption(of: follower.node.rows, "a test")
    #expect(hasValue(1, world.request(follower, Harness.get)))
    #expect(counts == (0, 1, 0))
  }

  @Test func clusterVersionTwoForwardsReads() throws {
    let old = try Harness(3)
    old.request(try old.elect(), Harness.createTable)
    old.request(try old.elect(), Harness.put(1))
    for machine in old.machines {
      #expect(old.reply(old.request(machine, Harness.get))?.outcome == .result)
      #expect(machine.node.statistics.readIndexRequests == 0)
    }
  }

  @Test func aReadIndexHasItsGoldenBytes() throws {
    let operation = Operation.readIndex(ReadIndexRequest(shard: ShardID(5), readCount: 3, closing: Timestamp(9)))
    var writer = ByteWriter()
    operation.encode(into: &writer)
    #expect(writer.bytes == [96, 5, 3, 9, 0, 0, 0, 0, 0, 0, 0, 0])
    #expect(try decode(writer.bytes) { reader throws(DecodeError) in try Operation(from: &reader) } == operation)
    let answer = ReadIndex(term: Term(2), index: LogIndex(7), closed: Timestamp(9), hasLease: true)
    #expect(answer.reply.body == [2, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 1])
    #expect(ReadIndex(answer.reply) == answer)
  }
}

/// A session on the second node reads the shards that the first one leads.
@Suite struct ReplicaSessionReadTests {
  private let world: DirectReadTests.World

  init() throws {
    world = try DirectReadTests.World()
    world.harness.finalize()
  }

  private var statistics: NodeStatistics { world.harness.machines[1].node.statistics }

  private func value(in result: SessionResult?) -> [UInt8]? {
    guard case .rows(let rows)? = result, let row = rows[0] else { return nil }
    return Array(KeyValueTable.value(in: row))
  }

  @Test func aSnapshotTakesOneRequestAndIsThenReadByDirectCalls() throws {
    let key = world.key(world.a, 2)
    try world.write([(key, [20])])
    let read = SnapshotRead(tables: [world.a, world.b], target: .rows([key]))
    guard case .leaderSnapshot(let snapshot, let first, _) = try world.run([.takeLeaderSnapshot(read)], at: 1)[0] else {
      Issue.record("the replica has given no snapshot")
      return
    }
    #expect(value(in: first) == [20])
    try world.write([(key, [30])])
    world.harness.pass(.milliseconds(200))
    #expect(world.get(key, at: snapshot, on: 1) == [20])
    #expect(try world.request(key, at: snapshot, on: 1) == [20])
    #expect(world.get(key, on: 1) == nil, "the latest version needs a new read index")
    #expect(statistics.readIndexRequests == 1 && statistics.replicaTransactionReads == 2)
  }

  @Test func eachGetOfTheLatestVersionTakesANewReadIndex() throws {
    let key = world.key(world.a, 2)
    for number in [20, 30] as [UInt8] {
      try world.write([(key, [number])])
      guard case .states(let states) = try world.run([.getLatest([key])], at: 1)[0] else {
        Issue.record("the call has returned no rows")
        return
      }
      #expect(states.map(\.row) == [KeyValueTable.row([number])])
    }
    #expect(statistics.readIndexRequests == 2 && statistics.replicaTransactionReads == 2)
  }

  @Test func aSnapshotFromTheOracleIsClosedOnce() throws {
    guard case .began(let snapshot) = try world.run([.begin(.repeatableRead, user: "ada")], at: 1)[0] else {
      Issue.record("the transaction has not begun")
      return
    }
    #expect(world.get(world.key(world.a, 2), at: snapshot, on: 1) == nil)
    #expect(value(in: try world.run([.get([world.key(world.a, 2)])], at: 1).last) == [2])
    #expect(world.get(world.key(world.a, 3), at: snapshot, on: 1) == [3])
    #expect(statistics.readIndexRequests == 1)
  }

  @Test func aTransactionReadsItsOwnIntentsAtTheLeader() throws {
    let key = world.key(world.a, 2)
    try world.run([.begin(.repeatableRead, user: "ada"), .get([key])], at: 1)
    let served = statistics.replicaTransactionReads
    let calls: [SessionCall] = [
      .lock([key], SessionLock(.update)), .write([(key: key, row: KeyValueTable.row([20]))]), .storeWrites, .get([key]),
    ]
    #expect(value(in: try world.run(calls, at: 1).last) == [20])
    #expect(statistics.replicaTransactionReads == served)
  }

  @Test func aSerializableTransactionValidatesWhatTheReplicaHasServed() throws {
    let other = world.key(world.a, 3)
    try world.run([.begin(.serializable, user: "ada"), .get([world.key(world.a, 2)])], at: 1)
    #expect(statistics.replicaTransactionReads == 1)
    try world.write([(world.key(world.a, 2), [20])])
    world.start(
      [.lock([other], SessionLock(.update)), .write([(key: other, row: KeyValueTable.row([30]))]), .commit], at: 1)
    #expect(try world.reply(at: 1).failure != nil)
  }
}
