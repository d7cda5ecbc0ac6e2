import Primitives

/// The table that is written to is split, moved and merged, and each time the leader of the system's shard dies as soon as it has begun that. The
/// job ends all the same, no write fails, and a table that is led elsewhere is read as before.
struct JobsScenario {
  static let name = "jobs"
  private static let victim = "n1"

  let cluster: LocalCluster
  let report: Report
  let seed: UInt64

  func run() throws(ChaosError) {
    let steering = try Steering(cluster)
    try steering.createTable("aside")
    try steering.put(0..<1000, bytes: 100, in: "aside")
    for shard in try steering.shards(of: "aside") { _ = try cluster.handOver(shard: shard.id, to: "n2") }
    let readers = Crew()
    // At a fixed rate: otherwise they would only show how much of the processors the writers leave.
    readers.add(ZipfReader(cluster: cluster, table: "aside", keys: 1000, inFlight: 32, rate: 1000).run)
    defer { report.add("\(Self.name)/reads-failed", Double(readers.finish().surprises.count), "reads", .atMost(0)) }
    let trial = try Trial.run(Self.name, cluster, report, load: Crew.Load(hasKeys: true, seed: seed)) {
      (_, _) throws(ChaosError) in
      try cluster.join("n4")
      let first = try steering.shards(of: ChaosTable.name)[0].id
      // The last writer's rows, and those that are shared.
      let steps = [("split", #"{"at":"jobs-9"}"#), ("move", #"{"from":"n3","to":"n4"}"#), ("merge", "{}")]
      return try steps.map { (verb, body) throws(ChaosError) in try interrupt(verb, first, body, steering, readers) }
    }
    let failed = trial.log.rows.count { if case .acknowledged = $0.outcome { false } else { true } }
    let longest = trial.log.acknowledged.map { ($0.ended - $0.begun).seconds }.max() ?? .infinity
    report.add("\(Self.name)/failed", Double(failed), "writes", .atMost(0))
    report.add("\(Self.name)/longest-write", longest, "s", .atMost(MembersScenario.longestSeconds))
    try trial.conclude(marks: trial.outcome)
  }

  private func interrupt(_ verb: String, _ shard: UInt64, _ body: String, _ steering: Steering, _ readers: Crew)
    throws(ChaosError) -> Mark
  {
    _ = try cluster.handOver(shard: 1, to: Self.victim)
    let before = readers.rate(over: .seconds(2))
    let job = try steering.begin(verb, shard, body)
    let killed = try cluster.kill([Self.victim])
    report.add(
      "\(Self.name)/\(verb)/reads", readers.rate(over: .milliseconds(300)) / before, "of before", .atLeast(0.9))
    try steering.awaitEnd(of: job)
    let mark = Mark(at: killed, until: Clock.now(), text: verb)
    report.add("\(Self.name)/\(verb)/done-after", (mark.until - killed).seconds, "s")
    try cluster.start([Self.victim])
    Clock.sleep(.seconds(1))
    return mark
  }
}
