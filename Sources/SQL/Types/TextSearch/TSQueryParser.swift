/// Reads the text of a `tsquery` by recursive descent. From loosest to tightest, the operators are `|`, `&`, `<N>` and `!`.
package struct TSQueryParser {
  private var scanner: TextScanner

  /// Returns nil for a blank text. Throws 42601, 22023 or 54000.
  package static func parse(_ text: [UInt8]) throws -> TSQuery? {
    guard !text.trimmed.isEmpty else { return nil }
    var parser = TSQueryParser(scanner: TextScanner(text))
    let query = try parser.disjunction()
    guard parser.scanner.isAtEnd else { throw parser.syntaxError }
    return query
  }

  private var syntaxError: SQLError { scanner.syntaxError(in: .tsquery) }

  private mutating func take(_ symbol: Unicode.Scalar) -> Bool {
    scanner.skipSpaces()
    return scanner.take(symbol)
  }

  private mutating func disjunction() throws -> TSQuery {
    var query = try conjunction()
    while take("|") { query = try TSQuery(.or, [query, conjunction()]) }
    return query
  }

  private mutating func conjunction() throws -> TSQuery {
    var query = try phrase()
    while take("&") { query = try TSQuery(.and, [query, phrase()]) }
    return query
  }

  private mutating func phrase() throws -> TSQuery {
    var query = try operand()
    while take("<") {
      guard let distance = scanner.take("-") ? 1 : scanner.takeNumber(), scanner.take(">") else { throw syntaxError }
      query = try TSQuery(.phrase(distance: distance), [query, operand()])
    }
    return query
  }

  private mutating func operand() throws -> TSQuery {
    try StackGuard.check()
    if take("!") { return try TSQuery(.not, [operand()]) }
    if take("(") {
      let query = try disjunction()
      guard take(")") else { throw syntaxError }
      return query
    }
    let delimiters = ":!&|()<"
    guard !delimiters.utf8.contains(scanner.next) else { throw syntaxError }
    var term = TSQuery.Term(try scanner.takeLexeme(of: .tsquery, delimiters: delimiters))
    guard scanner.take(":") else { return TSQuery(term) }
    for label in scanner.take(while: { $0.is("*") || TSVector.weight(of: $0) != nil }) {
      if let weight = TSVector.weight(of: label) { term.weights |= 1 << weight } else { term.isPrefix = true }
    }
    return TSQuery(term)
  }
}
