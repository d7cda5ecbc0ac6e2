import FSPrimitives
import Logging
import Testing

@testable import FSServer

@Suite struct QuorumMonitorTests {
  /// Takes one sample a second: `L` has a leader, `e` hears a majority without one, and `.` hears nobody.
  private func states(_ samples: String) -> [QuorumMonitor.State] {
    var monitor = QuorumMonitor()
    let log = Logger(label: "") { _ in SwiftLogNoOpLogHandler() }
    return samples.enumerated().map { second, sample in
      let now = Instant.zero + .seconds(UInt64(second))
      monitor.observe(leader: sample == "L" ? NodeID(1) : nil, hearsQuorum: sample != ".", at: now, log: log)
      return monitor.state
    }
  }

  @Test func electionsAndShortOutagesCloseNoSession() {
    #expect(states("LeeL...L...L").allSatisfy { $0 == .available })
    #expect(!states("Leeeeee..e..eeL").contains(.cutOff))
  }

  @Test func aNodeThatHearsNoMajorityIsCutOffUntilItDoes() {
    #expect(states("L....eL").suffix(4) == [.available, .cutOff, .leaderless, .available])
  }
}
