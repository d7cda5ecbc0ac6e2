import FSCPgQuery
import FSSQLSyntax
import FSSQLTypes

/// The tokens of a body, with a current position. The scanner is SQL's, so strings, comments and operators end where they do there.
struct TokenStream {
  struct Token {
    enum Kind { case word, quotedName, parameter, string, symbol, end }

    let kind: Kind
    /// A word in lower case, a name without its quotes, or the characters of a parameter, a number or an operator.
    let text: String
    let range: Range<Int>
    /// Counted from 1.
    let line: Int

    /// Whether this is the keyword or the symbol.
    func `is`(_ wanted: String) -> Bool { (kind == .word || kind == .symbol) && text == wanted }
    var isName: Bool { kind == .quotedName || kind == .parameter || kind == .word && !reserved.contains(text) }
  }

  let source: [UInt8]
  /// The last one is the end.
  private var tokens: [Token] = []
  var position = 0

  /// The words that name a variable only in quotes.
  private static let reserved: Set<String> = [
    "all", "begin", "by", "case", "declare", "else", "end", "execute", "for", "foreach", "from", "if", "in", "into",
    "loop", "not", "null", "or", "strict", "then", "to", "using", "when", "while",
  ]

  /// Throws 42601 for text that the scanner rejects, and 0A000 for a token that PostgreSQL 15 lacks.
  init(_ source: [UInt8]) throws {
    self.source = source
    let scanned = Tokens(source)
    if let failure = scanned.failure { throw SQLError(.syntaxError, failure) }
    do { try Version15Lexis.check(scanned, of: source) } catch var error as SQLError {
      // The location is not one in the client's statement.
      error.location = nil
      throw error
    }
    var line = 1
    var counted = 0
    for (range, code) in scanned.list {
      line += source[counted..<range.lowerBound].count { $0.is("\n") }
      counted = range.lowerBound
      let (kind, text) = Self.classify(source[range], code)
      tokens.append(Token(kind: kind, text: text, range: range, line: line))
    }
    tokens.append(Token(kind: .end, text: "", range: source.count..<source.count, line: line))
  }

  private static func classify(_ bytes: ArraySlice<UInt8>, _ code: PgQuery__Token) -> (Token.Kind, String) {
    if code == PG_QUERY__TOKEN__SCONST { return (.string, "") }
    let text = String(utf8: bytes)
    if code == PG_QUERY__TOKEN__PARAM { return (.parameter, text) }
    let first = bytes.first ?? 0
    if first.is("\"") { return (.quotedName, Quoting.identifiers(in: text, separator: ".")?.first ?? text) }
    let isWord = (first.isLetter || first.is("_") || first >= 0x80) && !bytes.contains { $0.is("'") || $0.is("\"") }
    return isWord ? (.word, text.asciiLowercased.truncated(toBytes: 63)) : (.symbol, text)
  }

  var count: Int { tokens.count }
  var next: Token { peek(0) }
  var isAtEnd: Bool { next.kind == .end }

  func peek(_ distance: Int) -> Token { tokens[max(0, min(position + distance, tokens.count - 1))] }
  func mentions(_ name: String) -> Bool { tokens.contains { $0.text === name } }

  @discardableResult mutating func advance() -> Token {
    let token = next
    if !isAtEnd { position += 1 }
    return token
  }

  /// Passes a sequence of keywords or symbols, if all of them follow.
  mutating func take(_ wanted: String...) -> Bool {
    guard wanted.indices.allSatisfy({ peek($0).is(wanted[$0]) }) else { return false }
    position += wanted.count
    return true
  }

  mutating func takeAssignmentSign() -> Bool { take(":=") || take("=") }

  mutating func expect(_ wanted: String...) throws {
    for text in wanted {
      guard take(text) else { throw error("syntax error, expected \"\(text.uppercased())\"") }
    }
  }

  mutating func name() throws -> String {
    guard next.isName else { throw error() }
    return advance().text
  }

  /// Reads names that are separated by periods.
  mutating func qualifiedName() throws -> [String] {
    var parts = [try name()]
    while take(".") { parts.append(try fieldName()) }
    return parts
  }

  mutating func fieldName() throws -> String { next.kind == .word ? advance().text : try name() }

  /// Returns the value of a string constant.
  mutating func string() throws -> [UInt8] {
    guard next.kind == .string,
      case .string(let value) = try Parser.expression(text: String(utf8: source[next.range])).kind
    else { throw error() }
    advance()
    return try value.validatedText()
  }

  /// Returns the text before the first terminator that is outside all brackets. The terminator becomes the next token.
  mutating func text(until terminators: [String], expecting what: String = "expression") throws -> [UInt8] {
    let start = position
    var depth = 0
    while depth > 0 || !terminators.contains(where: next.is) {
      if next.is("(") || next.is("[") { depth += 1 }
      if next.is(")") || next.is("]") { depth -= 1 }
      if depth < 0 || isAtEnd || next.is(";") {
        throw error(depth == 0 ? "missing \"\(terminators[0].uppercased())\"" : "mismatched parentheses")
      }
      advance()
    }
    guard position > start else { throw error("missing \(what)") }
    return text(from: start)
  }

  /// Returns the text from the token at `start` to the last one that has been passed.
  func text(from start: Int) -> [UInt8] {
    position > start ? Array(source[tokens[start].range.lowerBound..<peek(-1).range.upperBound]) : []
  }

  /// Returns a syntax error at the next token.
  func error(_ message: String = "syntax error") -> SQLError {
    let place = isAtEnd ? "at end of input" : "at or near \"\(String(utf8: source[next.range].prefix(200)))\""
    return SQLError(.syntaxError, "\(message) \(place)")
  }
}
