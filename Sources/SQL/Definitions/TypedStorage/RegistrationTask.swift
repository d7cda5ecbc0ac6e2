import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// Registers all implicit tables in the background, in short transactions that wait for no schema change (Docs/Decisions/0173).
package final class RegistrationTask {
  package struct Report: Sendable {
    package var registered = 0
    package var remaining = 0
    /// Nil if the remaining tables only wait for other transactions, a restore or a promotion.
    package var error: String?

    package var isComplete: Bool { remaining == 0 && error == nil }
  }

  private let session: SessionState
  private var node: NodeClient { session.node }

  private static let tablesPerTransaction = 64
  /// Bounds how long a transaction holds its locks while a shard is unavailable.
  private static let transactionTime = Nanoseconds.seconds(15)

  package init(engine: SQLEngine, host: any SessionHost) {
    session = SessionState(engine: engine, host: host, authority: .system)
    session.nested.host = .withoutClient
  }

  /// Tries each implicit table once. Without any, it writes nothing, and does not create the catalog.
  package func run() -> Report {
    var report = Report()
    do {
      let tables = try implicitTables()
      report.remaining = tables.count
      guard !node.isStandby, node.directory.tables(withPrefix: StorageName.restoreMarker).isEmpty else { return report }
      for batch in tables.chunks(ofCount: Self.tablesPerTransaction) { try register(batch[...], &report) }
    } catch { report.error = SQLError(error).message }
    return report
  }

  private func implicitTables() throws -> [Table] {
    try node.perform(.refreshDirectory)
    let directory = node.directory
    let candidates = directory.typedTables.filter { directory.allowsDescriptor(for: $0.name) }
    guard !candidates.isEmpty else { return [] }
    return try session.inOwnTransaction(on: .standard) { candidates.filter(session.transaction.catalog.isImplicit) }
  }

  /// Divides a batch that fails, so that one table cannot keep the others implicit. Throws an error that concerns all tables.
  private func register(_ tables: ArraySlice<Table>, _ report: inout Report) throws {
    guard let first = tables.first, node.host.interruption == nil else { return }
    do {
      if try register(tables.map(TableDescriptor.oid(ofImplicit:))) { report.registered += tables.count }
      report.remaining -= tables.count
    } catch {
      let cause = SQLError(error)
      if [.diskFull, .outOfMemory, .readOnlyTransaction, .invalidSchemaName].contains(cause.state) { throw cause }
      if tables.count > 1 {
        try register(tables.prefix(tables.count / 2), &report)
        try register(tables.dropFirst(tables.count / 2), &report)
      } else if cause.state != .lockNotAvailable {
        report.error = "table \(first.name): \(cause.message)"
      }
    }
  }

  private func register(_ oids: [OID]) throws -> Bool {
    node.startStatementTimer(timeout: Self.transactionTime)
    defer { node.timer.stop() }
    try node.requireCatalog(of: .standard)
    return try session.inOwnTransaction(on: .standard) {
      try TableRegistrar(SchemaEditor(session)).registerTables(among: oids, waits: false)
    }
  }
}
