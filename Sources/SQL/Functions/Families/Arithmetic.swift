import FSSQLTypes
import Glibc

// Arithmetic operators and mathematical functions.

extension FunctionTable {
  mutating func addArithmetic() {
    for type in [SQLType.int2, .int4, .int8] { addIntegerArithmetic(type) }
    for (left, right) in [(SQLType.float4, SQLType.float4), (.float4, .float8), (.float8, .float4), (.float8, .float8)]
    {
      addFloatArithmetic([left, right], left == right ? left : .float8)
    }
    for type in [SQLType.float4, .float8] {
      add("+", [type], type) { $0[0] }
      add("-", [type], type) { .float(-$0[0].float) }
      add("abs @", [type], type) { .float(abs($0[0].float)) }
    }
    let pair: [SQLType] = [.numeric, .numeric]
    add("+", pair, .numeric) { .numeric(try ($0[0].numeric + $0[1].numeric).checked()) }
    add("-", pair, .numeric) { .numeric(try ($0[0].numeric - $0[1].numeric).checked()) }
    add("*", pair, .numeric) {
      .numeric(try $0[0].numeric.multiplied(by: $0[1].numeric, $0.context.checkInterrupt).checked())
    }
    add("/", pair, .numeric) {
      .numeric(try $0[0].numeric.divided(by: $0[1].numeric, $0.context.checkInterrupt).checked())
    }
    add("% mod", pair, .numeric) {
      .numeric(try $0[0].numeric.remainder(dividingBy: $0[1].numeric, $0.context.checkInterrupt))
    }
    add("div", pair, .numeric) {
      .numeric(
        try $0[0].numeric.divided(by: $0[1].numeric, places: 0, truncating: true, $0.context.checkInterrupt).checked())
    }
    add("gcd", pair, .numeric) {
      .numeric(try $0[0].numeric.greatestCommonDivisor(with: $0[1].numeric, $0.context.checkInterrupt))
    }
    add("lcm", pair, .numeric) {
      .numeric(try $0[0].numeric.leastCommonMultiple(with: $0[1].numeric, $0.context.checkInterrupt))
    }
    add("+", [.numeric], .numeric) { $0[0] }
    add("-", [.numeric], .numeric) { .numeric(-$0[0].numeric) }
    add("abs @", [.numeric], .numeric) { .numeric($0[0].numeric.absolute) }
  }

  private mutating func addIntegerArithmetic(_ type: SQLType) {
    @Sendable func divisor(_ value: Datum) throws -> Int128 {
      guard value.int != 0 else { throw SQLError.divisionByZero }
      return Int128(value.int)
    }
    let pair = [type, type]
    add("+", pair, type) { try .checked(Int128($0[0].int) + Int128($0[1].int), as: type) }
    add("-", pair, type) { try .checked(Int128($0[0].int) - Int128($0[1].int), as: type) }
    add("*", pair, type) { try .checked(Int128($0[0].int) * Int128($0[1].int), as: type) }
    add("/", pair, type) { try .checked(Int128($0[0].int) / divisor($0[1]), as: type) }
    add("% mod", pair, type) { try .checked(Int128($0[0].int) % divisor($0[1]), as: type) }
    add("+", [type], type) { $0[0] }
    add("-", [type], type) { try .checked(-Int128($0[0].int), as: type) }
    add("abs @", [type], type) { try .checked($0[0].int.magnitude, as: type) }
    add("&", pair, type) { .int($0[0].int & $0[1].int) }
    add("|", pair, type) { .int($0[0].int | $0[1].int) }
    add("#", pair, type) { .int($0[0].int ^ $0[1].int) }
    add("~", [type], type) { .int(~$0[0].int) }
    // Like the processor's instructions, shifts use only the low bits of the count.
    let (mask, unused): (Int64, Int64) = (type == .int8 ? 63 : 31, 64 - 8 * Int64(type.length))
    add("<<", [type, .int4], type) { .int((($0[0].int << ($0[1].int & mask)) << unused) >> unused) }
    add(">>", [type, .int4], type) { .int($0[0].int >> ($0[1].int & mask)) }
    guard type != .int2 else { return }
    @Sendable func gcd(_ call: Call) -> UInt128 {
      var a = call[0].int.magnitude
      var b = call[1].int.magnitude
      while b != 0 { (a, b) = (b, a % b) }
      return UInt128(a)
    }
    add("gcd", pair, type) { try .checked(gcd($0), as: type) }
    add("lcm", pair, type) {
      try .checked(UInt128($0[0].int.magnitude) * UInt128($0[1].int.magnitude) / max(gcd($0), 1), as: type)
    }
  }

  private mutating func addFloatArithmetic(_ pair: [SQLType], _ type: SQLType) {
    @Sendable func hasInfinity(_ call: Call) -> Bool { call[0].float.isInfinite || call[1].float.isInfinite }
    add("+", pair, type) { try .checked($0[0].float + $0[1].float, as: type, mayBeInfinite: hasInfinity($0)) }
    add("-", pair, type) { try .checked($0[0].float - $0[1].float, as: type, mayBeInfinite: hasInfinity($0)) }
    add("*", pair, type) { call in
      let a = call[0].float
      let b = call[1].float
      return try .checked(a * b, as: type, mayBeInfinite: hasInfinity(call), mayBeZero: a == 0 || b == 0)
    }
    add("/", pair, type) { call in
      let a = call[0].float
      let b = call[1].float
      guard b != 0 || a.isNaN else { throw SQLError.divisionByZero }
      return try .checked(a / b, as: type, mayBeInfinite: a.isInfinite, mayBeZero: a == 0 || b.isInfinite)
    }
  }

  private mutating func addSpecialFunctions() {
    add("erf", [.float8], .float8) { .float(erf($0[0].float)) }
    add("erfc", [.float8], .float8) { .float(erfc($0[0].float)) }
    add("gamma", [.float8], .float8) { call in
      let x = call[0].float
      // The function has no value at the negative integers, and no limit at minus infinity.
      let value = x < 0 && x == x.rounded() ? .infinity : tgamma(x)
      return try .checked(value, as: .float8, mayBeInfinite: x == .infinity, mayBeZero: false)
    }
    add("lgamma", [.float8], .float8) { call in
      var sign: Int32 = 0
      return try .checked(lgamma_r(call[0].float, &sign), as: .float8, mayBeInfinite: call[0].float.isInfinite)
    }
  }

  mutating func addMathFunctions() {
    addRounding()
    addPowers()
    addTrigonometry()
    DegreeFunctions.add(to: &self)
    addNew { $0.addSpecialFunctions() }
    add("factorial", [.int8], .numeric) { call in
      guard call[0].int >= 0 else {
        throw SQLError(.numericValueOutOfRange, "factorial of a negative number is undefined")
      }
      guard call[0].int <= 32_177 else { throw Numeric.overflow }
      let product = try (1...max(call[0].int, 1)).reduce(Numeric.one) { product, factor in
        try call.context.checkInterruptOccasionally()
        return product * Numeric(factor)
      }
      return .numeric(product)
    }
    add("width_bucket", [.float8, .float8, .float8, .int4], .int4) { call in
      let value = call[0].float
      let low = call[1].float
      let high = call[2].float
      let count = call[3].index
      guard count > 0, !value.isNaN, low.isFinite, high.isFinite, low != high else { throw Self.invalidBuckets }
      let share = (value - low) / (high - low)
      return try .checked(share < 0 ? 0 : share < 1 ? Int(Double(count) * share) + 1 : count + 1, as: .int4)
    }
    add("width_bucket", [.numeric, .numeric, .numeric, .int4], .int4) { call in
      let value = call[0].numeric
      let low = call[1].numeric
      let high = call[2].numeric
      let count = call[3].int
      guard count > 0, !value.isNaN, low.isFinite, high.isFinite, low.compare(high) != 0 else {
        throw Self.invalidBuckets
      }
      guard (value - low).sign * (high - low).sign >= 0 else { return .int(0) }
      let bucket = try ((value - low) * Numeric(count)).divided(
        by: high - low, places: 0, truncating: true, call.context.checkInterrupt)
      return try .checked(min(bucket.int64 ?? count, count) + 1, as: .int4)
    }
  }

  private static let invalidBuckets = SQLError(
    .invalidArgumentForWidthBucket,
    "width_bucket needs a positive count, different finite bounds, and an operand that is not NaN")

  private mutating func addRounding() {
    let rules: [(String, FloatingPointRoundingRule)] = [
      ("round", .toNearestOrEven), ("trunc", .towardZero), ("floor", .down), ("ceil ceiling", .up),
    ]
    for (name, rule) in rules { add(name, [.float8], .float8) { .float($0[0].float.rounded(rule)) } }
    // Beyond these positions no number has a digit, even after rounding up.
    @Sendable func places(_ call: Call) -> Int {
      max(-Numeric.integerDigitsMax - 1, min(call.optional(1)?.index ?? 0, Numeric.scaleMax))
    }
    add("round", [.numeric, .int4], .numeric, optional: 1) {
      .numeric(try $0[0].numeric.rounded(to: places($0)).checked())
    }
    add("trunc", [.numeric, .int4], .numeric, optional: 1) { .numeric($0[0].numeric.truncated(to: places($0))) }
    add("floor", [.numeric], .numeric) { .numeric(try $0[0].numeric.floor.checked()) }
    add("ceil ceiling", [.numeric], .numeric) { .numeric(try $0[0].numeric.ceiling.checked()) }
    add("sign", [.numeric], .numeric) { $0[0].numeric.isNaN ? $0[0] : .numeric(Numeric($0[0].numeric.sign)) }
    add("sign", [.float8], .float8) { .float($0[0].float > 0 ? 1 : $0[0].float < 0 ? -1 : 0) }
    add("scale", [.numeric], .int4) { $0[0].numeric.isFinite ? .integer($0[0].numeric.scale) : .null }
    add("min_scale", [.numeric], .int4) { $0[0].numeric.isFinite ? .integer($0[0].numeric.normalized.scale) : .null }
    add("trim_scale", [.numeric], .numeric) { .numeric($0[0].numeric.normalized) }
  }

  private mutating func addPowers() {
    add("sqrt", [.numeric], .numeric) { .numeric(try $0[0].numeric.squareRoot($0.context.checkInterrupt)) }
    add("exp", [.numeric], .numeric) { .numeric(try $0[0].numeric.exponential($0.context.checkInterrupt)) }
    add("ln", [.numeric], .numeric) { .numeric(try $0[0].numeric.logarithm($0.context.checkInterrupt)) }
    add("log log10", [.numeric], .numeric) {
      .numeric(try $0[0].numeric.logarithm(base: Numeric(10), $0.context.checkInterrupt))
    }
    add("log", [.numeric, .numeric], .numeric) {
      .numeric(try $0[1].numeric.logarithm(base: $0[0].numeric, $0.context.checkInterrupt))
    }
    add("^ power pow", [.numeric, .numeric], .numeric) {
      .numeric(try $0[0].numeric.power($0[1].numeric, $0.context.checkInterrupt))
    }
    add("sqrt |/", [.float8], .float8) { call in
      if call[0].float < 0 { throw Numeric.negativeRoot }
      return .float(call[0].float.squareRoot())
    }
    add("cbrt ||/", [.float8], .float8) { .float(cbrt($0[0].float)) }
    add("exp", [.float8], .float8) { call in
      let x = call[0].float
      return try .checked(exp(x), as: .float8, mayBeInfinite: x.isInfinite, mayBeZero: x.isInfinite)
    }
    @Sendable func positive(_ value: Datum) throws -> Double {
      if value.float <= 0 { throw value.float == 0 ? Numeric.zeroLogarithm : Numeric.negativeLogarithm }
      return value.float
    }
    add("ln", [.float8], .float8) { .float(log(try positive($0[0]))) }
    add("log log10", [.float8], .float8) { .float(log10(try positive($0[0]))) }
    add("^ power pow", [.float8, .float8], .float8) { call in
      let base = call[0].float
      let exponent = call[1].float
      if base == 0, exponent < 0 { throw Numeric.zeroToNegativePower }
      if base < 0, !exponent.isNaN, exponent.rounded(.down) != exponent { throw Numeric.complexPower }
      let isInfinite = base.isInfinite || exponent.isInfinite
      return try .checked(
        pow(base, exponent), as: .float8, mayBeInfinite: isInfinite, mayBeZero: isInfinite || base == 0)
    }
  }

  private mutating func addTrigonometry() {
    let functions: [(String, @Sendable (Double) -> Double)] = [
      ("sin", { sin($0) }), ("cos", { cos($0) }), ("tan", { tan($0) }), ("cot", { 1 / tan($0) }),
      ("asin", { asin($0) }),
      ("acos", { acos($0) }), ("atan", { atan($0) }), ("sinh", { sinh($0) }), ("cosh", { cosh($0) }),
      ("tanh", { tanh($0) }),
      ("asinh", { asinh($0) }), ("acosh", { acosh($0) }), ("atanh", { atanh($0) }),
    ]
    for (name, function) in functions {
      add(name, [.float8], .float8) { call in
        let result = function(call[0].float)
        guard !result.isNaN || call[0].float.isNaN else {
          throw SQLError(.numericValueOutOfRange, "input is out of range")
        }
        return .float(result)
      }
    }
    add("atan2", [.float8, .float8], .float8) { .float(atan2($0[0].float, $0[1].float)) }
    add("pi", [], .float8) { _ in .float(.pi) }
    add("degrees", [.float8], .float8) {
      try .checked($0[0].float / (.pi / 180), as: .float8, mayBeInfinite: $0[0].float.isInfinite)
    }
    add("radians", [.float8], .float8) { .float($0[0].float * (.pi / 180)) }
  }
}
