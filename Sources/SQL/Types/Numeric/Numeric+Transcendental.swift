import Glibc

// Roots, logarithms and powers. Each is computed with guard digits and then rounded to the scale that PostgreSQL 15
// chooses, which aims at 16 significant digits.

extension Numeric {
  private static let guardDigits = 25
  private static let logOfE = 0.434294481903252

  package static let negativeLogarithm = SQLError(
    .invalidArgumentForLogarithm, "cannot take logarithm of a negative number")
  package static let zeroLogarithm = SQLError(.invalidArgumentForLogarithm, "cannot take logarithm of zero")
  package static let negativeRoot = SQLError(.invalidArgumentForPower, "cannot take square root of a negative number")
  package static let zeroToNegativePower = SQLError(
    .invalidArgumentForPower, "zero raised to a negative power is undefined")
  package static let complexPower = SQLError(
    .invalidArgumentForPower, "a negative number raised to a non-integer power yields a complex result")

  private static func resultScale(weight: Int, _ inputs: Numeric...) -> Int {
    min(max(16 - weight, inputs.map(\.scale).max() ?? 0, 0), 1000)
  }

  package func squareRoot(places: Int? = nil, _ checkInterrupt: InterruptCheck) throws -> Numeric {
    guard sign >= 0 else { throw Self.negativeRoot }
    guard isFinite else { return self }
    let places = places ?? Self.resultScale(weight: (leadingDigit.weight + 1) * 2 - 1, self)
    let root = try magnitude.shifted(by: 2 * (places + 1) - scale).squareRoot(checkInterrupt)
    return Numeric(root, isNegative: false, scale: places + 1).rounded(to: places)
  }

  package func exponential(_ checkInterrupt: InterruptCheck) throws -> Numeric {
    guard isFinite else { return kind == .negativeInfinity ? .zero : self }
    return try exponential(
      places: Self.resultScale(weight: Int(max(-2000, min(double * Self.logOfE, 2000))), self), checkInterrupt)
  }

  /// Sums the Taylor series of x / 2^n, and squares the result n times.
  private func exponential(places: Int, _ checkInterrupt: InterruptCheck) throws -> Numeric {
    let estimate = double
    guard estimate < 6000 else { throw Self.overflow }
    guard estimate > -6000 else { return Numeric.zero.rounded(to: places) }
    let halvings = abs(estimate) > 0.01 ? Int(log2(abs(estimate) * 100)) + 1 : 0
    let working = places + max(0, Int(estimate * Self.logOfE)) + halvings + Self.guardDigits
    let x = try divided(by: Numeric(1 << halvings), places: working)
    var sum = Numeric.one + x
    var term = x
    var count = 1
    while !term.isZero {
      try checkInterrupt()
      count += 1
      term = try term.multiplied(by: x, checkInterrupt).divided(by: Numeric(count), places: working)
      sum = sum + term
    }
    for _ in 0..<halvings { sum = try sum.multiplied(by: sum, checkInterrupt).rounded(to: working) }
    return sum.rounded(to: places)
  }

  /// An approximation of ln(self), also for values beyond the range of a double.
  private var approximateLogarithm: Double {
    log(Numeric(magnitude, isNegative: false, scale: magnitude.digitCount).rounded(to: 18).double) + Double(
      integerDigits) * M_LN10
  }

  /// The position of the first digit of ln(self), approximately.
  private var logarithmWeight: Int {
    let distance = (self - .one).absolute
    guard distance.compare(Numeric(1, scale: 1)) > 0 else { return distance.isZero ? 0 : distance.integerDigits - 1 }
    return Int(log10(abs(approximateLogarithm)))
  }

  private func checkLogarithmArgument() throws {
    guard sign > 0 else { throw sign < 0 ? Self.negativeLogarithm : Self.zeroLogarithm }
  }

  package func logarithm(_ checkInterrupt: InterruptCheck) throws -> Numeric {
    try checkLogarithmArgument()
    return isFinite ? try logarithm(places: Self.resultScale(weight: logarithmWeight, self), checkInterrupt) : self
  }

  /// Takes square roots until the value is close to 1, and sums the series of 2 artanh((x - 1) / (x + 1)).
  private func logarithm(places: Int, _ checkInterrupt: InterruptCheck) throws -> Numeric {
    let working = max(places, 0) + Self.guardDigits
    var x = self
    var factor = 2
    while (x - .one).absolute.compare(Numeric(1, scale: 2)) > 0 {
      x = try x.squareRoot(places: working + max(0, -x.integerDigits), checkInterrupt)
      factor *= 2
    }
    var power = try (x - .one).divided(by: x + .one, places: working, checkInterrupt)
    let square = try power.multiplied(by: power, checkInterrupt).rounded(to: working)
    var sum = power
    var divisor = 1
    while !power.isZero {
      try checkInterrupt()
      power = try power.multiplied(by: square, checkInterrupt).rounded(to: working)
      divisor += 2
      sum = try sum + power.divided(by: Numeric(divisor), places: working)
    }
    return (sum * Numeric(factor)).rounded(to: places)
  }

  package func logarithm(base: Numeric, _ checkInterrupt: InterruptCheck) throws -> Numeric {
    if isNaN || base.isNaN { return .nan }
    try base.checkLogarithmArgument()
    try checkLogarithmArgument()
    guard isFinite, base.isFinite else { return base.isFinite ? self : isFinite ? .zero : .nan }
    let places = Self.resultScale(weight: logarithmWeight - base.logarithmWeight, self, base)
    let working = places + Self.guardDigits + 2 * abs(base.logarithmWeight)
    let divisor = try base.logarithm(places: working, checkInterrupt)
    return try logarithm(places: working, checkInterrupt).divided(by: divisor, places: places, checkInterrupt)
  }

  package func power(_ exponent: Numeric, _ checkInterrupt: InterruptCheck) throws -> Numeric {
    if isNaN { return exponent.isZero ? .one : .nan }
    if exponent.isNaN { return compare(.one) == 0 ? .one : .nan }
    guard !isZero || exponent.sign >= 0 else { throw Self.zeroToNegativePower }
    guard sign >= 0 || exponent.isInteger else { throw Self.complexPower }
    let resultSign = sign < 0 && exponent.truncated(to: 0).magnitude.isOdd ? -1 : 1
    guard isFinite, exponent.isFinite else {
      let order = absolute.compare(.one)
      if order == 0 || exponent.isZero { return .one }
      return (order > 0) == (exponent.sign > 0) ? .infinity(sign: resultSign) : .zero
    }
    if exponent.isInteger, let count = exponent.int64.flatMap(Int32.init(exactly:)) {
      return try power(Int(count), places: Self.resultScale(weight: 0, self), checkInterrupt)
    }
    guard !isZero else { return Numeric(0, scale: 16) }
    // x^y is exp(y ln x).
    func logarithmOfResult(places: Int) throws -> Numeric {
      try absolute.logarithm(places: places, checkInterrupt).multiplied(by: exponent, checkInterrupt)
    }
    let estimate = try logarithmOfResult(places: max(8 - absolute.logarithmWeight, 0)).double
    guard estimate < 6020 else { throw Self.overflow }
    guard estimate > -6020 else { return Numeric(0, scale: 1000) }
    let weight = Int(estimate * Self.logOfE)
    let places = Self.resultScale(weight: weight, self, exponent)
    let working = places + max(weight, 0) + max(exponent.integerDigits, 0) + Self.guardDigits
    return try logarithmOfResult(places: working).exponential(places: places, checkInterrupt) * Numeric(resultSign)
  }

  /// Squares repeatedly, keeping only the significant digits that the result needs.
  private func power(_ count: Int, places: Int, _ checkInterrupt: InterruptCheck) throws -> Numeric {
    guard count != 0, !isZero else { return (count == 0 ? Numeric.one : .zero).rounded(to: places) }
    let weight = Double(count) * absolute.approximateLogarithm * Self.logOfE
    guard weight <= Double(Self.integerDigitsMax) else { throw Self.overflow }
    guard weight + 2 >= -Double(places) else { return Numeric(0, scale: places) }
    let digits = max(Int(weight) + places, 0) + Self.guardDigits
    func shortened(_ value: Numeric) -> Numeric { value.rounded(to: min(value.scale, digits - value.integerDigits)) }
    var result = Numeric.one
    var square = self
    var rest = abs(count)
    while rest > 0 {
      if rest % 2 == 1 { result = shortened(try result.multiplied(by: square, checkInterrupt)) }
      rest /= 2
      if rest > 0 { square = shortened(try square.multiplied(by: square, checkInterrupt)) }
    }
    return try
      (count < 0 ? Numeric.one.divided(by: result, places: places, checkInterrupt) : result.rounded(to: places))
      .checked()
  }
}
