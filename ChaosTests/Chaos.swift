import ArgumentParser
import Foundation

/// `ChaosTests/run`: kills real nodes under load and asks afterwards whether anything was lost.
///
/// **How it works.** Three `filestored` processes speak TLS on loopback ports of their own, in a temporary directory that
/// is removed at the end; `fscluster` makes, starts and restarts them, as a user would. Nothing looks into a node: what is
/// known of the cluster comes from its API, from `/proc`, and from the flush counter of the disk. A scenario
/// (`Scenarios/`) does harm while workers (`Workload/`) write and read, each on a thread with a client of its own, and
/// write down what they sent, when, and how it ended. When all is over, `Checks/` read everything back and judge; the
/// checkers are those of the simulator. `Report/` prints what was measured and holds it against the bars.
///
/// - `KillScenario`: one node after another dies by signal 9, mostly the leader, and comes back.
/// - `CrashScenario`: all three die at once.
/// - `FailoverScenario`: the leader is killed, stopped or cut off, again and again, and only it.
/// - `HandOverScenario`: the leader hands over, as planned.
/// - `SlowDiskScenario`: one node's disk gets slow, and the others go on.
/// - `ClockScenario`: one node's wall clock jumps, and nobody minds.
/// - `StormScenario`: one, two or all nodes die and start again without a pause.
/// - `NemesisScenario`: every kind of fault (`Blows/`) of processes, links, disks and clocks, one after the other.
/// - `RollingScenario`: every node is stopped and started in turn, as for an upgrade.
/// - `MembersScenario`: nodes join, the leader is removed, a node is replaced.
/// - `BalanceScenario`: a thousand shards spread over two new nodes, and stay; a hot range is split and spread.
/// - `JobsScenario`: the leader of the system's shard dies in a split, a move and a merge.
/// - `CatchUpScenario`: a node is away for minutes, and comes back beside the load.
/// - `MixedScenario`: all kinds of requests for minutes, on nodes with little memory: memory, descriptors and disk stay
///   within their budgets.
/// - `SoakScenario`: half of the peak rate for minutes; memory, descriptors and log must stay flat. Then idleness.
///
/// Where links are cut, each node has a network namespace (`Network`). Without root the nodes' fault layer cuts them
/// (`FaultLayerCutter`); the report says which it was, and only a run in namespaces counts for the bars.
///
/// **What it shows.** Acknowledged writes survive; refused ones ("not executed") never appear; keys shared by several
/// clients are linearizable through all failovers; the pause after a leader's death is short; replicas end equal.
///
/// **What it does not show.** A killed process loses nothing that the kernel took: power loss is the simulator's task; here
/// only the flush counter tells that flushes happen. All nodes share one disk, and the clock by which they measure time. Seeds choose victims and
/// moments, but real time does not repeat itself: a seed gives the same plan, not the same run.
///
/// Exit codes: 0 every bar was met; 1 a bar was missed; 2 wrong usage or environment.
@main
struct Chaos: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "ChaosTests/run",
    abstract: "Kills nodes of a cluster of real processes under load, and checks that nothing is lost.")

  @Flag(help: "Five kills of a leader, one crash of all nodes, short faults of --nemesis; no bars on times.")
  var quick = false
  @Option(help: ArgumentHelp("Kills of a leader (default: 20).", valueName: "count")) var kills: Int?
  @Option(help: ArgumentHelp("Crashes of all nodes at once (default: 3).", valueName: "count")) var crashes: Int?
  @Option(help: ArgumentHelp("Keep the load of the kills up for at least so long.", valueName: "seconds"))
  var seconds: Double = 0
  @Option(
    help: ArgumentHelp("Instead: so many minutes at half of the peak rate, then idleness.", valueName: "minutes"))
  var soak: Int?
  @Option(
    help: ArgumentHelp(
      "Instead: so many minutes of all kinds of requests, held against budgets of memory, descriptors and disk.",
      valueName: "minutes"))
  var mixed: Int?
  @Option(
    help: ArgumentHelp(
      "Instead: so many times each the leader is killed, stopped, and cut off.", valueName: "count"))
  var failover: Int?
  @Flag(help: "Instead: one node's disk gets slow, by 10 ms to 10 s for each write.") var slowDisk = false
  @Flag(help: "Instead: one node's wall clock jumps by minutes and hours .") var clocks = false
  @Flag(help: "Instead: two nodes join, the leader is removed, a node is replaced.") var members = false
  @Flag(help: "Instead: the leader of the system's shard dies in a split, a move and a merge.") var jobs = false
  @Option(
    help: ArgumentHelp(
      "Instead: 1000 shards spread over new nodes and stay for so many minutes; a hot range is split.",
      valueName: "minutes"))
  var balance: UInt8?
  @Option(help: ArgumentHelp("Instead: so many times each node is stopped and started in turn.", valueName: "count"))
  var rolling: Int?
  @Option(
    help: ArgumentHelp(
      "Instead: so many times in quick succession some of the nodes, or all, are killed and started.",
      valueName: "count"))
  var storm: Int?
  @Option(help: ArgumentHelp("Instead: so many rounds, each with every kind of fault once.", valueName: "rounds"))
  var nemesis: Int?
  @Option(
    help: ArgumentHelp(
      "Instead: a node is away for so many minutes, under a quarter of the peak load.", valueName: "minutes"))
  var catchUp: Int?
  @Flag(help: "With --catch-up: the load overwrites 50 000 rows, and adds none.") var overwrite = false
  @Option(help: ArgumentHelp("Keep the report there, with drawings of the runs (SVG).", valueName: "dir"))
  var report: String?
  @Option(help: "Chooses victims and moments (default: drawn, and printed).") var seed: UInt64?
  @Option(help: ArgumentHelp("Where filestored and fscluster stand (default: beside this).", valueName: "dir"))
  var binaries: String?
  @Flag(
    inversion: .prefixedNo,
    help:
      "Cut links in network namespaces, which takes root, or else by the fault layer (default: namespaces if possible)."
  )
  var namespaces: Bool?
  @Flag(help: "Leave the cluster's directory with its logs behind.") var keep = false

  func validate() throws {
    if let kills, kills < 0 { throw ValidationError("--kills takes a number from 0.") }
    if let crashes, crashes < 0 { throw ValidationError("--crashes takes a number from 0.") }
    if let soak, soak < 0 || soak > 1440 {
      throw ValidationError("--soak takes minutes, 0 to 1440 (0: idleness).")
    }
    if let mixed, !(1...1440).contains(mixed) { throw ValidationError("--mixed takes minutes, 1 to 1440.") }
    if let failover, !(1...1000).contains(failover) { throw ValidationError("--failover takes a number, 1 to 1000.") }
    if let rolling, !(1...1000).contains(rolling) { throw ValidationError("--rolling takes a number, 1 to 1000.") }
    if let storm, !(1...1000).contains(storm) { throw ValidationError("--storm takes a number, 1 to 1000.") }
    if let nemesis, !(1...100).contains(nemesis) { throw ValidationError("--nemesis takes a number, 1 to 100.") }
    if let catchUp, !(1...1440).contains(catchUp) { throw ValidationError("--catch-up takes minutes, 1 to 1440.") }
    if overwrite, catchUp == nil { throw ValidationError("--overwrite goes with --catch-up.") }
    let chosen = [
      mixed != nil, soak != nil, failover != nil, rolling != nil, storm != nil, nemesis != nil, catchUp != nil,
      slowDisk, clocks, members, jobs, balance != nil,
    ]
    if chosen.count(where: { $0 }) > 1 {
      throw ValidationError(
        "One of --mixed, --soak, --failover, --rolling, --storm, --nemesis, --catch-up, --slow-disk, --clocks, --members, "
          + "--jobs, --balance."
      )
    }
    if !(0...86_400).contains(seconds) { throw ValidationError("--seconds takes a number up to 86400.") }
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
        say(error.message)
        throw ExitCode(2)
      }
    }
    report.print()
    if !report.allBarsMet { throw ExitCode(1) }
  }

  private func makeCluster(_ report: Report, _ seed: UInt64) throws(ChaosError) -> LocalCluster {
    let cutsLinks = failover != nil || nemesis != nil
    let network = cutsLinks ? try makeNetwork() : nil
    if cutsLinks { report.noteCuts(inNamespaces: network != nil) }
    var settings: [String] = []
    if slowDisk || clocks || (cutsLinks && network == nil) { settings = Faults.settings }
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

  /// Nil: the fault layer has to do.
  private func makeNetwork() throws(ChaosError) -> Network? {
    if namespaces == false { return nil }
    do throws(ChaosError) { return try Network.make(LocalCluster.nodes) } catch {
      if namespaces == true { throw error }
      say(error.message)
      return nil
    }
  }

  private func execute(_ cluster: LocalCluster, _ report: Report, _ seed: UInt64) throws(ChaosError) {
    do throws(ChaosError) {
      try cluster.start(LocalCluster.nodes)
      if let mixed {
        try MixedScenario(cluster: cluster, report: report, minutes: mixed, seed: seed).run()
      } else if let failover {
        for way in FailoverScenario.Way.allCases {
          try FailoverScenario(cluster: cluster, report: report, way: way, count: failover, seed: seed).run()
        }
        try HandOverScenario(cluster: cluster, report: report, count: min(failover, 20), seed: seed).run()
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
      } else if let soak {
        try SoakScenario(cluster: cluster, report: report, minutes: soak).run()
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

  /// An interrupted run leaves no node behind.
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

  /// They have to live as long as the process.
  nonisolated(unsafe) private static var signalSources: [any DispatchSourceSignal] = []

  private static var ownDirectory: String {
    let own = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
    return URL(fileURLWithPath: own ?? CommandLine.arguments[0]).deletingLastPathComponent().path
  }
}

/// The test itself could not go on; what it found about the cluster is in the report.
struct ChaosError: Error {
  var message: String
  /// Nothing was tried: the environment is wrong.
  var isUsage = false
}

/// What happens, while it happens.
func say(_ line: String) {
  FileHandle.standardError.write(Data((line + "\n").utf8))
}
