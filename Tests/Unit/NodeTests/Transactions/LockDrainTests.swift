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
  /// Transfers leadership without waiting for lock holders, as a failing leader does.
  func forceLeader(of shard: ShardID, to index: Int) throws {
    let old = try #require(harness.machines.first { $0.node.replicaSet.replica(shard)?.isLeader == true })
    let replica = try #require(old.node.replicaSet.replica(shard))
    old.node.runLocalSessions(at: harness.now, into: &old.effects) {
      old.node.raftDriver.stepRaft(replica, .transferRequested(harness.machines[index].node.settings.me))
    }
    harness.deliver(old, .tick)
    harness.pass(.milliseconds(300))
    #expect(harness.machines[index].node.replicaSet.replica(shard)?.isLeader == true)
  }
}

/// Rows 0 to 9 are in one shard and the others in a second. Node 0 leads both, and node 1 coordinates the transactions.
@Suite struct LockDrainTests {
  private let world: ShardTests.World
  private let shards: [ShardID]
  private var harness: Harness { world.harness }

  init() throws {
    world = try ShardTests.World(retention: .seconds(10)) { $0.placement.balances = false }
    try world.fill(30)
    try world.split(at: 10)
    let catalog = world.catalog
    let table = try #require(catalog.table(named: "t"))
    shards = [Int64(1), 20].map { catalog.shard(of: table.id, .at(table.key([.int64($0)]))) }
    for shard in shards { try world.forceLeader(of: shard, to: 0) }
  }

  private func begin(at node: Int = 1) throws -> TransactionID { try world.beginTransaction(.readCommitted, at: node) }

  private func start(_ operation: Operation, at node: Int = 1) -> UInt64 {
    defer { harness.pass(.milliseconds(30)) }
    return harness.request(harness.machines[node], operation)
  }

  private func write(_ key: Int, in id: TransactionID) -> UInt64 {
    let put = Operation.put(RowPath(table: "t", key: Array("\(key)".utf8)), body: Array(#"{"v":"new"}"#.utf8), .none)
    return start(.transaction(TransactionCall(user: "ada", .on(id, .execute(put, lock: nil)))))
  }

  private func holder(of key: Int, at node: Int = 1) throws -> TransactionID {
    let id = try begin(at: node)
    #expect(hasSucceeded(write(key, in: id)))
    return id
  }

  private func commits(_ id: TransactionID, at node: Int = 1) -> Bool {
    hasSucceeded(start(.transaction(TransactionCall(user: "ada", .on(id, .commit))), at: node))
  }

  private func transfer(_ position: Int) -> UInt64 {
    start(.transferLeadership(shards[position], to: harness.machines[2].identity.node))
  }

  private func hasSucceeded(_ request: UInt64) -> Bool { harness.reply(request).map { $0.problem == nil } ?? false }

  private func leader(_ position: Int) -> Int? {
    harness.machines.firstIndex { $0.node.replicaSet.replica(shards[position])?.isLeader == true }
  }

  @Test func holdersFinishAndNewTransactionsContinueAtTheNewLeader() throws {
    let old = try holder(of: 1)
    let request = transfer(0)
    let new = try begin()
    let held = write(2, in: new)
    #expect(hasSucceeded(write(3, in: old)))
    #expect(harness.reply(held) == nil && leader(0) == 0)
    #expect(commits(old))
    #expect(hasSucceeded(request) && hasSucceeded(held) && leader(0) == 2)
    #expect(commits(new))
  }

  @Test func transactionsThatCrossTwoDrainingShardsDoNotWaitForEachOther() throws {
    try world.forceLeader(of: shards[1], to: 1)
    let older = try holder(of: 1)
    let younger = try holder(of: 20)
    let requests = [transfer(0), transfer(1)]
    let held = write(2, in: younger)
    #expect(hasSucceeded(write(21, in: older)) && commits(older))
    #expect(hasSucceeded(held) && commits(younger))
    #expect(requests.filter(hasSucceeded).count == 2)
  }

  @Test func aLongTransactionDelaysOthersOnceAndCancelsTheTransfer() throws {
    let long = try holder(of: 1)
    let request = transfer(0)
    let first = try begin()
    let held = write(2, in: first)
    harness.pass(.milliseconds(500))
    #expect(hasSucceeded(held) && commits(first))
    while harness.reply(request) == nil {
      #expect(commits(try holder(of: 2)))
      harness.pass(.milliseconds(400))
    }
    #expect(harness.reply(request)?.problem?.code == .conflict && leader(0) == 0)
    _ = transfer(0)
    #expect(commits(try holder(of: 2)) && commits(long))
  }

  @Test func theNextAttemptBeginsWhenTheLongTransactionHasEnded() throws {
    let long = try holder(of: 1)
    let request = transfer(0)
    harness.pass(.seconds(1))
    let overlapping = try holder(of: 2)
    #expect(commits(long))
    let held = write(3, in: try begin())
    harness.pass(.milliseconds(700))
    #expect(harness.reply(held) == nil && commits(overlapping))
    #expect(hasSucceeded(request) && hasSucceeded(held))
  }

  @Test func aFailedTransferGrantsLocksAgain() throws {
    harness.isolated = [harness.machines[2].identity.node.rawValue]
    harness.pass(.seconds(2))
    let id = try begin()
    let request = transfer(0)
    let held = write(1, in: id)
    #expect(harness.reply(held) == nil)
    harness.pass(.seconds(1))
    #expect(harness.reply(request)?.problem?.code == .conflict)
    #expect(hasSucceeded(held) && commits(id))
  }

  @Test func aStoppingNodeWaitsForHoldersUntilItsDeadline() throws {
    let finishing = try holder(of: 1, at: 0)
    let endless = try holder(of: 20)
    harness.deliver(harness.machines[0], .drainRequested)
    harness.pass(.seconds(2))
    #expect(commits(finishing, at: 0))
    #expect(leader(0) != 0 && leader(1) == 0 && !harness.machines[0].drained)
    harness.pass(.seconds(25))
    let short = try begin()
    let held = write(21, in: short)
    #expect(leader(1) == 0)
    harness.pass(.seconds(2))
    #expect(hasSucceeded(held) && commits(short))
    #expect(leader(1) != 0 && harness.machines[0].drained && !commits(endless))
  }

  @Test func theGateAdmitsATransactionThatAHolderWaitsFor() throws {
    let older = try holder(of: 1)
    let younger = try holder(of: 20)
    let blocked = write(20, in: older)
    let request = transfer(0)
    let held = write(2, in: younger)
    harness.pass(.milliseconds(250))
    #expect(hasSucceeded(held) && commits(younger))
    #expect(hasSucceeded(blocked) && commits(older))
    harness.pass(.milliseconds(100))
    #expect(hasSucceeded(request))
  }

  @Test func aFailingLeaderDoesNotWait() throws {
    _ = try holder(of: 1)
    _ = transfer(0)
    let machine = harness.machines[0]
    let replica = try #require(machine.node.replicaSet.replica(shards[0]))
    machine.node.runLocalSessions(at: harness.now, into: &machine.effects) {
      machine.node.leadership.offerLeadership(replica, because: .slowDisk)
    }
    harness.deliver(machine, .tick)
    harness.pass(.milliseconds(100))
    #expect(leader(0) == 2)
  }
}
