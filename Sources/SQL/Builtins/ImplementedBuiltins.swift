/// The part of PostgreSQL's built-in objects that FileStore implements, which is what its system tables list.
///
/// Nothing here is maintained by hand: an object belongs to it if the binder's tables resolve its signature to the same
/// result type. The arrays are ordered by OID, and the sets and dictionaries are never iterated.
enum ImplementedBuiltins {
  /// The types that have no values in FileStore, but must be listed. Signatures have `cstring` and `internal`, psql filters by
  /// `trigger`, and Ruby's pg refuses to encode any parameter unless it finds `inet`.
  static let nameOnlyTypes = ["cstring", "_cstring", "inet", "_inet", "internal", "trigger"].compactMap {
    PostgresBuiltins.type(named: Syntax.Name(name: $0))
  }

  static let operators = PostgresBuiltins.operators.filter { resolves($0.name, $0.signature) }

  static let casts = PostgresBuiltins.casts.filter { cast in
    guard let source = SQLType(oid: cast.source), let target = SQLType(oid: cast.target) else { return false }
    return Cast.isAllowed(from: source, to: target, in: cast.context)
  }

  /// The functions that can be called, and those to which a type, an operator or a cast refers.
  static let functions: [PostgresFunction] = {
    let types = SQLType.all.compactMap { PostgresBuiltins.type($0.type.oid) } + nameOnlyTypes
    let referenced = Set(types.flatMap(\.functions) + enumFunctions + operators.map(\.function) + casts.map(\.function))
    let shared = PostgresBuiltins.functions.filter { referenced.contains($0.oid) || resolves($0.name, $0.signature) }
    return shared.map(representing) + ownFunctions
  }()

  /// The values of `PostgresType.functionColumns` for an enum type.
  static let enumFunctions: [OID] = PostgresType.functionColumns.map { column in
    let name = ["typinput": "enum_in", "typoutput": "enum_out", "typreceive": "enum_recv", "typsend": "enum_send"][
      column]
    return name.flatMap { PostgresBuiltins.functions(named: $0).first?.oid } ?? 0
  }

  /// The functions that only FileStore has. Their OIDs follow PostgreSQL's, and can change between releases.
  static let ownFunctions: [PostgresFunction] = {
    let names = FunctionTable.builtIn.functions.keys.filter { $0.hasPrefix("fs_") }.sorted()
    return names.flatMap(Function.named).enumerated().map { number, function in
      PostgresFunction(
        oid: 15_000 + OID(number), name: function.name,
        volatility: function.traits.contains(.volatile) ? "v" : function.traits.contains(.stable) ? "s" : "i",
        isStrict: !function.traits.contains(.acceptsNull), returnsSet: function.returnsSet, result: function.result.oid,
        parameters: function.parameters.map { PostgresFunction.Parameter(type: $0.oid) })
    }
  }()

  private static let functionsByOID = Dictionary(grouping: functions, by: \.oid)
  private static let operatorsByOID = Dictionary(grouping: operators, by: \.oid)
  private static let operatorsByFunction = Dictionary(grouping: operators, by: \.function)

  static func function(_ oid: OID) -> PostgresFunction? { functionsByOID[oid]?.first }
  static func `operator`(_ oid: OID) -> PostgresOperator? { operatorsByOID[oid]?.first }

  /// Returns the operator that computes a function, such as `||` for `textcat`.
  static func symbol(ofFunction oid: OID) -> String? { operatorsByFunction[oid]?.first?.name }

  /// Whether `pg_type` has a row for this built-in type.
  static func hasType(_ oid: OID) -> Bool { SQLType(oid: oid) != nil || nameOnlyTypes.contains { $0.oid == oid } }

  /// Whether the function table has the signature, or one that accepts its types and has its result.
  private static func resolves(_ name: String, _ signature: PostgresSignature) -> Bool {
    let functions = Function.named(name)
    let declared = signature.variadic == 0 ? signature.inputs : signature.inputs.dropLast() + [signature.variadic]
    let inputs = declared.compactMap(SQLType.init(representing:))
    guard !functions.isEmpty, inputs.count == declared.count, let result = SQLType(representing: signature.result)
    else { return false }
    if functions.contains(where: { $0.parameters == inputs && $0.result == result }) { return true }
    let arguments = inputs.map(example)
    var overloads = Overloads(name: name, arguments: arguments)
    let candidates = overloads.resolve()
    return candidates.count == 1 && (try? candidates[0].concreteTypes(arguments).result) == example(of: result)
  }

  /// Returns a concrete type for a polymorphic one.
  private static func example(of type: SQLType) -> SQLType {
    switch type {
    case .any, .anyElement, .anyNonArray, .anyCompatible: .text
    case .anyArray, .anyCompatibleArray: .textArray
    default: type
    }
  }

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
