import FSSQLTypes

/// The built-in functions on which EXECUTE can be granted and revoked. Everyone has it until then.
///
/// The binder checks no privilege for a built-in function, so each of these does that when it is called.
package enum RevocableFunctions {
  /// `pg_logical_emit_message`, for text and for `bytea`.
  package static let emitMessage = PostgresBuiltins.functions(named: "pg_logical_emit_message")

  /// Ordered by OID.
  package static var all: [PostgresFunction] { emitMessage }

  /// Finds one by its name and the types of its parameters. These may end with the `flush` that PostgreSQL 17 has added.
  package static func find(_ name: String, parameters: [OID]) -> PostgresFunction? {
    all.first { function in
      let inputs = function.signature.inputs
      return function.name == name && (parameters == inputs || parameters == inputs + [SQLType.bool.oid])
    }
  }
}

extension Securable {
  package init(builtIn function: PostgresFunction, in database: DatabaseDescriptor) {
    let routine = RoutineDescriptor(
      oid: function.oid, schema: SchemaDescriptor.system.oid, name: function.name, owner: Role.administratorName,
      kind: .function, language: .sql, source: "")
    self.init(routine, in: database)
  }
}
