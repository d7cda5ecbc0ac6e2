/// `money`, whose datum counts cents. The notation is that of the locale C, the only value of `lc_monetary`.
enum Money {
  /// Accepts a dollar sign and commas, and a sign on either side or parentheses. Throws 22P02 or 22003.
  static func parse(_ text: [UInt8]) throws -> Int64 {
    var scanner = TextScanner(text)
    func skipSymbol() {
      scanner.skipSpaces()
      _ = scanner.take("$")
      scanner.skipSpaces()
    }
    skipSymbol()
    let startsNegative = scanner.take("(") || scanner.takeSign()
    skipSymbol()
    func takeDigits() -> [UInt8] { scanner.take { $0.isDigit || $0.is(",") }.filter(\.isDigit) }
    var digits = takeDigits()
    let fraction: [UInt8] = scanner.take(".") ? takeDigits() : []
    digits += (fraction + Array("000".utf8)).prefix(3)
    let suffix = scanner.take { $0.isSpace || "$+-)".utf8.contains($0) }
    guard scanner.isAtEnd else { throw SQLError.invalidText(.money, text) }

    var mills: Int128 = 0
    for digit in digits { mills = min(mills * 10 + Int128(digit & 15), Int128.max / 100) }
    let magnitude: Int128 = (mills + 5) / 10
    guard let cents = Int64(exactly: startsNegative || suffix.contains(UInt8(ascii: "-")) ? -magnitude : magnitude)
    else { throw SQLError(.numericValueOutOfRange, "value \"\(String(utf8: text))\" is out of range for type money") }
    return cents
  }

  static func text(_ cents: Int64) -> [UInt8] {
    var out = Array((cents < 0 ? "-$" : "$").utf8)
    let digits = String(cents.magnitude / 100).utf8
    for (position, digit) in digits.enumerated() {
      if position > 0, (digits.count - position) % 3 == 0 { out.append(UInt8(ascii: ",")) }
      out.append(digit)
    }
    out.append(UInt8(ascii: "."))
    out.append(number: cents.magnitude % 100, width: 2)
    return out
  }
}
