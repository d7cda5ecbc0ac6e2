import FSPrimitives
import FSRaft
import Testing

@testable import FSNode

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

  /// Other leaders have issued timestamps in between.
  @Test func aReelectedLeaderStartsANewWindow() {
    var oracle = TimestampOracle()
    #expect(oracle.take(1, at: LogIndex(5), in: Term(1)) == Timestamp(5 << 20))
    #expect(oracle.take(1, at: LogIndex(8), in: Term(3)) == Timestamp(8 << 20))
  }
}
