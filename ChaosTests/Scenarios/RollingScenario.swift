import Primitives

/// Every node is stopped and started again, one after the other, as for an upgrade: clients that repeat by the rules notice nothing.
/// (Those that share keys may not repeat what is of unknown outcome: they show that nothing is executed twice.)
struct RollingScenario {
  static let name = "rolling"

  let cluster: LocalCluster
  let report: Report
  let rounds: Int
  let seed: UInt64

  func run() throws(ChaosError) {
    let trial = try Trial.run(Self.name, cluster, report, load: Crew.Load(seed: seed), harm: restartAll)
    let (marks, log) = (trial.outcome, trial.log)
    let failed = log.rows.count { if case .acknowledged = $0.outcome { false } else { true } }
    report.add("\(Self.name)/restarts", Double(marks.count), "restarts", .atLeast(Double(3 * rounds)))
    report.add("\(Self.name)/failed", Double(failed), "writes", .atMost(0))
    let unread = log.operations.count { if case .ok = $0.outcome { false } else { $0.call == .get } }
    report.add("\(Self.name)/failed-reads", Double(unread), "reads", .atMost(0))
    report.add("\(Self.name)/longest-write", log.acknowledged.map { ($0.ended - $0.begun).seconds }.max() ?? 0, "s")
    try trial.conclude(marks: marks)
  }

  private func restartAll(_ crew: Crew, _ view: ClusterView) throws(ChaosError) -> [Mark] {
    var marks: [Mark] = []
    for _ in 0..<rounds {
      for node in LocalCluster.nodes { marks.append(try restart(node, view)) }
    }
    Clock.sleep(.seconds(1))
    return marks
  }

  /// By `fscluster`, and goes on when the node has all that the cluster had.
  private func restart(_ node: String, _ view: ClusterView) throws(ChaosError) -> Mark {
    let begun = Clock.now()
    try cluster.stop(node)
    try cluster.start([node])
    try view.awaitCatchUp(of: [node])
    return Mark(at: begun, until: Clock.now(), text: "\(node) restarted")
  }
}
