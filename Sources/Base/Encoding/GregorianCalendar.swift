/// Converts between dates of the proleptic Gregorian calendar and days since 1970-01-01. The year 0 is 1 BC.
///
/// The algorithms are from Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms". They count in eras of 400
/// years, and start each year on 1 March so that the leap day comes last.
@usableFromInline package enum GregorianCalendar {
  /// Returns the days since 1970-01-01. `month` is 1 to 12. A `day` outside the month counts from the month's start.
  @inlinable package static func days(year: Int, month: Int, day: Int) -> Int64 {
    let shifted = month <= 2 ? year - 1 : year
    let era = (shifted >= 0 ? shifted : shifted - 399) / 400
    let yearOfEra = shifted - era * 400
    let dayOfYear = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1
    let dayOfEra = yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear
    return Int64(era * 146_097 + dayOfEra - 719_468)
  }

  /// Returns the date of a day since 1970-01-01. It is the inverse of `days(year:month:day:)`.
  @inlinable package static func date(days: Int64) -> (year: Int, month: Int, day: Int) {
    let z = Int(days) + 719_468
    let era = (z >= 0 ? z : z - 146_096) / 146_097
    // Small unsigned numbers are the cheapest to divide, and cannot overflow here.
    let dayOfEra = UInt32(z - era * 146_097)
    let yearOfEra = (dayOfEra &- dayOfEra / 1460 &+ dayOfEra / 36_524 &- dayOfEra / 146_096) / 365
    let dayOfYear = dayOfEra &- (365 &* yearOfEra &+ yearOfEra / 4 &- yearOfEra / 100)
    let shiftedMonth = (5 &* dayOfYear &+ 2) / 153
    let month = shiftedMonth < 10 ? shiftedMonth &+ 3 : shiftedMonth &- 9
    let year = Int(yearOfEra) + era * 400 + (month <= 2 ? 1 : 0)
    return (year, Int(month), Int(dayOfYear &- (153 &* shiftedMonth &+ 2) / 5 &+ 1))
  }

  /// Returns the length of a month, which is 1 to 12.
  @inlinable package static func daysInMonth(year: Int, month: Int) -> Int {
    switch month {
    case 2: year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) ? 29 : 28
    case 4, 6, 9, 11: 30
    default: 31
    }
  }
}
