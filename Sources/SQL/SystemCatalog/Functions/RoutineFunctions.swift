import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes

// Functions that describe the rows of `pg_proc` and `pg_operator`.

extension FunctionTable {
  mutating func addRoutineFunctions() {
    for (name, withDefaults) in [("pg_get_function_arguments", true), ("pg_get_function_identity_arguments", false)] {
      addDescription(
        name, { $0.argumentList(withDefaults: withDefaults) }, { try $0.argumentList(withDefaults: withDefaults) })
    }
    addDescription("pg_get_function_result", { $0.resultText }, { $0.result })
    addDescription("pg_get_functiondef", { try $0.definition() }, { try $0.definition() })
    // No built-in function is written in SQL.
    addDescription("pg_get_function_sqlbody", { _ in nil }, { try $0.standardBody() })
    add("pg_get_function_arg_default", [.oid, .int4], .text, .stable) { call in
      if let printer = try RoutinePrinter(call) {
        return try printer.defaultValue(at: call[1].index - 1).map(Datum.text) ?? .null
      }
      let parameters = ImplementedBuiltins.function(OID(call[0].int))?.parameters ?? []
      guard parameters.indices.contains(call[1].index - 1) else { return .null }
      return parameters[call[1].index - 1].defaultValue.map(Datum.text) ?? .null
    }
    // All built-in functions and operators are in `pg_catalog`, which is always searched.
    add("pg_function_is_visible", [.oid], .bool, .stable) { call in
      guard ImplementedBuiltins.function(OID(call[0].int)) == nil else { return .bool(true) }
      let names = try call.session.names()
      return names.catalog.routine(OID(call[0].int)).map { .bool(names.isVisible($0)) } ?? .null
    }
    add("pg_operator_is_visible", [.oid], .bool, .stable) { call in
      guard ImplementedBuiltins.operator(OID(call[0].int)) == nil else { return .bool(true) }
      let names = try call.session.names()
      return names.catalog.addOn(OID(call[0].int)).map { .bool(names.isVisible($0)) } ?? .null
    }
    add("oidvectortypes", [.oidvector], .text, .stable) { call in
      let names = try call[0].array.elements.map { try call.session.name(of: OID($0.int), as: .regtype) ?? "???" }
      return try .checked(Array(names.joined(separator: ", ").utf8))
    }
  }

  /// Adds a function of a function's OID. Its result is null if there is no such function.
  private mutating func addDescription(
    _ name: String, _ describe: @escaping @Sendable (PostgresFunction) throws -> String?,
    _ describeRoutine: @escaping @Sendable (RoutinePrinter) throws -> String?
  ) {
    add(name, [.oid], .text, .stable) { call in
      if let printer = try RoutinePrinter(call) { return try describeRoutine(printer).map(Datum.text) ?? .null }
      return try ImplementedBuiltins.function(OID(call[0].int)).flatMap(describe).map(Datum.text) ?? .null
    }
  }
}

extension RoutinePrinter {
  /// Returns nil unless the first argument is the OID of a user's routine.
  fileprivate init?(_ call: Call) throws {
    let view = SystemView(session: call.session, names: try call.session.names())
    guard let routine = view.catalog.routine(OID(call[0].int)) else { return nil }
    self.init(routine, view)
  }
}

extension PostgresFunction {
  private static func typeName(_ oid: OID) -> String { PostgresBuiltins.type(oid)?.displayName ?? "???" }

  fileprivate var resultText: String { (returnsSet ? "SETOF " : "") + Self.typeName(result) }

  /// Returns the parameters as CREATE FUNCTION or CREATE AGGREGATE declares them.
  fileprivate func argumentList(withDefaults: Bool) -> String {
    let items = parameters.map { parameter -> String in
      var words: [String] = []
      if parameter.mode != .input { words.append(parameter.mode == .output ? "OUT" : "VARIADIC") }
      if !parameter.name.isEmpty { words.append(Quoting.identifier(parameter.name)) }
      words.append(Self.typeName(parameter.type))
      if withDefaults, let value = parameter.defaultValue { words += ["DEFAULT", value] }
      return words.joined(separator: " ")
    }
    guard let directArguments else { return items.joined(separator: ", ") }
    let direct = items.prefix(directArguments).joined(separator: ", ")
    let ordered = items.dropFirst(directArguments).joined(separator: ", ")
    return (direct.isEmpty ? "" : direct + " ") + "ORDER BY " + ordered
  }

  /// Returns the CREATE FUNCTION statement. Throws 42809 for an aggregate.
  fileprivate func definition() throws -> String {
    guard kind != "a" else { throw SQLError(.wrongObjectType, "\"\(name)\" is an aggregate function") }
    let attributes: [String?] = [
      kind == "w" ? "WINDOW" : nil,
      ["i": "IMMUTABLE", "s": "STABLE"][volatility],
      ["s": "PARALLEL SAFE", "r": "PARALLEL RESTRICTED"][parallelSafety],
      isStrict ? "STRICT" : nil,
      isLeakproof ? "LEAKPROOF" : nil,
      cost == 1 ? nil : "COST \(cost)",
      rows == 0 || rows == 1_000 ? nil : "ROWS \(rows)",
    ]
    let lines = [
      "CREATE OR REPLACE FUNCTION pg_catalog.\(Quoting.identifier(name))(\(argumentList(withDefaults: true)))",
      " RETURNS \(resultText)",
      " LANGUAGE internal",
      attributes.compactMap(\.self).map { " " + $0 }.joined(),
      "AS $function$\(name)$function$",
    ]
    return lines.filter { !$0.isEmpty }.map { $0 + "\n" }.joined()
  }
}
