import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSRing
import FSSQL
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSServer
import FSTables

/// Runs the expiry of rows on the leader of the system shard (Docs/Decisions/0220).
///
///     ExpiryPoll, once a second ─► the tables with due rows ─► a few ExpiryWorkers, which take turns
///
/// Each worker is a session of its own, so a trap is charged to its table. The workers are divided between the roles that delete the
/// rows, so one role's slow triggers delay only that role's tables.
///
/// Invariant: while a target is `busy`, only its worker changes its progress.
final class ExpiryScheduler {
  /// Iterated only if followed by a sort, or where the order does not matter.
  private var progress: [ExpiryTarget: ExpiryProgress] = [:]
  /// The targets that have a worker, or wait for one. Iterated only where the order does not matter.
  private var busy: Set<ExpiryTarget> = []
  private let roles: RoleDirectory
  private var waiting = ClaimQueue<ExpiryTarget>()
  private var workers = FairPool(PoolLimit("expiry-workers", unit: "workers for expiry", shared: 4))
  private var isResponsible = false
  private var isPolling = false
  private var nextPoll = Instant.zero
  private var deletedRows: UInt64 = 0
  private var errors: UInt64 = 0

  /// With many tables, the polls are spaced so that they take at most one part in this many of the time.
  private static let timePerPollTime: UInt64 = 10
  private static let reportedTablesMax = 20

  init(roles: RoleDirectory) { self.roles = roles }

  /// Called once a second.
  func startIfDue(_ catalog: Catalog, isLeader: Bool, at now: Instant, in sessions: SQLSessions) {
    isResponsible =
      isLeader && !catalog.rejectsClientWrites && catalog.table(named: ExpiryRegistry.tableName) != nil
      && catalog.table(named: StorageName.restoreMarker) == nil
    guard isResponsible else {
      busy.subtract(waiting.removeAll { _ in true })
      progress = [:]
      return
    }
    guard !isPolling, now >= nextPoll else { return }
    let skipped = busy
    isPolling = sessions.compute(for: .task("expiry")) { [progress] host, engine in
      try ExpiryPoll(engine: engine, host: host).run(from: progress, skipping: skipped)
    } then: { [self] outcome in
      isPolling = false
      guard isResponsible else { return }
      guard case .success(let poll) = outcome else { return errors += 1 }
      nextPoll = now + Nanoseconds(Self.timePerPollTime * poll.workTime.rawValue)
      progress = poll.progress.merging(progress.filter { skipped.contains($0.key) }) { _, own in own }
      busy.formUnion(poll.due)
      for target in poll.due { enqueue(target) }
      startWorkers(in: sessions)
    }
  }

  private func enqueue(_ target: ExpiryTarget) {
    guard let role = progress[target]?.role else {
      busy.remove(target)
      return
    }
    waiting.append(target, for: roles.claimant(role), at: Condition.now)
  }

  private func startWorkers(in sessions: SQLSessions) {
    while let (target, claimant) = waiting.popFirst(taking: &workers) {
      if isResponsible, startWorker(for: target, of: claimant, in: sessions) { continue }
      workers.release(for: claimant)
      busy.remove(target)
    }
  }

  private func startWorker(for target: ExpiryTarget, of claimant: Claimant, in sessions: SQLSessions) -> Bool {
    guard let start = progress[target] else { return false }
    let owner = TrapOwner.task("expiry of table \(target.table) in database \(target.database.oid)")
    return sessions.compute(for: owner) { host, engine in
      ExpiryWorker(target, from: start, engine: engine, host: host).run()
    } then: { [self] outcome in
      workers.release(for: claimant)
      var hasMore = false
      switch outcome {
      case .success(let result):
        progress[target] = result.progress
        deletedRows += result.deletedRows
        errors += result.errors
        hasMore = result.hasMore
      case .failure(let error):
        progress[target]?.pause(after: error, at: Condition.now)
        errors += 1
      }
      if hasMore { enqueue(target) } else { busy.remove(target) }
      startWorkers(in: sessions)
    }
  }

  // MARK: - Reports

  var usage: [LimitUsage] { waiting.isStalled(at: Condition.now) ? workers.shareUsage : [] }

  private var failing: [(table: String, code: String)] {
    // The partitions of a distributed table all have its name.
    var seen: Set<[Name]> = []
    return progress.values.compactMap { progress -> (table: String, code: String)? in
      guard let failure = progress.failure, failure.isLasting,
        seen.insert([Name(progress.name), Name(failure.code)]).inserted
      else { return nil }
      return (progress.name, failure.code)
    }
  }

  /// The member `failing_expiry` of `GET /v1/diagnostics`, as JSON objects.
  var failures: [[UInt8]] {
    // A restore can pause many tables, which must not hide those that fail.
    let paused = ExpiryProgress.Stop.paused.rawValue
    let sorted = failing.sorted { $0 < $1 }
    let ordered = sorted.filter { $0.code != paused } + sorted.filter { $0.code == paused }
    return ordered.prefix(Self.reportedTablesMax).map { table, code in
      var json = JSONObjectWriter()
      json.add("table", table)
      json.add("code", code)
      return json.finish()
    }
  }

  func addMetrics(to page: inout Exposition) {
    page.counter("sql_expired_rows_total", "Expired rows that this node has deleted.", deletedRows)
    page.counter("sql_expiry_errors_total", "Errors that have kept expired rows from being deleted.", errors)
    let paused = failing.count { $0.code == ExpiryProgress.Stop.paused.rawValue }
    page.gauge(
      "sql_expiry_failing_tables", "Tables in which the deletion of expired rows keeps failing.",
      UInt64(failing.count - paused))
    page.gauge("sql_expiry_paused_tables", "Tables with the parameter expiry_paused.", UInt64(paused))
  }
}
