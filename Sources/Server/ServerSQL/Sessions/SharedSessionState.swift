import FSNode
import FSPrimitives
import FSRing
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSServer
import Logging

/// What the sessions of all lanes share. Their worker threads use it too.
package final class SharedSessionState: SQLProvider {
  /// Only the lane's own thread, and a fiber that runs on it, may use the sessions.
  private struct LaneEntry: @unchecked Sendable {
    unowned let sessions: SQLSessions
  }

  private let limits: EdgeLimits
  /// Never iterated.
  private let laneEntries = SessionMutex<[LaneID: LaneEntry]>([:])
  let auditQueue: AuditQueue
  let latencies = StatementLatencies()
  let monitor: StatementMonitor
  let moved = MovedSessions()
  /// Lane 0 renews it about once a second.
  let clusterTime = SessionMutex<ClusterTimeEstimate?>(nil)
  package let policyEpoch = PolicyEpoch()
  let statementBudget: StatementBudget
  let catalogBudget: CatalogBudget
  let traps: TrapLedger
  /// Nil unless the setting `faults` is on.
  let trapInjector: TrapInjector?
  let codeCache: CodeCache
  let constants: SQLConstants
  /// The setting `session-lanes`.
  let sessionLanes: SessionLanes
  /// The setting `auto-analyze`.
  let autoAnalyze: Bool
  let testSwitches: TestSwitches
  /// Nil except in tests.
  let staleCatalogFaults: StaleCatalogFaults?
  /// The setting `subscription-files`.
  let subscriptionFiles: String?
  let secretKeyFile: String?
  /// The setting `extension-directory`.
  let extensionDirectory: String?

  package static func containTraps() { ContainedTrap.enable() }

  package static var testConstants: [TestConstant] { SQLConstants.all }

  package static func isValid(staleCatalog: String) -> Bool { StaleCatalogFaults(staleCatalog) != nil }

  package init(_ settings: SQLSettings, auditQueue: AuditQueue) {
    limits = settings.limits
    subscriptionFiles = settings.subscriptionFiles
    secretKeyFile = settings.secretKeyFile
    extensionDirectory = settings.extensionDirectory
    sessionLanes = settings.sessionLanes
    autoAnalyze = settings.autoAnalyze
    catalogBudget =
      settings.catalogBytes.map { CatalogBudget(bytes: $0, lanes: settings.limits.laneCount) } ?? CatalogBudget()
    let sqlBytes = limits.sqlBytesMax
    let cacheBytes = sqlBytes / 16
    testSwitches = settings.testSwitches
    constants = SQLConstants(testSwitches.constants, cacheBytes: cacheBytes)
    // Unit tests run several nodes in one process, which must not write the shared constants.
    if !testSwitches.constants.isEmpty { constants.install() }
    let drawnFaults = constants.staleCatalogSeed.map { StaleCatalogFaults(.unrelated, seed: $0) }
    staleCatalogFaults = testSwitches.staleCatalog.flatMap { StaleCatalogFaults($0) } ?? drawnFaults
    let superuserBytes = sqlBytes / 32
    // One role must be able to store the largest value, so its share gets these bytes. That share is 25/32 of the pool (`PoolUsage`).
    let roleBytes = sqlBytes - 2 * cacheBytes - superuserBytes
    statementBudget = StatementBudget(bytes: roleBytes / 25 * 32, superuserBytes: superuserBytes)
    codeCache = CodeCache(in: statementBudget.memory)
    traps = TrapLedger(statementBudget.memory)
    trapInjector = settings.faults ? TrapInjector() : nil
    self.auditQueue = auditQueue
    monitor = StatementMonitor(parameters: ServerParameters(ofNode: settings.parameters)) { [latencies] in
      latencies.record($0, hasFailed: $1, isWrite: $2)
    }
    monitor.node = (Int64(FSRing.wallTime() / 1_000), limits.connectionsMax, settings.systemIdentifier)
    monitor.setSlowThreshold(settings.slowStatement)
  }

  package func makeLane(ring: Ring, inbox: Inbox, node: Node, lanes: Lanes, tracing: Tracing?, log: Logger) -> LaneSQL {
    let sql = SQLSessions(
      ring: ring, inbox: inbox, node: node, lanes: lanes, shared: self, limits: limits, tracing: tracing, log: log)
    let entry = LaneEntry(sessions: sql)
    laneEntries.withLock { $0[lanes.own] = entry }
    return LaneSQL(
      work: sql.scheduler.queue.work, memory: sql.engine.memory, sessions: sql, access: AccessTaskRunner(sql: sql),
      names: CatalogNameTranslator(node: node, sql: sql),
      reports: SQLReporter(node: node, lanes: lanes, sql: sql, log: log))
  }

  /// Returns the sessions of a lane that has started. The caller may use them only on that lane's thread.
  func sessions(of lane: LaneID) -> SQLSessions {
    guard let entry = laneEntries.withLock({ $0[lane] }) else { preconditionFailure("only a running lane is called") }
    return entry.sessions
  }

  package func inject(_ trap: InjectedTrap?) { trapInjector?.arm(trap) }
}
