import FSSQLSession
import FSSQLTypes

/// What the sessions of all lanes share. Their worker threads use it too.
package final class SharedSessionState: Sendable {
  let auditQueue: AuditQueue
  let latencies = StatementLatencies()
  let monitor: StatementMonitor
  let logins = SharedLogins()
  let moved = MovedSessions()
  let statementBudget: StatementBudget
  let catalogBudget: CatalogBudget
  let traps: TrapLedger
  /// Nil unless the setting `faults` is on.
  let trapInjector: TrapInjector?
  /// The size of the result caches of all lanes together, in bytes.
  let resultCacheBytes: Int
  /// Likewise for the plan caches.
  let planCacheBytes: Int
  /// The setting `auto-analyze`.
  let autoAnalyze: Bool
  /// The setting `subscription-files`.
  let subscriptionFiles: String?

  /// `sqlBytes` is the memory for statements, plans and results. Without a directory, the audit queue is only in memory.
  package init(
    sqlBytes: Int = EdgeLimits().sqlBytesMax, catalogBudget: CatalogBudget = CatalogBudget(), directory: String? = nil,
    autoAnalyze: Bool = true,
    subscriptionFiles: String? = nil, allowsFaults: Bool = false
  ) {
    self.subscriptionFiles = subscriptionFiles
    self.autoAnalyze = autoAnalyze
    self.catalogBudget = catalogBudget
    resultCacheBytes = sqlBytes / 16
    planCacheBytes = sqlBytes / 16
    let superuserBytes = sqlBytes / 32
    statementBudget = StatementBudget(
      bytes: sqlBytes - resultCacheBytes - planCacheBytes - superuserBytes, superuserBytes: superuserBytes)
    traps = TrapLedger(statementBudget.memory)
    trapInjector = allowsFaults ? TrapInjector() : nil
    auditQueue = AuditQueue(directory: directory)
    monitor = StatementMonitor { [latencies] in latencies.record($0, hasFailed: $1) }
  }
}
