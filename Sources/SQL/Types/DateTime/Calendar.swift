// Dates count days, and timestamps count microseconds, from 2000-01-01 in the proleptic Gregorian calendar.

import FSEncoding

extension Int64 {
  @inlinable package var isInfiniteTime: Bool { self == .min || self == .max }
}

/// Lengths of time in microseconds.
@usableFromInline package enum Microseconds {
  @inlinable package static var second: Int64 { 1_000_000 }
  @inlinable package static var minute: Int64 { 60 * second }
  @inlinable package static var hour: Int64 { 60 * minute }
  @inlinable package static var day: Int64 { 24 * hour }
  /// From 1970 to 2000.
  @inlinable package static var unixEpoch: Int64 { 946_684_800 * second }
}

/// A day of the calendar. The year 0 is 1 BC.
package struct CivilDate {
  package var year: Int
  package var month: Int
  package var day: Int

  package static let monthNames = [
    "January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November",
    "December",
  ]
  package static let dayNames = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"]
  /// The Julian day number of 2000-01-01.
  package static let julianEpoch: Int64 = 2_451_545
  /// The days from 1970-01-01 to 2000-01-01.
  private static var daysSince1970: Int64 { 10_957 }

  package init(year: Int, month: Int, day: Int) {
    self.year = year
    self.month = month
    self.day = day
  }

  package init(days: Int64) {
    let date = GregorianCalendar.date(days: days + Self.daysSince1970)
    self.init(year: date.year, month: date.month, day: date.day)
  }

  package var days: Int64 { GregorianCalendar.days(year: year, month: month, day: day) - Self.daysSince1970 }

  package var daysInMonth: Int { GregorianCalendar.daysInMonth(year: year, month: month) }

  package var isValid: Bool { abs(year) <= Int32.max && (1...12).contains(month) && day >= 1 && day <= daysInMonth }
  /// The year within its era.
  package var displayYear: Int { year > 0 ? year : 1 - year }
  /// 0 for Sunday.
  package var weekday: Int { Int((days + 6).floorDivided(by: 7).remainder) }
  package var isoWeekday: Int { (weekday + 6) % 7 + 1 }
  package var dayOfYear: Int { Int(days - CivilDate(year: year, month: 1, day: 1).days) + 1 }

  /// The week of ISO 8601, which belongs to the year of its Thursday.
  package var isoWeek: (year: Int, week: Int) {
    let thursday = CivilDate(days: days + 4 - Int64(isoWeekday))
    return (thursday.year, (thursday.dayOfYear + 6) / 7)
  }

  /// The Monday that starts a week of ISO 8601. The first week is the one with 4 January.
  package init(isoYear: Int, week: Int) {
    let fourth = CivilDate(year: isoYear, month: 1, day: 4)
    self.init(days: fourth.days + Int64(1 - fourth.isoWeekday + 7 * (week - 1)))
  }

  /// Adds months. A day that the new month lacks becomes its last day.
  package func adding(months: Int) -> CivilDate {
    let (years, index) = (month - 1 + months).floorDivided(by: 12)
    var date = CivilDate(year: year + years, month: index + 1, day: day)
    date.day = min(day, date.daysInMonth)
    return date
  }
}

/// Range checks and arithmetic of dates and timestamps.
package enum DateTimeValue {
  package static let dates: Range<Int64> = -CivilDate.julianEpoch..<2_145_031_949
  package static let timestamps: Range<Int64> = -211_813_488_000_000_000..<9_223_371_331_200_000_000

  /// Throws 22008 unless the date lies between 4714 BC and 5874897 AD.
  package static func date(_ days: Int64) throws -> Int64 {
    guard dates.contains(days) else { throw SQLError.outOfRange(.date) }
    return days
  }

  /// Throws 22008 unless the timestamp lies between 4714 BC and 294276 AD.
  package static func timestamp(_ microseconds: Int128) throws -> Int64 {
    guard let value = Int64(exactly: microseconds), timestamps.contains(value) else {
      throw SQLError.outOfRange(.timestamp)
    }
    return value
  }

  package static func timestamp(days: Int64, time: Int64 = 0) throws -> Int64 {
    days.isInfiniteTime ? days : try timestamp(Int128(days) * Int128(Microseconds.day) + Int128(time))
  }

  package static func split(_ timestamp: Int64) -> (date: CivilDate, time: Int64) {
    let (days, time) = timestamp.floorDivided(by: Microseconds.day)
    return (CivilDate(days: days), time)
  }

  /// Adds an interval. Months and days are added to the local time in `zone`, and the rest to the absolute time.
  package static func add(_ interval: Interval, to timestamp: Int64, in zone: SQLTimeZone) throws -> Int64 {
    guard interval.isFinite else {
      let infinity: Int64 = interval.infiniteSign > 0 ? .max : .min
      guard !timestamp.isInfiniteTime || timestamp == infinity else { throw SQLError.outOfRange(.timestamp) }
      return infinity
    }
    guard !timestamp.isInfiniteTime else { return timestamp }
    var result = timestamp
    for (months, days) in [(interval.months, 0), (0, interval.days)] where months != 0 || days != 0 {
      let (date, time) = split(zone.local(result))
      result = try zone.absolute(days: date.adding(months: Int(months)).days + Int64(days), time: time)
    }
    return try self.timestamp(Int128(result) + Int128(interval.microseconds))
  }
}
