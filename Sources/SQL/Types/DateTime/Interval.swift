/// A length of time. Months and days are kept apart from the rest, because their lengths vary.
///
/// An infinite interval has the extreme values in its fields, like PostgreSQL 17's. It still differs from the finite interval with those
/// values, which version 15 allows and release 1.1 may have stored.
@usableFromInline package struct Interval: Equatable, Sendable {
  package let months: Int32
  package let days: Int32
  package let microseconds: Int64
  /// 1 or -1 for an infinite interval, and otherwise 0.
  package private(set) var infiniteSign = 0

  package static let zero = Interval(microseconds: 0)

  package init(microseconds: Int64) {
    months = 0
    days = 0
    self.microseconds = microseconds
  }

  /// Throws 22008 if a field does not fit.
  package init(months: Int128, days: Int128, microseconds: Int128) throws {
    guard let months = Int32(exactly: months), let days = Int32(exactly: days),
      let microseconds = Int64(exactly: microseconds)
    else { throw SQLError.outOfRange(.interval) }
    self.months = months
    self.days = days
    self.microseconds = microseconds
  }

  /// `sign` is 1 or -1.
  package init(infiniteWithSign sign: Int) {
    months = sign > 0 ? .max : .min
    days = sign > 0 ? .max : .min
    microseconds = sign > 0 ? .max : .min
    infiniteSign = sign
  }

  /// Returns nil unless the text is `infinity`, with an optional sign.
  init?(infinity text: [UInt8]) {
    guard text.last(where: { !$0.isSpace })?.lowercased.is("y") == true else { return nil }
    var scanner = TextScanner(Array(text.trimmed))
    let isNegative = scanner.takeSign()
    scanner.skipSpaces()
    guard scanner.text[scanner.offset...].elementsEqual("infinity".utf8, by: { $0.lowercased == $1 }) else {
      return nil
    }
    self.init(infiniteWithSign: isNegative ? -1 : 1)
  }

  /// The interval with the same fields that is finite, and the one that is infinite if those are extreme.
  var asFinite: Interval {
    var finite = self
    finite.infiniteSign = 0
    return finite
  }
  var asInfinite: Interval {
    let infinity = Interval(infiniteWithSign: microseconds > 0 ? 1 : -1)
    return infinity.asFinite == self ? infinity : self
  }

  package var isFinite: Bool { infiniteSign == 0 }

  /// Returns the sum of two values with these `infiniteSign`s, or nil if both are finite. Throws 22008 if the infinities are opposite.
  package static func infiniteSum(_ a: Int, _ b: Int) throws -> Interval? {
    guard a != 0 || b != 0 else { return nil }
    guard a + b != 0 else { throw SQLError.outOfRange(.interval) }
    return Interval(infiniteWithSign: (a + b).signum())
  }

  /// The part that is added to a time of day. Throws 22008 for an infinite interval.
  package func timeOfDay() throws -> Int64 {
    guard isFinite else { throw SQLError(.datetimeFieldOverflow, "cannot combine an infinite interval with a time") }
    return microseconds % Microseconds.day
  }

  /// The length in microseconds, with months of 30 days. Intervals are compared by it.
  package var span: Int128 {
    let length = (Int128(months) * 30 + Int128(days)) * Int128(Microseconds.day) + Int128(microseconds)
    return length + Int128(infiniteSign) << 64
  }

  package func adding(_ other: Interval, sign: Int128 = 1) throws -> Interval {
    if let infinity = try Self.infiniteSum(infiniteSign, Int(sign) * other.infiniteSign) { return infinity }
    return try Interval(
      months: Int128(months) + sign * Int128(other.months), days: Int128(days) + sign * Int128(other.days),
      microseconds: Int128(microseconds) + sign * Int128(other.microseconds)
    )
  }

  package func negated() throws -> Interval { try Interval.zero.adding(self, sign: -1) }

  /// Multiplies or divides each field. Fractions of months become days, and fractions of days become time.
  package func scaled(_ scale: (Double) -> Double) throws -> Interval {
    if !isFinite || scale(0).isNaN {
      // The interval or the factor is infinite, or the factor is NaN.
      let result = scale(isFinite ? Double(span.signum()) : Double(infiniteSign) * .infinity)
      guard result.isInfinite else { throw SQLError.outOfRange(.interval) }
      return Interval(infiniteWithSign: result > 0 ? 1 : -1)
    }
    func integer(_ value: Double) throws -> Int128 {
      guard abs(value) < 1e19 else { throw SQLError.outOfRange(.interval) }
      return Int128(value)
    }
    func toMicroseconds(_ value: Double) -> Double { (value * 1e6).rounded(.toNearestOrEven) / 1e6 }
    let months = scale(Double(self.months))
    let days = scale(Double(self.days))
    let carriedDays = toMicroseconds((months - months.rounded(.towardZero)) * 30)
    let dayFraction = days - days.rounded(.towardZero) + carriedDays - carriedDays.rounded(.towardZero)
    var seconds = toMicroseconds(dayFraction * 86_400)
    let extraDays = (seconds / 86_400).rounded(.towardZero)
    seconds -= extraDays * 86_400
    return try Interval(
      months: integer(months), days: integer(days) + integer(extraDays) + integer(carriedDays),
      microseconds: integer((scale(Double(microseconds)) + seconds * 1e6).rounded(.toNearestOrEven))
    )
  }

  /// Converts whole days of time to days, or groups of 30 days to months, or both, and gives the fields the same sign.
  package func justified(hours: Bool, days justifiesDays: Bool) throws -> Interval {
    guard isFinite else { return self }
    var months = Int128(months)
    var days = Int128(days)
    var time = Int128(microseconds)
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
  package func fitted(to modifier: Int32) throws -> Interval {
    guard isFinite else { return self }
    let (fields, precision) = TypeModifier.interval(modifier)
    var months = months
    var days = days
    var time = microseconds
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
}

/// The units of intervals and the fields of dates, with their spellings.
package enum TimeUnit: Int, CaseIterable, Comparable {
  case microsecond, millisecond, second, minute, hour, day, week, month, quarter, year, decade, century, millennium

  /// The name must be in lower case. Only its first ten letters count, as in PostgreSQL.
  package init?(name: String) {
    switch name.utf8.count > 10 ? String(name.prefix(10)) : name {
    case "us", "usec", "usecs", "usecond", "useconds", "microsecon": self = .microsecond
    case "ms", "msec", "msecs", "msecond", "mseconds", "millisecon": self = .millisecond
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
  package var size: Int64 {
    [1, 1_000, 1_000_000, 60_000_000, 3_600_000_000, 1, 7, 1, 3, 12, 120, 1_200, 12_000][rawValue]
  }

  package static func < (a: TimeUnit, b: TimeUnit) -> Bool { a.rawValue < b.rawValue }
}
