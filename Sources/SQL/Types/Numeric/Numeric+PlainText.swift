import FSEncoding

// A *plain* text has an optional minus sign, digits, and optionally a point and more digits. It is *canonical* if `numeric` prints
// it so. The numbers of `jsonb` are held in that form.

extension Numeric {
  /// Whether the text is that of a finite value within the limits of `numeric`.
  @inline(__always) static func isCanonical(_ text: UnsafeRawBufferPointer) -> Bool {
    let start = !text.isEmpty && text[0].is("-") ? 1 : 0
    var point = start
    while point < text.count, text[point].isDigit { point &+= 1 }
    guard point > start, point &- start <= integerDigitsMax, point == start &+ 1 || !text[start].is("0") else {
      return false
    }
    if point < text.count {
      let fraction = text.rest(point &+ 1)
      guard text[point].is("."), !fraction.isEmpty, fraction.count <= scaleMax, fraction.allSatisfy({ $0.isDigit })
      else { return false }
    }
    // Zero has no sign.
    return start == 0 || text.contains { $0 > UInt8(ascii: "0") }
  }

  package init?(canonical text: UnsafeRawBufferPointer) {
    guard Self.isCanonical(text) else { return nil }
    self.init(plain: text)
  }

  /// The text must be plain.
  init(plain text: UnsafeRawBufferPointer) {
    let scale = max(text.count - text.offset(of: UInt8(ascii: ".")) - 1, 0)
    let magnitude =
      text.count <= 19
      ? Magnitude(UInt128(text.reduce(UInt64(0)) { $1.isDigit ? 10 * $0 + UInt64($1 - 0x30) : $0 }))
      : Magnitude(digits: text.filter { $0.isDigit })
    self.init(magnitude, isNegative: text[0].is("-"), scale: scale)
  }

  /// Compares the values of two canonical texts.
  static func compare(canonical a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Int {
    let sign = a[0].is("-") ? -1 : 1
    guard a[0].is("-") == b[0].is("-") else { return sign }
    let shared = min(a.count, b.count)
    func remainder(_ text: UnsafeRawBufferPointer) -> Int {
      text.rest(shared).contains { $0 > UInt8(ascii: "0") } ? 1 : 0
    }
    let lengths = a.offset(of: UInt8(ascii: ".")) - b.offset(of: UInt8(ascii: "."))
    return sign * lengths.or(a.part(0, shared).order(b.part(0, shared))).or(remainder(a) - remainder(b))
  }
}

extension FieldWriter {
  /// The space that `write(coefficient:scale:)` needs.
  static func bytesMax(scale: Int) -> Int { 2 * decimalBytesMax + scale + 2 }

  /// Writes the canonical text of coefficient × 10^-scale.
  mutating func write(coefficient: Int64, scale: Int) {
    guard scale > 0 else { return writeDecimal(coefficient) }
    let unit = UInt64(Magnitude.powersOfTen[min(scale, 19)])
    let (whole, fraction) = coefficient.magnitude.quotientAndRemainder(dividingBy: unit)
    if coefficient < 0 { write(UInt8(ascii: "-")) }
    writeDecimal(whole)
    write(UInt8(ascii: "."))
    writeDecimal(fraction, width: scale)
  }
}
