import ArgumentParser
import Foundation

/// `ChaosTests/run`: injects faults into real nodes under load, then checks that no data was lost.
///
/// **How it works.** Three `filestored` processes use TLS on their own loopback ports, in a temporary directory that is
/// removed at the end. `fscluster` creates, starts and restarts them, as a user would. The test is a black box: it
/// observes the cluster only through the API, `/proc` and the disk's flush counter. A scenario (`Scenarios/`) injects
/// faults while workers (`Workload/`) write and read. Each worker has its own thread and client, and records its
/// requests with their times and outcomes. At the end, `Checks/` reads all data back and verifies it with the same
/// checkers as the simulator. `Report/` prints the measurements and compares them with their thresholds.
///
/// - `KillScenario`: kills and restarts one node at a time, usually the leader.
/// - `CrashScenario`: kills all three nodes at once.
/// - `FailoverScenario`: repeatedly kills, pauses or partitions the leader.
/// - `LeaderTransferScenario`: transfers leadership gracefully.
/// - `SlowDiskScenario`: slows down one node's disk, which must not slow down the cluster.
/// - `ClockScenario`: makes one node's wall clock jump, which must have no effect.
/// - `StormScenario`: kills and restarts one, two or all nodes in quick succession.
/// - `NemesisScenario`: injects every kind of process, link, disk and clock fault (`Faults/`) in sequence.
/// - `RollingScenario`: restarts each node in turn, as in an upgrade.
/// - `MembersScenario`: adds nodes, removes the leader and replaces a node.
/// - `BalanceScenario`: rebalances a thousand shards onto two new nodes, then splits and spreads a hot range.
/// - `JobsScenario`: kills the leader of the system shard during a split, a move and a merge.
/// - `CatchUpScenario`: keeps a node down for minutes and lets it catch up under load.
/// - `MixedScenario`: runs all kinds of requests on nodes with little memory, and checks memory, descriptor and disk
///   budgets.
/// - `SteadyLoadScenario`: runs at half the peak rate, checks that memory, descriptors and the log stay flat, and
///   measures idle CPU use.
///
/// Scenarios that cut links put each node in a network namespace (`Network`). Without root, the nodes' fault layer cuts
/// the links instead (`FaultLayerPartitioner`). The report states which method was used, and only runs with namespaces
/// count toward the thresholds.
///
/// **What it verifies.** Acknowledged writes survive. Rejected writes ("not executed") never appear. Keys shared by
/// several clients are linearizable across failovers. Failover is fast. Replicas converge.
///
/// **Limitations.** A killed process loses nothing that it has passed to the kernel, so power loss is left to the
/// simulator; here, only the flush counter shows that flushes happen. All nodes share one disk and one monotonic clock.
/// The seed determines victims and timing, but real time is not reproducible: the same seed gives the same plan, not
/// the same run.
///
/// Exit codes: 0 if all thresholds were met, 1 if one was missed, 2 for a usage or environment error.
@main
struct Chaos: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "ChaosTests/run",
    abstract: "Kills nodes of a cluster of real processes under load, and checks that nothing is lost.")

  @Flag(help: "Five leader kills, one full crash and short --nemesis faults; no timing thresholds.")
  var quick = false
  @Option(help: ArgumentHelp("Kills of a leader (default: 20).", valueName: "count")) var kills: Int?
  @Option(help: ArgumentHelp("Crashes of all nodes at once (default: 3).", valueName: "count")) var crashes: Int?
  @Option(help: ArgumentHelp("Minimum duration of the kill scenario.", valueName: "seconds"))
  var seconds: Double = 0
  @Option(
    help: ArgumentHelp("Scenario: run at half the peak rate for this long, then idle.", valueName: "minutes"))
  var steady: Int?
  @Option(
    help: ArgumentHelp(
      "Scenario: run all kinds of requests for this long, and check memory, descriptor and disk budgets.",
      valueName: "minutes"))
  var mixed: Int?
  @Option(
    help: ArgumentHelp(
      "Scenario: kill, pause and partition the leader this many times each.", valueName: "count"))
  var failover: Int?
  @Flag(help: "Scenario: delay each write to one node's disk by 10 ms to 10 s.") var slowDisk = false
  @Flag(help: "Scenario: make one node's wall clock jump by minutes and hours.") var clocks = false
  @Flag(help: "Scenario: add two nodes, remove the leader and replace a node.") var members = false
  @Flag(help: "Scenario: kill the system shard's leader during a split, a move and a merge.") var jobs = false
  @Option(
    help: ArgumentHelp(
      "Scenario: rebalance 1000 shards, check that they stay put for this long, then split a hot range.",
      valueName: "minutes"))
  var balance: UInt8?
  @Option(help: ArgumentHelp("Scenario: perform this many rolling restarts.", valueName: "count"))
  var rolling: Int?
  @Option(
    help: ArgumentHelp(
      "Scenario: kill and restart some or all nodes this many times in quick succession.",
      valueName: "count"))
  var storm: Int?
  @Option(help: ArgumentHelp("Scenario: inject every kind of fault once per round.", valueName: "rounds"))
  var nemesis: Int?
  @Option(
    help: ArgumentHelp(
      "Scenario: keep a node down for this long, under a quarter of the peak load.", valueName: "minutes"))
  var catchUp: Int?
  @Flag(help: "With --catch-up: the load overwrites 50 000 rows, and adds none.") var overwrite = false
  @Option(help: ArgumentHelp("Directory for the report and its charts (SVG).", valueName: "dir"))
  var report: String?
  @Option(help: "Seed for victims and timing (default: random, and printed).") var seed: UInt64?
  @Option(help: ArgumentHelp("Directory of filestored and fscluster (default: this program's).", valueName: "dir"))
  var binaries: String?
  @Flag(
    inversion: .prefixedNo,
    help:
      "Cut links in network namespaces (requires root) or with the fault layer (default: namespaces if possible)."
  )
  var namespaces: Bool?
  @Flag(help: "Keep the cluster's directory and logs.") var keep = false

  func validate() throws {
    if let kills, kills < 0 { throw ValidationError("--kills must not be negative.") }
    if let crashes, crashes < 0 { throw ValidationError("--crashes must not be negative.") }
    if let steady, steady < 0 || steady > 1440 {
      throw ValidationError("--steady must be between 0 and 1440 minutes (0: idle only).")
    }
    if let mixed, !(1...1440).contains(mixed) { throw ValidationError("--mixed must be between 1 and 1440 minutes.") }
    if let failover, !(1...1000).contains(failover) { throw ValidationError("--failover must be between 1 and 1000.") }
    if let rolling, !(1...1000).contains(rolling) { throw ValidationError("--rolling must be between 1 and 1000.") }
    if let storm, !(1...1000).contains(storm) { throw ValidationError("--storm must be between 1 and 1000.") }
    if let nemesis, !(1...100).contains(nemesis) { throw ValidationError("--nemesis must be between 1 and 100.") }
    if let catchUp, !(1...1440).contains(catchUp) {
      throw ValidationError("--catch-up must be between 1 and 1440 minutes.")
    }
    if overwrite, catchUp == nil { throw ValidationError("--overwrite requires --catch-up.") }
    let chosen = [
      mixed != nil, steady != nil, failover != nil, rolling != nil, storm != nil, nemesis != nil, catchUp != nil,
      slowDisk, clocks, members, jobs, balance != nil,
    ]
    if chosen.count(where: { $0 }) > 1 {
      throw ValidationError(
        "Use at most one of --mixed, --steady, --failover, --rolling, --storm, --nemesis, --catch-up, --slow-disk, "
          + "--clocks, --members, --jobs and --balance."
      )
    }
    if !(0...86_400).contains(seconds) { throw ValidationError("--seconds must be between 0 and 86400.") }
  }

  func run() throws {
    let seed = seed ?? UInt64.random(in: 0..<1_000_000)
    let report = Report(seed: seed, directory: report)
    do throws(ChaosError) {
      let cluster = try makeCluster(report, seed)
      endOnSignal(cluster)
      try execute(cluster, report, seed)
      cluster.dispose(keepFiles: keep || report.hasViolations)
    } catch {
      report.fail(error.message)
      if error.isUsage {
        printProgress(error.message)
        throw ExitCode(2)
      }
    }
    report.print()
    if !report.allThresholdsMet { throw ExitCode(1) }
  }

  private func makeCluster(_ report: Report, _ seed: UInt64) throws(ChaosError) -> LocalCluster {
    let cutsLinks = failover != nil || nemesis != nil
    let network = cutsLinks ? try makeNetwork() : nil
    if cutsLinks { report.noteCuts(inNamespaces: network != nil) }
    var settings: [String] = []
    if slowDisk || clocks || (cutsLinks && network == nil) { settings = FaultAPI.settings }
    if nemesis != nil { settings = NemesisScenario.settings }
    if jobs { settings = ["balance: off"] }
    if mixed != nil { settings = MixedScenario.settings }
    do throws(ChaosError) {
      return try LocalCluster.make(
        binaries: binaries ?? Self.ownDirectory, seed: seed, settings: settings, network: network)
    } catch {
      network?.remove()
      throw error
    }
  }

  /// Creates the namespaces. Returns nil if the fault layer must be used instead.
  private func makeNetwork() throws(ChaosError) -> Network? {
    if namespaces == false { return nil }
    do throws(ChaosError) { return try Network.make(LocalCluster.nodes) } catch {
      if namespaces == true { throw error }
      printProgress(error.message)
      return nil
    }
  }

  private func execute(_ cluster: LocalCluster, _ report: Report, _ seed: UInt64) throws(ChaosError) {
    do throws(ChaosError) {
      try cluster.start(LocalCluster.nodes)
      if let mixed {
        try MixedScenario(cluster: cluster, report: report, minutes: mixed, seed: seed).run()
      } else if let failover {
        for kind in FailoverScenario.Kind.allCases {
          try FailoverScenario(cluster: cluster, report: report, kind: kind, count: failover, seed: seed).run()
        }
        try LeaderTransferScenario(cluster: cluster, report: report, count: min(failover, 20), seed: seed).run()
      } else if let rolling {
        try RollingScenario(cluster: cluster, report: report, rounds: rolling, seed: seed).run()
      } else if let storm {
        try StormScenario(cluster: cluster, report: report, rounds: storm, seed: seed).run()
      } else if let nemesis {
        try NemesisScenario(cluster: cluster, report: report, rounds: nemesis, seed: seed, isQuick: quick).run()
      } else if let catchUp {
        try CatchUpScenario(cluster: cluster, report: report, minutes: catchUp, overwrites: overwrite).run()
      } else if slowDisk {
        try SlowDiskScenario(cluster: cluster, report: report, seed: seed).run()
      } else if members {
        try MembersScenario(cluster: cluster, report: report, seed: seed).run()
      } else if jobs {
        try JobsScenario(cluster: cluster, report: report, seed: seed).run()
      } else if let balance {
        try BalanceScenario(cluster: cluster, report: report, minutes: UInt64(balance), seed: seed).run()
      } else if clocks {
        try ClockScenario(cluster: cluster, report: report, seed: seed).run()
      } else if let steady {
        try SteadyLoadScenario(cluster: cluster, report: report, minutes: steady).run()
      } else {
        try KillScenario(
          cluster: cluster, report: report, leaderKills: kills ?? (quick ? 5 : 20), secondsMin: seconds, seed: seed,
          isTimed: !quick
        ).run()
        try CrashScenario(cluster: cluster, report: report, crashes: crashes ?? (quick ? 1 : 3), seed: seed).run()
      }
    } catch {
      cluster.dispose(keepFiles: true)
      throw error
    }
  }

  /// Installs signal handlers, so that an interrupted run leaves no node behind.
  private func endOnSignal(_ cluster: LocalCluster) {
    for number in [SIGINT, SIGTERM, SIGHUP] {
      signal(number, SIG_IGN)
      let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
      source.setEventHandler {
        cluster.dispose(keepFiles: false)
        _exit(128 + number)
      }
      source.resume()
      Self.signalSources.append(source)
    }
  }

  /// Keeps the signal sources alive for the lifetime of the process.
  nonisolated(unsafe) private static var signalSources: [any DispatchSourceSignal] = []

  private static var ownDirectory: String {
    let own = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
    return URL(fileURLWithPath: own ?? CommandLine.arguments[0]).deletingLastPathComponent().path
  }
}

/// An error that prevents the test from continuing. Findings about the cluster go into the report instead.
struct ChaosError: Error {
  var message: String
  /// Whether the environment is unsuitable, so that nothing was tested.
  var isUsage = false
}

/// Prints a progress message to standard error.
func printProgress(_ line: String) {
  FileHandle.standardError.write(Data((line + "\n").utf8))
}
