import FSPrimitives

/// Delays each write to one node's disk by 10 ms, 100 ms or 10 s, first on the leader and then on a follower. After two
/// seconds, throughput must be close to normal.
struct SlowDiskScenario {
  static let name = "slow-disk"
  static let shareMin = 0.8
  /// The minimum for each round, so that the total cannot hide a stall.
  static let roundShareMin = 0.4
  /// Slow and healthy periods alternate and all count, because a shared machine's speed varies by more than the
  /// threshold within seconds.
  private static let rounds = 5
  private static let measured = Nanoseconds.seconds(3)
  private static let settled = Nanoseconds.seconds(2)

  let cluster: LocalCluster
  let report: Report
  let seed: UInt64

  func run() throws(ChaosError) {
    let trial = try Trial.run(Self.name, cluster, report, load: WorkerGroup.Load(seed: seed), disrupt: measureAll)
    try trial.conclude(marks: trial.outcome)
  }

  private func measureAll(_ workers: WorkerGroup, _ view: ClusterView) throws(ChaosError) -> [Mark] {
    var marks: [Mark] = []
    for isLeader in [true, false] {
      for delay in [10, 100, 10_000] { marks += try measure(workers, view, delay, isLeader) }
    }
    return marks
  }

  /// Compares each slow period with the healthy periods just before and after it.
  private func measure(
    _ workers: WorkerGroup, _ view: ClusterView, _ delay: Int, _ isLeader: Bool
  ) throws(ChaosError) -> [Mark] {
    let role = isLeader ? "leader" : "follower"
    var marks: [Mark] = []
    var (slowSum, healthySum) = (0.0, 0.0)
    var worst = Double.infinity
    var before = workers.rate(over: Self.measured)
    for _ in 0..<Self.rounds {
      let leader = try view.leader()
      let victim = isLeader ? leader : LocalCluster.nodes(but: leader)[0]
      let begun = Clock.now()
      try FaultAPI.set("disk_delay", "\(delay)ms", of: victim, cluster)
      Clock.sleep(Self.settled)
      let slow = workers.rate(over: Self.measured)
      let leaderThen = try view.leader()
      try FaultAPI.set("disk_delay", "0ms", of: victim, cluster)
      marks.append(Mark(at: begun, until: Clock.now(), text: "\(victim)'s disk is \(delay) ms slower"))
      // Let the delayed writes finish first.
      Clock.sleep(.milliseconds(UInt64(delay) + 1000))
      try view.awaitCatchUp(of: [victim])
      let after = workers.rate(over: Self.measured)
      report.printLine(
        "\(victim), the \(role), writes \(delay) ms slower: \(Int(slow)) writes/s, with healthy disks \(Int(before)) before and "
          + "\(Int(after)) after; \(leaderThen) leads then")
      worst = min(worst, slow / max(1, (before + after) / 2))
      slowSum += slow
      healthySum += (before + after) / 2
      before = after
    }
    let share = healthySum > 0 ? slowSum / healthySum : 0
    report.add("\(Self.name)/\(role)-\(delay)ms", share, "of the rate", .atLeast(Self.shareMin))
    report.add("\(Self.name)/\(role)-\(delay)ms/worst-round", worst, "of the rate", .atLeast(Self.roundShareMin))
    return marks
  }
}
