import FSPrimitives
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Commits that arrive in different turns share a log entry. The log's writes complete only when the harness settles.
@Suite struct GroupCommitTests {
  private let world: ShardTests.World
  private let machine: Harness.Machine
  private let replica: Replica
  /// Each has written one row.
  private var transactions: [TransactionID] = []

  init() throws {
    world = try ShardTests.World(nodes: 1, replicas: 1)
    machine = world.harness.machines[0]
    for key in 0..<4 {
      let id = try world.beginTransaction(.readCommitted)
      try world.execute(.execute(ShardTests.World.batch([key]), lock: nil), in: id)
      transactions.append(id)
    }
    let shard = world.shards[0]
    replica = try #require(machine.node.replicaSet.replica(shard))
  }

  private func submitInOwnTurn(_ operation: Operation) -> UInt64 {
    defer { world.harness.deliver(machine, .turnEnded) }
    return world.harness.begin(machine, operation)
  }

  private func commit(_ id: TransactionID) -> UInt64 {
    submitInOwnTurn(.transaction(TransactionCall(user: "ada", .on(id, .commit))))
  }

  @Test func aLoneCommitIsProposedAtOnce() {
    for id in transactions {
      let before = replica.raft.lastIndex
      _ = commit(id)
      #expect(replica.raft.lastIndex == before + 1)
      world.harness.settle()
    }
  }

  @Test func commitsThatArriveDuringARoundShareTheNextOne() {
    let before = replica.raft.lastIndex
    let requests = transactions.map(commit)
    #expect(replica.raft.lastIndex == before + 1)
    world.harness.settle()
    #expect(replica.raft.lastIndex == before + 2)
    #expect(requests.allSatisfy { world.harness.reply($0)?.status == 200 })
  }

  @Test func aCommitDoesNotWaitForASlowRound() {
    let before = replica.raft.lastIndex
    _ = transactions.map(commit)
    world.harness.now = world.harness.now + NodeLimits().groupCommitTimeMax
    #expect(machine.node.nextDeadline <= world.harness.now)
    world.harness.deliver(machine, .tick)
    world.harness.deliver(machine, .turnEnded)
    #expect(replica.raft.lastIndex == before + 2 && replica.batchedBytes == 0)
  }

  @Test func anotherWriteEndsTheWait() {
    let before = replica.raft.lastIndex
    _ = transactions.map(commit)
    _ = submitInOwnTurn(ShardTests.World.batch([9]))
    #expect(replica.raft.lastIndex == before + 2 && replica.batchedBytes == 0)
  }
}
