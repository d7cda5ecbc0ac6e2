import Testing

@testable import fsbench

@Suite struct FailoverTests {
  private func line(_ name: String, _ value: Double) -> String { "{\"name\":\"failover/\(name)\",\"value\":\(value)}" }

  private var printed: [String] {
    ["killed n1: 300 ms"]
      + FailoverMeasurements.faultKinds.flatMap { kind in
        [line("\(kind)/p50", 0.4), line("\(kind)/max", 0.9), line("\(kind)/lost", 0), line("\(kind)/unanswered", 0)]
      } + [line("transfer/longest-write", 0.03)]
  }

  @Test func measurementsAreParsedFromTheTestOutput() throws {
    let measurements = try FailoverMeasurements(printed).measurements
    #expect(
      measurements.count == 10 && measurements.first?.value == 0.4 && measurements.last?.name == "failover/transfer/max"
    )
    #expect(measurements.filter { $0.name.hasSuffix("/lost") }.allSatisfy { $0.value == 0 })
  }

  @Test func aViolationCountsAsALoss() throws {
    let measurements = try FailoverMeasurements(printed + ["VIOLATION Linearizability: a stale read"]).measurements
    #expect(measurements.first { $0.name == "failover/kill/lost" }?.value == 1)
  }

  @Test func aTestThatEndedEarlyHasNoMeasurements() {
    #expect(throws: BenchError.self) { try FailoverMeasurements(["FAILED no node leads for 15 s"]) }
  }
}
