/// Parses dates, times and timestamps: ISO 8601, `month/day/year`, forms with a month's name, and special words.
struct DateTimeParser {
  private var scanner: TextScanner
  private let original: [UInt8]
  private let type: SQLType

  /// The numbers of the date in the order written, each with its number of digits.
  private var numbers: [(value: Int, digits: Int)] = []
  private var namedMonth: Int?
  private var time: Int64?
  private var zone: SQLTimeZone?
  private var isBC = false
  /// A date given by a word such as `today`.
  private var relativeDays: Int64?

  /// Throws 22007 for bad syntax, and 22008 for a field that is out of range.
  static func parse(_ text: [UInt8], as type: SQLType, _ context: any TypeContext) throws -> Int64 {
    var parser = DateTimeParser(scanner: TextScanner(Array(text.trimmed)), original: text, type: type)
    return try parser.parse(context)
  }

  private init(scanner: TextScanner, original: [UInt8], type: SQLType) {
    (self.scanner, self.original, self.type) = (scanner, original, type)
  }

  private var badSyntax: SQLError {
    let name = type == .timestamptz ? type.displayName : type.name
    return SQLError(.invalidDatetimeFormat, "invalid input syntax for type \(name): \"\(String(utf8: original))\"")
  }

  private var badField: SQLError {
    SQLError(.datetimeFieldOverflow, "date/time field value out of range: \"\(String(utf8: original))\"")
  }

  private mutating func parse(_ context: any TypeContext) throws -> Int64 {
    guard scanner.text.count <= 128 else { throw badSyntax }
    switch String(utf8: scanner.text).asciiLowercased {
    case "infinity" where type != .time: return .max
    case "-infinity" where type != .time: return .min
    case "epoch" where type != .time: return type == .date ? -10_957 : -Microseconds.unixEpoch
    case "allballs" where type == .time: return 0
    case "now": return try Cast.convert(.int(context.transactionTime), from: .timestamptz, to: type, context).int
    default: break
    }
    while true {
      _ = scanner.take { $0.isSpace || $0.is(",") }
      guard !scanner.isAtEnd else { break }
      if scanner.next.isDigit {
        try takeNumbers()
      } else if scanner.next.isLetter {
        try takeWord(context)
      } else {
        try takeOffset()
      }
    }
    if type == .time {
      if !numbers.isEmpty { _ = try date() }
      guard let time else { throw badSyntax }
      return time
    }
    let days = try relativeDays ?? date().days
    guard type != .date else { return try DateTimeValue.date(days) }
    let local = try DateTimeValue.timestamp(days: days, time: time ?? 0)
    return type == .timestamp ? local : try (zone ?? context.timeZone).absolute(local)
  }

  private var hasDate: Bool { relativeDays != nil || numbers.count + (namedMonth == nil ? 0 : 1) >= 3 }

  private mutating func takeNumbers() throws {
    let start = scanner.offset
    let value = scanner.takeNumber() ?? 0
    let digits = scanner.offset - start
    if scanner.take(":") { return try takeTime(hour: value) }
    let isSeparated = [UInt8]("-/.".utf8).contains(scanner.next)
    if hasDate || type == .time && !scanner.next.is("-") && !scanner.next.is("/") {
      guard digits == 4 || digits == 6 else { throw badSyntax }
      let compact = digits == 4 ? value * 100 : value
      return try setTime(compact / 10_000, compact / 100 % 100, compact % 100)
    }
    if numbers.isEmpty, namedMonth == nil, !isSeparated, digits >= 6 {
      return numbers = [(value / 10_000, digits == 6 ? 2 : 4), (value / 100 % 100, 2), (value % 100, 2)].yearFirst
    }
    numbers.append((value, digits))
    if isSeparated, !hasDate { scanner.offset += 1 }
  }

  private mutating func takeTime(hour: Int) throws {
    guard let minute = scanner.takeNumber() else { throw badSyntax }
    if scanner.next.is(".") { return try setTime(0, hour, minute) }
    try setTime(hour, minute, scanner.take(":") ? scanner.takeNumber() ?? 0 : 0)
  }

  private mutating func setTime(_ hour: Int, _ minute: Int, _ second: Int) throws {
    guard time == nil else { throw badSyntax }
    guard hour <= 24, minute < 60, second <= 60 else { throw badField }
    var value = Int64((hour * 60 + minute) * 60 + second) * Microseconds.second
    if scanner.take(".") {
      let fraction = Double("0." + String(utf8: scanner.take(while: \.isDigit)) + "0") ?? 0
      value += Int64((fraction * 1e6).rounded(.toNearestOrEven))
    }
    guard value <= Microseconds.day else { throw badField }
    time = value
  }

  private mutating func takeWord(_ context: any TypeContext) throws {
    let start = scanner.offset
    let word = String(utf8: scanner.take(while: \.isLetter)).asciiLowercased
    func matches(_ name: String) -> Bool { word.utf8.count >= 3 && name.asciiLowercased.utf8.starts(with: word.utf8) }
    if let index = CivilDate.monthNames.firstIndex(where: matches) {
      guard namedMonth == nil else { throw badSyntax }
      namedMonth = index + 1
      if !hasDate { _ = scanner.take("-") || scanner.take("/") || scanner.take(".") }
      return
    }
    if CivilDate.dayNames.contains(where: matches) { return }
    switch word {
    case "t" where scanner.next.isDigit, "ad", "at", "on": break
    case "bc": isBC = true
    case "am", "pm":
      guard let time else { throw badSyntax }
      guard time < 13 * Microseconds.hour else { throw badField }
      self.time = time % (12 * Microseconds.hour) + (word == "pm" ? 12 * Microseconds.hour : 0)
    case "today", "tomorrow", "yesterday":
      let today = DateTimeValue.split(context.timeZone.local(context.transactionTime)).date.days
      relativeDays = today + (word == "today" ? 0 : word == "tomorrow" ? 1 : -1)
    default:
      _ = scanner.take { !$0.isSpace }
      let name = String(utf8: scanner.text[start..<scanner.offset])
      guard zone == nil else { throw badSyntax }
      zone = name.contains("/") ? try SQLTimeZone.named(name) : SQLTimeZone(name: name)
      guard zone != nil else { throw badSyntax }
    }
  }

  private mutating func takeOffset() throws {
    guard zone == nil, scanner.next.is("+") || scanner.next.is("-") else { throw badSyntax }
    let sign = scanner.takeSign() ? -1 : 1
    scanner.skipSpaces()
    let start = scanner.offset
    guard var hours = scanner.takeNumber() else { throw badSyntax }
    var (minutes, seconds) = (0, 0)
    if scanner.offset - start > 2 {
      (hours, minutes) = (hours / 100, hours % 100)
    } else if scanner.take(":") {
      minutes = scanner.takeNumber() ?? 0
      if scanner.take(":") { seconds = scanner.takeNumber() ?? 0 }
    }
    guard hours <= 15, minutes < 60, seconds < 60 else {
      throw SQLError(.invalidTimeZoneDisplacement, "time zone displacement out of range: \"\(String(utf8: original))\"")
    }
    zone = SQLTimeZone(offset: sign * ((hours * 60 + minutes) * 60 + seconds), name: "")
  }

  /// A first number of three or more digits is the year. Otherwise the order is month, day, year.
  private func date() throws -> CivilDate {
    guard numbers.count == (namedMonth == nil ? 3 : 2) else { throw badSyntax }
    var rest = numbers
    let year = rest[0].digits >= 3 ? rest.removeFirst() : rest.removeLast()
    var date = CivilDate(year: year.value, month: namedMonth ?? rest[0].value, day: rest[rest.count - 1].value)
    if year.digits <= 2, !isBC { date.year += date.year < 70 ? 2000 : 1900 }
    guard date.year > 0 else { throw badField }
    if isBC { date.year = 1 - date.year }
    guard date.isValid else { throw badField }
    return date
  }
}

extension Array where Element == (value: Int, digits: Int) {
  /// Makes the first number of a date without separators unambiguous as a year.
  fileprivate var yearFirst: Self {
    guard self[0].digits == 2 else { return self }
    return [(self[0].value + (self[0].value < 70 ? 2000 : 1900), 4)] + dropFirst()
  }
}
