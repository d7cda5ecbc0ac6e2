import FSSQLTypes

/// An upper bound on the depth of a statement's syntax tree, computed before parsing.
///
/// The parser's output is processed recursively, and chains such as `a + b + c` nest without parentheses. The estimate counts
/// one level for each bracket, each operator or keyword since the last separator, and each join or set operation.
///
/// The same pass finds the `LongStrings`. It stops early in a text that is too deep or too long in any case.
///
/// It also bounds the work of the library's scanner, which reads to the end of a run of operator characters for each token and each
/// comment that starts in the run (Docs/Decisions/0161).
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

  /// The words that matter here.
  private enum Word {
    /// The prefix of a string with escapes, of a bit string, and of a string with Unicode escapes.
    case escapePrefix, bitPrefix, unicodePrefix
    case chain, between, and, separator, `case`, end
    /// A keyword that can wrap the expression before or after it.
    case nesting
    case other

    private static let known: [(text: StaticString, word: Word)] = [
      ("e", .escapePrefix), ("b", .bitPrefix), ("x", .bitPrefix), ("u", .unicodePrefix), ("union", .chain),
      ("intersect", .chain), ("except", .chain), ("join", .chain), ("between", .between), ("and", .and),
      ("or", .separator), ("when", .separator), ("then", .separator), ("else", .separator), ("case", .case),
      ("end", .end), ("not", .nesting), ("is", .nesting), ("isnull", .nesting), ("notnull", .nesting), ("in", .nesting),
      ("like", .nesting), ("ilike", .nesting), ("similar", .nesting), ("collate", .nesting), ("at", .nesting),
      ("operator", .nesting), ("overlaps", .nesting),
    ]

    init(_ bytes: UnsafeRawBufferPointer) {
      let match = Self.known.first { text, _ in
        text.utf8CodeUnitCount == bytes.count && bytes.indices.allSatisfy { bytes[$0].lowercased == text.utf8Start[$0] }
      }
      self = match?.word ?? .other
    }
  }

  private var scanner: TextScanner
  private var current = Level()
  /// The levels around `current`, from the outside in.
  private var enclosing: [Level] = []
  private(set) var depth = 0
  private(set) var longStrings: [LongStrings.Constant] = []
  private var longStringBytes = 0
  /// Set after `B'`, `X'` or `U&'`, since any later string could continue that constant.
  private var hasOtherQuoting = false
  /// After a dot, a keyword is an ordinary name.
  private var followsDot = false
  /// The bytes that the library's scanner looks ahead, and the end of the last run of operator characters.
  private var lookaheadBytes = 0
  private var operatorsEnd = 0

  static let slowScanMessage = "the statement has too many consecutive operator characters"
  /// With runs up to this length, the lookahead is proportional to the text.
  private static let shortRunMax = 32

  /// Returns whether the library would take too long to scan a text, which may have any length and depth.
  static func isSlowToScan(_ text: [UInt8]) -> Bool {
    guard text.count >= SQLLimits.depthMax else { return false }
    var run = 0
    for byte in text where run <= shortRunMax { run = isOperator(byte) ? run + 1 : 0 }
    guard run > shortRunMax else { return false }
    var estimate = NestingEstimate([])
    estimate.scanner = TextScanner(text)
    while !estimate.scanner.isAtEnd {
      estimate.takeToken()
      if estimate.enclosing.count >= SQLLimits.depthMax { estimate.endStatement() }
    }
    return estimate.isSlowToScan
  }

  var isSlowToScan: Bool { lookaheadBytes > (4 << 20) + Self.shortRunMax * (scanner.text.count - longStringBytes) }

  private static func isOperator(_ byte: UInt8) -> Bool {
    switch byte {
    case "~", "!", "@", "#", "^", "&", "|", "`", "?", "+", "-", "*", "/", "%", "<", ">", "=": true
    default: false
    }
  }

  private mutating func noteLookahead(from offset: Int) {
    operatorsEnd = max(operatorsEnd, offset)
    while operatorsEnd < scanner.text.count, Self.isOperator(scanner.text[operatorsEnd]) { operatorsEnd += 1 }
    lookaheadBytes += operatorsEnd - offset
  }

  private mutating func skipComment() {
    let start = scanner.offset - 1
    scanner.skipComment()
    for offset in start..<min(scanner.offset, scanner.text.count) - 1
    where scanner.text[offset].is("/") && scanner.text[offset + 1].is("*") {
      noteLookahead(from: offset)
    }
  }

  init(_ text: [UInt8]) {
    scanner = TextScanner(text)
    while !scanner.isAtEnd, enclosing.count < SQLLimits.depthMax,
      scanner.offset - longStringBytes <= SQLLimits.queryBytesMax
    {
      takeToken()
    }
    endStatement()
  }

  private mutating func open(_ level: Level) { enclosing.append(exchange(&current, with: level)) }

  private mutating func close() {
    guard let outer = enclosing.popLast() else { return }
    let closed = exchange(&current, with: outer).depth
    current.innermost = max(current.innermost, closed)
  }

  private mutating func endStatement() {
    while !enclosing.isEmpty { close() }
    depth = max(depth, current.depth)
    current = Level()
  }

  private mutating func takeToken() {
    let byte = scanner.next
    if byte.isSpace || byte.isDigit {
      scanner.offset += 1
      if byte.isDigit { followsDot = false }
      return
    }
    let isComment = byte.is("-") && scanner.peek(1).is("-") || byte.is("/") && scanner.peek(1).is("*")
    defer { if !isComment { followsDot = byte.is(".") } }
    if byte.isLetter || byte.is("_") || byte >= 0x80 { return takeWord() }
    scanner.offset += 1
    switch byte {
    case "(", "[": open(Level())
    case ")", "]": close()
    case ",": current.separate()
    case ";": if enclosing.isEmpty { endStatement() }
    case "'": skipString()
    case "\"": skipQuoted(byte)
    case "$": skipDollarQuoted()
    case "-" where scanner.next.is("-"): _ = scanner.take { $0 != 10 && $0 != 13 }
    case "/" where scanner.next.is("*"): skipComment()
    default:
      guard !byte.is(".") else { return }
      current.operators += 1
      noteLookahead(from: scanner.offset - 1)
    }
  }

  private mutating func takeWord() {
    let start = scanner.offset
    scanner.skip { $0.isLetter || $0.isDigit || $0.is("_") || $0.is("$") || $0 >= 0x80 }
    let length = scanner.offset - start
    switch scanner.text.withBytes({ Word($0.part(start, length)) }) {
    case .escapePrefix where scanner.take("'"): skipEscapedString()
    case .bitPrefix where scanner.next.is("'"), .unicodePrefix where scanner.next.is("&"): hasOtherQuoting = true
    case .chain: current.chain += 1
    case .between where !followsDot:
      current.operators += 1
      current.openBetweens += 1
    case _ where followsDot: current.operators += 1
    case .and where current.openBetweens > 0: current.openBetweens -= 1
    case .and, .separator: current.separate()
    case .case: open(Level(isCase: true))
    case .end where current.isCase: close()
    case .nesting: current.operators += 1
    default: break
    }
  }

  /// Skips the next quote. Returns false if there is none.
  @discardableResult private mutating func skipQuoted(_ quote: UInt8) -> Bool {
    scanner.skip { $0 != quote }
    guard !scanner.isAtEnd else { return false }
    scanner.offset += 1
    return true
  }

  private mutating func skipString() {
    let start = scanner.offset
    repeat { guard skipQuoted(UInt8(ascii: "'")) else { return } } while scanner.take("'")
    noteString(contents: start..<scanner.offset - 1, opening: 1, closing: 1, .standard)
  }

  private mutating func skipEscapedString() {
    let start = scanner.offset
    var isSimple = true
    while !scanner.isAtEnd {
      let byte = scanner.next
      if byte.is("\\"), LongStrings.unescaped(scanner.peek(1)) == nil { isSimple = false }
      scanner.offset += byte.is("\\") ? 2 : 1
      guard byte.is("'"), !scanner.take("'") else { continue }
      let end = scanner.offset - 1
      // The string continues in a literal on a later line.
      scanner.skipSpacesAndLineComments()
      guard scanner.take("'") else {
        if isSimple { noteString(contents: start..<end, opening: 2, closing: 1, .escaped) }
        return
      }
      isSimple = false
    }
  }

  /// `opening` and `closing` are the lengths of the quotes.
  private mutating func noteString(
    contents: Range<Int>, opening: Int, closing: Int, _ quoting: LongStrings.Constant.Quoting
  ) {
    guard contents.count >= LongStrings.bytesMin, !hasOtherQuoting else { return }
    let token = contents.lowerBound - opening..<contents.upperBound + closing
    // The quote of a marker would continue a string that has just ended.
    if token.lowerBound > 0, scanner.text[token.lowerBound - 1].is("'") { return }
    longStrings.append(LongStrings.Constant(token: token, contents: contents, quoting: quoting))
    longStringBytes += token.count
  }

  private mutating func skipDollarQuoted() {
    guard let contents = scanner.skipDollarQuoted() else { return }
    let tagLength = scanner.offset - contents.upperBound
    noteString(contents: contents, opening: tagLength, closing: tagLength, .dollar)
  }
}

extension TextScanner {
  mutating func skipSpacesAndLineComments() {
    skipSpaces()
    while next.is("-"), peek(1).is("-") {
      _ = take { $0 != 10 && $0 != 13 }
      skipSpaces()
    }
  }

  /// Follows a `$`. Returns the contents if that has started a complete string.
  mutating func skipDollarQuoted() -> Range<Int>? {
    guard !next.isDigit else { return nil }
    let start = offset - 1
    _ = take { $0.isLetter || $0.isDigit || $0.is("_") || $0 >= 0x80 }
    guard take("$") else { return nil }
    let tag = Array(text[start..<offset])
    let first = offset
    guard let end = text.find(tag, from: first) else {
      offset = text.count
      return nil
    }
    offset = end + tag.count
    return first..<end
  }

  /// Follows the `/` that starts the comment.
  mutating func skipComment() {
    var open = 1
    offset += 1
    while open > 0, !isAtEnd {
      let change =
        next.is("/") && peek(1).is("*") ? 1 : next.is("*") && peek(1).is("/") ? -1 : 0
      open += change
      offset += 1 + abs(change)
    }
  }
}
