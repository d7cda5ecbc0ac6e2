// Dates count days, and timestamps count microseconds, from 2000-01-01 in the proleptic Gregorian calendar.

extension Int64 {
  var isInfiniteTime: Bool { self == .min || self == .max }
}

/// Lengths of time in microseconds.
enum Microseconds {
  static let second: Int64 = 1_000_000
  static let minute: Int64 = 60 * second
  static let hour: Int64 = 60 * minute
  static let day: Int64 = 24 * hour
  /// From 1970 to 2000.
  static let unixEpoch: Int64 = 946_684_800 * second
}

/// A day of the calendar. The year 0 is 1 BC.
struct CivilDate {
  var year: Int
  var month: Int
  var day: Int

  static let monthNames = [
    "January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November",
    "December",
  ]
  static let dayNames = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"]
  /// The Julian day number of 2000-01-01.
  static let julianEpoch: Int64 = 2_451_545

  init(year: Int, month: Int, day: Int) { (self.year, self.month, self.day) = (year, month, day) }

  /// The conversions follow Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms".
  init(days: Int64) {
    let (era, dayOfEra) = (Int(days) + 730_425).floorDivided(by: 146_097)
    let yearOfEra = (dayOfEra - dayOfEra / 1460 + dayOfEra / 36524 - dayOfEra / 146_096) / 365
    let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
    let sinceMarch = (5 * dayOfYear + 2) / 153
    (month, day) = ((sinceMarch + 2) % 12 + 1, dayOfYear - (153 * sinceMarch + 2) / 5 + 1)
    year = era * 400 + yearOfEra + (month <= 2 ? 1 : 0)
  }

  var days: Int64 {
    let (era, yearOfEra) = (year - (month <= 2 ? 1 : 0)).floorDivided(by: 400)
    let dayOfYear = (153 * ((month + 9) % 12) + 2) / 5 + day - 1
    let dayOfEra = yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear
    return Int64(era * 146_097 + dayOfEra - 730_425)
  }

  var daysInMonth: Int {
    guard month == 2 else { return [4, 6, 9, 11].contains(month) ? 30 : 31 }
    return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) ? 29 : 28
  }

  var isValid: Bool { abs(year) <= Int32.max && (1...12).contains(month) && day >= 1 && day <= daysInMonth }
  /// The year within its era.
  var displayYear: Int { year > 0 ? year : 1 - year }
  /// 0 for Sunday.
  var weekday: Int { Int((days + 6).floorDivided(by: 7).remainder) }
  var isoWeekday: Int { (weekday + 6) % 7 + 1 }
  var dayOfYear: Int { Int(days - CivilDate(year: year, month: 1, day: 1).days) + 1 }

  /// The week of ISO 8601, which belongs to the year of its Thursday.
  var isoWeek: (year: Int, week: Int) {
    let thursday = CivilDate(days: days + 4 - Int64(isoWeekday))
    return (thursday.year, (thursday.dayOfYear + 6) / 7)
  }

  /// The Monday that starts a week of ISO 8601. The first week is the one with 4 January.
  init(isoYear: Int, week: Int) {
    let fourth = CivilDate(year: isoYear, month: 1, day: 4)
    self.init(days: fourth.days + Int64(1 - fourth.isoWeekday + 7 * (week - 1)))
  }

  /// Adds months. A day that the new month lacks becomes its last day.
  func adding(months: Int) -> CivilDate {
    let (years, index) = (month - 1 + months).floorDivided(by: 12)
    var date = CivilDate(year: year + years, month: index + 1, day: day)
    date.day = min(day, date.daysInMonth)
    return date
  }
}

/// Range checks and arithmetic of dates and timestamps.
enum DateTimeValue {
  private static let dates = -CivilDate.julianEpoch..<2_145_031_949
  private static let timestamps: Range<Int64> = -211_813_488_000_000_000..<9_223_371_331_200_000_000

  /// Throws 22008 unless the date lies between 4714 BC and 5874897 AD.
  static func date(_ days: Int64) throws -> Int64 {
    guard dates.contains(days) else { throw SQLError.outOfRange(.date) }
    return days
  }

  /// Throws 22008 unless the timestamp lies between 4714 BC and 294276 AD.
  static func timestamp(_ microseconds: Int128) throws -> Int64 {
    guard let value = Int64(exactly: microseconds), timestamps.contains(value) else {
      throw SQLError.outOfRange(.timestamp)
    }
    return value
  }

  static func timestamp(days: Int64, time: Int64 = 0) throws -> Int64 {
    days.isInfiniteTime ? days : try timestamp(Int128(days) * Int128(Microseconds.day) + Int128(time))
  }

  static func split(_ timestamp: Int64) -> (date: CivilDate, time: Int64) {
    let (days, time) = timestamp.floorDivided(by: Microseconds.day)
    return (CivilDate(days: days), time)
  }

  /// Adds an interval. Months and days are added to the local time in `zone`, and the rest to the absolute time.
  static func add(_ interval: Interval, to timestamp: Int64, in zone: SQLTimeZone) throws -> Int64 {
    guard !timestamp.isInfiniteTime else { return timestamp }
    var result = timestamp
    for (months, days) in [(interval.months, 0), (0, interval.days)] where months != 0 || days != 0 {
      let (date, time) = split(zone.local(result))
      result = try zone.absolute(days: date.adding(months: Int(months)).days + Int64(days), time: time)
    }
    return try self.timestamp(Int128(result) + Int128(interval.microseconds))
  }
}
