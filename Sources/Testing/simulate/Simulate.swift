import ArgumentParser
import FSCheckers
import FSSimulator
import Glibc

@main
struct Simulate: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "simulate",
    abstract: "Simulate whole clusters from seeds and check their guarantees.",
    discussion: """
      A failure prints its seed. --seed N replays it exactly, and --trace shows what happened. Exit code 1 means that \
      a checker failed, or that a kind of fault or an interesting state never occurred in 100 or more seeds. Exit code \
      2 means invalid arguments.
      """)

  @Option(help: "Run only this seed.") var seed: UInt64?
  @Option(help: "The first seed of a range.") var firstSeed: UInt64 = 1
  @Option(help: "Number of seeds (default: 100, or 1 with --bystander).") var seeds: UInt64?
  @Option(help: "Minimum load duration, in virtual seconds.") var seconds: UInt64 = 60
  @Option(help: "Minimum number of client requests per run.") var operations: UInt64 = 2000
  @Option(help: "Kill this many leaders under steady writes and report the failover times.") var kills: Int?
  @Option(help: "Run this scenario instead of random faults.") var scenario: String?
  @Flag(
    inversion: .prefixedNo, help: "Split, merge and move shards in every seed or in none (default: in half).")
  var placement: Bool?
  @Flag(inversion: .prefixedNo, help: "Run transactions in every seed or in none (default: in a third).")
  var transactions: Bool?
  @Flag(inversion: .prefixedNo, help: "Colocate the tables in every seed or in none (default: in a third).")
  var colocation: Bool?
  @Flag(
    inversion: .prefixedNo,
    help: "Spread the tables of --sql over several groups in every seed or in none (default: in a fifth).")
  var groups: Bool?
  @Option(help: "Lanes per node, from 1 to 4 (default: 2 in a quarter of the seeds, 4 in another, otherwise 1).")
  var lanes: Int?
  @Flag(
    inversion: .prefixedNo,
    help: "Make SQL sessions guests of the leading lane in every seed or in none (default: in half).")
  var spreadSessions: Bool?
  @Flag(inversion: .prefixedNo, help: "Follow a change feed in every seed or in none (default: in a third).")
  var changes: Bool?
  @Flag(help: "Add clients that watch keys and ranges.") var watches = false
  @Flag(
    inversion: .prefixedNo, help: "Keep changing the election timeout in every seed or in none (default: in a quarter)."
  )
  var electionTimeouts: Bool?
  @Flag(help: "Also run SQL transactions and schema changes.") var sql = false
  @Option(help: "Concentrate --sql on one workload, or on all with 'mixed' (default: by seed).") var focus: String?
  @Flag(inversion: .prefixedNo, help: "Let planned changes wait for locks in every seed or in none (default: in most).")
  var lockDrain: Bool?
  @Flag(help: "Run clients that hold leases and locks. It is short for --sql --focus client-leases.") var leases = false
  @Flag(help: "Run two linked clusters, with switchovers and promotions.") var standby = false
  @Flag(help: "Run two linked clusters and a witness, with automatic failover.") var witness = false
  @Option(help: "Measure the waits of small statements beside these large operations, e.g. delete,drop or all.")
  var bystander: String?
  @Option(help: "The time of a page read for --bystander. Waits are bounded only up to 1 (default: 1).")
  var pageReadMs: UInt64?
  @Option(help: "The page cache for --bystander, in MiB. The data is five times as large (default: 8).")
  var cacheMib: Int?
  @Flag(help: "List the scenarios: failure mode, name and number of seeds.") var listScenarios =
    false
  @Flag(help: "List the values of --focus, one per line.") var listFocuses = false
  @Flag(help: "Print the trace of each run.") var trace = false
  @Option(help: "Inject only the planned faults with these numbers, e.g. 3,17.") var faults: String?
  @Flag(help: "Find a minimal set of faults that makes --seed fail.") var shrink = false
  @Flag(help: "List the bugs that this build can plant, one per line.") var listBugs = false
  @Option(help: "Plant this bug (requires a PLANTED_BUGS build).") var bug: String?
  @Flag(help: "Simulate nothing, but check that the history on the standard input is linearizable.")
  var checkHistory = false

  func run() throws {
    if checkHistory { return try checkHistoryOnStandardInput() }
    if listBugs {
      for name in SimulatorProgram.bugs { print(name) }
      return
    }
    if listFocuses {
      for focus in SQLFocus.allCases { print(focus.rawValue) }
      return
    }
    if listScenarios {
      for scenario in Scenario.all { print(scenario.mode, scenario.name, scenario.seeds) }
      return
    }
    if let bug, let message = SimulatorProgram.plant(bug) { throw usageError(message) }
    if let bystander { return try runBystander(beside: bystander) }
    guard pageReadMs == nil, cacheMib == nil else {
      throw usageError("--page-read-ms and --cache-mib require --bystander")
    }
    let options = try options()
    if shrink {
      guard seed != nil else { throw usageError("--shrink requires --seed") }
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
      options, count: seed == nil ? seeds ?? 100 : 1,
      needsCoverage: bug == nil && [.mixed, .clientLeases].contains(options.focus ?? .mixed),
      starting: starting)
    if !passed { throw ExitCode(1) }
  }

  private func runBystander(beside list: String) throws {
    var plain = SimulationOptions(seed: seed ?? firstSeed)
    plain.recordsTrace = trace
    guard try options().command == plain.command, kills == nil, faults == nil, !shrink else {
      throw usageError("--bystander cannot be combined with other workloads or with faults")
    }
    guard (1...100).contains(pageReadMs ?? 1) else { throw usageError("--page-read-ms must be between 1 and 100") }
    guard (4...256).contains(cacheMib ?? 4) else { throw usageError("--cache-mib must be between 4 and 256") }
    let known = LargeOperation.allCases.map(\.rawValue)
    let operations = try (list == "all" ? known : list.split(separator: ",").map(String.init)).map { name in
      guard let operation = LargeOperation(rawValue: name) else {
        throw usageError("unknown operation \(name); use all, or some of \(known.joined(separator: ","))")
      }
      var options = BystanderOptions(operation)
      options.pageReadMilliseconds = pageReadMs ?? options.pageReadMilliseconds
      options.cacheMebibytes = cacheMib ?? options.cacheMebibytes
      return options
    }
    guard !operations.isEmpty else { throw usageError("--bystander requires an operation") }
    Traps.watch()
    let passed = SimulatorProgram.runBystander(beside: operations, plain, count: seed == nil ? seeds ?? 1 : 1) {
      // A run takes seconds, so the previous line should appear at once, also in a file.
      fflush(nil)
      Traps.running($0.seed, command: $0.command)
    }
    if !passed { throw ExitCode(1) }
  }

  /// HistoryText.swift in Checkers defines the format.
  private func checkHistoryOnStandardInput() throws {
    var history: [FSCheckers.Operation] = []
    while let line = readLine() {
      guard let operation = FSCheckers.Operation(id: history.count, line: line) else {
        throw usageError("line \(history.count + 1) of the history is not an operation: \(line)")
      }
      history.append(operation)
    }
    switch checkLinearizability(history) {
    case .linearizable: return print("\(history.count) operations are linearizable")
    case .violated(let violation): print(violation)
    case .undecided(let key, let steps): print("the history of key \"\(key)\" is undecided after \(steps) steps")
    }
    throw ExitCode(1)
  }

  private func options() throws -> SimulationOptions {
    var options = SimulationOptions(seed: seed ?? firstSeed)
    (options.duration, options.operationsMin, options.recordsTrace) = (.seconds(seconds), operations, trace)
    options.faults = try faults.map(numbers)
    guard (1...4).contains(lanes ?? 1) else { throw usageError("--lanes must be between 1 and 4") }
    options.lanes = lanes
    options.spreadsSessions = spreadSessions
    (options.placement, options.transactions, options.colocation) = (placement, transactions, colocation)
    (options.changes, options.standby, options.sql) = (changes, standby || witness, sql)
    options.witness = witness
    options.groups = groups
    if groups == true, !sql { throw usageError("--groups requires --sql") }
    options.electionTimeouts = electionTimeouts
    if witness, sql || scenario != nil { throw usageError("--witness cannot be combined with --sql or --scenario") }
    options.focus = focus.flatMap { SQLFocus(rawValue: $0) }
    if focus != nil, options.focus == nil || !sql {
      throw usageError("--focus requires --sql and one of \(SQLFocus.allCases.map(\.rawValue).joined(separator: ", "))")
    }
    if leases, focus != nil { throw usageError("--leases cannot be combined with --focus") }
    if leases { (options.sql, options.focus) = (true, .clientLeases) }
    if options.focus == .clientLeases, options.standby || scenario != nil {
      throw usageError("--leases cannot be combined with --standby, --witness or --scenario")
    }
    if options.focus == .planned, standby { throw usageError("--focus planned cannot be combined with --standby") }
    if watches, options.standby || scenario != nil {
      throw usageError("--watches cannot be combined with --standby, --witness or --scenario")
    }
    options.watches = watches
    options.drainsLocks = lockDrain
    options.scenario = Scenario.all.first { $0.name == scenario }
    if let scenario, options.scenario == nil {
      throw usageError("unknown scenario \(scenario); see --list-scenarios")
    }
    return options
  }

  /// Parses a list of fault indexes, which may be empty.
  private func numbers(_ list: String) throws -> Set<Int> {
    Set(
      try list.split(separator: ",").map {
        guard let number = Int($0), number >= 0 else {
          throw usageError("invalid number \($0) in --faults; use a list such as 3,17")
        }
        return number
      })
  }

  private func usageError(_ text: String) -> ExitCode {
    let line = Array("simulate: \(text)\n".utf8)
    _ = write(STDERR_FILENO, line, line.count)
    return ExitCode(2)
  }
}
