import FSSQLTypes

/// A pattern of SIMILAR TO. Up to two markers, each the escape character and a double quote, divide it into parts.
struct SimilarPattern {
  /// One to three regular expressions.
  private var parts = [""]

  private static let replacements: [Unicode.Scalar: String] = [
    "%": ".*", "_": ".", "(": "(?:", "\\": "\\\\", ".": "\\.", "^": "\\^", "$": "\\$",
  ]

  /// Throws 22025 for an invalid escape string, and 2200C for more than two markers.
  init(_ pattern: [UInt8], escape: [UInt8]) throws {
    let escape = try Like.escapeCharacter(escape)
    var rest = pattern.scalars[...]
    // The brackets that are open, as in `[[:alpha:]]`, and whether the next character is the first item between them.
    var bracketDepth = 0
    var isFirstItem = false
    while let scalar = rest.popFirst() {
      var text = bracketDepth > 0 && scalar != "\\" ? String(scalar) : Self.replacements[scalar] ?? String(scalar)
      let wasFirstItem = exchange(&isFirstItem, with: false)
      if scalar == escape {
        guard let escaped = rest.popFirst() else { break }
        guard escaped != "\"" || bracketDepth > 0 else {
          try startPart()
          continue
        }
        text = "\\\(escaped)"
      } else if scalar == "[" {
        bracketDepth += 1
        isFirstItem = bracketDepth == 1
        if isFirstItem, rest.first == "^" { text += String(rest.removeFirst()) }
      } else if scalar == "]", bracketDepth > 0, !wasFirstItem {
        bracketDepth -= 1
      }
      parts[parts.count - 1] += text
    }
  }

  private mutating func startPart() throws {
    guard parts.count < 3 else {
      throw SQLError(
        SQLState("2200C"), "SQL regular expression may not contain more than two escape-double-quote separators")
    }
    parts.append("")
  }

  /// The equivalent regular expression, in which the middle part is a group.
  var regularExpression: [UInt8] {
    let separators = ["^(?:", "){1,1}?(", "){1,1}(?:"]
    return Array((zip(separators, parts).map { $0 + $1 }.joined() + ")$").utf8)
  }

  /// Returns the text that the middle part matches, or nil if the pattern does not match all of the text.
  ///
  /// The first part takes as little as possible, and then the middle part as much as possible.
  func substring(of text: [UInt8], _ letters: Letters, _ context: any FunctionContext) throws -> [UInt8]? {
    guard context.patternVersion != .pcre2 else { return try substringByTrial(of: text, letters, context) }
    let matches = try context.regularExpressions.expression(regularExpression, letters, context)
      .matches(in: text, from: 0, countMax: 1, withGroups: true, context)
    return matches.first?.captures[0].map { Array(text[$0]) }
  }

  /// PCRE2 cannot express a preference for a whole group, so this tries the positions of the two boundaries in order.
  private func substringByTrial(of text: [UInt8], _ letters: Letters, _ context: any FunctionContext) throws -> [UInt8]?
  {
    func compiled(_ parts: some Sequence<String>) throws -> any RegularExpression {
      try context.regularExpressions.expression(
        Array(("^" + parts.map { "(?:\($0))" }.joined() + "$").utf8), letters, context)
    }
    func matches(_ expression: any RegularExpression, _ part: ArraySlice<UInt8>) throws -> Bool {
      try context.checkInterruptOccasionally()
      return try expression.isFound(in: Array(part), context)
    }
    guard try matches(compiled(parts), text[...]) else { return nil }
    guard parts.count > 1 else { return text }
    let first = try compiled([parts[0]])
    let afterFirst = try compiled(parts[1...])
    let middle = try compiled([parts[1]])
    let last = try compiled(parts[2...])
    func isBoundary(_ offset: Int) -> Bool { offset == text.count || text[offset].startsCharacter }
    for start in 0...text.count
    where try isBoundary(start) && matches(afterFirst, text[start...]) && matches(first, text[..<start]) {
      for end in (start...text.count).reversed()
      where try isBoundary(end) && matches(middle, text[start..<end]) && matches(last, text[end...]) {
        return Array(text[start..<end])
      }
    }
    return nil
  }
}
