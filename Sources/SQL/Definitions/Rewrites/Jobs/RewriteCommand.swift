import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSTables

/// Runs a `RewriteProcedure` in transactions of its own. It only changes and watches the job's record; a `RewriteRunner` does the work.
struct RewriteCommand {
  private let call: RewriteCall
  private let session: SessionState
  private let store: RewriteStore
  private var database: DatabaseDescriptor { session.identity.database }
  private var now: Instant { session.node.host.now }

  /// A waiting call reads the record after a tenth of the time that it has waited, within these limits.
  private static let pollPauseMin = Nanoseconds.milliseconds(5)
  private static let pollPauseMax = Nanoseconds.milliseconds(250)
  /// How long a cancelled statement waits for its job's clean-up.
  private static let cleanUpTime = Nanoseconds.seconds(5)

  init(_ call: RewriteCall, _ session: SessionState) {
    self.call = call
    self.session = session
    store = RewriteStore(session.identity.database, session.node)
  }

  /// Returns the values of the output parameters. The session must have no transaction.
  func run() throws -> [Datum] {
    try session.require(.fourth, for: "an online rewrite")
    guard !call.procedure.startsJob else { return try submit() }
    guard let id = OID(exactly: try call.required("job").int) else { throw Self.missing(try call.required("job").int) }
    let waits = try call.procedure != .pause && call.flag("wait")
    switch call.procedure {
    case .pause: try change(id) { $0.hold = RewriteJob.Hold(beforePhase: .start) }
    case .resume:
      let hold = try RewriteArguments.hold(of: call)
      try change(id) { $0.hold = hold }
      if waits { try awaitResult(of: id) }
    default:
      try cancel(id, because: "the rewrite was cancelled by role \"\(session.identity.user)\"")
      if waits { _ = try wait(for: id) }
    }
    return []
  }

  private static func missing(_ id: Int64) -> SQLError {
    SQLError(.undefinedObject, "rewrite job \(id) does not exist in this database")
  }

  private func submit() throws -> [Datum] {
    let hold = try RewriteArguments.hold(of: call)
    let waits = try call.flag("wait")
    let isDryRun = try call.flag("dry_run")
    let (id, plan) = try session.inOwnTransaction(on: database) { () -> (OID?, Datum) in
      let submission = try RewriteSubmission(call, SchemaEditor(session))
      let plan = try TextFormat.parse(submission.report.json, as: .jsonb, session.statement)
      return (try isDryRun ? nil : audited { try submission.record(holding: hold) }, plan)
    }
    guard let id else { return [.null, plan] }
    wakeScheduler()
    if waits { try awaitResult(of: id) }
    return [.int(Int64(id)), plan]
  }

  // MARK: - Changes of the record

  private func audited<Result>(_ body: () throws -> Result) throws -> Result {
    try SchemaEditor(session).begin("CALL")
    return try AuditLog(session).recording(
      .schemaChange, "CALL", object: call.procedure.rawValue, statement: call.text, body)
  }

  /// Throws 42704, 42501, or 55000 if the job's end is decided. With `acceptsCancelled`, a job that is cancelled is left as it is.
  private func change(_ id: OID, acceptsCancelled: Bool = false, _ change: (inout RewriteJob) -> Void) throws {
    // A role without rights must not be able to lock the record.
    guard let known = try store.job(id) else { throw Self.missing(Int64(id)) }
    try session.inOwnTransaction(on: database) {
      try session.access.require("must be owner of the tables of rewrite job \(id)") {
        known.isManaged(by: $0, in: database)
      }
      try audited {
        guard var job = try store.lock(id, in: session.transaction) else { throw Self.missing(Int64(id)) }
        if acceptsCancelled, job.state == .cancelling || job.state == .cancelled { return }
        guard job.ending == nil else {
          throw SQLError(.objectNotInPrerequisiteState, "the state of rewrite job \(id) is \"\(job.state.rawValue)\"")
        }
        change(&job)
        try store.save(job, in: session.transaction)
      }
    }
    wakeScheduler()
  }

  private func cancel(_ id: OID, because reason: String) throws {
    try session.statement.freeingSpace(if: true) {
      try change(id, acceptsCancelled: true) { job in
        job.ending = .cancelled(RewriteJob.Failure(SQLError(.queryCanceled, reason)))
        job.delay = nil
      }
    }
  }

  /// If this request is lost, the scheduler finds the change by its next survey.
  private func wakeScheduler() {
    _ = try? ClusterReport.send(DiagnosticRequest(.surveyRewrites, of: nil), session.node)
  }

  // MARK: - Waiting

  /// Waits until the job is done or held. Throws the job's error. If the statement is cancelled, so is the job.
  private func awaitResult(of id: OID) throws {
    let job: RewriteJob
    do {
      job = try wait(for: id)
    } catch let error as SQLError where error.state == .queryCanceled {
      session.timer.stop()
      session.node.host.clearCancellation()
      session.node.startStatementTimer(timeout: Self.cleanUpTime + Self.cleanUpTime)
      // This fails if the job has ended meanwhile.
      try? cancel(id, because: "the rewrite was cancelled with the statement that was waiting for it")
      session.node.startStatementTimer(timeout: Self.cleanUpTime)
      let last = try? wait(for: id)
      session.timer.stop()
      guard last?.state == .done else { throw error }
      return
    }
    guard var error = job.failure?.error else { return }
    error.context = "rewrite job \(id)"
    // A user's function may have raised 40001 in the job, which must not make the session repeat this call.
    if error.isTransient { error.routine = SQLError.raiseRoutine }
    throw error
  }

  /// Returns the record once the job has finished or is held. It throws no transient error, after which the call would be repeated.
  private func wait(for id: OID) throws -> RewriteJob {
    let start = now
    var nextWake = start + .seconds(2)
    while true {
      do {
        guard let job = try store.job(id) else { throw Self.missing(Int64(id)) }
        if job.isFinished || job.isHeld { return job }
        if job.state == .queued, now >= nextWake {
          wakeScheduler()
          nextWake = now + .seconds(2)
        }
      } catch let error as SQLError where error.isTransient || error.state == .insufficientResources {
        // A shard is unavailable, or the node is overloaded. The job waits too.
      }
      let pause = Nanoseconds((now - start).rawValue / 10)
      try session.timer.sleep(min(max(pause, Self.pollPauseMin), Self.pollPauseMax))
    }
  }
}
