import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// ANALYZE: counts or estimates a table's rows, summarizes a random sample of them, and stores the result in the catalog.
struct TableAnalyzer {
  private let editor: SchemaEditor

  /// The statistics of a table are one row of the catalog.
  private static let bytesMax = 768 << 10

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// No targets mean all tables. A table's columns are analyzed together, also if only some are listed.
  func analyze(_ targets: [Syntax.MaintenanceTarget]) throws {
    try editor.begin("ANALYZE")
    let relations =
      targets.isEmpty
      ? editor.names.catalog.tables.map(Relation.table) : try targets.map(resolve).flatMap(withPartitions)
    for case .table(let table) in relations {
      if try mayMaintain(table) {
        try analyze(table.oid)
      } else {
        editor.notices.add(
          "skipping \"\(table.name)\" --- only table or database owner can analyze it", .warning, severity: .warning)
      }
    }
  }

  private func mayMaintain(_ table: TableDescriptor) throws -> Bool {
    let objects = [
      editor.access.securable(guarding: .table(table), editor.names.catalog), Securable(editor.transaction.database),
    ]
    return try editor.access.allows { objects.contains(where: $0.maintains) }
  }

  /// Implements `DefinitionCommands.changeStatistics`.
  func change(statisticsOf name: Syntax.Name, _ change: (Relation, inout TableStatistics) throws -> Void) throws {
    try editor.begin("a change of statistics")
    try editor.node.require(.fourth, for: "restoring or clearing statistics")
    if let error = editor.names.missingSchema(of: name) { throw error }
    let found = try editor.names.relation(name)
    try editor.access.authorize(editor.names.usage(ofSchemaOf: found, in: editor.transaction.database))
    let table: TableDescriptor
    switch found {
    case .table(let own), .index(_, let own): table = own
    case .system: throw SQLError.unsupported("changing the statistics of a system table")
    case .view, .sequence: throw SQLError(.wrongObjectType, "cannot modify statistics for relation \"\(name.name)\"")
    }
    guard try mayMaintain(table) else {
      throw SQLError(.insufficientPrivilege, "permission denied for table \(table.name)")
    }
    try editor.lock([.object(table.oid)], SessionLock(.shareUpdateExclusive))
    guard let relation = editor.names.catalog.relation(found.identity.oid) else { throw SQLError.droppedConcurrently }
    let old = editor.names.catalog.stored.statistics(of: table.oid)
    var new = old ?? TableStatistics(table: table.oid, rows: -1, columns: [])
    try change(relation, &new)
    if new.knownRows == nil, new.columns.isEmpty, new.groups?.isEmpty != false {
      if old != nil { try editor.write(.statistics(table.oid), nil) }
    } else if old?.json != new.json {
      try store(new, of: table, waits: true)
    }
    try editor.refresh()
  }

  private func withPartitions(_ relation: Relation) -> [Relation] {
    let stored = editor.names.catalog.stored
    if !stored.isCheapToChange(.object(relation.identity.oid)) { editor.node.leaveLane() }
    return [relation] + stored.descendants(of: relation.identity.oid).map(Relation.table)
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
    try editor.transaction.confirmCatalogAtSnapshot()
    guard let table = try editor.statement.names().catalog.table(oid) else { return }
    let statistics = try statistics(of: table)
    try editor.lock([.object(oid)], SessionLock(waits ? .shareUpdateExclusive : .accessShare))
    guard editor.names.catalog.table(oid) != nil else { return }
    try store(statistics, of: table, waits: waits)
    editor.statement.usage(of: oid).noteAnalysis(at: editor.statement.clockTime, isAutomatic: !waits)
    try editor.refresh()
  }

  private func store(_ statistics: TableStatistics, of table: TableDescriptor, waits: Bool) throws {
    let oid = table.oid
    var entry = CatalogEntry.statistics(statistics)
    var json = entry.json
    if json.count > Self.bytesMax || !editor.transaction.definitions.hasSpace(forStatistics: json, of: oid) {
      entry = .statistics(statistics.summary)
      json = entry.json
      editor.notices.add(
        "the statistics of \"\(table.name)\" have no histograms, because they are too large or the setting catalog-memory is too low",
        .warning, severity: .warning)
    }
    try editor.write(.statistics(oid), json, source: entry, waits: waits)
  }

  private func statistics(of table: TableDescriptor) throws -> TableStatistics {
    let sample = try TableSample(of: table, editor)
    var result = TableStatistics(table: table.oid, rows: Double(sample.tableRows), columns: [])
    if !sample.expressions.isEmpty { result.expressions = sample.expressions.map { $0.text } }
    let ids = table.columns.map { $0.id } + sample.expressions.indices.map { TableStatistics.id(ofExpressionAt: $0) }
    for case (let id, let values?) in zip(ids, sample.values) {
      try editor.node.checkInterrupt()
      let detail = TableStatistics.detail(columnCount: ids.count)
      result.columns.append(ColumnStatistics(id: id, sample: values, tableRows: result.rows, detail: detail))
    }
    for (object, definition) in editor.names.catalog.statisticsObjects(of: table.oid) where definition.target != 0 {
      let keys = definition.columns + definition.expressions.compactMap { result.id(ofExpression: $0.text) }
      let values: [[SampledValue]] = keys.compactMap { key in ids.firstIndex(of: key).flatMap { sample.values[$0] } }
      guard values.count > 1, values.count == keys.count, sample.tableRows > 0 else { continue }
      let group = try GroupStatistics(
        object.oid, definition, keys: keys, sample: values, tableRows: result.rows,
        checkInterrupt: editor.node.checkInterrupt)
      result.groups = (result.groups ?? []) + [group]
    }
    return result
  }
}
