import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// ANALYZE: counts a table's rows, summarizes a random sample of them, and stores the result in the catalog.
struct TableAnalyzer {
  private typealias Sample = (start: [UInt8], hash: [UInt8])?

  /// Most rows that enter the sample of a large table are replaced again, so a row is decoded only at the end, unless it is large.
  private enum SampledRow {
    /// `leaf` is the position of the table that stores the row.
    case stored(KeyedRow, leaf: Int)
    case decoded([Sample])
  }

  private let editor: SchemaEditor

  private static let sampleRowsMax = 10_000
  private static let sampleValuesMax = 160_000

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// No targets mean all tables. A table's columns are analyzed together, also if only some are listed.
  func analyze(_ targets: [Syntax.MaintenanceTarget]) throws {
    try editor.begin("ANALYZE")
    let relations =
      targets.isEmpty
      ? editor.names.catalog.tables.map(Relation.table) : try targets.map(resolve).flatMap(withPartitions)
    for case .table(let table) in relations {
      let objects = [editor.access.securable(.table(table)), Securable(editor.transaction.database)]
      if try editor.access.allows({ objects.contains(where: $0.owns) }) {
        try analyze(table.oid)
      } else {
        editor.notices.add(
          "skipping \"\(table.name)\" --- only table or database owner can analyze it", .warning, severity: .warning)
      }
    }
  }

  private func withPartitions(_ relation: Relation) -> [Relation] {
    [relation] + editor.names.catalog.stored.descendants(of: relation.identity.oid).map(Relation.table)
  }

  /// Throws 42P01, or 42703 or 42701 for the list of columns.
  private func resolve(_ target: Syntax.MaintenanceTarget) throws -> Relation {
    let relation = try editor.names.relation(target.table)
    try editor.access.authorize(editor.names.usage(ofSchemaOf: relation, in: editor.transaction.database))
    if case .table(let table) = relation {
      let columns = target.columns.map { Syntax.Name(name: $0) }
      _ = try Binder(editor.statement, names: editor.names).positions(of: columns, in: table)
    }
    return relation
  }

  /// Does nothing if the table has been dropped.
  ///
  /// Unless it `waits`, throws 55P03 if another transaction has written the table's statistics. Waiting would make that
  /// transaction deadlock if it then changed the table. Such an automatic refresh also takes only the weakest lock on the table.
  func analyze(_ oid: OID, waits: Bool = true) throws {
    guard let table = try editor.statement.names().catalog.table(oid) else { return }
    let statistics = try statistics(of: table)
    try editor.lock([.object(oid)], SessionLock(waits ? .shareUpdateExclusive : .accessShare))
    guard editor.names.catalog.table(oid) != nil else { return }
    var json = CatalogEntry.statistics(statistics).json
    if !editor.transaction.definitions.hasSpace(forStatistics: json, of: oid) {
      json = CatalogEntry.statistics(statistics.summary).json
      editor.notices.add(
        "the statistics of \"\(table.name)\" have no histograms, because the setting catalog-memory is too low",
        .warning, severity: .warning)
    }
    try editor.write(.statistics(oid), json, waits: waits)
    editor.statement.usage(of: oid).noteAnalysis(at: editor.statement.clockTime, isAutomatic: !waits)
    try editor.refresh()
  }

  /// As in PostgreSQL, a large value is not read, and is assumed to differ from all others.
  private func samples(of row: KeyedRow, in table: TableDescriptor, _ layout: TableLayout) throws -> [Sample] {
    var samples = try layout.decodeInline(key: row.key, row: row.row).map { value -> Sample in
      value.isNull ? nil : (ColumnStatistics.sample(value), KeyCodec.hash(KeyCodec.encode(value)))
    }
    for pointer in try layout.pointers(in: row.row) {
      guard let position = table.columns.firstIndex(where: { $0.id == pointer.column }) else { continue }
      samples[position] = ([], KeyCodec.hash(row.key))
    }
    return samples
  }

  /// The sample of a partitioned table is drawn from the rows of all partitions.
  private func statistics(of table: TableDescriptor) throws -> TableStatistics {
    let leaves = editor.names.catalog.stored.leaves(of: table)
    let layouts: [TableLayout] = try leaves.map { try editor.transaction.layout(of: $0.ignoringCollatorVersions) }
    let orders: [[Int]] = try leaves.map { try $0.positions(ofColumnsOf: table) }
    func decode(_ row: KeyedRow, _ leaf: Int) throws -> [Sample] {
      let own = try samples(of: row, in: leaves[leaf], layouts[leaf])
      return orders[leaf].map { own[$0] }
    }
    let memory = MemoryReservation(editor.node.memory)
    let width = max(1, table.columns.count)
    let size = min(
      Self.sampleRowsMax, Self.sampleValuesMax / width, editor.node.engine.memory.limit / (1_024 * width) + 1)
    let rowBytes = 128 * width
    var reservoir: [SampledRow] = []
    var count = 0
    var random = SeededRandom(seed: editor.node.host.random())
    for (leaf, layout) in layouts.enumerated() {
      try editor.transaction.storage.scanBlocks(layout.wholeRange, .never) { block in
        for index in 0..<block.count {
          // Reservoir sampling (Vitter's algorithm R).
          count += 1
          let place = count <= size ? count - 1 : Int(random.next() % UInt64(count))
          guard place < size else { continue }
          let row = KeyedRow(key: [UInt8](copying: block.key(at: index)), row: [UInt8](copying: block.row(at: index)))
          let sampled: SampledRow =
            row.key.count + row.row.count <= rowBytes ? .stored(row, leaf: leaf) : .decoded(try decode(row, leaf))
          if count <= size { try memory.add(rowBytes) }
          if count <= size { reservoir.append(sampled) } else { reservoir[place] = sampled }
        }
      }
    }
    var sample: [[Sample]] = []
    while let sampled = reservoir.popLast() {
      try editor.node.checkInterrupt()
      switch sampled {
      case .stored(let row, let leaf): sample.append(try decode(row, leaf))
      case .decoded(let values): sample.append(values)
      }
    }
    sample.reverse()
    let columns = try table.columns.enumerated().map { position, column in
      try editor.node.checkInterrupt()
      return ColumnStatistics(
        id: column.id, values: sample.compactMap { $0[position] }, sampleRows: sample.count, tableRows: Double(count),
        detail: max(1, min(50, 1_600 / width)))
    }
    return TableStatistics(table: table.oid, rows: Double(count), columns: columns)
  }
}
