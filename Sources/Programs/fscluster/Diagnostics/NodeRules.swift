import FSAPI
import FSAdmin
import FSFindings

/// Finds the problems that one node's own reports show.
struct NodeRules {
  /// The mean disk wait at which a node transfers leadership of its shards.
  private static let slowWriteMicroseconds: UInt64 = 50_000
  /// A twentieth of the minute that the report covers. Occasional stalls are normal on a shared machine.
  private static let stalledMilliseconds: UInt64 = 3000

  /// The node's report in the first survey, if it responded to it.
  let before: NodeDiagnostics?
  let report: NodeDiagnostics
  private var node: String { report.node }

  var findings: [Finding] {
    health.problems.compactMap { Finding($0) } + [slowDisk, certificate, stall].compactMap { $0 } + latencies + problems
  }

  /// The facts from which the node derives its own state in `fscluster status`.
  private var health: NodeHealth {
    var health = NodeHealth(node: node)
    health.failure = report.failure
    health.pendingWriteMilliseconds = report.disk.pendingWriteMs
    // A burst of writes fills the log briefly.
    if report.disk.shortage != "log" || before?.disk.shortage == "log" {
      health.shortage = report.disk.shortage.flatMap { HealthProblem.Space(rawValue: $0) }
    }
    return health
  }

  private var slowDisk: Finding? {
    guard !health.isDiskHanging else { return nil }
    let medians = report.history.suffix(Baseline.recentCount).map(\.logWrites).filter { $0.count > 0 }.map(\.medianUs)
    guard medians.count >= 2, let fastest = medians.min(), fastest >= Self.slowWriteMicroseconds else { return nil }
    return Finding(
      kind: .slowDisk, nodes: [node],
      cause: "The disk of \(node) is slow: the median log write takes about \(Pretty.microseconds(fastest)).",
      remedy: HealthProblem.hangingDisk(node: node).remedy)
  }

  private var certificate: Finding? {
    report.certificates.first { $0.kind == "node" && $0.state != "valid" }.map {
      Finding(
        kind: .certificate, severity: $0.state == "expired" ? .critical : .warning, nodes: [node],
        cause: "The certificate of \(node) \($0.expiry).",
        remedy: "Renew it with `fscluster certs renew \(node)`. No restart is needed.")
    }
  }

  private var stall: Finding? {
    let stalls = report.stalls ?? []
    // A pause of the process stalls all lanes at once.
    let byLane = Dictionary(stalls.map { ($0.lane, $0.durationMs) }, uniquingKeysWith: +)
    let total = byLane.values.max() ?? 0
    guard total >= Self.stalledMilliseconds, let longest = stalls.max(by: { $0.durationMs < $1.durationMs }) else {
      return nil
    }
    let (state, remedy) =
      if longest.cause == "cpu" {
        (
          "running on the CPU",
          "Find the stack under `the event loop stalled` in the node's log, or run `fscluster profile \(node)`."
        )
      } else {
        (
          "blocked or waiting for a CPU",
          "Check the machine for other load, a CPU quota, swapping and CPU steal, and for a slow log destination."
        )
      }
    return Finding(
      kind: .stall, nodes: [node],
      cause: "The event loop of \(node) has stalled for \(Pretty.milliseconds(total)) of the last minute. The longest "
        + "stall took \(Pretty.milliseconds(longest.durationMs)), in \(longest.activity), mostly \(state).",
      remedy: remedy)
  }

  private var latencies: [Finding] {
    let requests =
      "Look at the other findings first. Then look for new load with `fscluster top`, and for CPU use with "
      + "`fscluster profile \(node)`."
    var findings = [latency(of: "reads", \.reads, requests), latency(of: "writes", \.writes, requests)]
    if slowDisk == nil, !health.isDiskHanging {
      findings.append(latency(of: "log writes", \.logWrites, "Check the device with `iostat -x`, and the CPU load."))
    }
    return findings.compactMap { $0 }
  }

  /// The minimum increases are above what other processes on a busy machine cause.
  private func latency(
    of name: String, _ series: (NodeDiagnostics.Interval) -> NodeDiagnostics.Latency, _ remedy: String
  ) -> Finding? {
    let intervals = report.history.map(series)
    let median = Baseline.deviation(in: intervals.map { $0.count >= 10 ? $0.medianUs : nil }, increaseMin: 25_000)
    let tail = Baseline.deviation(in: intervals.map { $0.count >= 100 ? $0.p99Us : nil }, increaseMin: 250_000)
    guard let found = median ?? tail else { return nil }
    return Finding(
      kind: .latency, nodes: [node],
      cause: "The \(median == nil ? "99th percentile" : "median") latency of \(name) on \(node) has risen to "
        + "\(Pretty.microseconds(found.recent)) from its usual \(Pretty.microseconds(found.usual)).",
      remedy: remedy)
  }

  private var problems: [Finding] {
    report.problems.map {
      Finding(
        kind: .nodeProblem, nodes: [node], cause: "\(node) reports: \($0).",
        remedy: "See `fscluster status --verbose` and the node's log.")
    }
  }
}
