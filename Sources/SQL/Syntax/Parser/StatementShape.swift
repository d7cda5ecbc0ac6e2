import FSEncoding
import FSSQLTypes

/// A number or a string in the text of a statement. A sign is not part of it.
package struct Literal: Sendable {
  /// In bytes. It includes the quotes of a string.
  package let range: Range<Int>
  package let isString: Bool

  /// Returns the contents of a string, which may not be valid UTF-8.
  package func contents(in text: [UInt8]) -> [UInt8] {
    text.withUnsafeBufferPointer { text in
      let quoted = UnsafeBufferPointer(rebasing: text[(range.lowerBound + 1)..<(range.upperBound - 1)])
      guard quoted.contains(where: { $0.is("'") }) else { return Array(quoted) }
      var contents: [UInt8] = []
      contents.reserveCapacity(quoted.count)
      var offset = 0
      while offset < quoted.count {
        contents.append(quoted[offset])
        offset += quoted[offset].is("'") ? 2 : 1
      }
      return contents
    }
  }
}

/// The text of a statement without its literals and comments. A comment with hints stays, because the plan depends on it.
///
/// Two texts with the same shape consist of the same tokens, except that each literal can be any other literal of its kind. The
/// scanner follows PostgreSQL's `scan.l`, but knows only plain numbers and strings. If it meets a form for which it cannot be sure
/// where a token ends, such as an exponent, `E'…'` or `$$…$$`, the shape is the whole text and has no literals.
package struct StatementShape: Sendable {
  /// The text, with a zero and one more byte in place of each literal and comment. No text contains a zero.
  package let bytes: [UInt8]
  /// In the order of the text.
  package let literals: [Literal]
  package let comments: [Range<Int>]
  /// False if `bytes` may still contain literals.
  package let isScanned: Bool

  package static let textBytesMax = 32 << 10
  private static let literalsMax = 2_000

  /// Returns nil if the text is too long, or contains a zero. It need not be valid UTF-8, or valid SQL.
  package init?(_ text: [UInt8]) {
    guard text.count <= Self.textBytesMax, !text.contains(0) else { return nil }
    let scanned = text.withBytes { bytes -> ([Literal], [Range<Int>])? in
      var scanner = LiteralScanner(text: bytes)
      return scanner.scan() && scanner.literals.count <= Self.literalsMax ? (scanner.literals, scanner.comments) : nil
    }
    let (literals, comments) = scanned ?? ([], [])
    isScanned = scanned != nil
    self.literals = literals
    self.comments = comments
    bytes = literals.isEmpty && comments.isEmpty ? text : text.withBytes { Self.removing(literals, comments, from: $0) }
  }

  private static func removing(_ literals: [Literal], _ comments: [Range<Int>], from text: UnsafeRawBufferPointer)
    -> [UInt8]
  {
    var shape: [UInt8] = []
    shape.appendFields(bytesMax: text.count + literals.count) { fields in
      var start = 0
      var literal = 0
      var comment = 0
      while literal < literals.count || comment < comments.count {
        let isComment =
          comment < comments.count
          && (literal == literals.count || comments[comment].lowerBound < literals[literal].range.lowerBound)
        let range = isComment ? comments[comment] : literals[literal].range
        fields.writeBytes(UnsafeRawBufferPointer(rebasing: text[start..<range.lowerBound]))
        fields.write(UInt8(0))
        fields.write(UInt8(ascii: isComment ? "c" : literals[literal].isString ? "s" : "n"))
        start = range.upperBound
        if isComment { comment += 1 } else { literal += 1 }
      }
      fields.writeBytes(UnsafeRawBufferPointer(rebasing: text[start...]))
    }
    return shape
  }

  /// Returns the bytes before and after a statement. Each comment counts as one, so all texts of the shape have the same margins.
  package func margins(around range: Range<Int>, textBytes: Int) -> (leading: Int, trailing: Int) {
    var margins = (leading: range.lowerBound, trailing: textBytes - range.upperBound)
    for comment in comments {
      if comment.upperBound <= range.lowerBound { margins.leading -= comment.count - 1 }
      if comment.lowerBound >= range.upperBound { margins.trailing -= comment.count - 1 }
    }
    return margins
  }

  /// The inverse of `margins`.
  package func range(within margins: (leading: Int, trailing: Int), textBytes: Int) -> Range<Int> {
    var start = margins.leading
    var end = textBytes - margins.trailing
    for comment in comments where comment.lowerBound < start { start += comment.count - 1 }
    for comment in comments.reversed() where comment.upperBound > end { end -= comment.count - 1 }
    return start..<end
  }
}

/// Finds the literals in a text without zeros. Each method takes one token, and returns false if it cannot tell where that ends.
private struct LiteralScanner {
  let text: UnsafeRawBufferPointer
  private(set) var literals: [Literal] = []
  private(set) var comments: [Range<Int>] = []
  private var offset = 0

  init(text: UnsafeRawBufferPointer) { self.text = text }

  /// The next byte, or zero at the end.
  private var next: UInt8 { byte(at: offset) }
  private func byte(at position: Int) -> UInt8 { position >= 0 && position < text.count ? text[position] : 0 }

  mutating func scan() -> Bool {
    // Two strings with only white space and comments between them can be one token.
    var followsString = false
    while offset < text.count {
      let start = offset
      let byte = text[offset]
      if byte.isSpace {
        offset += 1
      } else if byte.is("-"), self.byte(at: offset + 1).is("-") {
        while next != 0, !next.is("\n"), !next.is("\r") { offset += 1 }
        comments.append(start..<offset)
      } else if byte.is("/"), self.byte(at: offset + 1).is("*") {
        guard skipComment() else { return false }
        if !self.byte(at: start + 2).is("+") { comments.append(start..<offset) }
      } else if byte.is("'") {
        guard !followsString, takeString() else { return false }
        followsString = true
      } else {
        guard takeOtherToken(startingWith: byte) else { return false }
        followsString = false
      }
    }
    return true
  }

  private mutating func takeOtherToken(startingWith first: UInt8) -> Bool {
    if first.isDigit { return takeNumber() }
    offset += 1
    if first.is("$") { return skipDigits() && !next.continuesWord }
    if first.continuesWord {
      while next.continuesWord { offset += 1 }
    } else if first.is("\"") {
      // A doubled quote is taken as two adjacent names.
      return skip(past: first)
    }
    return true
  }

  private mutating func takeNumber() -> Bool {
    let start = offset
    guard !byte(at: start - 1).is("."), skipDigits() else { return false }
    if next.is(".") {
      offset += 1
      guard skipDigits() else { return false }
    }
    add(Literal(range: start..<offset, isString: false))
    return !next.continuesWord && !next.is(".")
  }

  private mutating func takeString() -> Bool {
    let start = offset
    // A prefix, as in E'…', X'…' and U&'…', changes the rules.
    guard !byte(at: start - 1).continuesWord, !byte(at: start - 1).is("&") else { return false }
    while next.is("'") {
      offset += 1
      guard skip(past: UInt8(ascii: "'")) else { return false }
    }
    add(Literal(range: start..<offset, isString: true))
    return true
  }

  private mutating func add(_ literal: Literal) {
    if literals.isEmpty { literals.reserveCapacity(8) }
    literals.append(literal)
  }

  /// Returns whether there was a digit.
  private mutating func skipDigits() -> Bool {
    let start = offset
    while next.isDigit { offset += 1 }
    return offset > start
  }

  private mutating func skip(past quote: UInt8) -> Bool {
    while offset < text.count, text[offset] != quote { offset += 1 }
    offset += 1
    return offset <= text.count
  }

  /// Comments nest.
  private mutating func skipComment() -> Bool {
    var depth = 0
    while offset < text.count {
      let opens = next.is("/") && byte(at: offset + 1).is("*")
      let closes = next.is("*") && byte(at: offset + 1).is("/")
      offset += opens || closes ? 2 : 1
      depth += opens ? 1 : closes ? -1 : 0
      if depth == 0 { return true }
    }
    return false
  }
}

extension UInt8 {
  /// Whether the byte can be part of a keyword or of a name without quotes.
  @inline(__always) fileprivate var continuesWord: Bool {
    isLetter || self.is("_") || isDigit || self.is("$") || self >= 0x80
  }
}
