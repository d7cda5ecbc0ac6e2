import FSSQLSyntax
import FSSQLTypes

// Lists of statements, assignments, branches and loops.

extension BodyParser {
  typealias Titled = (kind: Statement.Kind, title: String)

  /// Reads statements up to the keyword that ends their list.
  mutating func statements() throws -> Statement.List {
    try StackGuard.check()
    nesting += 1
    defer { nesting -= 1 }
    guard nesting <= SQLLimits.depthMax else { throw SQLError.tooComplex }
    var list: Statement.List = []
    while isAtAssignment || !["end", "else", "elsif", "elseif", "when", "exception"].contains(where: tokens.next.is) {
      if tokens.take("null", ";") { continue }
      let label = try label()
      let line = tokens.next.line
      let (kind, title) = try statement(label: label)
      try tokens.expect(";")
      list.append(Statement(kind, line: line, title: title))
    }
    return list
  }

  /// Most keywords can also name a variable, so the token after the first decides.
  private var isAtAssignment: Bool { tokens.next.isName && [":=", "=", "[", "."].contains(where: tokens.peek(1).is) }

  private mutating func statement(label: String?) throws -> Titled {
    if tokens.next.is("declare") || tokens.next.is("begin") { return (.block(try block(label)), "statement block") }
    if ["loop", "while", "for", "foreach"].contains(where: tokens.next.is) { return try loop(label) }
    guard label == nil else { throw tokens.error() }
    if isAtAssignment { return (try assignment(), "assignment") }
    if tokens.take("if") { return (.choice(try ifStatement()), "IF") }
    if tokens.take("case") { return (.choice(try caseStatement()), "CASE") }
    if tokens.take("exit") { return (try jump(continues: false), "EXIT") }
    if tokens.take("continue") { return (try jump(continues: true), "CONTINUE") }
    if tokens.take("return") { return try returnStatement() }
    return try command()
  }

  // MARK: - Assignments

  private mutating func assignment() throws -> Statement.Kind {
    let start = try target()
    var path = start.path
    while !tokens.takeAssignmentSign() {
      path.append(tokens.take(".") ? .field(try tokens.fieldName()) : .subscripts(try subscripts()))
    }
    return .assignment(Statement.Target(start.variable, path: path), try expression(until: ";"))
  }

  private mutating func subscripts() throws -> [Statement.Target.Subscript] {
    var list: [Statement.Target.Subscript] = []
    while tokens.take("[") {
      var bounds = Statement.Target.Subscript()
      if !tokens.next.is(":") { bounds.upper = try expression(until: "]", ":") }
      if tokens.take(":") {
        bounds.isSlice = true
        bounds.lower = bounds.upper
        bounds.upper = tokens.next.is("]") ? nil : try expression(until: "]")
      }
      try tokens.expect("]")
      list.append(bounds)
    }
    guard !list.isEmpty else { throw tokens.error() }
    return list
  }

  /// Reads the name of a variable, and those of any fields.
  mutating func reference() throws -> (variable: LocalVariable, fields: [String]) {
    let parts = try tokens.qualifiedName()
    guard let found = names.resolve(parts) else {
      throw SQLError(.syntaxError, "\"\(parts.joined(separator: "."))\" is not a known variable")
    }
    return found
  }

  mutating func target() throws -> Statement.Target {
    let (variable, fields) = try reference()
    try variable.checkIsAssignable()
    return Statement.Target(variable, path: fields.map { .field($0) })
  }

  /// Reads one row variable, or a list of targets for one column each.
  mutating func targets() throws -> [Statement.Target] {
    var list = [try target()]
    while tokens.take(",") { list.append(try target()) }
    guard list.count == 1 || !list.contains(where: \.isRow) else {
      throw SQLError(.syntaxError, "record variable cannot be part of multiple-item INTO list")
    }
    return list
  }

  // MARK: - Branches

  private mutating func ifStatement() throws -> Statement.Choice {
    var branches: [Statement.Branch] = []
    repeat {
      let condition = try expression(until: "then")
      tokens.advance()
      branches.append(Statement.Branch(condition, try statements()))
    } while tokens.take("elsif") || tokens.take("elseif")
    let otherwise = tokens.take("else") ? try statements() : []
    try tokens.expect("end", "if")
    return Statement.Choice(operand: nil, branches: branches, otherwise: otherwise)
  }

  private mutating func caseStatement() throws -> Statement.Choice {
    let outer = names
    defer { names = outer }
    var operand: (EmbeddedSQL, LocalVariable)?
    let hiddenName = "CASE operand"
    if !tokens.next.is("when") {
      let value = try expression(until: "when")
      names = VariableNames(label: nil, inside: outer)
      operand = (value, declare(hiddenName, DeclaredType(.record)))
    }
    var branches: [Statement.Branch] = []
    while tokens.take("when") {
      var text = try tokens.text(until: ["then"])
      if operand != nil {
        text = Array("\"\(hiddenName)\".\(Statement.Choice.operandField) IN (\(String(utf8: text)))".utf8)
      }
      let condition = try embedded(text, as: .expression)
      tokens.advance()
      branches.append(Statement.Branch(condition, try statements()))
    }
    let otherwise = tokens.take("else") ? try statements() : nil
    try tokens.expect("end", "case")
    return Statement.Choice(operand: operand, branches: branches, otherwise: otherwise)
  }

  private mutating func jump(continues: Bool) throws -> Statement.Kind {
    let label = tokens.next.isName ? try tokens.name() : nil
    guard let level = levels.lastIndex(where: { label == nil ? $0.isLoop : $0.label === label }) else {
      guard let label else {
        throw SQLError(.syntaxError, "\(continues ? "CONTINUE" : "EXIT without a label") cannot be used outside a loop")
      }
      throw SQLError(.syntaxError, "no enclosing block or loop has the label \"\(label)\"")
    }
    guard levels[level].isLoop || !continues else {
      throw SQLError(.syntaxError, "block label \"\(label ?? "")\" cannot be used in CONTINUE")
    }
    return .jump(to: level, continues: continues, condition: tokens.take("when") ? try expression(until: ";") : nil)
  }

  private mutating func returnStatement() throws -> Titled {
    let hasOutputs = signature.hasOutputs
    let namesVariable = names.resolve([tokens.next.text]) != nil && !signature.returnsSet
    if tokens.next.is("next") || tokens.next.is("query"), !namesVariable {
      let title = "RETURN " + tokens.advance().text.uppercased()
      guard signature.returnsSet else {
        throw SQLError(.datatypeMismatch, "cannot use \(title) in a non-SETOF function")
      }
      if tokens.peek(-1).is("query") { return (.returnQuery(try query(until: ";")), title) }
      guard hasOutputs else { return (.returnNext(try expression(until: ";")), title) }
      guard tokens.next.is(";") else {
        throw SQLError(.datatypeMismatch, "RETURN NEXT cannot have a parameter in function with OUT parameters")
      }
      return (.returnNext(nil), title)
    }
    if signature.needsReturnValue { return (.return(try expression(until: ";")), "RETURN") }
    if tokens.next.is(";") { return (.return(nil), "RETURN") }
    guard signature.kind != .procedure || hasOutputs else {
      throw SQLError(.syntaxError, "RETURN cannot have a parameter in a procedure")
    }
    let reason = signature.returnsSet ? "returning set" : hasOutputs ? "with OUT parameters" : "returning void"
    throw SQLError(
      .datatypeMismatch, "RETURN cannot have a parameter in function \(reason)",
      hint: signature.returnsSet ? "Use RETURN NEXT or RETURN QUERY." : nil)
  }

  // MARK: - Loops

  private mutating func loop(_ label: String?) throws -> Titled {
    let outer = enterLevel(label, isLoop: true)
    defer { leaveLevel(restoring: outer) }
    let (control, title) = try loopControl()
    try tokens.expect("loop")
    let body = try statements()
    try tokens.expect("end", "loop")
    try endLabel(matching: label)
    return (.loop(Statement.Loop(level: levels.count - 1, control, body: body)), title)
  }

  private mutating func loopControl() throws -> (Statement.Loop.Control, String) {
    if tokens.take("while") { return (.condition(try expression(until: "loop")), "WHILE") }
    if tokens.take("for") { return try forControl() }
    guard tokens.take("foreach") else { return (.condition(nil), "LOOP") }
    let targets = try targets()
    var slice = 0
    if tokens.take("slice") {
      guard tokens.next.kind == .symbol, let count = Int(tokens.next.text) else { throw tokens.error() }
      tokens.advance()
      slice = count
    }
    try tokens.expect("in", "array")
    return (.elements(targets, array: try expression(until: "loop"), slice: slice), "FOREACH over array")
  }

  /// A loop over integers or a cursor declares its variable, and a loop over a query uses existing ones. The kind only shows
  /// after IN, so this looks ahead first.
  private mutating func forControl() throws -> (Statement.Loop.Control, String) {
    var ahead = tokens
    _ = try ahead.text(until: ["in"], expecting: "loop variable")
    ahead.advance()
    var atSource = ahead
    let source = (try? atSource.qualifiedName()).flatMap(names.resolve)
    let isOverCursor = source?.variable.declared.type == .refcursor
    _ = try ahead.text(until: ["loop", ".."])
    guard isOverCursor || ahead.next.is("..") else {
      let targets = try targets()
      try tokens.expect("in")
      let title = tokens.next.is("execute") ? "FOR over EXECUTE statement" : "FOR over SELECT rows"
      return (.rows(targets, try query(until: "loop")), title)
    }
    let name = try tokens.name()
    try tokens.expect("in")
    if isOverCursor {
      let cursor = try cursorVariable()
      guard let opening = try boundOpening(of: cursor) else {
        throw SQLError(.syntaxError, "cursor FOR loop must use a bound cursor variable")
      }
      return (.cursor(Statement.Target(declare(name, DeclaredType(.record))), cursor, opening), "FOR over cursor")
    }
    let isReversed = tokens.take("reverse")
    let first = try expression(until: "..")
    tokens.advance()
    let last = try expression(until: "loop", "by")
    let step = tokens.take("by") ? try expression(until: "loop") : nil
    let counter = declare(name, DeclaredType(.int4))
    return (
      .integers(counter, from: first, to: last, step: step, isReversed: isReversed), "FOR with integer loop variable"
    )
  }
}
