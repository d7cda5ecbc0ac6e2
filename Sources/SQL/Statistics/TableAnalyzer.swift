import FSAPI
import FSPrimitives
import FSTables
import Synchronization

/// ANALYZE: counts a table's rows, summarizes a random sample of them, and stores the result in the catalog.
struct TableAnalyzer {
  private typealias Sample = (start: [UInt8], hash: [UInt8])?

  private let session: SessionState

  private static let sampleRowsMax = 10_000
  private static let sampleValuesMax = 160_000

  init(_ session: SessionState) { self.session = session }

  /// No targets mean all tables. A table's columns are analyzed together, also if only some are listed.
  func analyze(_ targets: [Syntax.MaintenanceTarget]) throws {
    try SchemaEditor(session).begin("ANALYZE")
    let relations =
      targets.isEmpty ? session.cachedNames.catalog.tables.map(Relation.table) : try targets.map(resolve)
    for case .table(let table) in relations {
      let objects = [session.securable(.table(table)), Securable(session.transaction.database)]
      if try session.access.allows({ objects.contains(where: $0.owns) }) {
        try analyze(table.oid)
      } else {
        session.notify(
          "skipping \"\(table.name)\" --- only table or database owner can analyze it", .warning, severity: .warning)
      }
    }
  }

  /// Throws 42P01, or 42703 or 42701 for the list of columns.
  private func resolve(_ target: Syntax.MaintenanceTarget) throws -> Relation {
    let relation = try session.cachedNames.relation(target.table)
    try session.access.authorize(session.cachedNames.usage(ofSchemaOf: relation, session))
    if case .table(let table) = relation {
      let columns = target.columns.map { Syntax.Name(name: $0) }
      _ = try Binder(session, names: session.cachedNames).positions(of: columns, in: table)
    }
    return relation
  }

  /// Does nothing if the table has been dropped.
  func analyze(_ oid: OID) throws {
    let editor = SchemaEditor(session)
    guard let table = try session.names().catalog.table(oid) else { return }
    let statistics = try statistics(of: table)
    try editor.lock([.object(oid)], SessionLock(.share))
    guard editor.names.catalog.table(oid) != nil else { return }
    try editor.save(.statistics(statistics))
    try editor.refresh()
  }

  private func statistics(of table: TableDescriptor) throws -> TableStatistics {
    let (layout, memory) = (try session.transaction.layout(of: table), MemoryReservation(session.memory))
    let width = max(1, table.columns.count)
    let size = min(Self.sampleRowsMax, Self.sampleValuesMax / width, session.engine.memory.limit / (1_024 * width) + 1)
    var (sample, count, random) = ([[Sample]](), 0, SeededRandom(seed: session.host.random()))
    try session.transaction.storage.scan(layout.wholeRange, .never) { rows in
      for row in rows {
        // Reservoir sampling (Vitter's algorithm R).
        count += 1
        let place = count <= size ? count - 1 : Int(random.next() % UInt64(count))
        guard place < size else { continue }
        let values = try layout.decode(key: row.key, row: row.row).map { value -> Sample in
          value.isNull ? nil : (ColumnStatistics.sample(value), KeyCodec.hash(KeyCodec.encode(value)))
        }
        if count <= size { try memory.add(128 * width) }
        if count <= size { sample.append(values) } else { sample[place] = values }
      }
    }
    let columns = try table.columns.enumerated().map { position, column in
      try session.checkInterrupt()
      return ColumnStatistics(
        id: column.id, values: sample.compactMap { $0[position] }, sampleRows: sample.count, tableRows: Double(count),
        detail: max(1, min(50, 1_600 / width)))
    }
    return TableStatistics(table: table.oid, rows: Double(count), columns: columns)
  }
}

/// Counts the rows that this node's sessions write, and finds the tables whose statistics have become stale.
final class StaleStatistics: Sendable {
  struct Table: Hashable {
    let database: DatabaseDescriptor
    let oid: OID
  }

  private struct State {
    /// Never iterated.
    var changedRows: [Table: Int] = [:]
    var stale: [Table] = []
  }

  private let isEnabled: Bool
  private let state = Mutex(State())

  /// Statistics are stale once this many rows, and this share of the table, have changed.
  private static let changedRowsMin = 500.0
  private static let changedShare = 0.2
  private static let tablesMax = 100_000

  /// Unless it is enabled, no table ever becomes stale.
  init(isEnabled: Bool) { self.isEnabled = isEnabled }

  /// Returns true if a table has just become stale.
  func note(_ changes: [OID: Int], in database: DatabaseDescriptor, _ catalog: StoredCatalog) -> Bool {
    guard isEnabled else { return false }
    return state.withLock { state in
      let count = state.stale.count
      if state.changedRows.count > Self.tablesMax { state.changedRows = [:] }
      for (oid, rows) in changes {
        let table = Table(database: database, oid: oid)
        let (total, threshold) = (
          state.changedRows[table, default: 0] + rows,
          Self.changedRowsMin + Self.changedShare * (catalog.statistics(of: oid)?.rows ?? 0)
        )
        state.changedRows[table] = Double(total) > threshold ? nil : total
        if Double(total) > threshold, !state.stale.contains(table) { state.stale.append(table) }
      }
      return state.stale.count > count
    }
  }

  var tables: [Table] { state.withLock { $0.stale } }
  func remove(_ table: Table) { state.withLock { $0.stale.removeAll { $0 == table } } }
}

/// A node's background work for SQL: it removes unused storage, and refreshes stale statistics.
package final class Maintenance {
  private let sweeper: StorageSweeper
  private let session: SessionState
  /// When each table may be analyzed again. Iterated only where the order does not matter.
  private var restingUntil: [StaleStatistics.Table: Instant] = [:]

  /// A table rests for this long, or for ten times as long as it took to analyze.
  private static let restTime = Nanoseconds.seconds(30)

  package init(engine: SQLEngine, host: any SessionHost) {
    (sweeper, session) = (
      StorageSweeper(engine: engine, host: host),
      SessionState(engine: engine, host: host, user: Role.administratorName, processID: 0)
    )
  }

  /// Returns true if there is more to do later.
  package func run() -> Bool {
    restingUntil = restingUntil.filter { $0.value > session.host.now }
    for table in session.engine.staleStatistics.tables where restingUntil[table] == nil {
      session.engine.staleStatistics.remove(table)
      let start = session.host.now
      try? analyze(table)
      restingUntil[table] = session.host.now + max(Self.restTime, Nanoseconds(10 * (session.host.now - start).rawValue))
    }
    let isChained = (try? AuditLog(session).append()) != nil || session.isStandby
    return sweeper.sweep() || !isChained || !session.engine.staleStatistics.tables.isEmpty
  }

  /// A table of the row API is analyzed only in a cluster that has a catalog anyway.
  private func analyze(_ table: StaleStatistics.Table) throws {
    guard CatalogTable(table.database, in: session.engine.directory) != nil else { return }
    try session.inOwnTransaction(on: table.database) { try TableAnalyzer(session).analyze(table.oid) }
  }
}
