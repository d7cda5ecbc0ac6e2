import Primitives

/// A follower is away for minutes, under a quarter of the peak load, and comes back: how long do writes take while it catches up,
/// beside the time when all are there? And how much of the log do the others keep for it?
///
/// The load adds rows, so that there is much to catch up with; or it overwrites few, and the start of the node's process is most of the time.
/// That counts from before the start.
struct CatchUpScenario {
  static let name = "catch-up"
  static let slowdownMax = 2.0
  /// Half of the log's cap is kept for a node that is away, and some more for one that answers again.
  static let logShareMax = 0.75
  private static let control = Nanoseconds.seconds(20)
  private static let caughtUpWithin = Nanoseconds.seconds(600)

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
    report.add("\(Self.name)/p99-away", Self.p99(result.times[5] ?? []), "s")
    report.add("\(Self.name)/start", figures.startedAfter.seconds, "s")
    report.add("\(Self.name)/p99-start", Self.p99(result.times[4] ?? []), "s")
    report.add("\(Self.name)/p99-behind-start", Self.p99(result.times[2] ?? []), "s")
    result.times[2] = result.times[4, default: []] + result.times[2, default: []]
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

  /// Windows in which times are kept: 1 before, 2 while it catches up, 3 after; 4 before 2, until it is ready; 5 the end of its absence.
  private func take(_ away: String, _ crew: DriverCrew, _ view: ClusterView) throws(ChaosError) -> Figures {
    runControl(crew, view, window: 1, "before")
    guard try view.leader() != away else { throw ChaosError(message: "the leader changed without a fault") }
    _ = try cluster.kill([away])
    say("\(away) is away for \(minutes) minutes")
    var shares: [Double] = []
    let back = Clock.now() + .seconds(UInt64(minutes) * 60)
    while Clock.now() < back {
      if Clock.now() + Self.control > back { crew.keepTimes(in: 5) }
      Clock.sleep(.seconds(1))
      if let share = view.look().flatMap(logShare) { shares.append(share) }
    }
    guard shares.count >= minutes * 20 else {
      throw ChaosError(message: "the others do not say how long their logs are")
    }
    crew.keepTimes(in: 4)
    let (begun, machine) = (Clock.now(), MachineSample())
    try cluster.start([away])
    let started = Clock.now() - begun
    crew.keepTimes(in: 2)
    let caughtUp = view.wait(Self.caughtUpWithin) { answer in
      if let share = logShare(answer) { shares.append(share) }
      return answer.isCurrent(away, within: 100)
    }
    guard caughtUp != nil else { throw ChaosError(message: "\(away) does not catch up") }
    let time = Clock.now() - begun
    crew.keepTimes(in: 0)
    addStolen("meanwhile", since: machine)
    runControl(crew, view, window: 3, "after")
    return Figures(startedAfter: started, caughtUpAfter: time, logShare: shares.max() ?? 0)
  }

  /// The cluster is looked at as often as while it catches up.
  private func runControl(_ crew: DriverCrew, _ view: ClusterView, window: Int, _ name: String) {
    Clock.sleep(.seconds(3))
    let machine = MachineSample()
    crew.keepTimes(in: window)
    _ = view.wait(Self.control) { _ in false }
    crew.keepTimes(in: 0)
    addStolen(name, since: machine)
  }

  /// The windows are a tenth of the run: what the host took in them hardly shows in the figure for all of it.
  private func addStolen(_ window: String, since earlier: MachineSample) {
    report.add("\(Self.name)/stolen-\(window)", MachineSample().stolenShare(since: earlier), "of the CPU")
  }

  /// For whoever looks for the cause of a miss.
  private func tellCourse(_ result: Overwriter.Result, rate: Double) {
    for (window, name) in zip(1..., ["before", "meanwhile", "after"]) {
      let times = result.times[window] ?? []
      let course = stride(from: 0, to: times.count, by: Int(rate) + 1).map { first in
        Int(Self.p99(times[first...].prefix(Int(rate) + 1)) * 1e3)
      }
      report.tell("P99 in ms \(name), second by second: \(course.map(String.init).joined(separator: " "))")
    }
  }

  /// In seconds; zero of none.
  private static func p99(_ nanoseconds: some Collection<UInt64>) -> Double {
    nanoseconds.isEmpty ? 0 : Double(nanoseconds.sorted()[nanoseconds.count * 99 / 100]) / 1e9
  }

  private func add(_ figures: Figures, _ result: Overwriter.Result) {
    let late = (1...3).map { Self.p99(result.times[$0] ?? []) }
    // A stall in one of the two is not to make the bar lenient.
    let control = min(late[0], late[2])
    report.add("\(Self.name)/refused", Double(result.refused), "writes", .atMost(0))
    report.add("\(Self.name)/time", figures.caughtUpAfter.seconds, "s")
    let fewest = (1...3).map { result.times[$0]?.count ?? 0 }.min() ?? 0
    report.add("\(Self.name)/timed", Double(fewest), "writes", .atLeast(100))
    report.add("\(Self.name)/p99-before", late[0], "s")
    report.add("\(Self.name)/p99-after", late[2], "s")
    report.add("\(Self.name)/p99", late[1], "s")
    report.add("\(Self.name)/slowdown", control > 0 ? late[1] / control : 0, "ratio", .atMost(Self.slowdownMax))
    report.add("\(Self.name)/log", figures.logShare, "of its cap", .atMost(Self.logShareMax))
  }
}
