import FSSQLTypes

/// `to_char` for a timestamp or an interval.
///
/// The fields of an interval can be zero, negative or larger than in a calendar, and it has no names, era or zone.
struct DateTimeFormatter {
  private typealias Field = DateTimeTemplate.Field

  /// A value and its least number of digits.
  private struct Number {
    let value: Int
    var width = 1
  }

  private let isInterval: Bool
  /// The fields as they are shown.
  private let date: CivilDate
  /// The day from which weeks and day numbers are computed.
  private let calendarDay: CivilDate
  private let dayOfYear: Int
  /// In microseconds.
  private let time: Int
  private let zone: LocalTimeType

  /// The zone is nil for a timestamp without one.
  init(timestamp: Int64, in zone: SQLTimeZone?) {
    let local = DateTimeValue.split(zone?.local(timestamp) ?? timestamp)
    isInterval = false
    date = local.date
    calendarDay = local.date
    dayOfYear = local.date.dayOfYear
    time = Int(local.time)
    self.zone = zone?.type(at: timestamp) ?? LocalTimeType(offset: 0)
  }

  init(_ interval: Interval) {
    let months = Int(interval.months)
    isInterval = true
    date = CivilDate(year: months / 12, month: months % 12, day: Int(interval.days))
    calendarDay = CivilDate(
      days: CivilDate(year: 0, month: 1, day: 1).adding(months: months - 1).days + Int64(date.day) - 1)
    dayOfYear = months * 30 + date.day
    time = Int(interval.microseconds)
    zone = LocalTimeType(offset: 0)
  }

  /// Throws 22007 if the value is an interval and the template needs a calendar date.
  func format(_ template: DateTimeTemplate) throws -> [UInt8] {
    var out: [UInt8] = []
    out.reserveCapacity(48)
    try append(template, to: &out)
    return out
  }

  /// Like `format`.
  func append(_ template: DateTimeTemplate, to out: inout [UInt8]) throws {
    for item in template.items {
      switch item {
      case .separator(let byte): out.append(byte)
      case .literal(let character): out += character
      case .field(let field):
        guard !isInterval || !Self.needsCalendar(field.pattern) else {
          throw SQLError(
            .invalidDatetimeFormat, "invalid format specification for an interval value",
            hint: "Intervals are not tied to specific calendar dates.")
        }
        if let number = number(field) {
          let start = out.count
          if case .yearWithComma = field.pattern {
            out.append(number: shownYear / 1_000)
            out.append(",")
          }
          out.append(number: number.value, width: number.width)
          if let ordinal = field.ordinal { out.append(ordinal.ordinalSuffix(of: Array(out[start...]))) }
        } else if field.pattern == .zoneAbbreviation, field.letterCase == .upper {
          // Some abbreviations have small letters, such as ChST.
          out.append(zone.abbreviation)
        } else {
          out.append(field.letterCase.apply(to: word(field)))
        }
      }
    }
  }

  private static func needsCalendar(_ pattern: DateTimeTemplate.Pattern) -> Bool {
    switch pattern {
    case .era, .monthName, .weekdayName, .weekday, .isoWeekday: true
    case .zoneAbbreviation, .offset, .offsetHours, .offsetMinutes: true
    default: false
    }
  }

  private var shownYear: Int { isInterval ? date.year : date.displayYear }
  private var hour: Int { time / Int(Microseconds.hour) }

  /// Returns nil for a pattern that is not a number. Of `Y,YYY`, returns the part after the comma.
  private func number(_ field: Field) -> Number? {
    let seconds = time / 1_000_000
    let microseconds = time % 1_000_000
    // For these fields, a minus sign counts toward the width.
    func signed(_ value: Int, width: Int) -> Number { Number(value: value, width: value < 0 ? width - 1 : width) }
    func padded(_ value: Int, to width: Int) -> Number { Number(value: value, width: field.isCompact ? 1 : width) }
    func year(_ year: Int, digits: Int) -> Number {
      let shown = isInterval || year > 0 ? year : 1 - year
      let width = shown < 0 && date.year >= 0 ? digits - 1 : digits
      return padded(digits == 4 ? shown : shown % Self.powersOfTen[digits], to: width)
    }
    switch field.pattern {
    case .hour12: return padded(hour % 12 == 0 ? 12 : hour % 12, to: hour < 0 && hour % 12 == 0 ? 3 : 2)
    case .hour24: return padded(hour, to: 2)
    case .minute: return padded(seconds / 60 % 60, to: 2)
    case .second: return padded(seconds % 60, to: 2)
    case .secondOfDay: return Number(value: seconds)
    case .millisecond: return signed(microseconds / 1_000, width: 3)
    case .microsecond: return signed(microseconds, width: 6)
    case .fraction(let digits): return signed(microseconds / Self.powersOfTen[6 - digits], width: digits)
    case .century:
      return padded(isInterval ? date.year / 100 : date.year > 0 ? (date.year + 99) / 100 : date.year / 100 - 1, to: 2)
    case .yearWithComma: return signed(shownYear % 1_000, width: 3)
    case .year(let digits): return year(date.year, digits: digits)
    case .isoYear(let digits): return year(calendarDay.isoWeek.year, digits: digits)
    case .quarter: return date.month == 0 ? nil : Number(value: (date.month - 1) / 3 + 1)
    case .month: return padded(date.month, to: 2)
    case .weekOfYear: return signed((dayOfYear - 1) / 7 + 1, width: field.isCompact ? 1 : 2)
    case .weekOfMonth: return Number(value: (date.day - 1) / 7 + 1)
    case .isoWeek: return padded(calendarDay.isoWeek.week, to: 2)
    case .dayOfYear: return signed(dayOfYear, width: field.isCompact ? 1 : 3)
    case .isoDayOfYear: return padded(7 * (calendarDay.isoWeek.week - 1) + calendarDay.isoWeekday, to: 3)
    case .day: return signed(date.day, width: field.isCompact ? 1 : 2)
    case .weekday: return Number(value: date.weekday + 1)
    case .isoWeekday: return Number(value: date.isoWeekday)
    case .julianDay: return Number(value: Int(calendarDay.days + CivilDate.julianEpoch))
    default: return nil
    }
  }

  /// Returns an empty string for a pattern that shows nothing.
  private func word(_ field: Field) -> String {
    func padded(_ word: String, to width: Int) -> String {
      word + String(repeating: " ", count: field.isCompact ? 0 : width - word.utf8.count)
    }
    func name(_ name: String, isShort: Bool) -> String {
      isShort ? String(name.prefix(3)) : field.isTranslated ? name : padded(name, to: 9)
    }
    func twoDigits(_ value: Int) -> String { (value < 10 ? "0" : "") + String(value) }
    let sign = zone.offset < 0 ? "-" : "+"
    let (offsetHours, offsetSeconds) = abs(zone.offset).quotientAndRemainder(dividingBy: 3_600)
    switch field.pattern {
    case .meridiem(let hasPeriods): return (hour % 24 >= 12 ? "P" : "A") + (hasPeriods ? ".M." : "M")
    case .era(let hasPeriods): return date.year > 0 ? (hasPeriods ? "A.D." : "AD") : (hasPeriods ? "B.C." : "BC")
    case .monthName(let isShort): return name(CivilDate.monthNames[date.month - 1], isShort: isShort)
    case .weekdayName(let isShort): return name(CivilDate.dayNames[date.weekday], isShort: isShort)
    case .romanMonth:
      // A negative interval counts back from the end of the year.
      let month =
        date.month > 0 ? date.month : date.month < 0 ? 13 + date.month : date.year > 0 ? 12 : -date.year.signum()
      return RomanNumeral.text(month).map { padded($0, to: 4) } ?? ""
    case .zoneAbbreviation: return zone.abbreviation
    case .offsetHours: return sign + twoDigits(offsetHours)
    case .offsetMinutes: return twoDigits(offsetSeconds / 60)
    case .offset:
      let hours = field.isCompact ? String(offsetHours) : twoDigits(offsetHours)
      return sign + hours + (offsetSeconds == 0 ? "" : ":" + twoDigits(offsetSeconds / 60))
    default: return ""
    }
  }

  static let powersOfTen = [1, 10, 100, 1_000, 10_000, 100_000, 1_000_000]
}
