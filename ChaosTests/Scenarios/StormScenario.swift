import FSPrimitives

/// Kills and restarts one, two or all nodes, and repeats as soon as they serve, without waiting for catch-up. Writers
/// run throughout. No acknowledged write may be lost, and the cluster must recover by itself.
struct StormScenario {
  static let name = "storm"
  private static let responseTimeout = Nanoseconds.seconds(20)

  let cluster: LocalCluster
  let report: Report
  let rounds: Int
  let seed: UInt64

  func run() throws(ChaosError) {
    let trial = try Trial.run(Self.name, cluster, report, load: WorkerGroup.Load(seed: seed), disrupt: injectAll)
    report.add("\(Self.name)/rounds", Double(trial.outcome.count), "rounds", .atLeast(Double(rounds)))
    try trial.conclude(marks: trial.outcome)
  }

  private func injectAll(_ workers: WorkerGroup, _ view: ClusterView) throws(ChaosError) -> [Mark] {
    var random = SeededRandom(seed: seed)
    var marks: [Mark] = []
    for _ in 0..<rounds { marks.append(try inject(&random)) }
    guard workers.awaitProgress(500, limit: Self.responseTimeout) else {
      throw ChaosError(message: "no load within \(Self.responseTimeout.seconds) s after the storm")
    }
    return marks
  }

  private func inject(_ random: inout SeededRandom) throws(ChaosError) -> Mark {
    Clock.sleep(random.milliseconds(0...400))
    let first = Int(random.below(3))
    let count = random.chance(1, outOf: 2) ? 1 : 2 + Int(random.below(2))
    let victims = (0..<count).map { LocalCluster.nodes[(first + $0) % 3] }
    let instant = try cluster.kill(victims)
    Clock.sleep(random.milliseconds(0...300))
    try cluster.start(victims)
    return Mark(at: instant, until: Clock.now(), text: "\(victims.joined(separator: ", ")) killed")
  }
}
