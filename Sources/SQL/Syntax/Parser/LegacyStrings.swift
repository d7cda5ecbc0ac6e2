import FSSQLTypes

/// Implements `standard_conforming_strings = off`, under which a backslash starts an escape in an ordinary string constant.
///
/// libpg_query's scanner has no such mode. The text is rewritten before anything else sees it, so that the plan cache and the
/// stored text of a view do not depend on the setting. The tokens must be exactly those of PostgreSQL's lexer, or else a value
/// that a client has escaped could end its string.
package struct LegacyStrings {
  private var scanner: TextScanner

  /// Returns the text with `E` before each ordinary string that contains a backslash. Throws 0A000 for a `U&` string.
  package static func standardized(_ text: [UInt8]) throws -> [UInt8] {
    var lexer = LegacyStrings(scanner: TextScanner(text))
    var result: [UInt8] = []
    var copied = 0
    while !lexer.scanner.isAtEnd {
      let start = lexer.scanner.offset
      guard let prefix = try lexer.takeToken() else { continue }
      result += text[copied..<start]
      result += prefix.utf8
      copied = text[start].is("'") ? start : start + 1
    }
    return result + text[copied...]
  }

  /// Returns the new prefix of a string that needs one.
  private mutating func takeToken() throws -> String? {
    let byte = scanner.next
    if byte.isLetter || byte.is("_") || byte >= 0x80 { return try takeWord() }
    scanner.offset += 1
    switch byte {
    case "'": return skipString(hasEscapes: true) ? " E" : nil
    case "\"":
      _ = scanner.take { $0 != byte }
      _ = scanner.take("\"")
    case "$": _ = scanner.skipDollarQuoted()
    case "-" where scanner.next.is("-"): _ = scanner.take { $0 != 10 && $0 != 13 }
    case "/" where scanner.next.is("*"): scanner.skipComment()
    default: break
    }
    return nil
  }

  private mutating func takeWord() throws -> String? {
    let word = scanner.take { $0.isLetter || $0.isDigit || $0.is("_") || $0.is("$") || $0 >= 0x80 }
    guard word.count == 1, let letter = word.first?.lowercased else { return nil }
    if letter.is("u"), scanner.next.is("&"), scanner.peek(1).is("'") {
      throw SQLError(
        .featureNotSupported, "unsafe use of string constant with Unicode escapes",
        hint: "Turn on standard_conforming_strings.")
    }
    guard "benx".utf8.contains(letter), scanner.take("'") else { return nil }
    return skipString(hasEscapes: letter.is("e") || letter.is("n")) && letter.is("n") ? "nchar E" : nil
  }

  /// Skips the rest of a string, with its continuations on later lines. Returns whether it has an escape.
  private mutating func skipString(hasEscapes: Bool) -> Bool {
    var found = false
    while !scanner.isAtEnd {
      let byte = scanner.next
      let isEscape = hasEscapes && byte.is("\\")
      found = found || isEscape
      scanner.offset += isEscape ? 2 : 1
      guard byte.is("'") else { continue }
      // Without a line break, a second string is a syntax error in any case.
      scanner.skipSpacesAndLineComments()
      guard scanner.take("'") else { break }
    }
    return found
  }
}
