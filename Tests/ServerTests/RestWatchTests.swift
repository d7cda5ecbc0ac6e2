import Primitives
import Testing

@testable import Server

@Suite struct RestWatchTests {
  @Test func eachIntervalOfRestIsToldAndNoneWhileWorkGoesOn() {
    var watch = RestWatch()
    let told = (0..<60 as Range<UInt64>).filter { second in
      let work = second < 20 ? second / 3 + 1 : second < 40 ? 7 : 8
      return watch.hasRested(work: work, at: .zero + .seconds(second))
    }
    #expect(told == [23, 28, 33, 38, 45, 50, 55])
  }
}
