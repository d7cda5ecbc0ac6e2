/// A length of time. Months and days are kept apart from the rest, because their lengths vary.
package struct Interval: Equatable, Sendable {
  let months: Int32
  let days: Int32
  let microseconds: Int64

  static let zero = Interval(microseconds: 0)

  init(microseconds: Int64) { (months, days, self.microseconds) = (0, 0, microseconds) }

  /// Throws 22008 if a field does not fit.
  init(months: Int128, days: Int128, microseconds: Int128) throws {
    guard let months = Int32(exactly: months), let days = Int32(exactly: days),
      let microseconds = Int64(exactly: microseconds)
    else { throw SQLError.outOfRange(.interval) }
    (self.months, self.days, self.microseconds) = (months, days, microseconds)
  }

  /// The length in microseconds, with months of 30 days. Intervals are compared by it.
  var span: Int128 { (Int128(months) * 30 + Int128(days)) * Int128(Microseconds.day) + Int128(microseconds) }

  func adding(_ other: Interval, sign: Int128 = 1) throws -> Interval {
    try Interval(
      months: Int128(months) + sign * Int128(other.months), days: Int128(days) + sign * Int128(other.days),
      microseconds: Int128(microseconds) + sign * Int128(other.microseconds))
  }

  func negated() throws -> Interval { try Interval.zero.adding(self, sign: -1) }

  /// Multiplies or divides each field. Fractions of months become days, and fractions of days become time.
  func scaled(_ scale: (Double) -> Double) throws -> Interval {
    func integer(_ value: Double) throws -> Int128 {
      guard abs(value) < 1e19 else { throw SQLError.outOfRange(.interval) }
      return Int128(value)
    }
    func toMicroseconds(_ value: Double) -> Double { (value * 1e6).rounded(.toNearestOrEven) / 1e6 }
    let (months, days) = (scale(Double(self.months)), scale(Double(self.days)))
    let carriedDays = toMicroseconds((months - months.rounded(.towardZero)) * 30)
    let dayFraction = days - days.rounded(.towardZero) + carriedDays - carriedDays.rounded(.towardZero)
    var seconds = toMicroseconds(dayFraction * 86_400)
    let extraDays = (seconds / 86_400).rounded(.towardZero)
    seconds -= extraDays * 86_400
    return try Interval(
      months: integer(months), days: integer(days) + integer(extraDays) + integer(carriedDays),
      microseconds: integer((scale(Double(microseconds)) + seconds * 1e6).rounded(.toNearestOrEven)))
  }

  /// Converts whole days of time to days, or groups of 30 days to months, or both, and gives the fields the same sign.
  func justified(hours: Bool, days justifiesDays: Bool) throws -> Interval {
    var (months, days, time) = (Int128(months), Int128(days), Int128(microseconds))
    let day = Int128(Microseconds.day)
    if hours && justifiesDays {
      (months, days, time) = (span / (30 * day), span % (30 * day) / day, span % day)
    } else if hours {
      (days, time) = (days * day + time).quotientAndRemainder(dividingBy: day)
    } else {
      (months, days) = (months * 30 + days).quotientAndRemainder(dividingBy: 30)
    }
    return try Interval(months: months, days: days, microseconds: time)
  }

  /// Drops the fields below those of a type modifier, and rounds the seconds.
  func fitted(to modifier: Int32) throws -> Interval {
    let (fields, precision) = TypeModifier.interval(modifier)
    var (months, days, time) = (months, days, microseconds)
    switch fields.smallest {
    case "year": (months, days, time) = (months / 12 * 12, 0, 0)
    case "month": (days, time) = (0, 0)
    case "day": time = 0
    case "hour": time -= time % Microseconds.hour
    case "minute": time -= time % Microseconds.minute
    default: time = try TypeModifier.round(time, digits: precision ?? 6, .interval)
    }
    return try Interval(months: Int128(months), days: Int128(days), microseconds: Int128(time))
  }

  /// The text in the interval style `postgres`, such as `1 year 2 mons -3 days +04:05:06`.
  var text: [UInt8] {
    var (out, followsNegative) = ([UInt8](), false)
    for (value, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")] where value != 0 {
      out.append(
        "\(out.isEmpty ? "" : " ")\(followsNegative && value > 0 ? "+" : "")\(value) \(unit)\(value == 1 ? "" : "s")")
      followsNegative = value < 0
    }
    guard microseconds != 0 || out.isEmpty else { return out }
    out.append("\(out.isEmpty ? "" : " ")\(microseconds < 0 ? "-" : followsNegative ? "+" : "")")
    DateTimeValue.appendTime(microseconds.magnitude, to: &out)
    return out
  }
}

/// The units of intervals and the fields of dates, with their spellings.
enum TimeUnit: Int, CaseIterable, Comparable {
  case microsecond, millisecond, second, minute, hour, day, week, month, quarter, year, decade, century, millennium

  init?(name: String) {
    switch name {
    case "us", "usec", "usecs", "usecond", "useconds", "microsecond", "microseconds", "microsecon": self = .microsecond
    case "ms", "msec", "msecs", "msecond", "mseconds", "millisecond", "milliseconds", "millisecon": self = .millisecond
    case "s", "sec", "secs", "second", "seconds": self = .second
    case "m", "min", "mins", "minute", "minutes": self = .minute
    case "h", "hr", "hrs", "hour", "hours": self = .hour
    case "d", "day", "days": self = .day
    case "w", "week", "weeks": self = .week
    case "mon", "mons", "month", "months": self = .month
    case "qtr", "quarter": self = .quarter
    case "y", "yr", "yrs", "year", "years": self = .year
    case "dec", "decs", "decade", "decades": self = .decade
    case "c", "cent", "century", "centuries": self = .century
    case "mil", "mils", "millennium", "millennia": self = .millennium
    default: return nil
    }
  }

  /// The length in microseconds up to hours, in days up to weeks, and otherwise in months.
  var size: Int64 { [1, 1_000, 1_000_000, 60_000_000, 3_600_000_000, 1, 7, 1, 3, 12, 120, 1_200, 12_000][rawValue] }

  static func < (a: TimeUnit, b: TimeUnit) -> Bool { a.rawValue < b.rawValue }
}

/// Parses intervals: quantities with units, the forms of the SQL standard, and the durations of ISO 8601.
struct IntervalParser {
  private var scanner: TextScanner
  private let original: [UInt8]
  private var months: Int128 = 0
  private var days: Int128 = 0
  private var time: Int128 = 0
  private var seen: Set<TimeUnit> = []

  /// A number without a unit has that of the last field in `modifier`. Throws 22007 or 22015.
  static func parse(_ text: [UInt8], modifier: Int32) throws -> Interval {
    var parser = IntervalParser(text)
    guard (1...256).contains(parser.scanner.text.count) else { throw parser.badSyntax }
    if parser.scanner.take("P") {
      try parser.parseDuration()
    } else {
      try parser.parseQuantities(TypeModifier.interval(modifier).fields)
    }
    guard !parser.seen.isEmpty else { throw parser.badSyntax }
    guard let result = try? Interval(months: parser.months, days: parser.days, microseconds: parser.time) else {
      throw parser.overflow
    }
    return result
  }

  private init(_ text: [UInt8]) { (scanner, original) = (TextScanner(Array(text.trimmed)), text) }

  private var badSyntax: SQLError {
    SQLError(.invalidDatetimeFormat, "invalid input syntax for type interval: \"\(String(utf8: original))\"")
  }

  private var overflow: SQLError {
    SQLError(.intervalFieldOverflow, "interval field value out of range: \"\(String(utf8: original))\"")
  }

  private typealias Quantity = (sign: Int128, whole: Int128, fraction: Double)

  private mutating func takeQuantity() throws -> Quantity {
    let sign: Int128 = scanner.takeSign() ? -1 : 1
    scanner.skipSpaces()
    let whole = scanner.take(while: \.isDigit)
    let fraction = scanner.take(".") ? scanner.take(while: \.isDigit) : []
    guard whole.count + fraction.count > 0 else { throw badSyntax }
    guard let number = Int64("0" + String(utf8: whole)) else { throw overflow }
    return (sign, Int128(number), Double("0." + String(utf8: fraction) + "0") ?? 0)
  }

  private mutating func add(_ quantity: Quantity, _ unit: TimeUnit) throws {
    guard unit != .quarter, seen.insert(unit).inserted else { throw badSyntax }
    let (sign, whole) = (quantity.sign, quantity.sign * quantity.whole * Int128(unit.size))
    var fraction = quantity.fraction * Double(unit.size)
    if unit > .month { return months += whole + sign * Int128(fraction.rounded(.toNearestOrEven)) }
    if unit == .month { (months, fraction) = (months + whole, fraction * 30) }
    if unit >= .day {
      days += (unit == .month ? 0 : whole) + sign * Int128(fraction)
      fraction = (fraction - fraction.rounded(.towardZero)) * Double(Microseconds.day)
    }
    time +=
      (unit >= .day ? 0 : whole) + sign * Int128(fraction - fraction.rounded(.down) > 0.5 ? fraction + 1 : fraction)
  }

  private mutating func parseDuration() throws {
    var isTime = false
    while !scanner.isAtEnd {
      if scanner.take("T") { isTime = true }
      let quantity = try takeQuantity()
      let units: [Unicode.Scalar: TimeUnit] =
        isTime ? ["H": .hour, "M": .minute, "S": .second] : ["Y": .year, "M": .month, "W": .week, "D": .day]
      guard let unit = units[Unicode.Scalar(scanner.next)] else { throw badSyntax }
      scanner.offset += 1
      try add(quantity, unit)
    }
  }

  private mutating func parseQuantities(_ fields: IntervalFields) throws {
    _ = scanner.take("@")
    while true {
      _ = scanner.take { $0.isSpace || $0.is(",") }
      guard !scanner.isAtEnd else { return }
      if scanner.next.isLetter {
        guard takeWord() == "ago", scanner.isAtEnd else { throw badSyntax }
        return (months, days, time) = (-months, -days, -time)
      }
      let quantity = try takeQuantity()
      if scanner.take(":") {
        try takeClock(first: quantity, startsWithMinutes: fields == [.minute, .second])
      } else if scanner.next.is("-"), scanner.peek(1).isDigit {
        scanner.offset += 1
        guard let count = scanner.takeNumber(), count < 12 else { throw overflow }
        try add(quantity, .year)
        try add((quantity.sign, Int128(count), 0), .month)
      } else {
        try add(quantity, takeUnit(default: fields.smallest))
      }
    }
  }

  private mutating func takeWord() -> String { String(utf8: scanner.take(while: \.isLetter)).asciiLowercased }

  /// A number without a unit counts days if a time follows it.
  private mutating func takeUnit(default name: String) throws -> TimeUnit {
    scanner.skipSpaces()
    let start = scanner.offset
    var word = takeWord()
    if word.isEmpty || word == "ago" {
      scanner.offset = start
      word = scanner.isAtEnd || word == "ago" ? name : "day"
      guard word == name || scanner.text[start...].contains(UInt8(ascii: ":")) || name == "hour" else {
        throw badSyntax
      }
    }
    guard let unit = TimeUnit(name: word) else { throw badSyntax }
    return unit
  }

  private mutating func takeClock(first: Quantity, startsWithMinutes: Bool) throws {
    var parts = [first]
    repeat {
      guard scanner.next.isDigit, parts.count < 3 else { throw badSyntax }
      parts.append(try takeQuantity())
    } while scanner.take(":")
    if parts.count == 2 { parts.insert((1, 0, 0), at: startsWithMinutes || parts[1].fraction != 0 ? 0 : 2) }
    guard parts[1].whole < 60, parts[2].whole <= 60 else { throw overflow }
    for (part, unit) in zip(parts, [TimeUnit.hour, .minute, .second]) {
      try add((first.sign, part.whole, part.fraction), unit)
    }
  }
}
