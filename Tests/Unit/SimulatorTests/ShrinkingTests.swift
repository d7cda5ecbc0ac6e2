import Testing

@testable import FSSimulator

@Suite struct ShrinkingTests {
  @Test(arguments: [[], [0], [41], [3, 17], [0, 1, 40, 41], Array(0..<42)])
  func onlyTheNeededFaultsRemain(needed: [Int]) {
    var runs = 0
    let found = shrunkFaults(42) { faults in
      runs += 1
      return Set(needed).isSubset(of: faults)
    }
    #expect(found == needed)
    #expect(runs < 200)
  }

  @Test func aRunMayNeedNoFaultAtAll() { #expect(shrunkFaults(0) { _ in true }.isEmpty) }

  @Test func faultsAreLeftOutByNumber() {
    var options = SimulationOptions(seed: 11)
    (options.duration, options.operationsMin) = (.seconds(5), 100)
    let all = SimulatorProgram.faults(options)
    #expect(all.count > 10 && all == SimulatorProgram.faults(options))
    options.faults = []
    let quiet = Simulation.run(options)
    #expect(quiet.violation == nil && quiet.counters.restarts == 0)
  }
}
