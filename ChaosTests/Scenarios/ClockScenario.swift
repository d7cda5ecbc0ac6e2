import FSPrimitives

/// Moves one node's wall clock forward and back by minutes and hours, first on the leader and then on a follower. No
/// decision may depend on the wall clock, so throughput and leadership must not change.
struct ClockScenario {
  static let name = "clocks"
  static let shareMin = 0.8
  /// The successive clock offsets, in seconds. The last one restores the clock.
  private static let jumps = [300, -3600, 7200, 0]
  private static let measured = Nanoseconds.seconds(4)

  let cluster: LocalCluster
  let report: Report
  let seed: UInt64

  func run() throws(ChaosError) {
    let trial = try Trial.run(Self.name, cluster, report, load: WorkerGroup.Load(seed: seed), disrupt: turnBoth)
    try trial.conclude(marks: trial.outcome)
  }

  private func turnBoth(_ workers: WorkerGroup, _ view: ClusterView) throws(ChaosError) -> [Mark] {
    try turn(workers, view, isLeader: true) + turn(workers, view, isLeader: false)
  }

  private func turn(_ workers: WorkerGroup, _ view: ClusterView, isLeader: Bool) throws(ChaosError) -> [Mark] {
    let leader = try view.leader()
    let victim = isLeader ? leader : LocalCluster.nodes.first { $0 != leader } ?? leader
    let before = workers.rate(over: Self.measured)
    var (marks, least): ([Mark], Double) = ([], .infinity)
    for ahead in Self.jumps {
      let instant = Clock.now()
      try FaultAPI.set("clock_ahead", "\(ahead)s", of: victim, cluster)
      least = min(least, workers.rate(over: Self.measured))
      marks.append(Mark(at: instant, until: Clock.now(), text: "\(victim)'s clock is \(ahead) s ahead"))
    }
    let after = workers.rate(over: Self.measured)
    let role = isLeader ? "leader" : "follower"
    report.printLine(
      "\(victim), the \(role): \(Int(least)) writes/s at least while its clock jumps, \(Int((before + after) / 2)) otherwise"
    )
    report.add("\(Self.name)/\(role)", 2 * least / max(1, before + after), "of the rate", .atLeast(Self.shareMin))
    report.add("\(Self.name)/\(role)/elections", try view.leader() == leader ? 0 : 1, "elections", .atMost(0))
    return marks
  }
}
