import FSEncoding

/// Why the text of a date, a time or an interval was rejected.
package enum DateTimeInputError: Error {
  case syntax
  case fieldOutOfRange
  case offsetOutOfRange

  /// Returns 22007, 22008, 22009 or 22015.
  package func sqlError(for text: [UInt8], as type: SQLType) -> SQLError {
    let quoted = "\"\(String(utf8: text))\""
    switch self {
    case .syntax:
      let name = type == .timestamptz || type == .timetz ? type.displayName : type.name
      return SQLError(.invalidDatetimeFormat, "invalid input syntax for type \(name): \(quoted)")
    case .fieldOutOfRange where type == .interval:
      return SQLError(.intervalFieldOverflow, "interval field value out of range: \(quoted)")
    case .fieldOutOfRange:
      return SQLError(.datetimeFieldOverflow, "date/time field value out of range: \(quoted)")
    case .offsetOutOfRange:
      return SQLError(.invalidTimeZoneDisplacement, "time zone displacement out of range: \(quoted)")
    }
  }
}

/// A part of the text of a date, a time or an interval, classified by its shape alone (PostgreSQL's manual, appendix B.1).
struct DateTimeToken {
  enum Shape {
    /// Digits with at most one point: `19990108`, `1.5`.
    case number
    /// Digits with colons: `04:05:06.7`.
    case clock
    /// Parts joined by punctuation, which form a date or the name of a zone: `1999-01-08`, `8-jan-99`, `asia/tokyo`.
    case compound
    /// A number or a clock with a sign: `+02`, `-3:30`.
    case signed
    /// Letters, possibly with a sign: `pm`, `-infinity`.
    case word
  }

  private static let countMax = 25

  let shape: Shape
  /// In lower case, and not empty.
  let text: [UInt8]

  /// Spaces and other punctuation only separate tokens. `bytesMax` limits their total length, plus one for each.
  static func split(_ text: [UInt8], bytesMax: Int) throws -> [DateTimeToken] {
    var scanner = TextScanner(text)
    var tokens: [DateTimeToken] = []
    var bytes = 0
    while true {
      _ = scanner.take { $0.isSpace || $0.isPunctuation && !$0.is("+") && !$0.is("-") && !$0.is(".") }
      guard !scanner.isAtEnd else { return tokens }
      let start = scanner.offset
      let shape = try takeToken(&scanner)
      var spelling: [UInt8] = []
      spelling.reserveCapacity(scanner.offset - start)
      for byte in text[start..<scanner.offset] where !byte.isSpace { spelling.append(byte.lowercased) }
      tokens.append(DateTimeToken(shape: shape, text: spelling))
      bytes += spelling.count + 1
      guard tokens.count <= countMax, bytes <= bytesMax else { throw DateTimeInputError.syntax }
    }
  }

  private static func takeToken(_ scanner: inout TextScanner) throws -> Shape {
    if scanner.next.isDigit { return takeNumeric(&scanner) }
    if scanner.next.isLetter { return takeAlphabetic(&scanner) }
    if scanner.take(".") {
      _ = scanner.take(while: \.isDigit)
      return .number
    }
    guard scanner.take("+") || scanner.take("-") else { throw DateTimeInputError.syntax }
    scanner.skipSpaces()
    if !scanner.take(while: \.isLetter).isEmpty { return .word }
    guard scanner.next.isDigit else { throw DateTimeInputError.syntax }
    _ = scanner.take { $0.isDigit || $0.is(":") || $0.is(".") || $0.is("-") }
    return .signed
  }

  private static func takeNumeric(_ scanner: inout TextScanner) -> Shape {
    _ = scanner.take(while: \.isDigit)
    let separator = scanner.next
    if separator.is(":") {
      _ = scanner.take { $0.isDigit || $0.is(":") || $0.is(".") }
      return .clock
    }
    guard separatesDate(separator) else { return .number }
    scanner.offset += 1
    guard !scanner.take(while: \.isDigit).isEmpty else {
      _ = scanner.take { $0.isDigit || $0.isLetter || $0 == separator }
      return .compound
    }
    guard scanner.next == separator else { return separator.is(".") ? .number : .compound }
    _ = scanner.take { $0.isDigit || $0 == separator }
    return .compound
  }

  /// A digit or a plus sign ends a keyword, as in `t0405`, but continues the name of a zone, as in `utc+3`.
  private static func takeAlphabetic(_ scanner: inout TextScanner) -> Shape {
    let letters = scanner.take(while: \.isLetter)
    let mayNameZone = scanner.next.isDigit || scanner.next.is("+")
    guard separatesDate(scanner.next) || mayNameZone && DateTimeKeyword(letters.map(\.lowercased)) == nil else {
      return .word
    }
    _ = scanner.take { $0.isDigit || $0.isLetter || "+-/_.:".utf8.contains($0) }
    return .compound
  }

  private static func separatesDate(_ byte: UInt8) -> Bool { byte.is("-") || byte.is("/") || byte.is(".") }
}

/// A word with a fixed meaning in dates and times (PostgreSQL's manual, appendix B.3).
enum DateTimeKeyword: Equatable {
  /// A value that does not depend on the other fields.
  enum Constant { case epoch, infinity, negativeInfinity }

  /// Says what the next number is, as in `J2451187` or `y2001m02d04`.
  enum Label {
    case year, month, day, hour, minute, second, julianDay
    /// The `T` of ISO 8601.
    case time
    /// A field that only `extract` knows.
    case derived
  }

  case month(Int)
  case weekday
  case meridiem(isPM: Bool)
  case era(isBC: Bool)
  /// `DST`, which adds an hour to the zone before it.
  case daylightSaving
  case now
  case relativeDay(Int64)
  /// `allballs`: 00:00:00 UTC.
  case midnight
  case constant(Constant)
  case label(Label)
  case noise

  /// The word must be in lower case.
  init?(_ word: [UInt8]) {
    guard let keyword = Self.all[String(decoding: word, as: UTF8.self).withBoundedMarks] else { return nil }
    self = keyword
  }

  /// Never iterated.
  private static let all: [String: DateTimeKeyword] = {
    var all: [String: DateTimeKeyword] = [
      "sept": .month(9), "tues": .weekday, "weds": .weekday, "thur": .weekday, "thurs": .weekday,
      "am": .meridiem(isPM: false), "pm": .meridiem(isPM: true), "ad": .era(isBC: false), "bc": .era(isBC: true),
      "dst": .daylightSaving, "now": .now, "allballs": .midnight, "at": .noise, "on": .noise,
      "yesterday": .relativeDay(-1), "today": .relativeDay(0), "tomorrow": .relativeDay(1),
      "epoch": .constant(.epoch), "infinity": .constant(.infinity), "+infinity": .constant(.infinity),
      "-infinity": .constant(.negativeInfinity),
      "y": .label(.year), "m": .label(.month), "d": .label(.day), "h": .label(.hour), "mm": .label(.minute),
      "s": .label(.second), "j": .label(.julianDay), "jd": .label(.julianDay), "julian": .label(.julianDay),
      "t": .label(.time), "dow": .label(.derived), "doy": .label(.derived), "isodow": .label(.derived),
      "isoyear": .label(.derived),
    ]
    for (index, name) in CivilDate.monthNames.map(\.asciiLowercased).enumerated() {
      all[name] = .month(index + 1)
      all[String(name.prefix(3))] = .month(index + 1)
    }
    for name in CivilDate.dayNames.map(\.asciiLowercased) {
      all[name] = .weekday
      all[String(name.prefix(3))] = .weekday
    }
    return all
  }()
}

/// The numbers within tokens. All methods throw `DateTimeInputError`.
extension TextScanner {
  /// Takes an integer with an optional sign. Returns nil, and takes nothing, if there are no digits.
  package mutating func takeField<Integer: FixedWidthInteger>(
    as type: Integer.Type, orThrow overflow: DateTimeInputError = .fieldOutOfRange
  ) throws -> Int? {
    let start = offset
    let isNegative = takeSign()
    guard next.isDigit else {
      offset = start
      return nil
    }
    var value = 0
    while next.isDigit {
      let digit = Int(next - UInt8(ascii: "0"))
      let shifted = value.multipliedReportingOverflow(by: 10)
      let sum = shifted.partialValue.addingReportingOverflow(isNegative ? -digit : digit)
      guard !shifted.overflow, !sum.overflow else { throw overflow }
      value = sum.partialValue
      offset += 1
    }
    guard Integer(exactly: value) != nil else { throw overflow }
    return value
  }

  /// Takes the rest of the token, which must be empty or a point with any number of digits.
  mutating func takeFinalFraction() throws -> Double {
    guard !isAtEnd else { return 0 }
    guard take("."), case let digits = take(while: \.isDigit), isAtEnd else { throw DateTimeInputError.syntax }
    return Double("0.\(String(decoding: digits, as: UTF8.self))0") ?? 0
  }

  /// As `takeFinalFraction`, but rounds a fraction of a second to microseconds.
  mutating func takeFinalMicroseconds() throws -> Int {
    Int((try takeFinalFraction() * 1e6).rounded(.toNearestOrEven))
  }

  /// Takes the rest of the token as `+hh`, `+hhmm` or `+hh:mm[:ss]`, and returns seconds east of Greenwich.
  mutating func takeFinalOffset() throws -> Int {
    let length = text.count - offset
    let sign = next.is("-") ? -1 : 1
    guard take("+") || take("-") else { throw DateTimeInputError.syntax }
    func takePart(_ scanner: inout TextScanner) throws -> Int {
      try scanner.takeField(as: Int32.self, orThrow: .offsetOutOfRange) ?? 0
    }
    var hours = try takePart(&self)
    var minutes = 0
    var seconds = 0
    if take(":") {
      minutes = try takePart(&self)
      if take(":") { seconds = try takePart(&self) }
    } else if isAtEnd, length > 3 {
      (hours, minutes) = hours.quotientAndRemainder(dividingBy: 100)
    }
    guard (0...15).contains(hours), (0..<60).contains(minutes), (0..<60).contains(seconds) else {
      throw DateTimeInputError.offsetOutOfRange
    }
    guard isAtEnd else { throw DateTimeInputError.syntax }
    return sign * ((hours * 60 + minutes) * 60 + seconds)
  }
}

/// The fields of a time of day, or of the time in an interval, as they were written.
package struct ClockTime {
  package var hour = 0
  package var minute = 0
  package var second = 0
  package var microsecond = 0

  package init(hour: Int = 0, minute: Int = 0, second: Int = 0, microsecond: Int = 0) {
    self.hour = hour
    self.minute = minute
    self.second = second
    self.microsecond = microsecond
  }

  /// Whether the time lies from 00:00:00 through 24:00:00. A leap second counts as the start of the next minute.
  var isTimeOfDay: Bool { hour <= 24 && minute < 60 && second <= 60 && microseconds <= Microseconds.day }

  /// Each field must fit 32 bits.
  package var microseconds: Int64 {
    Int64(clamping: Int128((hour * 60 + minute) * 60 + second) * Int128(Microseconds.second) + Int128(microsecond))
  }
}

extension ClockTime {
  /// Parses `h:m`, `m:s.f` or `h:m:s[.f]`, with any number of hours. Throws `DateTimeInputError`.
  init(parsing text: [UInt8], prefersMinutes: Bool = false) throws {
    var scanner = TextScanner(text)
    let first = try scanner.takeField(as: Int64.self) ?? 0
    guard scanner.take(":") else { throw DateTimeInputError.syntax }
    let next = try scanner.takeField(as: Int32.self) ?? 0
    if scanner.take(":") {
      self.init(hour: first, minute: next, second: try scanner.takeField(as: Int32.self) ?? 0)
    } else if prefersMinutes || !scanner.isAtEnd {
      self.init(minute: first, second: next)
    } else {
      self.init(hour: first, minute: next)
    }
    microsecond = try scanner.takeFinalMicroseconds()
    guard hour >= 0, (0..<60).contains(minute), (0...60).contains(second) else {
      throw DateTimeInputError.fieldOutOfRange
    }
  }
}
