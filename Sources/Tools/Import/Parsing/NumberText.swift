import FSAdmin

/// A number as a file spells it, `[+-]digits[.digits][e[+-]digits]`. It borrows its bytes.
struct NumberText {
  let text: Bytes
  private let integer: Range<Int>
  /// Nil without a decimal point.
  private let fraction: Range<Int>?
  private let exponent: Int?

  /// Nil unless all of `text` is a number.
  init?(_ text: Bytes) {
    var index = 0
    func take(_ one: Unicode.Scalar, _ other: Unicode.Scalar) -> Bool {
      guard index < text.count, Unicode.Scalar(text[index]) == one || Unicode.Scalar(text[index]) == other else {
        return false
      }
      index += 1
      return true
    }
    func digits() -> Range<Int> {
      let start = index
      while index < text.count, ASCII.isDigit(text[index]) { index += 1 }
      return start..<index
    }
    _ = take("-", "+")
    let integer = digits()
    let fraction = take(".", ".") ? digits() : nil
    var exponent: Int?
    if take("e", "E") {
      let isNegative = take("-", "+") && text[index - 1] == UInt8(ascii: "-")
      let range = digits()
      guard !range.isEmpty else { return nil }
      exponent = (isNegative ? -1 : 1) * text[range].reduce(0) { min($0 * 10 + Int($1 - ASCII.zero), 1 << 40) }
    }
    guard index == text.count, integer.count + (fraction?.count ?? 0) > 0 else { return nil }
    (self.text, self.integer, self.fraction, self.exponent) = (text, integer, fraction, exponent)
  }

  var string: String { String(decoding: text, as: UTF8.self) }

  /// A plus sign or a leading zero, as in phone numbers and postal codes. No numeric type stores either.
  var hasPadding: Bool { text[0] == UInt8(ascii: "+") || integer.count > 1 && text[integer.lowerBound] == ASCII.zero }

  /// Whether JSON's grammar allows this spelling.
  var isJSON: Bool { !hasPadding && !integer.isEmpty && fraction?.isEmpty != true }

  /// Spelled without a decimal point and without an exponent.
  var isInteger: Bool { fraction == nil && exponent == nil }

  /// A fraction of exactly `.0`, which is how many programs print a whole floating-point number.
  var endsInPointZero: Bool { fraction?.count == 1 && hasTrailingZero }

  private var hasTrailingZero: Bool { fraction?.last.map { text[$0] == ASCII.zero } ?? false }
  private var isNegativeZero: Bool { text.spells("-0") }
  private var digitCount: Int { integer.count + (fraction?.count ?? 0) }

  /// Whether an int64 column returns the same spelling.
  var isCanonicalInt64: Bool {
    isInteger && !hasPadding && !isNegativeZero && (integer.count <= 18 || Int64(string) != nil)
  }

  /// Whether a decimal column returns the same spelling.
  var isCanonicalDecimal: Bool {
    let leadingZero = isJSON && text[integer.lowerBound] == ASCII.zero ? 1 : 0
    return isJSON && exponent == nil && !hasTrailingZero && !isNegativeZero && digitCount - leadingZero <= 38
  }

  /// Whether programs print a float64 like this, and a float64 column returns the same digits. `12e3` and `1.10` do not qualify.
  var isCanonicalFloat64: Bool {
    guard isJSON, !isNegativeZero, !hasTrailingZero || endsInPointZero else { return false }
    if isInteger { return integer.count <= 15 }
    if let exponent {
      guard integer.count == 1, text[integer.lowerBound] != ASCII.zero, exponent < -4 || exponent >= 15,
        text.contains(UInt8(ascii: "e"))
      else { return false }
    }
    return isShort || Double(string).map { hasDigits(of: $0.description) } == true
  }

  /// Whether no digit is lost in a float64: the nearest one, printed in its shortest form or with as many digits, is this number.
  var fitsFloat64: Bool {
    if isShort { return true }
    guard let value = Double(string), value.isFinite else { return false }
    if hasDigits(of: value.description) { return true }
    // No float64 has more than 767 significant digits.
    let count = Int32(clamping: normalized.digits.count)
    return count <= 767 && hasDigits(of: String(printf: "%.\(max(count - 1, 0))e", value))
  }

  /// Any decimal number of up to 15 digits survives a round trip through a normal float64 (C's `DBL_DIG`).
  var isShort: Bool { digitCount <= 15 && abs(exponent ?? 0) <= 290 }

  /// The magnitude is 0.`digits` × 10^`exponent`, without leading or trailing zeros in `digits`.
  private var normalized: (digits: [UInt8], exponent: Int) {
    let all = Array(text[integer]) + text[fraction ?? 0..<0]
    guard let first = all.firstIndex(where: { $0 != ASCII.zero }), let last = all.lastIndex(where: { $0 != ASCII.zero })
    else { return ([], 0) }
    return (Array(all[first...last]), integer.count - first + (exponent ?? 0))
  }

  private func hasDigits(of other: String) -> Bool {
    Array(other.utf8).withUnsafeBytes { NumberText($0).map { $0.normalized == normalized } ?? false }
  }
}
