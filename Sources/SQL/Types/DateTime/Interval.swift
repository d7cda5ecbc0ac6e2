/// A length of time. Months and days are kept apart from the rest, because their lengths vary.
@usableFromInline package struct Interval: Equatable, Sendable {
  package let months: Int32
  package let days: Int32
  package let microseconds: Int64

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

  /// The length in microseconds, with months of 30 days. Intervals are compared by it.
  package var span: Int128 { (Int128(months) * 30 + Int128(days)) * Int128(Microseconds.day) + Int128(microseconds) }

  package func adding(_ other: Interval, sign: Int128 = 1) throws -> Interval {
    try Interval(
      months: Int128(months) + sign * Int128(other.months), days: Int128(days) + sign * Int128(other.days),
      microseconds: Int128(microseconds) + sign * Int128(other.microseconds))
  }

  package func negated() throws -> Interval { try Interval.zero.adding(self, sign: -1) }

  /// Multiplies or divides each field. Fractions of months become days, and fractions of days become time.
  package func scaled(_ scale: (Double) -> Double) throws -> Interval {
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
      microseconds: integer((scale(Double(microseconds)) + seconds * 1e6).rounded(.toNearestOrEven)))
  }

  /// Converts whole days of time to days, or groups of 30 days to months, or both, and gives the fields the same sign.
  package func justified(hours: Bool, days justifiesDays: Bool) throws -> Interval {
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
