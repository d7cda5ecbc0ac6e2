import Primitives

/// One, two or all nodes die by signal 9 and are started again, and again as soon as they serve, without waiting for anybody to catch
/// up. Writers go on throughout. Afterwards nothing that was acknowledged may be missing, and the cluster has to be whole by itself.
struct StormScenario {
  static let name = "storm"
  private static let answerWithin = Nanoseconds.seconds(20)

  let cluster: LocalCluster
  let report: Report
  let rounds: Int
  let seed: UInt64

  func run() throws(ChaosError) {
    let trial = try Trial.run(Self.name, cluster, report, load: Crew.Load(seed: seed), harm: strikeAll)
    report.add("\(Self.name)/rounds", Double(trial.outcome.count), "rounds", .atLeast(Double(rounds)))
    try trial.conclude(marks: trial.outcome)
  }

  private func strikeAll(_ crew: Crew, _ view: ClusterView) throws(ChaosError) -> [Mark] {
    var random = SeededRandom(seed: seed)
    var marks: [Mark] = []
    for _ in 0..<rounds { marks.append(try strike(&random)) }
    guard crew.awaitProgress(500, limit: Self.answerWithin) else {
      throw ChaosError(message: "no load within \(Self.answerWithin.seconds) s after the storm")
    }
    return marks
  }

  private func strike(_ random: inout SeededRandom) throws(ChaosError) -> Mark {
    Clock.sleep(random.milliseconds(0...400))
    let first = Int(random.below(3))
    let count = random.chance(1, outOf: 2) ? 1 : 2 + Int(random.below(2))
    let victims = (0..<count).map { LocalCluster.nodes[(first + $0) % 3] }
    let moment = try cluster.kill(victims)
    Clock.sleep(random.milliseconds(0...300))
    try cluster.start(victims)
    return Mark(at: moment, until: Clock.now(), text: "\(victims.joined(separator: ", ")) killed")
  }
}
