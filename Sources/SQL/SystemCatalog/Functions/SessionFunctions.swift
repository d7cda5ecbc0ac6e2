import FSSQLCatalog
import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

// Functions about the session, its settings, and sequences.

extension FunctionTable {
  mutating func addSessionFunctions() {
    addNotificationFunctions()
    add("version", [], .text, .stable) { .text("PostgreSQL \(try $0.session.show("server_version").value) on Linux") }
    add("current_database", [], .name, .stable) { .text($0.session.identity.database.name) }
    add("current_user getpgusername", [], .name, .stable) { .text($0.session.identity.user) }
    add("session_user", [], .name, .stable) { .text($0.session.identity.sessionUser) }
    addNew { table in
      table.add("system_user", [], .text, .stable) { call in
        let identity = call.session.identity
        let method: String =
          switch identity.credential {
          case .password: "scram-sha-256"
          case .certificate: "cert"
          case .token: "token"
          }
        return .text("\(method):\(identity.loginUser)")
      }
    }
    add("current_schema", [], .name, .stable) {
      try $0.session.names().existingSchemas.first.map { .text($0.name) } ?? .null
    }
    add("current_schemas", [.bool], SQLType.name.array ?? .anyArray, .stable) { call in
      let names = try call.session.names()
      return .list((call[0].isTrue ? names.searchedSchemas : names.existingSchemas).map { .text($0.name) }, of: .name)
    }
    add("pg_my_temp_schema", [], .oid, .stable) {
      .integer(try $0.session.names().catalog.schema(.temporarySchema)?.oid ?? 0)
    }
    // A session never sees the temporary schema of another.
    add("pg_is_other_temp_schema", [.oid], .bool, .stable) { _ in .bool(false) }
    add("pg_postmaster_start_time", [], .timestamptz, .stable) { MonitoringViews.startTime(of: $0.session.node) }
    add("pg_backend_pid", [], .int4, .stable) { .integer($0.session.identity.processID) }
    for side in ["client", "server"] {
      @Sendable func endpoint(_ call: Call) -> SessionEndpoints.Endpoint? {
        call.session.node.host.endpoints.map { side == "client" ? $0.client : $0.server }
      }
      add("inet_\(side)_addr", [], .inet, .stable) { endpoint($0).map { SessionEndpoints.address($0.host) } ?? .null }
      add("inet_\(side)_port", [], .int4, .stable) { endpoint($0).map { Datum.integer($0.port) } ?? .null }
    }
    add("pg_client_encoding", [], .name, .stable) { .text(try $0.session.show("client_encoding").value) }
    add("getdatabaseencoding", [], .name, .stable) { _ in .text("UTF8") }
    add("pg_is_in_recovery", [], .bool, .volatile) { .bool($0.session.node.isStandby) }
    add("pg_typeof", [.any], .regtype, [.stable, .acceptsNull]) { .integer($0.types[0].oid) }
    add("current_setting", [.text, .bool], .text, .stable, optional: 1) { call in
      do { return .text(try call.session.show(call[0].string).value) } catch let error as SQLError
        where error.state == .undefinedObject && call.optional(1)?.isTrue == true
      {
        return .null
      }
    }
    add("set_config", [.text, .text, .bool], .text, [.volatile, .acceptsNull]) { call in
      guard !call[0].isNull else { throw SQLError(.nullValueNotAllowed, "SET requires parameter name") }
      try call.session.set(call[0].string, to: call[1].isNull ? nil : call[1].string, isLocal: call[2].isTrue)
      return .text(try call.session.show(call[0].string).value)
    }
    add("pg_export_snapshot", [], .text, .volatile) { .text(try ExportedSnapshot.export($0.session.transaction)) }
    add("nextval", [.regclass], .int8, .volatile) {
      .int(
        try $0.session.sequences.next(
          OID($0[0].int), expecting: $0.remaining, $0.session.access, $0.session.transaction))
    }
    add("currval", [.regclass], .int8, .volatile) {
      .int(try $0.session.sequences.current(OID($0[0].int), $0.session.access, $0.session.transaction))
    }
    add("lastval", [], .int8, .volatile) {
      .int(try $0.session.sequences.last($0.session.access, $0.session.transaction))
    }
    add("setval", [.regclass, .int8, .bool], .int8, .volatile, optional: 1) { call in
      try call.session.sequences.set(
        OID(call[0].int), to: call[1].int, isUsed: call.optional(2)?.isTrue ?? true, call.session.access,
        call.session.transaction)
      return call[1]
    }
  }
}
