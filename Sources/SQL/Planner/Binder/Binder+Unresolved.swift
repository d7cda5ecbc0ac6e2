import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

// Calls and type names that FileStore's own tables do not resolve. What PostgreSQL would resolve either works in another way
// or gives 0A000, so "does not exist" always points to a mistake in the statement.

extension Binder {
  /// Handles a call that no signature fits, or several. The function behind an operator, such as `textcat`, becomes that
  /// operator. Any other call throws 0A000, 42725 or 42883.
  func unresolvedCall(_ name: String, _ arguments: [Expression], isAmbiguous: Bool) throws -> Expression {
    let types = arguments.map(\.type)
    let isOperator = name.utf8.allSatisfy { "+-*/<>=~!@#%^&|`?".utf8.contains($0) }
    if isOperator, let call = try extensionOperator(name, arguments) { return call }
    let candidates = PostgresBuiltins.resolve(name, types)
    if !isOperator, candidates.count == 1,
      let symbol = context.functions.symbol(ofFunction: candidates[0].function.function),
      !candidates[0].parameters.contains(.any)
    {
      let operands = try zip(arguments, candidates[0].parameters).map {
        $1.isPolymorphic ? $0 : try coerce($0, to: $1) ?? $0
      }
      return try call(symbol, operands)
    }
    // A newer catalog may have the function.
    usesCatalog = true
    let names = types.map(\.displayName)
    let text =
      isOperator
      ? (names.dropLast() + [name] + names.suffix(1)).joined(separator: " ")
      : "\(name)(\(names.joined(separator: ", ")))"
    // Without an argument that is a range, the function table has offered none of these signatures.
    let isAmbiguous = isAmbiguous || candidates.count { $0.parameters.contains { $0.isPolymorphicRange } } > 1
    guard candidates.isEmpty || isAmbiguous && candidates.count > 1 else {
      throw SQLError.unsupported("the \(isOperator ? "operator" : "function") \(text)")
    }
    let problem = isAmbiguous ? "is not unique" : "does not exist"
    throw SQLError(
      isAmbiguous ? .ambiguousFunction : .undefinedFunction,
      isOperator ? "operator \(problem): \(text)" : "function \(text) \(problem)",
      hint: "You might need to add explicit type casts.")
  }

  /// Handles a call whose schema does not have the function. Only a cast to an enum type can succeed.
  func callInOtherSchema(_ syntax: Syntax.Call, _ arguments: [Expression]) throws -> Expression {
    let name = syntax.name
    guard name.schema != SchemaDescriptor.information.name else {
      throw SQLError.unsupported("the function \(name.description)")
    }
    if arguments.count == 1, let value = try castOrField(named: name, of: arguments[0]) { return value }
    throw RoutineBinder(self, syntax, arguments: arguments).failure(.function, isAmbiguous: false)
  }

  /// Binds a call that is a request for a cast although functions have the type's name (PostgreSQL's manual, section 10.3).
  /// No function may take exactly the argument's type, and the argument must be an untyped literal, have the type already, or be
  /// converted to or from a string. Returns nil for any other call.
  func requestedCast(_ syntax: Syntax.Call, of argument: Expression, among routines: [RoutineDescriptor]) throws
    -> Expression?
  {
    let name = syntax.name
    let builtIn = try builtInType(named: name)
    // A definition keeps the routine that it has called so far.
    guard routines.isEmpty ? builtIn != nil : !isInDefinition, !argument.type.isRow, !followsPreviousRelease else {
      return nil
    }
    let isLiteral = argument.type == .unknown && (argument.constant != nil || argument.literals != nil)
    let isConverted = argument.type.category == .string || builtIn?.category == .string || builtIn == argument.type
    guard isLiteral || isConverted, syntax.isPositional,
      !syntax.isDistinct, syntax.order.isEmpty, syntax.filter == nil, syntax.window == nil
    else { return nil }
    let signatures: [[SQLType]] =
      context.functions.named(name.name).map { $0.parameters } + routines.map { $0.inputTypes }
    guard signatures.contains(where: { $0.count == 1 }) || !routines.isEmpty, !signatures.contains([argument.type]),
      let cast = try castOrField(named: name, of: argument)
    else { return nil }
    return cast
  }

  /// Binds `name(argument)` if the function table has no such signature: a cast to the type of that name, or the field of a
  /// record. Returns nil if it is neither.
  func castOrField(named name: Syntax.Name, of argument: Expression) throws -> Expression? {
    if name.schema == nil, argument.type.isRow,
      position(ofField: name.name, in: argument.recordFields, of: argument.type) != nil
    {
      return try field(named: name.name, of: argument)
    }
    if let type = try builtInType(named: name), type.category != .pseudo {
      try checkCanUse(type)
      // PostgreSQL converts a record to a string only with the syntax of a cast.
      return argument.type.isRow && !isLenient ? nil : try coerce(argument, to: type, in: .explicit)
    }
    let isText = argument.type == .unknown || argument.type.category == .string || argument.type.isEnum
    if isText, let type = PostgresBuiltins.type(named: name), type.kind != "c" {
      throw SQLError.unsupported("the type \(type.displayName)")
    }
    let referenceCount = references.count
    // A temporary domain could otherwise replace a function that privileged code calls, and run its checks with those rights.
    guard let type = try baseType(name), type.isEnum || type.isDomain || type.hasRanges || type.provider != nil,
      isText || type == argument.type, name.schema != nil || !type.oid.isTemporary
    else {
      references.removeLast(references.count - referenceCount)
      return nil
    }
    return try coerce(argument, to: type, in: .explicit)
  }

  /// Returns 0A000 for a type that only PostgreSQL has, and otherwise 3F000 or 42704.
  func missingType(_ name: Syntax.Name) throws -> SQLError {
    if let type = PostgresBuiltins.type(named: name) { return .unsupported("the type \(type.displayName)") }
    return missingSchema(of: name) ?? SQLError(.undefinedObject, "type \"\(name.description)\" does not exist")
  }

  private func missingSchema(of name: Syntax.Name) -> SQLError? {
    guard let schema = name.schema, names.catalog.schema(named: schema) == nil else { return nil }
    return SQLError(.invalidSchemaName, "schema \"\(schema)\" does not exist")
  }
}

extension SQLError {
  /// The error for an explicit cast that FileStore does not have: 0A000 if PostgreSQL has it, and otherwise 42846.
  static func noCast(from source: SQLType, to target: SQLType) -> SQLError {
    guard !PostgresBuiltins.hasCast(from: source.baseOID, to: target.baseOID, in: .explicit) else {
      return .unsupported("a cast from \(source.displayName) to \(target.displayName)")
    }
    return SQLError(.cannotCoerce, "cannot cast type \(source.displayName) to \(target.displayName)")
  }
}
