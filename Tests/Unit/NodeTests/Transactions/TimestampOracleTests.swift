import FSAPI
import FSPrimitives
import FSRaft
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

@Suite struct TimestampOracleTests {
  @Test func timestampsAreConsecutiveWithinAWindow() {
    var oracle = TimestampOracle()
    #expect(oracle.take(3, at: LogIndex(5), in: Term(1)) == Timestamp(5 << 20))
    #expect(oracle.take(1, at: LogIndex(9), in: Term(1)) == Timestamp(5 << 20 + 3))
  }

  @Test func anExhaustedWindowNeedsAnotherEntry() {
    var oracle = TimestampOracle()
    for part: UInt64 in 0..<2 {
      #expect(oracle.take(1 << 18, at: LogIndex(5), in: Term(1)) == Timestamp(5 << 20 + part << 18))
    }
    #expect(oracle.take(1, at: LogIndex(5), in: Term(1)) == nil)
    #expect(oracle.take(1, at: LogIndex(6), in: Term(1)) == Timestamp(6 << 20))
  }

  /// A standby that joins another primary may have to change from the upper half to the lower one, which lies before it.
  @Test func aChangeToTheLowerHalfNeedsAnotherEntry() {
    var oracle = TimestampOracle()
    #expect(oracle.take(1, at: LogIndex(5), in: Term(1), upperHalf: true) != nil)
    #expect(!oracle.isLow(at: LogIndex(5), upperHalf: true))
    #expect(oracle.take(1, at: LogIndex(5), in: Term(1)) == nil)
    #expect(oracle.isLow(at: LogIndex(5)))
    #expect(!oracle.isLow(at: LogIndex(6)))
  }

  @Test(arguments: [1, 3]) func writesContinueAfterOneTurnHasUsedUpTheWindow(nodes: Int) throws {
    let world = try Harness(nodes)
    let leader = try world.elect()
    world.request(leader, Harness.createTable)
    let oracle = try #require(world.machines.first { $0.node.isLeader })
    // Halving the requests takes every timestamp that is left, however many those are.
    for shift in [18] + (0...18).reversed() { _ = world.begin(oracle, .takeTimestamps(1 << UInt32(shift))) }
    _ = world.begin(oracle, .takeTimestamps(1))
    world.settle()
    let write = world.request(leader, Harness.put(1))
    world.pass(.seconds(1))
    #expect(try #require(world.reply(write)).problem == nil)
  }

  /// Other leaders have issued timestamps in between.
  @Test func aReelectedLeaderStartsANewWindow() {
    var oracle = TimestampOracle()
    #expect(oracle.take(1, at: LogIndex(5), in: Term(1)) == Timestamp(5 << 20))
    #expect(oracle.take(1, at: LogIndex(8), in: Term(3)) == Timestamp(8 << 20))
  }
}
