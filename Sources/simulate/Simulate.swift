import ArgumentParser
import Glibc
import Simulator

@main
struct Simulate: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "simulate",
    abstract: "Runs whole clusters from seeds and checks what they promised.",
    discussion: """
      A failure prints its seed; --seed N replays it exactly, --trace tells what happened. Exit code 1: a checker failed, \
      or in 100 seeds and more a kind of fault or an interesting state never occurred; 2: wrong arguments.
      """)

  @Option(help: "Run this seed alone.") var seed: UInt64?
  @Option(help: "The first seed of many.") var firstSeed: UInt64 = 1
  @Option(help: "How many seeds.") var seeds: UInt64 = 100
  @Option(help: "Virtual seconds of load, at least.") var seconds: UInt64 = 60
  @Option(help: "Requests of clients, at least: a run goes on until they were sent.") var operations: UInt64 = 2000
  @Option(help: "Only kill so many leaders under steady writes, and say how long these waited.") var kills: Int?
  @Option(help: "In place of drawn faults: this failure mode, again and again.") var scenario: String?
  @Flag(
    inversion: .prefixedNo, help: "Shards are split, merged and moved in every seed, or in none (default: in half).")
  var placement: Bool?
  @Flag(help: "List the scenarios, one a line: failure mode, name, seeds that show all of it.") var listScenarios =
    false
  @Flag(help: "Tell the story of each run.") var trace = false
  @Option(help: "Of the faults that the seed draws, only these, by number, as 3,17.") var faults: String?
  @Flag(help: "With --seed, of one that fails: find the faults that it needs to fail.") var shrink = false
  @Flag(help: "List the bugs that this build can plant, one a line.") var listBugs = false
  @Option(help: "Plant this bug (only in a build made for it).") var bug: String?

  func run() throws {
    if listBugs {
      for name in SimulatorProgram.bugs { print(name) }
      return
    }
    if listScenarios {
      for scenario in Scenario.all { print(scenario.mode, scenario.name, scenario.seeds) }
      return
    }
    if let bug, let refusal = SimulatorProgram.plant(bug) { throw refuse(refusal) }
    let options = try options()
    if shrink {
      guard seed != nil else { throw refuse("--shrink is for one seed: name it by --seed") }
      return try Shrinker(options: options, bug: bug).run()
    }
    Traps.watch()
    func starting(_ seed: UInt64) {
      var running = options
      running.seed = seed
      Traps.running(seed, command: running.command)
    }
    if let kills {
      guard SimulatorProgram.runKills(max(1, kills), first: options.seed, starting: starting) else {
        throw ExitCode(1)
      }
      return
    }
    let passed = SimulatorProgram.run(
      options, count: seed == nil ? seeds : 1, needsCoverage: bug == nil, starting: starting)
    if !passed { throw ExitCode(1) }
  }

  private func options() throws -> SimulationOptions {
    var options = SimulationOptions(seed: seed ?? firstSeed)
    (options.duration, options.operationsMin, options.tellsStory) = (.seconds(seconds), operations, trace)
    options.faults = try faults.map(numbers)
    options.placement = placement
    options.scenario = Scenario.all.first { $0.name == scenario }
    if let scenario, options.scenario == nil {
      throw refuse("there is no scenario \(scenario); --list-scenarios names them")
    }
    return options
  }

  /// Their numbers; none of them for an empty list.
  private func numbers(_ list: String) throws -> Set<Int> {
    Set(
      try list.split(separator: ",").map {
        guard let number = Int($0), number >= 0 else { throw refuse("--faults takes numbers, as 3,17: not \($0)") }
        return number
      })
  }

  private func refuse(_ text: String) -> ExitCode {
    let line = Array("simulate: \(text)\n".utf8)
    _ = write(STDERR_FILENO, line, line.count)
    return ExitCode(2)
  }
}
