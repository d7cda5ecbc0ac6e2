import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Converts the queries and parameters of a client whose encoding is not UTF-8.
struct EncodedInput {
  let transcoder: Transcoder
  let host: any SessionHost

  /// Throws 22P06 for `\'` in a string if the encoding can hide a backslash in a character, because a client that escapes
  /// byte by byte is then open to SQL injection. This is PostgreSQL's `backslash_quote = safe_encoding`.
  @inline(never) func query(_ encoded: [UInt8]) throws -> [UInt8] {
    host.charge(work: Parser.work(bytes: encoded.count))
    let text = try transcoder.convert(encoded, .decoding)
    guard transcoder.encoding.embedsASCII, Self.hasEscapedQuote(text[...]) else { return text }
    let isUnsafe =
      try text.count > SQLLimits.queryBytesMax
      || Tokens(text.validatedText()).list.contains { token in
        "eE".utf8.contains(text[token.range.lowerBound]) && Self.hasEscapedQuote(text[token.range])
      }
    guard isUnsafe else { return text }
    throw SQLError(SQLState("22P06"), "unsafe use of \\' in a string literal", hint: "Write a quote as ''.")
  }

  private static func hasEscapedQuote(_ text: ArraySlice<UInt8>) -> Bool {
    var rest = text
    while let byte = rest.popFirst() {
      if byte.is("\\"), rest.popFirst()?.is("'") == true { return true }
    }
    return false
  }

  /// Returns the converted values of a Bind message, and changes their ranges to refer to the result.
  @inline(never) func parameters(
    _ values: inout [Range<Int>?], in body: UnsafeRawBufferPointer, types: [SQLType], formats: Formats
  ) throws -> [UInt8] {
    guard values.count == types.count, formats.count ?? values.count == values.count else {
      throw MessageReader.malformed
    }
    host.charge(work: 4 * body.count)
    var converted: [UInt8] = []
    for (position, type) in types.enumerated() {
      guard let range = values[position] else { continue }
      let start = converted.count
      converted += try transcoder.convert(
        binary: Array(body[range]), of: formats.isBinary(position) ? type : .text, .decoding)
      try SQLLimits.checkMemory(converted.count)
      values[position] = start..<converted.count
    }
    return converted
  }
}
