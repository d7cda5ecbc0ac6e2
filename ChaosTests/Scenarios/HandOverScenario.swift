import Primitives

/// Leadership is handed over as an operator would, before maintenance: no write may wait long for it.
struct HandOverScenario {
  static let name = "failover/hand-over"
  static let longestMax = 0.05
  /// Writes that were under way in this time after the order count.
  private static let window = Nanoseconds.milliseconds(300)

  let cluster: LocalCluster
  let report: Report
  let count: Int
  let seed: UInt64

  func run() throws(ChaosError) {
    // A few clients that wait for each answer: with more, writes wait for each other.
    let load = Crew.Load(rowWriters: 4, sharers: 0, seed: seed)
    let trial = try Trial.run(Self.name, cluster, report, load: load, harm: handOverAll)
    let (moments, log) = (trial.outcome, trial.log)
    let longest = moments.map { moment in
      log.acknowledged.filter { $0.ended >= moment && $0.begun <= moment + Self.window }
        .map { ($0.ended - $0.begun).seconds }.max() ?? 0
    }
    report.tell("handed over \(count) times; the longest write each time: \(longest.map { Int($0 * 1000) }) ms")
    report.add("\(Self.name)/count", Double(moments.count), "times", .atLeast(Double(count)))
    report.add("\(Self.name)/longest-write", longest.max() ?? 0, "s", .atMost(Self.longestMax))
    try trial.conclude(marks: moments.map { Mark(at: $0, until: $0, text: "handed over") })
  }

  private func handOverAll(_ crew: Crew, _ view: ClusterView) throws(ChaosError) -> [Instant] {
    var random = SeededRandom(seed: seed)
    var moments: [Instant] = []
    for _ in 0..<count {
      Clock.sleep(random.milliseconds(500...900))
      moments.append(try handOver(view.leadership()))
    }
    Clock.sleep(Self.window)
    return moments
  }

  private func handOver(_ leader: (node: String, shard: UInt64)) throws(ChaosError) -> Instant {
    let nodes = LocalCluster.nodes
    let next = nodes[((nodes.firstIndex(of: leader.node) ?? 0) + 1) % nodes.count]
    return try cluster.handOver(shard: leader.shard, to: next)
  }
}
