/// A problem with its cause and its remedy. The kinds are stable, for scripts.
package struct Finding: Encodable, Equatable {
  package enum Kind: String, Encodable {
    case noQuorum = "no-quorum"
    case lostData = "lost-data"
    case nodeDown = "node-down"
    case nodeFailed = "node-failed"
    case unreachable, partition
    case clone
    case fullDisk = "full-disk"
    case slowDisk = "slow-disk"
    case certificate
    case clock
    case standbyLag = "standby-lag"
    case lockContention = "lock-contention"
    case oldSnapshot = "old-snapshot"
    case laggingConsumer = "lagging-consumer"
    case lostConsumer = "lost-consumer"
    case failedBackup = "failed-backup"
    case subscription
    case expiry
    case rewrite
    case stuckLease = "stuck-lease"
    case containedTrap = "contained-trap"
    case failedLogins = "failed-logins"
    case nearLimit = "near-limit"
    case reachedShare = "reached-share"
    case hotKey = "hot-key"
    case saturatedLane = "saturated-lane"
    case oldPatterns = "old-patterns"
    case tableLimit = "table-limit"
    case latency
    case stall
    case applyDelay = "apply-delay"
    case nodeProblem = "node-problem"
  }

  package enum Severity: String, Encodable { case critical, warning }

  package var kind: Kind
  package var severity: Severity
  /// The nodes concerned; empty for the whole cluster.
  package var nodes: [String]
  /// Both are complete sentences on one line. A command with a name in it must be an `AdvisedCommand`.
  package var cause: String
  package var remedy: String
  package var table: String?
  /// Row data. Nil unless the survey included keys.
  package var key: String?

  package init(
    kind: Kind, severity: Severity = .warning, nodes: [String], cause: String, remedy: String, table: String? = nil,
    key: String? = nil
  ) {
    self.kind = kind
    self.severity = severity
    self.nodes = nodes
    self.cause = Phrase.printable(cause)
    self.remedy = Phrase.printable(remedy)
    self.table = table
    self.key = key
  }
}
