import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

/// Advances one online rewrite for about a second, as the role that has requested it (Docs/Decisions/0334).
///
/// Each step is a transaction that does some work, locks the job's record, checks that its revision is the one from which the step was
/// chosen, and writes the next revision. So a step takes effect once, whichever nodes run the job, and never after a cancellation.
///
/// | Error                                     | Result                                        |
/// |-------------------------------------------|-----------------------------------------------|
/// | The record has changed                    | It is read again                              |
/// | A conflict, a timeout, an unknown outcome | The step is repeated, without a limit         |
/// | Any error of a load                       | The step is repeated with fewer rows or locks |
/// | A table was dropped                       | The job is abandoned, and ends as cancelled   |
/// | Any other                                 | The job is abandoned, and ends as failed      |
package final class RewriteRunner {
  /// `StaleClaims.remove`, which is in a higher module.
  package typealias ClaimRemoval = (_ job: OID, _ start: [UInt8]?, SQLTransaction, StatementContext) throws -> [UInt8]?

  /// What a turn passes to the next one on the same node. Losing it costs only time.
  package struct Memory: Sendable {
    fileprivate var pace: BackfillPace?
    /// The source for which `pace` was chosen.
    fileprivate var pacedSource: OID = 0
    /// The last pause after a transient error. Zero after a success.
    fileprivate var retryPause = Nanoseconds.zero
    fileprivate var throttle = RewriteThrottle()
    /// Where the search for stale claims continues, if the record still has this revision. After a pause it starts again.
    fileprivate var claimSearch: (revision: UInt64, key: [UInt8])?
    /// Set by the scheduler if the last turn has trapped. The job then fails.
    package var trap: SQLError?

    package init() {}
  }

  package struct Outcome: Sendable {
    /// The record at the end of the turn. Nil if it could not be read.
    package var job: RewriteJob?
    /// Whether the next turn should follow at once. Otherwise the job has finished, is paused or is failing for the time being.
    package var hasMore = false
    package var memory: Memory
    package var copiedRows: UInt64 = 0
    package var copiedBytes: UInt64 = 0
  }

  /// Another runner or a user has changed the record.
  private struct Superseded: Error {}
  private struct TableDropped: Error {}

  private let session: SessionState
  private let ticket: RewriteTicket
  private let store: RewriteStore
  private let removeStaleClaims: ClaimRemoval
  private var outcome: Outcome
  /// The tables whose rows are copied, by OID. Nil until this turn has checked them.
  private var sources: [TableDescriptor]?
  /// The bytes that may be copied until the next measurement.
  private var allowedBytes = 0
  /// The work of the current step, in rows. A step that fails counts the rows that it was meant to have.
  private var stepRows = 0

  private var now: Instant { session.node.host.now }
  private var editor: RewriteEditor { RewriteEditor(session, database: ticket.database) }

  /// After this time, other jobs get their turn.
  private static let turnTime = Nanoseconds.seconds(1)
  private static let stepTimeout = Nanoseconds.seconds(120)
  private static let retryPauseMin = Nanoseconds.milliseconds(10)
  private static let retryPauseMax = Nanoseconds.milliseconds(500)
  /// A wide row counts as one of `stepRows` for each part of this size.
  private static let bytesPerStepRow = 256
  /// The rows of the first step, from which the job learns their size.
  private static let firstRowsMax: Int64 = 16
  private static let comparedRowsMax: Int64 = 8_192
  private static let comparedBytesMax: Int64 = 8 << 20
  /// Comparing a stored table counts as at least this many rows.
  private static let comparedPartRowsMin = 512
  /// A role's defaults for its own statements must not end a job.
  private static let ignoredDefaults = ["statement_timeout", "default_transaction_isolation"]
  private static let transientStates: [SQLState] = [
    .lockNotAvailable, .statementCompletionUnknown, .snapshotTooOld, .insufficientResources, .queryCanceled,
    .adminShutdown,
  ]

  package init(
    _ ticket: RewriteTicket, from memory: Memory = Memory(), engine: SQLEngine, host: any SessionHost,
    removeStaleClaims: @escaping ClaimRemoval
  ) {
    session = SessionState(engine: engine, host: host, authority: .system)
    session.nested.host = .withoutClient
    session.identity.database = ticket.database
    self.ticket = ticket
    self.removeStaleClaims = removeStaleClaims
    store = RewriteStore(ticket.database, session.node)
    outcome = Outcome(memory: memory)
  }

  package func run() -> Outcome {
    do {
      if let trap = outcome.memory.trap { try decide(.failed(RewriteJob.Failure(trap))) }
      outcome.memory.trap = nil
      // The role's own settings are not needed for cleaning up, and the role may be gone.
      if let job = try readRecord(), job.ending == nil {
        do {
          try session.authority.borrow(ticket.role, ignoring: Self.ignoredDefaults) { try advance(from: job) }
        } catch {
          try react(to: error)
        }
      }
      if let job = outcome.job, job.ending != nil, !job.isFinished { try abandon(job) }
    } catch {
      // The record is as it was, so a later turn tries again.
      outcome.hasMore = false
    }
    return outcome
  }

  // MARK: - The loop

  /// Runs steps until the time is over, or the job cannot advance. Throws the error of the last step.
  private func advance(from first: RewriteJob) throws {
    let deadline = now + Self.turnTime
    var job = first
    while job.ending == nil {
      guard now < deadline else { return outcome.hasMore = true }
      let start = now
      stepRows = 0
      do {
        guard let next = try timed({ try step(job) }) else { return }
        job = next
        outcome.job = next
        outcome.memory.retryPause = .zero
      } catch {
        if !(error is Superseded) {
          guard isTransient(error) else { throw error }
          try pauseBeforeRetry()
          // An error that persists is reported.
          guard outcome.memory.retryPause < Self.retryPauseMax, now < deadline + Self.turnTime else { throw error }
        }
        guard let latest = try readRecord() else { return }
        if latest.phase != job.phase { sources = nil }
        job = latest
      }
      let rest = outcome.memory.throttle.rest(after: now - start, rows: stepRows)
      if rest > .zero { try session.timer.sleep(rest) }
    }
  }

  private func sampleClients(of sources: [TableDescriptor]) throws {
    let start = now
    guard outcome.memory.throttle.needsSample(at: start) else { return }
    let tables: [OID] = sources.map { $0.oid }
    let counts = try RewriteThrottle.counts(in: tables, of: ticket.database.oid, session.node, session.notices)
    let end = now
    outcome.memory.throttle.note(counts, from: start, to: end)
  }

  /// Returns the new record, or nil if the job is paused.
  private func step(_ job: RewriteJob) throws -> RewriteJob? {
    let sources = try self.sources ?? checkTables(of: job)
    self.sources = sources
    guard !job.isHeld else { return nil }
    switch job.phase {
    case .start: return try start(job)
    case .copy, .compare:
      guard job.completedSources < sources.count else { return try beginNextPhase(of: job) }
      try sampleClients(of: sources)
      return try job.phase == .copy ? copy(sources[job.completedSources], for: job) : compare(sources, for: job)
    case .exchange:
      guard try searchClaims(for: job) else { return job }
      return try exchangeTables(job)
    }
  }

  /// The copier and the editor report a dropped table as a cancellation, which only its time tells from a timeout.
  private func timed<Result>(_ body: () throws -> Result) throws -> Result {
    let start = now
    session.node.startStatementTimer(timeout: Self.stepTimeout)
    session.leaveLane()
    defer {
      session.timer.stop()
      session.notices.pending = []
    }
    do {
      return try session.memory.payingForTransients(body)
    } catch let error as SQLError where error.state == .queryCanceled && !error.isRaised {
      let isEarly = (now - start).rawValue < Self.stepTimeout.rawValue / 2
      guard isEarly, session.node.host.interruption == nil else { throw error }
      throw TableDropped()
    }
  }

  // MARK: - The record

  private func readRecord() throws -> RewriteJob? {
    outcome.job = try timed { try store.job(ticket.id) }
    return outcome.job
  }

  /// Throws `Superseded` unless the stored record is `job`.
  private func lock(_ job: RewriteJob) throws {
    guard try store.lock(job.id, in: session.transaction)?.revision == job.revision else { throw Superseded() }
  }

  /// Replaces the locked record, and returns the new one. A change ends any delay that it does not set.
  private func save(_ job: RewriteJob, _ change: (inout RewriteJob) -> Void) throws -> RewriteJob {
    var next = job
    next.delay = nil
    change(&next)
    return try store.save(next, in: session.transaction)
  }

  /// Runs a transaction that begins by locking the record.
  private func holding<Result>(_ job: RewriteJob, _ body: () throws -> Result) throws -> Result {
    try session.inOwnTransaction(on: ticket.database) {
      try lock(job)
      return try body()
    }
  }

  // MARK: - The phases

  /// Adopts the job's settings, and returns its sources. Throws `TableDropped`, or 42501 if the role has lost a table.
  private func checkTables(of job: RewriteJob) throws -> [TableDescriptor] {
    try session.inOwnTransaction(on: ticket.database) {
      try job.order.context.applySettings(to: SchemaEditor(session))
      let catalog = session.transaction.catalog
      // An implicit table gets another OID when the start registers it.
      let areAllPresent = job.order.tables.allSatisfy {
        $0 >= TableDescriptor.firstImplicitOID || catalog.relation($0) != nil
      }
      guard try job.phase == .start ? areAllPresent : editor.isIntact(job: job.id) else {
        // Another runner may have exchanged the tables.
        try lock(job)
        throw TableDropped()
      }
      // Otherwise a former owner could keep the table occupied, and read its values in the errors of the copy.
      for oid in job.order.tables {
        guard let table = catalog.table(oid), table.partitionOf == nil else { continue }
        try SchemaEditor(session).requireOwnership(of: table)
      }
      return catalog.tables.filter { $0.rewrite?.job == job.id && $0.rewrite?.target != nil }.sorted { $0.oid < $1.oid }
    }
  }

  /// The editor checks the role's rights again, which it may have lost since the request.
  private func start(_ job: RewriteJob) throws -> RewriteJob {
    var next: RewriteJob?
    _ = try editor.start(job.order, job: job.id) {
      try lock(job)
    } alongside: {
      try lock(job)
      next = try save(job) { $0.phase = .copy }
    }
    sources = nil
    guard let next else { throw Superseded() }
    return next
  }

  private func beginNextPhase(of job: RewriteJob) throws -> RewriteJob {
    try holding(job) {
      try save(job) { next in
        next.phase = job.phase == .copy ? .compare : .exchange
        next.completedSources = 0
      }
    }
  }

  /// Returns nil if the job has to wait.
  private func copy(_ source: TableDescriptor, for job: RewriteJob) throws -> RewriteJob? {
    if allowedBytes <= 0 {
      let storage: [String] = (sources ?? []).flatMap { $0.rewrite?.target?.storage ?? [] }
      let slots = session.node.engine.decoding.slots(for: session)
      switch try RewriteAllowance(forFilling: storage, session.node, session.notices, slots) {
      case .bytes(let count): allowedBytes = count
      case .exhausted(let delay):
        try note(delay, in: job)
        return nil
      }
    }
    let copier = RewriteCopier(session)
    let known = outcome.memory.pacedSource == source.oid ? outcome.memory.pace : nil
    var pace = try known ?? holding(job) { try copier.initialPace(of: source.oid) }
    defer {
      outcome.memory.pace = pace
      outcome.memory.pacedSource = source.oid
    }
    let start = now
    var isRepeated = false
    do {
      let next = try holding(job) { () -> RewriteJob in
        if exchange(&isRepeated, with: true), case .load = pace.next { pace.noteFailure() }
        let step = limiting(pace.next, for: job)
        stepRows = step.rows
        let done = try copier.copy(step, of: source.oid, from: position(of: job))
        stepRows = max(done.rows, done.bytes / Self.bytesPerStepRow)
        return try save(job) { next in
          next.rowsCopied += Int64(done.rows)
          next.bytesCopied += Int64(done.bytes)
          Self.move(&next, to: done.next)
        }
      }
      pace.noteSuccess(after: now - start)
      allowedBytes -= Int(next.bytesCopied - job.bytesCopied)
      outcome.copiedRows += UInt64(next.rowsCopied - job.rowsCopied)
      outcome.copiedBytes += UInt64(next.bytesCopied - job.bytesCopied)
      return next
    } catch let error as SQLError where ![.queryCanceled, .adminShutdown].contains(error.state) {
      let failed = pace.next
      pace.noteFailure()
      guard case .load = failed else { throw error }
      // The outcome of the commit may be unknown.
      throw Superseded()
    }
  }

  /// Keeps a step within `allowedBytes`, and before the row at which the user wants a pause.
  private func limiting(_ step: BackfillPace.Step, for job: RewriteJob) -> BackfillPace.Step {
    var limit = job.rowsCopied == 0 ? Self.firstRowsMax : Int64(allowedBytes) / Self.rowBytes(of: job)
    if let last = job.hold.afterRows { limit = min(limit, last - job.rowsCopied) }
    let rowsMax = Int(max(limit, 1))
    switch step {
    case .load(let rows): return .load(rows: min(rows, rowsMax))
    case .lock(let rows): return .lock(rows: min(rows, rowsMax))
    }
  }

  /// The average size of the copied rows, and at least 1.
  private static func rowBytes(of job: RewriteJob) -> Int64 { max(job.bytesCopied / max(job.rowsCopied, 1), 1) }

  /// Several small stored tables share a transaction.
  private func compare(_ sources: [TableDescriptor], for job: RewriteJob) throws -> RewriteJob {
    let rowsMax = Int(max(min(Self.comparedRowsMax, Self.comparedBytesMax / Self.rowBytes(of: job)), 1))
    stepRows = Int(Self.comparedRowsMax)
    return try holding(job) { () -> RewriteJob in
      let copier = RewriteCopier(session)
      var next = job
      var remainingRows = rowsMax
      while remainingRows > 0, next.completedSources < sources.count {
        let source = sources[next.completedSources]
        let done = try copier.compare(source.oid, from: position(of: next), rowsMax: remainingRows)
        next.rowsCompared += Int64(done.rows)
        Self.move(&next, to: done.next)
        remainingRows -= max(done.scannedRows, Self.comparedPartRowsMin)
      }
      return try save(next) { _ in }
    }
  }

  private func position(of job: RewriteJob) throws -> RewriteCopier.Position? {
    try job.position.map { try RewriteCopier.Position(json: Array($0.utf8)) }
  }

  /// Nil is the end of the current source.
  private static func move(_ job: inout RewriteJob, to position: RewriteCopier.Position?) {
    job.position = position.map { String(utf8: $0.json) }
    if position == nil { job.completedSources += 1 }
  }

  /// Removes the next stale claims of leases, and returns whether all have been examined. Each attempt to exchange has its own search.
  private func searchClaims(for job: RewriteJob) throws -> Bool {
    var start: [UInt8]?
    if let search = outcome.memory.claimSearch, search.revision == job.revision { start = search.key }
    let next: [UInt8]? = try holding(job) {
      try removeStaleClaims(job.id, start, session.transaction, session.statement)
    }
    outcome.memory.claimSearch = next.map { (revision: job.revision, key: $0) }
    return next == nil
  }

  private func exchangeTables(_ job: RewriteJob) throws -> RewriteJob {
    var next: RewriteJob?
    try editor.exchange(job.order.request, job: job.id) {
      try lock(job)
      let time = session.node.bestKnownTime
      next = try save(job) { next in
        next.ending = .done
        next.finishedAt = time
      }
    }
    guard let next else { throw Superseded() }
    return next
  }

  // MARK: - Delays and errors

  private func note(_ delay: RewriteJob.Delay, in job: RewriteJob) throws {
    guard job.delay != delay else { return }
    outcome.job = try holding(job) { try save(job) { $0.delay = delay } }
  }

  /// The pause doubles, because writers can have to wait during each attempt to lock their table.
  private func pauseBeforeRetry() throws {
    let last = outcome.memory.retryPause
    outcome.memory.retryPause = min(max(last + last, Self.retryPauseMin), Self.retryPauseMax)
    try session.timer.sleep(outcome.memory.retryPause)
  }

  private func isTransient(_ error: any Error) -> Bool {
    if error is StaleCatalog { return true }
    guard let error = error as? SQLError, !error.isRaised else { return false }
    if error.state == .outOfMemory { return !error.exceedsWholeBudget }
    if error.state == .readOnlyTransaction { return session.node.isStandby }
    return error.isTransient || Self.transientStates.contains(error.state)
  }

  /// Handles the error that has ended the steps of a turn.
  private func react(to error: any Error) throws {
    guard session.node.host.interruption == nil else { throw error }
    if error is TableDropped {
      let reason = SQLError(.queryCanceled, "the rewrite was cancelled, because one of its tables was dropped")
      return try decide(.cancelled(RewriteJob.Failure(reason)))
    }
    guard isTransient(error) else { return try decide(.failed(RewriteJob.Failure(SQLError(error)))) }
    guard let job = try readRecord(), job.ending == nil else { return }
    let state = SQLError(error).state
    let subject =
      state == .lockNotAvailable
      ? "a lock that another transaction holds" : "a step to succeed after error \(state.code)"
    try timed { try note(RewriteJob.Delay(.retries, waitingFor: subject), in: job) }
    outcome.hasMore = true
  }

  /// Records how the job ends, unless that is decided already.
  private func decide(_ ending: RewriteJob.Ending) throws {
    outcome.job = try freeingSpace {
      try session.inOwnTransaction(on: ticket.database) { () -> RewriteJob? in
        guard let job = try store.lock(ticket.id, in: session.transaction) else { return nil }
        return try job.ending == nil ? save(job) { $0.ending = ending } : job
      }
    }
  }

  /// Unmarks the tables, releases the new storage, and finishes the record. Throws `Superseded` if another runner has done so.
  private func abandon(_ job: RewriteJob) throws {
    let deadline = now + Self.turnTime
    while true {
      do {
        var finished: RewriteJob?
        try freeingSpace {
          try editor.abandon(job: job.id) {
            try lock(job)
            let time = session.node.bestKnownTime
            finished = try save(job) { $0.finishedAt = time }
          }
        }
        outcome.job = finished ?? job
        return
      } catch let error as SQLError where error.state == .lockNotAvailable {
        try pauseBeforeRetry()
        guard now < deadline else { return outcome.hasMore = true }
      }
    }
  }

  /// A job must be able to end on a full disk.
  private func freeingSpace<Result>(_ body: () throws -> Result) throws -> Result {
    try timed { try session.statement.freeingSpace(if: true, body) }
  }
}
