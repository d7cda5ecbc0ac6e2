/// Parses intervals: quantities with units, the forms of the SQL standard, and the durations of ISO 8601 (PostgreSQL's
/// manual, section 8.5.4).
///
/// The tokens are read from right to left, because a unit follows its number, and because a number without a unit takes its
/// meaning from what follows: it counts days before a time, and the smallest field of the type at the end.
package struct IntervalParser {
  /// The meaning of the next number to the left.
  private enum Expectation {
    case unit(TimeUnit)
    /// A unit must come first.
    case nothing
  }

  private let fields: IntervalFields
  /// In the SQL standard, a leading minus sign applies to all fields.
  private let negatesAll: Bool
  private var sum = IntervalSum()
  private var expectation: Expectation
  private var given: Set<TimeUnit> = []
  private var isAgo = false

  /// Throws 22007 for bad syntax, 22015 if a field overflows, and 22008 if the years and months do so together.
  package static func parse(_ text: [UInt8], modifier: Int32, style: IntervalStyle) throws -> Interval {
    do {
      guard text.first != UInt8(ascii: "P") else { return try DurationParser.parse(text).interval() }
      let tokens = try DateTimeToken.split(text, bytesMax: 256)
      var parser = IntervalParser(tokens, fields: TypeModifier.interval(modifier).fields, style: style)
      for token in tokens.reversed() { try parser.read(token) }
      guard !parser.given.isEmpty else { throw DateTimeInputError.syntax }
      if parser.isAgo { try parser.sum.negate() }
      return try parser.sum.interval()
    } catch let error as DateTimeInputError {
      throw error.sqlError(for: text, as: .interval)
    }
  }

  private init(_ tokens: [DateTimeToken], fields: IntervalFields, style: IntervalStyle) {
    self.fields = fields
    expectation = .unit(TimeUnit(name: fields.smallest) ?? .second)
    negatesAll =
      style == .sqlStandard && tokens.first?.text[0] == UInt8(ascii: "-")
      && !tokens.dropFirst().contains { $0.shape == .signed }
  }

  private mutating func read(_ token: DateTimeToken) throws {
    switch token.shape {
    case .word: try readWord(String(utf8: token.text))
    case .clock: try setTime(clock(token.text), isNegative: negatesAll)
    case .signed where token.text.contains(UInt8(ascii: ":")):
      guard let time = try? clock(Array(token.text.dropFirst())) else { return try readQuantity(token.text) }
      try setTime(time, isNegative: token.text[0].is("-"))
    case .signed, .number, .compound: try readQuantity(token.text)
    }
  }

  private mutating func readWord(_ word: String) throws {
    if word == "ago" {
      isAgo = true
      expectation = .nothing
    } else if let unit = TimeUnit(name: word) {
      expectation = unit == .quarter ? .nothing : .unit(unit)
    } else {
      throw DateTimeInputError.syntax
    }
  }

  /// Returns microseconds.
  private func clock(_ text: [UInt8]) throws -> Int64 {
    var time = try ClockTime(parsing: text, prefersMinutes: fields == [.minute, .second])
    let hours = Int128(time.hour) * Int128(Microseconds.hour)
    time.hour = 0
    guard let total = Int64(exactly: hours + Int128(time.microseconds)) else {
      throw DateTimeInputError.fieldOutOfRange
    }
    return total
  }

  /// As in PostgreSQL, a clock replaces the time that a fraction of a day to its right has contributed.
  private mutating func setTime(_ microseconds: Int64, isNegative: Bool) throws {
    try claim([.hour, .minute, .second, .millisecond, .microsecond])
    sum.microseconds = isNegative ? -microseconds : microseconds
    expectation = .unit(.day)
  }

  /// Reads a number, or `years-months`.
  private mutating func readQuantity(_ text: [UInt8]) throws {
    var scanner = TextScanner(text)
    let isNegative = text[0].is("-") || negatesAll
    var whole = Int128(try scanner.takeField(as: Int64.self)?.magnitude ?? 0)
    var fraction = 0.0
    if scanner.take("-") {
      let months = try scanner.takeField(as: Int32.self) ?? 0
      guard (0..<12).contains(months) else { throw DateTimeInputError.fieldOutOfRange }
      guard scanner.isAtEnd else { throw DateTimeInputError.syntax }
      whole = whole * 12 + Int128(months)
      expectation = .unit(.month)
    } else {
      fraction = try scanner.takeFinalFraction()
    }
    guard case .unit(let unit) = expectation else { throw DateTimeInputError.syntax }
    try sum.add(isNegative ? -whole : whole, fraction: isNegative ? -fraction : fraction, unit)
    try claim(unit == .second && fraction != 0 ? [.second, .millisecond, .microsecond] : [unit])
    if unit == .hour { expectation = .unit(.day) }
  }

  private mutating func claim(_ units: [TimeUnit]) throws {
    guard given.isDisjoint(with: units) else { throw DateTimeInputError.syntax }
    given.formUnion(units)
  }
}

/// Parses a duration of ISO 8601. The date and the time, which follows a `T`, each have one of three forms:
///
///     with designators    P1Y2M3DT4H5M6S
///     extended            P0001-02-03T04:05:06
///     basic               P00010203T040506
private struct DurationParser {
  private struct Part {
    let designators: [Unicode.Scalar: TimeUnit]
    /// The fields of the extended and the basic form.
    let units: [TimeUnit]
    let separator: Unicode.Scalar
    let basicDigits: Int

    static let date = Part(
      designators: ["Y": .year, "M": .month, "W": .week, "D": .day], units: [.year, .month, .day], separator: "-",
      basicDigits: 8)
    static let time = Part(
      designators: ["H": .hour, "M": .minute, "S": .second], units: [.hour, .minute, .second], separator: ":",
      basicDigits: 6)
  }

  private var scanner: TextScanner
  private var sum = IntervalSum()

  /// The text starts with `P`. Throws `DateTimeInputError`.
  static func parse(_ text: [UInt8]) throws -> IntervalSum {
    guard text.count > 1 else { throw DateTimeInputError.syntax }
    var parser = DurationParser(Array(text.dropFirst()))
    try parser.read(.date)
    while parser.scanner.take("T") { try parser.read(.time) }
    return parser.sum
  }

  private init(_ text: [UInt8]) { scanner = TextScanner(text) }

  private var isAtEndOfPart: Bool { scanner.isAtEnd || scanner.next.is("T") }

  private mutating func read(_ part: Part) throws {
    let start = scanner.offset
    while !isAtEndOfPart {
      let isFirst = scanner.offset == start
      let number = try takeNumber()
      if let unit = part.designators[Unicode.Scalar(scanner.next)] {
        scanner.offset += 1
        try sum.add(number, unit)
        continue
      }
      guard isFirst else { throw DateTimeInputError.syntax }
      let digits = scanner.text[start...].drop { $0.is("-") }.prefix(while: \.isDigit).count
      if digits == part.basicDigits, isAtEndOfPart {
        try addBasic(number, part)
      } else {
        try sum.add(number, part.units[0])
        for unit in part.units.dropFirst() where scanner.take(part.separator) { try sum.add(takeNumber(), unit) }
      }
      guard scanner.isAtEnd || isAtEndOfPart && part.units[0] == .year else { throw DateTimeInputError.syntax }
    }
  }

  /// As in PostgreSQL, a fraction counts days in a date, but microseconds in a time.
  private mutating func addBasic(_ number: Double, _ part: Part) throws {
    let whole = Int128(number)
    try sum.add(whole / 10_000, fraction: 0, part.units[0])
    try sum.add(whole / 100 % 100, fraction: 0, part.units[1])
    try sum.add(whole % 100, fraction: 0, part.units[2])
    try sum.add(0, fraction: number - Double(whole), part.units[2] == .day ? .day : .microsecond)
  }

  /// Takes a decimal number, which may have a minus sign and an exponent.
  private mutating func takeNumber() throws -> Double {
    let start = scanner.offset
    _ = scanner.take("-")
    _ = scanner.take(while: \.isDigit)
    if scanner.take(".") { _ = scanner.take(while: \.isDigit) }
    if scanner.take("e") || scanner.take("E") {
      _ = scanner.takeSign()
      _ = scanner.take(while: \.isDigit)
    }
    guard let number = Double(String(utf8: scanner.text[start..<scanner.offset])), number.isFinite else {
      throw DateTimeInputError.syntax
    }
    guard abs(number) <= 1e15 else { throw DateTimeInputError.fieldOutOfRange }
    return number
  }
}

/// Adds up the quantities of an interval. Throws `DateTimeInputError` as soon as a field overflows.
private struct IntervalSum {
  private var years: Int32 = 0
  private var months: Int32 = 0
  private var days: Int32 = 0
  var microseconds: Int64 = 0

  /// Throws 22008 if there are too many months.
  func interval() throws -> Interval {
    try Interval(months: Int128(years) * 12 + Int128(months), days: Int128(days), microseconds: Int128(microseconds))
  }

  mutating func add(_ number: Double, _ unit: TimeUnit) throws {
    try add(Int128(number), fraction: number - number.rounded(.towardZero), unit)
  }

  /// A fraction of a year is rounded to months. Other fractions spill into days, of which a month has 30, and into time.
  mutating func add(_ whole: Int128, fraction: Double, _ unit: TimeUnit) throws {
    let size = Int128(unit.size)
    switch unit {
    case .microsecond, .millisecond, .second, .minute, .hour:
      try Self.increase(&microseconds, by: whole * size)
      try add(microseconds: fraction * Double(size))
    case .day, .week:
      try Self.increase(&days, by: whole * size)
      try add(days: fraction * Double(size))
    case .month, .quarter:
      try Self.increase(&months, by: whole * size)
      try add(days: fraction * Double(size * 30))
    case .year, .decade, .century, .millennium:
      try Self.increase(&years, by: whole * size / 12)
      try Self.increase(&months, by: Int128((fraction * Double(size / 12) * 12).rounded(.toNearestOrEven)))
    }
  }

  mutating func negate() throws {
    guard years != .min, months != .min, days != .min, microseconds != .min else {
      throw DateTimeInputError.fieldOutOfRange
    }
    years.negate()
    months.negate()
    days.negate()
    microseconds.negate()
  }

  private mutating func add(days count: Double) throws {
    try Self.increase(&days, by: Int128(count))
    try add(microseconds: (count - count.rounded(.towardZero)) * Double(Microseconds.day))
  }

  /// Rounds half toward zero.
  private mutating func add(microseconds count: Double) throws {
    let isNearerToNext = abs(count - count.rounded(.towardZero)) > 0.5
    try Self.increase(&microseconds, by: Int128(count.rounded(isNearerToNext ? .awayFromZero : .towardZero)))
  }

  private static func increase<Field: FixedWidthInteger>(_ field: inout Field, by amount: Int128) throws {
    guard Field(exactly: amount) != nil, let total = Field(exactly: Int128(field) + amount) else {
      throw DateTimeInputError.fieldOutOfRange
    }
    field = total
  }
}
