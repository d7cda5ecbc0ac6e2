import Primitives

/// Each write of one node's disk takes 10 ms, 100 ms or 10 s longer: first the leader's, then a follower's. After two seconds
/// the cluster has to write nearly as much as before.
struct SlowDiskScenario {
  static let name = "slow-disk"
  static let shareMin = 0.8
  private static let measured = Nanoseconds.seconds(5)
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
      for delay in [10, 100, 10_000] { marks.append(try measure(crew, view, delay, isLeader)) }
    }
    return marks
  }

  /// Beside what was written just before and just after, on healthy disks.
  private func measure(
    _ crew: Crew, _ view: ClusterView, _ delay: Int, _ isLeader: Bool
  ) throws(ChaosError) -> Mark {
    let before = crew.rate(over: Self.measured)
    let leader = try view.leader()
    let others = LocalCluster.nodes.filter { $0 != leader }
    let victim = isLeader ? leader : others[0]
    var mark = Mark(at: Clock.now(), until: .never, text: "\(victim)'s disk is \(delay) ms slower")
    try Faults.set("disk_delay", "\(delay)ms", of: victim, cluster)
    Clock.sleep(Self.settled)
    let slow = crew.rate(over: Self.measured)
    let after = try view.leader()
    try Faults.set("disk_delay", "0ms", of: victim, cluster)
    mark.until = Clock.now()
    // What hung for ten seconds ends first.
    Clock.sleep(.milliseconds(UInt64(delay) + 1000))
    try view.awaitCatchUp(of: [victim])
    let healthy = (before + crew.rate(over: Self.measured)) / 2
    let role = isLeader ? "leader" : "follower"
    report.tell(
      "\(victim), the \(role), writes \(delay) ms slower: \(Int(slow)) writes/s, \(Int(healthy)) with healthy disks; "
        + "\(after) leads then")
    let share = healthy > 0 ? slow / healthy : 0
    report.add("\(Self.name)/\(role)-\(delay)ms", share, "of the rate", .atLeast(Self.shareMin))
    return mark
  }
}
