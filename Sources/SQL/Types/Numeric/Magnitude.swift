/// A non-negative integer of any size, in base 10^9, which makes decimal scaling and printing cheap.
package struct Magnitude: Hashable, Sendable {
  /// The value if it is below 10^36, which needs no allocation. Otherwise 0.
  private let word: UInt128
  /// The limbs of a larger value. Otherwise empty.
  private let large: [UInt32]

  private static let base: UInt64 = 1_000_000_000
  private static var wordDigits: Int { 36 }
  private static var wordLimit: UInt128 { 1_000_000_000_000_000_000_000_000_000_000_000_000 }
  /// Multiplying or dividing by a number of up to this many limbs is too quick to check for interrupts.
  private static let uncheckedLimbsMax = 64
  /// All that fit in 128 bits.
  static let powersOfTen: [UInt128] = (0...38).map { (0..<$0).reduce(1) { power, _ in 10 * power } }

  /// The least significant limb comes first. The last limb is not zero.
  var limbs: [UInt32] { word == 0 ? large : Self.limbs(of: word) }

  private static func limbs(of value: UInt128) -> [UInt32] {
    var limbs = [UInt32]()
    var rest = value
    while rest > 0 {
      limbs.append(UInt32(rest % UInt128(base)))
      rest /= UInt128(base)
    }
    return limbs
  }

  private init(limbs: [UInt32]) {
    var limbs = limbs
    while limbs.last == 0 { limbs.removeLast() }
    let isLarge = 9 * limbs.count > Self.wordDigits
    word = isLarge ? 0 : limbs.reversed().reduce(0) { $0 * UInt128(Self.base) + UInt128($1) }
    large = isLarge ? limbs : []
  }

  @inline(__always) init(_ value: UInt128) {
    word = value < Self.wordLimit ? value : 0
    large = value < Self.wordLimit ? [] : Self.limbs(of: value)
  }

  /// Reads ASCII digits.
  init(digits: [UInt8]) {
    self.init(
      limbs: stride(from: digits.count, to: 0, by: -9).map { end in
        digits[max(0, end - 9)..<end].reduce(0) { $0 * 10 + UInt32($1 - 0x30) }
      })
  }

  var isZero: Bool { word == 0 && large.isEmpty }
  /// The memory of the limbs, in bytes.
  var byteCount: Int { 4 * large.count }
  var isOdd: Bool { (large.first ?? UInt32(truncatingIfNeeded: word)) % 2 == 1 }

  /// The number of decimal digits; 0 for zero.
  var digitCount: Int {
    let leading = large.last.map { UInt128($0) } ?? word
    // 1233 / 4096 is just below log10(2), so the estimate is exact or one too small (Hacker's Delight, 11-4).
    let estimate = ((128 - leading.leadingZeroBitCount) * 1233) >> 12
    return 9 * max(large.count - 1, 0) + estimate + (leading >= Self.powersOfTen[estimate] ? 1 : 0)
  }

  /// The ASCII digits; none for zero.
  var digits: [UInt8] {
    var out: [UInt8] = []
    appendDigits(width: 0, to: &out)
    return out
  }

  /// Appends the digits, with leading zeros if there are fewer than `width`.
  func appendDigits(width: Int, to out: inout [UInt8]) {
    guard let leading = large.last else {
      let (upper, lower) = word.quotientAndRemainder(dividingBy: Self.powersOfTen[18])
      if upper > 0 { out.append(digitsOf: UInt64(upper), width: width - 18) }
      if word > 0 || width > 0 { out.append(digitsOf: UInt64(lower), width: upper > 0 ? 18 : width) }
      return
    }
    out.append(number: leading, width: width - 9 * (large.count - 1))
    for limb in large.dropLast().reversed() { out.append(number: limb, width: 9) }
  }

  /// The number of zeros at the end of the digits.
  var trailingZeros: Int {
    let index = large.firstIndex { $0 != 0 }
    var rest = index.map { UInt128(large[$0]) } ?? word
    var count = 9 * (index ?? 0)
    while rest != 0, rest % 10 == 0 {
      rest /= 10
      count += 1
    }
    return count
  }

  /// Nil if the value has more than 36 digits.
  var small: UInt128? { large.isEmpty ? word : nil }

  func compare(_ other: Magnitude) -> Int {
    guard large.count == other.large.count else { return large.count - other.large.count }
    guard !large.isEmpty else { return word < other.word ? -1 : word == other.word ? 0 : 1 }
    for index in limbs.indices.reversed() where limbs[index] != other.limbs[index] {
      return limbs[index] < other.limbs[index] ? -1 : 1
    }
    return 0
  }

  static func + (a: Magnitude, b: Magnitude) -> Magnitude {
    if a.large.isEmpty, b.large.isEmpty { return Magnitude(a.word + b.word) }
    var sum = a.large.count >= b.large.count ? a.limbs : b.limbs
    var carry = UInt32(0)
    let other = a.large.count >= b.large.count ? b.limbs : a.limbs
    for index in sum.indices {
      let digit = sum[index] + carry + (index < other.count ? other[index] : 0)
      carry = digit >= base ? 1 : 0
      sum[index] = digit - carry * UInt32(base)
    }
    if carry > 0 { sum.append(carry) }
    return Magnitude(limbs: sum)
  }

  /// `a` must not be less than `b`.
  static func - (a: Magnitude, b: Magnitude) -> Magnitude {
    if a.large.isEmpty { return Magnitude(a.word - b.word) }
    var difference = a.limbs
    let other = b.limbs
    var borrow = UInt32(0)
    for index in difference.indices {
      let taken = borrow + (index < other.count ? other[index] : 0)
      borrow = difference[index] < taken ? 1 : 0
      difference[index] = difference[index] + borrow * UInt32(base) - taken
    }
    precondition(borrow == 0, "a magnitude is not negative")
    return Magnitude(limbs: difference)
  }

  /// For a product of which one factor is short, so that it takes linear time.
  static func * (a: Magnitude, b: Magnitude) -> Magnitude { a.multiplied(by: b) {} }

  /// Long multiplication, which takes quadratic time.
  func multiplied(by other: Magnitude, _ checkInterrupt: InterruptCheck) rethrows -> Magnitude {
    if large.isEmpty, other.large.isEmpty, case (let product, false) = word.multipliedReportingOverflow(by: other.word)
    {
      return Magnitude(product)
    }
    let base = Self.base
    let first = limbs
    let second = other.limbs
    var product = [UInt32](repeating: 0, count: first.count + second.count)
    for (i, x) in first.enumerated() where x != 0 {
      if second.count > Self.uncheckedLimbsMax { try checkInterrupt() }
      var carry: UInt64 = 0
      for j in second.indices {
        let digit = UInt64(x) * UInt64(second[j]) + UInt64(product[i + j]) + carry
        (carry, product[i + j]) = (digit / base, UInt32(digit % base))
      }
      product[i + second.count] = UInt32(carry)
    }
    return Magnitude(limbs: product)
  }

  /// Multiplies by 10^places. A negative count divides and truncates.
  func shifted(by places: Int) -> Magnitude {
    guard places != 0, !isZero else { return self }
    if large.isEmpty, abs(places) < Self.wordDigits {
      let power = Self.powersOfTen[abs(places)]
      return places > 0 ? self * Magnitude(power) : Magnitude(word / power)
    }
    guard places > 0 else {
      return Magnitude(limbs: Array(limbs.dropFirst(-places / 9))).divided(
        bySmall: UInt32(Self.powersOfTen[-places % 9])
      )
      .quotient
    }
    let scaled = self * Magnitude(Self.powersOfTen[places % 9])
    return places < 9 ? scaled : Magnitude(limbs: repeatElement(0, count: places / 9) + scaled.limbs)
  }

  /// Divides by 10^places, and rounds half up.
  func rounded(dropping places: Int) -> Magnitude {
    guard large.isEmpty, (1...Self.wordDigits).contains(places) else {
      return (shifted(by: 1 - places) + Magnitude(5)).shifted(by: -1)
    }
    let power = Self.powersOfTen[places]
    return Magnitude((word + power / 2) / power)
  }

  func divided(bySmall divisor: UInt32) -> (quotient: Magnitude, remainder: UInt32) {
    var quotient = limbs
    var remainder = UInt64(0)
    for index in quotient.indices.reversed() {
      let value = remainder * Self.base + UInt64(quotient[index])
      (quotient[index], remainder) = (UInt32(value / UInt64(divisor)), value % UInt64(divisor))
    }
    return (Magnitude(limbs: quotient), UInt32(remainder))
  }

  /// Returns self × 10^shift / divisor, rounded half up or truncated. Returns nil unless one division of 128 bits is enough.
  func smallQuotient(by divisor: Magnitude, shift: Int, truncating: Bool) -> Magnitude? {
    guard large.isEmpty, divisor.word != 0, (0...Self.wordDigits).contains(shift), word < Self.powersOfTen[38 - shift]
    else { return nil }
    return Magnitude((word * Self.powersOfTen[shift] + (truncating ? 0 : divisor.word / 2)) / divisor.word)
  }

  /// Long division (Knuth, The Art of Computer Programming, 4.3.1, algorithm D). The divisor must not be zero.
  func divided(by divisor: Magnitude, _ checkInterrupt: InterruptCheck) rethrows -> (
    quotient: Magnitude, remainder: Magnitude
  ) {
    guard compare(divisor) >= 0 else { return (Magnitude(0), self) }
    guard !large.isEmpty else {
      let quotient = word / divisor.word
      return (Magnitude(quotient), Magnitude(word - quotient * divisor.word))
    }
    let n = divisor.limbs.count
    guard n > 1 else {
      let (quotient, remainder) = divided(bySmall: divisor.limbs[0])
      return (quotient, Magnitude(limbs: [remainder]))
    }
    let base = Int64(Self.base)
    let factor = UInt32(base / (Int64(divisor.limbs[n - 1]) + 1))
    let v = (divisor * Magnitude(limbs: [factor])).limbs.map(Int64.init)
    var u = (self * Magnitude(limbs: [factor])).limbs.map(Int64.init)
    u += repeatElement(0, count: limbs.count + 1 - u.count)
    var quotient = [UInt32](repeating: 0, count: u.count - n)
    for j in quotient.indices.reversed() {
      if n > Self.uncheckedLimbsMax { try checkInterrupt() }
      var (guess, rest) = (u[j + n] * base + u[j + n - 1]).quotientAndRemainder(dividingBy: v[n - 1])
      while rest < base, guess >= base || guess * v[n - 2] > rest * base + u[j + n - 2] {
        guess = guess - 1
        rest = rest + v[n - 1]
      }
      var carry: Int64 = 0
      for i in 0..<n { (carry, u[i + j]) = (u[i + j] - guess * v[i] + carry).floorDivided(by: base) }
      u[j + n] += carry
      if u[j + n] < 0 {
        guess = guess - 1
        carry = 0
        for i in 0..<n { (carry, u[i + j]) = (u[i + j] + v[i] + carry).floorDivided(by: base) }
        u[j + n] += carry
      }
      quotient[j] = UInt32(guess)
    }
    return (Magnitude(limbs: quotient), Magnitude(limbs: u.map(UInt32.init)).divided(bySmall: factor).quotient)
  }

  /// The largest integer whose square is not greater, by Newton's method.
  func squareRoot(_ checkInterrupt: InterruptCheck) rethrows -> Magnitude {
    guard !isZero else { return self }
    // The root of the leading half gives an estimate from above that needs only a few steps.
    let quarter = digitCount / 4
    var root =
      quarter < 4
      ? Magnitude(1).shifted(by: (digitCount + 1) / 2)
      : try (shifted(by: -2 * quarter).squareRoot(checkInterrupt) + Magnitude(1)).shifted(by: quarter)
    while true {
      let next = try (root + divided(by: root, checkInterrupt).quotient).divided(bySmall: 2).quotient
      guard next.compare(root) < 0 else { return root }
      root = next
    }
  }
}

extension SignedInteger {
  /// Divides by a positive number so that the remainder is not negative.
  @inlinable package func floorDivided(by divisor: Self) -> (quotient: Self, remainder: Self) {
    let (quotient, remainder) = quotientAndRemainder(dividingBy: divisor)
    return remainder < 0 ? (quotient - 1, remainder + divisor) : (quotient, remainder)
  }
}
