// How `tsvector` and `tsquery` write a lexeme.

extension TextScanner {
  /// Takes a lexeme that is either quoted, or ends before a space or a delimiter. A backslash escapes the next character.
  mutating func takeLexeme(of type: SQLType, delimiters: String) throws -> [UInt8] {
    let isQuoted = take("'")
    var lexeme: [UInt8] = []
    while true {
      if isQuoted {
        if take("'"), !next.is("'") { break }
      } else if isAtEnd || next.isSpace || !lexeme.isEmpty && delimiters.utf8.contains(next) {
        break
      }
      _ = take("\\")
      guard !isAtEnd else { throw syntaxError(in: type) }
      lexeme.append(next)
      offset += 1
    }
    guard !lexeme.isEmpty else { throw syntaxError(in: type) }
    return lexeme
  }

  func syntaxError(in type: SQLType) -> SQLError {
    SQLError(.syntaxError, "syntax error in \(type.name): \"\(String(utf8: text))\"")
  }
}

extension Array where Element == UInt8 {
  /// The variant of CRC-32 that shows in PostgreSQL's results: the reflected table, applied from the highest byte.
  package var searchChecksum: UInt32 {
    var checksum = UInt32.max
    for byte in self {
      var entry: UInt32 = (checksum >> 24) ^ UInt32(byte)
      for _ in 0..<8 { entry = entry & 1 == 0 ? entry >> 1 : (entry >> 1) ^ 0xEDB8_8320 }
      checksum = entry ^ (checksum << 8)
    }
    return ~checksum
  }

  mutating func append(quotedLexeme lexeme: [UInt8]) {
    append("'")
    for byte in lexeme {
      if byte.is("'") || byte.is("\\") { append(byte) }
      append(byte)
    }
    append("'")
  }
}

extension BinaryReader {
  /// Reads a lexeme and the NUL that ends it.
  mutating func readLexeme() throws -> [UInt8] {
    var lexeme: [UInt8] = []
    while case let byte = try read(UInt8.self), byte != 0 { lexeme.append(byte) }
    guard !lexeme.isEmpty else { throw Self.invalid }
    return try lexeme.validatedText()
  }
}
