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

extension ShardTests.World {
  func beginTransaction(_ level: Isolation = .serializable, at node: Int = 0) throws -> TransactionID {
    let call = TransactionCall(user: "ada", .begin(level, isReadOnly: false, now: DateTime(microseconds: 0)))
    return try #require(try execute(.transaction(call), at: node).transaction)
  }

  @discardableResult func execute(_ step: TransactionCall.Step, in id: TransactionID, at node: Int = 0) throws
    -> NodeReply
  {
    try execute(.transaction(TransactionCall(user: "ada", .on(id, step))), at: node)
  }
}

/// Transactions on three nodes. Rows 1 and 20 exist, and are in different shards.
@Suite struct TransactionTests {
  private let world: ShardTests.World
  private var harness: Harness { world.harness }

  init() throws {
    world = try ShardTests.World(retention: .seconds(10))
    try world.fill(30)
    try world.split(at: 10)
  }

  private func begin(_ level: Isolation = .serializable, at node: Int = 0) throws -> TransactionID {
    try world.beginTransaction(level, at: node)
  }

  private func call(_ id: TransactionID, _ step: TransactionCall.Step) -> Operation {
    .transaction(TransactionCall(user: "ada", .on(id, step)))
  }

  @discardableResult
  private func send(_ step: TransactionCall.Step, in id: TransactionID, at node: Int = 0) throws -> NodeReply {
    try world.execute(call(id, step), at: node)
  }

  private func path(_ key: Int) -> RowPath { RowPath(table: "t", key: Array("\(key)".utf8)) }
  private func put(_ key: Int) -> Operation { .put(path(key), body: Array(#"{"v":"new"}"#.utf8), .none) }
  private func write(_ key: Int) -> TransactionCall.Step { .execute(put(key), lock: nil) }
  private func read(_ key: Int) -> TransactionCall.Step { .execute(.get(path(key), columns: nil), lock: nil) }

  private func versions() throws -> [Timestamp?] {
    try [1, 20].map { try world.execute(.get(path($0), columns: nil)).etag }
  }

  @Test func aRevocationHasItsGoldenBytes() {
    let revocation = LeaseRevocation(shard: ShardID(2), table: TableID(100), term: Term(3), number: 9)
    let fields: [UInt8] = [2, 0, 0, 0, 0, 0, 0, 0, 100, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0]
    var writer = ByteWriter()
    TransactionMessage.revokeLease(revocation).encode(into: &writer)
    #expect(writer.bytes == [90] + fields)
    writer = ByteWriter()
    TransactionMessage.leaseRevoked(revocation).encode(into: &writer)
    #expect(writer.bytes == [91] + fields)
  }

  @Test func aCommitIsDividedIfItsWorstCaseExceedsTheFreeSpace() throws {
    let small = try ShardTests.World(retention: .seconds(10)) { $0.pagesMax = { _ in 1024 } }
    let id = try small.beginTransaction()
    #expect(try small.execute(.execute(ShardTests.World.batch(0..<300), lock: nil), in: id).status == 200)
    #expect(try small.execute(.commit, in: id).status == 200)
    #expect(try small.execute(.get(path(299), columns: nil)).status == 200)
  }

  @Test func aCommitAcrossShardsHasOneTimestampAndLeavesOlderSnapshotsUnchanged() throws {
    let old = try versions()
    let (writer, reader) = (try begin(), try begin(.repeatableRead, at: 1))
    // Any node forwards a call to the coordinator.
    try send(write(1), in: writer, at: 1)
    try send(write(20), in: writer, at: 2)
    #expect(try versions() == old)
    #expect(try send(.commit, in: writer, at: 2).status == 200)
    let new = try versions()
    #expect(new[0] == new[1] && new != old)
    let seen = try [1, 20].map { try send(read($0), in: reader).etag }
    #expect(seen == old)
    harness.pass(.seconds(1))
    let replicas = harness.machines.flatMap { $0.node.replicaSet.replicas }
    let participants = replicas.map { $0.totals.transactions.participants }
    #expect(participants.max() == 0)
  }

  @Test(arguments: [Isolation.repeatableRead, Isolation.serializable])
  func onlySerializablePreventsWriteSkew(level: Isolation) throws {
    let (first, second) = (try begin(level), try begin(level, at: 1))
    try send(read(20), in: first)
    try send(read(1), in: second)
    try send(write(1), in: first)
    try send(write(20), in: second)
    #expect(try send(.commit, in: first).status == 200)
    let problem = try send(.commit, in: second).problem
    if level == .serializable {
      #expect(problem?.code == .serializationFailure && problem?.table == "t" && problem?.key == "1")
    } else {
      #expect(problem == nil)
    }
  }

  @Test func aWriteWaitsForALockUntilARollbackToASavepointReleasesIt() throws {
    let id = try begin()
    try send(.savepoint("s"), in: id)
    try send(write(1), in: id)
    let waiting = harness.request(harness.machines[1], put(1))
    harness.pass(.seconds(3))
    #expect(harness.reply(waiting) == nil)
    try send(.rollBackTo(savepoint: "s"), in: id)
    harness.pass(.milliseconds(200))
    let written = try #require(harness.reply(waiting)?.etag)
    #expect(try send(.commit, in: id).status == 200)
    #expect(try versions()[0] == written)
  }

  @Test func aDeadlockAbortsOnlyTheYoungerTransaction() throws {
    let (older, younger) = (try begin(), try begin(at: 1))
    try send(write(1), in: older)
    try send(write(20), in: younger)
    let survivor = harness.request(harness.machines[0], call(older, write(20)))
    let victim = harness.request(harness.machines[1], call(younger, write(1)))
    harness.pass(.seconds(1))
    #expect(harness.reply(victim)?.problem?.code == .deadlock)
    #expect(harness.reply(survivor)?.status == 200)
    #expect(try send(.commit, in: older).status == 200)
  }

  @Test func theOutcomeIsDefiniteAndLocksAreReleasedAfterTheCoordinatorRestarts() throws {
    let (committed, open) = (try begin(), try begin())
    try send(write(1), in: committed)
    let outcome = try send(.commit, in: committed)
    try send(write(20), in: open)
    try harness.restart(0)
    harness.pass(.seconds(3))
    let repeated = try send(.commit, in: committed, at: 1)
    #expect(repeated.status == 200 && repeated.body == outcome.body)
    #expect(try send(.commit, in: open, at: 1).problem?.code == .transactionExpired)
    #expect(try world.execute(put(20), at: 1).status == 200)
  }
}

@Suite struct TransactionMessageTests {
  @Test func messagesRoundTripAndAreRejectedWhenTruncated() throws {
    let id = TransactionID(begin: Timestamp(7), coordinator: NodeID(2), user: "ada")
    let wait = TransactionReport.Wait(waiter: Timestamp(7), holder: Timestamp(5))
    let steps: [TransactionCall.Step] = [
      .execute(Harness.get, lock: .share), .execute(Harness.put(1), lock: nil), .commit, .rollback, .status,
      .savepoint("s"), .rollBackTo(savepoint: "s"), .release(savepoint: "s"),
    ]
    var operations: [Operation] = steps.map { .transaction(TransactionCall(user: "ada", .on(id, $0))) }
    operations.append(.shard(ShardRequest(id, .abort(StateKey.systemShardKey))))
    var messages = operations.map { PeerMessage.forward(Harness.rows, id: 1, remaining: .zero, $0) }
    messages.append(.transactions(.report(TransactionReport(active: [Timestamp(7)], waits: [wait]))))
    messages.append(.transactions(.unlock(Harness.rows, id, generations: nil)))
    messages.append(.transactions(.unlock(Harness.rows, id, generations: 1..<3)))
    let revocation = LeaseRevocation(shard: Harness.rows, table: TableID(100), term: Term(3), number: 9)
    messages += [.transactions(.revokeLease(revocation)), .transactions(.leaseRevoked(revocation))]
    for message in messages {
      var writer = ByteWriter()
      message.encode(into: &writer)
      #expect(try PeerMessage.decodeAll(writer.bytes) == [message])
      writer.patch(UInt32(writer.count - 6), at: 1)
      #expect(throws: DecodeError.self) { try PeerMessage.decodeAll(writer.bytes.dropLast()) }
    }
  }
}
