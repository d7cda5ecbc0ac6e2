import FSEncoding

/// Reads the tokens of a `jsonpath` on demand. Each method also takes the spaces and comments after its token.
struct JSONPathScanner {
  private var scanner: TextScanner

  /// The conversion to base 10 takes quadratic time.
  private static var radixDigitsMax: Int { 1_024 }

  init(_ text: [UInt8]) {
    scanner = TextScanner(text)
    skipBlanks()
  }

  var isAtEnd: Bool { scanner.isAtEnd }
  var next: UInt8 { scanner.next }

  func error(expecting expected: String) -> SQLError {
    let place = isAtEnd ? "end" : "byte \(scanner.offset + 1)"
    return SQLError(.syntaxError, "syntax error at \(place) of jsonpath input", detail: "Expected \(expected).")
  }

  /// A comment without an end is left in place, where it is a syntax error.
  private mutating func skipBlanks() {
    scanner.skipSpaces()
    while next.is("/"), scanner.peek(1).is("*"), let end = scanner.text.find(Array("*/".utf8), from: scanner.offset + 2)
    {
      scanner.offset = end + 2
      scanner.skipSpaces()
    }
  }

  private static func isInWord(_ byte: UInt8) -> Bool {
    byte.isPunctuation ? "_\\';^`~".utf8.contains(byte) : byte != 0 && !byte.isSpace
  }

  /// Takes a symbol, or a keyword in either case.
  mutating func take(_ token: StaticString) -> Bool {
    take(bytes: UnsafeBufferPointer(start: token.utf8Start, count: token.utf8CodeUnitCount))
  }

  mutating func take(bytes token: some Collection<UInt8>) -> Bool {
    for (distance, byte) in token.enumerated() where scanner.peek(distance).lowercased != byte { return false }
    guard !next.isLetter || !Self.isInWord(scanner.peek(token.count)) else { return false }
    scanner.offset += token.count
    skipBlanks()
    return true
  }

  mutating func expect(_ token: StaticString) throws {
    guard take(token) else { throw error(expecting: "\"\(token)\"") }
  }

  /// Takes a number as JavaScript writes it, without a sign. Returns it in base 10, and without underscores.
  mutating func takeNumber() throws -> [UInt8]? {
    guard next.isDigit || next.is(".") && scanner.peek(1).isDigit else { return nil }
    let text = try takePrefixedInteger() ?? takeDecimal()
    guard !Self.isInWord(next) else { throw error(expecting: "the end of the number") }
    skipBlanks()
    return text
  }

  private mutating func takeDecimal() throws -> [UInt8] {
    let start = scanner.offset
    if !scanner.take("0") { _ = takeDigits(radix: 10) }
    if scanner.take(".") { _ = takeDigits(radix: 10) }
    if scanner.take("e") || scanner.take("E") {
      _ = scanner.takeSign()
      guard !takeDigits(radix: 10).isEmpty else { throw error(expecting: "an exponent") }
    }
    return scanner.text[start..<scanner.offset].filter { !$0.is("_") }
  }

  /// Takes `0x1F`, `0o17` or `0b11`.
  private mutating func takePrefixedInteger() throws -> [UInt8]? {
    let letter = scanner.peek(1).lowercased
    guard next.is("0"), letter.is("x") || letter.is("o") || letter.is("b") else { return nil }
    scanner.offset += 2
    let radix = letter.is("x") ? 16 : letter.is("o") ? 8 : 2
    let digits = takeDigits(radix: radix)
    guard !digits.isEmpty else { throw error(expecting: "a digit") }
    guard digits.count <= Self.radixDigitsMax else {
      throw SQLError.unsupported("a number with more than \(Self.radixDigitsMax) digits in base \(radix)")
    }
    return digits.reduce(Numeric.zero) { $0 * Numeric(radix) + Numeric($1) }.text
  }

  /// Returns the values of the digits. One underscore can separate two of them.
  private mutating func takeDigits(radix: Int) -> [UInt8] {
    var digits: [UInt8] = []
    while true {
      let distance = next.is("_") && !digits.isEmpty ? 1 : 0
      guard let digit = Hex.value(scanner.peek(distance)), digit < radix else { return digits }
      digits.append(digit)
      scanner.offset += distance + 1
    }
  }

  /// Takes `$name` or `$"name"`.
  mutating func takeVariable() throws -> [UInt8]? {
    guard scanner.peek(1).is("\"") || Self.isInWord(scanner.peek(1)), scanner.take("$") else { return nil }
    return try takeString() ?? takeWord()
  }

  mutating func takeWord() throws -> [UInt8]? {
    guard Self.isInWord(next) else { return nil }
    defer { skipBlanks() }
    return try takeCharacters(while: Self.isInWord)
  }

  mutating func takeString() throws -> [UInt8]? {
    guard scanner.take("\"") else { return nil }
    let text = try takeCharacters { !$0.is("\"") }
    try expect("\"")
    return text
  }

  private mutating func takeCharacters(while belongs: (UInt8) -> Bool) throws -> [UInt8] {
    var text: [UInt8] = []
    while true {
      text += scanner.take { belongs($0) && !$0.is("\\") }
      guard scanner.take("\\") else { return text }
      text += try takeEscape()
    }
  }

  private mutating func takeEscape() throws -> [UInt8] {
    guard !isAtEnd else { throw error(expecting: "an escape sequence") }
    let letter = next
    scanner.offset += 1
    // These letters stand for the consecutive control characters from backspace on.
    if let position = Array("btnvfr".utf8).firstIndex(of: letter) { return [8 + UInt8(position)] }
    guard letter.is("x") || letter.is("u") else { return [letter] }
    var code = letter.is("x") ? try takeHexadecimal(digits: 2...2) : try takeCodeUnit()
    if code >> 10 == 0x36, scanner.take("\\"), scanner.take("u"), case let low = try takeCodeUnit(), low >> 10 == 0x37 {
      let high: UInt32 = (code & 0x3FF) << 10
      code = 0x10000 + high + low & 0x3FF
    }
    guard code != 0 else { throw SQLError(.untranslatableCharacter, "unsupported Unicode escape sequence") }
    guard let scalar = Unicode.Scalar(code) else { throw SQLError.invalidText(.jsonpath, scanner.text) }
    return [UInt8](scalars: [scalar])
  }

  private mutating func takeCodeUnit() throws -> UInt32 {
    guard scanner.take("{") else { return try takeHexadecimal(digits: 4...4) }
    let code = try takeHexadecimal(digits: 1...6)
    guard scanner.take("}") else { throw error(expecting: "\"}\"") }
    return code
  }

  private mutating func takeHexadecimal(digits: ClosedRange<Int>) throws -> UInt32 {
    let text = scanner.text[scanner.offset...].prefix(digits.upperBound).prefix { Hex.value($0) != nil }
    guard digits.contains(text.count), let code = UInt32(String(utf8: text), radix: 16) else {
      throw error(expecting: "hexadecimal digits")
    }
    scanner.offset += text.count
    return code
  }
}
