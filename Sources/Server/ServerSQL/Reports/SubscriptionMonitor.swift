import FSEncoding
import FSSQLCatalog
import FSSQLSubscriber
import FSSQLTypes
import FSServer

/// The metrics and the warnings of SQL's subscriptions. Neither has the text of an error, which can contain the values of rows.
struct SubscriptionMonitor {
  let service: SubscriptionService

  func addMetrics(to page: inout Exposition) {
    let summaries = service.summaries
    let counters = service.counters
    let byState = SubscriptionSummary.State.allCases.map { state -> (String, UInt64) in
      ("state=\"\(state.rawValue)\"", UInt64(summaries.count { $0.state == state }))
    }
    let lag: UInt64 = summaries.compactMap { $0.progress?.lagMilliseconds }.max() ?? 0
    page.gauge("sql_subscriptions", "The cluster's subscriptions to publications, by state.", by: byState)
    page.seconds(
      "sql_subscription_lag_seconds", "The longest time that a subscription's latest transaction took to arrive.",
      kind: "gauge", nanoseconds: lag &* 1_000_000)
    page.counter(
      "sql_subscription_transactions_total", "Source transactions that this node has applied.", counters.transactions)
    page.counter("sql_subscription_commits_total", "Commits that contained source transactions.", counters.commits)
    page.counter("sql_subscription_copied_rows_total", "Rows of the finished first copies.", counters.copiedRows)
    page.counter("sql_subscription_errors_total", "Errors that have interrupted a subscription.", counters.errors)
  }

  /// Returns a JSON object for each subscription that needs attention.
  func failures(databases: StoredCatalog) -> [[UInt8]] {
    func json(_ definition: SubscriptionDescriptor, state: String, code: String) -> [UInt8] {
      let oid = definition.database
      var json = JSONObjectWriter()
      json.add("name", definition.name)
      json.add("database", databases.databases.first { $0.oid == oid }?.name ?? "with the OID \(oid)")
      json.add("state", state)
      json.add("code", code)
      return json.finish()
    }
    let failures: [[UInt8]] = service.summaries.compactMap { (summary: SubscriptionSummary) -> [UInt8]? in
      summary.failure.map { json(summary.definition, state: summary.state.rawValue, code: $0.code) }
    }
    let code = SQLState.objectNotInPrerequisiteState.code
    return failures + service.passwordProblems.map { json($0.definition, state: $0.kind.rawValue, code: code) }
  }
}

extension SecretKeys: SecretCipher {}
