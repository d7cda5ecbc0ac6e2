import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

// The binder's entry points for text search and extensions.

extension Binder {
  /// Binds an operator of an installed extension, whatever the search path is. Returns nil if none fits.
  func extensionOperator(_ symbol: String, _ operands: [Expression]) throws -> Expression? {
    for provider in BuiltInExtension.allCases {
      guard let members = context.functions.extensions[provider] else { continue }
      // PostgreSQL has other operators with the same symbols, so two untyped operands stay ambiguous.
      guard provider != .intarray || operands.contains(where: { $0.type != .unknown }) else { continue }
      var overloads = Overloads(name: symbol, arguments: operands.map(\.type), in: members)
      let candidates = overloads.resolve()
      guard candidates.count == 1, names.catalog.addOn(provider.oid) != nil else { continue }
      // An extension that was installed later must not take over an operator of a view.
      guard view?.references.contains(where: { $0.oid == provider.oid }) != false else { continue }
      let function = candidates[0].function
      if !isInDefinition { references.append(.init(location: -1, oid: provider.oid)) }
      let (parameters, result) = try candidates[0].concreteTypes(operands.map(\.type))
      return Expression(
        .call(function), try zip(operands, parameters).map { try coerce($0, to: $1) ?? $0 }, type: result)
    }
    return nil
  }

  /// Binds an operator of `intarray` that hides a built-in one. Returns nil if the name means the built-in one.
  ///
  /// A definition keeps its choice. A stored expression has the extension's OID as the schema, and a view has a reference.
  func hidingOperator(_ written: String, _ operands: [Expression]) throws -> Expression? {
    let name = Syntax.Name(operator: written)
    let oid = BuiltInExtension.intarray.oid
    guard IntarrayFunctions.hidingOperators.contains(name.name), name.schema != SchemaDescriptor.system.name else {
      return nil
    }
    let isMeant: Bool
    if isBindingStored {
      isMeant = name.schema == String(oid)
    } else if let view {
      isMeant =
        name.schema != nil || view.references.contains { $0.oid == oid && $0.location == UserOperators.unqualifiedUse }
    } else {
      isMeant = !isInternal && names.reaches(.intarray, by: name)
    }
    guard isMeant, let call = try extensionOperator(name.name, operands) else { return nil }
    if !isInDefinition, name.schema == nil {
      references.append(.init(location: UserOperators.unqualifiedUse, oid: oid))
    }
    return call
  }

  /// Whether a qualified name means an aggregate for an extension's type, as `public.max` does for `citext`. A dump has such names.
  func isAggregateOfExtension(_ name: Syntax.Name, _ arguments: [Expression]) throws -> Bool {
    guard arguments.count == 1, let provider = arguments[0].type.base.provider else { return false }
    func isProvidedAggregate(_ function: Function) -> Bool {
      guard case .aggregate = function.body else { return false }
      return function.parameters.first?.provider == provider
    }
    guard context.functions.named(name.name).contains(where: isProvidedAggregate) else { return false }
    // The schema may have another name by now.
    guard !isInDefinition else { return true }
    guard names.reaches(provider, by: name) else { return false }
    return true
  }

  /// Types a literal of `regconfig` or `regdictionary`. A view keeps the object that the name had when it was created.
  func addOnConstant(_ text: [UInt8], as type: SQLType, at location: Int) throws -> Datum {
    if isInDefinition, let kind = type.addOnKind, let builtIn = BuiltInAddOns.find(kind, named: String(utf8: text)) {
      return .integer(builtIn.oid)
    }
    let oid = OID(try TextFormat.parse(text, as: type, literalContext(for: type)).int)
    if !isInDefinition, oid >= 16_384, names.catalog.addOn(oid) != nil {
      references.append(.init(location: location, oid: oid))
    }
    return .integer(oid)
  }

  /// Returns a user's operator, or the extension of another one.
  func addOn(usedBy node: Expression) -> OID? {
    switch node.operation {
    case .call(let function), .arrayComparison(let function, _):
      if let operation = (function.definition as? BoundRoutine)?.operation { return operation.oid }
      return context.functions.provider(ofOperator: function)?.oid
    default: return nil
    }
  }

  /// Chooses between a function of text search and its `LegacyTextSearch` version.
  ///
  /// A stored expression means the current function if the name has a schema, which release 1.0 never wrote.
  func choosingVersion(of call: Expression, named name: Syntax.Name) -> Expression {
    guard isBindingStored, name.schema == nil, let legacy = call.function.flatMap(LegacyTextSearch.version) else {
      return call
    }
    return Expression(.call(legacy), call.arguments, type: call.type)
  }
}

extension Deparser {
  /// Returns the schema and a dot if the stored call would otherwise mean the function of release 1.0.
  func versionMarker(of function: Function) -> String {
    isStored && LegacyTextSearch.version(of: function) ?? function != function ? "pg_catalog." : ""
  }

  /// The catalog has the OID of a user's operator in place of its schema.
  func symbol(of operation: AddOnDescriptor) -> String {
    let name = isStored ? "\"\(operation.oid)\".\(operation.name)" : context.cachedNames.symbol(of: operation)
    return name === operation.name ? name : "OPERATOR(\(name))"
  }

  /// Returns an operator's symbol, with its schema if PostgreSQL would need that.
  func symbol(of function: Function) -> String {
    if let operation = (function.definition as? BoundRoutine)?.operation { return symbol(of: operation) }
    if isStored, function.parameters.first == .int4Array, IntarrayFunctions.hidingOperators.contains(function.name) {
      return "OPERATOR(\"\(BuiltInExtension.intarray.oid)\".\(function.name))"
    }
    guard !isStored, let provider = context.functions.provider(ofOperator: function) else { return function.name }
    let qualifier = context.cachedNames.qualifier(for: provider)
    return qualifier.isEmpty ? function.name : "OPERATOR(\(qualifier)\(function.name))"
  }
}

extension FunctionTable {
  /// Returns the functions and operators of an extension, sorted by name.
  package func members(of provider: BuiltInExtension) -> [Function] {
    extensions[provider].map { $0.functions.keys.sorted().flatMap($0.named) } ?? []
  }

  func provider(ofOperator function: Function) -> BuiltInExtension? {
    function.parameters.first?.provider ?? function.parameters.last?.provider
      ?? BuiltInExtension.allCases.first { extensions[$0]?.named(function.name).contains(function) == true }
  }

  /// Returns the code of a routine that an extension has created.
  func implementation(of routine: RoutineDescriptor) -> Function? {
    if routine.constructedType != nil { return RangeFunctions.constructor(routine.inputTypes, of: routine.result) }
    guard routine.language == .c, let provider = routine.extensionOID.flatMap(BuiltInExtension.init(oid:)) else {
      return nil
    }
    return extensions[provider]?.named(routine.source).first {
      $0.parameters == routine.inputTypes && $0.result == routine.result
    }
  }
}
