import FSAPI
import FSSQLFunctions
import FSSQLSession
import FSSQLTypes
import FSSchema

/// The functions of `pg_stat_statements`, which add up the rows that `fs_statement_statistics` has for each node.
enum StatementStatisticsExtension {
  private struct Key: Hashable {
    let user: String
    let database: Name
    let fingerprint: Int64
  }

  private struct Totals {
    let key: Key
    let query: String
    var calls: Int64 = 0
    var rows: Int64 = 0
    var totalMilliseconds = 0.0
    var maxMilliseconds = 0.0
    var minMilliseconds = Double.infinity
    /// The sum of the squares of the durations, in ms².
    var squares = 0.0
  }

  private static let fields: [Field] = {
    let measures = """
      queryid query plans total_plan_time min_plan_time max_plan_time mean_plan_time stddev_plan_time calls total_exec_time
      min_exec_time max_exec_time mean_exec_time stddev_exec_time rows shared_blks_hit shared_blks_read shared_blks_dirtied
      shared_blks_written local_blks_hit local_blks_read local_blks_dirtied local_blks_written temp_blks_read
      temp_blks_written blk_read_time blk_write_time temp_blk_read_time temp_blk_write_time wal_records wal_fpi wal_bytes
      jit_functions jit_generation_time jit_inlining_count jit_inlining_time jit_optimization_count jit_optimization_time
      jit_emission_count jit_emission_time
      """
    let types: [String: SQLType] = ["query": .text, "wal_bytes": .numeric]
    var fields: [Field] = [Field("userid", .oid), Field("dbid", .oid), Field("toplevel", .bool)]
    for name in measures.split(whereSeparator: { $0.isWhitespace }).map({ String($0) }) {
      fields.append(Field(name, types[name] ?? (name.hasSuffix("_time") ? .float8 : .int8)))
    }
    return fields
  }()

  static var functions: FunctionTable {
    var table = FunctionTable()
    let listing = Function.Body.rows(fields: fields) { call in
      var iterator = try rows(
        showsText: call[0].isTrue, call.session.node, call.session.access, call.session.notices, call.session
      ).makeIterator()
      return { iterator.next() }
    }
    table.add("pg_stat_statements", [.bool], .record, .volatile, body: listing)
    table.add("pg_stat_statements_reset", [.oid, .oid, .int8], .void, .volatile, optional: 3) { call in
      try call.session.access.require(.administration, to: "reset statistics")
      guard call.values.allSatisfy({ $0.int == 0 }) else {
        throw SQLError.unsupported("resetting only some statements", hint: "Call pg_stat_statements_reset().")
      }
      _ = try ClusterReport(.resetStatementStatistics, call.session.node, call.session.notices)
      return .bytes([])
    }
    return table
  }

  /// Returns the statements that the current role may see.
  private static func totals(_ node: NodeClient, _ access: SessionAccess, _ notices: Notices) throws -> [Totals] {
    var list: [Totals] = []
    var positions: [Key: Int] = [:]
    for record in try ClusterReport(.statementStatistics, node, notices).records() {
      guard let user = record.text("user_name"), access.canSee(rowOf: user) else { continue }
      let key = Key(
        user: user, database: Name(record.text("database") ?? ""), fingerprint: record.integer("fingerprint") ?? 0)
      let position = positions[key] ?? list.count
      positions[key] = position
      if position == list.count { list.append(Totals(key: key, query: record.text("query") ?? "")) }
      list[position].calls += record.integer("calls") ?? 0
      list[position].rows += record.integer("rows") ?? 0
      let times = record.row(["total_ms", "max_ms", "min_ms", "squares_ms"].map { Field($0, .float8) })
      guard case .float(let total)? = times["total_ms"], case .float(let longest)? = times["max_ms"] else { continue }
      list[position].totalMilliseconds += total
      list[position].maxMilliseconds = max(list[position].maxMilliseconds, longest)
      // A node of release 1.2 does not report these.
      guard case .float(let shortest)? = times["min_ms"], case .float(let squares)? = times["squares_ms"] else {
        continue
      }
      list[position].minMilliseconds = min(list[position].minMilliseconds, shortest)
      list[position].squares += squares
    }
    return list
  }

  /// The counters of PostgreSQL's buffers, log, planner and compiler are zero.
  private static func rows(
    showsText: Bool, _ node: NodeClient, _ access: SessionAccess, _ notices: Notices, _ context: any TypeContext
  ) throws -> [[Datum]] {
    let databases = try node.databases()
    let zeros: [Datum] = try fields.map { try TextFormat.parse(Array("0".utf8), as: $0.type, context) }
    return try totals(node, access, notices).map { (entry: Totals) -> [Datum] in
      let database: OID = databases.first { $0.name === entry.key.database.text }?.oid ?? 0
      let mean: Double = entry.totalMilliseconds / Double(max(entry.calls, 1))
      let variance: Double = entry.squares / Double(max(entry.calls, 1)) - mean * mean
      let known: [String: Datum] = [
        "userid": SystemView.roleOID(entry.key.user), "dbid": .integer(database), "toplevel": .bool(true),
        "queryid": .int(entry.key.fingerprint), "query": showsText ? .text(entry.query) : .null,
        "calls": .int(entry.calls), "rows": .int(entry.rows), "total_exec_time": .float(entry.totalMilliseconds),
        "max_exec_time": .float(entry.maxMilliseconds), "mean_exec_time": .float(mean),
        "min_exec_time": .float(min(entry.minMilliseconds, mean)),
        "stddev_exec_time": .float(entry.calls > 1 ? max(0, variance).squareRoot() : 0),
      ]
      return zip(fields, zeros).map { known[$0.name] ?? $1 }
    }
  }
}
