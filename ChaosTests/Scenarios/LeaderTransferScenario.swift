import FSPrimitives

/// Transfers leadership as an operator would before maintenance. No write may be delayed for long.
struct LeaderTransferScenario {
  static let name = "failover/transfer"
  static let longestMax = 0.05
  /// Writes that are in flight within this time after a transfer request are measured.
  private static let window = Nanoseconds.milliseconds(300)

  let cluster: LocalCluster
  let report: Report
  let count: Int
  let seed: UInt64

  func run() throws(ChaosError) {
    // Use only a few synchronous clients. With more, writes would queue behind each other.
    let load = WorkerGroup.Load(rowWriters: 4, sharedKeyClients: 0, seed: seed)
    let trial = try Trial.run(Self.name, cluster, report, load: load, disrupt: transferAll)
    let (instants, log) = (trial.outcome, trial.log)
    let longest = instants.map { instant in
      log.acknowledged.filter { $0.ended >= instant && $0.begun <= instant + Self.window }
        .map { ($0.ended - $0.begun).seconds }.max() ?? 0
    }
    report.printLine(
      "transferred leadership \(count) times; the longest write each time: \(longest.map { Int($0 * 1000) }) ms")
    report.add("\(Self.name)/count", Double(instants.count), "times", .atLeast(Double(count)))
    report.add("\(Self.name)/longest-write", longest.max() ?? 0, "s", .atMost(Self.longestMax))
    try trial.conclude(marks: instants.map { Mark(at: $0, until: $0, text: "leadership transferred") })
  }

  private func transferAll(_ workers: WorkerGroup, _ view: ClusterView) throws(ChaosError) -> [Instant] {
    var random = SeededRandom(seed: seed)
    var instants: [Instant] = []
    for _ in 0..<count {
      Clock.sleep(random.milliseconds(500...900))
      instants.append(try transferLeadership(view.leadership()))
    }
    Clock.sleep(Self.window)
    return instants
  }

  private func transferLeadership(_ leader: (node: String, shard: UInt64)) throws(ChaosError) -> Instant {
    let nodes = LocalCluster.nodes
    let next = nodes[((nodes.firstIndex(of: leader.node) ?? 0) + 1) % nodes.count]
    return try cluster.transferLeadership(shard: leader.shard, to: next)
  }
}
