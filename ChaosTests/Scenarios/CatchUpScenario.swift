import Glibc
import Primitives

/// A follower is away for minutes, under a quarter of the peak load, and comes back: how long do writes take while it catches up,
/// beside the time when all are there? And how much of the log do the others keep for it?
///
/// The load adds rows, so that there is much to catch up with; or it overwrites few, and the start of the node's process is most of the time.
/// That counts from before the start.
///
/// A shared machine's P99 changes severalfold within the minutes between the two controls in which all are there. So a third is interleaved:
/// every third second the node is stopped, and nothing is caught up. That one is told, for whoever looks for the cause of a miss; it moves no bar.
struct CatchUpScenario {
  static let name = "catch-up"
  static let slowdownMax = 2.0
  /// Half of the log's cap is kept for a node that is away, and some more for one that answers again.
  static let logShareMax = 0.75
  private static let control = Nanoseconds.seconds(20)
  private static let caughtUpWithin = Nanoseconds.seconds(900)
  private static let running = Nanoseconds.seconds(2)
  private static let stopped = Nanoseconds.seconds(1)
  /// What was under way when the node was stopped has ended by then.
  private static let settled = Nanoseconds.milliseconds(50)

  /// Times of writes are kept by when they were due.
  private enum Window: Int {
    case before = 1
    /// The end of the node's absence.
    case away
    /// Until its process is ready.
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
    guard filled.refused == 0 else { throw ChaosError(message: "filling: \(filled.problem ?? "")") }
    let peak = try measurePeak()
    let rate = peak / 4
    report.tell("peak: \(Int(peak)) writes/s; the load is \(Int(rate)) writes/s")
    // Straight to the leader: a client of the node that goes away would take another way afterwards, and its two controls differ by a hop.
    let leader = try view.leader()
    guard let first = LocalCluster.nodes.firstIndex(of: leader),
      let away = LocalCluster.nodes.first(where: { $0 != leader })
    else { throw ChaosError(message: "\(leader) leads, and has no follower") }
    let crew = DriverCrew([Overwriter(cluster: cluster, number: first, addsRows: !overwrites)], rate: rate)
    let figures: Figures
    do throws(ChaosError) { figures = try take(away, crew, view) } catch {
      _ = crew.finish()
      throw error
    }
    var result = crew.finish()
    report.add("\(Self.name)/p99-away", Self.p99(.away, result), "s")
    report.add("\(Self.name)/start", figures.startedAfter.seconds, "s")
    report.add("\(Self.name)/p99-start", Self.p99(.start, result), "s")
    report.add("\(Self.name)/p99-behind-start", Self.p99(.meanwhile, result), "s")
    result.times[Window.meanwhile.rawValue] = Self.times(.start, result) + Self.times(.meanwhile, result)
    if let problem = result.problem { report.tell("the load: \(problem)") }
    tellCourse(result, rate: rate)
    add(figures, result)
    examine(away, view, rows: Overwriter.keys + UInt64(overwrites ? 0 : result.acknowledged))
  }

  /// Millions of rows are not read back: the node that was away has as many as were acknowledged, and the hash of the others.
  private func examine(_ node: String, _ view: ClusterView, rows: UInt64) {
    var found: UInt64 = 0
    let equalAfter = view.wait(Examination.equalWithin) { answer in
      let replicas = answer.nodes.filter { $0.id == node }.flatMap(\.replicas)
      found = replicas.filter { $0.table == ChaosTable.name }.compactMap(\.rows).reduce(0, +)
      return answer.areEqual
    }
    report.add("\(Self.name)/replicas-equal-after", equalAfter?.seconds ?? -1, "s", .atLeast(0))
    report.add("\(Self.name)/lost", max(0, Double(rows) - Double(found)), "rows", .atMost(0))
    report.add("\(Self.name)/unacknowledged", max(0, Double(found) - Double(rows)), "rows", .atMost(0))
    report.add(view.violations)
  }

  private struct Figures {
    var startedAfter: Nanoseconds
    var caughtUpAfter: Nanoseconds
    /// The longest log of the others, as a share of what it may be.
    var logShare: Double
  }

  /// Of the longest log among the nodes that answer.
  private func logShare(_ answer: NodesAnswer) -> Double? {
    answer.nodes.flatMap(\.replicas).map { Double($0.logBytes) / Double($0.logBytesMax) }.max()
  }

  private func measurePeak() throws(ChaosError) -> Double {
    let crew = DriverCrew(
      [Overwriter(cluster: cluster, number: 0), Overwriter(cluster: cluster, number: 1)], rate: nil)
    let begun = Clock.now()
    Clock.sleep(.seconds(10))
    let result = crew.finish()
    return Double(result.acknowledged) / (Clock.now() - begun).seconds
  }

  private func take(_ away: String, _ crew: DriverCrew, _ view: ClusterView) throws(ChaosError) -> Figures {
    runControl(crew, view, .before)
    guard try view.leader() != away else { throw ChaosError(message: "the leader changed without a fault") }
    _ = try cluster.kill([away])
    say("\(away) is away for \(minutes) minutes")
    var shares: [Double] = []
    let back = Clock.now() + .seconds(UInt64(minutes) * 60)
    while Clock.now() < back {
      if Clock.now() + Self.control > back { crew.keepTimes(in: Window.away.rawValue) }
      Clock.sleep(.seconds(1))
      if let share = view.look().flatMap(logShare) { shares.append(share) }
    }
    guard shares.count >= minutes * 20 else {
      throw ChaosError(message: "the others do not say how long their logs are")
    }
    crew.keepTimes(in: Window.start.rawValue)
    let (begun, machine) = (Clock.now(), MachineSample())
    try cluster.start([away])
    let started = Clock.now() - begun
    try interleave(away, crew, view) { answer in
      if let share = logShare(answer) { shares.append(share) }
      return answer.isCurrent(away, within: 100)
    }
    let time = Clock.now() - begun
    crew.keepTimes(in: 0)
    addStolen(.meanwhile, since: machine)
    runControl(crew, view, .after)
    return Figures(startedAfter: started, caughtUpAfter: time, logShare: shares.max() ?? 0)
  }

  /// What a stop leaves to be done, and its first moments, count as catching up.
  private func interleave(
    _ node: String, _ crew: DriverCrew, _ view: ClusterView, until isCaughtUp: (NodesAnswer) -> Bool
  ) throws(ChaosError) {
    let end = Clock.now() + Self.caughtUpWithin
    crew.keepTimes(in: Window.meanwhile.rawValue)
    while view.wait(Self.running, until: isCaughtUp) == nil {
      guard Clock.now() < end else { throw ChaosError(message: "\(node) does not catch up") }
      _ = try cluster.signal(SIGSTOP, node)
      Clock.sleep(Self.settled)
      crew.keepTimes(in: Window.interleaved.rawValue)
      Clock.sleep(Self.stopped)
      crew.keepTimes(in: Window.meanwhile.rawValue)
      // The last writes of the control are answered first.
      Clock.sleep(Self.settled)
      _ = try cluster.signal(SIGCONT, node)
    }
  }

  /// The cluster is looked at as often as while it catches up.
  private func runControl(_ crew: DriverCrew, _ view: ClusterView, _ window: Window) {
    Clock.sleep(.seconds(3))
    let machine = MachineSample()
    crew.keepTimes(in: window.rawValue)
    _ = view.wait(Self.control) { _ in false }
    crew.keepTimes(in: 0)
    addStolen(window, since: machine)
  }

  /// The windows are a tenth of the run: what the host took in them hardly shows in the figure for all of it.
  private func addStolen(_ window: Window, since earlier: MachineSample) {
    report.add("\(Self.name)/stolen-\(window)", MachineSample().stolenShare(since: earlier), "of the CPU")
  }

  /// For whoever looks for the cause of a miss.
  private func tellCourse(_ result: Overwriter.Result, rate: Double) {
    for window in [Window.before, .meanwhile, .interleaved, .after] {
      let times = Self.times(window, result)
      let course = stride(from: 0, to: times.count, by: Int(rate) + 1).map { first in
        Int(Self.p99(times[first...].prefix(Int(rate) + 1)) * 1e3)
      }
      report.tell("P99 in ms \(window), second by second: \(course.map(String.init).joined(separator: " "))")
    }
  }

  /// In seconds; zero of none.
  private static func p99(_ nanoseconds: some Collection<UInt64>) -> Double {
    nanoseconds.isEmpty ? 0 : Double(nanoseconds.sorted()[nanoseconds.count * 99 / 100]) / 1e9
  }

  private static func times(_ window: Window, _ result: Overwriter.Result) -> [UInt64] {
    result.times[window.rawValue] ?? []
  }

  private static func p99(_ window: Window, _ result: Overwriter.Result) -> Double { p99(times(window, result)) }

  private func add(_ figures: Figures, _ result: Overwriter.Result) {
    report.add("\(Self.name)/refused", Double(result.refused), "writes", .atMost(0))
    report.add("\(Self.name)/time", figures.caughtUpAfter.seconds, "s")
    let fewest = [Window.before, .meanwhile, .after].map { Self.times($0, result).count }.min() ?? 0
    report.add("\(Self.name)/timed", Double(fewest), "writes", .atLeast(100))
    for window in [Window.before, .interleaved, .after] {
      report.add("\(Self.name)/p99-\(window)", Self.p99(window, result), "s")
    }
    let late = Self.p99(.meanwhile, result)
    report.add("\(Self.name)/p99", late, "s")
    // A stall in one of the two is not to make the bar lenient.
    let control = min(Self.p99(.before, result), Self.p99(.after, result))
    report.add("\(Self.name)/slowdown", control > 0 ? late / control : 0, "ratio", .atMost(Self.slowdownMax))
    report.add("\(Self.name)/log", figures.logShare, "of its cap", .atMost(Self.logShareMax))
  }
}
