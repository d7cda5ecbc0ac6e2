import FSPrimitives
import Glibc

/// Keeps a follower down for minutes under a quarter of the peak load, then restarts it. Compares write latency during
/// catch-up with that of a healthy cluster, and measures how much log the other nodes retain.
///
/// The load either adds rows, which leaves much to catch up on, or overwrites a few, in which case process startup
/// dominates. Catch-up time includes startup.
///
/// On a shared machine, P99 varies severalfold between the two healthy control periods, which are minutes apart. A
/// third control is therefore interleaved: the node is paused for one second out of three, so that no catch-up happens.
/// This control is reported to help diagnose a miss, and affects no threshold.
struct CatchUpScenario {
  static let name = "catch-up"
  static let slowdownMax = 2.0
  /// Nodes retain half of the log limit for a follower that is down, and somewhat more once it responds again.
  static let logShareMax = 0.75
  private static let control = Nanoseconds.seconds(20)
  private static let caughtUpWithin = Nanoseconds.seconds(900)
  private static let running = Nanoseconds.seconds(2)
  private static let stopped = Nanoseconds.seconds(1)
  /// The time for operations in flight to finish after the node is paused.
  private static let settled = Nanoseconds.milliseconds(50)

  /// The periods by which write latencies are grouped, according to when each write was due.
  private enum Window: Int {
    case before = 1
    /// The end of the node's downtime.
    case away
    /// From process start until the node is ready.
    case start
    case meanwhile
    case interleaved
    case after
  }

  let cluster: LocalCluster
  let report: Report
  let minutes: Int
  let overwrites: Bool

  func run() throws(ChaosError) {
    let view = try ClusterView(cluster)
    try ChaosTable.create(cluster.client())
    let filled = try Overwriter(cluster: cluster, number: 0).fill()
    guard filled.rejected == 0 else { throw ChaosError(message: "filling: \(filled.problem ?? "")") }
    let peak = try measurePeak()
    let rate = peak / 4
    report.printLine("peak: \(Int(peak)) writes/s; the load is \(Int(rate)) writes/s")
    // Send directly to the leader. A client of the stopped node would switch routes, and its two controls would differ
    // by one hop.
    let leader = try view.leader()
    guard let first = LocalCluster.nodes.firstIndex(of: leader),
      let away = LocalCluster.nodes.first(where: { $0 != leader })
    else { throw ChaosError(message: "\(leader) leads, and has no follower") }
    let workers = OverwriterGroup([Overwriter(cluster: cluster, number: first, addsRows: !overwrites)], rate: rate)
    let measurements: Measurements
    do throws(ChaosError) { measurements = try take(away, workers, view) } catch {
      _ = workers.finish()
      throw error
    }
    var result = workers.finish()
    report.add("\(Self.name)/p99-away", Self.p99(.away, result), "s")
    report.add("\(Self.name)/start", measurements.startedAfter.seconds, "s")
    report.add("\(Self.name)/p99-start", Self.p99(.start, result), "s")
    report.add("\(Self.name)/p99-after-start", Self.p99(.meanwhile, result), "s")
    result.times[Window.meanwhile.rawValue] = Self.times(.start, result) + Self.times(.meanwhile, result)
    if let problem = result.problem { report.printLine("the load: \(problem)") }
    printLatencyTimeline(result, rate: rate)
    add(measurements, result)
    verify(away, view, rows: Overwriter.keys + UInt64(overwrites ? 0 : result.acknowledged))
  }

  /// Instead of reading millions of rows back, checks that the restarted node has the acknowledged row count and the
  /// same state hash as the others.
  private func verify(_ node: String, _ view: ClusterView, rows: UInt64) {
    var found: UInt64 = 0
    let equalAfter = view.wait(Verification.equalWithin) { response in
      let replicas = response.nodes.filter { $0.id == node }.flatMap(\.replicas)
      found = replicas.filter { $0.table == ChaosTable.name }.compactMap(\.rows).reduce(0, +)
      return response.areEqual
    }
    report.add("\(Self.name)/replicas-equal-after", equalAfter?.seconds ?? -1, "s", .atLeast(0))
    report.add("\(Self.name)/lost", max(0, Double(rows) - Double(found)), "rows", .atMost(0))
    report.add("\(Self.name)/unacknowledged", max(0, Double(found) - Double(rows)), "rows", .atMost(0))
    report.add(view.violations)
  }

  private struct Measurements {
    var startedAfter: Nanoseconds
    var caughtUpAfter: Nanoseconds
    /// The longest log of the other nodes, as a fraction of the limit.
    var logShare: Double
  }

  /// Returns the longest log among the responding nodes, as a fraction of the limit.
  private func logShare(_ response: NodesResponse) -> Double? {
    response.nodes.flatMap(\.replicas).map { Double($0.logBytes) / Double($0.logBytesMax) }.max()
  }

  private func measurePeak() throws(ChaosError) -> Double {
    let workers = OverwriterGroup(
      [Overwriter(cluster: cluster, number: 0), Overwriter(cluster: cluster, number: 1)], rate: nil)
    let begun = Clock.now()
    Clock.sleep(.seconds(10))
    let result = workers.finish()
    return Double(result.acknowledged) / (Clock.now() - begun).seconds
  }

  private func take(_ away: String, _ workers: OverwriterGroup, _ view: ClusterView) throws(ChaosError) -> Measurements
  {
    runControl(workers, view, .before)
    guard try view.leader() != away else { throw ChaosError(message: "the leader changed without a fault") }
    _ = try cluster.kill([away])
    printProgress("\(away) is down for \(minutes) minutes")
    var shares: [Double] = []
    let back = Clock.now() + .seconds(UInt64(minutes) * 60)
    while Clock.now() < back {
      if Clock.now() + Self.control > back { workers.recordLatencies(in: Window.away.rawValue) }
      Clock.sleep(.seconds(1))
      if let share = view.poll().flatMap(logShare) { shares.append(share) }
    }
    guard shares.count >= minutes * 20 else {
      throw ChaosError(message: "the other nodes did not report their log sizes")
    }
    workers.recordLatencies(in: Window.start.rawValue)
    let (begun, machine) = (Clock.now(), MachineSample())
    try cluster.start([away])
    let started = Clock.now() - begun
    try interleave(away, workers, view) { response in
      if let share = logShare(response) { shares.append(share) }
      return response.isCurrent(away, within: 100)
    }
    let time = Clock.now() - begun
    workers.recordLatencies(in: 0)
    addStolen(.meanwhile, since: machine)
    runControl(workers, view, .after)
    return Measurements(startedAfter: started, caughtUpAfter: time, logShare: shares.max() ?? 0)
  }

  /// Alternates catch-up with pauses. The start of each pause and the backlog that it causes count as catch-up.
  private func interleave(
    _ node: String, _ workers: OverwriterGroup, _ view: ClusterView, until isCaughtUp: (NodesResponse) -> Bool
  ) throws(ChaosError) {
    let end = Clock.now() + Self.caughtUpWithin
    workers.recordLatencies(in: Window.meanwhile.rawValue)
    while view.wait(Self.running, until: isCaughtUp) == nil {
      guard Clock.now() < end else { throw ChaosError(message: "\(node) did not catch up") }
      _ = try cluster.signal(SIGSTOP, node)
      Clock.sleep(Self.settled)
      workers.recordLatencies(in: Window.interleaved.rawValue)
      Clock.sleep(Self.stopped)
      workers.recordLatencies(in: Window.meanwhile.rawValue)
      // Let the last writes of the control period complete first.
      Clock.sleep(Self.settled)
      _ = try cluster.signal(SIGCONT, node)
    }
  }

  /// Runs a control period, polling the cluster as often as during catch-up.
  private func runControl(_ workers: OverwriterGroup, _ view: ClusterView, _ window: Window) {
    Clock.sleep(.seconds(3))
    let machine = MachineSample()
    workers.recordLatencies(in: window.rawValue)
    _ = view.wait(Self.control) { _ in false }
    workers.recordLatencies(in: 0)
    addStolen(window, since: machine)
  }

  /// Reports CPU steal per window. The windows are a tenth of the run, so their steal barely shows in the total.
  private func addStolen(_ window: Window, since earlier: MachineSample) {
    report.add("\(Self.name)/stolen-\(window)", MachineSample().stolenShare(since: earlier), "of the CPU")
  }

  /// Prints P99 for each second, to help diagnose a miss.
  private func printLatencyTimeline(_ result: Overwriter.Result, rate: Double) {
    for window in [Window.before, .meanwhile, .interleaved, .after] {
      let times = Self.times(window, result)
      let course = stride(from: 0, to: times.count, by: Int(rate) + 1).map { first in
        Int(Self.p99(times[first...].prefix(Int(rate) + 1)) * 1e3)
      }
      report.printLine("P99 in ms \(window), second by second: \(course.map(String.init).joined(separator: " "))")
    }
  }

  /// Returns P99 in seconds, or zero if there are no samples.
  private static func p99(_ nanoseconds: some Collection<UInt64>) -> Double {
    nanoseconds.isEmpty ? 0 : Double(nanoseconds.sorted()[nanoseconds.count * 99 / 100]) / 1e9
  }

  private static func times(_ window: Window, _ result: Overwriter.Result) -> [UInt64] {
    result.times[window.rawValue] ?? []
  }

  private static func p99(_ window: Window, _ result: Overwriter.Result) -> Double { p99(times(window, result)) }

  private func add(_ measurements: Measurements, _ result: Overwriter.Result) {
    report.add("\(Self.name)/rejected", Double(result.rejected), "writes", .atMost(0))
    report.add("\(Self.name)/time", measurements.caughtUpAfter.seconds, "s")
    let fewest = [Window.before, .meanwhile, .after].map { Self.times($0, result).count }.min() ?? 0
    report.add("\(Self.name)/timed", Double(fewest), "writes", .atLeast(100))
    for window in [Window.before, .interleaved, .after] {
      report.add("\(Self.name)/p99-\(window)", Self.p99(window, result), "s")
    }
    let late = Self.p99(.meanwhile, result)
    report.add("\(Self.name)/p99", late, "s")
    // Use the better control, so that a stall in one of them does not loosen the threshold.
    let control = min(Self.p99(.before, result), Self.p99(.after, result))
    report.add("\(Self.name)/slowdown", control > 0 ? late / control : 0, "ratio", .atMost(Self.slowdownMax))
    report.add("\(Self.name)/log", measurements.logShare, "of its cap", .atMost(Self.logShareMax))
  }
}
