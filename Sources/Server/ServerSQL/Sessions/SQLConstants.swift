import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSServer

/// The constants of SQL that tests can change (Docs/Decisions/0292).
struct SQLConstants {
  private typealias Constant = BoundConstant<SQLConstants>

  /// In bytes, for all lanes together.
  private(set) var resultCacheBytes: Int
  private(set) var planCacheBytes: Int
  private(set) var loads = LoadSettings()
  private(set) var largeValues = LargeValueSettings()
  private(set) var staleCatalogSeed: UInt64?
  private var sessions = SessionConstants()
  private var batchRows = SQLLimits.batchRowsMax
  private var kernelRows = SQLLimits.kernelRowsMin
  private var largeTableBytes = SQLLimits.largeTableBytes
  private var sliceWork = ScheduledFiber.sliceWork

  /// `cacheBytes` is the default size of each cache.
  init(_ constants: TestConstants, cacheBytes: Int) {
    resultCacheBytes = cacheBytes
    planCacheBytes = cacheBytes
    if !constants.isEmpty { constants.apply(Self.bound, to: &self) }
  }

  /// Sets the constants that the whole process shares. No other thread may have run SQL yet.
  func install() {
    SQLLimits.batchRowsMax = batchRows
    SQLLimits.kernelRowsMin = kernelRows
    SQLLimits.largeTableBytes = largeTableBytes
    ScheduledFiber.sliceWork = sliceWork
    SessionConstants.current = sessions
  }

  static var all: [TestConstant] { bound.map(\.constant) }
  private static var bound: [Constant] { plans + methods + rules + execution + writes }

  /// Generic plans cannot be forced. As in PostgreSQL, ON CONFLICT would then find no partial index whose predicate it names by a parameter.
  private static let plans: [Constant] = [
    .init("plan-cache-bytes", .plans, [0, 256 << 10], rarity: 4) { $0.planCacheBytes = $1 },
    .init("custom-plans", .plans, [1], rarity: 4) { if $1 != 0 { $0.sessions.automaticPlanCacheMode = .custom } },
    .init("analyzed-pages", .plans, [64], rarity: 4) { $0.sessions.analyzedPagesMax = $1 },
    .init("large-table-bytes", .plans, [1], rarity: 4) { $0.largeTableBytes = $1 },
  ]

  /// They have the names of the parameters, such as `enable_seqscan`.
  private static var methods: [Constant] {
    PlanMethods.parameters.map { name, method in
      Constant(name, .plans, [0], rarity: 4) { if $1 == 0 { $0.sessions.disabledMethods.formUnion(method) } }
    }
  }

  /// They have the names of `filestore.disabled_rules`, such as `skip_scan`.
  private static var rules: [Constant] {
    OptimizerRule.allCases.map { rule in
      Constant(rule.rawValue, .plans, [0], rarity: 4) {
        if $1 == 0 { $0.sessions.disabledRules.formUnion(RuleSet(rule)) }
      }
    }
  }

  private static let execution: [Constant] = [
    .init("batch-rows", .execution, [1, 2, 3, 7, 20], rarity: 1) { $0.batchRows = $1 },
    .init("kernel-rows", .execution, [1, 2]) { $0.kernelRows = $1 },
    .init("kernels", .execution, [0], rarity: 4) { $0.sessions.allowsKernels = $1 != 0 },
    .init("spill-bytes", .execution, [1, 300, 8 << 10]) { $0.sessions.workMemoryMax = $1 },
    .init("direct-calls", .execution, [0], rarity: 4) { $0.sessions.allowsDirectCalls = $1 != 0 },
    .init("parallel-scans", .execution, [0], rarity: 4) { $0.sessions.allowsParallelScans = $1 != 0 },
    .init("slice-work", .execution, [16, 128, 1_024]) { $0.sliceWork = $1 },
    .init("result-cache-bytes", .execution, [0, 16 << 10]) { $0.resultCacheBytes = $1 },
    .init("stale-catalog-seed", .execution, Array(1...100)) { $0.staleCatalogSeed = UInt64($1) },
  ]

  private static let writes: [Constant] = [
    .init("load-rows", .execution, [2, 3, 5]) { $0.loads.rowsMin = $1 },
    .init("load-run-bytes", .execution, [64, 512, 4_096]) { $0.loads.runBytes = $1 },
    .init("load-buffer-bytes", .execution, [512, 16 << 10]) { $0.loads.bufferBytesMax = $1 },
    .init("sorted-change-rows", .execution, [2, 3]) { $0.loads.changedRowsMin = $1 },
    .init("inline-row-bytes", .storage, [SQLLimits.smallValueBytes, 2_048]) { $0.largeValues.inlineRowBytes = $1 },
    .init("chunk-bytes", .storage, [300, 8 << 10]) { $0.largeValues.chunkBytes = $1 },
  ]
}
