import FSSQLSyntax
import FSSQLTypes

// The statements that contain no others: SQL, cursors, messages and diagnostics.

extension BodyParser {
  mutating func command() throws -> Titled {
    guard tokens.next.kind == .word else { throw tokens.error() }
    let keyword = tokens.advance().text
    let title = keyword.uppercased()
    switch keyword {
    case "perform":
      let gap = tokens.source[tokens.peek(-1).range.upperBound..<tokens.next.range.lowerBound]
      let select = Array("SELECT".utf8) + (HintedText.hasMark(gap) ? Array(gap) : Array(" ".utf8))
      let text = try select + (tokens.next.is(";") ? [] : tokens.text(until: [";"]))
      return (.perform(try embedded(text, as: .statement)), title)
    case "call", "do":
      tokens.position -= 1
      return (.call(try embedded(tokens.text(until: [";"]), as: .statement)), title)
    case "execute": return (try execute(), title)
    case "open": return (try open(), title)
    case "fetch", "move": return (try fetch(returnsRow: keyword == "fetch"), title)
    case "close": return (.cursor(try cursorVariable(), .close), title)
    case "raise": return (.raise(tokens.next.is(";") ? nil : try raise()), title)
    case "assert":
      let condition = try expression(until: ";", ",")
      return (.assert(condition, message: tokens.take(",") ? try expression(until: ";") : nil), title)
    case "get": return try diagnostics()
    case "commit", "rollback":
      let chains = !tokens.take("and", "no", "chain") && tokens.take("and", "chain")
      return (.endTransaction(commits: keyword == "commit", chains: chains), title)
    default:
      tokens.position -= 1
      return (try sqlStatement(), "SQL statement")
    }
  }

  // MARK: - SQL

  /// Reads a statement of SQL, and cuts out its INTO clause, which can be almost anywhere.
  private mutating func sqlStatement() throws -> Statement.Kind {
    var start = tokens.position
    var text: [UInt8] = []
    var clause: Statement.Into?
    var parentheses = 0
    // The body of a SQL function contains semicolons. It ends with END, as each CASE in it does.
    var openBodies = 0
    while !tokens.next.is(";") || parentheses > 0 || openBodies > 0 {
      guard !tokens.isAtEnd else { throw tokens.error("unexpected end of function definition") }
      if tokens.next.is("into"), !tokens.peek(-1).is("insert"), !tokens.peek(-1).is("merge") {
        guard clause == nil else { throw tokens.error("INTO specified more than once") }
        text = tokens.text(from: start)
        clause = try into()
        if !tokens.next.is(";") { text.append(UInt8(ascii: " ")) }
        start = tokens.position
        continue
      }
      let token = tokens.advance()
      if token.is("(") { parentheses += 1 }
      if token.is(")"), parentheses > 0 { parentheses -= 1 }
      if token.is("begin") && tokens.next.is("atomic") || token.is("case") && openBodies > 0 { openBodies += 1 }
      if token.is("end"), openBodies > 0 { openBodies -= 1 }
    }
    return .command(.fixed(try embedded(text + tokens.text(from: start), as: .statement)), clause)
  }

  private mutating func into() throws -> Statement.Into? {
    guard tokens.take("into") else { return nil }
    let isStrict = tokens.take("strict")
    return Statement.Into(targets: try targets(), isStrict: isStrict)
  }

  /// INTO can precede or follow USING.
  private mutating func execute() throws -> Statement.Kind {
    let text = try expression(until: ";", "into", "using")
    let early = try into()
    let parameters = try using(until: ";")
    return .command(.dynamic(text: text, parameters: parameters), try early ?? into())
  }

  private mutating func using(until terminator: String) throws -> [EmbeddedSQL] {
    guard tokens.take("using") else { return [] }
    var parameters: [EmbeddedSQL] = []
    repeat { parameters.append(try expression(until: terminator, ",", "into")) } while tokens.take(",")
    return parameters
  }

  /// Reads a query, or EXECUTE with its parameters.
  mutating func query(until terminator: String) throws -> Statement.Command {
    guard tokens.take("execute") else {
      return .fixed(try embedded(tokens.text(until: [terminator], expecting: "SQL statement"), as: .statement))
    }
    return .dynamic(text: try expression(until: terminator, "using"), parameters: try using(until: terminator))
  }

  // MARK: - Cursors

  mutating func cursorVariable() throws -> LocalVariable {
    let variable = try reference().variable
    guard variable.declared.type == .refcursor else {
      throw SQLError(.datatypeMismatch, "variable \"\(variable.name)\" must be of type cursor or refcursor")
    }
    return variable
  }

  mutating func scrolling() -> Syntax.CursorCommand.Scrolling {
    tokens.take("no", "scroll") ? .forbidden : tokens.take("scroll") ? .required : .unspecified
  }

  private mutating func open() throws -> Statement.Kind {
    let cursor = try cursorVariable()
    if let opening = try boundOpening(of: cursor) { return .cursor(cursor, .open(opening)) }
    let scrolling = scrolling()
    try tokens.expect("for")
    return .cursor(cursor, .open(Statement.Opening(command: try query(until: ";"), scrolling: scrolling)))
  }

  /// Reads the arguments of a cursor that was declared with a query. Returns nil for any other cursor.
  mutating func boundOpening(of cursor: LocalVariable) throws -> Statement.Opening? {
    guard let (declared, parameters) = boundCursors[cursor.slot] else { return nil }
    func problem(_ text: String) -> SQLError { SQLError(.syntaxError, "cursor \"\(cursor.name)\" \(text)") }
    var values = [EmbeddedSQL?](repeating: nil, count: parameters.count)
    if tokens.take("(") {
      var count = 0
      repeat {
        var position = count
        if tokens.peek(1).is(":=") {
          let name = try tokens.name()
          guard let named = parameters.firstIndex(where: { $0.name === name }) else {
            throw problem("has no argument named \"\(name)\"")
          }
          tokens.advance()
          position = named
        }
        guard position < values.count else { throw problem("is given too many arguments") }
        guard values[position] == nil else { throw problem("is given \"\(parameters[position].name)\" more than once") }
        values[position] = try expression(until: ")", ",")
        count += 1
      } while tokens.take(",")
      try tokens.expect(")")
    }
    var opening = declared
    for (parameter, value) in zip(parameters, values) {
      guard let value else { throw problem("needs a value for \"\(parameter.name)\"") }
      opening.arguments.append((parameter, value))
    }
    return opening
  }

  private mutating func fetch(returnsRow: Bool) throws -> Statement.Kind {
    let (movement, count) = try direction()
    _ = tokens.take("from") || tokens.take("in")
    let cursor = try cursorVariable()
    guard returnsRow else { return .cursor(cursor, .fetch(movement, count: count, into: [])) }
    switch movement {
    case .forward(let distance), .backward(let distance):
      guard distance == 1, count == nil else {
        throw SQLError(.featureNotSupported, "FETCH statement cannot return multiple rows")
      }
    case .absolute, .relative: break
    }
    try tokens.expect("into")
    return .cursor(cursor, .fetch(movement, count: count, into: try targets()))
  }

  private mutating func direction() throws -> (Syntax.CursorCommand.Movement, EmbeddedSQL?) {
    let isAtCursor = [";", "into", "."].contains(where: tokens.peek(1).is)
    if isAtCursor || tokens.take("next") { return (.forward(1), nil) }
    if tokens.take("prior") { return (.backward(1), nil) }
    if tokens.take("first") { return (.absolute(1), nil) }
    if tokens.take("last") { return (.absolute(-1), nil) }
    if tokens.take("absolute") { return (.absolute(0), try expression(until: "from", "in")) }
    if tokens.take("relative") { return (.relative(0), try expression(until: "from", "in")) }
    let isBackward = !tokens.take("forward") && tokens.take("backward")
    let distance = tokens.take("all") ? Int.max : 1
    let hasCount = distance == 1 && !tokens.next.is("from") && !tokens.next.is("in")
    return (isBackward ? .backward(distance) : .forward(distance), hasCount ? try expression(until: "from", "in") : nil)
  }

  // MARK: - Messages

  /// Reads the name of a condition, or SQLSTATE and a code.
  mutating func condition() throws -> (name: String, states: [SQLState]) {
    guard tokens.take("sqlstate") else {
      let name = try tokens.name()
      return (name, try ErrorCondition.states(named: name))
    }
    let code = String(utf8: try tokens.string())
    guard let state = ErrorCondition.state(code: code) else { throw tokens.error("invalid SQLSTATE code") }
    return (code, [state])
  }

  private mutating func raise() throws -> Statement.Raise {
    var raise = Statement.Raise()
    if tokens.next.kind == .word, let level = Statement.Raise.Level(rawValue: tokens.next.text) {
      raise.level = level
      tokens.advance()
    }
    if tokens.next.kind == .string {
      raise.pieces = Self.pieces(ofFormat: try tokens.string())
      while tokens.take(",") { raise.arguments.append(try expression(until: ";", ",", "using")) }
      let surplus = raise.arguments.count + 1 - raise.pieces.count
      guard surplus == 0 else {
        throw SQLError(.syntaxError, "too \(surplus > 0 ? "many" : "few") parameters specified for RAISE")
      }
    } else if !tokens.next.is("using") {
      raise.condition = try condition().name
    }
    guard tokens.take("using") else { return raise }
    repeat {
      guard let option = Statement.Raise.Option(rawValue: tokens.next.text) else {
        throw tokens.error("unrecognized RAISE statement option")
      }
      tokens.advance()
      guard tokens.takeAssignmentSign() else { throw tokens.error() }
      raise.options.append((option, try expression(until: ";", ",")))
    } while tokens.take(",")
    return raise
  }

  /// Splits a format at each `%`. A doubled one stands for itself.
  private static func pieces(ofFormat format: [UInt8]) -> [[UInt8]] {
    var scanner = TextScanner(format)
    var pieces: [[UInt8]] = [[]]
    while true {
      pieces[pieces.count - 1] += scanner.take { !$0.is("%") }
      guard scanner.take("%") else { return pieces }
      if scanner.take("%") { pieces[pieces.count - 1].append(UInt8(ascii: "%")) } else { pieces.append([]) }
    }
  }

  private mutating func diagnostics() throws -> Titled {
    let isStacked = !tokens.take("current") && tokens.take("stacked")
    let title = isStacked ? "GET STACKED DIAGNOSTICS" : "GET DIAGNOSTICS"
    try tokens.expect("diagnostics")
    var items: [(target: Statement.Target, item: Statement.DiagnosticItem)] = []
    repeat {
      let target = try target()
      guard !target.isRow else { throw SQLError(.syntaxError, "\"\(target.variable.name)\" is not a scalar variable") }
      guard tokens.takeAssignmentSign() else { throw tokens.error() }
      guard let item = Statement.DiagnosticItem(rawValue: tokens.next.text) else {
        throw tokens.error("unrecognized GET DIAGNOSTICS item")
      }
      guard item == .context || (item != .rowCount && item != .routine) == isStacked else {
        throw SQLError(.syntaxError, "diagnostics item \(item.rawValue.uppercased()) is not allowed in \(title)")
      }
      tokens.advance()
      items.append((target, item))
    } while tokens.take(",")
    return (.diagnostics(items, isStacked: isStacked), title)
  }
}
