import FSAdmin
import FSFindings

/// Finds the problems that applications cause. To `WorkloadRules`, it adds the rules that need a node's history or its sample
/// of keys, and the number of tables.
struct ApplicationRules {
  /// Short waits count as contention if this many requests were waiting at every check of the last two intervals.
  private static let queueLengthMin: UInt64 = 4
  private static let hotKeyPercentMin: UInt64 = 10

  let survey: Survey
  let thresholds: Diagnosis.Thresholds

  var findings: [Finding] {
    let shared = WorkloadRules(survey.workloads, snapshotAgeSeconds: thresholds.snapshotAgeSeconds)
    let own = [queues(shared.locks), hotKeys, tableLimit]
    return shared.findings + own.flatMap { $0.prefix(WorkloadRules.findingsPerRuleMax) }
  }

  // MARK: Locks

  /// Returns one finding for each node that has a standing queue, unless a long wait explains it.
  private func queues(_ locks: LockRules) -> [Finding] {
    let explained = locks.blockers.flatMap(\.nodes)
    return survey.reports.filter { !explained.contains($0.node) }.compactMap { report in
      let lengths = report.history.suffix(2).map(\.lockWaitersMin)
      guard lengths.count == 2, let length = lengths.min(), length >= Self.queueLengthMin,
        var finding = locks.longestWait(on: report.node)
      else { return nil }
      finding.cause =
        "At least \(length) requests have been queuing for locks on \(report.node) for 10 s. \(finding.cause)"
      finding.remedy =
        "Lock contended rows as late as possible and commit at once, or spread the updates over more rows."
      return finding
    }
  }

  // MARK: Tables

  /// All nodes count the same tables, so one report is enough.
  private var tableLimit: [Finding] {
    survey.reports.compactMap(\.tableLimit).prefix(1).map {
      Finding(
        kind: .tableLimit, nodes: [], cause: "The number of tables is near its limit: \($0).",
        remedy: "Drop tables, indexes or databases. Dropped ones count until no transaction, pinned snapshot or "
          + "bookmark can read them.")
    }
  }

  // MARK: Hot keys

  private var hotKeys: [Finding] {
    survey.reports.flatMap { report in
      report.load.rows.enumerated().compactMap { index, row -> Finding? in
        let percent = row.requestsPerSecond * 100 / max(1, report.load.requestsPerSecond)
        guard row.requestsPerSecond >= thresholds.hotKeyRate, percent >= Self.hotKeyPercentMin else { return nil }
        let key = report.keys?.rows.dropFirst(index).first
        return Finding(
          kind: .hotKey, nodes: [report.node],
          cause: "About \(Pretty.count(Int(row.requestsPerSecond))) requests per second, \(percent) % of those that "
            + "\(report.node) serves, go to \(Phrase.row(key, of: row.table)). Splitting its shard cannot divide them.",
          remedy: "For reads, cache the row or use `fs-read: follower`. For writes, batch them or spread them over "
            + "several rows.",
          table: Phrase.tableName(row.table), key: key)
      }
    }
  }
}
