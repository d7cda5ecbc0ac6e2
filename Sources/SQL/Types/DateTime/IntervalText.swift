/// The output of an interval in the four styles. The months, the days and the time can each have their own sign.
package struct IntervalText {
  private let years: Int64
  private let months: Int64
  private let days: Int64
  /// In microseconds.
  private let time: Int64
  private var out: [UInt8] = []

  package static func format(_ interval: Interval, style: IntervalStyle) -> [UInt8] {
    guard interval.isFinite else { return Array((interval.infiniteSign > 0 ? "infinity" : "-infinity").utf8) }
    var text = IntervalText(
      years: Int64(interval.months / 12), months: Int64(interval.months % 12), days: Int64(interval.days),
      time: interval.microseconds)
    switch style {
    case .postgres: text.writePostgres()
    case .verbose: text.writeVerbose()
    case .sqlStandard: text.writeSQLStandard()
    case .iso8601: text.writeISO8601()
    }
    return text.out
  }

  private init(years: Int64, months: Int64, days: Int64, time: Int64) {
    self.years = years
    self.months = months
    self.days = days
    self.time = time
  }

  private var hours: Int64 { time / Microseconds.hour }
  private var minutes: Int64 { time / Microseconds.minute % 60 }
  /// The seconds with their fraction.
  private var microseconds: Int64 { time % Microseconds.minute }
  private var nonzeroParts: [Int64] { [years, months, days, time].filter { $0 != 0 } }

  /// A positive field that follows a negative one has a plus sign.
  private mutating func writePostgres() {
    var plus = ""
    for (value, unit) in [(years, "year"), (months, "mon"), (days, "day")] where value != 0 {
      out.append("\(out.isEmpty ? "" : " ")\(value > 0 ? plus : "")\(value) \(unit)\(value == 1 ? "" : "s")")
      plus = value < 0 ? "+" : ""
    }
    guard time != 0 || out.isEmpty else { return }
    out.append("\(out.isEmpty ? "" : " ")\(time < 0 ? "-" : plus)")
    DateTimeText.appendTime(time.magnitude, to: &out)
  }

  /// If the first field is negative, all signs are inverted and `ago` follows.
  private mutating func writeVerbose() {
    guard let sign = nonzeroParts.first?.signum() else { return out.append("@ 0") }
    out.append("@")
    for (value, unit) in [(years, "year"), (months, "mon"), (days, "day"), (hours, "hour"), (minutes, "min")]
    where value != 0 {
      out.append(" \(sign * value) \(unit)\(sign * value == 1 ? "" : "s")")
    }
    if microseconds != 0 {
      out.append(sign * microseconds < 0 ? " -" : " ")
      DateTimeText.appendSeconds(microseconds.magnitude, to: &out)
      out.append(abs(microseconds) == Microseconds.second ? " sec" : " secs")
    }
    if sign < 0 { out.append(" ago") }
  }

  /// The standard has one sign, and either years and months or days and a time. Other values show three signed parts.
  private mutating func writeSQLStandard() {
    guard let sign = nonzeroParts.first?.signum() else { return out.append("0") }
    let hasMonths = years != 0 || months != 0
    if hasMonths && (days != 0 || time != 0) || nonzeroParts.contains(where: { $0.signum() != sign }) {
      out.append("\(years < 0 || months < 0 ? "-" : "+")\(abs(years))-\(abs(months))")
      out.append(" \(days < 0 ? "-" : "+")\(abs(days)) \(time < 0 ? "-" : "+")")
    } else {
      if sign < 0 { out.append("-") }
      guard !hasMonths else { return out.append("\(abs(years))-\(abs(months))") }
      if days != 0 { out.append("\(abs(days)) ") }
    }
    DateTimeText.appendTime(time.magnitude, hourWidth: 1, to: &out)
  }

  private mutating func writeISO8601() {
    guard !nonzeroParts.isEmpty else { return out.append("PT0S") }
    out.append("P")
    for (value, unit) in [(years, "Y"), (months, "M"), (days, "D")] where value != 0 { out.append("\(value)\(unit)") }
    if time != 0 { out.append("T") }
    for (value, unit) in [(hours, "H"), (minutes, "M")] where value != 0 { out.append("\(value)\(unit)") }
    guard microseconds != 0 else { return }
    if microseconds < 0 { out.append("-") }
    DateTimeText.appendSeconds(microseconds.magnitude, to: &out)
    out.append("S")
  }
}
