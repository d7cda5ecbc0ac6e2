import FSAdmin
import FSFindings

/// Finds the problems that one node's own reports show.
struct NodeRules {
  /// The mean disk wait at which a node transfers leadership of its shards.
  private static let slowWriteMicroseconds: UInt64 = 50_000
  private static let hangingWriteMilliseconds: UInt64 = 5000
  /// A twentieth of the minute that the report covers. Occasional stalls are normal on a shared machine.
  private static let stalledMilliseconds: UInt64 = 3000

  /// The node's report in the first survey, if it responded to it.
  let before: NodeDiagnostics?
  let report: NodeDiagnostics
  let thresholds: Diagnosis.Thresholds
  private var node: String { report.node }

  var findings: [Finding] {
    [failure, fullDisk, slowDisk, certificate, standby, stall].compactMap { $0 } + latencies + problems
  }

  private var failure: Finding? {
    report.failure.map {
      Finding(
        kind: .nodeFailed, severity: .critical, nodes: [node], cause: "\(node) has stopped serving: \($0).",
        remedy: "Repair the disk and restart the node, or use `fscluster replace \(node)`.")
    }
  }

  private var fullDisk: Finding? {
    func finding(_ cause: String, _ remedy: String) -> Finding {
      Finding(kind: .fullDisk, severity: .critical, nodes: [node], cause: cause, remedy: remedy)
    }
    let (disk, effect) = (report.disk, "Writes are rejected while a majority of a shard's replicas lacks space.")
    switch disk.shortage {
    case "disk":
      return finding(
        "The disk of \(node) is full. \(effect)",
        "Free space on its file system or enlarge it, or delete rows or tables. Writes resume automatically.")
    case "disk-limit":
      return finding(
        "The data of \(node) has reached `disk-limit`. \(effect)",
        "Raise `disk-limit` and restart the node, or delete rows or tables.")
    case "log" where before?.disk.shortage == "log":
      return finding(
        "The log of \(node) is full, because checkpoints do not keep up. \(effect)",
        "Write less, or use a faster disk. If `disk-limit` is set, raise it, which also enlarges the log.")
    default: return nil
    }
  }

  private var slowDisk: Finding? {
    let remedy =
      "Check the device with `iostat -x` and `dmesg`, and look for other users of it or an IOPS limit. Until it is "
      + "fixed, `fscluster drain \(node)` keeps leaders off the node."
    if report.disk.pendingWriteMs >= Self.hangingWriteMilliseconds {
      return Finding(
        kind: .slowDisk, severity: .critical, nodes: [node],
        cause:
          "A log write on \(node) has been waiting for the disk for \(Pretty.milliseconds(report.disk.pendingWriteMs)).",
        remedy: remedy)
    }
    let medians = report.history.suffix(Baseline.recentCount).map(\.logWrites).filter { $0.count > 0 }.map(\.medianUs)
    guard medians.count >= 2, let fastest = medians.min(), fastest >= Self.slowWriteMicroseconds else { return nil }
    return Finding(
      kind: .slowDisk, nodes: [node],
      cause: "The disk of \(node) is slow: the median log write takes about \(Pretty.microseconds(fastest)).",
      remedy: remedy)
  }

  private var certificate: Finding? {
    report.certificates.first { $0.kind == "node" && $0.state != "valid" }.map {
      Finding(
        kind: .certificate, severity: $0.state == "expired" ? .critical : .warning, nodes: [node],
        cause: "The certificate of \(node) \($0.expiry).",
        remedy: "Renew it with `fscluster certs renew \(node)`. No restart is needed.")
    }
  }

  /// Only the node that runs the link knows its lag and its failures.
  private var standby: Finding? {
    guard let link = report.standby else { return nil }
    let isFailing = link.failing && before?.standby?.failing == true
    guard isFailing || link.lagMs ?? 0 > thresholds.standbyLagSeconds * 1000 else { return nil }
    let lag = "This standby is \(link.lagMs.map { Pretty.milliseconds($0) + " " } ?? "")behind its primary"
    let (cause, remedy) =
      if link.state == "paused" {
        ("\(lag), because replication is paused.", "Continue with `fscluster dc resume`.")
      } else if link.failing {
        (
          "\(lag), because the link fails.",
          "`fscluster dc status` shows the error. Check the primary, and the network between the datacenters."
        )
      } else {
        (
          "\(lag): changes arrive late or not at all, or are applied too slowly.",
          "Check the network between the datacenters, their clocks, and the load here with `fscluster top`."
        )
      }
    return Finding(kind: .standbyLag, nodes: [node], cause: cause, remedy: remedy)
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
    if slowDisk == nil {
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
