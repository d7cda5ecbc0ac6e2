import FSPrimitives
import Testing

@testable import FileStoreClient

@Suite struct SilenceTimerTests {
  @Test func aSilentNodeGetsOnePingAndFailsAfterFiveSeconds() {
    var timer = SilenceTimer()
    let steps = (1...50).map { _ in timer.advance(by: .milliseconds(100)) }
    #expect(steps.indices.filter { steps[$0] == .ping } == [19])
    #expect(steps.firstIndex(of: .disconnect) == 49)
  }

  @Test func aPauseOfTheClientDoesNotCount() {
    var timer = SilenceTimer()
    let step = timer.advance(by: .seconds(60))
    #expect(step == .wait)
  }
}
