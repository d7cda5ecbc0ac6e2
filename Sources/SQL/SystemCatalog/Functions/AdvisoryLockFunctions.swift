import FSSQLFunctions
import FSSQLTypes
import FSTables

extension FunctionTable {
  mutating func addAdvisoryLockFunctions() {
    @Sendable func name(_ call: Call) -> String { call.values.map { String($0.int) }.joined(separator: ",") }
    for parameters in [[SQLType.int8], [.int4, .int4]] {
      for (suffix, mode) in [("", LockMode.update), ("_shared", .share)] {
        for (infix, isForSession) in [("", true), ("xact_", false)] {
          add("pg_advisory_\(infix)lock\(suffix)", parameters, .void, .volatile) { call in
            _ = try call.session.advisoryLocks.acquire(
              name(call), mode, waits: true, isForSession: isForSession, in: call.session.transaction)
            return .bytes([])
          }
          add("pg_try_advisory_\(infix)lock\(suffix)", parameters, .bool, .volatile) {
            .bool(
              try $0.session.advisoryLocks.acquire(
                name($0), mode, waits: false, isForSession: isForSession, in: $0.session.transaction))
          }
        }
        add("pg_advisory_unlock\(suffix)", parameters, .bool, .volatile) { call in
          guard try !call.session.advisoryLocks.release(name(call), mode, in: call.session.transaction) else {
            return .bool(true)
          }
          call.session.notices.add(
            "you don't own a lock of type \(mode == .update ? "Exclusive" : "Share")Lock", .warning, severity: .warning)
          return .bool(false)
        }
      }
    }
    add("pg_advisory_unlock_all", [], .void, .volatile) { call in
      try call.session.advisoryLocks.releaseAll()
      return .bytes([])
    }
  }
}
