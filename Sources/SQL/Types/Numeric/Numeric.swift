import FSEncoding

/// A decimal number of arbitrary precision: ±magnitude × 10^-scale, an infinity, or NaN.
///
/// The scale is the number of digits that are printed after the point. Operations choose it as PostgreSQL 15 does.
@usableFromInline package struct Numeric: Sendable {
  enum Kind: Int, Sendable { case negativeInfinity, finite, infinity, nan }

  private(set) var kind = Kind.finite
  /// False for zero and for values that are not finite.
  package private(set) var isNegative: Bool
  package let magnitude: Magnitude
  package let scale: Int

  package static let integerDigitsMax = 131_072
  package static let scaleMax = 16_383
  package static let zero = Numeric(0)
  package static let one = Numeric(1)
  package static let nan = Numeric(kind: .nan)
  package static let overflow = SQLError(.numericValueOutOfRange, "value overflows numeric format")

  /// A negative scale is converted to trailing zeros.
  package init(_ magnitude: Magnitude, isNegative: Bool, scale: Int) {
    self.magnitude = scale < 0 ? magnitude.shifted(by: -scale) : magnitude
    self.isNegative = isNegative && !magnitude.isZero
    self.scale = max(scale, 0)
  }

  @inlinable package init(_ value: some BinaryInteger, scale: Int = 0) {
    self.init(absoluteValue: UInt128(value.magnitude), isNegative: value < 0, scale: scale)
  }

  @usableFromInline init(absoluteValue: UInt128, isNegative: Bool, scale: Int) {
    self.init(Magnitude(absoluteValue), isNegative: isNegative, scale: scale)
  }

  init(kind: Kind) {
    self.init(0)
    self.kind = kind
  }

  package static func infinity(sign: Int) -> Numeric { Numeric(kind: sign < 0 ? .negativeInfinity : .infinity) }

  /// Parses the text form. Throws 22P02, or 22003 if the number is too large.
  package init(text: [UInt8]) throws {
    if let number = text.withBytes({ Numeric(canonical: $0) }) {
      self = number
      return
    }
    var scanner = TextScanner(Array(text.trimmed))
    let isNegative = scanner.takeSign()
    if scanner.next.isLetter {
      switch String(utf8: scanner.text[scanner.offset...]).asciiLowercased {
      case "nan" where scanner.offset == 0: self = .nan
      case "inf", "infinity": self = .infinity(sign: isNegative ? -1 : 1)
      default: throw SQLError.invalidText(.numeric, text)
      }
      return
    }
    let whole = scanner.take(while: \.isDigit)
    let fraction = scanner.take(".") ? scanner.take(while: \.isDigit) : []
    var scale = fraction.count
    if scanner.take("e") || scanner.take("E") {
      let isNegative = scanner.takeSign()
      guard let exponent = scanner.takeNumber() else { throw SQLError.invalidText(.numeric, text) }
      scale += isNegative ? exponent : -exponent
    }
    guard scanner.isAtEnd, whole.count + fraction.count > 0 else { throw SQLError.invalidText(.numeric, text) }
    let magnitude = Magnitude(digits: Array(whole + fraction))
    guard scale <= Self.scaleMax, magnitude.isZero || magnitude.digitCount - scale <= Self.integerDigitsMax else {
      throw Self.overflow
    }
    self.init(magnitude, isNegative: isNegative, scale: scale)
  }

  package var text: [UInt8] {
    var out: [UInt8] = []
    appendText(to: &out)
    return out
  }

  func appendText(to out: inout [UInt8]) {
    switch kind {
    case .nan: out.append("NaN")
    case .infinity: out.append("Infinity")
    case .negativeInfinity: out.append("-Infinity")
    case .finite:
      if let coefficient = small?.coefficient {
        return out.appendFields(bytesMax: FieldWriter.bytesMax(scale: scale)) {
          $0.write(coefficient: coefficient, scale: scale)
        }
      }
      if isNegative { out.append(UInt8(ascii: "-")) }
      magnitude.appendDigits(width: scale + 1, to: &out)
      if scale > 0 { out.insert(UInt8(ascii: "."), at: out.count - scale) }
    }
  }

  package var isFinite: Bool { kind == .finite }
  package var isNaN: Bool { kind == .nan }
  package var isZero: Bool { isFinite && magnitude.isZero }
  var isInteger: Bool { magnitude.isZero || magnitude.trailingZeros >= scale }
  /// -1, 0 or 1. It is 1 for NaN, which is the largest value.
  package var sign: Int { isNegative || kind == .negativeInfinity ? -1 : isZero ? 0 : 1 }
  /// The number of digits before the point. It is negative if zeros follow the point.
  package var integerDigits: Int { magnitude.digitCount - scale }
  /// The nearest double, which is infinite or zero if the value is out of range.
  package var double: Double { quickDouble ?? Double(String(utf8: text)) ?? .nan }
  package var absolute: Numeric { sign < 0 ? -self : self }

  /// Nil unless the digits and the power of ten are exact doubles, whose quotient is rounded correctly (Clinger, 1990).
  var quickDouble: Double? {
    guard let coefficient = small?.coefficient, coefficient.magnitude <= 1 << 53, scale <= 19 else { return nil }
    return Double(coefficient) / Double(UInt64(Magnitude.powersOfTen[scale]))
  }

  /// The same value without trailing zeros after the point.
  package var normalized: Numeric {
    isFinite ? truncated(to: isZero ? 0 : max(0, scale - magnitude.trailingZeros)) : self
  }

  /// Rounds to an integer. Returns nil if it does not fit.
  package var int64: Int64? {
    guard isFinite, let small = rounded(to: 0).magnitude.small else { return nil }
    return Int64(exactly: isNegative ? -Int128(small) : Int128(small))
  }

  /// The digits as an integer, and the scale. Nil unless both fit.
  package var small: (coefficient: Int64, scale: UInt8)? {
    guard isFinite, let digits = magnitude.small.flatMap(Int64.init(exactly:)), let scale = UInt8(exactly: scale) else {
      return nil
    }
    return (isNegative ? -digits : digits, scale)
  }

  /// The position and the value of the first nonzero digit in base 10 000, on which PostgreSQL bases result scales.
  var leadingDigit: (weight: Int, value: Int) {
    guard !magnitude.isZero else { return (0, 0) }
    let weight = (integerDigits - 1).floorDivided(by: 4).quotient
    return (weight, Int(magnitude.shifted(by: -scale - 4 * weight).small ?? 0))
  }

  package func compare(_ other: Numeric) -> Int {
    guard isFinite, other.isFinite else { return kind.rawValue - other.kind.rawValue }
    guard sign == other.sign else { return sign - other.sign }
    let (a, b, _) = aligned(with: other)
    return sign * a.compare(b)
  }

  private func aligned(with other: Numeric) -> (Magnitude, Magnitude, scale: Int) {
    let common = max(scale, other.scale)
    return (magnitude.shifted(by: common - scale), other.magnitude.shifted(by: common - other.scale), common)
  }

  /// Throws 22003 if the value is too large to be stored. The operators do not check this themselves.
  package func checked() throws -> Numeric {
    guard integerDigits <= Self.integerDigitsMax else { throw Self.overflow }
    return scale > Self.scaleMax ? rounded(to: Self.scaleMax) : self
  }

  // MARK: Rounding

  /// Rounds half away from zero.
  package func rounded(to places: Int) -> Numeric {
    guard isFinite, places < scale else { return truncated(to: places) }
    return Numeric(magnitude.rounded(dropping: scale - places), isNegative: isNegative, scale: places)
  }

  package func truncated(to places: Int) -> Numeric {
    isFinite ? Numeric(magnitude.shifted(by: places - scale), isNegative: isNegative, scale: places) : self
  }

  package var floor: Numeric { isNegative && !isInteger ? truncated(to: 0) - .one : truncated(to: 0) }
  package var ceiling: Numeric { -((-self).floor) }

  /// Rounds to the scale of `numeric(precision, scale)`. Throws 22003 if the result has too many digits.
  package func fitted(precision: Int, scale: Int) throws -> Numeric {
    let result = rounded(to: scale)
    let digits = precision - scale
    guard !isNaN, !result.isZero, !isFinite || result.integerDigits > digits else { return result }
    let limit =
      isFinite
      ? "must round to an absolute value less than \(digits == 0 ? "1" : "10^\(digits)")"
      : "cannot hold an infinite value"
    throw SQLError(
      .numericValueOutOfRange, "numeric field overflow",
      detail: "A field with precision \(precision), scale \(scale) \(limit).")
  }

  // MARK: Arithmetic

  package static prefix func - (a: Numeric) -> Numeric {
    a.isNaN
      ? a : a.isFinite ? Numeric(a.magnitude, isNegative: !a.isNegative, scale: a.scale) : .infinity(sign: -a.sign)
  }

  package static func + (a: Numeric, b: Numeric) -> Numeric {
    guard a.isFinite, b.isFinite else { return a.isFinite ? b : b.isFinite || a.kind == b.kind ? a : .nan }
    if a.scale == b.scale, a.isNegative == b.isNegative {
      return Numeric(a.magnitude + b.magnitude, isNegative: a.isNegative, scale: a.scale)
    }
    let (x, y, scale) = a.aligned(with: b)
    guard a.isNegative != b.isNegative else { return Numeric(x + y, isNegative: a.isNegative, scale: scale) }
    return x.compare(y) >= 0
      ? Numeric(x - y, isNegative: a.isNegative, scale: scale) : Numeric(y - x, isNegative: b.isNegative, scale: scale)
  }

  package static func - (a: Numeric, b: Numeric) -> Numeric { a + -b }

  /// For a product of which one factor is short. It cannot be interrupted.
  package static func * (a: Numeric, b: Numeric) -> Numeric { a.multiplied(by: b) {} }

  package func multiplied(by other: Numeric, _ checkInterrupt: InterruptCheck) rethrows -> Numeric {
    guard isFinite, other.isFinite else {
      return isNaN || other.isNaN || isZero || other.isZero ? .nan : .infinity(sign: sign * other.sign)
    }
    let product = try magnitude.multiplied(by: other.magnitude, checkInterrupt)
    return Numeric(product, isNegative: isNegative != other.isNegative, scale: scale + other.scale)
  }

  /// The scale that gives a quotient at least 16 significant digits.
  func divisionScale(_ divisor: Numeric) -> Int {
    let a = leadingDigit
    let b = divisor.leadingDigit
    let weight = a.weight - b.weight - (a.value <= b.value ? 1 : 0)
    return min(max(16 - 4 * weight, scale, divisor.scale, 0), 1000)
  }

  /// Divides, and rounds or truncates to `places`. Throws 22012. A short divisor needs no `checkInterrupt`.
  package func divided(
    by divisor: Numeric, places: Int? = nil, truncating: Bool = false, _ checkInterrupt: InterruptCheck = {}
  )
    throws -> Numeric
  {
    if isNaN || divisor.isNaN { return .nan }
    guard !divisor.isZero else { throw SQLError.divisionByZero }
    guard isFinite else { return divisor.isFinite ? .infinity(sign: sign * divisor.sign) : .nan }
    guard divisor.isFinite else { return .zero }
    let places = places ?? divisionScale(divisor)
    if let quotient = magnitude.smallQuotient(
      by: divisor.magnitude, shift: places + divisor.scale - scale, truncating: truncating)
    {
      return Numeric(quotient, isNegative: isNegative != divisor.isNegative, scale: places)
    }
    let dividend = magnitude.shifted(by: places + 1 + divisor.scale - scale)
    let quotient = try dividend.divided(by: divisor.magnitude, checkInterrupt).quotient
    let result = Numeric(quotient, isNegative: isNegative != divisor.isNegative, scale: places + 1)
    return truncating ? result.truncated(to: places) : result.rounded(to: places)
  }

  package func remainder(dividingBy divisor: Numeric, _ checkInterrupt: InterruptCheck) throws -> Numeric {
    if isNaN || divisor.isNaN { return .nan }
    guard !divisor.isZero else { throw SQLError.divisionByZero }
    guard isFinite else { return .nan }
    guard divisor.isFinite else { return self }
    let (a, b, scale) = aligned(with: divisor)
    return Numeric(try a.divided(by: b, checkInterrupt).remainder, isNegative: isNegative, scale: scale)
  }

  /// Euclid's algorithm. The result has the larger of the two scales, and is NaN unless both numbers are finite.
  package func greatestCommonDivisor(with other: Numeric, _ checkInterrupt: InterruptCheck) throws -> Numeric {
    guard isFinite, other.isFinite else { return .nan }
    var (a, b, _) = aligned(with: other)
    while !b.isZero {
      try checkInterrupt()
      let remainder = try a.divided(by: b, checkInterrupt).remainder
      a = b
      b = remainder
    }
    return Numeric(a, isNegative: false, scale: max(scale, other.scale))
  }

  package func leastCommonMultiple(with other: Numeric, _ checkInterrupt: InterruptCheck) throws -> Numeric {
    let divisor = try greatestCommonDivisor(with: other, checkInterrupt)
    guard !divisor.isNaN, !divisor.isZero else { return divisor }
    let factor = try divided(by: divisor, places: 0, checkInterrupt)
    return try factor.multiplied(by: other, checkInterrupt).absolute.truncated(to: divisor.scale).checked()
  }
}
