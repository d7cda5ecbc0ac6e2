import FSCheckers
import FSPrimitives
import Testing

@testable import FSSimulator

@Suite struct SimulationTests {
  private func short(_ seed: UInt64) -> SimulationResult {
    var options = SimulationOptions(seed: seed)
    options.duration = .seconds(5)
    options.operationsMin = 50
    options.recordsTrace = true
    return Simulation.run(options)
  }

  @Test func theSameSeedGivesTheSameTrace() {
    let first = short(4)
    let second = short(4)
    #expect(first.violation == nil)
    #expect(first.traceHash == second.traceHash)
    #expect(first.trace == second.trace)
    #expect(!first.trace.isEmpty)
  }

  @Test func aDifferentSeedGivesADifferentTrace() {
    #expect(short(5).traceHash != short(6).traceHash)
  }

  @Test func recordingTheTraceDoesNotChangeTheRun() {
    var options = SimulationOptions(seed: 7)
    options.duration = .seconds(5)
    options.operationsMin = 50
    let silent = Simulation.run(options)
    #expect(silent.trace.isEmpty)
    #expect(silent.traceHash == short(7).traceHash)
  }

  @Test func aRunHasFaultsAndOperations() {
    let result = short(8)
    #expect(result.violation == nil)
    #expect(result.counters.operations >= 50)
    #expect(result.counters.acknowledgedWrites > 0)
    #expect(result.counters.faults.reduce(0, +) >= 5)
    #expect(result.counters.restarts >= 3)
  }

  @Test(arguments: [
    "old-copy-returns", "clones-start", "two-cut-from-each-other", "damaged-log", "leader-removes-itself",
  ])
  func theBeginningOfAScenarioPasses(name: String) throws {
    var options = SimulationOptions(seed: 8)
    (options.duration, options.operationsMin) = (.seconds(15), 50)
    options.scenario = Scenario.all.first { $0.name == name }
    try #require(options.scenario != nil)
    let result = Simulation.run(options)
    #expect(result.violation == nil && result.counters.acknowledgedWrites > 0)
  }

  @Test func sqlRunsDeterministicallyBesideAStandby() {
    var options = SimulationOptions(seed: 5)
    (options.duration, options.sql, options.standby) = (.seconds(20), true, true)
    options.focus = .mixed
    let (first, second) = (Simulation.run(options), Simulation.run(options))
    #expect(first.violation == nil)
    #expect(first.traceHash == second.traceHash)

    // The faults of some seeds leave SQL little time.
    var counters = first.counters
    let wanted = Set([InterestingState.sqlCommitted, .cacheChecked, .sqlStandbyChecked].map(\.name))
    func missing() -> Set<String> { wanted.intersection(counters.missing(in: nil, hasStandby: true, hasSQL: true)) }
    for seed: UInt64 in 6...12 where !missing().isEmpty {
      options.seed = seed
      let result = Simulation.run(options)
      #expect(result.violation == nil)
      counters.add(result.counters)
    }
    #expect(missing().isEmpty)
  }

  @Test(arguments: [true, false]) func plannedChangesAbortTransactionsOnlyWithoutTheLockDrain(drains: Bool) {
    var options = SimulationOptions(seed: 12)
    options.duration = .seconds(30)
    options.sql = true
    options.focus = .planned
    options.drainsLocks = drains
    let result = Simulation.run(options)
    guard drains else {
      #expect(["a planned change aborts no transaction", "no lock is held twice"].contains(result.violation?.rule))
      return
    }
    #expect(result.violation == nil)
    let missing = result.counters.missing(in: nil, hasSQL: true)
    for state in [InterestingState.sqlCommitted, .tableDetached, .shardSplit, .shardMoved] {
      #expect(!missing.contains("state: \(state.name)"))
    }
  }

  @Test func everyFailureModeOfReplicationHasAScenario() {
    let modes = Array(1...25) + Array(35...39)
    #expect(Set(Scenario.all.map(\.mode)) == Set(modes))
    #expect(Set(Scenario.all.map(\.name)).count == Scenario.all.count)
    for scenario in Scenario.all {
      var random = SeededRandom(seed: 1)
      #expect(!FaultPlan(scenario, random: &random, duration: .seconds(60)).faults.isEmpty, "\(scenario.name)")
    }
  }

  #if !PLANTED_BUGS
    @Test func anOrdinaryBuildPlantsNoBug() {
      #expect(SimulatorProgram.bugs.isEmpty)
      #expect(SimulatorProgram.plant("stale-read")?.contains("plants no bugs") == true)
    }
  #endif
}

@Suite struct FaultPlanTests {
  @Test func everyNodeCrashesAndFaultsComeInOrder() {
    for seed in 0..<50 {
      var random = SeededRandom(seed: UInt64(seed))
      let plan = FaultPlan(random: &random, nodes: 3, duration: .seconds(60), changesMembers: true)
      #expect(plan.faults.count >= 9)
      #expect(zip(plan.faults, plan.faults.dropFirst()).allSatisfy { $0.time <= $1.time })
      #expect(plan.faults.allSatisfy { $0.time < Instant.zero + .seconds(60) })
      for node in 0..<3 {
        #expect(
          plan.faults.contains {
            if case .crash(.node(node), _, _) = $0.fault { true } else { false }
          })
      }
    }
  }

  @Test func everyKindOfFaultIsEventuallyDrawn() {
    var seen: Set<String> = []
    for seed in 0..<50 {
      var random = SeededRandom(seed: UInt64(seed))
      for (_, fault) in FaultPlan(random: &random, nodes: 3, duration: .seconds(60), changesMembers: true).faults {
        if let name = fault.name { seen.insert(name) }
      }
    }
    #expect(seen == Set(Fault.names))
  }
}

@Suite struct EventQueueTests {
  private func times(_ queue: inout EventQueue) -> [(UInt64, Int)] {
    var found: [(UInt64, Int)] = []
    while let item = queue.popFirst() {
      guard case .clientActs(let index) = item.event else { continue }
      found.append((item.time.nanoseconds, index))
    }
    return found
  }

  @Test func eventsComeByTimeAndThenInTheOrderOfTheirScheduling() {
    var queue = EventQueue()
    for (index, time) in [5, 3, 5, 1, 3, 5].enumerated() {
      queue.add(.clientActs(index), at: Instant(nanoseconds: UInt64(time)))
    }
    #expect(queue.nextTime == Instant(nanoseconds: 1))
    #expect(queue.count == 6)
    let found = times(&queue)
    #expect(found.map(\.0) == [1, 3, 3, 5, 5, 5])
    #expect(found.map(\.1) == [3, 1, 4, 0, 2, 5])
    #expect(queue.popFirst() == nil)
  }

  @Test func manyEventsComeSorted() {
    var random = SeededRandom(seed: 1)
    var queue = EventQueue()
    for index in 0..<2000 { queue.add(.clientActs(index), at: Instant(nanoseconds: random.below(100))) }
    let found = times(&queue)
    #expect(found.count == 2000)
    #expect(zip(found, found.dropFirst()).allSatisfy { $0 < $1 })
  }
}

@Suite struct NetworkTests {
  @Test func aCutHasADirectionAndEndsWithItsLastFault() {
    var network = Network(nodes: 3)
    var random = SeededRandom(seed: 1)
    network.cut(from: 0, to: 1)
    network.cut(from: 0, to: 1)
    network.heal(from: 0, to: 1)
    #expect(network.arrivals(from: 0, to: 1, at: .zero, &random).isEmpty)
    #expect(network.arrivals(from: 1, to: 0, at: .zero, &random).count == 1)
    network.heal(from: 0, to: 1)
    network.heal(from: 0, to: 1)
    #expect(network.arrivals(from: 0, to: 1, at: .zero, &random).count == 1)
  }

  @Test func aLossyNetworkDropsAndDuplicatesMessages() {
    var network = Network(nodes: 2)
    var random = SeededRandom(seed: 1)
    network.lossPerMille = 200
    let counts = (0..<1000).map { _ in network.arrivals(from: 0, to: 1, at: .zero, &random).count }
    #expect(Set(counts) == [0, 1, 2])
  }
}
