import FSPrimitives

/// Grows the cluster to five nodes, removes its leader and replaces a node, each with one `fscluster` command. Writers
/// that follow the retry rules and use idempotency keys must see no failures and little delay.
struct MembersScenario {
  static let name = "members"
  /// A step's P99 latency may reach this multiple of the baseline, or `harmlessSeconds` if that is higher.
  static let slowdownMax = 3.0
  static let harmlessSeconds = 0.020
  /// Writers are synchronous, so a stall affects only a few writes among thousands. No write may take longer than a
  /// failover.
  static let longestSeconds = 1.5

  let cluster: LocalCluster
  let report: Report
  let seed: UInt64

  func run() throws(ChaosError) {
    let trial = try Trial.run(
      Self.name, cluster, report, load: WorkerGroup.Load(hasKeys: true, seed: seed), disrupt: change)
    let ((calm, steps), log) = (trial.outcome, trial.log)
    let failed = log.rows.count { if case .acknowledged = $0.outcome { false } else { true } }
    report.add("\(Self.name)/failed", Double(failed), "writes", .atMost(0))
    let before = try times(of: log, during: calm).p99
    report.add("\(Self.name)/before/p99", before, "s")
    for step in steps {
      let (name, times) = ("\(Self.name)/\(step.text)", try times(of: log, during: step))
      report.add("\(name)/took", (step.until - step.at).seconds, "s")
      report.add("\(name)/p99", times.p99, "s", .atMost(max(Self.slowdownMax * before, Self.harmlessSeconds)))
      report.add("\(name)/longest-write", times.longest, "s", .atMost(Self.longestSeconds))
    }
    try trial.conclude(marks: steps)
  }

  private func change(_ workers: WorkerGroup, _ view: ClusterView) throws(ChaosError) -> (calm: Mark, steps: [Mark]) {
    let calm = try step("before") { Clock.sleep(.seconds(5)) }
    var steps: [Mark] = []
    for node in ["n4", "n5"] {
      steps.append(try step("join-\(node)") { () throws(ChaosError) in try cluster.join(node) })
    }
    // Make n1 lead both the system shard, which changes membership, and the shard under load.
    for shard in [1, try view.leadership().shard] { _ = try cluster.transferLeadership(shard: shard, to: "n1") }
    steps.append(try step("remove-n1") { () throws(ChaosError) in try cluster.remove("n1") })
    steps.append(try step("replace-n2") { () throws(ChaosError) in try cluster.replace("n2", with: "n6") })
    let left = view.poll()?.nodes.map(\.id).sorted() ?? []
    guard left == ["n3", "n4", "n5", "n6"] else { throw ChaosError(message: "the nodes at the end are \(left)") }
    return (calm, steps)
  }

  /// Runs one step. The cluster must be healthy as soon as the command returns.
  private func step(_ text: String, _ command: () throws(ChaosError) -> Void) throws(ChaosError) -> Mark {
    printProgress(text)
    let begun = Clock.now()
    try command()
    let mark = Mark(at: begun, until: Clock.now(), text: text)
    try cluster.checkStatus()
    Clock.sleep(.seconds(1))
    return mark
  }

  /// Returns the latencies, in seconds, of the writes that overlapped the step.
  private func times(of log: Log, during step: Mark) throws(ChaosError) -> (p99: Double, longest: Double) {
    let spans = log.acknowledged.filter { $0.begun <= step.until && $0.ended >= step.at }
    let sorted = spans.map { ($0.ended - $0.begun).seconds }.sorted()
    guard let longest = sorted.last else { throw ChaosError(message: "nothing was written during \(step.text)") }
    return (sorted[sorted.count * 99 / 100], longest)
  }
}
