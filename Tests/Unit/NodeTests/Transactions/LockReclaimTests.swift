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

/// Node 0 leads the table's shard at first, node 1 coordinates the transaction, and node 2 leads the system shard.
@Suite struct LockReclaimTests {
  private let world: ShardTests.World
  private var harness: Harness { world.harness }

  init() throws {
    world = try ShardTests.World(retention: .seconds(10)) { $0.placement.balances = false }
    try world.fill(30)
    harness.finalize()
    try world.execute(.transferLeadership(Node.systemShard, to: node(2)))
    try transfer(to: 0)
  }

  private func node(_ index: Int) -> NodeID { harness.machines[index].identity.node }

  private func transfer(to index: Int) throws {
    #expect(try world.execute(.transferLeadership(Harness.rows, to: node(index)), at: 2).problem == nil)
    harness.pass(.milliseconds(100))
    #expect(harness.machines[index].node.rows.isLeader)
  }

  private func isolate(_ index: Int, for time: Nanoseconds) {
    harness.isolated = [node(index).rawValue]
    harness.pass(time)
  }

  private func heal() {
    harness.isolated = []
    harness.pass(.milliseconds(400))
  }

  private func path(_ key: Int) -> RowPath { RowPath(table: "t", key: Array("\(key)".utf8)) }
  private func put(_ key: Int) -> Operation { .put(path(key), body: Array(#"{"v":"new"}"#.utf8), .none) }

  /// Locks a row without writing it. A missing row has no version that could show a second holder.
  private func lock(_ key: Int, _ mode: LockMode = .update, in id: TransactionID, at node: Int = 1) throws {
    let problem = try world.execute(.execute(.get(path(key), columns: nil), lock: mode), in: id, at: node).problem
    #expect(problem == nil || problem?.code == .rowNotFound)
  }

  /// Begins a transaction that has locked the missing row 100 and written row 1.
  private func holder() throws -> TransactionID {
    let id = try world.beginTransaction(.readCommitted, at: 1)
    try lock(100, in: id)
    #expect(try world.execute(.execute(put(1), lock: nil), in: id, at: 1).problem == nil)
    return id
  }

  private func lockAndCommit(_ key: Int) throws {
    let other = try world.beginTransaction(.readCommitted, at: 2)
    try lock(key, in: other, at: 2)
    #expect(try world.execute(.commit, in: other, at: 2).problem == nil)
  }

  private func commit(_ id: TransactionID) throws -> Problem? { try world.execute(.commit, in: id, at: 1).problem }

  private func waits(_ operation: Operation) -> Bool {
    let request = harness.request(harness.machines[2], operation)
    harness.pass(.milliseconds(200))
    return harness.reply(request) == nil
  }

  @Test func locksSurviveAFailoverAndStillExcludeWriters() throws {
    let id = try holder()
    let waiting = harness.request(harness.machines[2], .idempotent(IdempotencyKey(user: "u", key: [65]), put(100)))
    isolate(0, for: .milliseconds(1_500))
    #expect(harness.machines[1].node.rows.isLeader || harness.machines[2].node.rows.isLeader)
    #expect(harness.reply(waiting) == nil)
    #expect(try commit(id) == nil)
    harness.pass(.milliseconds(200))
    #expect(harness.reply(waiting)?.etag != nil)
  }

  @Test func transfersDoNotWaitForAnIdleTransaction() throws {
    let id = try holder()
    let waiting = harness.request(harness.machines[2], put(1))
    for target in [2, 1, 0] {
      let start = harness.now
      try transfer(to: target)
      #expect(harness.now - start < .milliseconds(400))
    }
    #expect(harness.reply(waiting) == nil)
    #expect(try commit(id) == nil)
  }

  @Test(arguments: [100, 101]) func aLateReclaimFailsOnlyAfterAConflictingGrant(other: Int) throws {
    let id = try holder()
    isolate(1, for: .milliseconds(400))
    try transfer(to: 2)
    try lockAndCommit(other)
    heal()
    #expect(try commit(id)?.lockLoss == (other == 100 ? LockLoss.taken : nil))
  }

  @Test func aLateReclaimFailsAfterAWriteThatLeavesTheSameVersion() throws {
    let id = try holder()
    isolate(1, for: .milliseconds(400))
    try transfer(to: 2)
    try world.execute(put(100), at: 2)
    try world.execute(.delete(path(100), .none), at: 2)
    heal()
    #expect(try commit(id)?.lockLoss == .taken)
  }

  @Test func locksThatWereTakenAwayCannotBeReclaimed() throws {
    let id = try holder()
    isolate(1, for: .seconds(3))
    try lockAndCommit(100)
    heal()
    try transfer(to: 2)
    #expect(try commit(id)?.lockLoss == .expired)
  }

  @Test func aLeaderInBetweenPreventsAReclaim() throws {
    let id = try holder()
    isolate(1, for: .milliseconds(400))
    try transfer(to: 2)
    try lockAndCommit(100)
    try transfer(to: 0)
    heal()
    #expect(try commit(id)?.lockLoss == .reclaimedTooLate)
  }

  @Test func anUnansweredCommitIsSentAgain() throws {
    let id = try holder()
    let before = try world.execute(.get(path(1), columns: nil), at: 2).etag
    harness.isolated = [node(0).rawValue]
    #expect(try commit(id) == nil)
    #expect(try world.execute(.get(path(1), columns: nil), at: 2).etag != before)
  }

  @Test func aRollbackToASavepointReleasesOnlyTheLaterLocksAndUpgrades() throws {
    let id = try world.beginTransaction(.readCommitted, at: 1)
    try lock(1, .share, in: id)
    try world.execute(.savepoint("s"), in: id, at: 1)
    try lock(1, in: id)
    try lock(2, in: id)
    try transfer(to: 2)
    try world.execute(.rollBackTo(savepoint: "s"), in: id, at: 1)
    let reader = try world.beginTransaction(.readCommitted, at: 2)
    try lock(1, .share, in: reader, at: 2)
    try world.execute(.commit, in: reader, at: 2)
    #expect(!waits(put(2)))
    #expect(waits(put(1)))
    #expect(try commit(id) == nil)
  }

  @Test func theMessagesHaveTheirGoldenBytes() {
    let fields: [UInt8] = [2, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0]
    var writer = ByteWriter()
    TransactionMessage.reclaimLocks(ShardID(2), Term(3)).encode(into: &writer)
    #expect(writer.bytes == [120] + fields)
    writer = ByteWriter()
    TransactionMessage.locksReclaimed(ShardID(2), Term(3)).encode(into: &writer)
    #expect(writer.bytes == [121] + fields)
    let response = ShardResponse.rows([RowState(version: nil, storedBytes: 0, row: nil, isOwn: false)], ShardID(2))
    let reply = NodeReply(response, grantedIn: LockTerm(term: Term(2), spanEpoch: 3))
    #expect(reply.body == NodeReply(response).body + fields)
  }
}
