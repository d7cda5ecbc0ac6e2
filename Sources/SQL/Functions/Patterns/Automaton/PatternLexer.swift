import FSSQLTypes

/// Divides a pattern into tokens, in any of the syntaxes of PostgreSQL's manual, section 9.7.3. Its functions throw 2201B, and
/// the session's interruption.
///
/// The options are applied here. If case is ignored, for example, the token for `a` is the set of `a` and `A`.
struct PatternLexer {
  enum Token: Equatable {
    /// Matches one character.
    case set(CodePointSet)
    case assertion(PatternTree.Assertion)
    case backReference(group: Int)
    case quantifier(PatternTree.Quantifier)
    case openGroup(isCapturing: Bool)
    case openLookaround(isAhead: Bool, isNegated: Bool)
    case close, alternation, end
  }

  /// The meaning of a backslash and what follows it.
  private enum Escape {
    case character(UInt32)
    case characterClass(CodePointSet)
    /// Not allowed in a bracket expression.
    case other(Token)
  }

  private(set) var options: PatternOptions
  /// The capturing groups that have been opened. Their number decides whether `\12` is a back reference or an octal escape.
  var groupCount = 0
  private let rules: CharacterRules
  private let context: any FunctionContext
  private var rest: ArraySlice<Unicode.Scalar>
  /// Nil at the start of the pattern. In the basic syntax, it decides whether `^` and `*` are special.
  private var previous: Token?

  private static let repetitionsMax = 255
  private static let invalidEscape = SQLError.invalidPattern("invalid escape \\ sequence")
  private static let invalidRange = SQLError.invalidPattern("invalid character range")
  private static let unbalancedBrackets = SQLError.invalidPattern("brackets [] not balanced")
  static let invalidOperand = SQLError.invalidPattern("quantifier operand invalid")

  /// The pattern's embedded options override `options`.
  init(_ pattern: [UInt8], _ options: PatternOptions, _ rules: CharacterRules, _ context: any FunctionContext) throws {
    self.options = options
    self.rules = rules
    self.context = context
    rest = pattern.scalars[...]
    if options.syntax != .literal { try takePrefixes() }
  }

  mutating func next() throws -> Token {
    try context.checkInterruptOccasionally()
    skipLayout()
    while options.syntax == .advanced, take("(?#") {
      rest = rest.drop { $0 != ")" }.dropFirst()
      skipLayout()
    }
    guard let first = rest.popFirst() else { return .end }
    let token =
      switch options.syntax {
      case .literal: literal(first.value)
      case .basic: try basicToken(startingWith: first)
      case .advanced, .extended: try extendedToken(startingWith: first)
      }
    previous = token
    return token
  }

  // MARK: - Scanning

  private mutating func take(_ text: String) -> Bool {
    guard rest.starts(with: text.unicodeScalars) else { return false }
    rest = rest.dropFirst(text.unicodeScalars.count)
    return true
  }

  private func isNext(_ name: CharacterClass, after count: Int = 0) -> Bool {
    rest.dropFirst(count).first.map { rules[name].contains($0.value) } ?? false
  }

  private mutating func takeDigit(radix: Int) -> UInt32? {
    guard let next = rest.first, let digit = UInt32(String(next), radix: radix) else { return nil }
    rest.removeFirst()
    return digit
  }

  /// Takes the digits of an escape. As in PostgreSQL, a number with more than 32 bits wraps around.
  private mutating func takeNumber(radix: Int, digits: ClosedRange<Int>) throws -> UInt32 {
    var number: UInt32 = 0
    var count = 0
    while count < digits.upperBound, let digit = takeDigit(radix: radix) {
      number = number &* UInt32(radix) &+ digit
      count += 1
    }
    guard count >= digits.lowerBound else { throw Self.invalidEscape }
    return number
  }

  /// Skips white space and comments in the expanded syntax.
  private mutating func skipLayout() {
    while options.isExpanded, options.syntax != .literal, rest.first == "#" || isNext(.space) {
      rest = rest.first == "#" ? rest.drop { $0 != "\n" } : rest.dropFirst()
    }
  }

  /// Takes `***=`, `***:` and embedded options such as `(?i)`.
  private mutating func takePrefixes() throws {
    if rest.count > 3, take("***") {
      guard rest.first == "=" || rest.first == ":" else { throw Self.invalidOperand }
      options.syntax = rest.removeFirst() == "=" ? .literal : .advanced
    }
    guard options.syntax == .advanced, isNext(.alpha, after: 2), take("(?") else { return }
    while !take(")") {
      guard let letter = rest.popFirst(), options.apply(letter) else {
        throw SQLError.invalidPattern("invalid embedded option")
      }
    }
  }

  // MARK: - Tokens

  func literal(_ character: UInt32) -> Token { .set(CodePointSet(cases(of: character))) }

  private func cases(of character: UInt32) -> [Range<UInt32>] {
    let cases =
      options.ignoresCase ? [rules.lowercase.image(of: character), rules.uppercase.image(of: character)] : [character]
    return cases.map { $0..<$0 + 1 }
  }

  /// Returns a token that all syntaxes spell alike.
  private mutating func commonToken(startingWith first: Unicode.Scalar) throws -> Token {
    switch first {
    case ".": .set(options.excludesNewline ? CodePointSet("\n").complement : .all)
    case "^": .assertion(options.anchorsAtLines ? .lineStart : .textStart)
    case "$": .assertion(options.anchorsAtLines ? .lineEnd : .textEnd)
    case "[" where take("[:<:]]"): .assertion(.wordStart)
    case "[" where take("[:>:]]"): .assertion(.wordEnd)
    case "[": .set(try takeBracketExpression())
    default: literal(first.value)
    }
  }

  private mutating func extendedToken(startingWith first: Unicode.Scalar) throws -> Token {
    switch first {
    case "|": return .alternation
    case ")": return .close
    case "*": return quantifier(0, nil)
    case "+": return quantifier(1, nil)
    case "?": return quantifier(0, 1)
    case "{":
      skipLayout()
      return isNext(.digit) ? try takeBounds(until: "}") : literal(first.value)
    case "(":
      guard options.syntax == .advanced, take("?") else { return .openGroup(isCapturing: true) }
      if take(":") { return .openGroup(isCapturing: false) }
      let isAhead = !take("<")
      guard let mark = rest.popFirst(), mark == "=" || mark == "!" else { throw Self.invalidOperand }
      return .openLookaround(isAhead: isAhead, isNegated: mark == "!")
    case "\\":
      switch try takeEscape() {
      case .character(let character): return literal(character)
      case .characterClass(let members): return .set(members)
      case .other(let token): return token
      }
    default: return try commonToken(startingWith: first)
    }
  }

  private mutating func basicToken(startingWith first: Unicode.Scalar) throws -> Token {
    let startsBranch = previous == nil || previous == .openGroup(isCapturing: true)
    switch first {
    case "*":
      let followsAnchor = previous == .assertion(.textStart) || previous == .assertion(.lineStart)
      return startsBranch || followsAnchor ? literal(first.value) : quantifier(0, nil)
    case "^": return startsBranch ? try commonToken(startingWith: first) : literal(first.value)
    case "$":
      skipLayout()
      let endsBranch = rest.isEmpty || rest.starts(with: ["\\", ")"])
      return endsBranch ? try commonToken(startingWith: first) : literal(first.value)
    case "\\":
      guard let escaped = rest.popFirst() else { throw Self.invalidEscape }
      switch escaped {
      case "{": return try takeBounds(until: "\\}")
      case "(": return .openGroup(isCapturing: true)
      case ")": return .close
      case "<": return .assertion(.wordStart)
      case ">": return .assertion(.wordEnd)
      case "1"..."9": return .backReference(group: Int(escaped.value) - 0x30)
      default: return literal(escaped.value)
      }
    default: return try commonToken(startingWith: first)
    }
  }

  // MARK: - Quantifiers

  /// Takes the question mark that makes a quantifier non-greedy. `{m}` has no preference, with or without one.
  private mutating func quantifier(_ least: Int, _ most: Int?, hasPreference: Bool = true) -> Token {
    let preference: PatternTree.Preference = options.syntax == .advanced && take("?") ? .shortest : .longest
    return .quantifier(PatternTree.Quantifier(least: least, most: most, preference: hasPreference ? preference : nil))
  }

  private mutating func takeBounds(until end: String) throws -> Token {
    let least = takeCount() ?? 0
    let isRange = take(",")
    let most = isRange ? takeCount() : least
    guard !rest.isEmpty else { throw SQLError.invalidPattern("braces {} not balanced") }
    guard take(end), least <= most ?? least, most ?? least <= Self.repetitionsMax else {
      throw SQLError.invalidPattern("invalid repetition count(s)")
    }
    return quantifier(least, most, hasPreference: isRange)
  }

  private mutating func takeCount() -> Int? {
    var count: Int?
    skipLayout()
    while let digit = takeDigit(radix: 10) {
      count = min(10 * (count ?? 0) + Int(digit), Self.repetitionsMax + 1)
      skipLayout()
    }
    return count
  }

  // MARK: - Escapes

  private static let characterEscapes: [Unicode.Scalar: UInt32] = [
    "a": 7, "b": 8, "B": 0x5C, "e": 0x1B, "f": 12, "n": 10, "r": 13, "t": 9, "v": 11,
  ]
  private static let assertionEscapes: [Unicode.Scalar: PatternTree.Assertion] = [
    "A": .textStart, "Z": .textEnd, "m": .wordStart, "M": .wordEnd, "y": .wordBoundary, "Y": .noWordBoundary,
  ]

  /// Takes what follows a backslash.
  private mutating func takeEscape() throws -> Escape {
    guard let letter = rest.first else { throw Self.invalidEscape }
    if options.syntax == .advanced, ("0"..."9").contains(letter) { return try takeDigitEscape() }
    rest.removeFirst()
    guard options.syntax == .advanced else { return .character(letter.value) }
    if let character = Self.characterEscapes[letter] { return .character(character) }
    if let assertion = Self.assertionEscapes[letter] { return .other(.assertion(assertion)) }
    let character: UInt32?
    switch letter {
    case "d": return .characterClass(rules[.digit])
    case "s": return .characterClass(rules[.space])
    case "w": return .characterClass(rules[.word])
    case "D": return .characterClass(rules[.digit].complement)
    case "S": return .characterClass(rules[.space].complement)
    case "W": return .characterClass(rules[.word].complement)
    case "c": character = rest.popFirst().map { $0.value & 0x1F }
    case "u": character = try takeNumber(radix: 16, digits: 4...4)
    case "U": character = try takeNumber(radix: 16, digits: 8...8)
    case "x": character = try takeNumber(radix: 16, digits: 1...255)
    case "a"..."z", "A"..."Z": character = nil
    default: character = letter.value
    }
    guard let character, character < CodePointSet.end else { throw Self.invalidEscape }
    return .character(character)
  }

  /// One digit other than zero is a back reference, and so is the number of an earlier group. Other digits are octal.
  private mutating func takeDigitEscape() throws -> Escape {
    let start = rest
    if rest.first != "0" {
      let number = Int(try takeNumber(radix: 10, digits: 1...255))
      if rest.count == start.count - 1 || number > 0 && number <= groupCount {
        return .other(.backReference(group: number))
      }
    }
    rest = start
    return .character(try takeNumber(radix: 8, digits: 1...(start.first ?? "0" < "4" ? 3 : 2)))
  }

  // MARK: - Bracket expressions

  private mutating func takeBracketExpression() throws -> CodePointSet {
    let isNegated = take("^")
    var ranges: [Range<UInt32>] = []
    // The first item may be a closing bracket or a hyphen.
    try takeBracketItem(into: &ranges)
    var mergedCount = 1_024
    while !take("]") {
      try context.checkInterruptOccasionally()
      guard !isAtRangeHyphen else { throw Self.invalidRange }
      try takeBracketItem(into: &ranges)
      // A class has hundreds of ranges, and can be repeated.
      if ranges.count > 2 * mergedCount {
        ranges = CodePointSet(ranges).ranges
        mergedCount = max(mergedCount, ranges.count)
      }
    }
    guard isNegated else { return CodePointSet(ranges) }
    return CodePointSet(options.excludesNewline ? ranges + CodePointSet("\n").ranges : ranges).complement
  }

  private var isAtRangeHyphen: Bool { rest.first == "-" && rest.dropFirst().first != "]" }

  private mutating func takeBracketItem(into ranges: inout [Range<UInt32>]) throws {
    if take("[:") {
      guard let name = CharacterClass(rawValue: Self.keyword(try takeName(until: ":]"))) else {
        throw SQLError.invalidPattern("invalid character class")
      }
      ranges += rules[options.ignoresCase && (name == .lower || name == .upper) ? .alpha : name].ranges
    } else if take("[=") {
      ranges += cases(of: try takeCollatingElement(until: "=]"))
    } else {
      let isCollatingElement = rest.starts(with: ["[", "."])
      switch try takeBracketOperand() {
      case .character(let first) where isAtRangeHyphen: ranges += cases(in: try takeRange(from: first))
      case .character(let character):
        ranges += isCollatingElement ? cases(in: character...character) : cases(of: character)
      case .characterClass(let members): ranges += members.ranges
      case .other: throw Self.invalidEscape
      }
    }
  }

  private mutating func takeRange(from first: UInt32) throws -> ClosedRange<UInt32> {
    rest.removeFirst()
    guard !take("[:"), !take("[="), case .character(let last) = try takeBracketOperand(), first <= last else {
      throw Self.invalidRange
    }
    return first...last
  }

  private func cases(in range: ClosedRange<UInt32>) -> [Range<UInt32>] {
    guard options.ignoresCase else { return [Range(range)] }
    let others = rules.lowercase.images(in: range) + rules.uppercase.images(in: range)
    return [Range(range)] + others.filter { !range.contains($0) }.map { $0..<$0 + 1 }
  }

  private mutating func takeBracketOperand() throws -> Escape {
    if take("[.") { return .character(try takeCollatingElement(until: ".]")) }
    guard let next = rest.popFirst() else { throw Self.unbalancedBrackets }
    return next == "\\" && options.syntax == .advanced ? try takeEscape() : .character(next.value)
  }

  private mutating func takeName(until end: String) throws -> [Unicode.Scalar] {
    var name: [Unicode.Scalar] = []
    while !take(end) {
      guard let next = rest.popFirst() else { throw Self.unbalancedBrackets }
      name.append(next)
    }
    return name
  }

  /// Returns an empty string for a name that is not ASCII, which Swift would normalize before comparing it.
  private static func keyword(_ name: [Unicode.Scalar]) -> String {
    name.allSatisfy(\.isASCII) ? String(String.UnicodeScalarView(name)) : ""
  }

  private mutating func takeCollatingElement(until end: String) throws -> UInt32 {
    let name = try takeName(until: end)
    if name.count == 1 { return name[0].value }
    let keyword = Self.keyword(name)[...]
    guard let character = Self.characterNames.firstIndex(where: { $0.contains(keyword) }) else {
      throw SQLError.invalidPattern("invalid collating element")
    }
    return UInt32(character)
  }

  /// The names of each ASCII character in POSIX's portable character set. A letter has only itself.
  private static let characterNames: [[Substring]] = """
    NUL SOH STX ETX EOT ENQ ACK BEL,alert BS,backspace HT,tab LF,newline VT,vertical-tab FF,form-feed CR,carriage-return SO SI
    DLE DC1 DC2 DC3 DC4 NAK SYN ETB CAN EM SUB ESC IS4,FS IS3,GS IS2,RS IS1,US
    space exclamation-mark quotation-mark number-sign dollar-sign percent-sign ampersand apostrophe left-parenthesis
    right-parenthesis asterisk plus-sign comma hyphen,hyphen-minus period,full-stop slash,solidus
    zero one two three four five six seven eight nine colon semicolon less-than-sign equals-sign greater-than-sign question-mark
    commercial-at A B C D E F G H I J K L M N O P Q R S T U V W X Y Z
    left-square-bracket backslash,reverse-solidus right-square-bracket circumflex,circumflex-accent underscore,low-line
    grave-accent a b c d e f g h i j k l m n o p q r s t u v w x y z
    left-brace,left-curly-bracket vertical-line right-brace,right-curly-bracket tilde DEL
    """.split(whereSeparator: \.isWhitespace).map { $0.split(separator: ",") }
}
