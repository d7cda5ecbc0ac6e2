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
      addRows(name, ["name:text", "size:int8", "modification:timestamptz"], .volatile, to: &table) { call, _ in
        try call.session.access.require("permission denied for function \(name)") { $0.has(.monitor) }
        return []
      }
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
      table.add("pg_stat_get_" + function, [.oid], .int8, .stable) { try statistic(column, $0) }
    }
    for work in ["vacuum", "autovacuum", "analyze", "autoanalyze"] {
      table.add("pg_stat_get_\(work)_count", [.oid], .int8, .stable) { try statistic(work + "_count", $0) }
      table.add("pg_stat_get_last_\(work)_time", [.oid], .timestamptz, .stable) { try statistic("last_" + work, $0) }
    }
    for column in ["numbackends", "xact_commit", "xact_rollback"] {
      table.add("pg_stat_get_db_" + column, [.oid], column == "numbackends" ? .int4 : .int8, .stable) { call in
        call.session.leaveLane()
        let rows = try UsageViews(view: SystemView(session: call.session, names: call.session.names())).databases()
        return rows.first { $0["datid"] == call[0] }?[column] ?? .int(0)
      }
    }
    let unmeasured = """
      blocks_fetched blocks_hit tuples_returned tuples_fetched tuples_inserted tuples_updated tuples_deleted temp_files
      temp_bytes deadlocks checksum_failures
      """
    for column in unmeasured.split(whereSeparator: \.isWhitespace) {
      table.add("pg_stat_get_db_\(column)", [.oid], .int8, .stable) { _ in .null }
    }
    table.add("pg_stat_get_db_stat_reset_time", [.oid], .timestamptz, .stable) { _ in .null }
  }

  /// Returns null for what is not measured.
  private static func statistic(_ column: String, _ call: Call) throws -> Datum {
    call.session.leaveLane()
    var view = SystemView(session: call.session, names: try call.session.names())
    let oid = OID(call[0].int)
    view.wantedColumns = [column]
    guard case .index(_, let table)? = view.catalog.relation(oid) else {
      view.sources = RowSources(view.catalog, only: [oid])
      return try UsageViews(view: view).tableRows().first?[column] ?? .null
    }
    guard column == "seq_scan" else { return .null }
    view.sources = RowSources(view.catalog, only: [table.oid])
    return try UsageViews(view: view).indexRows().first { $0["indexrelid"] == call[0] }?["idx_scan"] ?? .null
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
