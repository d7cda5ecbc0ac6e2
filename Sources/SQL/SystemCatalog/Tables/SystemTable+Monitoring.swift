import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema

// The system tables that gather their rows from all nodes (Docs/Operating/Statements.md).

extension SystemTable {
  static let monitoringTables: [SystemTable] = [
    gathered(
      12_100, "fs_statement_statistics", .statementStatistics,
      """
      node:text database:name user_name:name query:text fingerprint:int8 calls:int8 errors:int8 retries:int8 rows:int8
      total_ms:float8 mean_ms:float8 p99_ms:float8 max_ms:float8 cache_hits:int8 last_call:timestamptz
      cross_group_calls:int8 plan_id:int8 plan_changes:int8 previous_plan_id:int8 last_plan_change:timestamptz
      """),
    gathered(
      12_101, "fs_slow_statements", .slowStatements,
      """
      node:text started_at:timestamptz duration_ms:float8 database:name user_name:name query:text rows:int8 sqlstate:text
      fingerprint:int8 pid:int4 retries:int8 plan_id:int8
      """),
    gathered(12_102, "fs_events", .events, "time:timestamptz node:text severity:text kind:text message:text"),
    table(
      12_103, "pg_stat_activity",
      """
      datid datname:name pid:int4 leader_pid:int4 usesysid usename:name application_name:text client_addr:inet
      client_hostname:text client_port:int4 backend_start:timestamptz xact_start:timestamptz query_start:timestamptz
      state_change:timestamptz wait_event_type:text wait_event:text state:text backend_xid:xid backend_xmin:xid
      query_id:int8 query:text backend_type:text node:text
      """, rows: sessions),
    table(
      12_104, "fs_transactions",
      "node:text id:text pid:int4 user_name:name isolation:text state:text age_ms:float8 locks:int8 written_bytes:int8",
      rows: transactions),
    table(
      12_105, "fs_lock_waits",
      "node:text transaction_id:text pid:int4 user_name:name table_name:text wait_ms:float8 blocked_by:_text blocking_pids:_int4",
      rows: lockWaits),
    SystemTable("pg_stat_progress_copy", rows: copies),
    LockListing.table,
    TenantListing.table,
  ]

  private static func table(
    _ oid: OID, _ name: String, _ columns: String, rows: @escaping @Sendable (SystemView, [Field]) throws -> [Row]
  ) -> SystemTable {
    let fields = SystemTable(oid, name, columns) { _ in [] }.descriptor.columns
    return SystemTable(oid, name, columns) { try rows($0, fields) }
  }

  /// Returns a table whose rows are those of the nodes' reports.
  private static func gathered(_ oid: OID, _ name: String, _ kind: DiagnosticRequest.Kind, _ columns: String)
    -> SystemTable
  {
    table(oid, name, columns) { view, columns in
      try ClusterReport(kind, view.node, view.notices).records().filter {
        view.access.canSee(rowOf: $0.text("user_name"))
      }.map {
        Row($0.row(columns))
      }
    }
  }

  @Sendable private static func sessions(_ view: SystemView, _ columns: [Field]) throws -> [Row] {
    let activity = try ClusterActivity(view.node, view.notices)
    let databases = try view.node.databases()
    let awaited = Dictionary(activity.locks.map { (activity.processID(ofLock: $0), LockTarget($0).kind) }) { first, _ in
      first
    }
    return activity.sessions.filter { view.access.canSee(rowOf: $0.text("usename")) }.map { record in
      var row = Row(record.row(columns))
      row["datid"] = databases.first { $0.name === record.text("datname") }.map { .integer($0.oid) } ?? .null
      row["usesysid"] = record.text("usename").map(SystemView.roleOID) ?? .null
      row["client_addr"] = record.text("client_addr").map(SessionEndpoints.address) ?? .null
      row["backend_type"] = .text(record.text("sender_state") == nil ? "client backend" : "walsender")
      if record.text("state") != "active" {
        (row["wait_event_type"], row["wait_event"]) = (.text("Client"), .text("ClientRead"))
      } else if case let processID = record.integer("pid"),
        awaited[processID] != nil || !activity.waits(of: processID).isEmpty
      {
        row["wait_event_type"] = .text("Lock")
        // A node of release 1.0 does not report the kind.
        row["wait_event"] = .text((awaited[processID] ?? .tuple).rawValue)
      }
      return row
    }
  }

  /// As in PostgreSQL, every user sees that a session is copying, but only its process and its database unless it may monitor it.
  @Sendable private static func copies(_ view: SystemView) throws -> [Row] {
    let databases = try view.node.databases()
    return try ClusterReport(.activity, view.node, view.notices).records("sessions").compactMap { record -> Row? in
      guard let command = record.text("command") else { return nil }
      func number(_ name: String) -> Datum { record.integer(name).map(Datum.int) ?? .null }
      let details: [String: Datum] = [
        "relid": number("relid"), "command": .text(command), "type": .text("PIPE"),
        "bytes_processed": number("bytes_processed"), "bytes_total": .int(0),
        "tuples_processed": number("tuples_processed"), "tuples_excluded": .int(0),
      ]
      let isVisible = view.access.canSee(rowOf: record.text("usename"))
      var row = Row(isVisible ? details : details.mapValues { _ in Datum.null })
      row["pid"] = number("pid")
      row["datid"] = databases.first { $0.name === record.text("datname") }.map { .integer($0.oid) } ?? .null
      row["datname"] = record.text("datname").map(Datum.text) ?? .null
      return row
    }
  }

  @Sendable private static func transactions(_ view: SystemView, _ columns: [Field]) throws -> [Row] {
    let activity = try ClusterActivity(view.node, view.notices)
    let idle = Set(activity.sessions.filter { $0.text("state") != "active" }.compactMap { $0.integer("pid") })
    return activity.transactions.filter { view.access.canSee(rowOf: $0.text("user_name")) }.map { record in
      var row = Row(record.row(columns))
      // The coordinator counts a session's transaction as running for its whole life.
      if record.integer("pid").map(idle.contains) == true { row["state"] = .text("idle") }
      return row
    }
  }

  @Sendable private static func lockWaits(_ view: SystemView, _ columns: [Field]) throws -> [Row] {
    let activity = try ClusterActivity(view.node, view.notices)
    let names = StorageNames(within: view.node)
    return activity.lockWaits.compactMap { wait in
      let waiter = activity.waiter(of: wait)
      guard view.access.canSee(rowOf: waiter?.text("user_name")) else { return nil }
      var row = Row(wait.row(columns))
      row["pid"] = waiter?.integer("pid").map(Datum.int) ?? .null
      row["user_name"] = waiter?.text("user_name").map(Datum.text) ?? .null
      row["table_name"] =
        wait.text("table_name").map { KeyValueTable.isMetadata($0) ? .null : .text(names.name(of: $0)) } ?? .null
      row["blocked_by"] = .list(wait.texts("blocked_by").map(Datum.text), of: .text)
      row["blocking_pids"] = activity.blockingProcessIDs([wait])
      return row
    }
  }
}
