import FSEncoding
import FSPrimitives
import FSStore
import Testing

@testable import FSSchema
@testable import FSTables

@Suite struct ClusterVersionTests {
  private let next = ClusterVersion.testNote

  private func apply(_ command: UpgradeCommand, to shard: inout Shard) throws -> CommandResult {
    try shard.apply { (writer) throws(Rejection) in writer.upgrade(command) }
  }

  private func addNode(_ node: UInt32, incarnation: UInt64, isRemoved: Bool = false, to shard: inout Shard) throws {
    let record = NodeRecord(
      node: NodeID(node), incarnation: Incarnation(incarnation), address: "h:\(node)", isRemoved: isRemoved)
    try #require(try shard.apply { (writer) throws(Rejection) in try writer.setNode(record) } == .nodeSet)
  }

  private func finalize(promisedBy nodes: [(UInt32, UInt64)], linkEpoch: UInt64 = 0) -> UpgradeCommand {
    .finalize(
      next, promises: nodes.map { .init(node: NodeID($0), incarnation: Incarnation($1)) }, linkEpoch: linkEpoch)
  }

  @Test func theVersionIsStoredAndNeverDecreases() throws {
    var shard = Shard(newestVersion: next)
    #expect(shard.machine.catalog.clusterVersion == .first)
    #expect(try apply(.record(next), to: &shard) == .upgradeApplied)
    #expect(try apply(.record(.first), to: &shard) == .upgradeApplied)
    let restored = ShardMachine(shard: shardID)
    shard.disk.run { (store) throws(PrepareFailure) in
      do throws(PageMissing) { try restored.restore(store) } catch { throw .missing(error) }
    }
    #expect(shard.machine.catalog.clusterVersion == next && restored.catalog.clusterVersion == next)
  }

  @Test func finalizingNeedsThePromiseOfEveryCurrentDataDirectory() throws {
    var shard = Shard(newestVersion: next)
    try addNode(1, incarnation: 11, to: &shard)
    try addNode(2, incarnation: 22, to: &shard)
    try addNode(3, incarnation: 33, isRemoved: true, to: &shard)
    #expect(try apply(finalize(promisedBy: [(1, 11)]), to: &shard) == .upgradeOutdated)
    #expect(try apply(finalize(promisedBy: [(1, 11), (2, 21)]), to: &shard) == .upgradeOutdated)
    #expect(shard.machine.catalog.clusterVersion == .first)
    #expect(try apply(finalize(promisedBy: [(1, 11), (2, 22)]), to: &shard) == .upgradeApplied)
    #expect(shard.machine.catalog.clusterVersion == next)
  }

  @Test func finalizingFailsIfTheLinkHasChanged() throws {
    var (shard, link) = (Shard(newestVersion: next), LinkRecord())
    link.epoch = 1
    #expect(try shard.apply { (writer) throws(Rejection) in writer.link(.set(link)) } == .linkSet)
    #expect(try apply(finalize(promisedBy: []), to: &shard) == .upgradeOutdated)
    #expect(try apply(finalize(promisedBy: [], linkEpoch: 1), to: &shard) == .upgradeApplied)
  }

  @Test func anOldBinaryKnowsNeitherTheNewVersionNorItsCommand() throws {
    var shard = Shard()
    for command in [.record(next), finalize(promisedBy: []), .setTestNote("a")] {
      #expect(try apply(command, to: &shard) == .unknownCommand)
    }
    #expect(shard.machine.totals.rows == 0)
  }

  @Test func upgradeCommandsHaveTheirGoldenBytes() {
    let commands: [UpgradeCommand] = [
      .finalize(ClusterVersion(2), promises: [.init(node: NodeID(3), incarnation: Incarnation(4))], linkEpoch: 5),
      .record(ClusterVersion(2)), .setTestNote("a"),
    ]
    let encoded = commands.map { command in
      var writer = CommandWriter()
      writer.upgrade(command)
      return Hex.encode(writer.bytes)
    }
    #expect(encoded == ["0149010200050000000000000001030000000400000000000000", "0149020200", "0149030161"])
  }
}
