import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSTables
import Synchronization

/// The state that the sessions of one lane share.
package final class SQLEngine: Sendable {
  private struct State {
    var directory = TableDirectory(generation: 0, tables: [], isStandby: false)
    var lastRowID: Int64 = 0
  }

  /// One session's copy of the directory and of a catalog. Each is read again only after the engine has changed.
  struct View {
    private var generation: UInt64?
    private var directory = TableDirectory(generation: 0, tables: [], isStandby: false)
    /// Nil unless `catalog` is the current one of this database.
    private var database: DatabaseDescriptor?
    private var catalog = StoredCatalog.empty
    private var pin: LaneCatalogs.Pin?

    @inline(__always) private mutating func refresh(from engine: SQLEngine) {
      let current = engine.generation.load(ordering: .acquiring)
      if generation != current { reload(from: engine, generation: current) }
    }

    @inline(never) private mutating func reload(from engine: SQLEngine, generation: UInt64) {
      self.generation = generation
      directory = engine.directory
      database = nil
    }

    @inline(__always) mutating func directory(in engine: SQLEngine) -> TableDirectory {
      refresh(from: engine)
      return directory
    }

    @inline(__always) mutating func directoryGeneration(in engine: SQLEngine) -> UInt64 {
      refresh(from: engine)
      return directory.generation
    }

    @inline(__always) mutating func isStandby(in engine: SQLEngine) -> Bool {
      refresh(from: engine)
      return directory.isStandby
    }

    mutating func catalog(of wanted: DatabaseDescriptor, in engine: SQLEngine) -> StoredCatalog {
      refresh(from: engine)
      if let database, database == wanted { return catalog }
      (catalog, pin) = engine.catalogs.pin(wanted)
      database = wanted
      return catalog
    }
  }

  /// The release of FileStore.
  let version: String
  let builtIns: any BuiltInCatalog
  package let definitions: any DefinitionCommands
  package let decoding: any SlotProvider
  let plpgsql: any ProceduralLanguage
  package let memory: MemoryPool
  /// Where statements keep the rows that do not fit in memory, and how much of them. If nil, such statements fail.
  let spillDirectory: String?
  let spillSpace: MemoryPool
  let largeValues: LargeValueSettings
  let loads: LoadSettings
  let resultCache: ResultCache
  /// The lanes of a node share it.
  let codeCache: CodeCache
  let plans: PlanCache
  let layouts = LayoutCache()
  /// It has a quarter of the memory for plans.
  package let systemRows: SystemRowCache
  package let catalogBudget: CatalogBudget
  let catalogs: LaneCatalogs
  package let staleStatistics: StaleStatistics
  package let sweeps = SweepQueue()
  /// Whether the storage of a dropped, truncated or rewritten table is kept for reads of the past.
  package let retainsStorage: Bool
  let policies: PolicyCache
  let listeners = ListenerTable()
  let tenantSampleClock = TenantSampleClock()
  let audit: AuditSink
  package let monitor: StatementMonitor
  /// Nil where no connection to another server is possible, as in the simulator.
  package let subscriptions: (any SubscriptionCommands)?
  let extensionDirectory: ExtensionDirectory?
  /// Nil except in tests.
  let staleCatalogFaults: StaleCatalogFaults?
  /// Only tests set this. Every plan is then validated, and a drop fails if it would damage the catalog.
  let validatesStrictly: Bool
  /// Distinguishes the row ids of different nodes.
  private let nonce: Int64
  private let state = SessionMutex(State())
  /// Increases, under the respective lock, with each new directory or catalog.
  private let generation = Atomic<UInt64>(0)

  /// The nonce must be random. Without `autoAnalyze`, only ANALYZE refreshes statistics.
  package init(
    version: String, builtIns: any BuiltInCatalog, definitions: any DefinitionCommands, decoding: any SlotProvider,
    plpgsql: any ProceduralLanguage, budget: StatementBudget, resultCacheBytes: Int,
    planCacheBytes: Int = 4 << 20, catalogBudget: CatalogBudget = CatalogBudget(), nonce: UInt32,
    spillDirectory: String? = nil,
    audit: AuditSink = AuditSink(), monitor: StatementMonitor = StatementMonitor(observer: nil),
    autoAnalyze: Bool = true, largeValues: LargeValueSettings = LargeValueSettings(),
    loads: LoadSettings = LoadSettings(), subscriptions: (any SubscriptionCommands)? = nil,
    extensionDirectory: String? = nil, codeCache: CodeCache? = nil, staleCatalogFaults: StaleCatalogFaults? = nil,
    validatesStrictly: Bool = false, policyEpoch: PolicyEpoch = PolicyEpoch(), retainsStorage: Bool = false
  ) {
    policies = PolicyCache(epoch: policyEpoch)
    self.validatesStrictly = validatesStrictly
    self.retainsStorage = retainsStorage
    self.staleCatalogFaults = staleCatalogFaults
    self.extensionDirectory = extensionDirectory.map(ExtensionDirectory.init)
    self.largeValues = largeValues
    self.loads = loads
    self.subscriptions = subscriptions
    self.builtIns = builtIns
    self.definitions = definitions
    self.decoding = decoding
    self.plpgsql = plpgsql
    staleStatistics = StaleStatistics(isEnabled: autoAnalyze)
    self.audit = audit
    self.monitor = monitor
    self.spillDirectory = spillDirectory
    spillSpace = budget.spillSpace
    self.version = version
    self.nonce = Int64(nonce)
    memory = budget.memory
    resultCache = ResultCache(capacity: resultCacheBytes)
    self.codeCache = codeCache ?? CodeCache(in: budget.memory)
    plans = PlanCache(capacity: planCacheBytes - planCacheBytes / 4, operatorsIn: budget.memory)
    systemRows = SystemRowCache(capacity: planCacheBytes / 4)
    self.catalogBudget = catalogBudget
    catalogs = LaneCatalogs(catalogBudget, plans: plans)
  }

  /// Removes what the engine knows of a session that has trapped, and so will never be closed (Docs/Decisions/0162).
  package func forgetSession(processID: Int32) {
    monitor.unregister(processID: processID)
    monitor.transactions.forget(processID: processID)
    monitor.snapshots.forget(processID: processID)
    listeners.forget(processID)
    catalogs.endAllLoads()
  }

  /// The memory that statements hold now, in bytes.
  package var reservedBytes: Int { memory.reservedBytes }

  /// The estimated memory of the definitions of the largest catalog that the lane has, and of the access policy, in bytes.
  package var largestCatalogBytes: Int { catalogs.largestDefinitionBytes }
  package var policyBytes: Int { policy.usage.total }

  package var resultCacheStatistics: ResultCacheStatistics { resultCache.statistics }
  package var codeCacheStatistics: CodeCache.Statistics { codeCache.statistics }
  package var planCacheStatistics: PlanCacheStatistics { plans.statistics }

  /// The most recent access policy that a session has read.
  package var policy: AccessPolicy { policies.latest }

  package var directory: TableDirectory { state.withLock { $0.directory } }

  /// Keeps the directory if it is newer than the engine's.
  package func note(_ directory: TableDirectory) {
    state.withLock { state in
      guard directory.generation > state.directory.generation else { return }
      state.directory = directory
      generation.add(1, ordering: .releasing)
    }
  }

  package func catalog(of database: DatabaseDescriptor) -> StoredCatalog { catalogs[database] }

  /// Returns the cached catalog instead if it has the same version, so that sessions keep their plans.
  func publish(_ catalog: StoredCatalog, of database: DatabaseDescriptor) -> StoredCatalog {
    catalogs.publish(catalog, of: database) { generation.add(1, ordering: .releasing) }
  }

  /// Returns a key for a table without a primary key. It starts with the time, so rows are scanned in about the order of their
  /// insertion. Uniqueness does not depend on the clock: an insert never replaces a row.
  ///
  /// With a `count` above 1, the keys with the following times are taken too.
  func nextRowIDs(count: Int, at time: Int64) -> (time: Int64, node: Int64) {
    state.withLock { state in
      let first = max(state.lastRowID + 1, time)
      state.lastRowID = first + Int64(count - 1)
      return (first, nonce)
    }
  }
}
