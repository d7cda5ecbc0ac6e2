import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// The functions that examine the name of a type, or test whether a text is valid input for it.
enum InputFunctions {
  static func add(to table: inout FunctionTable) {
    // The check of a domain can call a function that reads tables.
    let traits: Function.Traits = [.stable, .runsStatements]
    table.add("pg_input_is_valid", [.text, .text], .bool, traits) { .bool(try inputError($0) == nil) }
    let fields = ["message", "detail", "hint", "sql_error_code"].map { Field($0, .text) }
    table.addRecord("pg_input_error_info", [.text, .text], fields: fields, traits) { call in
      let error = try inputError(call)
      let texts: [String?] = [error?.message, error?.detail, error?.hint, error?.state.code]
      return texts.map { $0.map(Datum.text) ?? Datum.null }
    }
    table.add("to_regtypemod", [.text], .int4, .stable) { call in
      do { return .integer(try type(named: call[0].string, call).modifier) } catch let error as SQLError
        where error.state == .undefinedObject || error.state == .invalidSchemaName
      {
        return .null
      }
    }
    table.add("pg_basetype", [.regtype], .regtype, .stable) { call in
      let oid = OID(truncatingIfNeeded: call[0].int)
      guard let type = try call.session.names().catalog.type(oid) else {
        return PostgresBuiltins.type(oid) == nil ? .null : call[0]
      }
      return .integer(type.base.oid)
    }
  }

  private static func inputError(_ call: Call) throws -> SQLError? {
    let (type, modifier) = try type(named: call[1].string, call)
    guard case .failure(let error) = try call.context.input(call[0].bytes, as: type, modifier: modifier) else {
      return nil
    }
    return error
  }

  /// Throws 42601, 42704, or 0A000 for a type that only PostgreSQL has.
  private static func type(named text: String, _ call: Call) throws -> (type: SQLType, modifier: Int32) {
    do {
      guard case .cast(let operand, let name) = try Parser.expression(text: "CAST(NULL AS \(text)\n)").kind,
        case .null = operand.kind
      else { throw SQLError(.syntaxError, "invalid type name \"\(text)\"") }
      return try Binder(call.session.statement, names: call.session.names()).resolve(name)
    } catch var error as SQLError {
      error.location = nil
      throw error
    }
  }
}
