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

/// Rows 1 and 20 exist, and are in different shards. The second node coordinates.
@Suite struct ParallelCommitTests {
  private let world: ShardTests.World
  private var harness: Harness { world.harness }
  private var statistics: NodeStatistics { harness.machines[1].node.statistics }

  init() throws {
    world = try ShardTests.World(retention: .seconds(10))
    try world.fill(30)
    try world.split(at: 10)
  }

  private func path(_ number: Int) -> RowPath { RowPath(table: "t", key: Array("\(number)".utf8)) }
  private func version(_ number: Int) throws -> Timestamp? { try world.execute(.get(path(number), columns: nil)).etag }

  private func key(_ number: Int) throws -> [UInt8] {
    let table = try #require(world.catalog.table(named: "t"))
    return StateKey.rowPrefix(table.id) + table.key([.int64(Int64(number))])
  }

  private func beginToDeleteBoth() throws -> TransactionID {
    let id = try world.beginTransaction(at: 1)
    for number in [1, 20] { try world.execute(.execute(.delete(path(number), .none), lock: nil), in: id, at: 1) }
    return id
  }

  /// Sends the parts as the coordinator would, but without a decision.
  private func prepare(_ numbers: [Int], of id: TransactionID) throws {
    let rows = [1, 20]
    let versions = try rows.map { try version($0) }
    for number in numbers {
      var part = CommitPart(number: number)
      if number == 0 { part.otherKeys = [try key(20)] }
      var row = RowWrite(key: try key(rows[number]), version: versions[number], row: nil, generation: 0)
      row.mode = .noKeyUpdate
      var write = WriteRequest(key: row.key, rows: [row], anchor: try key(1), prepares: true)
      write.part = part
      let reply = try world.execute(.shard(ShardRequest(id, .write(write))))
      let response = try decode(reply.body) { (reader) throws(DecodeError) in try ShardResponse(from: &reader) }
      guard case .written = response else { throw Rejection(.internal, "unexpected response: \(response)") }
    }
  }

  private func expectNoParticipants(sourceLocation: SourceLocation = #_sourceLocation) throws {
    harness.pass(.seconds(1))
    let replicas = harness.machines.flatMap { $0.node.replicaSet.replicas }
    #expect(replicas.allSatisfy { $0.totals.transactions.participants == 0 }, sourceLocation: sourceLocation)
    try world.audit()
  }

  @Test(arguments: [false, true]) func itWaitsForClusterVersionThree(isFinalized: Bool) throws {
    if isFinalized { harness.finalize() }
    let id = try beginToDeleteBoth()
    #expect(try world.execute(.commit, in: id, at: 1).status == 200)
    #expect(statistics.parallelCommits == (world.catalog.clusterVersion >= .third ? 1 : 0))
    #expect(try version(1) == nil && version(20) == nil)
    try expectNoParticipants()
  }

  @Test(arguments: [(100, 3, true), (100, 0, false), (10, 3, false)])
  func onlyABusyLaneUsesALastAgent(percent: Int, otherTransactions: Int, usesLastAgent: Bool) throws {
    harness.finalize()
    harness.deliver(harness.machines[1], .utilizationMeasured(percent: percent))
    for _ in 0..<otherTransactions { _ = try world.beginTransaction(at: 1) }
    let id = try beginToDeleteBoth()
    #expect(try world.execute(.commit, in: id, at: 1).status == 200)
    #expect(statistics.lastAgentCommits == (usesLastAgent ? 1 : 0))
    #expect(statistics.parallelCommits == (usesLastAgent ? 0 : 1))
    #expect(try version(1) == nil && version(20) == nil)
    try expectNoParticipants()
  }

  @Test func aReadWithoutALockNeedsTwoPhases() throws {
    harness.finalize()
    let id = try beginToDeleteBoth()
    try world.execute(.execute(.get(path(2), columns: nil), lock: nil), in: id, at: 1)
    #expect(try world.execute(.commit, in: id, at: 1).status == 200)
    #expect(statistics.parallelCommits == 0 && statistics.twoPhaseCommits == 1)
  }

  @Test(arguments: [[0, 1], [0], [1]], [false, true])
  func withoutItsCoordinatorItCommitsOnlyIfAllPartsArePrepared(parts: [Int], asksForStatus: Bool) throws {
    harness.finalize()
    let id = try beginToDeleteBoth()
    try prepare(parts, of: id)
    try harness.restart(1)
    harness.pass(asksForStatus ? .seconds(1) : .seconds(5))
    let commits = parts.count == 2
    if asksForStatus {
      let body = try world.execute(.status, in: id).body
      #expect(String(decoding: body, as: UTF8.self).contains(commits ? "committed" : "aborted"))
    }
    #expect(try (version(1) == nil) == commits)
    #expect(try (version(20) == nil) == commits)
    try expectNoParticipants()
  }
}
