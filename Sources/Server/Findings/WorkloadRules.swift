/// Finds what blocks writers, holds back garbage collection or nears a limit.
package struct WorkloadRules {
  package static let snapshotAgeSecondsDefault: UInt64 = 600
  /// Each rule reports its worst cases, up to this number.
  package static let findingsPerRuleMax = 5

  package let locks: LockRules
  private let retention: RetentionRules
  private let limits: LimitRules
  private let subscriptions: [Finding]
  private let expiry: [FailingExpiry]
  private let rewrites: [TroubledRewrite]
  private let lost: [LostConsumer]
  private let backups: [FailedBackup]
  private let leases: [StuckLease]
  private let delays: [Finding]
  private let traps: [Finding]
  private let logins: [Finding]
  private let clocks: [Finding]

  /// The reports may lack some nodes, and need not be from the same instant.
  package init(_ reports: [WorkloadReport], snapshotAgeSeconds: UInt64) {
    locks = LockRules(reports)
    retention = RetentionRules(reports: reports, ageMilliseconds: snapshotAgeSeconds * 1000)
    limits = LimitRules(reports: reports)
    subscriptions = FailingSubscription.findings(in: reports)
    expiry = reports.flatMap { $0.failingExpiry ?? [] }
    // A former leader may still list these too.
    rewrites = reports.compactMap { $0.troubledRewrites }.first ?? []
    lost = reports.compactMap { $0.lostConsumers }.first ?? []
    // Every node lists them, but the leader is up to date.
    backups = (reports.first { $0.node == $0.leader } ?? reports.first)?.failedBackups ?? []
    leases = reports.flatMap { $0.stuckLeases ?? [] }
    delays = DelayedReplica.findings(in: reports)
    clocks = reports.compactMap { $0.wrongClock?.finding(on: $0.node) }
    let traps = reports.flatMap { report in (report.containedTraps ?? []).map { $0.finding(on: report.node) } }
    self.traps = traps.filter { $0.severity == .critical } + traps.filter { $0.severity != .critical }
    logins = reports.flatMap { report in (report.failingLogins ?? []).map { $0.finding(on: report.node) } }
  }

  package var findings: [Finding] {
    let byRule: [[Finding]] = [
      lost.filter { $0.isBackup }.map { $0.finding }, lost.filter { !$0.isBackup }.map { $0.finding },
      backups.map { $0.finding },
      delays, locks.blockers, retention.oldHolders, retention.oldPins, retention.laggingConsumers, limits.reachedShares,
      limits.nearLimits,
      limits.largeDatabases, limits.nearlyFullDisks, subscriptions, expiry.map { $0.finding },
      rewrites.map { $0.finding }, leases.map { $0.finding }, traps, logins, clocks,
    ]
    return byRule.flatMap { $0.prefix(Self.findingsPerRuleMax) }
  }
}
