import FSPrimitives

/// Kills one node at a time with SIGKILL under write load: the leader four times out of five, otherwise a follower. The
/// node is restarted after a while. The next kill waits until it has caught up, so a majority is always available.
struct KillScenario {
  static let name = "failover/kill"
  static let medianMax = 0.7
  static let slowestMax = 1.5
  /// Write stalls without a kill are reported from this length.
  static let reportedPauseMin = Nanoseconds.milliseconds(250)
  static let rejoinMax = 10.0
  static let rejoinWithin = Nanoseconds.seconds(30)

  let cluster: LocalCluster
  let report: Report
  let leaderKills: Int
  let secondsMin: Double
  let seed: UInt64
  /// Whether timings have thresholds. A short run only checks for data loss, because its timings depend on other load
  /// on the machine.
  let isTimed: Bool

  /// One kill and what followed.
  struct Kill {
    var node: String
    var wasLeader: Bool
    var at: Instant
    var down = Nanoseconds.zero
    /// The time from the start command until the node applied the commit index of that time.
    var rejoin = Nanoseconds.zero
  }

  func run() throws(ChaosError) {
    guard leaderKills > 0 else { return }
    let flushes = FlushCounter(directory: cluster.directory)
    let (flushed, begun) = (flushes?.read(), Clock.now())
    let trial = try Trial.run(Self.name, cluster, report, load: WorkerGroup.Load(seed: seed), disrupt: killAll)
    let (kills, log) = (trial.outcome, trial.log)
    report.addFlushes(flushes, before: flushed, log: log, scenario: Self.name)
    printLine(kills, log, begun)
    addTimes(kills, log)
    try trial.conclude(marks: kills.map { Mark(at: $0.at, until: $0.at + $0.down, text: "\($0.node) is dead") })
  }

  // MARK: Faults

  private func killAll(_ workers: WorkerGroup, _ view: ClusterView) throws(ChaosError) -> [Kill] {
    var random = SeededRandom(seed: seed)
    var kills: [Kill] = []
    let begun = Clock.now()
    while kills.count(where: \.wasLeader) < leaderKills || (Clock.now() - begun).seconds < secondsMin {
      Clock.sleep(random.milliseconds(200...1500))
      kills.append(try killOne(&random, view))
      guard workers.awaitProgress(50, limit: .seconds(15)) else { throw ChaosError(message: "no write for 15 s") }
    }
    return kills
  }

  private func killOne(_ random: inout SeededRandom, _ view: ClusterView) throws(ChaosError) -> Kill {
    let down = random.milliseconds(200...3000)
    let takesLeader = random.chance(4, outOf: 5)
    let draw = random.below(2)
    let leader = try view.leader()
    let others = LocalCluster.nodes.filter { $0 != leader }
    let victim = takesLeader ? leader : others[Int(draw)]
    var kill = Kill(node: victim, wasLeader: victim == leader, at: try cluster.kill([victim]), down: down)
    printProgress("killed \(victim)\(kill.wasLeader ? ", the leader" : "")")
    Clock.sleep(down)
    kill.rejoin = try restart(victim, view)
    return kill
  }

  private func restart(_ node: String, _ view: ClusterView) throws(ChaosError) -> Nanoseconds {
    let goal = view.poll()?.leader?.replica
    let begun = Clock.now()
    try cluster.start([node])
    let caughtUp = view.wait(Self.rejoinWithin) { response in goal.map { response.hasReached($0, on: node) } ?? true }
    guard caughtUp != nil else {
      throw ChaosError(message: "\(node) did not catch up within \(Self.rejoinWithin.seconds) s of its restart")
    }
    return Clock.now() - begun
  }

  // MARK: Measurements

  /// Prints the timeline: every kill, and every stall that no kill explains.
  private func printLine(_ kills: [Kill], _ log: Log, _ begun: Instant) {
    let gaps = Failover(kills: kills.map(\.at), acknowledged: log.acknowledged).times
    var lines: [(at: Instant, text: String)] = []
    for (kill, gap) in zip(kills, gaps) {
      let role = kill.wasLeader ? "leader  " : "follower"
      let text =
        "\(kill.node) \(role)     \(gap.map(Self.milliseconds) ?? "   never")          "
        + "\(Self.padded(kill.down.seconds, 6)) s   \(Self.padded(kill.rejoin.seconds, 6)) s"
      lines.append((kill.at, text))
    }
    for pause in unexplained(kills, log) {
      lines.append((pause.begun, "none             \(Self.milliseconds(pause.ended - pause.begun))"))
    }
    report.printLine("      time  killed          next acknowledged write   down for   caught up after")
    for line in lines.sorted(by: { $0.at < $1.at }) {
      report.printLine("\(Self.padded((line.at - begun).seconds, 8)) s  \(line.text)")
    }
  }

  /// Returns long stalls that contain no kill. They deserve attention, because a live leader should not stall.
  private func unexplained(_ kills: [Kill], _ log: Log) -> [Span] {
    Failover.pauses(log.acknowledged, of: Self.reportedPauseMin).filter { pause in
      !kills.contains { $0.at + .milliseconds(50) >= pause.begun && $0.at <= pause.ended }
    }
  }

  private func addTimes(_ kills: [Kill], _ log: Log) {
    let failover = Failover(kills: kills.filter(\.wasLeader).map(\.at), acknowledged: log.acknowledged)
    let others = Failover(kills: kills.filter { !$0.wasLeader }.map(\.at), acknowledged: log.acknowledged)
    report.add("\(Self.name)/leaders", Double(failover.times.count), "kills")
    report.add("\(Self.name)/followers", Double(others.times.count), "kills")
    report.add("\(Self.name)/p50", failover.median, "s", isTimed ? .atMost(Self.medianMax) : .none)
    report.add("\(Self.name)/max", failover.max, "s", isTimed ? .atMost(Self.slowestMax) : .none)
    report.add("\(Self.name)/unanswered", Double(failover.unanswered + others.unanswered), "kills", .atMost(0))
    report.add("\(Self.name)/follower-max", others.max, "s")
    let pauses = unexplained(kills, log).map { ($0.ended - $0.begun).seconds }
    report.add("\(Self.name)/pause-without-kill", pauses.max() ?? 0, "s")
    report.add(
      "\(Self.name)/rejoin-max", kills.map(\.rejoin.seconds).max() ?? 0, "s", isTimed ? .atMost(Self.rejoinMax) : .none)
    report.add("\(Self.name)/log-max", Double(cluster.samples().values.map(\.logBytes).max() ?? 0) / 1_048_576, "MiB")
  }

  private static func milliseconds(_ time: Nanoseconds) -> String {
    let text = String(time.rawValue / 1_000_000)
    return String(repeating: " ", count: max(0, 5 - text.count)) + text + " ms"
  }

  /// Formats a value with two decimals, right-aligned in `width` columns.
  private static func padded(_ value: Double, _ width: Int) -> String {
    let hundredths = Int((value * 100).rounded())
    let text = "\(hundredths / 100).\(String(hundredths % 100 + 100).dropFirst())"
    return String(repeating: " ", count: max(0, width - text.count)) + text
  }
}
