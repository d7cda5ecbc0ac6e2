import FSSQLPlanner

/// What a test takes away from all sessions of the process (Docs/Decisions/0292). The defaults take nothing away.
///
/// `Settings` combines them with the parameters when those are set, so a statement never reads them. SHOW does not reveal them.
package struct SessionConstants: Sendable {
  package var allowsKernels = true
  /// Whether a session may call its lane's node directly, instead of sending requests.
  package var allowsDirectCalls = true
  package var allowsParallelScans = true
  /// In bytes. It can be below the minimum of `work_mem`.
  package var workMemoryMax = Int.max
  /// ANALYZE samples the pages of a table that has more, instead of reading all rows.
  package var analyzedPagesMax = 8_192
  package var disabledRules: RuleSet = []
  package var disabledMethods: PlanMethods = []
  /// The meaning of `plan_cache_mode = auto`.
  package var automaticPlanCacheMode = PlanCacheMode.auto

  /// It may be set only before the first session of the process exists.
  nonisolated(unsafe) package static var current = SessionConstants()

  package init() {}
}
