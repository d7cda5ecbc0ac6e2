import FSPrimitives
import Testing

@testable import FSServer

@Suite struct IdleDetectorTests {
  @Test func firesOncePerIdleIntervalAndNeverDuringWork() {
    var watch = IdleDetector()
    let fired = (0..<60 as Range<UInt64>).filter { second in
      let work = second < 20 ? second / 3 + 1 : second < 40 ? 7 : 8
      return watch.hasBeenIdle(work: work, at: .zero + .seconds(second))
    }
    #expect(fired == [23, 28, 33, 38, 45, 50, 55])
  }
}
