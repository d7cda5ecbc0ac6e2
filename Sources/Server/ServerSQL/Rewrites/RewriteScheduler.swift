import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSRing
import FSSQL
import FSSQLCatalog
import FSSQLDefinitions
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSServer
import FSTables
import Logging

/// Runs the online rewrites on the leader of the system shard (Docs/Decisions/0334).
///
///     a procedure's request, an election or a timer ─► a survey of `RewriteQueue` ─► a few `RewriteRunner`s, which take turns
///
/// It stores nothing, and a former leader's runner that is still working does no harm.
///
/// Invariant: a job is in `waiting` or has a runner exactly while it is `busy`.
final class RewriteScheduler {
  private struct Entry {
    var memory = RewriteRunner.Memory()
    /// The record after the last turn.
    var job: RewriteJob?
    /// Whether a survey has listed the job during its turn. Its record may then have changed since the runner read it.
    var needsAnotherTurn = false
  }

  /// The unfinished jobs. Iterated only if followed by a sort, or where the order does not matter.
  private var entries: [RewriteTicket: Entry] = [:]
  /// Iterated only where the order does not matter.
  private var busy: Set<RewriteTicket> = []
  private var failed: [(database: DatabaseDescriptor, job: RewriteRegistry.FailedJob)] = []
  private let roles: RoleDirectory
  private let log: Logger
  private var waiting = ClaimQueue<RewriteTicket>()
  private var runners = FairPool(PoolLimit("rewrite-workers", unit: "workers for rewrites", shared: 2, reserved: 1))
  /// It lapses when the node is stopping, and no longer calls `startIfDue`.
  private var responsibleUntil = Instant.zero
  private var isSurveying = false
  private var nextSurvey = Instant.zero
  private var copiedRows: UInt64 = 0
  private var copiedBytes: UInt64 = 0
  private var failures: UInt64 = 0

  private var now: Instant { Condition.now }
  private var isResponsible: Bool { now < responsibleUntil }

  private static let responsibilityTime = Nanoseconds.seconds(3)
  /// The next call of `startIfDue` is later than this.
  private static let surveyInterval = Nanoseconds.milliseconds(500)
  /// Without jobs, a survey is needed only in case a procedure's request was lost.
  private static let idleInterval = Nanoseconds.seconds(60)
  private static let reportedJobsMax = 20

  init(roles: RoleDirectory, log: Logger) {
    self.roles = roles
    self.log = log
  }

  /// Makes the next call of `startIfDue` start a survey, or the end of the current survey.
  func requestSurvey() { nextSurvey = .zero }

  /// Called once a second, and after `requestSurvey`. A cluster that has never had a job has no registry.
  func startIfDue(_ catalog: Catalog, isLeader: Bool, in sessions: SQLSessions) {
    let isResponsible =
      isLeader && !catalog.rejectsClientWrites && catalog.table(named: RewriteRegistry.tableName) != nil
      && catalog.table(named: StorageName.restoreMarker) == nil
    responsibleUntil = isResponsible ? now + Self.responsibilityTime : .zero
    guard isResponsible else {
      busy.subtract(waiting.removeAll { _ in true })
      entries = [:]
      failed = []
      return requestSurvey()
    }
    if !isSurveying, now >= nextSurvey { survey(in: sessions) }
  }

  private func survey(in sessions: SQLSessions) {
    nextSurvey = now + Self.surveyInterval
    isSurveying = sessions.compute(for: .task("rewrites")) { host, engine in
      let session = SQLSessions.systemSession(on: host, engine)
      return try withExtendedLifetime(session) { try RewriteQueue(session.node).runnable() }
    } then: { [self] outcome in
      isSurveying = false
      guard isResponsible, case .success(let found) = outcome else { return }
      adopt(found)
      startRunners(in: sessions)
      if nextSurvey == .zero {
        survey(in: sessions)
      } else if found.runnable.isEmpty {
        nextSurvey = now + Self.idleInterval
      }
    }
  }

  private func adopt(_ survey: RewriteQueue.Survey) {
    let listed = Set(survey.runnable)
    failed = survey.failed
    entries = entries.filter { listed.contains($0.key) || busy.contains($0.key) }
    for ticket in survey.runnable {
      entries[ticket, default: Entry()].needsAnotherTurn = true
      if busy.insert(ticket).inserted { enqueue(ticket) }
    }
  }

  private func enqueue(_ ticket: RewriteTicket) {
    waiting.append(ticket, for: roles.claimant(ticket.role), at: now)
  }

  private func startRunners(in sessions: SQLSessions) {
    while let (ticket, claimant) = waiting.popFirst(taking: &runners) {
      if isResponsible, startRunner(for: ticket, of: claimant, in: sessions) { continue }
      runners.release(for: claimant)
      busy.remove(ticket)
    }
  }

  private func startRunner(for ticket: RewriteTicket, of claimant: Claimant, in sessions: SQLSessions) -> Bool {
    guard let memory = entries[ticket]?.memory else { return false }
    entries[ticket]?.needsAnotherTurn = false
    let owner = TrapOwner.task("rewrite job \(ticket.id) in database \(ticket.database.oid)")
    return sessions.compute(for: owner) { host, engine in
      RewriteRunner(
        ticket, from: memory, engine: engine, host: host, removeStaleClaims: StaleClaims.remove(forJob:from:in:_:)
      ).run()
    } then: { [self] result in
      runners.release(for: claimant)
      var hasMore = entries[ticket]?.needsAnotherTurn ?? false
      switch result {
      case .success(let outcome):
        note(outcome, of: ticket)
        hasMore = (hasMore || outcome.hasMore) && outcome.job?.isFinished != true
      case .failure(let error): entries[ticket]?.memory.trap = error
      }
      if hasMore { enqueue(ticket) } else { busy.remove(ticket) }
      startRunners(in: sessions)
    }
  }

  private func note(_ outcome: RewriteRunner.Outcome, of ticket: RewriteTicket) {
    copiedRows += outcome.copiedRows
    copiedBytes += outcome.copiedBytes
    entries[ticket]?.memory = outcome.memory
    guard let job = outcome.job, let entry = entries[ticket] else { return }
    entries[ticket]?.job = job
    guard job.state != entry.job?.state else { return }
    if job.state == .failed { failures += 1 }
    // The message of an error can quote a row.
    let fields: Logger.Metadata = [
      "job": "\(ticket.database.name)/\(job.id)", "kind": "\(job.order.request.kind)", "state": "\(job.state.rawValue)",
      "phase": "\(job.phase.rawValue)", "reason": "\(job.failure?.code ?? job.pauseReason ?? "none")",
    ]
    log.log(level: job.state == .failed ? .warning : .info, "a rewrite job has a new state", metadata: fields)
  }

  // MARK: - Reports

  /// The member `troubled_rewrites` of `GET /v1/diagnostics`, as JSON objects.
  var troubledJobs: [[UInt8]] {
    func json(_ id: OID, in database: DatabaseDescriptor, table: String, _ members: [(String, String?)]) -> [UInt8] {
      var json = JSONObjectWriter()
      json.add("job", "\(database.name)/\(id)")
      json.add("table", table)
      for (name, value) in members { json.add(name, value) }
      return json.finish()
    }
    let sorted = entries.sorted { ($0.key.database.oid, $0.key.id) < ($1.key.database.oid, $1.key.id) }
    let paused: [[UInt8]] = sorted.compactMap { ticket, entry in
      guard let job = entry.job, let reason = job.pauseReason else { return nil }
      let members = [("pause_reason", reason), ("waiting_for", job.isHeld ? nil : job.delay?.subject)]
      return json(job.id, in: ticket.database, table: job.order.tableNames[0], members)
    }
    let failures = failed.map { json($0.job.id, in: $0.database, table: $0.job.table, [("code", $0.job.code)]) }
    return Array((paused + failures).prefix(Self.reportedJobsMax))
  }

  func addMetrics(to page: inout Exposition) {
    let states: [RewriteJob.State] = entries.values.map { $0.job?.state ?? .queued }
    let unfinished: [RewriteJob.State] = [.queued, .running, .paused, .cancelling]
    page.gauge(
      "sql_rewrite_jobs", "Unfinished online rewrites. Only the system shard's leader counts them.",
      by: unfinished.map { state in ("state=\"\(state.rawValue)\"", UInt64(states.count { $0 == state })) })
    page.counter("sql_rewrite_failures_total", "Online rewrites that have failed on this node.", failures)
    page.counter("sql_rewrite_copied_rows_total", "Rows that this node has copied for online rewrites.", copiedRows)
    page.counter(
      "sql_rewrite_copied_bytes_total", "The size of the rows that online rewrites have copied.", copiedBytes)
  }
}
