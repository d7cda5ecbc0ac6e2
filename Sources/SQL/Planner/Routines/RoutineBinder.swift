import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Binds a call that the function table cannot resolve alone: one that may mean a user's routine, or that has named or VARIADIC
/// arguments. The bound call has exactly one argument for each input parameter.
struct RoutineBinder {
  private let binder: Binder
  private let syntax: Syntax.Call
  private let arguments: [Expression]

  /// `arguments` are those of `syntax`, already bound.
  init(_ binder: Binder, _ syntax: Syntax.Call, arguments: [Expression]) {
    self.binder = binder
    self.syntax = syntax
    self.arguments = arguments
  }

  /// Binds the call of a function. Returns nil if it is positional and means none of `routines`.
  func function(among routines: [RoutineDescriptor]) throws -> Expression? {
    let match = try resolve(among: routines, as: .function)
    guard let match, let declared = match.routine else {
      guard syntax.isPositional else { throw failure(.function, isAmbiguous: false) }
      return nil
    }
    guard declared.schema != SchemaDescriptor.system.oid || declared.extensionOID != nil else {
      return try builtIn(declared, match)
    }
    guard declared.kind != .procedure else {
      throw SQLError(.wrongObjectType, "\(signature) is a procedure", hint: "To call a procedure, use CALL.")
    }
    guard declared.result != .trigger else {
      throw SQLError(.featureNotSupported, "trigger functions can only be called as triggers")
    }
    let (routine, inputs) = try bind(declared, match)
    return try binder.call(routine, inputs)
  }

  /// Binds CALL.
  func procedure() throws -> (routine: BoundRoutine, inputs: [Expression]) {
    var routines = try binder.routines(named: syntax.name)
    if let builtIn = builtInProcedure { routines.append(builtIn.descriptor) }
    guard let match = try resolve(among: routines, as: .procedure) else {
      throw failure(.procedure, isAmbiguous: false)
    }
    guard let declared = match.routine, declared.kind == .procedure else {
      throw SQLError(.wrongObjectType, "\(signature) is not a procedure", hint: "To call a function, use SELECT.")
    }
    guard !syntax.hasStar, !syntax.isDistinct, syntax.order.isEmpty else {
      throw SQLError(.wrongObjectType, "\(syntax.name.description) is not an aggregate function")
    }
    return try bind(declared, match)
  }

  // MARK: - Resolution

  private var builtInProcedure: RewriteProcedure? {
    guard let procedure = RewriteProcedure(rawValue: syntax.name.name) else { return nil }
    return binder.names.routineSchemas(for: syntax.name).contains(SchemaDescriptor.system.oid) ? procedure : nil
  }

  private func resolve(among routines: [RoutineDescriptor], as kind: RoutineKind) throws -> CallResolver.Match? {
    guard arguments.count <= RoutineDescriptor.parametersMax else { throw SQLError.tooManyArguments }
    for (position, name) in syntax.argumentNames.enumerated()
    where syntax.argumentNames[..<position].contains(exactly: name) {
      throw SQLError(.syntaxError, "argument name \"\(name)\" used more than once")
    }
    let path = binder.names.routineSchemas(for: syntax.name)
    var resolver = CallResolver(
      syntax, arguments: arguments.map { $0.type }, includesOutputs: kind == .procedure, searchPath: path)
    let isPinned = binder.isInDefinition && !routines.isEmpty
    let hidesBuiltIns =
      !routines.isEmpty && syntax.isPositional && binder.keepsThirdVersion
      && Binder.functionsOfFourthVersion.contains(syntax.name.name)
    if !isPinned, !hidesBuiltIns, path.contains(SchemaDescriptor.system.oid) {
      resolver.addBuiltIns(of: binder.context.functions, hasRoutines: !routines.isEmpty)
    }
    for routine in routines {
      try binder.context.checkInterrupt()
      resolver.add(routine)
    }
    let types: [SQLType] = arguments.map { $0.type }
    let conversion = RowTypeConversion(binder)
    let rowCasts = isPinned ? conversion.casts(from: types, toParametersOf: routines[0]) : conversion.casts(from: types)
    switch resolver.resolve(userCasts: UserOperators(binder).implicitCasts + rowCasts) {
    case .found(let match): return match
    case .missing: return nil
    case .ambiguous: throw failure(kind, isAmbiguous: true)
    }
  }

  /// The call with the types of its arguments, for messages.
  private var signature: String {
    let positional = [String](repeating: "", count: arguments.count - syntax.argumentNames.count)
    let labels: [String] = positional + syntax.argumentNames.map { $0 + " => " }
    let pinned = binder.isBindingStored ? OID(syntax.name.name).flatMap { binder.names.catalog.routine($0) } : nil
    let name: String = pinned?.name ?? syntax.name.description
    return "\(name)(\(zip(labels, arguments).map { $0 + $1.type.displayName }.joined(separator: ", ")))"
  }

  /// Returns 3F000, 42725 or 42883.
  func failure(_ kind: RoutineKind, isAmbiguous: Bool) -> SQLError {
    binder.names.missingSchema(of: syntax.name)
      ?? SQLError(
        isAmbiguous ? .ambiguousFunction : .undefinedFunction,
        "\(kind.rawValue) \(signature) \(isAmbiguous ? "is not unique" : "does not exist")",
        hint: "You might need to add explicit type casts.")
  }

  // MARK: - Arguments

  private func bind(_ declared: RoutineDescriptor, _ match: CallResolver.Match) throws -> (
    routine: BoundRoutine, inputs: [Expression]
  ) {
    let (actual, inputs) = try arrange(for: declared, match)
    var written: [BoundRoutine.Argument] = []
    for (number, position) in match.positions.enumerated() where position != written.last?.parameter {
      written.append(.init(parameter: position, isNamed: number >= arguments.count - syntax.argumentNames.count))
    }
    binder.noteUse(of: declared, at: syntax.name.location)
    return (BoundRoutine(actual, declared: declared, writtenArguments: written, chosenBy: binder.authors), inputs)
  }

  /// Returns the routine with its actual types, and the value of each input parameter.
  private func arrange(for declared: RoutineDescriptor, _ match: CallResolver.Match) throws -> (
    actual: RoutineDescriptor, inputs: [Expression]
  ) {
    var values = arguments
    var match = match
    for (position, parameter) in declared.parameters.enumerated() where !match.positions.contains(position) {
      guard let stored = parameter.defaultValue else { continue }
      values.append(try binder.writtenBy([.role(declared.owner)]) { try binder.bind(stored) })
      match.positions.append(position)
      match.types.append(parameter.type)
    }
    let polymorphism = try Polymorphism(parameters: match.types, arguments: values.map { $0.type })
    let actual = try declared.mappingTypes(polymorphism.actualType)
    values = try zip(values, match.types).map { try convert($0, to: polymorphism.actualType($1)) }
    var inputs: [Expression] = []
    for (position, parameter) in actual.parameters.enumerated() where parameter.mode.isInput {
      let own: [Expression] = zip(match.positions, values).filter { $0.0 == position }.map { $0.1 }
      let isList = match.spreadsVariadic && parameter.mode == .variadic
      inputs.append(isList ? Expression(.array, own, type: parameter.type) : own[0])
    }
    return (actual, inputs)
  }

  private func convert(_ value: Expression, to type: SQLType) throws -> Expression {
    if type == .any || type == .record && value.type.isRow { return value }
    return try binder.require(value, toBe: type, in: syntax.name.description)
  }

  // MARK: - Built-in functions

  private func builtIn(_ declared: RoutineDescriptor, _ match: CallResolver.Match) throws -> Expression {
    let inputs = try arrange(for: declared, match).inputs
    guard declared.parameters.last?.mode == .variadic, let list = inputs.last else {
      return try binder.call(declared.name, inputs)
    }
    guard let element = list.type.element else {
      throw SQLError(.datatypeMismatch, "VARIADIC argument must be an array", at: list.location)
    }
    let model = try binder.call(declared.name, Array(inputs.dropLast()) + [Expression(.null, type: element)])
    guard let function = model.function?.takingArray() else {
      throw SQLError.unsupported("VARIADIC in a call of \(declared.name)")
    }
    return Expression(.call(function), Array(model.arguments.dropLast()) + [list], type: model.type)
  }
}

/// The types that the polymorphic parameters of a signature stand for in one call (PostgreSQL's manual, section 38.2.5).
struct Polymorphism {
  private let exact: SQLType?
  private let compatible: SQLType
  private let signature: Overloads<Void>.Candidate
  private let arguments: [SQLType]

  /// Throws 42804 if the arguments are inconsistent.
  init(parameters: [SQLType], arguments: [SQLType]) throws {
    signature = Overloads<Void>.Candidate(function: (), parameters: parameters)
    self.arguments = arguments
    guard let types = signature.elementTypes(arguments) else {
      throw SQLError(.datatypeMismatch, "the arguments of polymorphic parameters have inconsistent types")
    }
    exact = types.exact
    compatible = types.compatible
  }

  /// Throws 42804 if the arguments do not determine a fitting type, and 42704 if that has no array type.
  func actualType(_ declared: SQLType) throws -> SQLType {
    guard let family = declared.polymorphicFamily else { return declared }
    if declared.isPolymorphicRange { return try signature.actualRangeType(declared, arguments) }
    guard let type = family == .anyCompatible ? compatible : exact else {
      throw SQLError(.datatypeMismatch, "could not determine polymorphic type because input has type unknown")
    }
    switch declared {
    case .anyArray, .anyCompatibleArray:
      guard let array = type.array else {
        throw SQLError(.undefinedObject, "could not find array type for data type \(type.displayName)")
      }
      return array
    case .anyEnum where !type.isEnum, .anyNonArray where type.element != nil,
      .anyCompatibleNonArray where type.element != nil:
      throw SQLError(.datatypeMismatch, "type \(type.displayName) does not match \(declared.displayName)")
    default: return type
    }
  }
}

extension SQLError {
  package static let tooManyArguments = SQLError(
    SQLState("54023"), "a function cannot have more than \(RoutineDescriptor.parametersMax) arguments")
}
