/// The output of dates, times and timestamps.
package enum DateTimeText {
  /// Formats a date or a timestamp. JSON uses the ISO format with a `T` between the date and the time.
  package static func format(
    _ value: Int64, as type: SQLType, in zone: SQLTimeZone, style: DateStyle = DateStyle(), forJSON: Bool = false
  ) -> [UInt8] {
    guard !value.isInfiniteTime else { return Array((value < 0 ? "-infinity" : "infinity").utf8) }
    let (date, time) =
      type == .date ? (CivilDate(days: value), 0) : DateTimeValue.split(type == .timestamp ? value : zone.local(value))
    var out: [UInt8] = []
    if type == .date {
      append(date, style: style, to: &out)
    } else if style.format == .postgres {
      appendInWords(date, time: time, order: style.order, to: &out)
    } else {
      append(date, style: style, to: &out)
      out.append(forJSON ? "T" : " ")
      appendTime(UInt64(time), to: &out)
    }
    if type == .timestamptz, style.format == .iso {
      appendOffset(seconds: zone.offset(at: value), forcingMinutes: forJSON, to: &out)
    } else if type == .timestamptz {
      out.append(" \(zone.type(at: value).abbreviation.truncated(toBytes: 10))")
    }
    if date.year <= 0 { out.append(" BC") }
    return out
  }

  private static func append(_ date: CivilDate, style: DateStyle, to out: inout [UInt8]) {
    let separator = UInt8(ascii: style.format == .sql ? "/" : style.format == .german ? "." : "-")
    let isISO = style.format == .iso
    let isDayFirst = style.format == .german || !isISO && style.order == .dayFirst
    if isISO {
      out.append(number: date.displayYear, width: 4)
      out.append(separator)
    }
    out.append(number: isDayFirst ? date.day : date.month, width: 2)
    out.append(separator)
    out.append(number: isDayFirst ? date.month : date.day, width: 2)
    if !isISO {
      out.append(separator)
      out.append(number: date.displayYear, width: 4)
    }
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
    out.append(seconds < 0 ? "-" : "+")
    out.append(number: abs(seconds) / 3600, width: 2)
    guard forcingMinutes || seconds % 3600 != 0 else { return }
    out.append(":")
    out.append(number: abs(seconds) / 60 % 60, width: 2)
    guard seconds % 60 != 0 else { return }
    out.append(":")
    out.append(number: abs(seconds) % 60, width: 2)
  }
}
