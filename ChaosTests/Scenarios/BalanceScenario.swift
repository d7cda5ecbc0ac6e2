import FSPrimitives

/// Adds two nodes to a three-node cluster with a thousand shards of 4 KiB to 1 MiB. Replicas, leaders and bytes must
/// become balanced, and then nothing may move. Afterwards, the first rows of another table are read at full speed, and
/// that table must be split and led by several nodes.
struct BalanceScenario {
  private static let shards = 1000
  private static let evenWithin = 0.1

  let cluster: LocalCluster
  let report: Report
  let minutes: UInt64
  let seed: UInt64

  func run() throws(ChaosError) {
    let (admin, view) = (try AdminClient(cluster), try ClusterView(cluster))
    try makeShards(admin)
    let (begun, before) = (Clock.now(), try admin.jobCount())
    try cluster.join("n4", until: "voting")
    try cluster.join("n5")
    report.add("balance/join-took", (Clock.now() - begun).seconds, "s")
    let atJoin = try admin.jobCount()
    // Wait for a quiet period longer than a cool-down plus the scheduler's interval.
    var (count, restingSince) = (before, Clock.now())
    while Clock.now() - restingSince < .seconds(10), Clock.now() - begun < .seconds(300) {
      Clock.sleep(.milliseconds(500))
      let (now, running) = (try admin.jobCount(), try admin.running())
      if now != count || !running.isEmpty { (count, restingSince) = (now, Clock.now()) }
    }
    report.add("balance/took", (restingSince - begun).seconds, "s", .atMost(120))
    report.add("balance/jobs", Double(count - before), "jobs")
    report.add("balance/jobs-after-join-ended", Double(count - atJoin), "jobs", .atMost(0))
    try checkBalance(view.poll())
    try cluster.checkStatus()
    Clock.sleep(.seconds(60 * minutes))
    report.add("balance/jobs-in-\(minutes)-minutes-more", Double(try admin.jobCount() - count), "jobs", .atMost(0))
    try heat(admin)
    report.add(view.violations)
  }

  /// Creates the shards. Shard n starts at key 1000 n.
  private func makeShards(_ admin: AdminClient) throws(ChaosError) {
    var random = SeededRandom(seed: seed)
    try admin.createTable("spread")
    for n in 0..<Self.shards {
      try admin.put(1000 * n..<1000 * n + 2 << Int(random.below(9)), bytes: 1900, in: "spread")
    }
    let begun = Clock.now()
    var open = try admin.shards(of: "spread").map { (shard: $0.id, numbers: 0..<Self.shards) }
    while !open.isEmpty {
      var jobs: [AdminClient.Job] = []
      for (shard, numbers) in open.prefix(100) {
        let middle = numbers.lowerBound + numbers.count / 2
        let job = try admin.begin("split", shard, #"{"at":"\#(1000 * middle)"}"#)
        open += zip(job.shards, [numbers.lowerBound..<middle, middle..<numbers.upperBound]).filter { $1.count > 1 }.map
        { ($0, $1) }
        jobs.append(job)
      }
      open.removeFirst(jobs.count)
      for job in jobs { try admin.awaitEnd(of: job) }
    }
    report.add("balance/splitting", (Clock.now() - begun).seconds, "s")
  }

  private func checkBalance(_ response: NodesResponse?) throws(ChaosError) {
    guard let response, response.areEqual else { throw ChaosError(message: "some replicas are missing or differ") }
    let bytes = Dictionary(response.nodes.flatMap(\.replicas).map { ($0.shard, $0.bytes ?? 0) }, uniquingKeysWith: max)
    let measures: KeyValuePairs<String, (NodesResponse.Replica) -> UInt64> = [
      "replicas": { _ in 1 }, "leaders": { $0.role == "leader" ? 1 : 0 }, "bytes": { bytes[$0.shard] ?? 0 },
    ]
    for (name, measure) in measures {
      let sums = response.nodes.map { $0.replicas.filter { $0.table != nil }.map(measure).reduce(0, +) }
      let mean = Double(sums.reduce(0, +)) / Double(sums.count)
      report.printLine("\(name): \(sums)")
      report.add(
        "balance/\(name)", sums.map { abs(Double($0) / mean - 1) }.max() ?? 1, "off the mean", .atMost(Self.evenWithin))
    }
  }

  private func heat(_ admin: AdminClient) throws(ChaosError) {
    try admin.createTable("hot", autoSplits: true)
    for first in stride(from: 0, to: 100_000, by: 1000) {
      try admin.put(first..<first + 1000, bytes: 100, in: "hot")
    }
    let (workers, begun) = (WorkerGroup(), Clock.now())
    workers.add(ZipfReader(cluster: cluster, table: "hot", keys: 100_000, inFlight: 128).run)
    defer { report.add("hot/failed", Double(workers.finish().unexpectedResponses.count), "reads", .atMost(0)) }
    while Set(try admin.shards(of: "hot").compactMap(\.leader)).count < 3, Clock.now() - begun < .seconds(90) {
      Clock.sleep(.milliseconds(200))
    }
    report.add("hot/led-by-three-after", (Clock.now() - begun).seconds, "s", .atMost(60))
    report.add("hot/rate", workers.rate(over: .seconds(10)), "1/s")
    report.add("hot/shards", Double(try admin.shards(of: "hot").count), "shards")
  }
}
