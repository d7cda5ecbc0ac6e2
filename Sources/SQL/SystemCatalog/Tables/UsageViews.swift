import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

extension SystemTable {
  /// The statistics views. System tables are computed and not stored, so the views for `sys` are empty.
  static let usageTables: [SystemTable] = {
    let keys: Keys = ["schemaname": .containingSchemaName, "relname": .relationName]
    var tables: [SystemTable] = [
      measured("pg_stat_database", keys: [:]) { try $0.databases() },
      measured("pg_stats", keys: ["schemaname": .containingSchemaName, "tablename": .relationName]) {
        try $0.distributions()
      },
    ]
    for scope in ["all", "user", "sys"] {
      let isEmpty = scope == "sys"
      for family in ["stat", "statio"] {
        tables.append(measured("pg_\(family)_\(scope)_tables", keys: keys) { isEmpty ? [] : try $0.tableRows() })
        tables.append(measured("pg_\(family)_\(scope)_indexes", keys: keys) { isEmpty ? [] : try $0.indexRows() })
      }
      tables.append(
        measured("pg_stat_xact_\(scope)_tables", keys: keys) { isEmpty ? [] : $0.unmeasuredTableRows() })
      tables.append(measured("pg_statio_\(scope)_sequences", keys: keys) { isEmpty ? [] : $0.sequenceRows() })
    }
    return tables
  }()

  /// What FileStore does not measure is null, because a zero would be a wrong answer.
  private static func measured(
    _ name: String, keys: Keys, _ rows: @escaping @Sendable (UsageViews) throws -> [Row]
  )
    -> SystemTable
  {
    SystemTable(name, keys: keys) { view in
      try rows(UsageViews(view: view)).map { known -> Row in
        var row = known
        for column in view.wantedColumns where row[column] == nil { row[column] = Datum.null }
        return row
      }
    }
  }
}

/// Computes the statistics views from the `UsageCounters` of all nodes, and from the results of ANALYZE.
struct UsageViews {
  typealias Row = SystemTable.Row

  /// The reports of the nodes.
  private struct Counts {
    /// By relation or database. Never iterated.
    var records: [Int64: [ClusterReport.Record]] = [:]

    func values(_ name: String, of oid: OID) -> [Int64] { records[Int64(oid)]?.compactMap { $0.integer(name) } ?? [] }
    func sum(_ name: String, of oid: OID) -> Int64 { values(name, of: oid).reduce(0, &+) }
  }

  let view: SystemView
  /// Temporary tables of different sessions share their OIDs, and so their counters.
  private var tables: [TableDescriptor] { view.sources.tables.filter { !$0.oid.isTemporary } }

  /// A table with more rows than this is analyzed automatically.
  private static let countedRowsMax = 500

  private func counts(of pairs: [OID]) throws -> Counts {
    var counts = Counts()
    for start in stride(from: 0, to: pairs.count, by: DiagnosticRequest.numbersMax) {
      try view.node.checkInterrupt()
      let argument = DiagnosticRequest.argument(listing: Array(pairs[start...].prefix(DiagnosticRequest.numbersMax)))
      for record in try ClusterReport(.usage, argument: argument, warns: start == 0, view.node, view.notices).records()
      {
        counts.records[record.integer("oid") ?? 0, default: []].append(record)
      }
    }
    return counts
  }

  private func countsOfRelations() throws -> Counts {
    let oids: [OID] = tables.flatMap { table in [table.oid] + table.allIndexes.map { $0.oid } }
    return try counts(of: oids.flatMap { [view.identity.database.oid, $0] })
  }

  private func naming(_ relation: Relation) -> Row {
    let (oid, schema, name) = relation.identity
    return ["relid": .integer(oid), "schemaname": view.schemaName(schema), "relname": .text(name)]
  }

  func databases() throws -> [Row] {
    let databases = try view.node.databases()
    let counts = try counts(of: databases.flatMap { [$0.oid, 0] })
    let sessions = try ClusterReport(.activity, warns: false, view.node, view.notices).records("sessions")
    return databases.map { database in
      var row: Row = ["datid": .integer(database.oid), "datname": .text(database.name)]
      row["numbackends"] = .integer(sessions.count { $0.text("datname") === database.name })
      for name in ["xact_commit", "xact_rollback"] { row[name] = .int(counts.sum(name, of: database.oid)) }
      return row
    }
  }

  func tableRows() throws -> [Row] {
    let counts = try countsOfRelations()
    return try tables.map { table in
      var row = naming(.table(table))
      row["seq_scan"] = .int(counts.sum("scans", of: table.oid))
      let indexScans: [Int64] = table.allIndexes.map { counts.sum("scans", of: $0.oid) }
      if !indexScans.isEmpty { row["idx_scan"] = .int(indexScans.reduce(0, &+)) }
      for name in ["n_tup_ins", "n_tup_upd", "n_tup_del", "analyze_count", "autoanalyze_count"] {
        row[name] = .int(counts.sum(name, of: table.oid))
      }
      for name in ["last_analyze", "last_autoanalyze"] {
        row[name] = counts.values(name, of: table.oid).filter { $0 != 0 }.max().map(Datum.int)
      }
      if view.wantedColumns.contains("n_live_tup") { row["n_live_tup"] = .int(try liveRows(of: table, counts)) }
      return row
    }
  }

  /// Counts the rows of a small table. For another one, returns the result of ANALYZE, or until then the balance of the writes.
  private func liveRows(of table: TableDescriptor, _ counts: Counts) throws -> Int64 {
    try view.node.checkInterrupt()
    let range = try view.transaction.layout(of: table.ignoringCollatorVersions).wholeRange
    let page = try view.node.autonomously { try $0.execute([.scan(range, limit: Self.countedRowsMax, .never)])[0].page }
    guard page.rest != nil else { return Int64(page.rows.count) }
    let analyzed = view.catalog.stored.statistics(of: table.oid).flatMap { Int64(exactly: $0.rows.rounded()) }
    let written = counts.sum("n_tup_ins", of: table.oid) &- counts.sum("n_tup_del", of: table.oid)
    return max(Int64(page.rows.count), analyzed ?? written)
  }

  func indexRows() throws -> [Row] {
    let counts = try countsOfRelations()
    return tables.flatMap { table in
      table.allIndexes.map { index -> Row in
        var row = naming(.table(table))
        row["indexrelid"] = .integer(index.oid)
        row["indexrelname"] = .text(index.name)
        row["idx_scan"] = .int(counts.sum("scans", of: index.oid))
        return row
      }
    }
  }

  func unmeasuredTableRows() -> [Row] { tables.map { naming(.table($0)) } }
  func sequenceRows() -> [Row] { view.sources.sequences.map { naming(.sequence($0)) } }

  /// Returns the rows of `pg_stats` for the columns that the user may read in all rows. The planner keeps only the starts of common values and
  /// of bounds, so those are not shown.
  func distributions() throws -> [Row] {
    let principal = try view.principal
    var rows: [Row] = []
    for table in view.sources.tables {
      let guarded = view.catalog.stored.logicalTable(of: table)
      guard principal.policies(of: guarded, in: view.identity.database.oid) == nil else { continue }
      let object = view.access.securable(.table(table))
      guard let statistics = view.catalog.stored.statistics(of: table.oid), statistics.rows > 0 else { continue }
      for known in statistics.columns where principal.privileges(on: object, column: known.id).contains(.select) {
        guard let column = table.columns.first(where: { $0.id == known.id }) else { continue }
        // A number of values that is likely to grow with the table is shown as a negative share of its rows.
        let share = known.distinctValues / statistics.rows
        let distinct: Double = share > 0.1 ? -share : known.distinctValues
        rows.append([
          "schemaname": view.schemaName(table.schema), "tablename": .text(table.name), "attname": .text(column.name),
          "inherited": .bool(false), "null_frac": .float(Double(Float(known.nullShare))),
          "n_distinct": .float(Double(Float(distinct))),
        ])
      }
    }
    return rows
  }
}
