// `to_char`, `to_date` and `to_timestamp`.

extension FunctionTable {
  mutating func addFormattingFunctions() {
    for type in [SQLType.timestamp, .timestamptz] {
      add("to_char", [type, .text], .text, .stable) { call in
        guard !call[0].int.isInfiniteTime, !call[1].bytes.isEmpty else { return .null }
        return try .checked(DateTimeTemplate(call[1].bytes).format(call[0].int, in: call.zone))
      }
    }
    add("to_char", [.numeric, .text], .text, .stable) {
      try .checked(NumberTemplate($0[1].bytes).format($0[0].numeric))
    }
    for type in [SQLType.int4, .int8] {
      add("to_char", [type, .text], .text, .stable) {
        try .checked(NumberTemplate($0[1].bytes).format(Numeric($0[0].int)))
      }
    }
    add("to_char", [.float8, .text], .text, .stable) { call in
      try .checked(
        NumberTemplate(call[1].bytes).format(Numeric(text: TextFormat.format(call[0], as: .float8, call.session))))
    }
    add("to_date", [.text, .text], .date, .stable) {
      .int(try DateTimeValue.date(DateTimeTemplate($0[1].bytes).parse($0[0].bytes).days))
    }
    add("to_timestamp", [.text, .text], .timestamptz, .stable) { call in
      let (days, time) = try DateTimeTemplate(call[1].bytes).parse(call[0].bytes)
      return .int(try call.session.timeZone.absolute(DateTimeValue.timestamp(days: days, time: time)))
    }
  }
}

/// A template such as `YYYY-MM-DD HH24:MI:SS`.
private struct DateTimeTemplate {
  private enum Item {
    case literal(UInt8)
    /// The pattern in upper case, as written, and whether FM suppresses padding.
    case field(String, spelling: [UInt8], isCompact: Bool)
  }

  private var items: [Item] = []

  /// Longer patterns come before their prefixes.
  private static let patterns = """
    A.M. P.M. A.D. B.C. AM PM AD BC CC DAY DDD DD DY D FF1 FF2 FF3 FF4 FF5 FF6 FX HH24 HH12 HH IDDD ID IW IYYY IYY IY I J MI \
    MM MONTH MON MS OF Q RM SSSSS SSSS SS TZH TZM TZ TM US WW W Y,YYY YYYY YYY YY Y
    """.split(separator: " ").map(String.init)

  init(_ template: [UInt8]) throws {
    try SQLLimits.checkArrayLength(template.count)
    var (scanner, isCompact) = (TextScanner(template), false)
    func spelling(_ pattern: String) -> [UInt8]? {
      let written = Array(template[scanner.offset...].prefix(pattern.utf8.count))
      let capitalized =
        ["DAY", "DY", "MONTH", "MON"].contains(pattern) ? pattern.prefix(1) + pattern.dropFirst().lowercased() : pattern
      return [pattern, pattern.asciiLowercased, capitalized].contains(String(utf8: written)) ? written : nil
    }
    while !scanner.isAtEnd {
      if spelling("FM") != nil {
        (isCompact, scanner.offset) = (true, scanner.offset + 2)
      } else if let pattern = Self.patterns.first(where: { spelling($0) != nil }), let written = spelling(pattern) {
        items.append(.field(pattern, spelling: written, isCompact: isCompact))
        (isCompact, scanner.offset) = (false, scanner.offset + written.count)
        guard spelling("TH") == nil else { throw SQLError.unsupported("the template suffix TH") }
      } else if scanner.take("\"") {
        items += scanner.take { !$0.is("\"") }.map(Item.literal)
        _ = scanner.take("\"")
      } else {
        items.append(.literal(scanner.next))
        scanner.offset += 1
      }
    }
  }

  func format(_ timestamp: Int64, in zone: SQLTimeZone) throws -> [UInt8] {
    let (date, time) = DateTimeValue.split(zone.local(timestamp))
    var out: [UInt8] = []
    for item in items {
      switch item {
      case .literal(let byte): out.append(byte)
      case .field("OF", _, _): DateTimeValue.appendOffset(seconds: zone.offset(at: timestamp) / 60 * 60, to: &out)
      case .field(let pattern, let spelling, let isCompact):
        if let (value, width) = Self.number(pattern, date, Int(time)) {
          out.append(number: value, width: isCompact && !["MS", "US"].contains(pattern) ? 1 : width)
          continue
        }
        guard let (word, width) = Self.word(pattern, date, time) else {
          throw SQLError.unsupported("the template pattern \(pattern)")
        }
        let isUpper = (
          spelling.first?.lowercased != spelling.first, spelling.dropFirst().contains { $0.lowercased != $0 }
        )
        out.append(isUpper.1 ? word.uppercased() : isUpper.0 ? word : word.asciiLowercased)
        if !isCompact { out += repeatElement(0x20, count: max(0, width - word.utf8.count)) }
      }
    }
    return out
  }

  private static func number(_ pattern: String, _ date: CivilDate, _ time: Int) -> (value: Int, width: Int)? {
    let seconds = time / 1_000_000
    switch pattern {
    case "YYYY": return (date.displayYear, 4)
    case "YYY": return (date.displayYear % 1000, 3)
    case "YY": return (date.displayYear % 100, 2)
    case "Y": return (date.displayYear % 10, 1)
    case "IYYY": return (CivilDate(year: date.isoWeek.year, month: 1, day: 1).displayYear, 4)
    case "Q": return ((date.month + 2) / 3, 1)
    case "MM": return (date.month, 2)
    case "IW": return (date.isoWeek.week, 2)
    case "WW": return ((date.dayOfYear + 6) / 7, 2)
    case "W": return ((date.day + 6) / 7, 1)
    case "DDD": return (date.dayOfYear, 3)
    case "DD": return (date.day, 2)
    case "D": return (date.weekday + 1, 1)
    case "ID": return (date.isoWeekday, 1)
    case "J": return (Int(date.days + CivilDate.julianEpoch), 1)
    case "HH24": return (seconds / 3600, 2)
    case "HH12", "HH": return ((seconds / 3600 + 11) % 12 + 1, 2)
    case "MI": return (seconds / 60 % 60, 2)
    case "SS": return (seconds % 60, 2)
    case "SSSS", "SSSSS": return (seconds, 1)
    case "MS", "FF3": return (time / 1000 % 1000, 3)
    case "US", "FF6": return (time % 1_000_000, 6)
    default: return nil
    }
  }

  private static func word(_ pattern: String, _ date: CivilDate, _ time: Int64) -> (word: String, width: Int)? {
    switch pattern {
    case "MONTH": (CivilDate.monthNames[date.month - 1], 9)
    case "MON": (String(CivilDate.monthNames[date.month - 1].prefix(3)), 0)
    case "DAY": (CivilDate.dayNames[date.weekday], 9)
    case "DY": (String(CivilDate.dayNames[date.weekday].prefix(3)), 0)
    case "AM", "PM": (time < 12 * Microseconds.hour ? "AM" : "PM", 0)
    case "AD", "BC": (date.year > 0 ? "AD" : "BC", 0)
    default: nil
    }
  }

  /// Returns the days since 2000 and the microseconds since midnight. Throws 22007 or 22008.
  func parse(_ text: [UInt8]) throws -> (days: Int64, time: Int64) {
    var (scanner, fields) = (TextScanner(text), [String: Int]())
    for (position, item) in items.enumerated() where !scanner.isAtEnd {
      switch item {
      case .literal(let byte):
        if byte.isLetter || byte.isDigit || !scanner.next.isLetter && !scanner.next.isDigit { scanner.offset += 1 }
      case .field(let pattern, _, _):
        scanner.skipSpaces()
        var isLast = true
        if case .field? = items.element(wrapping: position + 1) { isLast = false }
        let (name, value) = try Self.read(pattern, from: &scanner, isDelimited: isLast)
        fields[name] = value
      }
    }
    let date = CivilDate(year: fields["year"] ?? 0, month: max(fields["MM"] ?? 1, 1), day: max(fields["DD"] ?? 1, 1))
    let clockHour = fields["HH"] ?? (fields["PM"] == nil ? nil : fields["HH24"])
    guard clockHour.map((1...12).contains) ?? true else {
      throw SQLError(.invalidDatetimeFormat, "hour is invalid for the 12-hour clock")
    }
    let hour = clockHour.map { $0 % 12 + 12 * (fields["PM"] ?? 0) } ?? fields["HH24"] ?? 0
    let (minute, second, fraction) = (fields["MI"] ?? 0, fields["SS"] ?? 0, fields["US"] ?? 0)
    guard date.isValid, hour < 24, minute < 60, second < 60, fraction < 1_000_000 else {
      throw SQLError(.datetimeFieldOverflow, "date/time field value out of range: \"\(String(utf8: text))\"")
    }
    return (date.days, Int64((hour * 60 + minute) * 60 + second) * Microseconds.second + Int64(fraction))
  }

  /// A number that another field follows directly has a fixed width.
  private static func read(_ pattern: String, from scanner: inout TextScanner, isDelimited: Bool) throws -> (
    String, Int
  ) {
    let invalid = SQLError(.invalidDatetimeFormat, "invalid value for \"\(pattern)\"")
    let words: [String: [String]] = [
      "MONTH": CivilDate.monthNames, "MON": CivilDate.monthNames.map { String($0.prefix(3)) }, "AM": ["am", "pm"],
      "PM": ["am", "pm"],
    ]
    if let choices = words[pattern] {
      let rest = scanner.text[scanner.offset...].lazy.map(\.lowercased)
      guard let index = choices.firstIndex(where: { rest.starts(with: $0.asciiLowercased.utf8) }) else { throw invalid }
      scanner.offset += choices[index].utf8.count
      return choices.count == 2 ? ("PM", index) : ("MM", index + 1)
    }
    let widths = [
      "YYYY": 4, "YY": 2, "MM": 2, "DD": 2, "HH24": 2, "HH12": 2, "HH": 2, "MI": 2, "SS": 2, "MS": 3, "US": 6,
    ]
    guard let width = widths[pattern] else { throw SQLError.unsupported("the template pattern \(pattern) in input") }
    let digits = scanner.text[scanner.offset...].prefix(isDelimited ? 9 : width).prefix(while: \.isDigit)
    guard let value = Int(String(utf8: digits)) else { throw invalid }
    scanner.offset += digits.count
    switch pattern {
    case "YYYY": return ("year", value)
    case "YY":
      return (
        "year",
        digits.count >= 4 || value >= 1000
          ? value : value + (value < 70 || value >= 100 && value < 520 ? 2000 : value < 100 ? 1900 : 1000)
      )
    case "HH12": return ("HH", value)
    case "MS", "US":
      return ("US", (0..<max(0, 6 - min(digits.count, width))).reduce(value) { scaled, _ in scaled * 10 })
    default: return (pattern, value)
    }
  }
}
