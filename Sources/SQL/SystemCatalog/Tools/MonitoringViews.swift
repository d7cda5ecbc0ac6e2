import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// The views about connections, and about those parts of PostgreSQL that FileStore does not have.
///
/// Monitoring tools treat an error as an outage. So each view has the rows of a PostgreSQL server on which that part is switched off,
/// or has never done any work (Docs/SQL/SQL-tools.md).
enum MonitoringViews {
  typealias Row = SystemTable.Row

  static let tables: [SystemTable] = {
    var tables: [SystemTable] = [
      SystemTable("pg_stat_ssl", rows: encryption),
      SystemTable("pg_stat_gssapi") { view in
        try sessions(view).map { record -> Row in ["pid": record.integer("pid").map(Datum.int) ?? .null] }
      },
      SystemTable("pg_stat_database_conflicts") { view in
        try view.node.databases().map { database -> Row in
          ["datid": .integer(database.oid), "datname": .text(database.name)]
        }
      },
      // FileStore has a log, so zeros would be wrong.
      SystemTable("pg_stat_wal") { view in
        [Row(Dictionary(view.wantedColumns.map { ($0, Datum.null) }) { first, _ in first })]
      },
    ]
    for name in ["pg_stat_bgwriter", "pg_stat_archiver", "pg_stat_recovery_prefetch"] {
      tables.append(SystemTable(name) { [idleCounters($0)] })
    }
    for name in ["pg_stat_slru", "pg_file_settings", "pg_hba_file_rules", "pg_ident_file_mappings"] {
      tables.append(SystemTable(name) { _ in [] })
    }
    return tables
  }()

  /// The row of a process that has done nothing since the node started.
  static func idleCounters(_ view: SystemView) -> Row { ["stats_reset": startTime(of: view.node)] }

  static func startTime(of node: NodeClient) -> Datum {
    .int(node.engine.monitor.node.startedAt - Microseconds.unixEpoch)
  }

  /// The same sessions as in `pg_stat_activity`.
  private static func sessions(_ view: SystemView) throws -> [ClusterReport.Record] {
    try ClusterReport(.activity, view.node, view.notices).records("sessions").filter {
      view.access.canSee(rowOf: $0.text("usename"))
    }
  }

  @Sendable private static func encryption(_ view: SystemView) throws -> [Row] {
    try sessions(view).map { record -> Row in
      var row: Row = ["pid": record.integer("pid").map(Datum.int) ?? .null]
      // A node of release 1.1 does not report it.
      let version = record.text("tls_version")
      row["ssl"] = version.map { Datum.bool(!$0.isEmpty) } ?? Datum.null
      if let version, !version.isEmpty { row["version"] = .text(version) }
      row["cipher"] = record.text("tls_cipher").map(Datum.text)
      row["bits"] = record.integer("tls_bits").map(Datum.int) ?? Datum.null
      return row
    }
  }
}
