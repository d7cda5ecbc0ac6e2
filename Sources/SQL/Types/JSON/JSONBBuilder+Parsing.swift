import FSEncoding

extension JSONBBuilder {
  /// Appends the value of a whole JSON text. Throws 22P02, 22P05, 22003, or the error of a limit.
  mutating func append(json text: UnsafeRawBufferPointer) throws {
    var scanner = JSONScanner(text)
    var digitsLeft = SQLLimits.valueBytesMax
    do {
      try append(from: &scanner, levels: SQLLimits.depthMax, digitsLeft: &digitsLeft)
      guard text.rest(scanner.offset).allSatisfy({ $0.isSpace }) else { throw scanner.fault(.trailingData) }
    } catch is JSONError {
      // The parser of `json` accepts the same texts, and explains its errors in SQL's terms.
      _ = try JSONDocument([UInt8](copying: text).validatedText())
      throw SQLError(.invalidTextRepresentation, "invalid input syntax for type json")
    }
  }

  /// Consumes one value, which may have this many levels. `digitsLeft` limits the digits that exponents expand to; at 0, only
  /// canonical numbers are accepted. Throws `JSONError` for invalid JSON, and otherwise `SQLError`.
  package mutating func append(from scanner: inout JSONScanner, levels: Int, digitsLeft: inout Int) throws {
    guard levels > 0 else { throw SQLError.tooComplex }
    switch scanner.peek() {
    case UInt8(ascii: "\""): try Self.withString(from: &scanner) { append(.string, $0) }
    case UInt8(ascii: "{"), UInt8(ascii: "["):
      try appendContainer(from: &scanner, levels: levels, digitsLeft: &digitsLeft)
    case UInt8(ascii: "n"):
      try scanner.word("null")
      appendNull()
    case UInt8(ascii: "t"):
      try scanner.word("true")
      append(bool: true)
    case UInt8(ascii: "f"):
      try scanner.word("false")
      append(bool: false)
    default:
      let text = scanner.slice(try scanner.number())
      if Numeric.isCanonical(text) { return append(.number, text) }
      if digitsLeft <= 0 { try SQLLimits.checkLength(.max) }
      let number = try Numeric(text: [UInt8](copying: text))
      digitsLeft -= number.magnitude.digitCount + number.scale
      append(.number) { number.appendText(to: &$0) }
    }
  }

  private mutating func appendContainer(from scanner: inout JSONScanner, levels: Int, digitsLeft: inout Int) throws {
    let isObject = scanner.take(UInt8(ascii: "{"))
    if !isObject { try scanner.expect(UInt8(ascii: "[")) }
    let container = begin(isObject ? .object : .array)
    var isFirst = true
    while try scanner.another(first: &isFirst, close: isObject ? UInt8(ascii: "}") : UInt8(ascii: "]")) {
      if isObject {
        try Self.withString(from: &scanner) { append(key: $0) }
        try scanner.expect(UInt8(ascii: ":"))
      }
      try append(from: &scanner, levels: levels - 1, digitsLeft: &digitsLeft)
      try checkSize()
    }
    try end(container)
  }

  @inline(__always) private static func withString(
    from scanner: inout JSONScanner, _ body: (UnsafeRawBufferPointer) -> Void
  ) throws {
    let string = try scanner.string()
    guard string.hasEscapes else { return body(scanner.slice(string)) }
    var text: [UInt8] = []
    text.reserveCapacity(string.count)
    scanner.unescape(string, to: &text)
    guard !text.withBytes({ $0.containsByte(0) }) else { throw JSONDocument.unsupportedNUL }
    text.withBytes(body)
  }
}
