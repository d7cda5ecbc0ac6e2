import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

/// The functions for the running statement and its transaction, for delays, and for random numbers.
enum StatementFunctions {
  static func add(to table: inout FunctionTable) {
    table.add("current_query", [], .text, [.volatile, .acceptsNull]) { call in
      call.session.monitoring.clientStatement.map { Datum.bytes($0.text) } ?? .null
    }
    TransactionFunctions.add(to: &table)
    table.add("pg_jit_available", [], .bool, .volatile) { _ in .bool(false) }

    table.add("pg_sleep", [.float8], .void, .volatile) { try sleep(microseconds: $0[0].float * 1e6, $0) }
    table.add("pg_sleep_for", [.interval], .void, .volatile) {
      try sleep(microseconds: Double($0[0].interval.span), $0)
    }
    table.add("pg_sleep_until", [.timestamptz], .void, .volatile) { call in
      try sleep(microseconds: Double(call[0].int) - Double(call.context.clockTime), call)
    }
    RandomFunctions.add(to: &table)
    table.addNew { table in
      table.add("uuidv7", [.interval], .uuid, .volatile, optional: 1) {
        try $0.session.orderedUUIDs.next(shiftedBy: $0.optional(0)?.interval, $0.context)
      }
      InputFunctions.add(to: &table)
      RoutineCheckFunction.add(to: &table)
      OldPatternListing.add(to: &table)
      PastFunctions.add(to: &table)
    }
  }

  private static func sleep(microseconds: Double, _ call: Call) throws -> Datum {
    try call.session.timer.sleep(.microseconds(microseconds > 0 ? UInt64(min(microseconds, 1e15)) : 0))
    return .bytes([])
  }
}
