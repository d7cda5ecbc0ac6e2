import Glibc

/// The text form of `real` and `double precision`.
package enum FloatText {
  /// Throws 22P02, or 22003 if the value overflows or underflows to zero.
  package static func parse(_ text: [UInt8], as type: SQLType) throws -> Double {
    let trimmed = String(utf8: text.trimmed)
    let (value, length, error) = trimmed.withCString { start -> (Double, Int, Int32) in
      var end: UnsafeMutablePointer<CChar>?
      errno = 0
      let value = type == .float4 ? Double(strtof(start, &end)) : strtod(start, &end)
      return (value, end.map { UnsafePointer($0) - start } ?? 0, errno)
    }
    guard length > 0, length == trimmed.utf8.count else { throw SQLError.invalidText(type, text) }
    guard error != ERANGE || value != 0 && value.isFinite else {
      throw SQLError(.numericValueOutOfRange, "\"\(trimmed)\" is out of range for type \(type.displayName)")
    }
    return value.isNaN ? .nan : value
  }

  /// With positive `extraDigits`, returns the shortest text that reads back as the same value. Otherwise it rounds to the
  /// type's guaranteed digits plus `extraDigits`.
  package static func format(_ value: Double, as type: SQLType, extraDigits: Int) -> [UInt8] {
    guard value.isFinite else { return Array((value.isNaN ? "NaN" : value < 0 ? "-Infinity" : "Infinity").utf8) }
    let guaranteed = type == .float4 ? 6 : 15
    guard extraDigits > 0 else { return printed(value, "%.*g", precision: max(guaranteed + extraDigits, 1)) }
    var out: [UInt8] = value.sign == .minus ? [UInt8(ascii: "-")] : []
    guard value != 0 else { return out + [0x30] }
    let (digits, exponent) = shortest(abs(value), isSingle: type == .float4)
    if exponent < -4 || exponent >= guaranteed {
      out += digits.count > 1 ? [digits[0], UInt8(ascii: ".")] + digits[1...] : digits
      out.append(exponent < 0 ? "e-" : "e+")
      out.append(number: abs(exponent), width: 2)
      return out
    }
    return out + Numeric(Magnitude(digits: digits), isNegative: false, scale: digits.count - 1 - exponent).text
  }

  /// Returns the value with this many digits after the point, and without an exponent.
  package static func fixed(_ value: Double, places: Int) -> [UInt8] {
    value.isFinite ? printed(value, "%.*f", precision: places) : format(value, as: .float8, extraDigits: 0)
  }

  /// Returns a finite value with one digit before the point, this many after it, and an exponent.
  package static func scientific(_ value: Double, places: Int) -> [UInt8] { printed(value, "%.*e", precision: places) }

  /// Returns the significant digits, and the power of ten of the first one.
  private static func shortest(_ value: Double, isSingle: Bool) -> (digits: [UInt8], exponent: Int) {
    var found = split(Array((isSingle ? Float(value).description : value.description).utf8))
    let step = isSingle ? Double(Float(value).ulp) : value.ulp
    guard step >= 2, found.exponent < 38 else { return found }
    // PostgreSQL passes over a decimal number that lies exactly halfway between two floating-point numbers.
    func isHalfway(_ number: (digits: [UInt8], exponent: Int)) -> Bool {
      let integer = Int128(
        String(utf8: number.digits + repeatElement(0x30, count: max(0, number.exponent + 1 - number.digits.count))))
      return integer.map { 2 * abs($0 - Int128(value)) >= Int128(step) } ?? false
    }
    var count = found.digits.count
    while count <= found.exponent, isHalfway(found) {
      found = split(printed(value, "%.*e", precision: count))
      count += 1
    }
    return found
  }

  private static func split(_ text: [UInt8]) -> (digits: [UInt8], exponent: Int) {
    var scanner = TextScanner(text)
    let whole = scanner.take(while: \.isDigit)
    let all = Array(whole + (scanner.take(".") ? scanner.take(while: \.isDigit) : []))
    let exponent = scanner.take("e") ? (scanner.takeSign() ? -1 : 1) * (scanner.takeNumber() ?? 0) : 0
    let first = all.firstIndex { $0 != 0x30 } ?? 0
    let last = all.lastIndex { $0 != 0x30 } ?? 0
    return (Array(all[first...last]), exponent + whole.count - 1 - first)
  }

  private static func printed(_ value: Double, _ format: String, precision: Int) -> [UInt8] {
    // The largest value has 309 digits before the point.
    let capacity = precision + 320
    var buffer = [CChar](repeating: 0, count: capacity)
    let count = withVaList([Int32(precision), value]) { vsnprintf(&buffer, capacity, format, $0) }
    return buffer.prefix(Int(count)).map(UInt8.init(bitPattern:))
  }
}
