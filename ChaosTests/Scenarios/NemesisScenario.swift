import FSPrimitives
import Foundation

/// Injects every kind of fault (`FaultKind`) once per round, in an order determined by the seed. The victim alternates
/// between the leader and a follower from round to round. The next fault starts when the cluster has recovered.
///
/// All workers may be blocked on the victim. Availability is therefore measured by a **witness**: an extra writer for
/// the duration of each fault, which only uses a node other than the victim. Its rows are verified with the others.
///
/// **Thresholds.** The final verification passes, and every fault has an observable effect. While a majority is
/// available, the witness's writes are acknowledged without a long gap. While all nodes are isolated, none is
/// acknowledged. After healing, all nodes catch up and writes resume.
struct NemesisScenario {
  static let name = "nemesis"
  /// With little page memory, nodes preallocate little space and soon notice a full disk.
  static let settings = FaultAPI.settings + ["memory: 192MiB"]
  /// The longest gap between the witness's writes, in seconds. It covers the three-second timeout of a silent link plus
  /// an election.
  static let gapMax = 5.0
  /// The longest time from healing until writes resume, in seconds. It is well below the clients' 30-second timeout,
  /// after which new requests might wake a cluster that would not have recovered by itself.
  static let resumedMax = 10.0
  private static let recoveryTimeout = Nanoseconds.seconds(60)

  let cluster: LocalCluster
  let report: Report
  let rounds: Int
  let seed: UInt64
  /// Whether to use short faults and no threshold on gaps.
  let isQuick: Bool

  /// One injected fault and its observed effects.
  private struct Injection {
    var kind: FaultKind
    var writes: ExpectedWrites
    var mark: Mark
    var hadEffect: Bool
    /// The number of witness writes acknowledged during the fault.
    var acknowledged: Int
    /// The longest time without an acknowledged witness write.
    var gap: Nanoseconds
    var resumedAfter: Nanoseconds
  }

  func run() throws(ChaosError) {
    let trial = try Trial.run(Self.name, cluster, report, load: WorkerGroup.Load(seed: seed), disrupt: injectAll)
    for kind in FaultKind.allCases { add(trial.outcome.filter { $0.kind == kind }) }
    try trial.conclude(marks: trial.outcome.map(\.mark))
  }

  // MARK: Faults

  private func injectAll(_ workers: WorkerGroup, _ view: ClusterView) throws(ChaosError) -> [Injection] {
    var random = SeededRandom(seed: seed)
    var injections: [Injection] = []
    let begun = Clock.now()
    report.printLine("    time   lasted  witness's writes  longest gap     recovery  fault")
    for round in 0..<rounds {
      for kind in FaultKind.allCases.shuffled(using: &random) {
        let leader = try view.leader()
        var nodes = LocalCluster.nodes(but: leader).shuffled(using: &random)
        nodes.insert(leader, at: round % 2)
        guard var fault = kind.makeFault(at: nodes[0], second: nodes[1], cluster, &random) else {
          report.printLine("\(kind.rawValue) skipped: requires network namespaces")
          continue
        }
        // The worst pair is the table's leader and the system shard's leader, which provides its timestamps.
        if kind == .cutPair { _ = try cluster.transferLeadership(shard: 1, to: nodes[1]) }
        printProgress("next: \(fault.text)")
        let witness = RowWriter(cluster: cluster, scenario: Self.name, number: 100 + injections.count, only: nodes[2])
        let injection = try inject(&fault, kind, for: length(of: kind, round, &random), witness, workers)
        do throws(ChaosError) { try awaitRecovery(view) } catch {
          throw ChaosError(message: "after \"\(fault.text)\" was healed: \(error.message)")
        }
        printLine(injection, leader, begun)
        injections.append(injection)
      }
    }
    return injections
  }

  /// Returns a fault's duration. It lasts for the lower bound, extended up to the upper bound while the witness waits
  /// for its first write.
  private func length(of kind: FaultKind, _ round: Int, _ random: inout SeededRandom) -> ClosedRange<Nanoseconds> {
    if isQuick { return Nanoseconds.seconds(1)...Nanoseconds.seconds(kind == .pause ? 2 : 10) }
    guard kind == .pause else { return random.milliseconds(6000...10_000)...Nanoseconds.seconds(10) }
    let longest = Nanoseconds.seconds(60)
    return (round == 0 ? longest : random.milliseconds(1000...60_000))...longest
  }

  private func inject(
    _ fault: inout any Fault, _ kind: FaultKind, for length: ClosedRange<Nanoseconds>, _ writer: RowWriter,
    _ workers: WorkerGroup
  ) throws(ChaosError) -> Injection {
    let injectedAt = Clock.now()
    try fault.inject()
    let (witness, begun) = (WorkerGroup(), Clock.now())
    witness.add { writer.run($0) }
    defer { workers.install(witness.finish()) }
    try fault.hold(for: length.lowerBound)
    if fault.writes == .succeed, witness.acknowledged == 0 {
      _ = witness.awaitProgress(1, limit: begun + length.upperBound - Clock.now())
    }
    let hadEffect = try fault.hadEffect()
    let ended = Clock.now()
    try fault.heal()
    let healed = Clock.now()
    guard workers.awaitProgress(50, limit: Self.recoveryTimeout) else {
      throw ChaosError(message: "writes did not resume after \"\(fault.text)\" was healed")
    }
    let resumedAfter = Clock.now() - healed
    let acknowledgedAt = witness.finish().acknowledged.map(\.ended).filter { $0 <= ended }
    return Injection(
      kind: kind, writes: fault.writes, mark: Mark(at: injectedAt, until: ended, text: fault.text),
      hadEffect: hadEffect,
      acknowledged: acknowledgedAt.count,
      gap: zip([begun] + acknowledgedAt, acknowledgedAt + [ended]).map { $1 - $0 }.max() ?? .zero,
      resumedAfter: resumedAfter)
  }

  /// Waits for full recovery. The remains of one fault plus the next fault could cost the majority.
  private func awaitRecovery(_ view: ClusterView) throws(ChaosError) {
    let end = Clock.now() + Self.recoveryTimeout
    for node in LocalCluster.nodes {
      for (name, value) in [("links_open", LocalCluster.nodes.count - 1), ("log_full", 0)] {
        while try cluster.metric(name, of: node) != Double(value) {
          guard Clock.now() < end else { throw ChaosError(message: "\(name) of \(node) does not become \(value)") }
          Clock.sleep(.milliseconds(50))
        }
      }
    }
    try view.awaitCatchUp(of: LocalCluster.nodes)
  }

  // MARK: Measurements

  /// Prints a line of the timeline, once the cluster has recovered.
  private func printLine(_ injection: Injection, _ leader: String, _ begun: Instant) {
    let mark = injection.mark
    let columns = String(
      format: "%6.1f s %6.1f s %17ld %10.2f s %10.2f s", (mark.at - begun).seconds, (mark.until - mark.at).seconds,
      injection.acknowledged, injection.gap.seconds, (Clock.now() - mark.until).seconds)
    report.printLine("\(columns)  \(mark.text) (\(leader) led)\(injection.hadEffect ? "" : ": no effect")")
  }

  /// Adds the measurements for one kind of fault.
  private func add(_ injections: [Injection]) {
    guard let first = injections.first else { return }
    let name = "\(Self.name)/\(first.kind.rawValue)"
    let counts = injections.map { Double($0.acknowledged) }
    report.add("\(name)/effective", Double(injections.count(where: \.hadEffect)), "faults", .atLeast(Double(rounds)))
    report.add("\(name)/resumed", injections.map(\.resumedAfter.seconds).max() ?? 0, "s", .atMost(Self.resumedMax))
    switch first.writes {
    case .succeed:
      report.add("\(name)/writes", counts.min() ?? 0, "writes", .atLeast(1))
      report.add("\(name)/gap", injections.map(\.gap.seconds).max() ?? 0, "s", isQuick ? .none : .atMost(Self.gapMax))
    case .stop: report.add("\(name)/writes", counts.max() ?? 0, "writes", .atMost(0))
    case .mayStop: report.add("\(name)/writes", counts.max() ?? 0, "writes")
    }
  }
}
