import Primitives

/// All three nodes die by signal 9 at once, under load, and are started again. The clients keep asking throughout.
struct CrashScenario {
  static let name = "failover/crash"
  static let answerWithin = Nanoseconds.seconds(20)

  let cluster: LocalCluster
  let report: Report
  let crashes: Int
  let seed: UInt64

  func run() throws(ChaosError) {
    guard crashes > 0 else { return }
    let flushes = FlushCounter(directory: cluster.directory)
    let flushed = flushes?.read()
    let trial = try Trial.run(Self.name, cluster, report, load: Crew.Load(seed: seed &+ 1), harm: crashAll)
    report.addFlushes(flushes, before: flushed, log: trial.log, scenario: Self.name)
    report.add("\(Self.name)/count", Double(crashes), "crashes")
    report.add("\(Self.name)/restart-max", trial.outcome.pauses.max() ?? 0, "s")
    try trial.conclude(marks: trial.outcome.marks)
  }

  /// The times from each start command to the next acknowledged write.
  private func crashAll(_ crew: Crew, _ view: ClusterView) throws(ChaosError) -> (pauses: [Double], marks: [Mark]) {
    var random = SeededRandom(seed: seed &+ 1)
    var (pauses, marks) = ([Double](), [Mark]())
    for crash in 1...crashes {
      guard crew.awaitProgress(500, limit: Self.answerWithin) else {
        throw ChaosError(message: "no load before a crash")
      }
      Clock.sleep(random.milliseconds(200...2500))
      _ = try cluster.kill(LocalCluster.nodes)
      let (killed, before) = (Clock.now(), crew.acknowledged)
      Clock.sleep(random.milliseconds(200...1000))
      let begun = Clock.now()
      marks.append(Mark(at: killed, until: begun, text: "all nodes are down"))
      try cluster.start(LocalCluster.nodes)
      guard crew.awaitProgress(1, limit: Self.answerWithin) else {
        throw ChaosError(message: "no write within \(Self.answerWithin.seconds) s of the restart of all nodes")
      }
      pauses.append((Clock.now() - begun).seconds)
      let time = Int((pauses.last ?? 0) * 1000)
      report.tell("crash \(crash) of all nodes after \(before) writes; started again, written again after \(time) ms")
    }
    guard crew.awaitProgress(500, limit: Self.answerWithin) else { throw ChaosError(message: "no load after a crash") }
    return (pauses, marks)
  }
}
