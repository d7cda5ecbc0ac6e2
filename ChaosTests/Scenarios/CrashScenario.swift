import FSPrimitives

/// Kills all three nodes at once with SIGKILL and restarts them, while the clients keep sending requests.
struct CrashScenario {
  static let name = "failover/crash"
  static let responseTimeout = Nanoseconds.seconds(20)

  let cluster: LocalCluster
  let report: Report
  let crashes: Int
  let seed: UInt64

  func run() throws(ChaosError) {
    guard crashes > 0 else { return }
    let flushes = FlushCounter(directory: cluster.directory)
    let flushed = flushes?.read()
    let trial = try Trial.run(Self.name, cluster, report, load: WorkerGroup.Load(seed: seed &+ 1), disrupt: crashAll)
    report.addFlushes(flushes, before: flushed, log: trial.log, scenario: Self.name)
    report.add("\(Self.name)/count", Double(crashes), "crashes")
    report.add("\(Self.name)/restart-max", trial.outcome.pauses.max() ?? 0, "s")
    try trial.conclude(marks: trial.outcome.marks)
  }

  /// Runs the crashes. Returns the time from each restart to the next acknowledged write.
  private func crashAll(_ workers: WorkerGroup, _ view: ClusterView) throws(ChaosError) -> (
    pauses: [Double], marks: [Mark]
  ) {
    var random = SeededRandom(seed: seed &+ 1)
    var (pauses, marks) = ([Double](), [Mark]())
    for crash in 1...crashes {
      guard workers.awaitProgress(500, limit: Self.responseTimeout) else {
        throw ChaosError(message: "no load before a crash")
      }
      Clock.sleep(random.milliseconds(200...2500))
      _ = try cluster.kill(LocalCluster.nodes)
      let (killed, before) = (Clock.now(), workers.acknowledged)
      Clock.sleep(random.milliseconds(200...1000))
      let begun = Clock.now()
      marks.append(Mark(at: killed, until: begun, text: "all nodes are down"))
      try cluster.start(LocalCluster.nodes)
      guard workers.awaitProgress(1, limit: Self.responseTimeout) else {
        throw ChaosError(message: "no write within \(Self.responseTimeout.seconds) s of the restart of all nodes")
      }
      pauses.append((Clock.now() - begun).seconds)
      let time = Int((pauses.last ?? 0) * 1000)
      report.printLine("crash \(crash) of all nodes after \(before) writes; writes resumed after \(time) ms")
    }
    guard workers.awaitProgress(500, limit: Self.responseTimeout) else {
      throw ChaosError(message: "no load after a crash")
    }
    return (pauses, marks)
  }
}
