import Glibc
import Primitives

/// The leader is taken away again and again, in one of three ways, while writers write: how long until the next write is
/// acknowledged, and is anything lost?
struct FailoverScenario {
  enum Way: String, CaseIterable {
    /// Signal 9; started again after a while.
    case kill
    /// SIGSTOP for a while: it comes back as if no time had passed, and takes itself for the leader.
    case pause
    /// Its packets are lost for a while.
    case cut
  }

  static let medianMax = 0.5
  static let slowestMax = 1.5

  let cluster: LocalCluster
  let report: Report
  let way: Way
  let count: Int
  let seed: UInt64

  private var name: String { "failover/\(way)" }

  func run() throws(ChaosError) {
    let trial = try Trial.run(name, cluster, report, load: Crew.Load(seed: seed), harm: takeAll)
    let faults = trial.outcome
    let times = Failover(kills: faults.map(\.at), acknowledged: trial.log.acknowledged)
    for (fault, time) in zip(faults, times.times) {
      report.tell("\(fault.text): \(time.map { "\($0.rawValue / 1_000_000) ms" } ?? "never written again")")
    }
    report.add("\(name)/count", Double(times.times.count), "faults", .atLeast(Double(count)))
    report.add("\(name)/p50", times.median, "s", .atMost(Self.medianMax))
    report.add("\(name)/max", times.max, "s", .atMost(Self.slowestMax))
    report.add("\(name)/unanswered", Double(times.unanswered), "faults", .atMost(0))
    try trial.conclude(marks: faults.map { Mark(at: $0.at, until: $0.until, text: $0.text) })
  }

  private struct Fault {
    var text: String
    var at: Instant
    var until = Instant.zero
  }

  private func takeAll(_ crew: Crew, _ view: ClusterView) throws(ChaosError) -> [Fault] {
    var random = SeededRandom(seed: seed)
    var faults: [Fault] = []
    while faults.count < count {
      Clock.sleep(random.milliseconds(300...1200))
      let leader = try view.leader()
      let length = random.milliseconds(1000...2500)
      faults.append(try harm(leader, faults.count, length))
      faults[faults.count - 1].until = Clock.now()
      try view.awaitCatchUp(of: [leader])
      guard crew.awaitProgress(50, limit: .seconds(15)) else { throw ChaosError(message: "no write for 15 s") }
    }
    return faults
  }

  /// Takes the node away and gives it back.
  private func harm(_ node: String, _ number: Int, _ length: Nanoseconds) throws(ChaosError) -> Fault {
    switch way {
    case .kill:
      let moment = try cluster.kill([node])
      Clock.sleep(length)
      try cluster.start([node])
      return Fault(text: "killed \(node)", at: moment)
    case .pause:
      let moment = try cluster.signal(SIGSTOP, node)
      Clock.sleep(length)
      _ = try cluster.signal(SIGCONT, node)
      return Fault(text: "stopped \(node) for \(length.rawValue / 1_000_000) ms", at: moment)
    case .cut:
      let shapes = [
        ("everybody", Cut.isolating(node, includesClients: true)), ("nodes", Cut.isolating(node)),
        ("outgoing", Cut(node: node, unreached: LocalCluster.nodes(but: node))),
      ]
      let (shape, cut) = shapes[number % shapes.count]
      let cutter = cluster.makeCutter()
      try cutter.cut(cut)
      let moment = Clock.now()
      Clock.sleep(length)
      try cutter.heal()
      return Fault(text: "cut \(node) off (\(shape)) for \(length.rawValue / 1_000_000) ms", at: moment)
    }
  }
}
