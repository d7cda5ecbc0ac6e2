import FSSQLTypes

/// Builds a `tsquery` from a user's text (PostgreSQL's manual, section 12.3.2).
package struct QueryBuilder {
  /// The raw values are the names of the functions.
  package enum Syntax: String, CaseIterable, Sendable {
    case operators = "to_tsquery"
    case words = "plainto_tsquery"
    case phrase = "phraseto_tsquery"
    case web = "websearch_to_tsquery"
  }

  /// A query without its stop words, and the positions that they took at its edges, which an enclosing phrase has to skip.
  /// If nothing is left, both numbers are the whole width.
  private struct Normalized {
    var query: TSQuery?
    var before = 0
    var after = 0
  }

  private let analyzer: TextAnalyzer

  package init(_ analyzer: TextAnalyzer) { self.analyzer = analyzer }

  /// Returns nil if the text has no lexemes.
  package func query(_ text: [UInt8], in syntax: Syntax) throws -> TSQuery? {
    switch syntax {
    case .operators: try TSQueryParser.parse(text).flatMap { try normalize($0).query }
    case .words, .phrase: try lexemes(of: TSQuery.Term(text), asPhrase: syntax == .phrase)
    case .web: try webQuery(text)
    }
  }

  /// Each lexeme inherits the labels of the term.
  private func lexemes(of term: TSQuery.Term, asPhrase: Bool = true) throws -> TSQuery? {
    var query: TSQuery?
    var previous = 0
    try analyzer.analyze(term.lexeme) { _, lexeme, position in
      guard let lexeme else { return }
      var next = term
      next.lexeme = lexeme
      let distance = min(position - previous, TSQuery.distanceMax)
      query = try TSQuery.join(query, asPhrase ? .phrase(distance: distance) : .and, TSQuery(next))
      previous = position
    }
    return query
  }

  private func normalize(_ node: TSQuery) throws -> Normalized {
    try StackGuard.check()
    if case .term(let term) = node.kind { return Normalized(query: try lexemes(of: term)) }
    var left = try normalize(node.operands[0])
    guard node.kind != .not else {
      left.query = try left.query.map { try TSQuery(.not, [$0]) }
      return left
    }
    let right = try normalize(node.operands[1])
    guard case .phrase(let distance) = node.kind else {
      if (left.query == nil) != (right.query == nil) { return left.query == nil ? right : left }
      if left.query == nil, left.before == right.before { return left }
      return Normalized(query: try TSQuery.join(left.query, node.kind, right.query))
    }
    let gap = min(left.after + distance + right.before, TSQuery.distanceMax)
    return Normalized(
      query: try TSQuery.join(left.query, .phrase(distance: gap), right.query),
      before: left.query == nil ? gap : left.before, after: right.query == nil ? gap : right.after)
  }

  // MARK: - The syntax of web search engines

  private static func isIgnored(_ byte: UInt8) -> Bool { byte.isSpace || "!&|()<".utf8.contains(byte) }

  /// Words and quoted phrases, which `-` negates and `or` separates. No text is a syntax error.
  private func webQuery(_ text: [UInt8]) throws -> TSQuery? {
    var scanner = TextScanner(text)
    var alternatives: TSQuery?
    var conjunction: TSQuery?
    while !scanner.isAtEnd {
      let negations = scanner.take(while: { Self.isIgnored($0) || $0.is("-") }).count { $0.is("-") }
      if var operand = try lexemes(of: TSQuery.Term(takeOperand(from: &scanner))) {
        for _ in 0..<negations { operand = try TSQuery(.not, [operand]) }
        conjunction = try TSQuery.join(conjunction, .and, operand)
      }
      _ = scanner.take(while: Self.isIgnored)
      if takeOr(from: &scanner) { alternatives = try TSQuery.join(alternatives, .or, conjunction.take()) }
    }
    return try TSQuery.join(alternatives, .or, conjunction)
  }

  private func takeOperand(from scanner: inout TextScanner) -> [UInt8] {
    guard scanner.take("\"") else {
      _ = scanner.take(":")
      return Array(scanner.take(while: { !Self.isIgnored($0) && !$0.is("\"") && !$0.is(":") }))
    }
    defer { _ = scanner.take("\"") }
    return Array(scanner.take(while: { !$0.is("\"") }))
  }

  /// `or` is an ordinary word at the end of the text.
  private func takeOr(from scanner: inout TextScanner) -> Bool {
    let after = scanner.peek(2)
    guard scanner.next.lowercased.is("o"), scanner.peek(1).lowercased.is("r"),
      after.isSpace || after.isPunctuation && !after.is("-") && !after.is("_"),
      scanner.text.dropFirst(scanner.offset + 3).contains(where: { !$0.isSpace })
    else { return false }
    scanner.offset += 2
    return true
  }
}
