import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// The part of PostgreSQL's built-in objects that FileStore implements, which is what its system tables list.
///
/// Nothing here is maintained by hand: an object belongs to it if the binder's tables resolve its signature to the same
/// result type. The arrays are ordered by OID, and the sets and dictionaries are never iterated.
enum ImplementedBuiltins {
  /// The types that have no values in FileStore, but must be listed. Signatures have `cstring`, `internal` and
  /// `language_handler`.
  static let nameOnlyTypes = ["cstring", "_cstring", "internal", "language_handler"].compactMap {
    PostgresBuiltins.type(named: Syntax.Name(name: $0))
  }

  static let operators = PostgresBuiltins.operators.filter { FunctionTable.builtIn.implements($0.name, $0.signature) }

  static let casts = PostgresBuiltins.casts.filter { cast in
    guard let source = SQLType(oid: cast.source), let target = SQLType(oid: cast.target) else { return false }
    return Cast.isAllowed(from: source, to: target, in: cast.context)
  }

  /// The functions that can be called, and those to which a type, an operator, a cast or a language refers.
  static let functions: [PostgresFunction] = {
    let types = SQLType.all.compactMap { PostgresBuiltins.type($0.type.oid) } + nameOnlyTypes
    let referenced = Set(types.flatMap(\.functions) + enumFunctions + operators.map(\.function) + casts.map(\.function))
    let shared = PostgresBuiltins.functions.filter {
      referenced.contains($0.oid) || domainFunctions.contains($0.oid) || $0.name.hasPrefix("plpgsql_")
        || $0.name.hasSuffix("range_subdiff") || $0.name.hasSuffix("range_canonical")
        || FunctionTable.builtIn.implements($0.name, $0.signature)
    }
    return shared.map(representing) + ownFunctions
  }()

  /// Those that `pg_proc` lists only if the database reports a later version than 15.
  static let newerFunctions = PostgresBuiltins.newerFunctions.filter {
    FunctionTable.builtIn.implements($0.name, $0.signature)
  }

  /// The values of `PostgresType.functionColumns` for an enum type.
  static let enumFunctions: [OID] = PostgresType.functionColumns.map { column in
    let name = ["typinput": "enum_in", "typoutput": "enum_out", "typreceive": "enum_recv", "typsend": "enum_send"][
      column]
    return name.flatMap { PostgresBuiltins.functions(named: $0).first?.oid } ?? 0
  }

  /// The input functions of a domain, for text and for the binary format.
  static let domainFunctions: [OID] = ["domain_in", "domain_recv"].compactMap {
    PostgresBuiltins.functions(named: $0).first?.oid
  }

  /// The functions that only FileStore has. Their OIDs follow PostgreSQL's, and can change between releases.
  static let ownFunctions: [PostgresFunction] = {
    let names = FunctionTable.builtIn.functions.keys.filter { $0.hasPrefix("fs_") }.sorted()
    return names.flatMap(FunctionTable.builtIn.named).enumerated().map { number, function in
      PostgresFunction(
        oid: 15_000 + OID(number), name: function.name,
        volatility: function.traits.contains(.volatile) ? "v" : function.traits.contains(.stable) ? "s" : "i",
        isStrict: !function.traits.contains(.acceptsNull), returnsSet: function.returnsSet, result: function.result.oid,
        parameters: function.parameters.map { PostgresFunction.Parameter(type: $0.oid) })
    }
  }()

  private static let functionsByOID = Dictionary(grouping: functions + newerFunctions, by: \.oid)
  private static let operatorsByOID = Dictionary(grouping: operators, by: \.oid)

  static func function(_ oid: OID) -> PostgresFunction? { functionsByOID[oid]?.first }
  static func `operator`(_ oid: OID) -> PostgresOperator? { operatorsByOID[oid]?.first }

  /// Whether `pg_type` has a row for this built-in type.
  static func hasType(_ oid: OID) -> Bool { SQLType(oid: oid) != nil || nameOnlyTypes.contains { $0.oid == oid } }

  /// Returns the function with the types that FileStore uses in place of PostgreSQL's.
  private static func representing(_ function: PostgresFunction) -> PostgresFunction {
    var function = function
    function.result = SQLType(representing: function.result)?.oid ?? function.result
    for (position, parameter) in function.parameters.enumerated() {
      function.parameters[position].type = SQLType(representing: parameter.type)?.oid ?? parameter.type
    }
    return function
  }
}
