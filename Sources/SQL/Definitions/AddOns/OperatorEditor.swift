import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// CREATE, ALTER and DROP for operators and casts.
struct OperatorEditor {
  private let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  init(_ editor: SchemaEditor) { self.editor = editor }

  func run(_ definition: Syntax.OperatorDefinition) throws {
    switch definition {
    case .createOperator(let name, let operands, let syntax): try createOperator(name, resolve(operands), syntax)
    case .createCast(let types, let method, let context): try createCast(resolve(types), method, in: context)
    case .alter(let name, let change): try AddOnEditor(editor).alter(lock(name), change)
    case .setEstimators(let name, let estimators):
      var addOn = try lock(name)
      guard var operation = addOn.operation else { return }
      try set(estimators, in: &operation)
      addOn.operation = operation
      try editor.save(.addOn(addOn))
    case .drop(let names, let ifExists, let cascades):
      let missing: [SQLState] = [.undefinedFunction, .undefinedObject, .invalidSchemaName]
      var oids: Set<OID> = []
      for name in names {
        do { oids.insert(try lock(name).oid) } catch let error as SQLError where missing.contains(error.state) {
          try editor.skip(error, if: ifExists)
        }
      }
      for oid in oids.sorted() { try AddOnEditor(editor).checkIsNoMember(oid) }
      try ObjectDropper(editor, cascades: cascades).remove(oids.sorted())
    }
  }

  private func resolve(_ types: [Syntax.TypeName]) throws -> [SQLType] {
    try types.map { try RoutineDeclaration(editor).resolve(.named($0)) }
  }

  /// Requires ownership of an operator, or of one of the types of a cast.
  func lock(_ name: Syntax.OperatorName) throws -> AddOnDescriptor {
    var locked: OID?
    while true {
      let types = try resolve(name.types)
      let found = try name.symbol.map { try editor.names.operatorOID($0, operands: types) }
      guard let oid = found ?? catalog.castOID(types.map { $0.oid }) else {
        throw SQLError(.undefinedObject, "\(describeCast(types)) does not exist")
      }
      guard !oid.isBuiltIn, let addOn = catalog.addOn(oid) else {
        throw SQLError.unsupported("changing a built-in \(name.kind.rawValue)")
      }
      if addOn.kind == .cast {
        try requireOwnership(ofOneOf: types)
      } else {
        try editor.access.require("must be owner of operator \(addOn.name)") { $0.inherits(addOn.owner) }
      }
      guard oid != locked else { return addOn }
      try editor.lock([.object(oid)])
      locked = oid
    }
  }

  private func add(_ operation: OperatorDescriptor, named name: String, in schema: OID, owner: String) throws {
    var addOn = AddOnDescriptor(oid: 0, schema: schema, name: name, owner: owner)
    addOn.operation = operation
    guard !schema.isTemporary, !addOn.dependencies.contains(where: \.isTemporary) else {
      throw SQLError.unsupported("an operator or a cast with a temporary object")
    }
    guard addOn.dependencies.allSatisfy({ $0 < TableDescriptor.firstImplicitOID }) else {
      throw editor.lacksDescriptor(for: "an operator or a cast with this row type")
    }
    try editor.requireUsage(of: operation.types)
    try editor.depend(on: addOn.dependencies)
    try AddOnEditor(editor).claimName(of: addOn, orThrow: addOn.kind == .cast ? .duplicateObject : SQLState("42723"))
    addOn.oid = try editor.allocateOID(in: schema)
    try editor.save(.addOn(addOn))
  }

  /// Finds a built-in or user-defined function with exactly these parameters.
  private func function(_ name: Syntax.Name, taking types: [SQLType]) throws -> AggregateDescriptor.Support {
    let target = Binder(editor.statement, names: editor.names)
    let support = try target.supportFunction(name, taking: types, isExact: true).support
    if let routine = catalog.routine(support.oid) {
      try editor.access.authorize(editor.names.requirements(toCall: routine, in: editor.transaction.database))
    }
    return support
  }

  // MARK: - Operators

  private func createOperator(_ name: Syntax.Name, _ operands: [SQLType], _ syntax: Syntax.Operator) throws {
    let schema = try editor.creationSchema(for: name).oid
    for option in syntax.unknownOptions { editor.notices.add("operator attribute \"\(option)\" not recognized") }
    var operation = OperatorDescriptor(types: operands)
    operation.function = try function(syntax.function, taking: operands)
    operation.commutator = syntax.commutator?.name
    operation.negator = syntax.negator?.name
    operation.canHash = syntax.canHash
    operation.canMerge = syntax.canMerge
    guard operation.negator !== name.name else { throw SQLError.invalidRoutine("operator cannot be its own negator") }
    try set(syntax.estimators, in: &operation)
    try add(operation, named: name.name, in: schema, owner: editor.identity.user)
  }

  /// Also checks that all hints suit the operator. Throws 42883 or 42P13.
  private func set(_ estimators: [Syntax.Estimator], in operation: inout OperatorDescriptor) throws {
    for estimator in estimators {
      let oid = try estimator.function.map { name -> OID in
        guard let function = PostgresBuiltins.functions(named: name.name).first, name.name.hasSuffix("sel"),
          function.inputs.count == (estimator.isForJoins ? 5 : 4)
        else { throw SQLError(.undefinedFunction, "selectivity function \(name.description) does not exist") }
        return function.oid
      }
      if estimator.isForJoins { operation.joinEstimator = oid } else { operation.restrictionEstimator = oid }
    }
    let joins = operation.joinEstimator != nil || operation.canHash || operation.canMerge
    if operation.types.count == 1, joins || operation.commutator != nil {
      throw SQLError.invalidRoutine("only binary operators can have COMMUTATOR, JOIN, HASHES or MERGES")
    }
    if operation.function?.routine(in: catalog)?.result != .bool,
      joins || operation.negator != nil || operation.restrictionEstimator != nil
    {
      throw SQLError.invalidRoutine("only boolean operators can have NEGATOR, RESTRICT, JOIN, HASHES or MERGES")
    }
  }

  // MARK: - Casts

  private func describeCast(_ types: [SQLType]) -> String {
    "cast from type \(types[0].displayName) to type \(types[1].displayName)"
  }

  private func invalidCast(_ message: String) -> SQLError { SQLError(SQLState("42P17"), message) }

  private func requireOwnership(ofOneOf types: [SQLType]) throws {
    let objects: [Securable] = types.compactMap { $0.definition }.map { TypeEditor(editor).securable($0) }
    try editor.access.require("must be owner of type \(types[0].displayName) or type \(types[1].displayName)") {
      $0.isSuperuser || objects.contains(where: $0.owns)
    }
  }

  private func createCast(_ types: [SQLType], _ method: Syntax.CastMethod, in context: Cast.Context) throws {
    for type in types where type.isPseudoType || type == .unknown {
      throw SQLError(.wrongObjectType, "data type \(type.displayName) is a pseudo-type")
    }
    try requireOwnership(ofOneOf: types)
    if types.contains(where: { $0.isDomain }) { editor.notices.add("cast will be ignored because it has a domain") }
    var cast = OperatorDescriptor(types: types)
    cast.castContext = context == .implicit ? .implicit : context == .assignment ? .assignment : .explicit
    if case .function(let name) = method { cast.function = try castFunction(name, from: types[0], to: types[1]) }
    guard types[0].oid != types[1].oid else { throw invalidCast("source data type and target data type are the same") }
    guard catalog.castOID(cast.typeOIDs) == nil else {
      throw SQLError(.duplicateObject, "\(describeCast(types)) already exists")
    }
    if case .binary = method {
      try checkHaveOneRepresentation(types)
      cast.isBinary = true
    }
    try add(cast, named: "", in: SchemaDescriptor.system.oid, owner: Role.administratorName)
  }

  private func castFunction(_ name: Syntax.RoutineName, from source: SQLType, to target: SQLType) throws
    -> AggregateDescriptor.Support
  {
    let written = try name.parameters?.filter { $0.mode != .output }.map {
      try RoutineDeclaration(editor).resolve($0.type)
    }
    let inputs: [SQLType] = try written ?? RoutineEditor(editor).find(name).inputTypes
    let support = try function(name.name, taking: inputs)
    func fits(_ value: SQLType, _ wanted: SQLType) -> Bool {
      value.oid == wanted.oid || value.base.oid == wanted.oid
        || [value, wanted].allSatisfy { $0.oid == SQLType.text.oid || $0.oid == SQLType.varchar.oid }
    }
    guard let first = inputs.first, fits(source, first) || first.isPolymorphic || first == .record && source.isRow,
      [SQLType.int4, .bool].starts(with: inputs.dropFirst())
    else { throw invalidCast("a cast function must take the source type, and optionally an integer and a boolean") }
    guard let routine = support.routine(in: catalog), fits(routine.result, target) else {
      throw invalidCast("a cast function must return the target type")
    }
    return support
  }

  /// Only types whose representation is their text form can do without a function.
  private func checkHaveOneRepresentation(_ types: [SQLType]) throws {
    try editor.access.require("must be superuser to create a cast WITHOUT FUNCTION") { $0.isSuperuser }
    guard types[0].length == types[1].length, types.allSatisfy({ $0.definition == nil && $0.element == nil }) else {
      throw invalidCast("source and target data types are not physically compatible")
    }
    guard types.allSatisfy({ $0.category == .string || $0 == .json }) else {
      throw SQLError.unsupported(
        "WITHOUT FUNCTION for a \(describeCast(types))", hint: "Use WITH INOUT or WITH FUNCTION.")
    }
  }
}
