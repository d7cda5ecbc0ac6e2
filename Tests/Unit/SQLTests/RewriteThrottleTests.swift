import FSPrimitives
import FSSQLDefinitions
import Testing

struct RewriteThrottleTests {
  /// Each sample has the counts of the nodes 1 and 2, and follows the previous one by a second. Nil is a node that has not replied.
  private func throttle(after samples: [[Int64?]]) -> RewriteThrottle {
    var throttle = RewriteThrottle()
    var time = Instant.zero
    for sample in samples {
      var counts = RewriteThrottle.Counts()
      counts[NodeID(1)] = sample[0]
      counts[NodeID(2)] = sample[1]
      time = time + .seconds(1)
      throttle.note(counts, from: time, to: time)
    }
    return throttle
  }

  private func rests(after samples: [[Int64?]]) -> Bool {
    throttle(after: samples).rest(after: .milliseconds(20), rows: 1_000) > .zero
  }

  @Test func aJobRestsWhileTheClientsOfAllNodesTogetherAreBusy() {
    #expect(!rests(after: [[5_000, 5_000]]))
    #expect(!rests(after: [[0, 0], [150, 0]]))
    #expect(rests(after: [[0, 0], [150, 150]]))
    #expect(!rests(after: [[0, 0], [150, 150], [160, 160]]))
  }

  @Test func aNodeThatWasSilentOrHasRestartedDoesNotCount() {
    #expect(!rests(after: [[0, nil], [0, 9_000]]))
    #expect(rests(after: [[0, 9_000], [300, 0]]))
  }

  @Test func aRestDependsOnTheTimeAndOnTheRowsOfAStep() {
    let busy = throttle(after: [[0, 0], [1_000, 0]])
    #expect(busy.rest(after: .milliseconds(20), rows: 1_000) == .milliseconds(30))
    #expect(busy.rest(after: .milliseconds(400), rows: 100) == .milliseconds(20))
    #expect(busy.rest(after: .milliseconds(400), rows: 8_000) == .milliseconds(250))
  }

  @Test func slowSamplesAreRare() {
    var throttle = RewriteThrottle()
    let end = Instant.zero + .seconds(3)
    throttle.note([:], from: .zero, to: end)
    #expect(!throttle.needsSample(at: end + .seconds(29)))
    #expect(throttle.needsSample(at: end + .seconds(30)))
  }
}
