import FSSQLTypes

/// The default parser of text search, which splits a text into typed tokens.
///
/// At each offset it tries the patterns that can start there (`TokenPatterns`), from the most specific to the least. Text that fits
/// none is blank. A URL or a hyphenated word is followed by its parts. Indexes store the results, so they must never change.
package struct Tokenizer {
  package struct Token {
    package let type: TokenType
    package let text: ArraySlice<UInt8>
  }

  private typealias Match = (type: TokenType, end: Int)

  private let patterns: TokenPatterns
  private let context: any FunctionContext
  private var offset = 0
  /// The parts of the last URL or hyphenated word, in reverse order.
  private var parts: [Token] = []
  /// Whether the offset is inside an HTML script or style, whose content is blank.
  private var isInScript = false

  /// A pattern may read to the end of the text before it fails, so in a longer text one token can be a long step.
  private static let shortTextBytes = 64 << 10

  package init(_ text: [UInt8], _ context: any FunctionContext) throws {
    try SQLLimits.checkLength(text.count)
    patterns = TokenPatterns(text, letters: context.letters)
    self.context = context
  }

  package mutating func next() throws -> Token? {
    if let part = parts.popLast() { return part }
    guard offset < patterns.text.count else { return nil }
    try patterns.text.count > Self.shortTextBytes ? context.checkInterrupt() : context.checkInterruptOccasionally()
    let (type, end) = match() ?? (.blank, patterns.blank(from: offset, isInScript: isInScript))
    let found = token(type, offset, end)
    offset = end
    if type == .tag { note(tag: found.text) }
    if type.hasParts { try split(found) }
    return found
  }

  private func token(_ type: TokenType, _ start: Int, _ end: Int) -> Token {
    Token(type: type, text: patterns.text[start..<end])
  }

  private func match() -> Match? {
    switch patterns[offset] {
    case "<": patterns.tag(from: offset).map { (.tag, $0) }
    case _ where isInScript: nil
    case "&": patterns.entity(from: offset).map { (.entity, $0) }
    case "-", "+": signedNumber()
    case "/", ".", "~": patterns.path(from: offset).map { (.file, $0) }
    default: patterns.startsWord(at: offset) ? wordOrNumber() : nil
    }
  }

  private func signedNumber() -> Match? {
    guard patterns[offset + 1].isDigit else { return nil }
    let number = patterns.number(from: offset + 1)
    return number.type == .version ? nil : number.type == .unsigned ? (.signed, number.end) : number
  }

  private func wordOrNumber() -> Match {
    let word = patterns.word(from: offset)
    let number: Match? = patterns[offset].isDigit ? patterns.number(from: offset) : nil
    if let number, number.type == .scientific, word.type != .unsigned { return number }
    if patterns[word.end].is(" ") { return word }
    if let address = patterns.address(from: offset) { return address }
    if let number, number.type != .unsigned { return number }
    switch patterns[word.end] {
    case "@" where word.type == .numberedWord: return patterns.host(from: word.end + 1).end.map { (.email, $0) } ?? word
    case ":" where word.type == .asciiWord && patterns.has("://", at: word.end): return (.protocolHead, word.end + 3)
    case "/" where word.type != .word, "." where word.type == .asciiWord || word.type == .numberedWord:
      return patterns.path(from: word.end, followsName: true).map { (.file, $0) } ?? word
    case "-" where word.type != .unsigned: return compound(startingWith: word)
    default: return word
    }
  }

  /// Extends a word by further words after hyphens. A number is not a word.
  private func compound(startingWith first: Match) -> Match {
    var (type, end) = first
    while patterns[end].is("-"), patterns.startsWord(at: end + 1) {
      let part = patterns.word(from: end + 1)
      guard part.type != .unsigned else { break }
      if part.type.rawValue > type.rawValue { type = part.type }
      end = part.end
    }
    guard end > first.end else { return first }
    return (type == .asciiWord ? .asciiCompound : type == .word ? .compound : .numberedCompound, end)
  }

  private mutating func split(_ whole: Token) throws {
    var start = whole.text.startIndex
    if let slash = whole.text.firstIndex(where: { $0.is("/") }) {
      parts = [token(.urlPath, slash, offset), token(.host, start, slash)]
      return
    }
    while start < whole.text.endIndex {
      let (type, end) = patterns.word(from: start)
      parts.append(token(type == .asciiWord ? .asciiPart : type == .word ? .part : .numberedPart, start, end))
      try SQLLimits.checkArrayLength(parts.count)
      start = end
      // A hyphen after the last part is not the sign of a number.
      if patterns[end].is("-"), patterns.startsWord(at: end + 1) {
        parts.append(token(.blank, end, end + 1))
        start += 1
      }
    }
    offset = start
    parts.reverse()
  }

  private mutating func note(tag: ArraySlice<UInt8>) {
    switch String(utf8: tag.prefix { !$0.isSpace && !$0.is(">") }).asciiLowercased {
    case "<script", "<style": isInScript = true
    case "</script", "</style": isInScript = false
    default: break
    }
  }
}
