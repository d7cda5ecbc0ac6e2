import FSPrimitives
import FSStore
import Testing

@testable import FSSchema
@testable import FSTables

@Suite struct LaneLeaseTests {
  private let holder = LaneLease.Holder(node: NodeID(2), boot: 3, startedAt: Instant(nanoseconds: 4))

  private func apply(_ action: LaneLeaseCommand.Action, at time: UInt64, to shard: inout Shard) throws -> [LaneLease] {
    let command = LaneLeaseCommand(action, holder, renewedAt: Instant(nanoseconds: time))
    let result = try shard.apply { (writer) throws(Rejection) in writer.laneLease(command) }
    #expect(result == .laneLeaseApplied)
    let restored = ShardMachine(shard: shardID)
    shard.disk.run { (store) throws(PrepareFailure) in
      do throws(PageMissing) { try restored.restore(store) } catch { throw .missing(error) }
    }
    #expect(restored.catalog.laneLeases == shard.machine.catalog.laneLeases)
    return restored.catalog.laneLeases
  }

  @Test func aRenewalPreventsAnExpiryButRevivesNoLease() throws {
    var shard = Shard(newestVersion: .second)
    let granted = try apply(.renew, at: 4, to: &shard)
    let renewed = try apply(.renew, at: 6, to: &shard)
    #expect(renewed.map(\.id) == granted.map(\.id))
    #expect(try apply(.renew, at: 5, to: &shard) == renewed)
    #expect(try apply(.expire, at: 4, to: &shard) == renewed)
    #expect(try apply(.expire, at: 6, to: &shard).isEmpty)
    #expect(try apply(.renew, at: 7, to: &shard)[0].id > granted[0].id)
  }

  @Test func leasesHaveTheirGoldenBytes() {
    var writer = CommandWriter()
    writer.laneLease(LaneLeaseCommand(.renew, holder, renewedAt: Instant(nanoseconds: 5)))
    let expected: [UInt8] = [
      1, 92, 1, 2, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0,
    ]
    #expect(writer.bytes == expected)
    let lease = LaneLease(id: Timestamp(9), holder: holder, renewedAt: Instant(nanoseconds: 5))
    #expect(LaneLease(settingName: Array("lane_lease_9".utf8), value: Array("[2,3,4,5]".utf8)) == lease)
  }
}
