import FSSQLSyntax
import FSSQLTypes

/// A function, a procedure or an aggregate that a user has created. Its schema, name and `inputTypes` are unique.
///
/// It is stored as JSON, so renaming a property changes the format.
package struct RoutineDescriptor: Codable, Sendable {
  package enum Language: String, Codable, Sendable {
    case sql, plpgsql
    /// The source names a built-in function of an extension, or a constructor of a range type.
    case c
  }

  package struct Parameter: Codable, Sendable {
    package var name: String?
    package var mode: ParameterMode
    /// For a variadic parameter, the type of the array.
    package var type: SQLType
    package var defaultValue: StoredExpression?

    package init(name: String?, mode: ParameterMode, type: SQLType) {
      self.name = name
      self.mode = mode
      self.type = type
    }
  }

  /// A SET clause. The value has the form that `set_config` takes.
  package struct Setting: Codable, Equatable, Sendable {
    package var name: String
    package var value: String

    package init(name: String, value: String) {
      self.name = name
      self.value = value
    }

    package static func == (a: Self, b: Self) -> Bool {
      a.name === b.name && a.value === b.value
    }
  }

  package var oid: OID
  package var schema: OID
  package var name: String
  package var owner: String
  package var kind: RoutineKind
  package var language: Language
  /// The body. For `BEGIN ATOMIC` it is the statements between the keywords, and for `RETURN x` it is `SELECT x`.
  package var source: String
  package var bodyForm = RoutineBodyForm.string
  /// Unless the body is a string: what the names in `source` referred to when the routine was created.
  package var references: [ViewDescriptor.Reference] = []
  /// For such a body from cluster version 3 on.
  package var resolution: Resolution?
  package var parameters: [Parameter] = []
  /// It is `record` for a function with several output parameters, and for a procedure with any.
  package var result = SQLType.void
  package var returnsSet = false
  package var volatility = Volatility.volatile
  package var isStrict = false
  package var isSecurityDefiner = false
  package var isLeakproof = false
  package var parallelSafety = ParallelSafety.unsafe
  package var cost = RoutineDescriptor.defaultCost
  /// The estimated size of a set, and otherwise zero.
  package var rows = 0.0
  package var settings: [Setting] = []
  /// Set for an aggregate, which has no source.
  package var aggregate: AggregateDescriptor?
  /// The implementation for a window whose frame loses rows at its start.
  package var movingAggregate: AggregateDescriptor?
  package var comment: String?
  /// The extension of which the routine is a member.
  package var extensionOID: OID?

  /// The largest number of parameters, and of arguments in a call.
  package static let parametersMax = 100
  package static let defaultCost = 100.0
  package static let defaultRows = 1_000.0

  package init(
    oid: OID, schema: OID, name: String, owner: String, kind: RoutineKind, language: Language, source: String
  ) {
    self.oid = oid
    self.schema = schema
    self.name = name
    self.owner = owner
    self.kind = kind
    self.language = language
    self.source = source
  }

  package var inputs: [Parameter] { parameters.filter { $0.mode.isInput } }
  package var inputTypes: [SQLType] { inputs.map { $0.type } }
  /// For a function that CREATE TYPE … AS RANGE has made: the type of which it is a part.
  package var constructedType: OID? { language == .c && extensionOID == nil ? result.dependency : nil }
  package var isPolymorphic: Bool { parameters.contains { $0.type.isPolymorphic } }

  /// The output parameters. One without a name is called `column` and its number.
  package var outputs: [Field] {
    parameters.filter { $0.mode.isOutput }.enumerated().map { Field($1.name ?? "column\($0 + 1)", $1.type) }
  }

  /// The name and the input types, as in `f(integer,text)`.
  package var signature: String {
    "\(Quoting.identifier(name))(\(inputTypes.map { $0.displayName }.joined(separator: ",")))"
  }

  /// Returns the routine with other types of its parameters and its result.
  package func mappingTypes(_ transform: (SQLType) throws -> SQLType) rethrows -> RoutineDescriptor {
    var routine = self
    for position in parameters.indices { routine.parameters[position].type = try transform(parameters[position].type) }
    routine.result = try transform(result)
    if let aggregate { routine.aggregate?.stateType = try transform(aggregate.stateType) }
    if let movingAggregate { routine.movingAggregate?.stateType = try transform(movingAggregate.stateType) }
    return routine
  }
}

extension RoutineDescriptor {
  /// A domain equals its base type, so signatures are compared by these.
  package var inputOIDs: [OID] { inputs.map { $0.type.oid } }

  /// The fields of the result, if it is a row and its declaration determines them.
  package var resultFields: [Field] {
    let outputs = outputs
    return kind == .procedure || outputs.count > 1 ? outputs : result.fields ?? []
  }

  /// The types in the declaration.
  package var types: [SQLType] {
    let others: [SQLType] = [result, aggregate?.stateType ?? result, movingAggregate?.stateType ?? result]
    return parameters.map { $0.type } + others
  }

  /// The OIDs of the objects that the defaults and the body use. Some may be repeated.
  package var usedObjects: [OID] {
    let defaults: [OID] = parameters.flatMap { $0.defaultValue?.objects ?? [] }
    let supports: [OID] = [aggregate, movingAggregate].flatMap { $0?.usedObjects ?? [] }
    let named: [OID] = references.map { $0.oid } + supports
    return (defaults + named).filter { $0 != oid && $0 >= 16_384 }
  }

  /// The OIDs of all objects on which the routine depends. Some may be repeated.
  package var dependencies: [OID] {
    let providers: [OID?] = types.map { $0.dependency } + [extensionOID]
    return providers.compactMap { $0 }.filter { $0 >= 16_384 } + usedObjects
  }

  /// A standard body keeps the meaning of its names in the same way as a view. It has no owner whose rights would apply.
  package var body: ViewDescriptor {
    ViewDescriptor(
      oid: oid, schema: schema, name: name, owner: "", columns: [], text: source, references: references,
      resolution: resolution)
  }
}

extension ViewDescriptor {
  /// Whether this is the `body` of a routine.
  package var isRoutineBody: Bool { owner.isEmpty }
}

extension SQLType {
  /// For a polymorphic type: `anyelement` or `anycompatible`, whichever determines it.
  package var polymorphicFamily: SQLType? {
    switch self {
    case .anyElement, .anyArray, .anyNonArray, .anyEnum, .anyRange, .anyMultirange: .anyElement
    case .anyCompatible, .anyCompatibleArray, .anyCompatibleNonArray, .anyCompatibleRange, .anyCompatibleMultirange:
      .anyCompatible
    default: nil
    }
  }

  /// The type of the arguments of a variadic parameter with this type. Nil if it cannot be variadic.
  package var variadicElement: SQLType? {
    switch self {
    case .any: .any
    case .anyArray, .anyCompatibleArray: polymorphicFamily
    default: element?.array?.oid == oid ? element : nil
    }
  }
}
