import FSPrimitives

/// The implementation of `simulate` after argument parsing.
package enum SimulatorProgram {
  /// A run of this many seeds must cover every kind of fault and every interesting state.
  package static let seedsForCoverage: UInt64 = 100

  /// The bugs that this build can plant. Empty unless it was built with `PLANTED_BUGS`.
  package static var bugs: [String] {
    #if PLANTED_BUGS
      return PlantedBug.allCases.map(\.rawValue)
    #else
      return []
    #endif
  }

  /// Plants a bug for the rest of the process. Returns an error message on failure.
  package static func plant(_ name: String) -> String? {
    #if PLANTED_BUGS
      guard let bug = PlantedBug(rawValue: name) else {
        return "unknown bug \(name); see --list-bugs"
      }
      PlantedBug.planted = bug
      return nil
    #else
      return "this build plants no bugs: build it with -Xswiftc -DPLANTED_BUGS --scratch-path .build/bugs"
    #endif
  }

  /// Describes the faults that a run with these options would inject.
  package static func faults(_ options: SimulationOptions) -> [String] {
    Simulation(options).bootstrap().faults.map { "\($0.time) \($0.fault)" }
  }

  /// Runs `count` consecutive seeds, starting with the one in `first`. Returns false if a checker fails or coverage is
  /// incomplete.
  package static func run(
    _ first: SimulationOptions, count: UInt64, needsCoverage: Bool, starting: (UInt64) -> Void = { _ in }
  ) -> Bool {
    var (total, options) = (SimulationCounters(), first)
    let name = options.scenario?.name
    for seed in first.seed..<first.seed + count {
      starting(seed)
      options.seed = seed
      let result = Simulation.run(options)
      for line in result.trace { print(line) }
      total.add(result.counters)
      if let violation = result.violation {
        print("\(violation)")
        print("seed \(seed) failed: \(violation.rule); replay: \(options.command) --trace")
        return false
      }
      if count == 1, options.sql { print("focus: \(Traits(options).focus.rawValue)") }
      if count == 1 { print("seed \(seed) passed, trace hash \(String(result.traceHash, radix: 16))") }
    }
    if name == nil || count == 1 { for line in total.lines { print("  \(line)") } }
    let (missing, label) = (
      total.missing(
        in: options.scenario, hasPlacement: options.placement != false, hasTransactions: options.transactions != false,
        hasFeed: options.changes != false, hasStandby: options.standby, hasWitness: options.witness,
        hasSQL: options.sql,
        hasLanes: options.lanes != 1,
        hasElectionTimeouts: options.electionTimeouts == true && options.focus != .planned,
        hasSpreadSessions: options.sql && options.spreadsSessions == true && options.lanes != 1,
        hasClientLeases: options.focus == .clientLeases),
      name.map { "\($0): " } ?? ""
    )
    if needsCoverage, count >= options.scenario?.seeds ?? seedsForCoverage, !missing.isEmpty {
      print("\(label)never happened in \(count) seeds: \(missing.joined(separator: ", "))")
      return false
    }
    print("\(label)\(count) seeds passed (\(first.seed)...\(first.seed + count - 1))")
    return true
  }

  /// Measures a bystander beside each operation, with `count` consecutive seeds, and prints a line for each run. Returns false after
  /// the first seed in which a run has failed.
  package static func runBystander(
    beside operations: [BystanderOptions], _ first: SimulationOptions, count: UInt64,
    starting: (SimulationOptions) -> Void = { _ in }
  ) -> Bool {
    for line in BystanderReport.heading { print(line) }
    for seed in first.seed..<first.seed + count {
      var failures: [String] = []
      for operation in operations {
        var options = first
        options.seed = seed
        options.bystander = operation
        starting(options)
        let result = Simulation.run(options)
        for line in result.trace { print(line) }
        print(result.bystanderLine ?? "", result.violation == nil ? "" : "FAILED")
        guard let violation = result.violation else { continue }
        failures.append("\(operation.operation.rawValue): \(violation)")
        failures.append("seed \(seed) failed: \(violation.rule); replay: \(options.command)")
      }
      for line in failures { print(line) }
      guard failures.isEmpty else { return false }
    }
    print("\(count) seeds passed (\(first.seed)...\(first.seed + count - 1))")
    return true
  }
}

extension SimulationOptions {
  /// The command that replays the run.
  package var command: String {
    let usual = SimulationOptions(seed: seed)
    var words = ["simulate --seed \(seed)"]
    if let bystander { words += bystander.arguments }
    if let placement { words.append(placement ? "--placement" : "--no-placement") }
    if let transactions { words.append(transactions ? "--transactions" : "--no-transactions") }
    if let changes { words.append(changes ? "--changes" : "--no-changes") }
    if let electionTimeouts { words.append(electionTimeouts ? "--election-timeouts" : "--no-election-timeouts") }
    if sql { words.append("--sql") }
    if watches { words.append("--watches") }
    if let focus { words.append("--focus \(focus.rawValue)") }
    if let spreadsSessions { words.append(spreadsSessions ? "--spread-sessions" : "--no-spread-sessions") }
    if let drainsLocks { words.append(drainsLocks ? "--lock-drain" : "--no-lock-drain") }
    if standby { words.append(witness ? "--witness" : "--standby") }
    if let colocation { words.append(colocation ? "--colocation" : "--no-colocation") }
    if let groups { words.append(groups ? "--groups" : "--no-groups") }
    if let lanes { words.append("--lanes \(lanes)") }
    if let scenario { words.append("--scenario \(scenario.name)") }
    if duration != usual.duration { words.append("--seconds \(duration.rawValue / 1_000_000_000)") }
    if operationsMin != usual.operationsMin { words.append("--operations \(operationsMin)") }
    return words.joined(separator: " ")
  }
}
