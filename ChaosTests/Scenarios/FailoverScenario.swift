import FSPrimitives
import Glibc

/// Repeatedly fails the leader under write load, in one of three ways. Measures the time until the next acknowledged
/// write and checks that nothing is lost.
struct FailoverScenario {
  enum Kind: String, CaseIterable {
    /// SIGKILL, followed by a restart.
    case kill
    /// A temporary SIGSTOP. The node resumes as if no time had passed and still considers itself the leader.
    case pause
    /// A temporary network partition.
    case cut
  }

  static let medianMax = 0.5
  static let slowestMax = 1.5

  let cluster: LocalCluster
  let report: Report
  let kind: Kind
  let count: Int
  let seed: UInt64

  private var name: String { "failover/\(kind)" }

  func run() throws(ChaosError) {
    let trial = try Trial.run(name, cluster, report, load: WorkerGroup.Load(seed: seed), disrupt: injectFailovers)
    let faults = trial.outcome
    let times = Failover(kills: faults.map(\.at), acknowledged: trial.log.acknowledged)
    for (fault, time) in zip(faults, times.times) {
      report.printLine("\(fault.text): \(time.map { "\($0.rawValue / 1_000_000) ms" } ?? "writes never resumed")")
    }
    report.add("\(name)/count", Double(times.times.count), "faults", .atLeast(Double(count)))
    report.add("\(name)/p50", times.median, "s", .atMost(Self.medianMax))
    report.add("\(name)/max", times.max, "s", .atMost(Self.slowestMax))
    report.add("\(name)/unanswered", Double(times.unanswered), "faults", .atMost(0))
    try trial.conclude(marks: faults.map { Mark(at: $0.at, until: $0.until, text: $0.text) })
  }

  private struct FaultRecord {
    var text: String
    var at: Instant
    var until = Instant.zero
  }

  private func injectFailovers(_ workers: WorkerGroup, _ view: ClusterView) throws(ChaosError) -> [FaultRecord] {
    var random = SeededRandom(seed: seed)
    var faults: [FaultRecord] = []
    while faults.count < count {
      Clock.sleep(random.milliseconds(300...1200))
      let leader = try view.leader()
      let length = random.milliseconds(1000...2500)
      faults.append(try disrupt(leader, faults.count, length))
      faults[faults.count - 1].until = Clock.now()
      try view.awaitCatchUp(of: [leader])
      guard workers.awaitProgress(50, limit: .seconds(15)) else { throw ChaosError(message: "no write for 15 s") }
    }
    return faults
  }

  /// Injects the fault into `node` and heals it after `length`.
  private func disrupt(_ node: String, _ number: Int, _ length: Nanoseconds) throws(ChaosError) -> FaultRecord {
    switch kind {
    case .kill:
      let instant = try cluster.kill([node])
      Clock.sleep(length)
      try cluster.start([node])
      return FaultRecord(text: "killed \(node)", at: instant)
    case .pause:
      let instant = try cluster.signal(SIGSTOP, node)
      Clock.sleep(length)
      _ = try cluster.signal(SIGCONT, node)
      return FaultRecord(text: "stopped \(node) for \(length.rawValue / 1_000_000) ms", at: instant)
    case .cut:
      let shapes = [
        ("everybody", Cut.isolating(node, includesClients: true)), ("nodes", Cut.isolating(node)),
        ("outgoing", Cut(node: node, dropTo: LocalCluster.nodes(but: node))),
      ]
      let (shape, cut) = shapes[number % shapes.count]
      let partitioner = cluster.makePartitioner()
      try partitioner.cut(cut)
      let instant = Clock.now()
      Clock.sleep(length)
      try partitioner.heal()
      return FaultRecord(text: "cut \(node) off (\(shape)) for \(length.rawValue / 1_000_000) ms", at: instant)
    }
  }
}
