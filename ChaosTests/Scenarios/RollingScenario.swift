import FSPrimitives

/// Restarts each node in turn, as in an upgrade. Clients that follow the retry rules must see no failures. Clients with
/// shared keys do not retry writes of unknown outcome, so they verify that nothing is executed twice.
struct RollingScenario {
  static let name = "rolling"

  let cluster: LocalCluster
  let report: Report
  let rounds: Int
  let seed: UInt64

  func run() throws(ChaosError) {
    let trial = try Trial.run(Self.name, cluster, report, load: WorkerGroup.Load(seed: seed), disrupt: restartAll)
    let (marks, log) = (trial.outcome, trial.log)
    let failed = log.rows.count { if case .acknowledged = $0.outcome { false } else { true } }
    report.add("\(Self.name)/restarts", Double(marks.count), "restarts", .atLeast(Double(3 * rounds)))
    report.add("\(Self.name)/failed", Double(failed), "writes", .atMost(0))
    let unread = log.operations.count { if case .ok = $0.outcome { false } else { $0.call == .get } }
    report.add("\(Self.name)/failed-reads", Double(unread), "reads", .atMost(0))
    report.add("\(Self.name)/longest-write", log.acknowledged.map { ($0.ended - $0.begun).seconds }.max() ?? 0, "s")
    try trial.conclude(marks: marks)
  }

  private func restartAll(_ workers: WorkerGroup, _ view: ClusterView) throws(ChaosError) -> [Mark] {
    var marks: [Mark] = []
    for _ in 0..<rounds {
      for node in LocalCluster.nodes { marks.append(try restart(node, view)) }
    }
    Clock.sleep(.seconds(1))
    return marks
  }

  /// Restarts a node with `fscluster` and waits until it has caught up.
  private func restart(_ node: String, _ view: ClusterView) throws(ChaosError) -> Mark {
    let begun = Clock.now()
    try cluster.stop(node)
    try cluster.start([node])
    try view.awaitCatchUp(of: [node])
    return Mark(at: begun, until: Clock.now(), text: "\(node) restarted")
  }
}
