import FSEncoding

/// A column value of type timestamp: microseconds since 1970-01-01T00:00:00Z, in the years 0000 to 9999, as RFC 3339.
/// (Not to be confused with `Timestamp`, the version of a row.)
package struct DateTime: Hashable, Comparable, Sendable {
  package let microseconds: Int64

  package init(microseconds: Int64) { self.microseconds = microseconds }

  /// Midnight UTC of a proleptic Gregorian date; nil if the month or the day does not exist.
  package init?(year: Int, month: Int, day: Int) {
    guard (1...12).contains(month), (1...GregorianCalendar.daysInMonth(year: year, month: month)).contains(day) else {
      return nil
    }
    microseconds = GregorianCalendar.days(year: year, month: month, day: day) * 86_400_000_000
  }

  package static func < (a: DateTime, b: DateTime) -> Bool { a.microseconds < b.microseconds }

  package static let earliest = DateTime(
    microseconds: GregorianCalendar.days(year: 0, month: 1, day: 1) * 86_400_000_000)
  package static let latest = DateTime(
    microseconds: GregorianCalendar.days(year: 10_000, month: 1, day: 1) * 86_400_000_000 - 1)
  package var isPrintable: Bool { self >= DateTime.earliest && self <= DateTime.latest }

  package static func parse(_ text: UnsafeRawBufferPointer) throws(Mismatch) -> DateTime {
    var parser = RFC3339Parser(text: text)
    return try parser.parse()
  }

  /// `2025-01-31T12:00:00.500000Z`: always UTC, always six digits of fraction.
  package func appendText(to out: inout [UInt8]) {
    out.appendFields(bytesMax: DateTime.textBytes) { writeText(to: &$0) }
  }

  static var textBytes: Int { 27 }

  func writeText(to fields: inout FieldWriter) {
    let dayLength: Int64 = 86_400_000_000
    var (day, rest) = microseconds.quotientAndRemainder(dividingBy: dayLength)
    if rest < 0 {
      day -= 1
      rest += dayLength
    }
    let date = GregorianCalendar.date(days: day)
    let second = UInt32(truncatingIfNeeded: UInt64(rest) / 1_000_000)
    let dateDigits = eightDigits(UInt32(date.year) % 10_000 &* 10_000 &+ UInt32(date.month &* 100 &+ date.day))
    let timeDigits = eightDigits(second / 3600 &* 10_000 &+ second / 60 % 60 &* 100 &+ second % 60)
    let fractionDigits = eightDigits(UInt32(UInt64(rest) % 1_000_000))
    // Each word holds eight characters, with the first in its least significant byte.
    @inline(__always) func pair(_ index: UInt64, of digits: UInt64) -> UInt64 { (digits &>> (16 &* index)) & 0xFFFF }
    @inline(__always) func ascii(_ character: Unicode.Scalar) -> UInt64 { UInt64(character.value) }
    let yearAndMonth = dateDigits & 0xFFFF_FFFF | ascii("-") << 32 | pair(2, of: dateDigits) << 40 | ascii("-") << 56
    let dayAndHour = pair(3, of: dateDigits) | ascii("T") << 16 | pair(1, of: timeDigits) << 24 | ascii(":") << 40
    fields.write(yearAndMonth)
    fields.write(dayAndHour | pair(2, of: timeDigits) << 48)
    fields.write(ascii(":") | pair(3, of: timeDigits) << 8, length: 3)
    fields.write(ascii(".") | (fractionDigits >> 16) << 8 | ascii("Z") << 56)
  }
}

/// Reads `YYYY-MM-DDTHH:MM:SS[.f…](Z|±HH:MM)`.
private struct RFC3339Parser {
  let text: UnsafeRawBufferPointer
  var offset = 0

  mutating func parse() throws(Mismatch) -> DateTime {
    let day = try takeDate()
    guard take("T") || take("t") else { throw .notTimestamp }
    let second = try takeTimeOfDay()
    let fraction = take(".") ? try takeFraction() : 0
    let zone = try takeZone()
    guard offset == text.count else { throw .notTimestamp }
    let dateTime = DateTime(microseconds: ((day * 86_400 + Int64(second)) - Int64(zone)) * 1_000_000 + Int64(fraction))
    guard dateTime.isPrintable else { throw .timestampRange }
    return dateTime
  }

  @inline(__always) private mutating func takeDate() throws(Mismatch) -> Int64 {
    let year = try takeNumber(digits: 4)
    try expect("-")
    let month = try takeNumber(digits: 2)
    try expect("-")
    let day = try takeNumber(digits: 2)
    guard month >= 1, month <= 12, day >= 1, day <= GregorianCalendar.daysInMonth(year: year, month: month) else {
      throw .notTimestamp
    }
    return GregorianCalendar.days(year: year, month: month, day: day)
  }

  @inline(__always) private mutating func takeTimeOfDay() throws(Mismatch) -> Int {
    let hour = try takeNumber(digits: 2)
    try expect(":")
    let minute = try takeNumber(digits: 2)
    try expect(":")
    let second = try takeNumber(digits: 2)
    guard hour < 24, minute < 60, second < 60 else { throw .notTimestamp }
    return hour * 3600 + minute * 60 + second
  }

  /// Parses one to six fractional digits as microseconds.
  private mutating func takeFraction() throws(Mismatch) -> Int {
    var value = 0
    var digits = 0
    while offset < text.count, text[offset] &- 0x30 < 10, digits < 6 {
      value = value * 10 + Int(text[offset] - 0x30)
      digits += 1
      offset += 1
    }
    guard digits > 0 else { throw .notTimestamp }
    for _ in digits..<6 { value *= 10 }
    return value
  }

  /// Seconds east of UTC.
  private mutating func takeZone() throws(Mismatch) -> Int {
    if take("Z") || take("z") { return 0 }
    let west = take("-")
    if !west { try expect("+") }
    let hour = try takeNumber(digits: 2)
    try expect(":")
    let minute = try takeNumber(digits: 2)
    guard hour < 24, minute < 60 else { throw .notTimestamp }
    return (west ? -1 : 1) * (hour * 3600 + minute * 60)
  }

  @inline(__always) private mutating func takeNumber(digits: Int) throws(Mismatch) -> Int {
    guard digits <= text.count &- offset else { throw .notTimestamp }
    var value = 0
    for position in 0..<digits {
      let digit = text[offset &+ position] &- 0x30
      guard digit < 10 else { throw .notTimestamp }
      value = value &* 10 &+ Int(digit)
    }
    offset &+= digits
    return value
  }

  @inline(__always) private mutating func take(_ character: Unicode.Scalar) -> Bool {
    guard offset < text.count, text[offset] == UInt8(ascii: character) else { return false }
    offset += 1
    return true
  }

  @inline(__always) private mutating func expect(_ character: Unicode.Scalar) throws(Mismatch) {
    guard take(character) else { throw .notTimestamp }
  }
}
