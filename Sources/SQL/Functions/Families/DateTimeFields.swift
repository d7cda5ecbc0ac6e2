import FSSQLTypes

/// The first argument of `extract` or `date_trunc`.
struct DateTimeField {
  /// The fields that are not units of time.
  enum Other: String {
    case dow, doy, epoch, isodow, isoyear, julian, timezone
    case timezoneHour = "timezone_hour"
    case timezoneMinute = "timezone_minute"
  }

  /// In lower case.
  let name: String
  /// Both are nil for an unknown name.
  let unit: TimeUnit?
  let other: Other?
  /// Whether only `extract` accepts the name.
  let isAlias: Bool

  /// Other spellings of fields. Never iterated.
  private static let aliases = [
    "j": "julian", "jd": "julian", "mm": "minute", "timezone_h": "timezone_hour", "timezone_m": "timezone_minute",
  ]

  init(_ written: String) {
    name = written.asciiLowercased
    let meaning = Self.aliases[name]
    isAlias = meaning != nil
    unit = TimeUnit(name: meaning ?? name)
    other = Other(rawValue: meaning ?? name)
  }
}

/// `extract`, `date_trunc` and `age`.
enum DateTimeFields {
  private static func unknownUnit(_ wanted: DateTimeField, _ type: SQLType) -> SQLError {
    let name = wanted.name
    guard wanted.unit != nil || wanted.other != nil else {
      return .invalidParameter("unit \"\(name)\" not recognized for type \(type.displayName)")
    }
    return SQLError(.featureNotSupported, "unit \"\(name)\" not supported for type \(type.displayName)")
  }

  /// Returns nil for a field of an infinite value that has no limit, such as the month.
  static func extract(_ wanted: DateTimeField, from value: Datum, of type: SQLType, in zone: SQLTimeZone) throws
    -> Numeric?
  {
    let result: Numeric?
    switch type {
    case .interval where !value.interval.isFinite:
      if wanted.unit != .week { _ = try extract(wanted, from: .interval(.zero), of: type, in: zone) }
      let grows = wanted.other == .epoch || [.hour, .day].contains(wanted.unit) || wanted.unit ?? .day >= .year
      return grows ? .infinity(sign: value.interval.infiniteSign) : nil
    case .interval: result = field(wanted, of: value.interval)
    case .time: result = wanted.other == .epoch ? Numeric(value.int, scale: 6) : field(wanted, ofTime: value.int)
    case .timetz where wanted.other == .epoch: result = Numeric(ZonedTime(value).universalTime, scale: 6)
    case .timetz:
      result = field(wanted, ofTime: ZonedTime(value).time) ?? field(wanted, ofOffset: ZonedTime(value).offset)
    case _ where value.int.isInfiniteTime:
      _ = try extract(wanted, from: .int(0), of: type, in: zone)
      let grows = [.epoch, .julian, .isoyear].contains(wanted.other) || wanted.unit ?? .day >= .year
      return grows ? .infinity(sign: Int(value.int.signum())) : nil
    case .date:
      result =
        wanted.other == .epoch ? Numeric((value.int + 10_957) * 86_400) : field(wanted, of: CivilDate(days: value.int))
    default: result = try field(wanted, ofTimestamp: value.int, in: type == .timestamptz ? zone : nil)
    }
    guard let result else { throw unknownUnit(wanted, type) }
    return result
  }

  private static func field(_ wanted: DateTimeField, ofTimestamp timestamp: Int64, in zone: SQLTimeZone?) throws
    -> Numeric?
  {
    let (date, time) = DateTimeValue.split(zone?.local(timestamp) ?? timestamp)
    let offset = zone?.offset(at: timestamp)
    switch wanted.other {
    case .epoch: return Numeric(Int128(timestamp) + Int128(Microseconds.unixEpoch), scale: 6)
    case .julian:
      return try Numeric(date.days + CivilDate.julianEpoch) + Numeric(time).divided(by: Numeric(Microseconds.day))
    default: return field(wanted, ofTime: time) ?? field(wanted, of: date) ?? field(wanted, ofOffset: offset)
    }
  }

  private static func field(_ wanted: DateTimeField, ofOffset offset: Int?) -> Numeric? {
    switch wanted.other {
    case .timezone: offset.map { Numeric($0) }
    case .timezoneHour: offset.map { Numeric($0 / 3600) }
    case .timezoneMinute: offset.map { Numeric($0 / 60 % 60) }
    default: nil
    }
  }

  private static func field(_ wanted: DateTimeField, ofTime time: Int64) -> Numeric? {
    switch wanted.unit {
    case .microsecond: Numeric(time % Microseconds.minute)
    case .millisecond: Numeric(time % Microseconds.minute, scale: 3)
    case .second: Numeric(time % Microseconds.minute, scale: 6)
    case .minute: Numeric(time / Microseconds.minute % 60)
    case .hour: Numeric(time / Microseconds.hour)
    default: nil
    }
  }

  private static func field(_ wanted: DateTimeField, of date: CivilDate) -> Numeric? {
    // There is no year, century or millennium 0.
    func ordinal(_ year: Int, _ length: Int) -> Int {
      year > 0 ? (year + length - 1) / length : -((length - year) / length)
    }
    let value: Int? =
      switch (wanted.unit, wanted.other) {
      case (.day, _): date.day
      case (.week, _): date.isoWeek.week
      case (.month, _): date.month
      case (.quarter, _): (date.month + 2) / 3
      case (.year, _): ordinal(date.year, 1)
      case (.decade, _): date.year.floorDivided(by: 10).quotient
      case (.century, _): ordinal(date.year, 100)
      case (.millennium, _): ordinal(date.year, 1000)
      case (_, .dow): date.weekday
      case (_, .isodow): date.isoWeekday
      case (_, .doy): date.dayOfYear
      case (_, .isoyear): ordinal(date.isoWeek.year, 1)
      case (_, .julian): Int(date.days + CivilDate.julianEpoch)
      default: nil
      }
    return value.map { Numeric($0) }
  }

  private static func field(_ wanted: DateTimeField, of interval: Interval) -> Numeric? {
    let months = Int64(interval.months)
    guard wanted.other != .epoch else {
      // A year has 365.25 days.
      let quarterDays = 1461 * (months / 12) + 120 * (months % 12) + 4 * Int64(interval.days)
      return Numeric(Int128(quarterDays) * Int128(Microseconds.day / 4) + Int128(interval.microseconds), scale: 6)
    }
    guard let unit = wanted.unit, unit != .week else { return nil }
    switch unit {
    case .day: return Numeric(interval.days)
    case .month: return Numeric(months % 12)
    case .quarter: return Numeric(months % 12 / 3 + 1)
    default: return unit >= .year ? Numeric(months / unit.size) : field(wanted, ofTime: interval.microseconds)
    }
  }

  static func truncate(_ timestamp: Int64, of type: SQLType, to wanted: DateTimeField, in zone: SQLTimeZone) throws
    -> Int64
  {
    guard !timestamp.isInfiniteTime else { return timestamp }
    guard let unit = wanted.unit, !wanted.isAlias else { throw truncationError(wanted, type) }
    var (date, time) = DateTimeValue.split(zone.local(timestamp))
    guard unit >= .day else { return timestamp - time % unit.size }
    if unit == .week { date = CivilDate(days: date.days + 1 - Int64(date.isoWeekday)) }
    if unit >= .month {
      // Centuries and millennia start with the year 1.
      let months = date.year * 12 + date.month - 1 - (unit >= .century ? 12 : 0)
      date = CivilDate(year: date.year, month: date.month, day: 1).adding(
        months: -months.floorDivided(by: Int(unit.size)).remainder)
    }
    time = 0
    return try zone.absolute(DateTimeValue.timestamp(days: date.days, time: time))
  }

  static func truncate(_ interval: Interval, to wanted: DateTimeField) throws -> Interval {
    guard let unit = wanted.unit, !wanted.isAlias, unit != .week else { throw truncationError(wanted, .interval) }
    guard interval.isFinite else { return interval }
    func cut(_ value: some BinaryInteger) -> Int128 { Int128(value) / Int128(unit.size) * Int128(unit.size) }
    return try Interval(
      months: unit >= .month ? cut(interval.months) : Int128(interval.months),
      days: unit >= .month ? 0 : Int128(interval.days),
      microseconds: unit >= .day ? 0 : cut(interval.microseconds))
  }

  private static func truncationError(_ wanted: DateTimeField, _ type: SQLType) -> SQLError {
    let name = wanted.name
    return name == "week" || name.hasPrefix("timezone")
      ? unknownUnit(wanted, type) : .invalidParameter("unit \"\(name)\" not recognized for type \(type.displayName)")
  }

  /// Subtracts two local times field by field, borrowing days from the month of the earlier one.
  static func age(_ a: Int64, since b: Int64) throws -> Interval {
    guard a >= b else { return try age(b, since: a).negated() }
    let later = DateTimeValue.split(a)
    let earlier = DateTimeValue.split(b)
    let (borrowed, time) = (later.time - earlier.time).floorDivided(by: Microseconds.day)
    var days = later.date.day - earlier.date.day + Int(borrowed)
    var months = (later.date.year - earlier.date.year) * 12 + later.date.month - earlier.date.month
    if days < 0 { (days, months) = (days + earlier.date.daysInMonth, months - 1) }
    return try Interval(months: Int128(months), days: Int128(days), microseconds: Int128(time))
  }
}
