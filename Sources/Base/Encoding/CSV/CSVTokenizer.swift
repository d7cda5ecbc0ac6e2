/// Splits delimited text into tokens, incrementally and without copying or allocating.
///
///     a,"b""c"⏎  ─►  text  delimiter  openingQuote  quotedText  quotedText  quotedText  closingQuote  lineBreak
///
/// The value of a field is the concatenation of its `text`, `quotedText` and `escaped` tokens. The caller decides what
/// is null, how many fields a record has, and what may follow a closing quote.
///
/// **Invariant.** Where the input is cut into buffers changes only where `text` and `quotedText` are split.
package struct CSVTokenizer {
  package enum Token: Equatable, Sendable {
    /// A range of the buffer that is data, outside quotes.
    case text(Range<Int>)
    /// A range of the buffer that is data, inside quotes.
    case quotedText(Range<Int>)
    /// The byte that a backslash sequence stands for.
    case escaped(UInt8)
    case openingQuote
    case closingQuote
    case delimiter
    case lineBreak
    /// The next token depends on bytes after the buffer. At most three bytes are left unconsumed, and the next buffer
    /// must start with them.
    case incomplete
    /// The input ends outside quotes.
    case end
    /// The input ends inside quotes.
    case unclosedQuote
    /// The last byte of the input is a backslash outside quotes.
    case unfinishedEscape
  }

  private enum State { case fieldStart, unquoted, quoted }

  private let dialect: CSVDialect
  private var state = State.fieldStart

  /// Creates a tokenizer at the start of a record.
  package init(_ dialect: CSVDialect) { self.dialect = dialect }

  /// Returns the token at `offset` and advances `offset` past it. `isAtEnd` says that the input ends with `bytes`.
  package mutating func next(in bytes: UnsafeRawBufferPointer, at offset: inout Int, isAtEnd: Bool) -> Token {
    guard offset < bytes.count else {
      guard isAtEnd else { return .incomplete }
      return state == .quoted ? .unclosedQuote : .end
    }
    var cursor = Cursor(bytes: bytes, offset: offset, isAtEnd: isAtEnd)
    let token: Token
    if state == .quoted, let quote = dialect.quote {
      token = quotedToken(&cursor, quote: quote)
    } else {
      token = unquotedToken(&cursor)
    }
    switch token {
    case .incomplete: return token
    case .delimiter, .lineBreak: state = .fieldStart
    case .openingQuote: state = .quoted
    case .closingQuote: state = .unquoted
    default: if state == .fieldStart { state = .unquoted }
    }
    offset = cursor.offset
    return token
  }

  private func unquotedToken(_ cursor: inout Cursor) -> Token {
    let start = cursor.offset
    let byte = cursor.takeByte()
    if byte == dialect.delimiter { return .delimiter }
    if byte == lineFeed { return .lineBreak }
    if byte == carriageReturn, dialect.lineBreaks != .lineFeed {
      if cursor.needsInput { return .incomplete }
      if cursor.take(lineFeed) { return .lineBreak }
    }
    if byte == backslash, let escapes = dialect.backslashEscapes { return cursor.takeEscape(escapes) }
    if byte == dialect.quote, state == .fieldStart { return .openingQuote }
    let delimiter = dialect.delimiter
    // A search for a byte that has no meaning in this dialect is replaced by a second search for the line feed.
    let escape = dialect.backslashEscapes == nil ? lineFeed : backslash
    cursor.skip { block in
      let breaks = block.equal(to: lineFeed) | block.equal(to: carriageReturn)
      return breaks | block.equal(to: delimiter) | block.equal(to: escape)
    }
    return .text(start..<cursor.offset)
  }

  private func quotedToken(_ cursor: inout Cursor, quote: UInt8) -> Token {
    let start = cursor.offset
    let byte = cursor.takeByte()
    if byte == quote {
      if cursor.needsInput { return .incomplete }
      return cursor.take(quote) ? .quotedText(start + 1..<cursor.offset) : .closingQuote
    }
    if byte == backslash, let escapes = dialect.backslashEscapes {
      let token = cursor.takeEscape(escapes)
      return token == .unfinishedEscape ? .unclosedQuote : token
    }
    let escape = dialect.backslashEscapes == nil ? quote : backslash
    cursor.skip { $0.equal(to: quote) | $0.equal(to: escape) }
    return .quotedText(start..<cursor.offset)
  }
}

private var lineFeed: UInt8 { 0x0A }
private var carriageReturn: UInt8 { 0x0D }
private var backslash: UInt8 { 0x5C }

/// A position in the buffer of one call of the tokenizer.
private struct Cursor {
  let bytes: UnsafeRawBufferPointer
  var offset: Int
  let isAtEnd: Bool

  /// Whether the next byte has yet to arrive.
  var needsInput: Bool { offset == bytes.count && !isAtEnd }

  mutating func takeByte() -> UInt8 {
    offset += 1
    return bytes[offset - 1]
  }

  mutating func take(_ byte: UInt8) -> Bool {
    guard offset < bytes.count, bytes[offset] == byte else { return false }
    offset += 1
    return true
  }

  @inline(__always) mutating func skip(until matches: (ByteBlock) -> ByteBlock.Matches) {
    offset = bytes.firstOffset(from: offset, to: bytes.count, where: matches)
  }

  /// Decodes what follows a backslash.
  mutating func takeEscape(_ escapes: CSVDialect.BackslashEscapes) -> CSVTokenizer.Token {
    guard offset < bytes.count else { return isAtEnd ? .unfinishedEscape : .incomplete }
    let byte = takeByte()
    switch (Unicode.Scalar(byte), escapes) {
    case ("b", _): return .escaped(0x08)
    case ("t", _): return .escaped(0x09)
    case ("n", _): return .escaped(lineFeed)
    case ("r", _): return .escaped(carriageReturn)
    case ("0", .mysql): return .escaped(0)
    case ("Z", .mysql): return .escaped(0x1A)
    case ("f", .postgres): return .escaped(0x0C)
    case ("v", .postgres): return .escaped(0x0B)
    case ("0"..."7", .postgres):
      offset -= 1
      return takeNumber(radix: 8, digitsMax: 3, otherwise: byte)
    case ("x", .postgres): return takeNumber(radix: 16, digitsMax: 2, otherwise: byte)
    default: return .escaped(byte)
    }
  }

  /// Decodes a byte from its digits, modulo 256. Without any digit, the byte is `letter`.
  private mutating func takeNumber(radix: UInt8, digitsMax: Int, otherwise letter: UInt8) -> CSVTokenizer.Token {
    var value: UInt8?
    for _ in 0..<digitsMax {
      if needsInput { return .incomplete }
      guard offset < bytes.count, let digit = Hex.value(bytes[offset]), digit < radix else { break }
      value = (value ?? 0) &* radix &+ digit
      offset += 1
    }
    return .escaped(value ?? letter)
  }
}
