import FSSQLTypes

/// The patterns of `Tokenizer`. Each takes an offset in bytes, and returns the end of its longest match, or nil.
struct TokenPatterns {
  private enum Class: UInt8 {
    case asciiLetter, letter, digit, other
    /// A combining character, which continues a word but cannot start one.
    case mark
  }

  let text: [UInt8]
  /// For each byte, the class of its character. One more element marks the end.
  private var classes: [Class] = []

  /// If only ASCII has `letters`, every other character counts as a letter, as in PostgreSQL.
  init(_ text: [UInt8], letters: Letters) {
    self.text = text
    classes = text.map { $0.isLetter ? .asciiLetter : $0.isDigit ? .digit : $0 < 0x80 ? .other : .letter }
    classes.append(.other)
    guard letters != .ascii, classes.contains(.letter) else { return }
    var offset = 0
    for scalar in String(verbatim: text).unicodeScalars {
      let end = min(offset + UTF8.width(scalar), text.count)
      if !scalar.isASCII, !scalar.isAlphanumeric {
        let category = scalar.properties.generalCategory
        let isMark = category == .nonspacingMark || category == .enclosingMark || category == .spacingMark
        for index in offset..<end { classes[index] = isMark ? .mark : .other }
      }
      offset = end
    }
  }

  /// Returns 0 after the end.
  subscript(offset: Int) -> UInt8 { offset < text.count ? text[offset] : 0 }

  func has(_ literal: String, at offset: Int) -> Bool { text.dropFirst(offset).starts(with: literal.utf8) }
  func startsWord(at offset: Int) -> Bool { classes[offset] != .other && classes[offset] != .mark }

  private func isOne(of symbols: String, at offset: Int) -> Bool { symbols.utf8.contains(self[offset]) }
  private func isASCIIAlphanumeric(at offset: Int) -> Bool { self[offset].isLetter || self[offset].isDigit }
  private func digits(from start: Int) -> Int { skip(from: start) { text[$0].isDigit } }

  private func skip(from start: Int, while matches: (Int) -> Bool) -> Int {
    var end = start
    while end < text.count, matches(end) { end += 1 }
    return end
  }

  func blank(from start: Int, isInScript: Bool) -> Int {
    skip(from: start + 1) { isInScript ? !text[$0].is("<") : !startsWord(at: $0) && !isOne(of: "<-+&/", at: $0) }
  }

  // MARK: - Words and numbers

  /// A run of letters and digits.
  func word(from start: Int) -> (type: TokenType, end: Int) {
    let end = skip(from: start) { classes[$0] != .other }
    if (start..<end).allSatisfy({ classes[$0] == .asciiLetter }) { return (.asciiWord, end) }
    return (
      !classes[start..<end].contains(.digit) ? .word : digits(from: start) == end ? .unsigned : .numberedWord, end
    )
  }

  /// `1`, `1.2`, `1.2e-3` or `1.2.3`.
  func number(from start: Int) -> (type: TokenType, end: Int) {
    var end = digits(from: start)
    var points = 0
    while self[end].is("."), self[end + 1].isDigit {
      end = digits(from: end + 1)
      points += 1
    }
    guard points < 2 else { return (.version, end) }
    let exponent = isOne(of: "+-", at: end + 1) ? end + 2 : end + 1
    if isOne(of: "eE", at: end), self[exponent].isDigit { return (.scientific, digits(from: exponent)) }
    return (points == 0 ? .unsigned : .decimal, end)
  }

  // MARK: - Addresses and paths

  /// Labels that are joined by `.`, `-` or `_`. A host ends with a dot, two or more letters, and an optional port.
  func host(from start: Int) -> (end: Int?, endOfLabels: Int) {
    var found: Int?
    var label = start
    var end = start
    while isASCIIAlphanumeric(at: label) {
      end = skip(from: label, while: isASCIIAlphanumeric)
      if label > start, text[label - 1].is("."), end - label > 1, text[label..<end].allSatisfy(\.isLetter) {
        found = self[end].is(":") && self[end + 1].isDigit ? digits(from: end + 1) : end
      }
      guard isOne(of: ".-_", at: end) else { break }
      label = end + 1
    }
    return (found, end)
  }

  /// An email address, a host, or a host with a path.
  func address(from start: Int) -> (type: TokenType, end: Int)? {
    let (end, endOfLabels) = host(from: start)
    if self[endOfLabels].is("@"), let domain = host(from: endOfLabels + 1).end { return (.email, domain) }
    guard let end else { return nil }
    guard self[end].is("/") else { return (.host, end) }
    let path = skip(from: end) { text[$0] > 0x20 && text[$0] < 0x7F && !isOne(of: "\"<>\\^`{|}", at: $0) }
    return path > end + 1 ? (.url, path) : (.host, end)
  }

  /// What precedes an offset within a path.
  private enum PathState { case start, firstDot, name, dotInName, slash, tilde, dot, twoDots }

  /// Names that are joined by slashes and dots, with `.`, `..` and `~` as directories.
  func path(from start: Int, followsName: Bool = false) -> Int? {
    var state: PathState = followsName ? .name : .start
    var found: Int?
    for offset in start..<text.count {
      guard let next = pathState(after: state, at: offset) else { break }
      state = next
      let following = self[offset + 1]
      let endsDirectory = following == 0 || following.isSpace || following.is("/")
      if state == .name || state == .twoDots && endsDirectory { found = offset + 1 }
    }
    return found
  }

  private func pathState(after state: PathState, at offset: Int) -> PathState? {
    switch (text[offset], state) {
    case ("/", _): state == .slash || state == .dotInName ? nil : .slash
    case ("~", .start), ("~", .slash): .tilde
    case (".", .start): .firstDot
    case (".", .name): .dotInName
    case (".", .slash): .dot
    case (".", .firstDot), (".", .dot): .twoDots
    case ("-", .name): .name
    case (_, .firstDot), (_, .twoDots): nil
    default: isASCIIAlphanumeric(at: offset) || text[offset].is("_") ? .name : nil
    }
  }

  // MARK: - XML

  private func xmlName(from start: Int) -> Int? {
    guard self[start].isLetter || isOne(of: ":_", at: start) else { return nil }
    return skip(from: start) { startsWord(at: $0) || isOne(of: ":_.-", at: $0) }
  }

  /// `&name;`, `&#10;` or `&#xA;`.
  func entity(from start: Int) -> Int? {
    var end = xmlName(from: start + 1)
    if self[start + 1].is("#") {
      let isHexadecimal = isOne(of: "xX", at: start + 2)
      let first = isHexadecimal ? start + 3 : start + 2
      let last = skip(from: first) { text[$0].isDigit || isHexadecimal && isOne(of: "abcdefABCDEF", at: $0) }
      if last > first { end = last }
    }
    return end.flatMap { self[$0].is(";") ? $0 + 1 : nil }
  }

  /// A tag, a comment or a declaration.
  func tag(from start: Int) -> Int? {
    if has("<!--", at: start) { return text.find(Array("-->".utf8), from: start + 4).map { $0 + 3 } }
    if has("<!D", at: start) || has("<!d", at: start) || has("<?x", at: start) { return attributes(from: start + 3) }
    let isClosing = self[start + 1].is("/") && self[start + 2].isLetter
    guard let end = xmlName(from: isClosing ? start + 2 : start + 1) else { return nil }
    return self[end].isSpace || self[end].is(">") || has("/>", at: end) ? attributes(from: end) : nil
  }

  private func attributes(from start: Int) -> Int? {
    var offset = start
    var quote: UInt8?
    while offset < text.count {
      let byte = text[offset]
      if quote != nil {
        if byte == quote { quote = nil }
        if byte.is("\\") { offset += 1 }
      } else if byte.is("'") || byte.is("\"") {
        quote = byte
      } else if !isASCIIAlphanumeric(at: offset), !byte.isSpace, !isOne(of: "=-_#/:.&?%~", at: offset) {
        return byte.is(">") ? offset + 1 : nil
      }
      offset += 1
    }
    return nil
  }
}

extension Unicode.Scalar {
  var isAlphanumeric: Bool {
    isASCII
      ? UInt8(value).isLetter || UInt8(value).isDigit : properties.isAlphabetic || properties.numericType == .decimal
  }
}
