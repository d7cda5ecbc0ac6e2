import FSEncoding
import FSPrimitives
import FSSQLTypes
import Synchronization

/// A statement for the node's log. It has no constants.
package struct SlowStatement: Sendable {
  package let query: String
  package let database: String
  package let user: String
  package let processID: Int32
  package let duration: Nanoseconds
  package let rows: Int
  package let sqlState: String?
}

/// One node's statement statistics, slow statements and sessions (Docs/Decisions/0061).
///
/// Sessions write to it, and the node's thread reads it for diagnostic requests. Rows are JSON objects whose members are named
/// after the columns of the system tables. Times are in microseconds since 1970.
package final class StatementMonitor: Sendable {
  /// Called on a session's thread after each statement.
  package typealias Observer = @Sendable (_ duration: Nanoseconds, _ hasFailed: Bool, _ isWrite: Bool) -> Void

  private struct SlowLog {
    /// Oldest first.
    var records: [StatementRecord] = []
    /// The number of statements since the last `takeUnlogged`.
    var unlogged = 0
  }

  private struct Registry {
    /// By order of registration. Iterated only if followed by a sort, or for a count.
    var sessions: [UInt64: SessionActivity] = [:]
    var lastNumber: UInt64 = 0
  }

  package let usage = UsageStatistics()
  package let parameters: ServerParameters
  package let transactions = TransactionRegistry()
  package let snapshots = SnapshotRegistry()
  let tenants = SessionMutex(TenantSample())
  private let statistics = SessionMutex(StatementStatistics())
  private let slowLog = SessionMutex(SlowLog())
  private let registry = SessionMutex(Registry())
  private let slowNanoseconds = Atomic(UInt64.max)
  private let observer: Observer?
  private let facts = SessionMutex<(startedAt: Int64, connectionsMax: Int, systemIdentifier: UInt64)>((0, 0, 0))

  package static let slowStatementsMax = 500

  package init(parameters: ServerParameters = ServerParameters(), observer: Observer?) {
    self.parameters = parameters
    self.observer = observer
  }

  /// When the node has started, its setting `connections`, and a number that stands for its cluster.
  package var node: (startedAt: Int64, connectionsMax: Int, systemIdentifier: UInt64) {
    get { facts.withLock { $0 } }
    set { facts.withLock { $0 = newValue } }
  }

  /// Makes every statement that takes at least this long a slow statement. Nil leaves the decision to each session.
  package func setSlowThreshold(_ threshold: Nanoseconds?) {
    slowNanoseconds.store(threshold?.rawValue ?? .max, ordering: .relaxed)
  }

  // MARK: - Called by sessions

  /// Counts an execution, and returns the totals to which it was added. `known` are those of the statement's previous execution
  /// by the same user. `record` is called only if they are gone, or if the statement was slow.
  ///
  /// A session's threshold can only add statements to the slow log.
  package func add(
    _ sample: StatementSample, to known: StatementTotals?, slowThreshold: Nanoseconds?, record: () -> StatementRecord
  ) -> StatementTotals {
    observer?(sample.duration, sample.hasFailed, sample.isWrite)
    let threshold = min(slowNanoseconds.load(ordering: .relaxed), slowThreshold?.rawValue ?? .max)
    if sample.duration.rawValue >= threshold { addSlow(record()) }
    if let known, known.add(sample) { return known }
    let new = record()
    return statistics.withLock { $0.add(new) }
  }

  private func addSlow(_ record: StatementRecord) {
    slowLog.withLock { log in
      // Removing several at once keeps the cost per statement low.
      if log.records.count >= Self.slowStatementsMax { log.records.removeFirst(Self.slowStatementsMax / 10) }
      log.records.append(record)
      log.unlogged += 1
    }
  }

  /// Returns the number for `unregister`.
  package func register(_ session: SessionActivity) -> UInt64 {
    registry.withLock { registry in
      registry.lastNumber += 1
      registry.sessions[registry.lastNumber] = session
      return registry.lastNumber
    }
  }

  func sessionCount(where isCounted: (SessionActivity.State) -> Bool) -> Int {
    let sessions: [SessionActivity] = registry.withLock { Array($0.sessions.values) }
    return sessions.count { session in isCounted(session.state.withLock { $0 }) }
  }

  package func unregister(_ number: UInt64) { registry.withLock { $0.sessions[number] = nil } }

  // MARK: - Called by the node's thread

  /// The rows are rendered from a copy, so sessions do not wait.
  package var statisticsRows: [[UInt8]] { statistics.withLock { $0 }.rows }

  /// See `TenantSample.rows`.
  package func tenantRows(at now: Instant) -> [[UInt8]] { tenants.withLock { $0 }.rows(at: now) }

  package func resetStatistics() { statistics.withLock { $0.removeAll() } }

  package var slowStatementRows: [[UInt8]] {
    slowLog.withLock { $0.records }.map { record in
      var json = JSONObjectWriter()
      json.add(record.summary, database: record.database, user: record.user)
      json.add("started_at", integer: record.sample.startedAt)
      json.add("duration_ms", milliseconds: record.sample.duration)
      json.add("pid", integer: record.processID)
      json.add("sqlstate", record.sqlState ?? SQLState.successfulCompletion.code)
      json.add(record.sample.counters)
      return json.finish()
    }
  }

  /// Returns the slowest `limit` statements that finished since the last call, and the number of the others.
  package func takeUnlogged(limit: Int) -> (statements: [SlowStatement], omitted: Int) {
    let (records, count) = slowLog.withLock { log in
      defer { log.unlogged = 0 }
      return (Array(log.records.suffix(log.unlogged)), log.unlogged)
    }
    let statements = records.sorted { $0.sample.duration > $1.sample.duration }.prefix(limit).map {
      SlowStatement(
        query: $0.summary.text, database: $0.database, user: $0.user, processID: $0.processID,
        duration: $0.sample.duration,
        rows: $0.sample.counters.rows, sqlState: $0.sqlState)
    }
    return (statements, count - statements.count)
  }

  package var sessionRows: [[UInt8]] {
    let ids = transactions.idsByProcessID
    return sessions.map { $0.row(transactionID: ids[$0.processID]) }
  }

  /// What each session is doing, oldest session first.
  package var sessionStates: [(processID: Int32, state: SessionActivity.State)] {
    sessions.map { session in (session.processID, session.state.withLock { $0 }) }
  }

  /// Returns the statement on which a session is working, or has last worked. Nil if there is none, or it has not been parsed.
  package func statement(ofProcessID processID: Int32) -> StatementSummary? {
    guard let session = sessions.last(where: { $0.processID == processID }),
      !session.isParsing.load(ordering: .relaxed)
    else { return nil }
    return session.state.withLock { $0.statement }
  }

  func unregister(processID: Int32) {
    registry.withLock { $0.sessions = $0.sessions.filter { $0.value.processID != processID } }
  }

  private var sessions: [SessionActivity] { registry.withLock { $0.sessions }.sorted { $0.key < $1.key }.map(\.value) }
}
