import FSCPgQuery
import FSSQLTypes

/// Makes the scanner of PostgreSQL 17 read a text as that of 15 does (Docs/Decisions/0168).
///
/// - A word that 17 has reserved is masked: its first letter becomes a byte that UTF-8 never contains, so the scanner takes the word
///   for a name. The letter is put back in the tree and in messages.
/// - `E'\v'` is the letter v.
/// - A vertical tab is not white space, and `$1a` is an error.
///
/// Every token keeps its location.
package enum Version15Lexis {
  /// The other new keywords are not reserved, so they are valid names.
  private static let reservedWords: [PgQuery__Token] = [
    PG_QUERY__TOKEN__JSON, PG_QUERY__TOKEN__JSON_ARRAY, PG_QUERY__TOKEN__JSON_ARRAYAGG, PG_QUERY__TOKEN__JSON_EXISTS,
    PG_QUERY__TOKEN__JSON_OBJECT, PG_QUERY__TOKEN__JSON_OBJECTAGG, PG_QUERY__TOKEN__JSON_QUERY,
    PG_QUERY__TOKEN__JSON_SCALAR, PG_QUERY__TOKEN__JSON_SERIALIZE, PG_QUERY__TOKEN__JSON_TABLE,
    PG_QUERY__TOKEN__JSON_VALUE, PG_QUERY__TOKEN__MERGE_ACTION, PG_QUERY__TOKEN__SYSTEM_USER,
  ]

  /// The first letters of the masked words. Their masks are consecutive, and below the mark of `LongStrings`.
  private static let initials = Array("jmsw".utf8)
  private static let masks: ClosedRange<UInt8> = 0xFB...0xFE
  private static let verticalTab: UInt8 = 11

  /// Edits the `LongStrings.markedText` of a text. Returns whether a word was masked. Throws like `check`.
  ///
  /// With `keepsJSONKeywords`, a word of SQL/JSON is masked only where it cannot begin or continue such a construct.
  static func adapt(_ marked: inout [UInt8], of text: [UInt8], keepsJSONKeywords: Bool = false) throws -> Bool {
    guard mayDiffer(marked) else { return false }
    let tokens = Tokens(text, marked: marked)
    try check(tokens, of: text)
    var hasMasks = false
    for (position, (range, kind)) in tokens.list.enumerated() {
      let initial = marked[range.lowerBound].lowercased
      var isName = reservedWords.contains(kind)
      if isName, keepsJSONKeywords, initial.is("j") { isName = !isJSONKeyword(at: position, in: tokens) }
      if kind == PG_QUERY__TOKEN__SCONST, initial.is("e") { unescapeLetterV(in: range, of: &marked) }
      if kind == PG_QUERY__TOKEN__WITHOUT, tokens.kind(at: position + 1) == PG_QUERY__TOKEN__TIME {
        // 17 looks ahead here. It cannot see past a comment, and it rejects a column `without` of the type `time`.
        for offset in range.upperBound..<tokens.list[position + 1].range.lowerBound {
          marked[offset] = UInt8(ascii: " ")
        }
        isName = tokens.kind(at: position + 2) != PG_QUERY__TOKEN__ZONE
      }
      guard isName, let number = initials.firstIndex(of: initial) else { continue }
      marked[range.lowerBound] = masks.lowerBound + UInt8(number)
      hasMasks = true
    }
    return hasMasks
  }

  private static func isJSONKeyword(at position: Int, in tokens: Tokens) -> Bool {
    if tokens.kind(at: position + 1) == PG_QUERY__TOKEN__ASCII_40 { return true }
    guard position > 0, tokens.list[position].kind == PG_QUERY__TOKEN__JSON else { return false }
    return [PG_QUERY__TOKEN__IS, PG_QUERY__TOKEN__NOT, PG_QUERY__TOKEN__FORMAT].contains(tokens.list[position - 1].kind)
  }

  /// Removes the backslash of each `\v` in a string, and pads the token with spaces.
  private static func unescapeLetterV(in token: Range<Int>, of text: inout [UInt8]) {
    var end = token.lowerBound
    var isEscaped = false
    for offset in token {
      let byte = text[offset]
      if isEscaped, byte.is("v") { end -= 1 }
      text[end] = byte
      end += 1
      isEscaped = !isEscaped && byte.is("\\")
    }
    for offset in end..<token.upperBound { text[offset] = UInt8(ascii: " ") }
  }

  /// A cheap test that spares most texts the scanner. It also looks into strings and comments. The text ends with a zero.
  private static func mayDiffer(_ text: [UInt8]) -> Bool {
    var offset = 0
    while offset < text.count - 1 {
      let start = offset
      let byte = text[start]
      offset += 1
      if byte.startsWord {
        while text[offset].startsWord || text[offset].isDigit { offset += 1 }
        if mayBeMasked(start..<offset, in: text) { return true }
      } else if byte.is("$") {
        var end = offset
        while text[end].isDigit { end += 1 }
        if end > offset, text[end].startsWord { return true }
      } else if byte == verticalTab || byte.is("\\") && text[offset].is("v") {
        return true
      }
    }
    return false
  }

  private static func mayBeMasked(_ word: Range<Int>, in text: [UInt8]) -> Bool {
    func starts(with prefix: String) -> Bool { text[word].starts(with: prefix.utf8) { $0.lowercased == $1 } }
    switch text[word.lowerBound].lowercased {
    case "j": return starts(with: word.count == 4 ? "json" : "json_")
    case "m": return starts(with: "merge_action")
    case "s": return starts(with: "system_user")
    case "w": return starts(with: "without")
    default: return false
    }
  }

  // MARK: - Tokens that 15 rejects

  /// Throws 0A000 for a vertical tab as white space, and 42601 for `$1a`, which only libpg_query accepts.
  package static func check(_ tokens: Tokens, of text: [UInt8]) throws {
    for (range, kind) in tokens.list
    where kind == PG_QUERY__TOKEN__PARAM && range.upperBound < text.count && text[range.upperBound].startsWord {
      let token = String(utf8: text[range.lowerBound...range.upperBound])
      throw SQLError(.syntaxError, "trailing junk after parameter at or near \"\(token)\"", at: range.lowerBound)
    }
    guard text.contains(verticalTab) else { return }
    // Outside strings and comments, any other control character is a token.
    var marked = LongStrings(in: text).markedText
    for offset in marked.indices where marked[offset] == verticalTab { marked[offset] = 1 }
    let rescanned = Tokens(text, marked: marked)
    let tab = rescanned.list.first { text[$0.range.lowerBound] == verticalTab }
    // A tab between the parts of a string can also decide where the string ends, and so make only the second scan fail.
    if tab != nil || (rescanned.failure != nil && tokens.failure == nil) {
      throw SQLError.unsupported("a vertical tab as white space", at: tab?.range.lowerBound)
    }
  }

  // MARK: - Unmasking

  private static func letter(under mask: UInt8) -> UInt8? {
    masks.contains(mask) ? initials[Int(mask - masks.lowerBound)] : nil
  }

  static func unmask(_ name: UnsafeMutablePointer<CChar>) {
    guard let letter = letter(under: UInt8(truncatingIfNeeded: name.pointee)) else { return }
    name.pointee = CChar(letter)
  }

  /// `rest` is the text from the error's location. A message that quotes it keeps the client's case.
  static func unmasked(message: [UInt8], near rest: ArraySlice<UInt8>) -> String {
    let written = message.find(Array(" at or near ".utf8)) == nil ? nil : rest.first
    let bytes = message.map { byte in letter(under: byte).map { written ?? $0 } ?? byte }
    return String(decoding: bytes, as: UTF8.self).withBoundedMarks
  }
}

extension UInt8 {
  fileprivate var startsWord: Bool { isLetter || self.is("_") || self >= 0x80 }
}
