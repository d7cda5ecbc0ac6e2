import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// ANALYZE: counts a table's rows, summarizes a random sample of them, and stores the result in the catalog.
package struct TableAnalyzer {
  private typealias Sample = (start: [UInt8], hash: [UInt8])?

  private let session: SessionState

  private static let sampleRowsMax = 10_000
  private static let sampleValuesMax = 160_000

  package init(_ session: SessionState) { self.session = session }

  /// No targets mean all tables. A table's columns are analyzed together, also if only some are listed.
  package func analyze(_ targets: [Syntax.MaintenanceTarget]) throws {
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
    try session.access.authorize(session.cachedNames.usage(ofSchemaOf: relation, in: session.transaction.database))
    if case .table(let table) = relation {
      let columns = target.columns.map { Syntax.Name(name: $0) }
      _ = try Binder(session.statement, names: session.cachedNames).positions(of: columns, in: table)
    }
    return relation
  }

  /// Does nothing if the table has been dropped.
  package func analyze(_ oid: OID) throws {
    let editor = SchemaEditor(session)
    guard let table = try session.names().catalog.table(oid) else { return }
    let statistics = try statistics(of: table)
    try editor.lock([.object(oid)], SessionLock(.share))
    guard editor.names.catalog.table(oid) != nil else { return }
    try editor.save(.statistics(statistics))
    try editor.refresh()
  }

  private func statistics(of table: TableDescriptor) throws -> TableStatistics {
    let layout = try session.transaction.layout(of: table)
    let memory = MemoryReservation(session.memory)
    let width = max(1, table.columns.count)
    let size = min(Self.sampleRowsMax, Self.sampleValuesMax / width, session.engine.memory.limit / (1_024 * width) + 1)
    var sample = [[Sample]]()
    var count = 0
    var random = SeededRandom(seed: session.host.random())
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
