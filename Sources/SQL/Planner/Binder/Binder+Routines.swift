import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

// The binder's entry points for routines.

extension Binder {
  /// Whether the text that is being bound comes from the catalog, and its names mean what they did when it was stored.
  var isInDefinition: Bool { view != nil || isBindingStored }
  /// Whether the query of a view is being bound, as opposed to a statement or the standard body of a routine.
  package var isInView: Bool { view?.isRoutineBody == false }

  /// Makes the names in a routine's standard body mean what they did when the routine was created. The statements must come
  /// from parsing the whole `source`.
  package func pinNames(of routine: RoutineDescriptor) {
    if routine.bodyForm != .string { view = routine.body }
  }

  /// In a standard body, returns the statement with the current name of its table, and the original one as an alias.
  func pinningTarget(of syntax: Syntax.Modification) throws -> Syntax.Modification {
    guard view != nil else { return syntax }
    let table = try relation(syntax.table, hasAlias: true).0.identity
    var pinned = syntax
    pinned.table = Syntax.Name(schema: names.catalog.schema(table.schema)?.name, name: table.name)
    pinned.table.location = syntax.table.location
    pinned.table.isOnly = syntax.table.isOnly
    pinned.alias = syntax.alias ?? syntax.table.name
    return pinned
  }

  /// In a standard body, gives a target only the columns that it had, so that a new one cannot hide a parameter.
  func pinningColumns(of target: ModificationTarget, at location: Int) -> ModificationTarget {
    guard let stored = storedReference(at: location)?.columns, let relation = target.relations.last else {
      return target
    }
    let current = Dictionary(zip(relation.columns.map { $0.id }, target.source.visible)) { first, _ in first }
    var pinned = target
    pinned.source.visible = stored.compactMap { column in
      current[column.id].map { Output(name: column.name, value: $0.value) }
    }
    pinned.source.ranges[0].rowFields = target.source.visible
    pinned.source.ranges[0].columns = pinned.source.visible
    return pinned
  }

  /// Returns the user-defined routines that a name can mean. Finding none does not make the plan depend on the catalog.
  func routines(named name: Syntax.Name) throws -> [RoutineDescriptor] {
    // The calls that define keywords such as CURRENT_DATE have no location.
    guard name.location >= 0 else { return [] }
    guard isInDefinition else { return isInternal ? [] : try resolver.routines(named: name) }
    let oid = isBindingStored ? OID(name.name) : view?.references.first { $0.location == name.location }?.oid
    guard let pinned = oid.flatMap({ names.catalog.routine($0) }) else { return [] }
    guard isBindingStored, resolvesOverloadsAgain else { return [pinned] }
    return names.catalog.routines(named: pinned.name).filter { $0.schema == pinned.schema }
  }

  /// Records the dependency on a routine, and the privileges that calling it needs.
  func noteUse(of routine: RoutineDescriptor, at location: Int) {
    // A built-in procedure checks the caller's rights itself.
    guard RewriteProcedure(routine) == nil else { return noteRoutine(.volatile) }
    if routine.language != .c { noteRoutine(routine.volatility) }
    // A stored expression is often bound without being evaluated. The invoker checks the privilege if it is.
    guard !isBindingStored else { return }
    if view == nil { references.append(.init(location: location, oid: routine.oid)) }
    // Unlike a table, a function in a view is used with the rights of the current role.
    let needed = names.requirements(toCall: routine, in: context.database)
    requirements += needed.filter { view == nil || $0.object.kind != .schema }
  }

  /// Returns the stored form of a parameter's default. It keeps its own type, which each call converts.
  package func storedDefault(_ syntax: Syntax.Expression, for type: SQLType) throws -> StoredExpression {
    let value = try bind(syntax, in: Scope(), clause: .defaultValue)
    guard type.isPolymorphic else {
      let converted = try require(value, toBe: type, in: "DEFAULT")
      return try stored(value.type == .unknown || value.type == .record ? converted : value, assignedTo: type)
    }
    _ = try Polymorphism(parameters: [type], arguments: [value.type])
    return try stored(value)
  }

  func call(_ routine: BoundRoutine, _ inputs: [Expression]) throws -> Expression {
    let aggregate = try routine.descriptor.aggregate.map { try UserAggregate($0, of: routine, self) }
    let builtIn = context.functions.implementation(of: routine.declared).map(guarded)
    let function = routine.function(aggregate: aggregate, builtIn: builtIn, invoker: context.routineInvoker)
    var call = Expression(.call(function), inputs, type: routine.descriptor.result)
    call.fields = routine.fields
    return call
  }

  /// Returns a plan of one row, which has the values of the procedure's input parameters.
  func bindProcedureCall(_ syntax: Syntax.Call) throws -> StatementPlan {
    let arguments = try syntax.arguments.map { try bind($0, in: Scope(), clause: .callArgument) }
    do {
      let (routine, inputs) = try RoutineBinder(self, syntax, arguments: arguments).procedure()
      let outputs = inputs.map { Output(name: "?column?", value: $0) }
      let plan = try finish(BoundQuery(plan: .unit, outputs: outputs), verb: "SELECT")
      plan.procedure = routine
      return plan
    } catch let error as SQLError { throw error.located(at: syntax.name.location) }
  }

  /// Resolves a function of an aggregate, an operator or a cast. The types may be polymorphic, and so may the result. Throws 42883, or 42804
  /// if the function returns a set or needs a conversion.
  package func supportFunction(_ name: Syntax.Name, taking types: [SQLType], isExact: Bool = false) throws -> (
    support: AggregateDescriptor.Support, result: SQLType, isStrict: Bool
  ) {
    var routines = try names.routines(named: name).filter { $0.kind == .function }
    if names.routineSchemas(for: name).contains(SchemaDescriptor.system.oid) {
      routines += PostgresBuiltins.functions(named: name.name).compactMap { RoutineDescriptor(builtIn: $0) }
    }
    if isExact { routines.removeAll { $0.inputOIDs != types.map { $0.oid } } }
    var overloads = Overloads<RoutineDescriptor>(
      candidates: routines.filter { $0.inputs.count == types.count }.map {
        .init(function: $0, parameters: $0.inputTypes)
      }, arguments: types, isOperator: false)
    let matches = overloads.resolve()
    let signature = "\(name.description)(\(types.map { $0.displayName }.joined(separator: ", ")))"
    guard matches.count == 1, var routine = matches.first?.function else {
      throw SQLError(.undefinedFunction, "function \(signature) does not exist")
    }
    if routine.inputTypes != types {
      routine = try routine.mappingTypes(Polymorphism(parameters: routine.inputTypes, arguments: types).actualType)
    }
    if routine.returnsSet, isExact { throw SQLError.unsupported("an operator or a cast that returns a set") }
    guard !routine.returnsSet else { throw SQLError(.datatypeMismatch, "function \(signature) returns a set") }
    for (given, wanted) in zip(types, routine.inputTypes) where wanted != .any && given.oid != wanted.oid {
      guard !wanted.hasDomains, given == wanted || Cast.preservesValues(from: given, to: wanted) else {
        throw SQLError(.datatypeMismatch, "function \(signature) requires run-time type coercion")
      }
    }
    let isBuiltIn = routine.schema == SchemaDescriptor.system.oid
    if isBuiltIn, context.functions.named(name.name).isEmpty, context.functions.symbol(ofFunction: routine.oid) == nil {
      throw SQLError.unsupported("the function \(signature)")
    }
    return (.init(oid: routine.oid, builtInName: isBuiltIn ? name.name : nil), routine.result, routine.isStrict)
  }
}

extension Deparser {
  /// Writes the call of a user's function without the defaults that the binder has added. The catalog names it by its OID.
  func text(of routine: BoundRoutine, _ inputs: [Expression]) throws -> String {
    let name = isStored ? "\"\(routine.declared.oid)\"" : context.cachedNames.displayName(routine.declared)
    return "\(name)(\(try arguments(of: routine, inputs)))"
  }

  func arguments(of routine: BoundRoutine, _ inputs: [Expression]) throws -> String {
    let parameters = routine.declared.parameters
    let items = try routine.writtenArguments.map { argument -> String in
      let parameter = parameters[argument.parameter]
      let value = inputs[parameters[..<argument.parameter].count { $0.mode.isInput }]
      let keyword = parameter.mode == .variadic ? "VARIADIC " : ""
      let label = argument.isNamed ? Quoting.identifier(parameter.name ?? "") + " => " : ""
      return try keyword + label + text(value)
    }
    return items.joined(separator: ", ")
  }
}
