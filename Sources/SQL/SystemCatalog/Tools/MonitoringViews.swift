import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// The views about connections and the log, and about those parts of PostgreSQL that FileStore does not have.
///
/// Monitoring tools treat an error as an outage. So the view of such a part has the rows of a PostgreSQL server on which it is
/// switched off, or has never done any work (Docs/SQL/SQL-tools.md).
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
      SystemTable("pg_stat_wal") { view in
        let storage = try StorageUsage(view)
        var row = idleCounters(view)
        row["wal_records"] = .int(storage.sum("wal_records"))
        row["wal_bytes"] = .numeric(Numeric(UInt64(clamping: storage.sum("wal_bytes")), scale: 0))
        // Each write of the log is durable.
        for name in ["wal_write", "wal_sync"] { row[name] = .int(storage.sum("wal_write")) }
        return [row]
      },
      SystemTable("pg_stat_bgwriter") { [try checkpoints($0)] },
    ]
    for name in ["pg_stat_archiver", "pg_stat_recovery_prefetch"] {
      tables.append(SystemTable(name) { [idleCounters($0)] })
    }
    for name in [
      "pg_stat_slru", "pg_stat_progress_analyze", "pg_file_settings", "pg_hba_file_rules", "pg_ident_file_mappings",
    ] {
      tables.append(SystemTable(name) { _ in [] })
    }
    return tables
  }()

  /// The row of a process that has done nothing since the node started.
  private static func idleCounters(_ view: SystemView) -> Row { ["stats_reset": startTime(of: view.node)] }

  /// The row of `pg_stat_bgwriter` and of `pg_stat_checkpointer`.
  static func checkpoints(_ view: SystemView) throws -> Row {
    let count = Datum.int(try StorageUsage(view).sum("checkpoints_req"))
    return ["checkpoints_req": count, "num_requested": count, "stats_reset": startTime(of: view.node)]
  }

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

/// The work of the page caches and the logs of all running nodes, each since its start.
struct StorageUsage {
  /// One for each lane.
  private let records: [ClusterReport.Record]

  init(_ view: SystemView, warns: Bool = true) throws {
    records = try ClusterReport(.usage, warns: warns, view.node, view.notices).records()
  }

  func sum(_ name: String) -> Int64 { records.reduce(0) { $0 &+ ($1.integer(name) ?? 0) } }
}
