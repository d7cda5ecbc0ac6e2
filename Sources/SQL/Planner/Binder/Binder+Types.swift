import FSSQLCatalog
import FSSQLTypes

// Type names, conversions and common types.

extension SQLType {
  /// Returns the type to which all of these can be converted, or the first two that do not match. Unknown types are ignored.
  static func common(_ types: some Sequence<SQLType>) -> (type: SQLType, mismatch: SQLType?) {
    var result = SQLType.unknown
    for declared in types where declared != .unknown {
      // A domain counts as its base type, unless all values have it.
      if result.definition != nil, declared.oid != result.oid { result = result.base }
      let type = result == .unknown ? declared : declared.base
      guard type != result else { continue }
      if type == .record && result.isComposite || result == .record && type.isComposite {
        result = .record
        continue
      }
      guard result == .unknown || type.category == result.category else { return (result, type) }
      let isWider =
        Cast.isAllowed(from: result, to: type, in: .implicit) && !Cast.isAllowed(from: type, to: result, in: .implicit)
      if result == .unknown || !result.isPreferred && isWider { result = type }
    }
    return (result == .unknown ? .text : result, nil)
  }
}

extension Binder {
  /// Converts an expression. Returns nil if the context does not allow that.
  package func coerce(
    _ value: Expression, to type: SQLType, modifier: Int32 = -1, in castContext: Cast.Context = .implicit
  ) throws
    -> Expression?
  {
    if value.type != type, !operatorsAndCasts.isEmpty, let cast = UserOperators(self).cast(from: value.type, to: type) {
      return try UserOperators(self).convert(value, by: cast, to: type, modifier: modifier, in: castContext)
    }
    guard type.definition == nil, value.type.definition == nil else {
      return try coerceUserType(value, to: type, modifier: modifier, in: castContext)
    }
    return try convert(value, to: type, modifier: modifier, in: castContext)
  }

  /// Like `coerce`, but checks no domain.
  func convert(_ value: Expression, to type: SQLType, modifier: Int32, in castContext: Cast.Context) throws
    -> Expression?
  {
    let value = value.type == .unknown ? try typing(value, as: type, modifier: modifier) : value
    // An explicit cast without a modifier removes the old one.
    if value.type == type, value.modifier == modifier || modifier < 0 && castContext != .explicit { return value }
    guard Cast.isAllowed(from: value.type, to: type, in: castContext) else {
      // A newer catalog may have the cast.
      usesCatalog = true
      return nil
    }
    var cast = Expression(.cast(isExplicit: castContext == .explicit), [value], type: type, modifier: modifier)
    cast.location = value.location
    return cast
  }

  /// Gives a literal or a parameter its type.
  private func typing(_ value: Expression, as type: SQLType, modifier: Int32) throws -> Expression {
    if let literals = value.literals {
      return try literals.typing(value, modifier: modifier) { try typing($0, as: type, modifier: modifier) }
    }
    var typed = value
    if case .parameter(let number) = value.operation {
      guard let known = parameterTypes?[number], known == .unknown || known == type else {
        throw SQLError(
          .ambiguousParameter, "inconsistent types deduced for parameter $\(number + 1)", at: value.location)
      }
      parameterTypes?[number] = type
      untypedParameters[value.location] = nil
      typed = Expression(.parameter(number), type: type)
    } else if let literal = value.constant {
      let constant = try literal.isNull ? literal : read(literal, at: value.location, as: type, modifier: modifier)
      typed = Expression(constant, type: type)
    }
    typed.location = value.location
    return typed
  }

  /// Returns the value of a literal that is not null.
  private func read(_ literal: Datum, at location: Int, as type: SQLType, modifier: Int32) throws -> Datum {
    let value: Datum
    do {
      if isInDefinition, let known = try resolvedValue(of: literal.bytes, at: location, as: type) { return known }
      noteTransience(of: literal.bytes, as: type)
      if type == .regtype { return try typeConstant(literal.bytes, at: location) }
      if type.addOnKind != nil { return try addOnConstant(literal.bytes, as: type, at: location) }
      value = try TextFormat.parse(literal.bytes, as: type, modifier: modifier, literalContext(for: type))
    } catch {
      throw SQLError(error).located(at: location)
    }
    if type.category != .string { try count(constant: value, replacing: literal) }
    guard !isInDefinition else { return value }
    recorder?.note(literal: literal.bytes, at: location, readAs: type, modifier: modifier, value: value)
    if type.namesObject, literal.bytes.first?.isDigit == false {
      if type == .regclass {
        references.append(.init(location: location, oid: OID(value.int)))
      } else if recorder != nil, let object = object(OID(value.int), of: type) {
        references.append(.init(location: location, oid: object))
      }
    }
    return value
  }

  /// Keeps the plan out of the cache if the literal can have another value later.
  private func noteTransience(of literal: [UInt8], as type: SQLType) {
    let base = type.element ?? type
    if (base.rangeSubtype ?? base).category == .dateTime || type.hasStoredLiterals {
      if literal.contains(where: { $0.lowercased.is("w") || $0.lowercased.is("y") }) {
        // In an array, a backslash can precede any letter.
        let text = String(utf8: literal.filter { !$0.is("\\") }).asciiLowercased
        if ["now", "today", "tomorrow", "yesterday"].contains(where: { text.contains($0) }) {
          hasTransientValues = true
        }
      }
      // A time without an offset gets that of the current day.
      if base == .timetz, context.timeZone !== SQLTimeZone.utc, !isInDefinition { hasTransientValues = true }
    }
    // The session resolves these names, and a plan has no means to notice that the object is gone.
    if base == .aclitem || base == .regrole || base == .regtype || base == .regproc || base == .regprocedure {
      hasTransientValues = true
    }
  }

  /// Returns the settings with which a literal is read. Those of a stored definition never depend on the session.
  func literalContext(for type: SQLType) -> any TypeContext {
    let base = type.element ?? type
    if isInDefinition {
      // A policy has the OID of its table.
      let schema: OID? = view.map { resolver.catalog.relation($0.oid)?.identity.schema ?? $0.schema }
      return DefinitionContext(context, names: base.namesObject ? names : resolver, ownSchema: schema)
    }
    // A name must be resolved in the catalog for which the plan is made.
    guard base == .regclass || base == .regnamespace || base.addOnKind != nil else { return context }
    return NamingContext(context: context, names: names)
  }

  /// Types a literal of `regtype`. A view depends on the type, and keeps it when it is renamed.
  private func typeConstant(_ text: [UInt8], at location: Int) throws -> Datum {
    if let known = storedReference(at: location), let type = names.catalog.type(of: known) { return .integer(type.oid) }
    let value = try TextFormat.parse(text, as: .regtype, literalContext(for: .regtype))
    guard !isInDefinition else { return value }
    if let type = resolver.catalog.type(OID(value.int)), !type.isPolymorphic, type != .trigger,
      let object = type.dependency
    {
      var reference = ViewDescriptor.Reference(location: location, oid: object)
      reference.isArrayType = type.isArrayOfDefinition
      reference.memberName = type.memberName
      references.append(reference)
    }
    return value
  }

  package func resolvingUnknown(_ value: Expression) throws -> Expression {
    value.type == .unknown ? try typing(value, as: .text, modifier: -1) : value
  }

  /// Converts the argument of a clause such as WHERE or LIMIT. Throws 42804.
  package func require(_ value: Expression, toBe type: SQLType, in construct: String) throws -> Expression {
    guard let converted = try coerce(value, to: type, in: .assignment) else {
      throw SQLError(
        .datatypeMismatch,
        "argument of \(construct) must be type \(type.displayName), not type \(value.type.displayName)",
        at: value.location)
    }
    return converted
  }

  /// Converts a value for storing it in a column. Throws 42804.
  package func assign(_ value: Expression, to column: ColumnDescriptor) throws -> Expression {
    guard let converted = try coerce(value, to: column.type, modifier: column.modifier, in: .assignment) else {
      throw SQLError(
        .datatypeMismatch,
        "column \"\(column.name)\" is of type \(column.type.displayName) but expression is of type \(value.type.displayName)",
        hint: "You will need to rewrite or cast the expression.", at: value.location)
    }
    // The value of a parameter may be older than the constraints for which the plan is made.
    if column.type.hasDomains, case .parameter = converted.operation {
      return try checkingDomains(of: converted, as: column.type)
    }
    return converted
  }

  /// Converts values to their common type, as for CASE or UNION. The modifier is kept if all have the same one.
  func unify(_ values: [Expression], in construct: String) throws -> (
    values: [Expression], type: SQLType, modifier: Int32
  ) {
    let (common, mismatch) = SQLType.common(values.lazy.map(\.type))
    var type = common.isDomain && values.contains { $0.type == .unknown } ? common.base : common
    if type.isComposite { type = RowTypeConversion(self).widest(type, among: values) }
    if let mismatch {
      throw SQLError(
        .datatypeMismatch, "\(construct) types \(type.displayName) and \(mismatch.displayName) cannot be matched",
        at: values.first { $0.type == mismatch }?.location)
    }
    if usesCollations, !isLenient { try CollationDerivation(of: values, columns: columns).checkExplicit(resolver) }
    let converted = try values.map { value in
      guard let converted = try coerce(value, to: type) else {
        throw SQLError(
          .cannotCoerce, "\(construct) could not convert type \(value.type.displayName) to \(type.displayName)",
          at: value.location)
      }
      return converted
    }
    return (
      converted, type,
      converted.allSatisfy { $0.modifier == converted[0].modifier } ? converted.first?.modifier ?? -1 : -1
    )
  }

  /// Prepares a value for sorting or grouping. Throws 42883 if its type cannot be compared.
  func comparable(_ value: Expression, for purpose: String = "an equality") throws -> Expression {
    guard value.type.isComparable else { throw SQLError.noOperator(purpose, for: value.type, at: value.location) }
    return try resolvingUnknown(value)
  }
}

/// A session's context, with names resolved in a given catalog.
private final class NamingContext: TypeContext {
  private let context: any PlanningContext
  private let names: NameResolver

  init(context: any PlanningContext, names: NameResolver) {
    self.context = context
    self.names = names
  }

  var timeZone: SQLTimeZone { context.timeZone }
  var dateTimeStyle: DateTimeStyle { context.dateTimeStyle }
  var extraFloatDigits: Int { context.extraFloatDigits }
  var transactionTime: Int64 { context.transactionTime }
  func charge(work: Int) { context.charge(work: work) }
  func noteValue(bytes: Int) { context.noteValue(bytes: bytes) }
  func leaveLane() { context.leaveLane() }
  func oid(named name: String, as type: SQLType) throws -> OID { try names.oid(named: name, as: type) }
  func name(of oid: OID, as type: SQLType) throws -> String? { names.name(of: oid, as: type) }
}
