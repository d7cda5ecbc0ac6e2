import FSPrimitives
import Logging
import Testing

@testable import FSServer

@Suite struct QuorumMonitorTests {
  /// Takes one sample a second: `L` has a leader, `.` has none, and `_` is skipped. Returns `!` where the quorum is lost.
  private func losses(_ samples: String, electionTimeout: Nanoseconds = .milliseconds(300)) -> String {
    var monitor = QuorumMonitor()
    let log = Logger(label: "") { _ in SwiftLogNoOpLogHandler() }
    let marks = samples.enumerated().map { second, sample -> Character in
      guard sample != "_" else { return sample }
      let now = Instant.zero + .seconds(UInt64(second))
      monitor.observe(leader: sample == "L" ? NodeID(1) : nil, electionTimeout: electionTimeout, at: now, log: log)
      return monitor.isLost ? "!" : sample
    }
    return String(marks)
  }

  @Test func electionsAndPausesOfTheNodeCloseNoSession() {
    #expect(losses("L..L...L._______.L") == "L..L...L._______.L")
  }

  @Test func theQuorumIsLostAfterTenElectionTimeoutsUntilThereIsALeader() {
    #expect(losses("L.....L") == "L...!!L")
    #expect(losses("L.......L", electionTimeout: .milliseconds(500)) == "L.....!!L")
  }
}
