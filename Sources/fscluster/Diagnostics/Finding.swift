import FSAdmin

/// A problem that `fscluster doctor` has found. The kinds are stable, for scripts.
struct Finding: Encodable, Equatable {
  enum Kind: String, Encodable {
    case noQuorum = "no-quorum"
    case nodeDown = "node-down"
    case nodeFailed = "node-failed"
    case unreachable, partition
    case fullDisk = "full-disk"
    case slowDisk = "slow-disk"
    case certificate
    case standbyLag = "standby-lag"
    case lockContention = "lock-contention"
    case oldSnapshot = "old-snapshot"
    case hotKey = "hot-key"
    case tableLimit = "table-limit"
    case latency
    case stall
    case nodeProblem = "node-problem"
  }

  enum Severity: String, Encodable { case critical, warning }

  var kind: Kind
  var severity = Severity.warning
  /// The nodes concerned; empty for the whole cluster.
  var nodes: [String]
  /// Both are complete sentences.
  var cause: String
  var remedy: String
  var table: String?
  /// Row data. Nil unless the survey included keys.
  var key: String?
}

/// The output of `fscluster doctor`.
struct DoctorReport: Encodable {
  /// The nodes that responded.
  var examined: [String]
  /// Critical findings come first.
  var findings: [Finding]

  var lines: [String] {
    let scope = "Examined \(examined.joined(separator: ", "))."
    guard !findings.isEmpty else { return ["No problems detected. \(scope)"] }
    let blocks = findings.flatMap {
      [
        "\($0.severity.rawValue.uppercased()) \($0.kind.rawValue)", "  Cause:  \($0.cause)", "  Remedy: \($0.remedy)",
        "",
      ]
    }
    return blocks.map(Pretty.printable) + ["\(Pretty.count(findings.count, "finding")). \(scope)"]
  }
}
