import FSSQL

/// What the sessions of all lanes share. The threads of the sessions use it too.
package final class SharedSessionState: Sendable {
  let auditQueue: AuditQueue
  let latencies = StatementLatencies()
  let monitor: StatementMonitor
  let logins = SharedLogins()

  /// Without a directory, the audit queue is only in memory.
  package init(directory: String? = nil) {
    auditQueue = AuditQueue(directory: directory)
    monitor = StatementMonitor { [latencies] in latencies.record($0, hasFailed: $1) }
  }
}
