import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// `fs_check_routine(routine [, relation])`, which resolves the names in a routine's body without running it (Docs/SQL/PLpgSQL.md).
enum RoutineCheckFunction {
  static func add(to table: inout FunctionTable) {
    let fields = [Field("line", .int4), Field("sqlstate", .text), Field("message", .text)]
    let body = Function.Body.rows(fields: fields) { call in
      let rows: [[Datum]] = try findings(call).map { (finding: RoutineFinding) -> [Datum] in
        [finding.line.map { Datum.integer($0) } ?? .null, .text(finding.state.code), .text(finding.message)]
      }
      var remaining = rows.makeIterator()
      return { remaining.next() }
    }
    table.add("fs_check_routine", [.oid, .oid], .record, [.volatile, .runsStatements], optional: 1, body: body)
  }

  private static func findings(_ call: Call) throws -> [RoutineFinding] {
    try call.session.access.require("must be superuser to check a routine") { $0.isSuperuser }
    let catalog = try call.session.names().catalog
    guard let routine = catalog.routine(OID(truncatingIfNeeded: call[0].int)) else {
      throw SQLError(.undefinedFunction, "user-defined routine with OID \(call[0].int) does not exist")
    }
    guard let relation = call.optional(1) else {
      guard routine.result != .trigger else {
        throw SQLError.invalidParameter(
          "the check of trigger function \"\(routine.name)\" needs the table of a trigger as the second argument")
      }
      return try call.session.routines.check(routine, at: nil)
    }
    let found = catalog.relation(OID(truncatingIfNeeded: relation.int))
    let triggers: [TriggerDescriptor] = found?.triggers.filter { $0.function == routine.oid } ?? []
    guard let table = found?.asTable, !triggers.isEmpty else {
      throw SQLError.invalidParameter("relation \(relation.int) has no trigger that calls \"\(routine.name)\"")
    }
    return try triggers.flatMap { (trigger: TriggerDescriptor) -> [RoutineFinding] in
      let site = TriggerCall.Site(
        trigger, event: trigger.events[0], relation: table.oid, relationName: table.name,
        schemaName: catalog.schema(table.schema)?.name ?? "", columns: table.columns, authors: [.unrecorded])
      return try call.session.routines.check(routine, at: site)
    }
  }
}
