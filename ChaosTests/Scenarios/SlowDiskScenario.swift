import Primitives

/// Each write of one node's disk takes 10 ms, 100 ms or 10 s longer: first the leader's, then a follower's. After two seconds
/// the cluster has to write nearly as much as before.
struct SlowDiskScenario {
  static let name = "slow-disk"
  static let shareMin = 0.8
  /// The sum is not to hide a round in which the cluster stood still.
  static let roundShareMin = 0.4
  /// A shared machine's speed changes by more than the bar within seconds: slow and healthy times take turns, and all of them count.
  private static let rounds = 5
  private static let measured = Nanoseconds.seconds(3)
  private static let settled = Nanoseconds.seconds(2)

  let cluster: LocalCluster
  let report: Report
  let seed: UInt64

  func run() throws(ChaosError) {
    let trial = try Trial.run(Self.name, cluster, report, load: Crew.Load(seed: seed), harm: measureAll)
    try trial.conclude(marks: trial.outcome)
  }

  private func measureAll(_ crew: Crew, _ view: ClusterView) throws(ChaosError) -> [Mark] {
    var marks: [Mark] = []
    for isLeader in [true, false] {
      for delay in [10, 100, 10_000] { marks += try measure(crew, view, delay, isLeader) }
    }
    return marks
  }

  /// Each round is set beside what was written just before and just after it, on healthy disks.
  private func measure(
    _ crew: Crew, _ view: ClusterView, _ delay: Int, _ isLeader: Bool
  ) throws(ChaosError) -> [Mark] {
    let role = isLeader ? "leader" : "follower"
    var marks: [Mark] = []
    var (slowSum, healthySum) = (0.0, 0.0)
    var worst = Double.infinity
    var before = crew.rate(over: Self.measured)
    for _ in 0..<Self.rounds {
      let leader = try view.leader()
      let victim = isLeader ? leader : LocalCluster.nodes(but: leader)[0]
      let begun = Clock.now()
      try Faults.set("disk_delay", "\(delay)ms", of: victim, cluster)
      Clock.sleep(Self.settled)
      let slow = crew.rate(over: Self.measured)
      let leaderThen = try view.leader()
      try Faults.set("disk_delay", "0ms", of: victim, cluster)
      marks.append(Mark(at: begun, until: Clock.now(), text: "\(victim)'s disk is \(delay) ms slower"))
      // What hung for ten seconds ends first.
      Clock.sleep(.milliseconds(UInt64(delay) + 1000))
      try view.awaitCatchUp(of: [victim])
      let after = crew.rate(over: Self.measured)
      report.tell(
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
