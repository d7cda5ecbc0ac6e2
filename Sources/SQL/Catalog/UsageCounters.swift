import Synchronization

/// How often one node's sessions have used a table, an index or a database (Docs/Decisions/0136).
///
/// The caller keeps a reference, so counting takes one atomic addition.
package final class UsageCounters: Sendable {
  package let scans = Atomic<Int>(0)
  package let inserts = Atomic<Int>(0)
  package let updates = Atomic<Int>(0)
  package let deletes = Atomic<Int>(0)
  package let commits = Atomic<Int>(0)
  package let rollbacks = Atomic<Int>(0)
  private let analyses = Atomic<Int>(0)
  private let automaticAnalyses = Atomic<Int>(0)
  private let lastAnalysis = Atomic<Int>(0)
  private let lastAutomaticAnalysis = Atomic<Int>(0)

  package init() {}

  package var transactions: Int { commits.load(ordering: .relaxed) &+ rollbacks.load(ordering: .relaxed) }

  /// `time` is in microseconds since 2000.
  package func noteAnalysis(at time: Int64, isAutomatic: Bool) {
    if isAutomatic {
      automaticAnalyses.wrappingAdd(1, ordering: .relaxed)
      lastAutomaticAnalysis.store(Int(time), ordering: .relaxed)
    } else {
      analyses.wrappingAdd(1, ordering: .relaxed)
      lastAnalysis.store(Int(time), ordering: .relaxed)
    }
  }

  /// Visits each value with its name in reports.
  package func visit(_ body: (String, borrowing Atomic<Int>) -> Void) {
    body("scans", scans)
    body("n_tup_ins", inserts)
    body("n_tup_upd", updates)
    body("n_tup_del", deletes)
    body("xact_commit", commits)
    body("xact_rollback", rollbacks)
    body("analyze_count", analyses)
    body("autoanalyze_count", automaticAnalyses)
    body("last_analyze", lastAnalysis)
    body("last_autoanalyze", lastAutomaticAnalysis)
  }
}
