import FSPrimitives
import FSSQLSession
import Testing

/// The mapping from a time to a snapshot. Times are in seconds here, and a mark's timestamp is its position plus one.
@Suite struct TimeMarkTests {
  private static let second: Int64 = 1_000_000

  private func marks(_ times: [Int64]) -> TimeMarks {
    TimeMarks(times.enumerated().map { (timestamp: Timestamp(UInt64($0.offset + 1)), time: $0.element * Self.second) })
  }

  private func period(_ times: [Int64], around time: Int64, now: Int64) -> ClosedRange<Int64>? {
    marks(times).ambiguousPeriod(around: time * Self.second, now: now * Self.second).map {
      $0.lowerBound / Self.second...$0.upperBound / Self.second
    }
  }

  @Test func aTimeMapsToTheLastMarkBeforeIt() {
    let recorded = marks([10, 11, 50])
    let found: [UInt64?] = [9, 10, 49, 50, 99].map { recorded.last(by: $0 * Self.second)?.timestamp.rawValue }
    #expect(found == [nil, 1, 2, 3, 3])
    #expect(period([10, 11, 50], around: 30, now: 60) == nil)
  }

  @Test func aClockThatIsStillAheadMakesTheTimesSinceItsJumpAmbiguous() {
    #expect(period([10, 11, 900, 901], around: 12, now: 14) == 11...900)
    #expect(period([10, 11, 900, 901], around: 10, now: 14) == nil)
  }

  @Test func aClockThatHasNotCaughtUpMakesAllLaterTimesAmbiguous() {
    #expect(period([99, 100, 41, 42], around: 101, now: 102) == 41...102)
  }

  /// There is a mark in each true second. A time is either refused, or maps to the mark that was made then.
  @Test(arguments: [-60, -3, 3, 60] as [Int64], [1, 5, 200] as [Int64])
  func aCorrectedClockNeverGivesAWrongSnapshot(offset: Int64, duration: Int64) {
    let wrong = 100..<100 + duration
    let times: [Int64] = (0..<500).map { wrong.contains($0) ? $0 + offset : $0 }
    for time in Int64(0)..<500 where period(times, around: time, now: 500) == nil {
      #expect(marks(times).last(by: time * Self.second)?.timestamp == Timestamp(UInt64(time + 1)))
    }
    #expect(period(times, around: 20, now: 500) == nil)
    #expect(period(times, around: 480, now: 500) == nil)
  }
}
