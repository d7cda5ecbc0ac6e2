import FSEncoding

/// The output of dates, times and timestamps.
package enum DateTimeText {
  /// Formats a date or a timestamp. JSON uses the ISO format with a `T` between the date and the time.
  package static func format(
    _ value: Int64, as type: SQLType, in zone: SQLTimeZone, style: DateStyle = DateStyle(), forJSON: Bool = false
  ) -> [UInt8] {
    var out: [UInt8] = []
    append(value, as: type, in: zone, style: style, forJSON: forJSON, to: &out)
    return out
  }

  /// Like `format`.
  static func append(
    _ value: Int64, as type: SQLType, in zone: SQLTimeZone, style: DateStyle = DateStyle(), forJSON: Bool = false,
    to out: inout [UInt8]
  ) {
    guard style.format != .iso, !value.isInfiniteTime else {
      return out.appendFields(bytesMax: isoBytesMax) { writeISO(value, as: type, in: zone, forJSON: forJSON, to: &$0) }
    }
    let (date, time) =
      type == .date ? (CivilDate(days: value), 0) : DateTimeValue.split(type == .timestamp ? value : zone.local(value))
    if type == .date {
      append(date, style: style, to: &out)
    } else if style.format == .postgres {
      appendInWords(date, time: time, order: style.order, to: &out)
    } else {
      append(date, style: style, to: &out)
      out.append(" ")
      appendTime(UInt64(time), to: &out)
    }
    if type == .timestamptz { out.append(" \(zone.type(at: value).abbreviation.truncated(toBytes: 10))") }
    if date.year <= 0 { out.append(" BC") }
  }

  /// The space that `writeISO` needs.
  static var isoBytesMax: Int { 56 }

  static func writeISO(
    _ value: Int64, as type: SQLType, in zone: SQLTimeZone, forJSON: Bool = false, to fields: inout FieldWriter
  ) {
    guard !value.isInfiniteTime else { return fields.writeBytes(value < 0 ? "-infinity" : "infinity") }
    let offset = type == .timestamptz ? zone.offset(at: value) : 0
    let (date, time) =
      type == .date ? (CivilDate(days: value), 0) : DateTimeValue.split(value + Int64(offset) * Microseconds.second)
    fields.writeDecimal(UInt64(date.displayYear), width: 4)
    write("-", date.month, to: &fields)
    write("-", date.day, to: &fields)
    if type != .date {
      let seconds = Int(time / 1_000_000)
      write(forJSON ? "T" : " ", seconds / 3_600, to: &fields)
      write(":", seconds / 60 % 60, to: &fields)
      write(":", seconds % 60, to: &fields)
      var fraction = time % 1_000_000
      if fraction > 0 { fields.write(UInt8(ascii: ".")) }
      while fraction > 0 {
        fields.write(UInt8(0x30 + fraction / 100_000))
        fraction = fraction % 100_000 * 10
      }
    }
    if type == .timestamptz { writeOffset(seconds: offset, forcingMinutes: forJSON, to: &fields) }
    if date.year <= 0 { fields.writeBytes(" BC") }
  }

  /// Writes a separator and two digits.
  @inline(__always) private static func write(_ separator: Unicode.Scalar, _ number: Int, to fields: inout FieldWriter)
  {
    fields.write(UInt8(ascii: separator))
    fields.write(UInt16(truncatingIfNeeded: 0x3030 &+ number / 10 &+ (number % 10) << 8))
  }

  /// Appends a date in a style other than ISO.
  private static func append(_ date: CivilDate, style: DateStyle, to out: inout [UInt8]) {
    let separator = UInt8(ascii: style.format == .sql ? "/" : style.format == .german ? "." : "-")
    let isDayFirst = style.format == .german || style.order == .dayFirst
    out.append(number: isDayFirst ? date.day : date.month, width: 2)
    out.append(separator)
    out.append(number: isDayFirst ? date.month : date.day, width: 2)
    out.append(separator)
    out.append(number: date.displayYear, width: 4)
  }

  /// Appends `Tue Mar 05 07:08:09 2024`.
  private static func appendInWords(_ date: CivilDate, time: Int64, order: DateStyle.Order, to out: inout [UInt8]) {
    let month = CivilDate.monthNames[date.month - 1].prefix(3)
    out.append("\(CivilDate.dayNames[date.weekday].prefix(3)) ")
    if order != .dayFirst { out.append("\(month) ") }
    out.append(number: date.day, width: 2)
    out.append(order == .dayFirst ? " \(month) " : " ")
    appendTime(UInt64(time), to: &out)
    out.append(" ")
    out.append(number: date.displayYear, width: 4)
  }

  /// Appends `hh:mm:ss` with as many fractional digits as necessary.
  static func appendTime(_ microseconds: UInt64, hourWidth: Int = 2, to out: inout [UInt8]) {
    let minutes = microseconds / 60_000_000
    out.append(number: minutes / 60, width: hourWidth)
    out.append(":")
    out.append(number: minutes % 60, width: 2)
    out.append(":")
    appendSeconds(microseconds % 60_000_000, width: 2, to: &out)
  }

  /// Appends a number of seconds with as many fractional digits as necessary.
  static func appendSeconds(_ microseconds: UInt64, width: Int = 1, to out: inout [UInt8]) {
    out.append(number: microseconds / 1_000_000, width: width)
    guard microseconds % 1_000_000 != 0 else { return }
    out.append(".")
    out.append(number: microseconds % 1_000_000, width: 6)
    while out.last == UInt8(ascii: "0") { out.removeLast() }
  }

  /// Appends `+hh`, with minutes and seconds if necessary.
  static func appendOffset(seconds: Int, forcingMinutes: Bool = false, to out: inout [UInt8]) {
    out.appendFields(bytesMax: isoBytesMax) { writeOffset(seconds: seconds, forcingMinutes: forcingMinutes, to: &$0) }
  }

  private static func writeOffset(seconds: Int, forcingMinutes: Bool, to fields: inout FieldWriter) {
    fields.write(UInt8(ascii: seconds < 0 ? "-" : "+"))
    fields.writeDecimal(UInt64(abs(seconds) / 3_600), width: 2)
    if forcingMinutes || seconds % 3_600 != 0 { write(":", abs(seconds) / 60 % 60, to: &fields) }
    if seconds % 60 != 0 { write(":", abs(seconds) % 60, to: &fields) }
  }
}
