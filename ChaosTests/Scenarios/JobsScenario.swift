import FSPrimitives

/// Splits, moves and merges the table under load, and kills the leader of the system shard right after each job starts.
/// The job must still finish, no write may fail, and reads of a table led by another node must be unaffected.
struct JobsScenario {
  static let name = "jobs"
  private static let victim = "n1"

  let cluster: LocalCluster
  let report: Report
  let seed: UInt64

  func run() throws(ChaosError) {
    let admin = try AdminClient(cluster)
    try admin.createTable("aside")
    try admin.put(0..<1000, bytes: 100, in: "aside")
    for shard in try admin.shards(of: "aside") { _ = try cluster.transferLeadership(shard: shard.id, to: "n2") }
    let readers = WorkerGroup()
    // Read at a fixed rate. Otherwise the result would only show how much CPU the writers leave.
    readers.add(ZipfReader(cluster: cluster, table: "aside", keys: 1000, inFlight: 32, rate: 1000).run)
    defer {
      report.add("\(Self.name)/reads-failed", Double(readers.finish().unexpectedResponses.count), "reads", .atMost(0))
    }
    let trial = try Trial.run(Self.name, cluster, report, load: WorkerGroup.Load(hasKeys: true, seed: seed)) {
      (_, _) throws(ChaosError) in
      try cluster.join("n4")
      let first = try admin.shards(of: ChaosTable.name)[0].id
      // The split moves the last writer's rows and the shared keys to the new shard.
      let steps = [("split", #"{"at":"jobs-9"}"#), ("move", #"{"from":"n3","to":"n4"}"#), ("merge", "{}")]
      return try steps.map { (verb, body) throws(ChaosError) in try interrupt(verb, first, body, admin, readers) }
    }
    let failed = trial.log.rows.count { if case .acknowledged = $0.outcome { false } else { true } }
    let longest = trial.log.acknowledged.map { ($0.ended - $0.begun).seconds }.max() ?? .infinity
    report.add("\(Self.name)/failed", Double(failed), "writes", .atMost(0))
    report.add("\(Self.name)/longest-write", longest, "s", .atMost(MembersScenario.longestSeconds))
    try trial.conclude(marks: trial.outcome)
  }

  private func interrupt(_ verb: String, _ shard: UInt64, _ body: String, _ admin: AdminClient, _ readers: WorkerGroup)
    throws(ChaosError) -> Mark
  {
    _ = try cluster.transferLeadership(shard: 1, to: Self.victim)
    let before = readers.rate(over: .seconds(2))
    let job = try admin.begin(verb, shard, body)
    let killed = try cluster.kill([Self.victim])
    report.add(
      "\(Self.name)/\(verb)/reads", readers.rate(over: .milliseconds(300)) / before, "of before", .atLeast(0.9))
    try admin.awaitEnd(of: job)
    let mark = Mark(at: killed, until: Clock.now(), text: verb)
    report.add("\(Self.name)/\(verb)/done-after", (mark.until - killed).seconds, "s")
    try cluster.start([Self.victim])
    Clock.sleep(.seconds(1))
    return mark
  }
}
