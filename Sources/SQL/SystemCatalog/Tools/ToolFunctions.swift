import FSSQLCatalog
import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

/// The functions that administration and monitoring tools call in place of system views.
enum ToolFunctions {
  static func add(to table: inout FunctionTable) {
    addFunctionsOfViews(to: &table)
    addServerState(to: &table)
    addStatistics(to: &table)
    addInformationSchemaHelpers(to: &table)
    table.addInquiriesWithoutGrants()
    AccessItemFunctions.add(to: &table)
  }

  /// Adds a function without arguments that returns rows. The columns are given as `name:type`.
  private static func addRows(
    _ name: String, _ columns: [Substring], _ traits: Function.Traits, to table: inout FunctionTable,
    _ rows: @escaping @Sendable (Call, [Field]) throws -> [[Datum]]
  ) {
    let fields = columns.map(PostgresTables.field)
    let body = Function.Body.rows(fields: fields) { call in
      var iterator = try rows(call, fields).makeIterator()
      return { iterator.next() }
    }
    table.add(name, [], .record, traits, body: body)
  }

  private static func addFunctionsOfViews(to table: inout FunctionTable) {
    let views = [
      ("pg_show_all_settings", "pg_settings"), ("pg_available_extensions", "pg_available_extensions"),
      ("pg_available_extension_versions", "pg_available_extension_versions"),
    ]
    for (name, view) in views {
      let columns = PostgresTables.table(named: view)?.columns.filter { !$0.hasPrefix("installed") } ?? []
      addRows(name, columns, .stable, to: &table) { call, fields in
        call.session.leaveLane()
        return try SystemTableVersions.of(.v15).table(SystemTableVersions.byName[view] ?? 0).values(
          of: fields, call.session)
      }
    }
  }

  private static func addServerState(to table: inout FunctionTable) {
    // A standby always applies what it receives.
    let pauseStates: [(name: String, type: SQLType, value: Datum)] = [
      ("pg_is_wal_replay_paused", .bool, .bool(false)), ("pg_get_wal_replay_pause_state", .text, .text("not paused")),
    ]
    for (name, type, value) in pauseStates {
      table.add(name, [], type, .volatile) { call in
        guard call.session.node.isStandby else {
          throw SQLError(
            .objectNotInPrerequisiteState, "recovery is not in progress", hint: "Call \(name) only on a standby.")
        }
        return value
      }
    }
    table.add("pg_last_xact_replay_timestamp", [], .timestamptz, .volatile) { _ in .null }
    table.add("pg_stat_get_snapshot_timestamp", [], .timestamptz, .stable) { _ in .null }
    table.add("pg_conf_load_time", [], .timestamptz, .stable) { MonitoringViews.startTime(of: $0.session.node) }
    table.add("pg_current_logfile", [.text], .text, [.volatile, .acceptsNull], optional: 1) { call in
      try call.session.access.require("permission denied for function pg_current_logfile") { $0.has(.monitor) }
      return .null
    }
    // FileStore has none of these directories.
    for name in ["waldir", "archive_statusdir", "logdir", "logicalmapdir", "logicalsnapdir"].map({ "pg_ls_" + $0 }) {
      addRows(name, fileColumns, .volatile, to: &table) { call, _ in
        try call.session.access.require("permission denied for function \(name)") { $0.has(.monitor) }
        return []
      }
    }
    let files = Function.Body.rows(fields: fileColumns.map(PostgresTables.field)) { call in
      var iterator = try temporaryFiles(call).makeIterator()
      return { iterator.next() }
    }
    table.add("pg_ls_tmpdir", [.oid], .record, .volatile, optional: 1, body: files)
  }

  private static let fileColumns: [Substring] = ["name:text", "size:int8", "modification:timestamptz"]

  /// Implements `pg_ls_tmpdir`. The files have no names, so each of this node's sessions has one row for all of its files.
  private static func temporaryFiles(_ call: Call) throws -> [[Datum]] {
    try call.session.access.require("permission denied for function pg_ls_tmpdir") { $0.has(.monitor) }
    if let tablespace = call.optional(0)?.int, tablespace != Int64(SystemTable.defaultTablespace) {
      throw SQLError(.undefinedObject, "tablespace with OID \(tablespace) does not exist")
    }
    let now = Datum.int(call.session.node.clockTime)
    return call.session.statement.spillSpace.sessions.enumerated().map { number, session -> [Datum] in
      [.text("pgsql_tmp\(session.owner.processID).\(number)"), .integer(session.bytes), now]
    }
  }

  /// Adds the functions that return one column of a statistics view for one OID.
  private static func addStatistics(to table: inout FunctionTable) {
    let ofRelations: [(function: String, column: String)] = [
      ("tuples_inserted", "n_tup_ins"), ("tuples_updated", "n_tup_upd"), ("tuples_deleted", "n_tup_del"),
      ("live_tuples", "n_live_tup"), ("dead_tuples", "n_dead_tup"), ("tuples_hot_updated", "n_tup_hot_upd"),
      ("mod_since_analyze", "n_mod_since_analyze"), ("ins_since_vacuum", "n_ins_since_vacuum"),
      ("tuples_returned", "seq_tup_read"), ("tuples_fetched", "idx_tup_fetch"), ("numscans", "seq_scan"),
      ("blocks_fetched", "heap_blks_read"), ("blocks_hit", "heap_blks_hit"),
    ]
    for (function, column) in ofRelations {
      table.add("pg_stat_get_" + function, [.oid], .int8, .stable) { try statistic(column, $0) ?? .int(0) }
    }
    for work in ["vacuum", "autovacuum", "analyze", "autoanalyze"] {
      table.add("pg_stat_get_\(work)_count", [.oid], .int8, .stable) { try statistic(work + "_count", $0) ?? .int(0) }
      table.add("pg_stat_get_last_\(work)_time", [.oid], .timestamptz, .stable) {
        try statistic("last_" + work, $0) ?? .null
      }
    }
    let ofDatabases: [(function: String, column: String)] = [
      ("numbackends", "numbackends"), ("xact_commit", "xact_commit"), ("xact_rollback", "xact_rollback"),
      ("blocks_fetched", "blks_read"), ("blocks_hit", "blks_hit"), ("tuples_returned", "tup_returned"),
      ("tuples_fetched", "tup_fetched"), ("tuples_inserted", "tup_inserted"), ("tuples_updated", "tup_updated"),
      ("tuples_deleted", "tup_deleted"), ("temp_files", "temp_files"), ("temp_bytes", "temp_bytes"),
      ("deadlocks", "deadlocks"), ("checksum_failures", "checksum_failures"), ("stat_reset_time", "stats_reset"),
    ]
    for (function, column) in ofDatabases {
      let type: SQLType = column == "numbackends" ? .int4 : column == "stats_reset" ? .timestamptz : .int8
      table.add("pg_stat_get_db_" + function, [.oid], type, .stable) { call in
        call.session.leaveLane()
        let rows = try UsageViews(view: SystemView(session: call.session, names: call.session.names())).databases()
        guard let row = rows.first(where: { $0["datid"] == call[0] }), let value = row[column] else {
          return type == .timestamptz ? .null : .int(0)
        }
        // The blocks that were fetched include those that were found in the cache.
        return column == "blks_read" ? .int(value.int &+ (row["blks_hit"]?.int ?? 0)) : value
      }
    }
  }

  /// Returns nil for what is not measured.
  private static func statistic(_ column: String, _ call: Call) throws -> Datum? {
    call.session.leaveLane()
    var view = SystemView(session: call.session, names: try call.session.names())
    let oid = OID(call[0].int)
    view.wantedColumns = [column]
    guard case .index(_, let table)? = view.catalog.relation(oid) else {
      view.sources = RowSources(view.catalog, only: [oid])
      // The rows that are fetched through an index count for that index.
      return column == "idx_tup_fetch" ? nil : try UsageViews(view: view).tableRows().first?[column]
    }
    view.sources = RowSources(view.catalog, only: [table.oid])
    let ofIndex = column == "seq_scan" ? "idx_scan" : column == "seq_tup_read" ? "idx_tup_read" : column
    return try UsageViews(view: view).indexRows().first { $0["indexrelid"] == call[0] }?[ofIndex]
  }

  private static func addInformationSchemaHelpers(to table: inout FunctionTable) {
    // The arguments are a row of `pg_attribute`, and that of its type. For a domain, the result describes the base type.
    let properties: [(name: String, own: String, ofBase: String, type: SQLType)] = [
      ("_pg_truetypid", "atttypid", "typbasetype", .oid), ("_pg_truetypmod", "atttypmod", "typtypmod", .int4),
    ]
    for (name, own, ofBase, type) in properties {
      table.add(name, [.record, .record], type) { call in
        func field(_ wanted: String, of position: Int, _ type: SQLType) throws -> Datum {
          guard case .record(let record) = call[position],
            let index = record.fields.firstIndex(where: { $0.name === wanted && $0.type == type })
          else { throw SQLError(.datatypeMismatch, "\(name) takes a row of pg_attribute and a row of pg_type") }
          return record.values[index]
        }
        return try field("typtype", of: 1, .byte) == .text("d") ? field(ofBase, of: 1, type) : field(own, of: 0, type)
      }
    }
    table.add("_pg_index_position", [.oid, .int2], .int4, .stable) { call in
      guard case .index(let index, _)? = try call.session.names().catalog.relation(OID(call[0].int)) else {
        return .null
      }
      let ids: [UInt16] = index.columns.map(\.id) + index.included
      return ids.firstIndex { Int64($0) == call[1].int }.map { Datum.integer($0 + 1) } ?? .null
    }
    table.add("_pg_interval_type", [.oid, .int4], .text) { call in
      guard call[0].int == Int64(SQLType.interval.oid) else { return .null }
      let schema = try InformationSchema(SystemView(session: call.session, names: call.session.names()))
      return schema.dimensions(.interval, Int32(call[1].int))["interval_type"] ?? .null
    }
  }
}
