import FSSQLTypes

/// An upper bound on the depth of a statement's syntax tree, computed before parsing.
///
/// The parser's output is processed recursively, and chains such as `a + b + c` nest without parentheses. The estimate counts
/// one level for each bracket, each operator or keyword since the last separator, and each join or set operation.
struct NestingEstimate {
  private struct Level {
    /// Joins and set operations, which nest across separators.
    var chain = 0
    /// The tokens that can nest since the last separator, and the deepest bracket among them.
    var operators = 0
    var innermost = 0
    var deepest = 0
    /// BETWEEN's AND is not a separator.
    var openBetweens = 0
    var isCase = false

    var depth: Int { chain + max(deepest, operators + innermost) + 1 }

    mutating func separate() { (deepest, operators, innermost) = (max(deepest, operators + innermost), 0, 0) }
  }

  private var scanner: TextScanner
  private var levels = [Level()]
  private var result = 0
  /// After a dot, a keyword is an ordinary name.
  private var followsDot = false

  /// The keywords that can wrap the expression before or after them.
  private static let nesting: Set<String> = [
    "not", "is", "isnull", "notnull", "in", "like", "ilike", "similar", "collate", "at", "operator", "overlaps",
  ]

  static func of(_ text: [UInt8]) -> Int {
    var estimate = NestingEstimate(scanner: TextScanner(text))
    while !estimate.scanner.isAtEnd, estimate.levels.count <= SQLLimits.depthMax { estimate.takeToken() }
    estimate.endStatement()
    return estimate.result
  }

  private var current: Level {
    get { levels[levels.count - 1] }
    set { levels[levels.count - 1] = newValue }
  }

  private mutating func close() {
    guard levels.count > 1 else { return }
    let depth = levels.removeLast().depth
    current.innermost = max(current.innermost, depth)
  }

  private mutating func endStatement() {
    while levels.count > 1 { close() }
    (result, levels) = (max(result, current.depth), [Level()])
  }

  private mutating func takeToken() {
    let byte = scanner.next
    let isComment = byte.is("-") && scanner.peek(1).is("-") || byte.is("/") && scanner.peek(1).is("*")
    defer { if !byte.isSpace, !isComment { followsDot = byte.is(".") } }
    if byte.isLetter || byte.is("_") || byte >= 0x80 { return takeWord() }
    scanner.offset += 1
    switch byte {
    case "(", "[": levels.append(Level())
    case ")", "]": close()
    case ",": current.separate()
    case ";": if levels.count == 1 { endStatement() }
    case "'", "\"": skipQuoted(byte, hasEscapes: false)
    case "$": skipDollarQuoted()
    case "-" where scanner.next.is("-"): _ = scanner.take { $0 != 10 && $0 != 13 }
    case "/" where scanner.next.is("*"): skipComment()
    default: if !byte.isSpace, !byte.isDigit, !byte.is(".") { current.operators += 1 }
    }
  }

  private mutating func takeWord() {
    let word = String(utf8: scanner.take { $0.isLetter || $0.isDigit || $0.is("_") || $0.is("$") || $0 >= 0x80 })
      .asciiLowercased
    switch word {
    case "e" where scanner.take("'"): skipQuoted(0x27, hasEscapes: true)
    case "union", "intersect", "except", "join": current.chain += 1
    case "between" where !followsDot:
      (current.operators, current.openBetweens) = (current.operators + 1, current.openBetweens + 1)
    case _ where followsDot: current.operators += 1
    case "and" where current.openBetweens > 0: current.openBetweens -= 1
    case "and", "or", "when", "then", "else": current.separate()
    case "case": levels.append(Level(isCase: true))
    case "end" where current.isCase: close()
    default: if Self.nesting.contains(word) { current.operators += 1 }
    }
  }

  /// A doubled quote is handled as two adjacent strings, unless backslashes escape.
  private mutating func skipQuoted(_ quote: UInt8, hasEscapes: Bool) {
    while !scanner.isAtEnd {
      let byte = scanner.next
      scanner.offset += hasEscapes && byte.is("\\") ? 2 : 1
      guard byte == quote else { continue }
      guard hasEscapes else { return }
      // The string continues after a doubled quote, and in a literal on a later line.
      skipSpacesAndLineComments()
      guard scanner.take("'") else { return }
    }
  }

  private mutating func skipSpacesAndLineComments() {
    scanner.skipSpaces()
    while scanner.next.is("-"), scanner.peek(1).is("-") {
      _ = scanner.take { $0 != 10 && $0 != 13 }
      scanner.skipSpaces()
    }
  }

  private mutating func skipDollarQuoted() {
    guard !scanner.next.isDigit else { return }
    let start = scanner.offset - 1
    _ = scanner.take { $0.isLetter || $0.isDigit || $0.is("_") || $0 >= 0x80 }
    guard scanner.take("$") else { return }
    let tag = Array(scanner.text[start..<scanner.offset])
    scanner.offset = scanner.text.find(tag, from: scanner.offset).map { $0 + tag.count } ?? scanner.text.count
  }

  private mutating func skipComment() {
    var depth = 1
    scanner.offset += 1
    while depth > 0, !scanner.isAtEnd {
      let change =
        scanner.next.is("/") && scanner.peek(1).is("*") ? 1 : scanner.next.is("*") && scanner.peek(1).is("/") ? -1 : 0
      (depth, scanner.offset) = (depth + change, scanner.offset + 1 + abs(change))
    }
  }
}
