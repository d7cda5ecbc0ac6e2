import FSPrimitives
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Reads in old snapshots of a row that is overwritten again and again.
@Suite struct OldSnapshotTests {
  private let path = RowPath(table: "t", key: Array("1".utf8))

  private func overwrite(times: Int, in world: ShardTests.World) throws {
    let harness = world.harness
    let leader = try harness.leader()
    for number in 1...times {
      _ = harness.begin(leader, .put(path, body: Array(#"{"v":"later"}"#.utf8), .none))
      if number.isMultiple(of: 100) { harness.pass(.milliseconds(5)) }
    }
    harness.pass(.milliseconds(200))
  }

  private func machines(of world: ShardTests.World) -> [ShardMachine] {
    world.harness.machines.flatMap { $0.node.replicaSet.replicas.dropFirst().map(\.machine) }
  }

  @Test func aReadThatYieldsEndsOnEveryNodeAndFollowsEachLinkOnce() throws {
    let world = try ShardTests.World(retention: .seconds(600))
    let written = try world.execute(.put(path, body: Array(#"{"v":"first"}"#.utf8), .none))
    let snapshot = try #require(written.etag)
    let count = VersionSearches.budgetSteps + 200
    try overwrite(times: count, in: world)
    for node in world.harness.machines.indices {
      #expect(try world.execute(.snapshot(snapshot, .get(path, columns: nil)), at: node).etag == snapshot)
    }
    let steps = machines(of: world).map { $0.versionSearches?.stepCount ?? 0 }
    #expect(steps.contains { $0 > VersionSearches.budgetSteps } && steps.allSatisfy { $0 <= count })
  }

  @Test func replicasCutChainsOnlyFromClusterVersion4() throws {
    let world = try ShardTests.World(retention: .seconds(600))
    try overwrite(times: 200, in: world)
    #expect(machines(of: world).allSatisfy { !$0.totals.history.cutsChains })
    world.harness.finalize()
    try overwrite(times: 600, in: world)
    #expect(machines(of: world).allSatisfy { $0.totals.history.cutsChains })
    #expect(Set(machines(of: world).map(\.totals.stateHash)).count == 1)
    try world.audit()
  }
}
