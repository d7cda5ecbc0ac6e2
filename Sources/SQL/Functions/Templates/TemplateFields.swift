import FSSQLTypes

/// The numbers that `DateTimeTemplateReader` has read, and the rules that combine them into a date and a time.
///
/// As in PostgreSQL, a field that is zero counts as missing, and a missing field has its smallest value. Each number was
/// read as 32 bits, so no computation here overflows.
struct TemplateFields {
  typealias Slot = WritableKeyPath<TemplateFields, Int>

  struct Value {
    /// Since 2000-01-01.
    let days: Int64
    /// Microseconds since midnight.
    let time: Int64
    /// Seconds east of Greenwich, if the text has an offset.
    let offset: Int?
    /// The digits to which the seconds are rounded.
    let precision: Int
  }

  private enum Convention { case gregorian, isoWeek }

  var century = 0
  var year = 0
  /// 1 for BC.
  var beforeChrist = 0
  var month = 0
  var weekOfYear = 0
  var weekOfMonth = 0
  var dayOfYear = 0
  var day = 0
  /// 1 for Sunday.
  var weekday = 0
  var julianDay = 0
  var hour = 0
  /// 1 for PM.
  var afternoon = 0
  var minute = 0
  var second = 0
  var secondOfDay = 0
  var millisecond = 0
  var microsecond = 0
  var offsetSign: Int?
  var offsetHours = 0
  var offsetMinutes = 0

  private var convention: Convention?
  private var yearDigits = 0
  private var uses12HourClock = false
  private var precision = 6

  /// Records what the use of a pattern implies. Throws 22007 if it does not go with the earlier ones.
  mutating func note(_ pattern: DateTimeTemplate.Pattern) throws {
    switch pattern {
    case .hour12, .meridiem: uses12HourClock = true
    case .fraction(let digits): precision = digits
    case .year(let digits):
      yearDigits = digits
      try install(.gregorian)
    case .yearWithComma:
      yearDigits = 4
      try install(.gregorian)
    case .isoYear(let digits):
      yearDigits = digits
      try install(.isoWeek)
    case .month, .monthName, .romanMonth, .weekOfYear, .weekOfMonth, .dayOfYear, .day, .weekday: try install(.gregorian)
    case .isoWeek, .isoDayOfYear, .isoWeekday: try install(.isoWeek)
    default: break
    }
  }

  private mutating func install(_ needed: Convention) throws {
    guard convention ?? needed == needed else {
      throw SQLError(
        .invalidDatetimeFormat, "invalid combination of date conventions",
        hint: "Do not mix Gregorian and ISO week date conventions in a formatting template.")
    }
    convention = needed
  }

  /// Throws 22007, or `DateTimeInputError` for a field that is out of range.
  func value() throws -> Value {
    let time = try time()
    let date = try date()
    guard (0..<24).contains(time.hour), (0..<60).contains(time.minute), (0..<60).contains(time.second),
      (0..<1_000_000).contains(time.microsecond)
    else { throw DateTimeInputError.fieldOutOfRange }
    guard (0...15).contains(offsetHours), (0..<60).contains(offsetMinutes) else {
      throw DateTimeInputError.offsetOutOfRange
    }
    return Value(
      days: date.days, time: time.microseconds, offset: offsetSign.map { $0 * (offsetHours * 60 + offsetMinutes) * 60 },
      precision: precision)
  }

  private func time() throws -> ClockTime {
    var time = ClockTime(
      hour: hour != 0 ? hour : secondOfDay / 3_600, minute: minute != 0 ? minute : secondOfDay / 60 % 60,
      second: second != 0 ? second : secondOfDay % 60, microsecond: millisecond * 1_000 + microsecond)
    guard uses12HourClock else { return time }
    guard (1...12).contains(time.hour) else {
      throw SQLError(
        .invalidDatetimeFormat, "hour \"\(time.hour)\" is invalid for the 12-hour clock",
        hint: "Use the 24-hour clock, or give an hour between 1 and 12.")
    }
    time.hour = time.hour % 12 + 12 * afternoon
    return time
  }

  /// The year, where 0 is 1 BC. A century counts only if the year is missing or has at most two digits.
  private var astronomicalYear: Int {
    let sign = beforeChrist == 0 ? 1 : -1
    guard century != 0, year == 0 || yearDigits <= 2 else { return sign * year < 0 ? sign * year + 1 : sign * year }
    // The 21st century has the years 2001 to 2100, and the 1st century BC those from 100 BC to 1 BC.
    let century = sign * century
    guard year != 0 else { return century > 0 ? (century - 1) * 100 + 1 : century * 100 + 1 }
    let withinCentury = year % 100 == 0 ? 100 : year % 100
    return century > 0 ? (century - 1) * 100 + withinCentury : (century + 1) * 100 - withinCentury + 1
  }

  /// The more specific fields override what follows from a Julian day or a week.
  private func date() throws -> CivilDate {
    var date = CivilDate(year: astronomicalYear, month: 1, day: 1)
    var dayOfYear = dayOfYear
    if julianDay != 0 { date = CivilDate(days: Int64(julianDay) - CivilDate.julianEpoch) }
    if weekOfYear != 0, convention == .isoWeek {
      let sinceMonday = weekday == 0 ? 0 : weekday > 1 ? weekday - 2 : 6
      date = CivilDate(days: CivilDate(isoYear: date.year, week: weekOfYear).days + Int64(sinceMonday))
    } else if weekOfYear != 0 {
      dayOfYear = (weekOfYear - 1) * 7 + 1
    }
    let day = weekOfMonth != 0 ? (weekOfMonth - 1) * 7 + 1 : day
    if day != 0 { date.day = day }
    if month != 0 { date.month = month }
    if dayOfYear != 0, date.month <= 1 || date.day <= 1 { try complete(&date, dayOfYear: dayOfYear) }

    // Without a year, the length of the month is not checked.
    let hasYear = year != 0 || century != 0 || julianDay != 0
    guard hasYear ? date.isValid : (1...12).contains(date.month) && (1...31).contains(date.day) else {
      throw DateTimeInputError.fieldOutOfRange
    }
    return date
  }

  private func complete(_ date: inout CivilDate, dayOfYear: Int) throws {
    guard date.year != 0 || beforeChrist != 0 else {
      throw SQLError(.invalidDatetimeFormat, "cannot calculate day of year without year information")
    }
    guard convention != .isoWeek else {
      return date = CivilDate(days: CivilDate(isoYear: date.year, week: 1).days + Int64(dayOfYear) - 1)
    }
    // A day beyond the year ends up in the month 13, which is then rejected.
    var found = CivilDate(year: date.year, month: 1, day: dayOfYear)
    while found.month <= 12, found.day > found.daysInMonth {
      found.day -= found.daysInMonth
      found.month += 1
    }
    if date.month <= 1 { date.month = found.month }
    if date.day <= 1 { date.day = found.day }
  }
}
