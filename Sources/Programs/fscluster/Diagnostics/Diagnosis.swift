import FSAPI
import FSAdmin
import FSFindings

/// Derives findings from two surveys that are a few seconds apart. It is a pure function of them.
///
/// A condition that a healthy cluster passes through, such as an election, counts only if both surveys show it.
/// Docs/Operating/Troubleshooting.md lists the rules.
struct Diagnosis {
  /// The limits that depend on the application.
  struct Thresholds {
    var hotKeyRate: UInt64 = 1000
    var snapshotAgeSeconds = WorkloadRules.snapshotAgeSecondsDefault
    var standbyLagSeconds = StandbyRules.lagSecondsDefault
  }

  let before: Survey
  let after: Survey
  var thresholds = Thresholds()
  /// What `fscluster status` would show. Nil if no node knows a leader.
  var cluster: ClusterInfo?
  var saturatedGroups: [SaturatedGroup] = []
  var oldPatterns: [OldPatternObject] = []

  var report: DoctorReport {
    let applications = ApplicationRules(survey: after, thresholds: thresholds)
    var all = ConnectivityRules(before: before, after: after, unavailable: cluster?.unavailable ?? []).findings
    if let subjects = cluster?.unrecoverable, !subjects.isEmpty,
      let finding = Finding(HealthProblem.unrecoverable(subjects: subjects))
    {
      all.append(finding)
    }
    for node in after.reports {
      all += NodeRules(before: before[node.node], report: node).findings
    }
    all += standby + authorities + applications.findings + saturatedGroups.map(\.finding)
    all += oldPatterns.map(\.finding)
    return DoctorReport(
      examined: after.reports.map(\.node),
      findings: all.filter { $0.severity == .critical } + all.filter { $0.severity != .critical })
  }

  private var standby: [Finding] {
    let findings = [before, after].map { survey in
      StandbyRules(survey.reports.map { ($0.node, $0.standby) }, lagSeconds: thresholds.standbyLagSeconds).findings
    }
    return findings[0].isEmpty ? [] : findings[1]
  }

  /// The nodes share their CAs, so each is reported once.
  private var authorities: [Finding] {
    [("node-ca", "node"), ("client-ca", "client")].compactMap { kind, name in
      let expiring = after.reports.flatMap { report in
        report.certificates.filter { $0.kind == kind && $0.state != "valid" }.map { (node: report.node, authority: $0) }
      }
      guard let first = expiring.first?.authority else { return nil }
      return Finding(
        kind: .certificate, severity: first.state == "expired" ? .critical : .warning, nodes: expiring.map(\.node),
        cause: "The \(name) CA \(first.expiry).", remedy: "Replace it with `fscluster certs rotate-ca`.")
    }
  }
}
