import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Parses a body by recursive descent. This file has blocks and declarations.
///
/// The parser does not know SQL's grammar. An expression is the text up to the keyword that ends it, such as THEN or LOOP, and
/// SQL's parser then checks that text.
struct BodyParser {
  typealias Statement = ProceduralStatement

  let signature: BodySignature
  private let options: ProceduralOptions
  private let isValidating: Bool
  private let nested: NestedStatements

  var tokens: TokenStream
  var names: VariableNames
  /// The number of enclosing lists of statements.
  var nesting = 0
  private(set) var header: ProceduralBody.Header
  /// The enclosing blocks and loops. The first is the routine itself.
  private(set) var levels: [(label: String?, isLoop: Bool)]
  /// By the slot of the cursor's variable. Never iterated.
  private(set) var boundCursors: [Int: (opening: Statement.Opening, parameters: [LocalVariable])] = [:]

  init(
    _ tokens: TokenStream, _ signature: BodySignature, _ options: ProceduralOptions, isValidating: Bool,
    _ nested: NestedStatements
  ) {
    self.tokens = tokens
    self.signature = signature
    self.options = options
    self.isValidating = isValidating
    self.nested = nested
    names = VariableNames(label: signature.name, inside: nil)
    levels = [(signature.name, false)]
    header = ProceduralBody.Header(
      nameConflict: options.nameConflict, printsStrictParameters: options.printsStrictParameters)
  }

  mutating func declareParameters() throws {
    for (position, parameter) in signature.parameters.enumerated() {
      let number = "$\(position + 1)"
      let name = parameter.name ?? number
      guard names.local(name) == nil else {
        throw SQLError(.invalidFunctionDefinition, "parameter name \"\(name)\" used more than once")
      }
      try Self.checkIsStorable(parameter.type, in: name)
      let variable = declare(name, DeclaredType(parameter.type))
      names.add(variable, as: number)
      if parameter.mode.isInput { header.inputs.append(variable) }
      if parameter.mode.isOutput { header.outputs.append(variable) }
    }
    if signature.hasPolymorphicResult, !signature.hasOutputs { _ = declare("$0", signature.result) }
    guard signature.kind == .trigger else { return }
    for meaning in TriggerVariable.allCases where tokens.mentions(meaning.rawValue) {
      let variable = declare(meaning.rawValue, DeclaredType(meaning.type))
      header.triggerVariables.append((meaning, variable))
    }
  }

  mutating func body() throws -> Statement {
    while tokens.take("#") { try directive() }
    let label = try label()
    let line = tokens.next.line
    let block = try block(label)
    _ = tokens.take(";")
    guard tokens.isAtEnd else { throw tokens.error() }
    return Statement(.block(block), line: line, title: "statement block")
  }

  private mutating func directive() throws {
    if tokens.take("variable_conflict"), let conflict = NameConflict(keyword: tokens.next.text) {
      header.nameConflict = conflict
    } else if tokens.take("print_strict_params"), tokens.next.is("on") || tokens.next.is("off") {
      header.printsStrictParameters = tokens.next.is("on")
    } else {
      throw tokens.take("option", "dump") ? SQLError.unsupported("#option dump") : tokens.error()
    }
    tokens.advance()
  }

  // MARK: - SQL

  mutating func expression(until terminators: String...) throws -> EmbeddedSQL {
    let text = try tokens.text(until: terminators)
    return try embedded(text, as: .expression)
  }

  func embedded(_ text: [UInt8], as form: EmbeddedSQL.Form) throws -> EmbeddedSQL {
    nested.session.charge(work: Parser.work(bytes: text.count + 16))
    try nested.session.checkInterrupt()
    return try EmbeddedSQL(text, form, names)
  }

  // MARK: - Blocks

  mutating func label() throws -> String? {
    guard tokens.take("<<") else { return nil }
    let label = try tokens.name()
    try tokens.expect(">>")
    return label
  }

  mutating func endLabel(matching label: String?) throws {
    guard tokens.next.isName else { return }
    guard tokens.next.text === label else { throw tokens.error("end label differs from the block's label") }
    tokens.advance()
  }

  /// Returns the names outside the new block or loop.
  mutating func enterLevel(_ label: String?, isLoop: Bool) -> VariableNames {
    levels.append((label, isLoop))
    let outer = names
    names = VariableNames(label: label, inside: outer)
    return outer
  }

  mutating func leaveLevel(restoring outer: VariableNames) {
    levels.removeLast()
    names = outer
  }

  mutating func block(_ label: String?) throws -> Statement.Block {
    var block = Statement.Block(level: levels.count)
    let outer = enterLevel(label, isLoop: false)
    defer { leaveLevel(restoring: outer) }
    while tokens.take("declare") {
      while !tokens.next.is("begin"), !tokens.next.is("declare") {
        if let declaration = try declaration() { block.declarations.append(declaration) }
        try tokens.expect(";")
      }
    }
    try tokens.expect("begin")
    block.body = try statements()
    if tokens.take("exception") { block.handlers = try handlers(label) }
    try tokens.expect("end")
    try endLabel(matching: label)
    return block
  }

  private mutating func handlers(_ label: String?) throws -> Statement.Handlers {
    names = VariableNames(label: label, inside: names)
    var handlers = Statement.Handlers(
      state: declare("sqlstate", DeclaredType(.text), isConstant: true),
      message: declare("sqlerrm", DeclaredType(.text), isConstant: true))
    try tokens.expect("when")
    repeat {
      var conditions: [ErrorCondition] = []
      repeat {
        conditions += tokens.take("others") ? [.others] : try condition().states.map(ErrorCondition.state)
      } while tokens.take("or")
      try tokens.expect("then")
      handlers.clauses.append((conditions, try statements()))
    } while tokens.take("when")
    return handlers
  }

  // MARK: - Declarations

  mutating func declare(
    _ name: String, _ type: DeclaredType, collation: Collation? = nil, isConstant: Bool = false, isNotNull: Bool = false
  ) -> LocalVariable {
    let variable = LocalVariable(
      name, slot: header.variables.count, type, collation: collation, isConstant: isConstant, isNotNull: isNotNull)
    header.variables.append(variable)
    if variable.shape != nil { header.composites.append(variable) }
    names.add(variable, as: name)
    return variable
  }

  private mutating func newName() throws -> String {
    guard names.local(tokens.next.text) == nil else { throw tokens.error("duplicate declaration") }
    let name = try tokens.name()
    if isValidating, names.resolve([name]) != nil {
      let finding = SQLError(.duplicateAlias, "variable \"\(name)\" shadows a previously defined variable")
      try options.report(finding, of: .shadowedVariables, nested)
    }
    return name
  }

  /// Returns nil for an alias.
  private mutating func declaration() throws -> Statement.Declaration? {
    let line = tokens.next.line
    let name = try newName()
    if tokens.take("alias", "for") {
      let parts = try tokens.qualifiedName()
      guard let original = names.resolve(parts)?.variable else {
        throw SQLError(.undefinedObject, "variable \"\(parts.joined(separator: "."))\" does not exist")
      }
      names.add(original, as: name)
      return nil
    }
    if ["cursor", "scroll", "no"].contains(where: tokens.next.is) { return try cursorDeclaration(name, line: line) }
    let isConstant = tokens.take("constant")
    let type = try declaredType(of: name)
    var collation: Collation?
    if tokens.take("collate") {
      try Collation.check(appliesTo: type.type)
      collation = try nested.names().collation(Parser.name(tokens.qualifiedName()))
    }
    let isNotNull = tokens.take("not", "null")
    let initial = tokens.takeAssignmentSign() || tokens.take("default") ? try expression(until: ";") : nil
    guard initial != nil || !isNotNull else {
      throw SQLError(.nullValueNotAllowed, "variable \"\(name)\" is declared NOT NULL, so it needs a default value")
    }
    let variable = declare(name, type, collation: collation, isConstant: isConstant, isNotNull: isNotNull)
    return Statement.Declaration(variable: variable, initial: initial, line: line)
  }

  /// The variable of a bound cursor starts with its own name, which becomes the name of the session's cursor.
  private mutating func cursorDeclaration(_ name: String, line: Int) throws -> Statement.Declaration {
    let scrolling = scrolling()
    try tokens.expect("cursor")
    let outer = enterLevel(name, isLoop: false)
    var parameters: [LocalVariable] = []
    if tokens.take("(") {
      repeat {
        let parameter = try newName()
        parameters.append(declare(parameter, try declaredType(of: parameter)))
      } while tokens.take(",")
      try tokens.expect(")")
    }
    if !tokens.take("is") { try tokens.expect("for") }
    let query = try embedded(tokens.text(until: [";"], expecting: "SQL statement"), as: .statement)
    leaveLevel(restoring: outer)
    let variable = declare(name, DeclaredType(.refcursor))
    boundCursors[variable.slot] = (Statement.Opening(command: .fixed(query), scrolling: scrolling), parameters)
    let initial = try embedded(Array(Quoting.literal(name).utf8), as: .expression)
    return Statement.Declaration(variable: variable, initial: initial, line: line)
  }

  private static func checkIsStorable(_ type: SQLType, in name: String) throws {
    guard type == .unknown || type.category == .pseudo && type != .record || type.element == .record else { return }
    throw SQLError(.featureNotSupported, "variable \"\(name)\" has pseudo-type \(type.displayName)")
  }

  private mutating func declaredType(of name: String) throws -> DeclaredType {
    try nested.session.checkInterrupt()
    let start = tokens.position
    if let parts = try? tokens.qualifiedName() {
      if tokens.take("%", "type") { return try withBrackets(copiedType(parts)) }
      if tokens.take("%", "rowtype") {
        let catalogNames = try nested.names()
        let relation = try catalogNames.relation(Parser.name(parts))
        return try withBrackets(DeclaredType(catalogNames.catalog.rowType(of: relation)))
      }
    }
    tokens.position = start
    let text = try tokens.text(until: [";", ":=", "=", "default", "not", "collate", ",", ")"], expecting: "data type")
    nested.session.charge(work: Parser.work(bytes: text.count + 32))
    guard case .cast(_, let syntax) = try Parser.expression(text: "CAST(NULL AS \(String(utf8: text)))").kind else {
      throw tokens.error()
    }
    if let builtIn = SQLType(name: syntax.name.name) { try Self.checkIsStorable(builtIn, in: name) }
    let (type, modifier) = try Binder(nested.session.statement, names: nested.names()).resolve(syntax)
    try Self.checkIsStorable(type, in: name)
    return DeclaredType(type, modifier: modifier)
  }

  /// Reads ARRAY or brackets after %TYPE or %ROWTYPE. As elsewhere, their sizes are ignored, and so is a type that is an array already.
  private mutating func withBrackets(_ declared: DeclaredType) throws -> DeclaredType {
    var isArray = tokens.take("array")
    while tokens.take("[") {
      isArray = true
      if tokens.next.text.utf8.first?.isDigit == true { tokens.advance() }
      try tokens.expect("]")
    }
    guard isArray else { return declared }
    guard !declared.type.isPlainArray else { return declared }
    let type = try declared.type.arrayType()
    try Self.checkIsStorable(type, in: type.displayName)
    return DeclaredType(type, modifier: declared.modifier)
  }

  /// Resolves the name before %TYPE, which is that of a variable, a column or a type.
  private func copiedType(_ parts: [String]) throws -> DeclaredType {
    if let (variable, fields) = names.resolve(parts), fields.isEmpty { return variable.declared }
    let catalogNames = try nested.names()
    if parts.count == 1 {
      if let type = try catalogNames.findType(Parser.name(parts)) { return DeclaredType(type) }
    } else if let relation = try catalogNames.find(Parser.name(parts.dropLast())),
      let column = relation.columns.first(where: { $0.name === parts.last })
    {
      return DeclaredType(column.type, modifier: column.modifier)
    }
    throw SQLError(.syntaxError, "invalid type name \"\(parts.joined(separator: "."))%TYPE\"")
  }
}
