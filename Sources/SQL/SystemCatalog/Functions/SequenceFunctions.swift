import FSSQLCatalog
import FSSQLFunctions
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// The functions that describe a sequence without changing it.
enum SequenceFunctions {
  static func add(to table: inout FunctionTable) {
    let limits: [Field] = ["start_value", "minimum_value", "maximum_value", "increment"].map { Field($0, .int8) }
    let others: [Field] = [Field("cycle_option", .bool), Field("cache_size", .int8), Field("data_type", .oid)]
    let parameters = Function.Body.rows(fields: limits + others) { call in
      let found = try sequence(call, needing: [.select, .usage, .update])
      var row: [Datum]? = [
        .int(found.start), .int(found.minimum), .int(found.maximum), .int(found.increment), .bool(found.cycles),
        .int(found.cache), .integer(found.type.oid),
      ]
      return { row.take() }
    }
    table.add("pg_sequence_parameters", [.oid], .record, .stable, body: parameters)
    table.add("pg_sequence_last_value", [.regclass], .int8, .volatile) { call in
      let counter = try Sequences.read(sequence(call, needing: [.select, .usage]), call.session.transaction)
      return counter.isUsed ? .int(counter.value) : .null
    }
  }

  private static func sequence(_ call: Call, needing privileges: Privileges) throws -> SequenceDescriptor {
    guard case .sequence(let sequence)? = try call.session.names().catalog.relation(OID(call[0].int)) else {
      throw SQLError(.wrongObjectType, "relation with OID \(call[0].int) is not a sequence")
    }
    try call.session.access.require(anyOf: privileges, on: call.session.access.securable(.sequence(sequence)))
    return sequence
  }
}
