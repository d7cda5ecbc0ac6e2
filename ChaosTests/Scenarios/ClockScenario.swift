import Primitives

/// The wall clock of one node jumps, forwards and back, by minutes and hours: first the leader's, then a follower's. Nothing that nodes
/// decide goes by it: the cluster writes as before, and the same node leads.
struct ClockScenario {
  static let name = "clocks"
  static let shareMin = 0.8
  /// In seconds, from one to the next: the clock comes back at the end.
  private static let jumps = [300, -3600, 7200, 0]
  private static let measured = Nanoseconds.seconds(4)

  let cluster: LocalCluster
  let report: Report
  let seed: UInt64

  func run() throws(ChaosError) {
    let trial = try Trial.run(Self.name, cluster, report, load: Crew.Load(seed: seed), harm: turnBoth)
    try trial.conclude(marks: trial.outcome)
  }

  private func turnBoth(_ crew: Crew, _ view: ClusterView) throws(ChaosError) -> [Mark] {
    try turn(crew, view, isLeader: true) + turn(crew, view, isLeader: false)
  }

  private func turn(_ crew: Crew, _ view: ClusterView, isLeader: Bool) throws(ChaosError) -> [Mark] {
    let leader = try view.leader()
    let victim = isLeader ? leader : LocalCluster.nodes.first { $0 != leader } ?? leader
    let before = crew.rate(over: Self.measured)
    var (marks, least): ([Mark], Double) = ([], .infinity)
    for ahead in Self.jumps {
      let moment = Clock.now()
      try Faults.set("clock_ahead", "\(ahead)s", of: victim, cluster)
      least = min(least, crew.rate(over: Self.measured))
      marks.append(Mark(at: moment, until: Clock.now(), text: "\(victim)'s clock is \(ahead) s ahead"))
    }
    let after = crew.rate(over: Self.measured)
    let role = isLeader ? "leader" : "follower"
    report.tell(
      "\(victim), the \(role): \(Int(least)) writes/s at least while its clock jumps, \(Int((before + after) / 2)) otherwise"
    )
    report.add("\(Self.name)/\(role)", 2 * least / max(1, before + after), "of the rate", .atLeast(Self.shareMin))
    report.add("\(Self.name)/\(role)/elections", try view.leader() == leader ? 0 : 1, "elections", .atMost(0))
    return marks
  }
}
