import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Binds the operators and casts that users have created (PostgreSQL's manual, sections 10.2 and 38.14).
///
/// A definition must keep its meaning when further ones are created. A view therefore sees only those in its references. A stored
/// expression names an operator by its OID, and has the conversion of a cast written out.
struct UserOperators {
  private let binder: Binder

  init(_ binder: Binder) { self.binder = binder }

  private var available: [AddOnDescriptor] {
    guard !binder.operatorsAndCasts.isEmpty, !binder.isBindingStored else { return [] }
    binder.context.charge(work: binder.operatorsAndCasts.count)
    guard let view = binder.view else { return binder.isInternal ? [] : binder.operatorsAndCasts }
    return binder.operatorsAndCasts.filter { addOn in view.references.contains { $0.oid == addOn.oid } }
  }

  private func noteUse(of addOn: AddOnDescriptor) {
    binder.usesCatalog = true
    if !binder.isInDefinition { binder.references.append(.init(location: -1, oid: addOn.oid)) }
  }

  // MARK: - Operators

  /// Binds an operator as it was written, whether it is built in or not.
  func apply(_ written: String, _ operands: [Expression], isCollated: Bool = true) throws -> Expression {
    guard !binder.operatorsAndCasts.isEmpty || written.utf8.contains(UInt8(ascii: ".")) else {
      return try builtIn(written, named: written, operands, isCollated: isCollated)
    }
    let name = Syntax.Name(operator: written)
    if name.schema ?? "pg_catalog" != "pg_catalog" { try binder.names.checkQualifiers(of: name) }
    let types: [SQLType] = operands.map { $0.type }
    if let chosen = try resolve(name, types), let function = chosen.operation?.function {
      noteUse(of: chosen)
      binder.activeRecorder?.note(userOperator: chosen.oid, named: name.description, for: types)
      return try binder.writtenBy([.role(chosen.owner)]) { try call(function, operands, as: chosen) }
    }
    // A dump qualifies the operators of an extension with its schema.
    let hasExtensionOperand = types.contains {
      $0.isOfLtree || $0.isEmbedding || $0 == .int4Array || $0 == .integerQuery || $0 == .cube
    }
    if name.schema ?? "pg_catalog" == "pg_catalog" || hasExtensionOperand || BuiltInExtension.hasOperator(name.name) {
      return try builtIn(written, named: name.name, operands, isCollated: isCollated)
    }
    throw binder.names.missingSchema(of: name) ?? SQLError.missingOperator(name, types)
  }

  /// Binds an operator of FileStore or of one of its extensions.
  private func builtIn(_ written: String, named symbol: String, _ operands: [Expression], isCollated: Bool) throws
    -> Expression
  {
    if operands.count == 2, operands[0].type == .int4Array || operands[1].type == .int4Array,
      let call = try binder.hidingOperator(written, operands)
    {
      return call
    }
    return try binder.call(symbol, operands, isCollated: isCollated)
  }

  /// Returns nil unless a user's operator fits best. Of those with the same operands, the one in the earliest schema counts.
  private func resolve(_ name: Syntax.Name, _ types: [SQLType]) throws -> AddOnDescriptor? {
    if binder.isBindingStored { return name.schema.flatMap { OID($0) }.flatMap { binder.names.catalog.addOn($0) } }
    if let oid = binder.view?.resolution?.userOperator(name.description, for: types) {
      return binder.names.catalog.addOn(oid)
    }
    let own = available.filter { $0.name === name.name && $0.operation?.types.count == types.count }
    guard !own.isEmpty, name.schema != SchemaDescriptor.system.name else { return nil }
    let names = binder.names
    var path = names.routineSchemas(for: name)
    if binder.view != nil {
      // The schemas may have other names by now. Only an operator that was found without one competes with built-in ones.
      let isQualified: Bool = name.schema != nil
      let pinned: [OID] = own.filter { isQualified || isUsedWithoutSchema($0) }.map { $0.schema }
      path = isQualified ? path + pinned : pinned + [SchemaDescriptor.system.oid]
    }
    var candidates: [Overloads<AddOnDescriptor?>.Candidate] = []
    func add(_ target: AddOnDescriptor?, _ parameters: [SQLType]) {
      guard !candidates.contains(where: { $0.parameters.elementsEqual(parameters) { $0.oid == $1.oid } }) else {
        return
      }
      candidates.append(.init(function: target, parameters: parameters))
    }
    for schema in path {
      if schema == SchemaDescriptor.system.oid {
        for builtIn in Overloads(name: name.name, arguments: types, in: binder.context.functions).candidates {
          add(nil, builtIn.parameters)
        }
        // FileStore serves some of PostgreSQL's signatures by converting an operand. Those must not be hidden either.
        for builtIn in PostgresBuiltins.resolve(name.name, types) where builtIn.parameters == types {
          add(nil, builtIn.parameters)
        }
      }
      for addOn in own where addOn.schema == schema {
        add(addOn, addOn.operation?.types.map(names.catalog.resolved) ?? [])
      }
    }
    let best = choose(among: candidates, types)
    guard let chosen = best.lazy.compactMap({ $0 }).first else { return nil }
    guard best.count == 1 else { throw SQLError.missingOperator(name, types, isAmbiguous: true) }
    if name.schema == nil, binder.view == nil {
      binder.references.append(.init(location: Self.unqualifiedUse, oid: chosen.oid))
    }
    return chosen
  }

  /// The location of a further reference, which records that the search path has found the operator.
  static let unqualifiedUse = -2

  private func isUsedWithoutSchema(_ addOn: AddOnDescriptor) -> Bool {
    binder.view?.references.contains { $0.oid == addOn.oid && $0.location == Self.unqualifiedUse } == true
  }

  /// An operator for a domain is preferred only if it matches exactly.
  private func choose(among candidates: [Overloads<AddOnDescriptor?>.Candidate], _ types: [SQLType])
    -> [AddOnDescriptor?]
  {
    let known: SQLType = types.first { $0 != .unknown } ?? .unknown
    let assumed: [SQLType] = types.map { $0 == .unknown ? known : $0 }
    for exact in [assumed.map { $0.oid }, assumed.map { $0.base.oid }] {
      if let match = candidates.first(where: { $0.parameters.map { $0.oid } == exact }) { return [match.function] }
    }
    var overloads = Overloads(candidates: candidates, arguments: types, isOperator: false)
    overloads.userCasts = implicitCasts + RowTypeConversion(binder).casts(from: types)
    return overloads.resolve().map { $0.function }
  }

  private func call(_ support: AggregateDescriptor.Support, _ operands: [Expression], as operation: AddOnDescriptor?)
    throws -> Expression
  {
    try StackGuard.check()
    guard let declared = support.routine(in: binder.names.catalog) else { throw SQLError.invalidCatalog }
    let polymorphism = try Polymorphism(
      parameters: declared.inputTypes, arguments: operands.prefix(declared.inputs.count).map { $0.type })
    let actual = try declared.mappingTypes(polymorphism.actualType)
    let inputs = try zip(operands, actual.inputTypes).map { (value: Expression, type: SQLType) -> Expression in
      type == .any ? value : try binder.require(value, toBe: type, in: declared.name)
    }
    let written: [BoundRoutine.Argument] = declared.parameters.indices.filter { declared.parameters[$0].mode.isInput }
      .map { .init(parameter: $0, isNamed: false) }
    let routine = BoundRoutine(
      actual, declared: declared, writtenArguments: written, operation: operation, chosenBy: binder.authors)
    let result: Expression
    if let name = support.builtInName {
      guard operation != nil else { return try binder.call(name, inputs) }
      let collation = binder.usesCollations ? CollationDerivation(of: inputs, columns: binder.columns).collation : nil
      let model = try builtIn(name, taking: inputs.map { $0.type }, collation: collation)
      let function = Function(
        "routine \(declared.oid)", model.parameters, model.result, model.traits, model.body, definition: routine,
        collator: model.collator)
      result = Expression(.call(function), inputs, type: model.result)
    } else {
      guard declared.result != .trigger else { throw SQLError.unsupported("a trigger function in an operator") }
      binder.noteUse(of: declared, at: -1)
      result = try binder.call(routine, inputs)
    }
    binder.volatileCalls.add(result, isInCondition: true)
    return result
  }

  /// Returns a built-in scalar function that takes exactly these types. It converts them if the function table has only a wider
  /// signature, as for `int84pl`. It compares text by `collation`, or else by that of the database.
  func builtIn(_ name: String, taking types: [SQLType], collation: Collation? = nil) throws -> Function {
    var operands: [Expression] = types.map { Expression(.null, type: $0) }
    for position in types.indices where Collation(of: types[position]) != nil {
      operands[position].collation = collation
    }
    let model = try binder.call(name, operands)
    let wanted: [SQLType] = model.arguments.map { $0.withoutCollationKey.type }
    let passed: [SQLType] = model.arguments.map { $0.type }
    // Set for each argument that the function takes as its collation key.
    let collators: [Collator?] = model.arguments.map { $0.function?.collator }
    guard let function = model.function, case .scalar(let body) = function.body, wanted.count == types.count,
      zip(types, wanted).allSatisfy({ Cast.isAllowed(from: $0, to: $1, in: .implicit) })
    else { throw SQLError.unsupported("the function \(name) in an operator or an aggregate") }
    let converting: Function.Scalar = { call in
      var values = call.values
      for position in values.indices where !values[position].isNull {
        values[position] = try Cast.convert(values[position], from: types[position], to: wanted[position], call.context)
        if let collator = collators[position] {
          values[position] = try CollatedFunctions.key(of: values[position], collator, call)
        }
      }
      return try body(Call(values: values, types: passed, resultType: call.resultType, context: call.context))
    }
    let collator: Collator? = function.collator ?? model.arguments.first?.function?.collator
    return Function(name, types, model.type, function.traits, .scalar(converting), collator: collator)
  }

  // MARK: - Casts

  /// The source and the target of each implicit cast.
  var implicitCasts: [[OID]] {
    guard !binder.operatorsAndCasts.isEmpty else { return [] }
    return available.compactMap { $0.operation?.castContext == .implicit ? $0.operation?.typeOIDs : nil }
  }

  func cast(from source: SQLType, to target: SQLType) -> AddOnDescriptor? {
    guard source != target, source != .unknown else { return nil }
    let types: [OID] = [source.base.oid, target.base.oid]
    return available.first { $0.kind == .cast && $0.operation?.typeOIDs == types }
  }

  /// Applies a user's cast. Returns nil if the context does not allow it.
  func convert(
    _ value: Expression, by addOn: AddOnDescriptor, to type: SQLType, modifier: Int32, in context: Cast.Context
  ) throws -> Expression? {
    binder.usesCatalog = true
    guard let cast = addOn.operation, cast.castContext?.applies(in: context) == true else { return nil }
    noteUse(of: addOn)
    var result = value
    if let function = cast.function {
      let further = [Expression(.integer(modifier), type: .int4), Expression(.bool(context == .explicit), type: .bool)]
      // A cast has no owner. The owner of either type can have created it.
      let authors: [CodeAuthor] = [value.type.base, type.base].compactMap { ($0.element ?? $0).definition }.map {
        .role($0.owner)
      }
      result = try binder.writtenBy(authors) { try call(function, [value] + further, as: nil) }
    } else {
      for step in [SQLType.text, type.base] where result.type != step {
        result = Expression(.cast(isExplicit: true), [result], type: step)
      }
    }
    return try binder.coerce(result, to: type, modifier: modifier, in: context)
  }
}

extension AggregateDescriptor.Support {
  /// Returns the declaration of the built-in or user-defined function.
  package func routine(in catalog: CatalogSnapshot) -> RoutineDescriptor? {
    guard let builtInName else { return catalog.routine(oid) }
    return PostgresBuiltins.functions(named: builtInName).first { $0.oid == oid }.flatMap {
      RoutineDescriptor(builtIn: $0)
    }
  }
}
