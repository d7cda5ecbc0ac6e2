import FSSQLSyntax
import FSSQLTypes

/// What an add-on has if it is an operator or a cast. It is stored as JSON, so renaming a property changes the format.
///
/// The name of an operator is its symbol. A cast has an empty name, and belongs to `pg_catalog` and to the administrator.
package struct OperatorDescriptor: Codable, Sendable {
  /// The raw values are those of `pg_cast.castcontext`.
  package enum CastContext: String, Codable, Sendable {
    case implicit = "i"
    case assignment = "a"
    case explicit = "e"

    package func applies(in context: Cast.Context) -> Bool {
      self == .implicit || context == .explicit || self == .assignment && context == .assignment
    }
  }

  /// The one or two operands, or the source and the target of a cast. Use them through `CatalogSnapshot.resolved`.
  package var types: [SQLType]
  /// Nil for a cast that converts through the text form.
  package var function: AggregateDescriptor.Support?
  /// Set for a cast.
  package var castContext: CastContext?
  /// Whether a cast was declared WITHOUT FUNCTION.
  package var isBinary = false

  // The rest are hints for PostgreSQL's planner, which are kept for dumps.

  /// The symbols of related operators, which need not exist.
  package var commutator: String?
  package var negator: String?
  /// The OIDs of built-in functions.
  package var restrictionEstimator: OID?
  package var joinEstimator: OID?
  package var canHash = false
  package var canMerge = false

  package init(types: [SQLType]) { self.types = types }

  package var typeOIDs: [OID] { types.map { $0.oid } }

  var dependencies: [OID] {
    let all: [OID?] = types.map { $0.dependency } + [function?.oid]
    return Set(all.compactMap { $0 }).filter { $0 >= 16_384 }.sorted()
  }
}

extension CatalogSnapshot {
  /// The operators and casts that users have created, sorted by OID.
  package var operatorsAndCasts: [AddOnDescriptor] { stored.index.members(of: .operators).compactMap { $0.addOn } }

  /// Returns the OID of a built-in or user-defined operator with exactly these operands.
  package func operatorOID(_ symbol: String, operands: [OID], in schema: OID) -> OID? {
    if schema == SchemaDescriptor.system.oid,
      let builtIn = PostgresBuiltins.operators(named: symbol).first(where: { $0.signature.inputs == operands })
    {
      return builtIn.oid
    }
    return addOn(.operator, named: AddOnDescriptor.uniqueName(symbol, operands), in: schema)?.oid
  }

  /// Returns the OID of the built-in or user-defined cast between two types.
  package func castOID(_ types: [OID]) -> OID? {
    PostgresBuiltins.casts.first { [$0.source, $0.target] == types }?.oid
      ?? addOn(.cast, named: AddOnDescriptor.uniqueName("", types), in: SchemaDescriptor.system.oid)?.oid
  }
}

extension NameResolver {
  /// Finds the operator with exactly these operands. Throws 42883 or 3F000.
  package func operatorOID(_ name: Syntax.Name, operands: [SQLType]) throws -> OID {
    try checkQualifiers(of: name)
    for schema in routineSchemas(for: name) {
      if let oid = catalog.operatorOID(name.name, operands: operands.map { $0.oid }, in: schema) { return oid }
    }
    throw missingSchema(of: name) ?? SQLError.missingOperator(name, operands)
  }

  /// Returns an operator's symbol, with the schema if that is necessary or required.
  package func symbol(of addOn: AddOnDescriptor, isQualified: Bool = false) -> String {
    (isQualified || !isVisible(addOn) ? qualifier(of: addOn.schema) : "") + addOn.name
  }

  /// Returns what follows the word "operator" or "cast" in a message.
  func displayName(_ addOn: AddOnDescriptor, _ operation: OperatorDescriptor) -> String {
    let types = operation.types.map { displayName(ofParameterType: catalog.resolved($0)) }
    guard addOn.kind == .operator else { return "from " + types.joined(separator: " to ") }
    return "\(symbol(of: addOn))(\(types.count == 1 ? "NONE," : "")\(types.joined(separator: ",")))"
  }
}

extension SQLError {
  /// Returns 42883 or 42725.
  package static func missingOperator(_ name: Syntax.Name, _ operands: [SQLType], isAmbiguous: Bool = false) -> SQLError
  {
    var words: [String] = operands.map { $0.displayName }
    words.insert(name.description, at: words.count / 2)
    return SQLError(
      isAmbiguous ? .ambiguousFunction : .undefinedFunction,
      "operator \(isAmbiguous ? "is not unique" : "does not exist"): \(words.joined(separator: " "))",
      hint: "You might need to add explicit type casts.")
  }
}
