import FSPrimitives
import FileStoreClient
import Foundation

/// Runs all kinds of requests for minutes on nodes with little memory. Rows of 100 bytes to 1 MiB are written, deleted,
/// read and scanned, while tables and connections come and go. The data is several times larger than memory, so pages
/// are evicted. The number of rows is bounded, so disk use must level off.
///
/// **Thresholds.** No node uses more than 1.05 times its reported memory budget. Neither memory nor disk use grows in
/// the last third of the run. After the load, each node has as many descriptors as before. Every request gets a correct
/// response, and no node restarts.
struct MixedScenario {
  static let name = "mixed"
  static let drivers = 3
  static let visitors = 6
  static let diskLimit: UInt64 = 2 << 30
  static let settings = ["memory: 192MiB", "connections: 128", "disk-limit: 2GiB", "history-retention: 10s"]

  static let budgetMax = 1.05
  static let growthMax = 1.05
  /// The sockets allowed in addition to those of an idle node. Each client has at most one connection per node.
  static let socketsMax = drivers + visitors + JunkConnector.connections + 2
  private static let settleWithin = Nanoseconds.seconds(15)
  private static let fillWithin = Nanoseconds.seconds(300)
  /// The minimum length in minutes for checking growth. Shorter runs have not leveled off.
  private static let comparedFrom = 5

  let cluster: LocalCluster
  let report: Report
  let minutes: Int
  let seed: UInt64

  func run() throws(ChaosError) {
    try createTable()
    let budgets = try readBudgets()
    Clock.sleep(.seconds(3))
    let before = try samples()
    let workers = MixedWorkerGroup()
    let traces: [String: ResourceTrace]
    do throws(ChaosError) { traces = try load(workers) } catch {
      printLine(workers.finish())
      throw error
    }
    let tally = workers.finish()
    addMemory(traces, budgets)
    addDisk(traces)
    try addDescriptors(traces, before)
    addRequests(tally)
  }

  // MARK: Load

  private func createTable() throws(ChaosError) {
    var request = ClientRequest(.post, "/v1/tables", body: Array(MixedRows.description.utf8), isSafeToRetry: true)
    request.headers = [Header("content-type", "application/json")]
    let client = try cluster.client()
    let result = Result { () throws(ClientError) in try client.send(request) }
    guard case .success(let response) = result, response.isSuccess else {
      throw ChaosError(message: "could not create the table: \(result)")
    }
  }

  private func load(_ workers: MixedWorkerGroup) throws(ChaosError) -> [String: ResourceTrace] {
    printProgress("filling \(Self.drivers * MixedRows.keyCount) rows")
    for number in 0..<Self.drivers {
      let (cluster, seed) = (cluster, seed)
      workers.add { (workers, tally) throws(ChaosError) in
        let driver = try MixedDriver(cluster, number, workers, seed: seed)
        defer { tally = driver.tally }
        try driver.run()
      }
    }
    let begun = Clock.now()
    guard workers.open(after: Self.drivers, limit: Self.fillWithin) else {
      throw ChaosError(message: "could not load the rows within \(Self.fillWithin.seconds) s")
    }
    report.printLine("filled in \(Int((Clock.now() - begun).seconds)) s")
    addGuests(workers)
    return try watch(workers)
  }

  private func addGuests(_ workers: MixedWorkerGroup) {
    let (cluster, seed) = (cluster, seed)
    for number in 0..<Self.visitors {
      workers.add { (workers, tally) throws(ChaosError) in
        try Visitor(cluster: cluster, number: number, seed: seed).work(workers, &tally)
      }
    }
    workers.add { (workers, _) throws(ChaosError) in JunkConnector(cluster: cluster, seed: seed).work(workers) }
    workers.add { (workers, tally) throws(ChaosError) in try TableMaker(cluster: cluster).work(workers, &tally) }
  }

  /// Samples each node once per second.
  private func watch(_ workers: MixedWorkerGroup) throws(ChaosError) -> [String: ResourceTrace] {
    var traces: [String: ResourceTrace] = [:]
    let begun = Clock.now()
    var answered = workers.answered
    for second in 1...UInt64(minutes * 60) {
      Clock.sleep(begun + .seconds(second) - Clock.now())
      let now = try samples()
      for (node, sample) in now { traces[node, default: ResourceTrace()].add(sample) }
      guard second % 60 == 0 else { continue }
      report.printLine("minute \(second / 60): \((workers.answered - answered) / 60) responses/s")
      for node in LocalCluster.nodes { report.printLine("  \(node) \(now[node]?.text ?? "")") }
      answered = workers.answered
    }
    return traces
  }

  private func samples() throws(ChaosError) -> [String: ProcessSample] {
    let samples = cluster.samples()
    for node in LocalCluster.nodes where samples[node] == nil {
      throw ChaosError(message: "\(node) is no longer running")
    }
    return samples
  }

  // MARK: Measurements

  /// Returns each node's reported memory budget, in bytes.
  private func readBudgets() throws(ChaosError) -> [String: Double] {
    var budgets: [String: Double] = [:]
    for node in LocalCluster.nodes { budgets[node] = try cluster.metric("memory_budget_bytes", of: node) }
    return budgets
  }

  private func addMemory(_ traces: [String: ResourceTrace], _ budgets: [String: Double]) {
    for (node, trace) in traces.sorted(by: { $0.key < $1.key }) {
      let (peak, budget) = (Double(trace.peakBytes), budgets[node] ?? 0)
      report.printLine("\(node): \(Int(peak) >> 20) MiB at most, of \(Int(budget) >> 20) MiB")
      report.add("\(Self.name)/\(node)/memory-of-budget", peak / budget, "ratio", .atMost(Self.budgetMax))
    }
    addGrowth("memory", traces) { $0.residentBytes }
  }

  private func addDisk(_ traces: [String: ResourceTrace]) {
    let most = traces.values.map(\.diskBytesMax).max() ?? 0
    report.add("\(Self.name)/disk-of-limit", Double(most) / Double(Self.diskLimit), "ratio", .atMost(1))
    addGrowth("log", traces) { $0.logBytes }
    addGrowth("pages", traces) { $0.pageBytes }
  }

  private func addGrowth(_ what: String, _ traces: [String: ResourceTrace], _ value: (ProcessSample) -> UInt64) {
    let worst = traces.values.map { $0.growth(value) }.max() ?? 0
    let threshold = minutes < Self.comparedFrom ? ChaosMeasurement.Threshold.none : .atMost(Self.growthMax)
    report.add("\(Self.name)/growth/\(what)", worst, "ratio", threshold)
  }

  /// Checks for leaked sockets and files. Log segments are excluded, because their number varies.
  private func addDescriptors(
    _ traces: [String: ResourceTrace], _ before: [String: ProcessSample]
  ) throws(ChaosError) {
    let begun = Clock.now()
    var after = try samples()
    func more(_ value: (ProcessSample) -> Int) -> Int {
      after.map { value($0.value) - (before[$0.key].map(value) ?? 0) }.max() ?? 0
    }
    while Clock.now() - begun < Self.settleWithin, more(\.sockets) > 0 || more(\.files) > 0 {
      Clock.sleep(.milliseconds(200))
      after = try samples()
    }
    let most = traces.map { $0.value.socketsMax - (before[$0.key]?.sockets ?? 0) }.max() ?? 0
    report.add("\(Self.name)/sockets-max", Double(most), "sockets", .atMost(Double(Self.socketsMax)))
    report.add("\(Self.name)/sockets-left", Double(more(\.sockets)), "sockets", .atMost(0))
    report.add("\(Self.name)/files-left", Double(more(\.files)), "files", .atMost(0))
  }

  private func addRequests(_ tally: MixedTally) {
    printLine(tally)
    let responseCount = tally.answered.values.reduce(0, +)
    report.add("\(Self.name)/answered", Double(responseCount), "requests", .atLeast(Double(minutes * 60)))
    report.add("\(Self.name)/rejected", Double(tally.rejected.values.reduce(0, +) - tally.unanswered), "requests")
    report.add(
      "\(Self.name)/unanswered", Double(tally.sent - tally.ended + tally.unanswered + tally.unknown),
      "requests", .atMost(0))
    report.add("\(Self.name)/wrong", Double(tally.wrong.count), "responses", .atMost(0))
  }

  private func printLine(_ tally: MixedTally) {
    let counts = tally.answered.sorted { $0.key < $1.key }.map { "\($0.value) \($0.key)" }
    report.printLine("answered: \(counts.joined(separator: ", "))")
    for (text, count) in tally.rejected.sorted(by: { $0.value > $1.value }).prefix(8) {
      report.printLine("  \(count) × \(text)")
    }
    for text in tally.wrong.prefix(10) { report.printLine("  wrong: \(text)") }
  }
}
