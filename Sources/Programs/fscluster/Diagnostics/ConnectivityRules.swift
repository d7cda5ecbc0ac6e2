import FSAPI
import FSFindings

/// Tells a node that is down from a partition, by comparing which nodes respond to this program with which nodes hear
/// each other.
struct ConnectivityRules {
  /// Heartbeats are at most 100 ms apart, and a link closes after this silence.
  private static let silenceMilliseconds: UInt64 = 3000
  /// Less than the time between the surveys, so that a node that stopped before the first does not count as running.
  private static let recentMilliseconds: UInt64 = 1000

  let before: Survey
  let after: Survey
  /// The member of that name in `GET /v1/cluster`.
  let unavailable: [String]

  var findings: [Finding] { quorum + after.silent.map(finding) + partitions + clones }

  /// Returns the nodes that any other has rejected for this reason, sorted.
  private func rejected(as reason: String) -> [String] {
    Set(after.reports.flatMap(\.members).filter { $0.rejected == reason }.map(\.node)).sorted()
  }

  private var clones: [Finding] { rejected(as: "clone").compactMap { Finding(.clone(node: $0)) } }

  private var quorum: [Finding] {
    if (before.reports + after.reports).allSatisfy({ $0.leader == nil }) {
      return [Finding(.noLeader(asked: after.reports.map(\.node)))].compactMap { $0 }
    }
    return unavailable.isEmpty ? [] : [Finding(.noQuorum(subjects: unavailable))].compactMap { $0 }
  }

  private func finding(_ silent: Survey.Silent) -> Finding {
    // A rejected node that responds reports its own failure.
    if rejected(as: "old-copy").contains(silent.node), let finding = Finding(.oldCopy(node: silent.node)) {
      return finding
    }
    let hearing = after.reports.filter { Self.hears($0, silent.node, within: Self.recentMilliseconds) }.map(\.node)
    if silent.isListening {
      return Finding(
        kind: .unreachable, nodes: [silent.node],
        cause: "\(silent.node) is running, but did not send its diagnostics (\(silent.reason)).",
        remedy: "Check its certificate with `fscluster certs status`, and read its log.")
    }
    if !hearing.isEmpty {
      return Finding(
        kind: .unreachable, nodes: [silent.node],
        cause: "\(silent.node) is running, because \(hearing.joined(separator: ", ")) can hear it, but it cannot be "
          + "reached from this machine (\(silent.reason)).",
        remedy: "Check the route and the firewall between this machine and \(silent.address).")
    }
    // A change of membership needs a quorum.
    let ifLost =
      quorum.isEmpty
      ? "If its machine is lost, use `fscluster replace \(silent.node)`."
      : "It cannot be replaced until the quorum is restored."
    return Finding(
      kind: .nodeDown, severity: .critical, nodes: [silent.node],
      cause: "\(silent.node) responds neither to this machine nor to the other nodes (\(silent.reason)). It is down, "
        + "or its machine is off the network.",
      remedy: "Start the node, and read its log. " + ifLost)
  }

  private static func hears(_ report: NodeDiagnostics, _ node: String, within limit: UInt64 = silenceMilliseconds)
    -> Bool
  {
    (report.members.first { $0.node == node }?.heardMsAgo ?? .max) < limit
  }

  /// Returns whether two nodes that have been serving for a while lack a working link. A failed or stopping node sends
  /// no heartbeats.
  private func isCut(_ one: String, _ other: String) -> Bool {
    [before, after].allSatisfy { survey in
      guard let a = survey[one], let b = survey[other],
        [a, b].allSatisfy({ $0.state == "up" && $0.uptimeMs >= Self.silenceMilliseconds }),
        a.members.contains(where: { $0.node == other }), b.members.contains(where: { $0.node == one })
      else { return false }
      return !Self.hears(a, other) || !Self.hears(b, one)
    }
  }

  /// Names each broken link once, starting with the node that has the most.
  private var partitions: [Finding] {
    var (left, findings) = (after.reports.map(\.node), [Finding]())
    while true {
      let cuts = left.map { node in (node: node, peers: left.filter { $0 != node && isCut(node, $0) }) }
      guard let (node, peers) = cuts.max(by: { $0.peers.count < $1.peers.count }), !peers.isEmpty else {
        return findings
      }
      left.removeAll { $0 == node }
      let isRelayed = peers.allSatisfy { peer in
        after[node]?.members.contains { $0.node == peer && $0.relayed == true } == true
      }
      let problem: HealthProblem = isRelayed ? .cutLink(node: node, peers: peers) : .partition(node: node, peers: peers)
      if let finding = Finding(problem) { findings.append(finding) }
    }
  }
}
