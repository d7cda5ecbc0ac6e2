import FSEncoding

/// Parses the spellings that output functions and most programs produce, without allocating.
///
/// Each function returns what `TextFormat.parse` would, or fails. A failure says nothing about whether the text is valid.
package enum CanonicalText {
  /// The days from 1970 to 2000.
  private static var epochDays: Int64 { 10_957 }

  package static func boolean(_ text: UnsafeRawBufferPointer) -> Bool? {
    if text.equals("t") || text.equals("true") { return true }
    return text.equals("f") || text.equals("false") ? false : nil
  }

  /// Reads a decimal whose digits and whose power of ten the type represents exactly. Their quotient is then rounded correctly
  /// (William Clinger, "How to read floating point numbers accurately", 1990).
  package static func float(_ text: UnsafeRawBufferPointer, isSingle: Bool) -> Double? {
    guard let (coefficient, scale) = shortDecimal(text), coefficient != 0 || !text[0].is("-") else { return nil }
    var power: Int64 = 1
    for _ in 0..<scale { power &*= 10 }
    guard isSingle else { return coefficient.magnitude <= 1 << 53 ? Double(coefficient) / Double(power) : nil }
    return coefficient.magnitude <= 1 << 24 && scale <= 10 ? Double(Float(coefficient) / Float(power)) : nil
  }

  // MARK: - Dates and times

  /// Reads a `date`, a `timestamp` or a `timestamptz`.
  static func dateTime(_ text: UnsafeRawBufferPointer, as type: SQLType) -> Int64? {
    switch type {
    case .date: date(text)
    case .timestamp, .timestamptz: timestamp(text, hasZone: type == .timestamptz, fractionDigitsMax: 6)
    default: nil
    }
  }

  /// Reads `2026-01-31`, which has the same meaning in every `DateStyle`, as days since 2000.
  package static func date(_ text: UnsafeRawBufferPointer) -> Int64? {
    guard text.count == 10, let century = pair(in: text, at: 0), let yearOfCentury = pair(in: text, at: 2),
      let month = pair(in: text, after: "-", at: 4), let day = pair(in: text, after: "-", at: 7)
    else { return nil }
    let year = 100 * century + yearOfCentury
    guard year >= 1, month >= 1, month <= 12, day >= 1, day <= GregorianCalendar.daysInMonth(year: year, month: month)
    else { return nil }
    return GregorianCalendar.days(year: year, month: month, day: day) - epochDays
  }

  /// Reads `2026-01-31 23:59:59.5` as microseconds since 2000. With `hasZone`, an offset such as `+01` or `-03:30` must follow.
  package static func timestamp(_ text: UnsafeRawBufferPointer, hasZone: Bool, fractionDigitsMax: Int) -> Int64? {
    guard text.count >= 19, let days = date(text.part(0, 10)), let hour = pair(in: text, after: " ", at: 10),
      let minute = pair(in: text, after: ":", at: 13), let second = pair(in: text, after: ":", at: 16), hour < 24,
      minute < 60, second < 60
    else { return nil }
    var offset = 19
    var microseconds: Int64 = 0
    if offset + 1 < text.count, text[offset].is("."), text[offset + 1].isDigit {
      offset += 1
      var unit: Int64 = 100_000
      while offset < min(text.count, 20 + min(fractionDigitsMax, 6)), text[offset].isDigit {
        microseconds += unit * Int64(text[offset] - 0x30)
        unit /= 10
        offset += 1
      }
    }
    var seconds = 3_600 * hour + 60 * minute + second
    if hasZone {
      guard let east = zoneSeconds(text.rest(offset)) else { return nil }
      seconds -= east
    } else if offset < text.count {
      return nil
    }
    return (days * 86_400 + Int64(seconds)) * 1_000_000 + microseconds
  }

  private static func zoneSeconds(_ text: UnsafeRawBufferPointer) -> Int? {
    guard text.count == 3 || text.count == 6, text[0].is("+") || text[0].is("-"), let hours = pair(in: text, at: 1),
      let minutes = text.count == 3 ? 0 : pair(in: text, after: ":", at: 3), hours <= 15, minutes < 60
    else { return nil }
    let seconds = 3_600 * hours + 60 * minutes
    return text[0].is("-") ? -seconds : seconds
  }

  /// Reads two digits, which the text must have space for.
  @inline(__always) private static func pair(in text: UnsafeRawBufferPointer, at offset: Int) -> Int? {
    guard text[offset].isDigit, text[offset + 1].isDigit else { return nil }
    return 10 * Int(text[offset] &- 0x30) + Int(text[offset + 1] &- 0x30)
  }

  @inline(__always) private static func pair(
    in text: UnsafeRawBufferPointer, after separator: Unicode.Scalar, at offset: Int
  ) -> Int? {
    text[offset].is(separator) ? pair(in: text, at: offset + 1) : nil
  }

  // MARK: - Bytes

  /// Fills 16 bytes from groups of 8, 4, 4, 4 and 12 digits with hyphens between them.
  package static func decodeUUID(_ text: UnsafeRawBufferPointer, into bytes: UnsafeMutableRawBufferPointer) -> Bool {
    precondition(bytes.count == 16, "a UUID has 16 bytes")
    guard text.count == 36 else { return false }
    var offset = 0
    for position in 0..<16 {
      if position >= 4, position <= 10, position % 2 == 0 {
        guard text[offset].is("-") else { return false }
        offset += 1
      }
      guard let byte = hexadecimalByte(in: text, at: offset) else { return false }
      bytes[position] = byte
      offset += 2
    }
    return true
  }

  /// Fills `bytes` from exactly two digits for each.
  package static func decodeHexadecimal(_ text: UnsafeRawBufferPointer, into bytes: UnsafeMutableRawBufferPointer)
    -> Bool
  {
    guard text.count == 2 * bytes.count else { return false }
    for position in 0..<bytes.count {
      guard let byte = hexadecimalByte(in: text, at: 2 * position) else { return false }
      bytes[position] = byte
    }
    return true
  }

  @inline(__always) private static func hexadecimalByte(in text: UnsafeRawBufferPointer, at offset: Int) -> UInt8? {
    guard let high = Hex.value(text[offset]), let low = Hex.value(text[offset + 1]) else { return nil }
    return high << 4 | low
  }
}
