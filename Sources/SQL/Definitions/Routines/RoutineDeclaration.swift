import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Turns the clauses of CREATE and ALTER into a routine's descriptor, and checks their rules. It locks and writes nothing.
struct RoutineDeclaration {
  private let editor: SchemaEditor
  private var session: SessionState { editor.session }
  private var names: NameResolver { session.cachedNames }

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Returns a descriptor without an OID. Most mistakes throw 42P13.
  func descriptor(of syntax: Syntax.Routine, in schema: OID) throws -> RoutineDescriptor {
    guard let language = RoutineDescriptor.Language(rawValue: syntax.language), language != .c else {
      throw SQLError(
        .undefinedObject, "language \"\(syntax.language)\" does not exist", hint: "Use sql or plpgsql.")
    }
    var routine = RoutineDescriptor(
      oid: 0, schema: schema, name: syntax.name.name, owner: session.identity.user, kind: syntax.kind,
      language: language,
      source: syntax.source)
    routine.bodyForm = syntax.bodyForm
    guard syntax.parameters.count <= SQLLimits.columnsMax else { throw SQLError.tooManyArguments }
    for parameter in syntax.parameters { try add(parameter, to: &routine) }
    guard routine.inputs.count <= RoutineDescriptor.parametersMax else { throw SQLError.tooManyArguments }
    if let aggregate = syntax.aggregate {
      try define(aggregate, moving: syntax.movingAggregate, in: &routine)
    } else {
      routine.result = try result(of: routine, written: syntax.result.map(resolve))
    }
    routine.returnsSet = syntax.returnsSet
    if routine.returnsSet { routine.rows = RoutineDescriptor.defaultRows }
    try apply(syntax.attributes, to: &routine)
    for type in routine.types where type.dependency ?? 0 >= TableDescriptor.firstImplicitOID {
      throw editor.lacksDescriptor(for: "the row type \(type.displayName) in a signature")
    }
    for type in routine.types { try checkIsDetermined(type, by: routine) }
    if routine.kind != .aggregate { try checkPseudoTypes(of: routine) }
    if routine.bodyForm != .string { try resolveBody(of: &routine) }
    return routine
  }

  // MARK: - Parameters and the result

  /// Unlike a column, a parameter can be polymorphic, and has no type modifier.
  func resolve(_ syntax: Syntax.ParameterType) throws -> SQLType {
    switch syntax {
    case .named(let name):
      if name.name.schema ?? "pg_catalog" == "pg_catalog", let type = SQLType(name: name.name.name),
        type.category == .pseudo, !name.isArray
      {
        return type
      }
      return try TableRegistrar(editor).registering(Binder(session.statement, names: names).resolve(name).type)
    case .ofColumn(let table, let name):
      let relation = try names.relation(table)
      try session.access.authorize(names.usage(ofSchemaOf: relation, in: session.transaction.database))
      guard let column = relation.columns.first(where: { $0.name === name }) else {
        throw SQLError(.undefinedColumn, "column \"\(name)\" of relation \"\(table.name)\" does not exist")
      }
      return column.type
    }
  }

  private func add(_ syntax: Syntax.RoutineParameter, to routine: inout RoutineDescriptor) throws {
    let mode = syntax.mode ?? .input
    var parameter = RoutineDescriptor.Parameter(name: syntax.name, mode: mode, type: try resolve(syntax.type))
    let earlier = routine.parameters
    let hasArgument = mode.isInput || routine.kind == .procedure
    if hasArgument, earlier.contains(where: { $0.mode == .variadic }) {
      throw SQLError.invalidRoutine("VARIADIC parameter must be the last input parameter")
    }
    if mode == .variadic, parameter.type.variadicElement == nil {
      throw SQLError.invalidRoutine("VARIADIC parameter must be an array")
    }
    // A pure input and a pure output may have the same name.
    for other in earlier where other.mode.isInput && mode.isInput || other.mode.isOutput && mode.isOutput {
      guard let name = syntax.name, other.name === name else { continue }
      throw SQLError.invalidRoutine("parameter name \"\(name)\" used more than once")
    }
    if let value = syntax.defaultValue {
      guard mode.isInput else { throw SQLError.invalidRoutine("only input parameters can have default values") }
      parameter.defaultValue = try Binder(session.statement, names: names).storedDefault(value, for: parameter.type)
    } else if hasArgument, earlier.contains(where: { $0.defaultValue != nil }) {
      throw SQLError.invalidRoutine("parameters after one with a default value must also have defaults")
    }
    routine.parameters.append(parameter)
  }

  private func result(of routine: RoutineDescriptor, written: SQLType?) throws -> SQLType {
    let outputs = routine.outputs
    guard routine.kind == .function else { return outputs.isEmpty ? .void : .record }
    let required: SQLType? = outputs.count > 1 ? .record : outputs.first?.type
    guard let result = required ?? written else {
      throw SQLError.invalidRoutine("function result type must be specified")
    }
    guard written?.oid ?? result.oid == result.oid else {
      throw SQLError.invalidRoutine("function result type must be \(result.displayName) because of OUT parameters")
    }
    return result
  }

  private func checkIsDetermined(_ type: SQLType, by routine: RoutineDescriptor) throws {
    // Several range types can have the same subtype.
    let inputs = routine.inputTypes.filter { $0.isPolymorphicRange || !type.isPolymorphicRange }
    guard let family = type.polymorphicFamily, !inputs.contains(where: { $0.polymorphicFamily == family })
    else { return }
    throw SQLError.invalidRoutine(
      "cannot determine result data type",
      detail:
        "The type \(type.displayName) requires \(type.isPolymorphicRange ? "a range" : "an") input of the \(family.displayName) family."
    )
  }

  private func checkPseudoTypes(of routine: RoutineDescriptor) throws {
    let isSQL = routine.language == .sql
    func check(_ type: SQLType, allowing allowed: [SQLType], _ verb: String) throws {
      guard type == .unknown || type.category == .pseudo, type.polymorphicFamily == nil, !allowed.contains(type) else {
        return
      }
      let problem = "functions cannot \(verb) type \(type.displayName)"
      throw isSQL ? SQLError.invalidRoutine("SQL " + problem) : SQLError(.featureNotSupported, "PL/pgSQL " + problem)
    }
    try check(routine.result, allowing: isSQL ? [.record, .void] : [.record, .void, .trigger], "return")
    for output in routine.outputs { try check(output.type, allowing: [.record, .void], "return") }
    for type in routine.inputTypes { try check(type, allowing: isSQL ? [] : [.record], "accept") }
    guard routine.result != .trigger || routine.parameters.isEmpty else {
      throw SQLError.invalidRoutine("trigger functions cannot have declared arguments", hint: "Use TG_ARGV instead.")
    }
  }

  // MARK: - Attributes

  func apply(_ attributes: [Syntax.RoutineAttribute], to routine: inout RoutineDescriptor) throws {
    for attribute in attributes {
      switch attribute {
      case .securityDefiner(let isDefiner): routine.isSecurityDefiner = isDefiner
      case .set(let name, let values):
        let setting = try setting(name, values)
        let position = routine.settings.firstIndex { $0.name.asciiLowercased === name.asciiLowercased }
        if let position { routine.settings[position] = setting } else { routine.settings.append(setting) }
      case .reset(let name):
        if let name { try session.access.checkCanSet(name) }
        routine.settings.removeAll { name == nil || $0.name.asciiLowercased === name?.asciiLowercased }
      case _ where routine.kind == .procedure:
        throw SQLError.invalidRoutine("invalid attribute in procedure definition")
      case .volatility(let volatility): routine.volatility = volatility
      case .strict(let isStrict): routine.isStrict = isStrict
      case .parallel(let safety): routine.parallelSafety = safety
      case .cost(let cost): routine.cost = cost
      case .leakproof(let isLeakproof):
        try session.access.require("only superuser can define a leakproof function") { !isLeakproof || $0.isSuperuser }
        routine.isLeakproof = isLeakproof
      case .rows(let rows):
        guard routine.returnsSet else {
          throw SQLError.invalidParameter("ROWS is not applicable when function does not return a set")
        }
        routine.rows = rows
      }
    }
  }

  private func setting(_ name: String, _ values: [String]?) throws -> RoutineDescriptor.Setting {
    try PastSetting.checkCanStore(name)
    try session.access.checkCanSet(name)
    let value = try values.map { try Settings.value(of: name, listing: $0) } ?? session.show(name).value
    let changed = try session.settings.current.setting(name, to: value)
    return RoutineDescriptor.Setting(name: try changed.get(name).name, value: value)
  }

  // MARK: - Standard bodies

  /// Gives a standard body its stored form.
  private func resolveBody(of routine: inout RoutineDescriptor) throws {
    let recorder = DefinitionRecorder(editor.statement, names: editor.names)
    let stored = try recorder.definition(of: routine.source, references: references(inBodyOf: routine, recorder))
    routine.source = stored.text
    routine.references = stored.references
    routine.resolution = stored.resolution
  }

  /// Binds each statement, and returns what its names refer to.
  private func references(inBodyOf routine: RoutineDescriptor, _ recorder: DefinitionRecorder) throws -> [ViewDescriptor
    .Reference]
  {
    guard !routine.isPolymorphic else {
      throw SQLError.invalidRoutine("SQL function with unquoted function body cannot have polymorphic arguments")
    }
    do {
      return try Parser.parse(Array(routine.source.utf8)).flatMap { statement -> [ViewDescriptor.Reference] in
        if case .call = statement { throw SQLError.unsupported("CALL in an unquoted function body") }
        let binder = session.routines.binder(forBodyOf: routine, isNew: true)
        binder.recorder = recorder
        binder.purpose = .bodyCheck
        binder.security.appliesPolicies = false
        let named = try ViewEditor(editor).references(of: binder.bind(statement), binder)
        let targets = try targets(of: statement, in: routine.source)
        return named.filter { name in !targets.contains { $0.location == name.location } } + targets
      }
    } catch var error as SQLError {
      error.location = nil
      throw error
    }
  }

  /// Returns the tables that a statement changes. Its plan uses all their columns, so the text decides which ones it depends on.
  private func targets(of statement: Syntax.Statement, in source: String) throws -> [ViewDescriptor.Reference] {
    func targets(in with: Syntax.With?) throws -> [ViewDescriptor.Reference] {
      try with?.tables.flatMap { try self.targets(of: $0.statement, in: source) } ?? []
    }
    if case .query(let query) = statement { return try targets(in: query.with) }
    guard case .modification(let change) = statement else { return [] }
    let relation = try names.relation(change.table)
    var usesAll = false
    if case .insert(let columns, _, _, _) = change.action { usesAll = columns.isEmpty }
    if case .merge(let clauses) = change.action {
      for case .insert(let columns, _, _, _)? in clauses.map({ $0.action }) where columns.isEmpty { usesAll = true }
    }
    for case .star in change.returning.map({ $0.expression.kind }) { usesAll = true }
    let mentioned = Tokens.identifiers(in: source)
    var reference = ViewDescriptor.Reference(
      location: change.table.location, oid: relation.identity.oid,
      columns: relation.columns.map { .init(id: $0.id, name: $0.name) }, hasAlias: change.alias != nil,
      usedColumns: relation.columns.filter { usesAll || mentioned.contains(exactly: $0.name) }.map { $0.id })
    reference.use = .target
    return try targets(in: change.with) + [reference]
  }

  // MARK: - Aggregates

  private func define(_ syntax: Syntax.Aggregate, moving: Syntax.Aggregate?, in routine: inout RoutineDescriptor) throws
  {
    let ordinary = try implementation(syntax, of: routine)
    routine.aggregate = ordinary.aggregate
    routine.result = ordinary.result
    routine.volatility = .immutable
    routine.cost = 1
    guard let moving else { return }
    let other = try implementation(moving, of: routine)
    guard other.result.oid == ordinary.result.oid else {
      throw SQLError.invalidRoutine("both implementations of an aggregate must return the same type")
    }
    routine.movingAggregate = other.aggregate
  }

  private func implementation(_ syntax: Syntax.Aggregate, of routine: RoutineDescriptor) throws -> (
    aggregate: AggregateDescriptor, result: SQLType
  ) {
    for type in routine.inputTypes where type.isPseudoType && type.polymorphicFamily == nil && type != .record {
      throw SQLError.unsupported("an aggregate of the type \(type.displayName)")
    }
    let state = try resolve(syntax.stateType)
    try checkIsDetermined(state, by: routine)
    guard state.polymorphicFamily != nil || state.category != .pseudo && state != .unknown else {
      throw SQLError.invalidRoutine("aggregate transition data type cannot be \(state.displayName)")
    }
    let binder = Binder(session.statement, names: names)
    func function(_ name: Syntax.Name, _ types: [SQLType], returning result: SQLType?) throws -> (
      support: AggregateDescriptor.Support, result: SQLType, isStrict: Bool
    ) {
      let found = try binder.supportFunction(name, taking: types)
      if let result, found.result.oid != result.oid {
        throw SQLError(.datatypeMismatch, "return type of function \(name.description) is not \(result.displayName)")
      }
      if let used = names.catalog.routine(found.support.oid) {
        try session.access.authorize(names.requirements(toCall: used, in: session.transaction.database))
      }
      return found
    }
    let types = [state] + routine.inputTypes
    let transition = try function(syntax.transition, types, returning: state)
    let last = try syntax.finalFunction.map {
      try function($0, syntax.passesInputsToFinal ? types : [state], returning: nil)
    }
    guard !syntax.passesInputsToFinal || last?.isStrict != true else {
      throw SQLError.invalidRoutine("final function with extra arguments must not be declared STRICT")
    }
    var aggregate = AggregateDescriptor(stateType: state, transition: transition.support)
    aggregate.finalFunction = last?.support
    aggregate.passesInputsToFinal = syntax.passesInputsToFinal
    aggregate.combineFunction = try syntax.combineFunction.map {
      try function($0, [state, state], returning: state).support
    }
    aggregate.initialValue = syntax.initialValue
    try aggregate.checkInitialValue(inputs: routine.inputTypes, isStrict: transition.isStrict)
    if let text = syntax.initialValue, !state.isPolymorphic {
      let value = try TextFormat.parse(Array(text.utf8), as: state, session.statement)
      _ = try session.statement.conform(value, to: state)
    }
    aggregate.stateBytes = syntax.stateBytes
    aggregate.finalEffect = syntax.finalEffect
    if let name = syntax.inverse {
      let inverse = try function(name, types, returning: state)
      guard inverse.isStrict == transition.isStrict else {
        throw SQLError.invalidRoutine("the transition function and its inverse must both be strict, or neither")
      }
      aggregate.inverse = inverse.support
    }
    if let name = syntax.sortOperator {
      guard types.count == 2 else { throw SQLError.invalidRoutine("only an aggregate of one argument can have SORTOP") }
      aggregate.sortOperator = try names.operatorOID(name, operands: [types[1], types[1]])
    }
    return (aggregate, last?.result ?? state)
  }
}
