import Synchronization

/// An execution that reads rows.
@usableFromInline package protocol CountedExecution {
  /// Whether a policy or a security barrier can keep some of the rows that it reads from its user.
  var hidesRows: Bool { get }
}

/// How often one node's sessions have used a table, an index or a database (Docs/Decisions/0136).
///
/// The caller keeps a reference, so counting takes one atomic addition.
@usableFromInline package final class UsageCounters: Sendable {
  package let scans = Atomic<Int>(0)
  /// The rows that have been read from a whole table, and through an index. Other modules must use `countRowsRead`.
  @usableFromInline let rowsScanned = Atomic<Int>(0)
  @usableFromInline let rowsFetched = Atomic<Int>(0)
  package let inserts = Atomic<Int>(0)
  package let updates = Atomic<Int>(0)
  package let deletes = Atomic<Int>(0)
  package let commits = Atomic<Int>(0)
  package let rollbacks = Atomic<Int>(0)
  package let deadlocks = Atomic<Int>(0)
  package let temporaryFiles = Atomic<Int>(0)
  package let temporaryBytes = Atomic<Int>(0)
  package let sessions = Atomic<Int>(0)
  /// In microseconds.
  package let sessionTime = Atomic<Int>(0)
  package let activeTime = Atomic<Int>(0)
  package let idleInTransactionTime = Atomic<Int>(0)
  /// When a session of this node has last reset the database's counters, in microseconds since 2000.
  package let lastReset = Atomic<Int>(0)
  /// The rows that had been written when this node last analyzed the table.
  private let analyzedChanges = Atomic<Int>(0)
  private let analyses = Atomic<Int>(0)
  private let automaticAnalyses = Atomic<Int>(0)
  private let lastAnalysis = Atomic<Int>(0)
  private let lastAutomaticAnalysis = Atomic<Int>(0)

  package init() {}

  package var transactions: Int { commits.load(ordering: .relaxed) &+ rollbacks.load(ordering: .relaxed) }

  /// Counts rows that have been read, unless the execution hides any. Every role can see these counters, and would learn from them
  /// how many hidden rows its own statement has read.
  @inlinable @inline(__always)
  package func countRowsRead(_ count: Int, throughIndex: Bool, by execution: some CountedExecution) {
    guard !execution.hidesRows else { return }
    if throughIndex {
      rowsFetched.wrappingAdd(count, ordering: .relaxed)
    } else {
      rowsScanned.wrappingAdd(count, ordering: .relaxed)
    }
  }

  /// `time` is in microseconds since 2000.
  package func noteAnalysis(at time: Int64, isAutomatic: Bool) {
    let changes =
      inserts.load(ordering: .relaxed) &+ updates.load(ordering: .relaxed) &+ deletes.load(ordering: .relaxed)
    analyzedChanges.store(changes, ordering: .relaxed)
    if isAutomatic {
      automaticAnalyses.wrappingAdd(1, ordering: .relaxed)
      lastAutomaticAnalysis.store(Int(time), ordering: .relaxed)
    } else {
      analyses.wrappingAdd(1, ordering: .relaxed)
      lastAnalysis.store(Int(time), ordering: .relaxed)
    }
  }

  /// Adds the rows that have been read and written in a relation.
  package func addRows(of other: UsageCounters) {
    rowsScanned.wrappingAdd(other.rowsScanned.load(ordering: .relaxed), ordering: .relaxed)
    rowsFetched.wrappingAdd(other.rowsFetched.load(ordering: .relaxed), ordering: .relaxed)
    inserts.wrappingAdd(other.inserts.load(ordering: .relaxed), ordering: .relaxed)
    updates.wrappingAdd(other.updates.load(ordering: .relaxed), ordering: .relaxed)
    deletes.wrappingAdd(other.deletes.load(ordering: .relaxed), ordering: .relaxed)
  }

  /// Visits each value with its name in reports.
  package func visit(_ body: (String, borrowing Atomic<Int>) -> Void) {
    body("scans", scans)
    body("seq_tup_read", rowsScanned)
    body("idx_tup_fetch", rowsFetched)
    body("n_tup_ins", inserts)
    body("n_tup_upd", updates)
    body("n_tup_del", deletes)
    body("xact_commit", commits)
    body("xact_rollback", rollbacks)
    body("deadlocks", deadlocks)
    body("temp_files", temporaryFiles)
    body("temp_bytes", temporaryBytes)
    body("sessions", sessions)
    body("session_time", sessionTime)
    body("active_time", activeTime)
    body("idle_in_transaction_time", idleInTransactionTime)
    body("stats_reset", lastReset)
    body("analyzed_changes", analyzedChanges)
    body("analyze_count", analyses)
    body("autoanalyze_count", automaticAnalyses)
    body("last_analyze", lastAnalysis)
    body("last_autoanalyze", lastAutomaticAnalysis)
  }
}
