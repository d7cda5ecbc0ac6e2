import FSEncoding
import Testing

@Suite struct CSVTokenizerTests {
  private func dialect(
    hasQuotes: Bool = false,
    backslashes: CSVDialect.BackslashEscapes? = nil, lineBreaks: CSVDialect.LineBreaks = .lineFeedOrCRLF
  ) -> CSVDialect {
    CSVDialect(
      delimiter: UInt8(ascii: ","),
      quote: hasQuotes ? UInt8(ascii: "\"") : nil,
      backslashEscapes: backslashes, lineBreaks: lineBreaks)
  }

  /// Shows quotes as `<` and `>`, a delimiter as `|`, a line break as `$`, and an escaped byte as `(decimal)`.
  private func render(_ input: [UInt8], _ dialect: CSVDialect, chunkBytes: Int) -> String {
    var tokenizer = CSVTokenizer(dialect)
    var rest = input[...]
    var buffer: [UInt8] = []
    var offset = 0
    var out = ""
    while true {
      let token = buffer.withUnsafeBytes { tokenizer.next(in: $0, at: &offset, isAtEnd: rest.isEmpty) }
      switch token {
      case .text(let range), .quotedText(let range): out += String(decoding: buffer[range], as: UTF8.self)
      case .escaped(let byte): out += "(\(byte))"
      case .openingQuote: out += "<"
      case .closingQuote: out += ">"
      case .delimiter: out += "|"
      case .lineBreak: out += "$"
      case .end: return out
      case .unclosedQuote: return out + " unclosed"
      case .unfinishedEscape: return out + " unfinished"
      case .incomplete:
        #expect(buffer.count - offset <= 3)
        buffer.removeFirst(offset)
        buffer += rest.prefix(chunkBytes)
        rest = rest.dropFirst(chunkBytes)
        offset = 0
      }
    }
  }

  /// Expects the same tokens for every size of chunk.
  private func check(
    _ text: String, _ dialect: CSVDialect, _ expected: String, sourceLocation: SourceLocation = #_sourceLocation
  ) {
    let input = Array(text.utf8)
    for chunkBytes in 1...input.count {
      #expect(render(input, dialect, chunkBytes: chunkBytes) == expected, sourceLocation: sourceLocation)
    }
  }

  @Test func quotesProtectDelimitersAndLineBreaks() {
    check("a,\"b,\n\"\"c\",,\"\"\n", dialect(hasQuotes: true), "a|<b,\n\"c>||<>$")
    check("a field of more than sixteen bytes,b", dialect(), "a field of more than sixteen bytes|b")
  }

  @Test func aQuoteOpensOnlyAtTheStartOfAField() {
    check(#"a"b,c"d"#, dialect(hasQuotes: true), #"a"b|c"d"#)
    check(#""a,b""#, dialect(), #""a|b""#)
  }

  @Test func theDialectSaysWhatEndsARecord() {
    check("a\r\nb\rc\n", dialect(lineBreaks: .lineFeedOrCRLF), "a$b\rc$")
    check("a\r\nb\rc\n", dialect(lineBreaks: .lineFeed), "a\r$b\rc$")
  }

  @Test func backslashSequencesAreDecoded() {
    check(#"\t\v\1011\x4g\xg\,\7"#, dialect(backslashes: .postgres), "(9)(11)(65)1(4)g(120)g(44)(7)")
    check(#"\01\Z\v,"\"""#, dialect(hasQuotes: true, backslashes: .mysql), "(0)1(26)(118)|<(34)>")
  }

  @Test func truncatedInputIsReported() {
    check(#""a"""#, dialect(hasQuotes: true), #"<a" unclosed"#)
    check(#""a\"#, dialect(hasQuotes: true, backslashes: .mysql), "<a unclosed")
    check(#"a\"#, dialect(backslashes: .postgres), "a unfinished")
  }
}
