import FSAdmin

/// Finds the problems that applications cause: lock contention, old snapshots, hot keys and too many tables.
struct WorkloadRules {
  private typealias Wait = (node: String, wait: NodeDiagnostics.LockWait, key: String?)

  private static let longWaitMilliseconds: UInt64 = 2000
  /// Short waits count as contention if this many requests were waiting at every check of the last two intervals.
  private static let queueLengthMin: UInt64 = 4
  private static let hotKeyPercentMin: UInt64 = 10
  private static let findingsPerKindMax = 5

  let survey: Survey
  let thresholds: Diagnosis.Thresholds

  var findings: [Finding] {
    [lockContention, oldTransactions, oldPins, hotKeys, tableLimit].flatMap { $0.prefix(Self.findingsPerKindMax) }
  }

  // MARK: Locks

  /// Returns one finding for each transaction at the head of a chain of long waits, and for each node with a standing queue.
  private var lockContention: [Finding] {
    let waits = survey.reports.flatMap { report in
      report.lockWaits.enumerated().map { Wait(report.node, $1, report.keys?.lockWaits.dropFirst($0).first) }
    }.sorted { $0.wait.waitMs > $1.wait.waitMs }
    var chains: [(last: Wait, count: Int)] = []
    for wait in waits where wait.wait.waitMs >= Self.longWaitMilliseconds {
      let last = lastWait(after: wait, among: waits)
      if let index = chains.firstIndex(where: { $0.last.wait.blockedBy.first == last.wait.blockedBy.first }) {
        chains[index].count += 1
      } else {
        chains.append((last, 1))
      }
    }
    let queued = survey.reports.filter { report in !chains.contains { $0.last.node == report.node } }
    return chains.map(blocker)
      + queued.compactMap { report in queue(on: report, waits.first { $0.node == report.node }) }
  }

  /// Follows the holders that are waiting themselves. A cycle is a deadlock, which the cluster is about to end.
  private func lastWait(after first: Wait, among waits: [Wait]) -> Wait {
    var (last, seen) = (first, Set<String>())
    while let holder = last.wait.blockedBy.first, seen.insert(holder).inserted,
      let next = waits.first(where: { $0.wait.transaction == holder })
    { last = next }
    return last
  }

  private func blocker(_ last: Wait, count: Int) -> Finding {
    let behind = count > 1 ? " In all, \(count) requests are waiting behind it." : ""
    return Finding(
      kind: .lockContention, nodes: [last.node], cause: describe(last) + behind,
      remedy: last.wait.blockedBy.first.map(Self.rollback) ?? "See `fscluster transactions`.",
      table: Pretty.tableName(last.wait.table), key: last.key)
  }

  private func queue(on report: NodeDiagnostics, _ longest: Wait?) -> Finding? {
    let lengths = report.history.suffix(2).map(\.lockWaitersMin)
    guard let longest, lengths.count == 2, let length = lengths.min(), length >= Self.queueLengthMin else { return nil }
    return Finding(
      kind: .lockContention, nodes: [report.node],
      cause: "At least \(length) requests have been queuing for locks on \(report.node) for 10 s. \(describe(longest))",
      remedy: "Lock contended rows as late as possible and commit at once, or spread the updates over more rows.",
      table: Pretty.tableName(longest.wait.table), key: longest.key)
  }

  private func describe(_ entry: Wait) -> String {
    let holders = entry.wait.blockedBy.map { id in
      let found = survey.reports.lazy.flatMap(\.transactions).first { $0.id == id }
      return found.map { "\(id) (user \($0.user), \($0.state), open for \(Pretty.milliseconds($0.ageMs)))" } ?? id
    }
    let holder = holders.isEmpty ? "A transaction" : "Transaction " + holders.joined(separator: " with ")
    let waiter = entry.wait.transaction.map { "transaction \($0)" } ?? "a request"
    return "\(holder) has blocked \(waiter) for \(Pretty.milliseconds(entry.wait.waitMs)) on "
      + "\(Self.row(entry.key, of: entry.wait.table))."
  }

  private static func rollback(_ id: String) -> String {
    "Make the application end the transaction, or roll it back with POST /v1/transactions/\(id)/rollback. "
      + "`transaction-idle-timeout` and `transaction-timeout` do that automatically."
  }

  private static func row(_ key: String?, of table: String?) -> String {
    let name = Pretty.tableName(table)
    guard let key, !key.isEmpty else { return "a row of table \(name)" }
    return "the \(name == table ? "key" : "stored key") `\(key)` of table \(name)"
  }

  // MARK: Garbage collection

  private var retention: String {
    let bytes = survey.reports.map(\.retainedBytes).max() ?? 0
    return "It blocks the garbage collection of old row versions, which take up to \(Pretty.bytes(bytes)) per node."
  }

  private var oldTransactions: [Finding] {
    let open = survey.reports.flatMap { report in report.transactions.map { (node: report.node, one: $0) } }
    return open.filter { $0.one.ageMs >= thresholds.snapshotAgeSeconds * 1000 }.sorted { $0.one.ageMs > $1.one.ageMs }
      .map { node, one in
        Finding(
          kind: .oldSnapshot, nodes: [node],
          cause: "Transaction \(one.id) of user \(one.user) has been open for \(Pretty.milliseconds(one.ageMs)). "
            + retention,
          remedy: Self.rollback(one.id))
      }
  }

  /// Every node lists all pins, but one without a leader may list a pin that has been released.
  private var oldPins: [Finding] {
    let pins = (survey.reports.first { $0.node == $0.leader } ?? survey.reports.first { $0.leader != nil })?.snapshots
    return (pins ?? []).filter { $0.ageMs >= thresholds.snapshotAgeSeconds * 1000 }.map {
      Finding(
        kind: .oldSnapshot, nodes: [],
        cause: "Snapshot \($0.snapshot) of user \($0.owner) has been pinned for \(Pretty.milliseconds($0.ageMs)). "
          + retention,
        remedy: "Unless a backup or an export is still reading it, run `fscluster snapshots release \($0.snapshot)`.")
    }
  }

  // MARK: Tables

  /// All nodes count the same tables, so one report is enough.
  private var tableLimit: [Finding] {
    survey.reports.compactMap(\.tableLimit).prefix(1).map {
      Finding(
        kind: .tableLimit, nodes: [], cause: "The number of tables is near its limit: \($0).",
        remedy: "Drop tables, indexes or databases. Dropped ones count until no transaction, pinned snapshot or "
          + "subscription can read them.")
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
            + "\(report.node) serves, go to \(Self.row(key, of: row.table)). Splitting its shard cannot divide them.",
          remedy: "For reads, cache the row or use `fs-read: follower`. For writes, batch them or spread them over "
            + "several rows.",
          table: Pretty.tableName(row.table), key: key)
      }
    }
  }
}
