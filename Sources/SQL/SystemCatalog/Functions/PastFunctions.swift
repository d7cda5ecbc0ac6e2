import FSPrimitives
import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

/// The functions that read the past (Docs/SQL/Reading-the-past.md).
enum PastFunctions {
  static func add(to table: inout FunctionTable) {
    let rows = Function.Body.rows(fields: []) { call in
      let session = call.session
      let table = try PastRows(of: call.types[0], session.access, session.node, session.statement)
      let next = try table.read(at: point(at: 1, of: call))
      return { try next().map { [$0] } }
    }
    for type in [SQLType.text, .timestamptz, .interval, .int8] {
      table.add("fs_as_of", [.anyElement, type], .anyElement, [.stable, .runsStatements, .acceptsNull], body: rows)
    }
    for type in [SQLType.text, .timestamptz, .interval] {
      table.add("fs_snapshot_at", [type], .int8, .volatile) { call in
        .int(Int64(try PastResolver(call.session).snapshot(at: point(at: 0, of: call)).rawValue))
      }
    }
    table.add("fs_last_commit", [], .int8, .volatile) { call in
      call.session.lastCommit.map { .int(Int64($0.rawValue)) } ?? .null
    }
  }

  /// An interval counts from the start of the statement, so that all its calls read the same snapshot.
  private static func point(at position: Int, of call: Call) throws -> PastTime {
    let value = call[position]
    guard !value.isNull else { throw SQLError(.nullValueNotAllowed, "the past time must not be null") }
    switch call.types[position] {
    case .timestamptz: return .time(value.int)
    case .interval: return try PastTime(value.interval, now: call.context.statementTime)
    case .int8: return try PastTime("@\(value.int)", now: call.context.statementTime, call.context)
    default: return try PastTime(value.string, now: call.context.statementTime, call.context)
    }
  }
}
