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

  /// Adds months. A day that the new month lacks becomes its last day.
  func adding(months: Int) -> CivilDate {
    let (years, index) = (month - 1 + months).floorDivided(by: 12)
    var date = CivilDate(year: year + years, month: index + 1, day: day)
    date.day = min(day, date.daysInMonth)
    return date
  }

  func append(to out: inout [UInt8]) {
    out.append(number: displayYear, width: 4)
    for part in [month, day] {
      out.append("-")
      out.append(number: part, width: 2)
    }
  }
}

/// Range checks, arithmetic and output of dates and timestamps.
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
      result = try zone.absolute(self.timestamp(days: date.adding(months: Int(months)).days + Int64(days), time: time))
    }
    return try self.timestamp(Int128(result) + Int128(interval.microseconds))
  }

  /// Appends `hh:mm:ss` with as many fractional digits as necessary.
  static func appendTime(_ microseconds: UInt64, to out: inout [UInt8]) {
    let seconds = microseconds / 1_000_000
    for (position, part) in [seconds / 3600, seconds / 60 % 60, seconds % 60].enumerated() {
      if position > 0 { out.append(":") }
      out.append(number: part, width: 2)
    }
    guard microseconds % 1_000_000 != 0 else { return }
    out.append(".")
    out.append(number: microseconds % 1_000_000, width: 6)
    while out.last == 0x30 { out.removeLast() }
  }

  /// Appends `+hh`, with minutes and seconds if necessary.
  static func appendOffset(seconds: Int, forcingMinutes: Bool = false, to out: inout [UInt8]) {
    out.append(seconds < 0 ? "-" : "+")
    out.append(number: abs(seconds) / 3600, width: 2)
    for (part, isShown) in [
      (abs(seconds) / 60 % 60, forcingMinutes || seconds % 3600 != 0), (abs(seconds) % 60, seconds % 60 != 0),
    ]
    where isShown {
      out.append(":")
      out.append(number: part, width: 2)
    }
  }

  /// Returns the ISO form of a date or a timestamp. JSON uses a `T` between the date and the time.
  static func format(_ value: Int64, as type: SQLType, in zone: SQLTimeZone, forJSON: Bool = false) -> [UInt8] {
    guard !value.isInfiniteTime else { return Array((value < 0 ? "-infinity" : "infinity").utf8) }
    let (date, time) =
      type == .date ? (CivilDate(days: value), 0) : split(type == .timestamp ? value : zone.local(value))
    var out: [UInt8] = []
    date.append(to: &out)
    if type != .date {
      out.append(forJSON ? "T" : " ")
      appendTime(UInt64(time), to: &out)
    }
    if type == .timestamptz { appendOffset(seconds: zone.offset(at: value), forcingMinutes: forJSON, to: &out) }
    if date.year <= 0 { out.append(" BC") }
    return out
  }
}
