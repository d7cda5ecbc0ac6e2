import FSAPI
import FSSQLFunctions
import FSSQLSession
import FSSQLTypes
import Synchronization

// Functions that act on the sessions and statistics of all nodes.

extension FunctionTable {
  mutating func addMonitoringFunctions() {
    add("pg_cancel_backend", [.int4], .bool, .volatile) { try Self.signal(.cancelStatement, $0) }
    add("pg_terminate_backend", [.int4], .bool, .volatile) { try Self.signal(.terminateSession, $0) }
    add("pg_blocking_pids", [.int4], SQLType.int4.array ?? .anyArray, .volatile) { call in
      try call.session.monitoring.blockers(of: call[0].int, call.session.node, call.session.notices)
    }
    add("pg_stat_reset", [], .void, [.volatile, .acceptsNull]) { try Self.resetUsage($0) }
    add("pg_stat_reset_single_table_counters", [.oid], .void, .volatile) { try Self.resetUsage($0) }
    // Counts are visible at once, and a transaction keeps no copy of them.
    add("pg_stat_clear_snapshot pg_stat_force_next_flush", [], .void, [.volatile, .acceptsNull]) { _ in .bytes([]) }
    add("fs_reset_statement_statistics", [], .void, .volatile) { call in
      guard try call.session.access.allows({ $0.has(.administration) }) else {
        throw SQLError(.insufficientPrivilege, "permission denied for function fs_reset_statement_statistics")
      }
      _ = try ClusterReport(.resetStatementStatistics, call.session.node, call.session.notices)
      return .bytes([])
    }
  }

  private static func resetUsage(_ call: Call) throws -> Datum {
    try call.session.access.require(.administration, to: "reset statistics")
    let oids: [OID] = [call.session.identity.database.oid] + call.values.map { OID($0.int) }
    _ = try ClusterReport(
      .resetUsage, argument: DiagnosticRequest.argument(listing: oids), call.session.node, call.session.notices)
    let usage = call.session.statement.usage(of: 0)
    usage.lastReset.store(Int(call.session.node.clockTime), ordering: .relaxed)
    return .bytes([])
  }

  /// Returns whether the session was found. Throws 42501 if the caller may not signal it.
  private static func signal(_ kind: DiagnosticRequest.Kind, _ call: Call) throws -> Datum {
    let session = call.session
    let processID = call[0].int
    guard
      let target = try ClusterActivity(session.node, session.notices).sessions.first(where: {
        $0.integer("pid") == processID
      })
    else {
      session.notices.add("PID \(processID) is not a FileStore backend process", .warning, severity: .warning)
      return .bool(false)
    }
    guard try session.access.canSignal(target.text("usename") ?? "") else {
      let action = kind == .cancelStatement ? "cancel query" : "terminate process"
      throw SQLError(
        .insufficientPrivilege, "permission denied to \(action)", detail: "The session belongs to another user.")
    }
    _ = try ClusterReport.send(
      DiagnosticRequest(kind, of: target.node, argument: Array("\(processID)".utf8)), session.node)
    return .bool(true)
  }
}
