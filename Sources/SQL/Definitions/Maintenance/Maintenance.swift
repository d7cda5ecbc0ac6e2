import FSPrimitives
import FSSQLCatalog
import FSSQLSession

/// A node's background work for SQL: it removes unused storage, abandoned slots and expired audit records, refreshes stale statistics,
/// and brings the scheduler's numbers of replicas up to date.
package final class Maintenance {
  private let sweeper: StorageSweeper
  private let sweepSlots: () throws -> Void
  private let session: SessionState
  /// When each table may be analyzed again. Iterated only where the order does not matter.
  private var restingUntil: [StaleStatistics.Table: Instant] = [:]

  /// A table rests for this long, or for ten times as long as it took to analyze.
  private static let restTime = Nanoseconds.seconds(30)

  package init(engine: SQLEngine, host: any SessionHost) {
    sweeper = StorageSweeper(engine: engine, host: host)
    sweepSlots = engine.decoding.makeSweeper(engine: engine, host: host)
    session = SessionState(engine: engine, host: host, authority: .system)
    session.nested.host = .withoutClient
  }

  /// Returns true if there is more to do later.
  package func run() -> Bool {
    restingUntil = restingUntil.filter { $0.value > session.node.host.now }
    for table in session.node.engine.staleStatistics.tables where restingUntil[table] == nil {
      session.node.engine.staleStatistics.remove(table)
      let start = session.node.host.now
      try? analyze(table)
      restingUntil[table] =
        session.node.host.now + max(Self.restTime, Nanoseconds(10 * (session.node.host.now - start).rawValue))
    }
    let isChained = (try? AuditLog(session).append()) != nil || session.node.isStandby
    let hasExpiredRecords = (try? AuditLog(session).prune()) ?? true
    let areSlotsSwept = (try? sweepSlots()) != nil
    let areRulesCurrent = ReplicaRulePublisher(session.node, session.access).publish()
    return sweeper.sweep() || !areSlotsSwept || !areRulesCurrent || !isChained || hasExpiredRecords
      || !session.node.engine.staleStatistics.tables.isEmpty
  }

  /// An implicit table is analyzed only in a cluster that has a catalog anyway.
  private func analyze(_ table: StaleStatistics.Table) throws {
    guard CatalogTable(table.database, in: session.node.engine.directory) != nil else { return }
    try session.inOwnTransaction(on: table.database) {
      try TableAnalyzer(SchemaEditor(session)).analyze(table.oid, waits: false)
    }
  }
}
