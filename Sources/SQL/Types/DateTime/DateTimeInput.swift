/// The fields of a date and a time that have been read so far, and the rules that assign numbers to them.
///
/// A field can be given only once. What a bare number means depends on which fields are still missing. All methods throw
/// `DateTimeInputError`.
struct DateTimeInput {
  struct Fields: OptionSet {
    let rawValue: UInt16

    static let year = Fields(rawValue: 1 << 0)
    static let month = Fields(rawValue: 1 << 1)
    static let day = Fields(rawValue: 1 << 2)
    static let hour = Fields(rawValue: 1 << 3)
    static let minute = Fields(rawValue: 1 << 4)
    static let second = Fields(rawValue: 1 << 5)
    static let fraction = Fields(rawValue: 1 << 6)
    static let zone = Fields(rawValue: 1 << 7)
    static let daylightSaving = Fields(rawValue: 1 << 8)
    static let weekday = Fields(rawValue: 1 << 9)
    static let meridiem = Fields(rawValue: 1 << 10)
    static let era = Fields(rawValue: 1 << 11)
    static let constant = Fields(rawValue: 1 << 12)

    static let date: Fields = [.year, .month, .day]
    static let time: Fields = [.hour, .minute, .second, .fraction]
  }

  private enum YearForm {
    /// Counted within the era.
    case full
    /// One or two digits, for a year from 1970 to 2069.
    case short
    /// Computed from a day number, so the era does not apply.
    case astronomical
  }

  private let order: DateStyle.Order
  private(set) var given: Fields = []
  private(set) var date = CivilDate(year: 0, month: 0, day: 0)
  private(set) var time = ClockTime()
  private var yearForm = YearForm.full
  private var dayOfYear: Int?
  private var hasMonthName = false
  private var isBC = false
  private var isPM: Bool?

  init(order: DateStyle.Order) { self.order = order }

  /// Records that fields have been given.
  mutating func claim(_ fields: Fields) throws {
    guard given.isDisjoint(with: fields) else { throw DateTimeInputError.syntax }
    given.formUnion(fields)
  }

  // MARK: Fields whose meaning is explicit

  mutating func setDate(days: Int64) throws {
    try claim(.date)
    date = CivilDate(days: days)
  }

  mutating func setJulianDay(_ number: Int) throws {
    try setDate(days: Int64(number) - CivilDate.julianEpoch)
    yearForm = .astronomical
  }

  mutating func setTime(_ time: ClockTime) throws {
    try claim(.time)
    self.time = time
  }

  mutating func setTime(microseconds: Int64) throws {
    let seconds = Int(microseconds / Microseconds.second)
    try setTime(
      ClockTime(
        hour: seconds / 3_600, minute: seconds / 60 % 60, second: seconds % 60,
        microsecond: Int(microseconds % Microseconds.second)))
  }

  mutating func setEra(isBC: Bool) throws {
    try claim(.era)
    self.isBC = isBC
  }

  mutating func setMeridiem(isPM: Bool) throws {
    try claim(.meridiem)
    self.isPM = isPM
  }

  /// In `8 January`, the number was taken for the month, and turns out to be the day.
  mutating func setMonth(named month: Int) throws {
    if given.intersection([.month, .day]) == .month, !hasMonthName, (1...31).contains(date.month) {
      try set(.day, to: date.month)
    } else {
      try claim(.month)
    }
    date.month = month
    hasMonthName = true
  }

  /// Reads a number that follows a label.
  mutating func read(_ text: [UInt8], labeled label: DateTimeKeyword.Label) throws {
    var scanner = TextScanner(text)
    let value = try scanner.takeField(as: Int32.self) ?? 0
    guard scanner.isAtEnd || [.second, .julianDay, .time].contains(label) else { throw DateTimeInputError.syntax }
    switch label {
    case .year: try set(.year, to: value)
    case .month: try set(given.isSuperset(of: [.month, .hour]) ? .minute : .month, to: value)
    case .day: try set(.day, to: value)
    case .hour: try set(.hour, to: value)
    case .minute: try set(.minute, to: value)
    case .second:
      try set(.second, to: value)
      guard !scanner.isAtEnd else { return }
      try claim(.fraction)
      time.microsecond = try scanner.takeFinalMicroseconds()
    case .julianDay:
      try setJulianDay(value)
      guard !scanner.isAtEnd else { return }
      try setTime(microseconds: Int64(scanner.takeFinalFraction() * Double(Microseconds.day)))
    case .time: try readRunTogether(text, mayBeDate: false)
    case .derived: throw DateTimeInputError.syntax
    }
  }

  private mutating func set(_ field: Fields, to value: Int) throws {
    try claim(field)
    switch field {
    case .year: date.year = value
    case .month: date.month = value
    case .day: date.day = value
    case .hour: time.hour = value
    case .minute: time.minute = value
    case .second: time.second = value
    default: preconditionFailure("the field is a single number")
    }
  }

  // MARK: Fields whose meaning depends on their position

  /// Reads a date with separators. It must complete the date, and only a zone may precede it.
  mutating func readDate(_ text: [UInt8]) throws {
    var scanner = TextScanner(text)
    var parts: [[UInt8]] = []
    while !scanner.isAtEnd {
      _ = scanner.take { !$0.isDigit && !$0.isLetter }
      guard !scanner.isAtEnd else { throw DateTimeInputError.syntax }
      parts.append(Array(scanner.next.isDigit ? scanner.take(while: \.isDigit) : scanner.take(while: \.isLetter)))
      scanner.offset += 1
    }
    // A month's name is unambiguous, so it is read first.
    var hasName = false
    for part in parts where part[0].isLetter {
      guard case .month(let month)? = DateTimeKeyword(part) else { throw DateTimeInputError.syntax }
      try set(.month, to: month)
      hasName = true
    }
    for part in parts where part[0].isDigit { try readNumber(part, afterMonthName: hasName) }
    guard given.subtracting(.zone) == .date else { throw DateTimeInputError.syntax }
  }

  /// Reads a number that stands alone in a date or a timestamp.
  mutating func readNumber(_ text: [UInt8]) throws {
    let point = text.firstIndex(of: UInt8(ascii: "."))
    if point != nil, given.isDisjoint(with: .date) {
      try readDate(text)
    } else if point ?? 0 > 2 || text.count >= 6 && (given.isDisjoint(with: .date) || given.isDisjoint(with: .time)) {
      try readRunTogether(text, mayBeDate: true)
    } else {
      try readNumber(text, afterMonthName: hasMonthName)
    }
  }

  /// Assigns a number to the next field of the date. If the date is complete, the number is a time.
  private mutating func readNumber(_ text: [UInt8], afterMonthName: Bool) throws {
    var scanner = TextScanner(text)
    guard let value = try scanner.takeField(as: Int32.self) else { throw DateTimeInputError.syntax }
    if !scanner.isAtEnd { time.microsecond = try scanner.takeFinalMicroseconds() }
    let isLong = text.count >= 3
    let field: Fields
    switch given.intersection(.date) {
    case []: field = isLong || order == .yearFirst ? .year : order == .dayFirst ? .day : .month
    case .year where text.count == 3 && (1...366).contains(value):
      dayOfYear = value
      return try claim([.month, .day])
    case .year, .day: field = .month
    case .month: field = afterMonthName && (isLong || order == .yearFirst) ? .year : .day
    case [.year, .month] where afterMonthName && isLong && yearForm == .short:
      // In `08-Jan-1999` with the order YMD, the first number turns out to be the day.
      try set(.day, to: date.year)
      date.year = value
      yearForm = .full
      return
    case [.year, .month]: field = .day
    case [.month, .day]: field = .year
    case .date: return try readRunTogether(text, mayBeDate: false)
    default: throw DateTimeInputError.syntax
    }
    try set(field, to: value)
    if field == .year { yearForm = isLong ? .full : .short }
  }

  /// Reads fields without separators: `[yy]yymmdd` if the date is incomplete, and otherwise `hhmm[ss][.f]`.
  mutating func readRunTogether(_ text: [UInt8], mayBeDate: Bool) throws {
    var scanner = TextScanner(text)
    let digits = Array(scanner.take(while: \.isDigit))
    func number(_ range: Range<Int>) -> Int { Int(String(utf8: digits[range])) ?? .max }
    let count = digits.count
    if mayBeDate, scanner.isAtEnd, !given.isSuperset(of: .date), count >= 6 {
      try claim(.date)
      date = CivilDate(
        year: number(0..<count - 4), month: number(count - 4..<count - 2), day: number(count - 2..<count))
      if count == 6 { yearForm = .short }
      return
    }
    guard count == 4 || count == 6 else { throw DateTimeInputError.syntax }
    try setTime(
      ClockTime(
        hour: number(0..<2), minute: number(2..<4), second: count == 6 ? number(4..<6) : 0,
        microsecond: scanner.takeFinalMicroseconds()))
  }

  // MARK: Completion

  /// Applies the era, the century, the day of the year and AM or PM, and checks the ranges of the date's fields.
  mutating func resolve() throws {
    let outOfRange = DateTimeInputError.fieldOutOfRange
    if given.contains(.year), yearForm != .astronomical {
      if yearForm == .short, !isBC { date.year += date.year < 70 ? 2000 : 1900 }
      guard (1...Int(Int32.max)).contains(date.year) else { throw outOfRange }
      if isBC { date.year = 1 - date.year }
    }
    if let dayOfYear { date = CivilDate(days: CivilDate(year: date.year, month: 1, day: dayOfYear).days) }
    if given.contains(.month), !(1...12).contains(date.month) { throw outOfRange }
    if given.contains(.day), !(1...31).contains(date.day) { throw outOfRange }
    if given.isSuperset(of: .date), !date.isValid { throw outOfRange }
    if let isPM {
      guard time.hour <= 12 else { throw outOfRange }
      time.hour = time.hour % 12 + (isPM ? 12 : 0)
    }
  }
}
