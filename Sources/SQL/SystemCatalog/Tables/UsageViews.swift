import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

extension SystemTable {
  /// The statistics views. System tables are computed and not stored, so the views for `sys` are empty.
  static let usageTables: [SystemTable] = {
    let keys: Keys = ["schemaname": .containingSchemaName, "relname": .relationName]
    var tables: [SystemTable] = [measured("pg_stat_database", keys: [:]) { try $0.databases() }]
    for scope in ["all", "user", "sys"] {
      let isEmpty = scope == "sys"
      for family in ["stat", "statio"] {
        tables.append(measured("pg_\(family)_\(scope)_tables", keys: keys) { isEmpty ? [] : try $0.tableRows() })
        tables.append(measured("pg_\(family)_\(scope)_indexes", keys: keys) { isEmpty ? [] : try $0.indexRows() })
      }
      tables.append(
        measured("pg_stat_xact_\(scope)_tables", keys: keys) { isEmpty ? [] : $0.transactionRows() })
      tables.append(measured("pg_statio_\(scope)_sequences", keys: keys) { isEmpty ? [] : $0.sequenceRows() })
    }
    return tables
  }()

  /// A count that FileStore does not keep is zero, because tools read it into an integer (Docs/Decisions/0384).
  private static func measured(_ name: String, keys: Keys, _ rows: @escaping @Sendable (UsageViews) throws -> [Row])
    -> SystemTable
  {
    SystemTable(name, keys: keys) { try rows(UsageViews(view: $0)) }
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
    func latest(_ name: String, of oid: OID) -> Datum? { values(name, of: oid).filter { $0 != 0 }.max().map(Datum.int) }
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

  /// The first row is that of PostgreSQL's shared objects. It has the page caches, which do not tell the databases apart.
  func databases() throws -> [Row] {
    let databases = try view.node.databases()
    let counts = try counts(of: databases.flatMap { [$0.oid, 0] })
    let sessions = try ClusterReport(.activity, warns: false, view.node, view.notices).records("sessions")
    let storage = try StorageUsage(view, warns: false)
    let start = MonitoringViews.startTime(of: view.node)
    var shared: Row = ["datid": .int(0), "stats_reset": start]
    for name in ["blks_read", "blks_hit", "checksum_failures"] { shared[name] = .int(storage.sum(name)) }
    let own = databases.map { database -> Row in
      func sum(_ name: String) -> Int64 { counts.sum(name, of: database.oid) }
      var row: Row = ["datid": .integer(database.oid), "datname": .text(database.name)]
      row["numbackends"] = .integer(sessions.count { $0.text("datname") === database.name })
      for name in ["xact_commit", "xact_rollback", "deadlocks", "temp_files", "temp_bytes", "sessions"] {
        row[name] = .int(sum(name))
      }
      for name in ["session_time", "active_time", "idle_in_transaction_time"] {
        row[name] = .float(Double(sum(name)) / 1_000)
      }
      row["tup_returned"] = .int(sum("seq_tup_read") &+ sum("idx_tup_fetch"))
      row["tup_fetched"] = .int(sum("idx_tup_fetch"))
      row["tup_inserted"] = .int(sum("n_tup_ins"))
      row["tup_updated"] = .int(sum("n_tup_upd"))
      row["tup_deleted"] = .int(sum("n_tup_del"))
      row["stats_reset"] = counts.latest("stats_reset", of: database.oid) ?? start
      return row
    }
    return [shared] + own
  }

  /// As in PostgreSQL, a table without indexes has null for them.
  private func emptyRow(of table: TableDescriptor) -> Row {
    var row = naming(.table(table))
    guard table.allIndexes.isEmpty else { return row }
    for name in ["idx_scan", "idx_tup_fetch", "idx_blks_read", "idx_blks_hit"] { row[name] = Datum.null }
    return row
  }

  func tableRows() throws -> [Row] {
    let counts = try countsOfRelations()
    return try tables.map { table in
      func sum(_ name: String) -> Int64 { counts.sum(name, of: table.oid) }
      var row = emptyRow(of: table)
      row["seq_scan"] = .int(sum("scans"))
      for (column, name) in [("idx_scan", "scans"), ("idx_tup_fetch", "idx_tup_fetch")] where !table.allIndexes.isEmpty
      {
        row[column] = .int(table.allIndexes.reduce(0) { $0 &+ counts.sum(name, of: $1.oid) })
      }
      for name in ["seq_tup_read", "n_tup_ins", "n_tup_upd", "n_tup_del", "analyze_count", "autoanalyze_count"] {
        row[name] = .int(sum(name))
      }
      let changes: Int64 = sum("n_tup_ins") &+ sum("n_tup_upd") &+ sum("n_tup_del")
      row["n_mod_since_analyze"] = .int(max(0, changes &- sum("analyzed_changes")))
      for name in ["last_analyze", "last_autoanalyze"] { row[name] = counts.latest(name, of: table.oid) }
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
    let analyzed = view.catalog.stored.statistics(of: table.oid)?.knownRows.flatMap { Int64(exactly: $0.rounded()) }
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
        for name in ["idx_tup_read", "idx_tup_fetch"] { row[name] = .int(counts.sum("idx_tup_fetch", of: index.oid)) }
        return row
      }
    }
  }

  func transactionRows() -> [Row] {
    tables.map { table in
      let (inserts, updates, deletes) = view.transaction.rowChanges(in: table.oid)
      var row = emptyRow(of: table)
      row.assign(["n_tup_ins": .integer(inserts), "n_tup_upd": .integer(updates), "n_tup_del": .integer(deletes)])
      return row
    }
  }

  func sequenceRows() -> [Row] { view.sources.sequences.map { naming(.sequence($0)) } }
}
