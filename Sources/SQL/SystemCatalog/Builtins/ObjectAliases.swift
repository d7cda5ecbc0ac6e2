import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Converts between names and OIDs for the aliases of `oid`, such as `regprocedure` (PostgreSQL's manual, section 8.19).
struct ObjectAliases {
  /// A function or an operator.
  private struct Routine {
    let oid: OID
    let name: String
    /// The left operand of a prefix operator is 0.
    let inputs: [OID]
  }

  private let access: SessionAccess
  private let statement: StatementContext
  /// Replaces the session's catalog and search path.
  private let givenNames: NameResolver?

  init(_ access: SessionAccess, _ statement: StatementContext, names: NameResolver?) {
    self.access = access
    self.statement = statement
    givenNames = names
  }

  private func resolver() throws -> NameResolver { try givenNames ?? statement.names() }

  /// Throws 0A000 for an object that only PostgreSQL has, and otherwise PostgreSQL's errors.
  func oid(named text: String, as type: SQLType) throws -> OID {
    if type != .regclass { statement.leaveLane() }
    switch type {
    case .regtype: return try typeOID(named: text)
    case .regrole: return try roleOID(named: text)
    case .regproc, .regoper: return try routineOID(named: text, inputs: nil, as: type, text: text)
    case .regprocedure, .regoperator:
      let (name, inputs) = try signature(in: text)
      if type == .regoperator, inputs.count != 2 {
        throw inputs.count < 2
          ? SQLError(
            .undefinedParameter, "missing argument",
            hint: "Use NONE to denote the missing argument of a unary operator.")
          : SQLError(SQLState("54023"), "too many arguments", hint: "Provide two argument types for operator.")
      }
      return try routineOID(named: name, inputs: inputs, as: type, text: text)
    default: return try resolver().oid(named: text, as: type)
    }
  }

  /// Returns nil if there is no such object.
  func name(of oid: OID, as type: SQLType) throws -> String? {
    statement.leaveLane()
    switch type {
    case .regtype:
      return try SQLType(oid: oid)?.displayName ?? PostgresBuiltins.type(oid)?.displayName
        ?? resolver().name(of: oid, as: type)
    case .regrole:
      return try access.currentPolicy().roles.first { Role.oid($0.name) == oid }.map {
        Quoting.identifier($0.name)
      }
    case .regproc, .regprocedure, .regoper, .regoperator:
      guard let routine = Self.routine(oid, as: type) ?? Self.estimator(oid, as: type) else {
        return try nameOfUserRoutine(oid, as: type)
      }
      let name = type.namesOperator ? routine.name : Quoting.identifier(routine.name)
      guard type == .regprocedure || type == .regoperator else {
        return Self.routines(named: routine.name, as: type).count > 1 ? "pg_catalog." + name : name
      }
      let inputs = routine.inputs.map { PostgresBuiltins.type($0)?.displayName ?? "NONE" }
      return "\(name)(\(inputs.joined(separator: ",")))"
    default: return try resolver().name(of: oid, as: type)
    }
  }

  private func typeOID(named text: String) throws -> OID {
    guard case .cast(let operand, let name) = try Parser.expression(text: "NULL::" + text).kind,
      case .null = operand.kind
    else { throw SQLError(.syntaxError, "invalid type name \"\(text)\"") }
    // Some types can be named although no value can be cast to them.
    if let type = PostgresBuiltins.type(named: name.name), name.modifiers.isEmpty, name.invalidModifier == nil {
      let oid = name.isArray ? type.array : type.oid
      if ImplementedBuiltins.hasType(oid) { return oid }
      // Tools compare the types of columns with those that FileStore lacks.
      if oid != 0, type.kind != "c", type.kind != "d", try resolver().findType(name.name) == nil { return oid }
    }
    return try Binder(statement, names: resolver()).resolve(name).type.oid
  }

  private func roleOID(named text: String) throws -> OID {
    let name = try Syntax.Name(text: text)
    guard name.schema == nil else { throw SQLError(.invalidName, "invalid name syntax") }
    guard try access.currentPolicy().role(named: name.name) != nil else { throw SQLError.noRole(name.name) }
    return Role.oid(name.name)
  }

  // MARK: - Functions and operators

  /// Splits `name(type, …)` at the commas that are outside quotes and further parentheses.
  private func signature(in text: String) throws -> (name: String, inputs: [OID]) {
    let bytes = Array(Array(text.utf8).trimmed)
    var delimiters: [Int] = []
    var depth = 0
    var isQuoted = false
    for (position, byte) in bytes.enumerated() {
      if byte.is("\"") { isQuoted.toggle() }
      guard !isQuoted else { continue }
      if byte.is("(") { depth += 1 }
      if depth == 1, "(,)".utf8.contains(byte) { delimiters.append(position) }
      if byte.is(")") { depth -= 1 }
    }
    guard let first = delimiters.first, depth == 0, delimiters.last == bytes.count - 1 else {
      throw SQLError(.invalidTextRepresentation, "expected a \(delimiters.isEmpty ? "left" : "right") parenthesis")
    }
    guard delimiters.count <= 101 else { throw SQLError(SQLState("54023"), "too many arguments") }
    let types = zip(delimiters, delimiters.dropFirst()).map { String(utf8: Array(bytes[$0 + 1..<$1]).trimmed) }
    let inputs = try types == [""] ? [] : types.map { $0.asciiLowercased == "none" ? 0 : try typeOID(named: $0) }
    return (String(utf8: bytes[..<first]), inputs)
  }

  /// Without `inputs`, the name must have only one signature. `text` is for messages.
  private func routineOID(named qualified: String, inputs: [OID]?, as type: SQLType, text: String) throws -> OID {
    let name = try Syntax.Name(text: qualified)
    let kind = type.namesOperator ? "operator" : "function"
    guard name.schema != SchemaDescriptor.information.name else { throw SQLError.unsupported("the \(kind) \(text)") }
    let all = name.schema ?? "pg_catalog" == "pg_catalog" ? Self.routines(named: name.name, as: type) : []
    let own = try type.namesOperator ? userOperators(named: name) : userRoutines(named: name)
    let visible = own + all.filter { builtIn in !own.contains { $0.inputs == builtIn.inputs } }
    let matches = visible.filter { inputs == nil || $0.inputs == inputs }
    guard let match = matches.first else {
      throw SQLError(
        .undefinedFunction,
        type.namesOperator ? "operator does not exist: \(text)" : "function \"\(text)\" does not exist")
    }
    guard matches.count == 1 else { throw SQLError(.ambiguousFunction, "more than one \(kind) named \"\(text)\"") }
    guard own.contains(where: { $0.oid == match.oid }) || Self.routine(match.oid, as: type) != nil else {
      throw SQLError.unsupported("the \(kind) \(text)")
    }
    return match.oid
  }

  /// Leaves out the routines that others hide.
  private func userRoutines(named name: Syntax.Name) throws -> [Routine] {
    let names = try resolver()
    return try names.routines(named: name).filter { name.schema != nil || names.isVisible($0) }.map {
      Routine(oid: $0.oid, name: $0.name, inputs: $0.inputOIDs)
    }
  }

  private func userOperators(named name: Syntax.Name) throws -> [Routine] {
    let names = try resolver()
    try names.checkQualifiers(of: name)
    let schemas = names.routineSchemas(for: name)
    return names.catalog.operatorsAndCasts.compactMap { addOn -> Routine? in
      guard addOn.name === name.name, schemas.contains(addOn.schema), name.schema != nil || names.isVisible(addOn),
        let types = addOn.operation?.typeOIDs
      else { return nil }
      return Routine(oid: addOn.oid, name: addOn.name, inputs: types.count == 1 ? [0] + types : types)
    }
  }

  private func nameOfUserRoutine(_ oid: OID, as type: SQLType) throws -> String? {
    let names = try resolver()
    if type.namesOperator, let addOn = names.catalog.addOn(oid), addOn.kind == .operator {
      let namesakes =
        try userOperators(named: Syntax.Name(name: addOn.name)) + Self.routines(named: addOn.name, as: type)
      return type == .regoper ? names.symbol(of: addOn, isQualified: namesakes.count > 1) : names.displayName(addOn)
    }
    guard !type.namesOperator, let routine = names.catalog.routine(oid) else { return nil }
    guard type == .regproc else { return names.signature(routine) }
    let namesakes =
      try userRoutines(named: Syntax.Name(name: routine.name)) + Self.routines(named: routine.name, as: type)
    return names.displayName(routine, isQualified: namesakes.count > 1)
  }

  /// A user's operator can name a selectivity function, although FileStore has none.
  private static func estimator(_ oid: OID, as type: SQLType) -> Routine? {
    guard !type.namesOperator, oid < 16_384 else { return nil }
    return PostgresBuiltins.functions.first { $0.oid == oid && $0.name.hasSuffix("sel") }.map { routine($0) }
  }

  /// Returns an implemented function or operator.
  private static func routine(_ oid: OID, as type: SQLType) -> Routine? {
    type.namesOperator
      ? ImplementedBuiltins.operator(oid).map { routine($0) } : ImplementedBuiltins.function(oid).map { routine($0) }
  }

  /// Also returns the signatures that only PostgreSQL has.
  private static func routines(named name: String, as type: SQLType) -> [Routine] {
    guard !type.namesOperator else { return PostgresBuiltins.operators(named: name).map { routine($0) } }
    let functions =
      PostgresBuiltins.functions(named: name) + ImplementedBuiltins.ownFunctions.filter { $0.name == name }
    return functions.map { routine(ImplementedBuiltins.function($0.oid) ?? $0) }
  }

  private static func routine(_ function: PostgresFunction) -> Routine {
    Routine(oid: function.oid, name: function.name, inputs: function.inputs.map(\.type))
  }

  private static func routine(_ operation: PostgresOperator) -> Routine {
    Routine(oid: operation.oid, name: operation.name, inputs: [operation.left, operation.right])
  }
}

extension SQLType {
  fileprivate var namesOperator: Bool { self == .regoper || self == .regoperator }
}
