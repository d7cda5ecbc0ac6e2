import FSSQLTypes

/// Translates PostgreSQL's advanced regular expressions (its manual, section 9.7.3) to PCRE2's syntax.
///
/// The whole pattern is parsed, because many things that are errors in PostgreSQL have a meaning in PCRE2, such as `a*+`.
///
/// The output has a callout at the start of each branch and after each quantifier. Those are the only places to which the matcher
/// backtracks, so it does at most linear work between two callouts, and a callout can end the match.
struct PCRE2Translator {
  struct Options {
    var letters: Letters
    var ignoresCase = false
    /// Whether `^` and `$` also match at the ends of lines.
    var anchorsAtLines = false
    /// Whether `.` and `[^…]` never match a newline.
    var excludesNewline = false
    var isExpanded = false
    var isLiteral = false

    /// PCRE2 can ignore case only for all of Unicode. To ignore it for ASCII alone, the output lists both cases.
    var listsBothCases: Bool { ignoresCase && letters == .ascii }

    /// Returns false for an unknown letter.
    mutating func apply(_ letter: Unicode.Scalar) throws -> Bool {
      switch letter {
      case "i", "c": ignoresCase = letter == "i"
      case "x", "t": isExpanded = letter == "x"
      case "q": isLiteral = true
      case "n", "m", "p", "w", "s":
        anchorsAtLines = letter != "p" && letter != "s"
        excludesNewline = letter != "w" && letter != "s"
      case "b", "e": throw SQLError.unsupported("the regular expression option \"\(letter)\"")
      default: return false
      }
      return true
    }
  }

  private enum Group: Equatable {
    case capturing(number: Int)
    case plain
    case lookaround
  }

  private enum Escape {
    case character(UInt32)
    /// Such as `\d`, which PCRE2 writes alike.
    case characterClass(Unicode.Scalar)
    /// In PCRE2's syntax.
    case constraint(String)
    case backReference(Int)
  }

  private(set) var options: Options
  private(set) var output: [UInt8] = []
  private var rest: ArraySlice<Unicode.Scalar>
  private var openGroups: [Group] = []
  private var groupCount = 0
  /// The most items beyond Latin-1 in one bracket expression. PCRE2 compares a character with them one by one.
  private(set) var wideItemsMax = 0
  /// The code points in the ranges whose other cases PCRE2 has to look up.
  private var foldedCount = 0

  private static let callout = "(?C)"
  private static let wordStart = "\\b(?=\\w)"
  private static let wordEnd = "\\b(?<=\\w)"
  private static let repetitionsMax: UInt32 = 255
  /// PCRE2's own limits are lower. These bound the work that precedes it.
  private static let patternBytesMax = 1 << 20
  private static let openGroupsMax = 250
  /// Thirty times all of Unicode, which takes a fraction of a second.
  private static let foldedCountMax = 1 << 25
  private static let classNames: Set<String> = [
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space", "upper", "word",
    "xdigit",
  ]
  private static let controlEscapes: [Unicode.Scalar: UInt32] = [
    "a": 7, "b": 8, "B": 0x5C, "e": 0x1B, "f": 12, "n": 10, "r": 13, "t": 9, "v": 11,
  ]
  private static let constraintEscapes: [Unicode.Scalar: String] = [
    "A": "\\A", "Z": "\\z", "y": "\\b", "Y": "\\B", "m": wordStart, "M": wordEnd,
  ]

  /// Throws 2201B for an invalid pattern. The pattern's embedded options override `options`.
  init(_ pattern: [UInt8], _ options: Options) throws {
    guard pattern.count <= Self.patternBytesMax else { throw Self.tooComplex }
    self.options = options
    rest = pattern.scalars[...]
    if !options.isLiteral { try takePrefixes() }
    output.append(Self.callout)
    if self.options.isLiteral {
      for scalar in rest { append(atom: scalar.value) }
    } else {
      try translateBranches()
    }
  }

  private static func invalid(_ reason: String) -> SQLError {
    SQLError(.invalidRegularExpression, "invalid regular expression: \(reason)")
  }

  private static let tooComplex = invalid("regular expression is too complex")
  private static let invalidEscape = invalid("invalid escape \\ sequence")
  private static let invalidOperand = invalid("quantifier operand invalid")
  private static let unbalancedParentheses = invalid("parentheses () not balanced")
  private static let unbalancedBrackets = invalid("brackets [] not balanced")

  // MARK: - Scanning

  private mutating func take(_ text: String) -> Bool {
    guard rest.starts(with: text.unicodeScalars) else { return false }
    rest = rest.dropFirst(text.unicodeScalars.count)
    return true
  }

  /// Takes up to `countMax` digits. Returns nil if there are fewer than `countMin`, and saturates.
  private mutating func takeNumber(radix: Int, countMin: Int = 1, countMax: Int = .max) -> UInt32? {
    let digits = rest.prefix(countMax).prefix { UInt8(String($0), radix: radix) != nil }
    guard digits.count >= countMin else { return nil }
    rest = rest.dropFirst(digits.count)
    return UInt32(String(String.UnicodeScalarView(digits)), radix: radix) ?? .max
  }

  /// Skips white space and comments in the expanded syntax.
  private mutating func skipLayout() {
    while options.isExpanded, let next = rest.first, next == "#" || next.properties.isWhitespace {
      rest = next == "#" ? rest.drop { $0 != "\n" } : rest.dropFirst()
    }
  }

  /// Takes `***=`, `***:` and embedded options such as `(?i)`.
  private mutating func takePrefixes() throws {
    if take("***=") { return options.isLiteral = true }
    _ = take("***:")
    guard rest.dropFirst(2).first?.properties.isAlphabetic == true, take("(?") else { return }
    while !take(")") {
      guard let letter = rest.popFirst(), try options.apply(letter) else {
        throw Self.invalid("invalid embedded option")
      }
    }
  }

  private mutating func append(character: UInt32) {
    if let byte = UInt8(exactly: character), byte.isLetter || byte.isDigit { return output.append(byte) }
    output.append("\\x{\(String(character, radix: 16))}")
  }

  /// Appends a character outside a bracket expression.
  private mutating func append(atom character: UInt32) {
    guard options.listsBothCases, UInt8(exactly: character)?.isLetter == true else {
      return append(character: character)
    }
    output.append("[")
    append(character: character)
    appendOtherCases(of: character...character)
    output.append("]")
  }

  /// Within brackets, appends the other case of each ASCII letter in a range, if the options need that.
  private mutating func appendOtherCases(of range: ClosedRange<UInt32>) {
    guard options.listsBothCases else { return }
    for byte in UInt8(ascii: "A")...UInt8(ascii: "z") where byte.isLetter && range.contains(UInt32(byte)) {
      output.append(byte ^ 0x20)
    }
  }

  // MARK: - Atoms and quantifiers

  private mutating func translateBranches() throws {
    var followsAtom = false
    while true {
      skipLayout()
      if take("(?#") {
        rest = rest.drop { $0 != ")" }.dropFirst()
      } else if let quantifier = try takeQuantifier() {
        guard followsAtom else { throw Self.invalidOperand }
        output.append(quantifier + (take("?") ? "?" : "") + Self.callout)
        followsAtom = false
      } else if let next = rest.popFirst() {
        followsAtom = try translate(startingWith: next)
      } else {
        guard openGroups.isEmpty else { throw Self.unbalancedParentheses }
        return
      }
    }
  }

  private mutating func takeQuantifier() throws -> String? {
    for symbol in ["*", "+", "?"] where take(symbol) { return symbol }
    let start = rest
    guard take("{") else { return nil }
    skipLayout()
    guard let least = takeNumber(radix: 10) else {
      // A brace that no digit follows is an ordinary character.
      rest = start
      return nil
    }
    skipLayout()
    var most: UInt32? = least
    if take(",") {
      skipLayout()
      most = takeNumber(radix: 10)
      skipLayout()
    }
    guard take("}"), least <= most ?? least, most ?? least <= Self.repetitionsMax else {
      throw Self.invalid("invalid repetition count(s)")
    }
    return "{\(least),\(most.map(String.init) ?? "")}"
  }

  /// Translates the element that starts with `first`. Returns whether a quantifier may follow it.
  private mutating func translate(startingWith first: Unicode.Scalar) throws -> Bool {
    switch first {
    case "(":
      try openGroup()
      return false
    case ")":
      guard let group = openGroups.popLast() else { throw Self.unbalancedParentheses }
      output.append(")")
      return group != .lookaround
    case "|":
      output.append("|" + Self.callout)
      return false
    case "^", "$":
      output.append(String(first))
      return false
    case "[":
      for (name, constraint) in [("[:<:]]", Self.wordStart), ("[:>:]]", Self.wordEnd)] where take(name) {
        output.append(constraint)
        return false
      }
      try translateBracketExpression()
    case ".": output.append(options.excludesNewline ? "[^\\n]" : ".")
    case "\\":
      switch try takeEscape() {
      case .character(let character): append(atom: character)
      case .characterClass(let letter): output.append("\\\(letter)")
      case .backReference(let number): try append(backReference: number)
      case .constraint(let constraint):
        output.append(constraint)
        return false
      }
    default: append(atom: first.value)
    }
    return true
  }

  private mutating func openGroup() throws {
    guard openGroups.count < Self.openGroupsMax else { throw Self.tooComplex }
    if let mark = ["?=", "?!", "?<=", "?<!"].first(where: { take($0) }) {
      output.append("(" + mark)
      openGroups.append(.lookaround)
    } else if take("?:") || openGroups.contains(.lookaround) {
      output.append("(?:")
      openGroups.append(.plain)
    } else {
      output.append("(")
      groupCount += 1
      openGroups.append(.capturing(number: groupCount))
    }
    output.append(Self.callout)
  }

  private mutating func append(backReference number: Int) throws {
    guard number <= groupCount, !openGroups.contains(.capturing(number: number)), !openGroups.contains(.lookaround)
    else {
      throw Self.invalid("invalid backreference number")
    }
    // Comparing the group's text is as much work as a repetition.
    output.append(Self.callout + (options.listsBothCases ? "(?i:\\g{\(number)})" : "\\g{\(number)}"))
  }

  // MARK: - Escapes and bracket expressions

  /// Takes what follows a backslash.
  private mutating func takeEscape() throws -> Escape {
    guard let letter = rest.first else { throw Self.invalidEscape }
    if ("0"..."9").contains(letter) { return try takeNumericEscape() }
    rest.removeFirst()
    if let character = Self.controlEscapes[letter] { return .character(character) }
    if let constraint = Self.constraintEscapes[letter] { return .constraint(constraint) }
    let character: UInt32?
    switch letter {
    case "d", "D", "s", "S", "w", "W": return .characterClass(letter)
    case "c": character = rest.popFirst().map { $0.value & 0x1F }
    case "u": character = takeNumber(radix: 16, countMin: 4, countMax: 4)
    case "U": character = takeNumber(radix: 16, countMin: 8, countMax: 8)
    case "x": character = takeNumber(radix: 16)
    case "a"..."z", "A"..."Z": character = nil
    default: character = letter.value
    }
    guard let character, character < Int32.max else { throw Self.invalidEscape }
    guard Unicode.Scalar(character) != nil else {
      throw SQLError.unsupported("an escape for an invalid Unicode character in a regular expression")
    }
    return .character(character)
  }

  /// One digit other than zero is a back reference, and so is the number of an earlier group. Other digits are octal.
  private mutating func takeNumericEscape() throws -> Escape {
    let start = rest
    if rest.first != "0", let number = takeNumber(radix: 10), number < 10 || number <= groupCount {
      return .backReference(Int(number))
    }
    rest = start
    guard let character = takeNumber(radix: 8, countMax: start.first ?? "0" < "4" ? 3 : 2) else {
      throw Self.invalidEscape
    }
    return .character(character)
  }

  private mutating func translateBracketExpression() throws {
    let isNegated = take("^")
    output.append(isNegated ? (options.excludesNewline ? "[^\\n" : "[^") : "[")
    var wideItems = 0
    // The first item may be a closing bracket.
    repeat {
      let first = try translateBracketItem()
      guard startsRangeEnd else {
        if first ?? .max > 0xFF { wideItems += 1 }
        if let first { appendOtherCases(of: first...first) }
        continue
      }
      rest.removeFirst()
      output.append("-")
      guard let first, let last = try translateBracketItem(), first <= last, !startsRangeEnd else {
        throw Self.invalid("invalid character range")
      }
      appendOtherCases(of: first...last)
      if last > 0xFF { wideItems += 1 }
      if options.ignoresCase, options.letters != .ascii { foldedCount += Int(last - first) }
      guard foldedCount <= Self.foldedCountMax else { throw Self.tooComplex }
    } while !take("]")
    wideItemsMax = max(wideItemsMax, wideItems)
    output.append("]")
  }

  private var startsRangeEnd: Bool { rest.first == "-" && rest.dropFirst().first != "]" }

  /// Returns the character, or nil for a class.
  private mutating func translateBracketItem() throws -> UInt32? {
    if take("[:") {
      let name = String(String.UnicodeScalarView(try takeName(until: ":]").prefix(16)))
      guard Self.classNames.contains(name) else { throw Self.invalid("invalid character class") }
      let hasCase = name == "lower" || name == "upper"
      output.append("[:\(hasCase && options.listsBothCases ? "alpha" : name):]")
      return nil
    }
    let character: UInt32
    if let mark = [".", "="].first(where: { take("[" + $0) }) {
      let name = try takeName(until: mark + "]")
      guard let first = name.first else { throw Self.invalid("invalid collating element") }
      guard name.count == 1 else { throw SQLError.unsupported("a named collating element in a regular expression") }
      character = first.value
    } else if take("\\") {
      switch try takeEscape() {
      case .character(let escaped): character = escaped
      case .characterClass(let letter):
        output.append("\\\(letter)")
        return nil
      case .constraint, .backReference: throw Self.invalidEscape
      }
    } else {
      guard let next = rest.popFirst() else { throw Self.unbalancedBrackets }
      character = next.value
    }
    append(character: character)
    return character
  }

  private mutating func takeName(until end: String) throws -> [Unicode.Scalar] {
    var name: [Unicode.Scalar] = []
    while !take(end) {
      guard let next = rest.popFirst() else { throw Self.unbalancedBrackets }
      name.append(next)
    }
    return name
  }
}
