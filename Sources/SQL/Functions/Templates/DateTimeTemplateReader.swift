import FSSQLTypes

/// `to_date` and `to_timestamp`: reads text by a template (PostgreSQL's manual, section 9.8).
///
/// The template is a loose guide unless it has `FX`. Spaces around fields are skipped, a separator matches any separator or
/// none, and another character skips one character of the input. Reading stops at the end of the text or of the template.
struct DateTimeTemplateReader {
  private typealias Field = DateTimeTemplate.Field

  private var scanner: TextScanner
  private var fields = TemplateFields()
  private var isFixedFormat = false
  /// The characters skipped since the last field, less those that the template has accounted for.
  private var surplus = 0
  /// Whether the current field ends at the first character that is not a digit. Otherwise it has a fixed width.
  private var isDelimited = false

  /// Throws 22007 for text that does not match, 22008 or 22009 for a field that is out of range, and 0A000 for some
  /// abbreviations of time zones.
  static func read(_ text: [UInt8], by template: DateTimeTemplate) throws -> TemplateFields.Value {
    var reader = DateTimeTemplateReader(text)
    let items = template.items
    do {
      for position in items.indices where !reader.scanner.isAtEnd {
        try reader.read(items[position], isFirst: position == 0, before: items.dropFirst(position + 1).first)
      }
      return try reader.fields.value()
    } catch let error as DateTimeInputError {
      throw error.sqlError(for: text, as: .timestamp)
    }
  }

  /// Like `read`, but as the SQL standard has it: the whole text must match the whole template, character for character.
  static func readExactly(_ text: [UInt8], by template: DateTimeTemplate) throws -> TemplateFields.Value {
    var reader = DateTimeTemplateReader(text)
    reader.isFixedFormat = true
    do {
      for (position, item) in template.items.enumerated() {
        switch item {
        case .field: try reader.read(item, isFirst: false, before: template.items.dropFirst(position + 1).first)
        case .separator(let byte): try reader.expect([byte])
        case .literal(let character): try reader.expect(character)
        }
      }
      reader.scanner.skipSpaces()
      guard reader.scanner.isAtEnd else { throw DateTimeInputError.syntax }
      return try reader.fields.value()
    } catch let error as DateTimeInputError {
      throw error.sqlError(for: text, as: .timestamp)
    }
  }

  private mutating func expect(_ character: ArraySlice<UInt8>) throws {
    guard scanner.takeCharacter() == character else { throw DateTimeInputError.syntax }
  }

  private init(_ text: [UInt8]) { scanner = TextScanner(text) }

  private mutating func read(_ item: DateTimeTemplate.Item, isFirst: Bool, before next: DateTimeTemplate.Item?) throws {
    if case .field(let field) = item {
      if field.pattern == .fixedFormat { return isFixedFormat = true }
      skipSpaces()
      isDelimited = field.isCompact || field.ordinal != nil || !(next.map(Self.startsWithDigit) ?? false)
      try fields.note(field.pattern)
      try read(field)
      surplus = 0
      return skipSpaces()
    }
    if isFirst { skipSpaces() }
    if case .separator = item, !isFixedFormat {
      if scanner.next.isSpace || scanner.next.isPunctuation { scanner.offset += 1 } else { surplus -= 1 }
    } else if surplus > 0, !isFixedFormat {
      surplus -= 1
    } else {
      _ = scanner.takeCharacter()
    }
  }

  private mutating func skipSpaces() {
    if !isFixedFormat { surplus += scanner.take(while: \.isSpace).count }
  }

  private static func startsWithDigit(_ item: DateTimeTemplate.Item) -> Bool {
    switch item {
    case .separator: return false
    case .literal(let character): return character.first?.isDigit == true
    case .field(let field):
      switch field.pattern {
      case .meridiem, .era, .monthName, .weekdayName, .romanMonth: return false
      case .zoneAbbreviation, .offset, .offsetHours, .fixedFormat: return false
      default: return true
      }
    }
  }

  // MARK: Fields

  private mutating func read(_ field: Field) throws {
    switch field.pattern {
    case .meridiem(let hasPeriods):
      try store(takeChoice(hasPeriods ? ["a.m.", "p.m."] : ["am", "pm"], for: field), in: \.afternoon, field)
    case .era(let hasPeriods):
      try store(takeChoice(hasPeriods ? ["a.d.", "b.c."] : ["ad", "bc"], for: field), in: \.beforeChrist, field)
    case .monthName(let isShort):
      try store(takeName(CivilDate.monthNames, isShort: isShort, for: field) + 1, in: \.month, field)
    case .weekdayName(let isShort):
      try store(takeName(CivilDate.dayNames, isShort: isShort, for: field), in: \.weekday, field)
      fields.weekday += 1
    case .romanMonth:
      // From XII down to I, so that each numeral comes before its prefixes.
      try store(12 - takeChoice((1...12).reversed().compactMap(RomanNumeral.text), for: field), in: \.month, field)
    case .zoneAbbreviation where scanner.next.isLetter: try readZoneAbbreviation(field)
    case .zoneAbbreviation, .offset:
      try readOffsetHours(field)
      if scanner.take(":") { try readNumber(into: \.offsetMinutes, width: 2, field) }
    case .offsetHours: try readOffsetHours(field)
    case .offsetMinutes:
      fields.offsetSign = fields.offsetSign ?? 1
      try readNumber(into: \.offsetMinutes, width: 2, field)
    default:
      try readNumeric(field)
      if field.ordinal != nil { scanner.offset = scanner.text.offset(ofCharacter: 2, from: scanner.offset) }
    }
  }

  private mutating func readOffsetHours(_ field: Field) throws {
    // A minus sign may already have been skipped as a separator.
    let followsMinus = surplus > 0 && scanner.text[scanner.offset - 1].is("-")
    fields.offsetSign = scanner.take("-") ? -1 : scanner.take("+") || scanner.take(" ") || !followsMinus ? 1 : -1
    try readNumber(into: \.offsetHours, width: 2, field)
  }

  /// Takes the longest abbreviation with which the text continues.
  private mutating func readZoneAbbreviation(_ field: Field) throws {
    let letters = scanner.text[scanner.offset...].prefix(10).prefix { $0.isLetter }
    for length in (1...letters.count).reversed() {
      let name = String(utf8: letters.prefix(length)).asciiLowercased
      guard ZoneAbbreviation.names.contains(name) else { continue }
      guard ZoneAbbreviation.isFixed(name), let zone = try ZoneAbbreviation.zone(named: name) else {
        throw SQLError.unsupported("reading the abbreviation \"\(name)\", whose offset has changed over time,")
      }
      let minutes = zone.offset(at: 0) / 60
      fields.offsetSign = minutes < 0 ? -1 : 1
      try store(abs(minutes) / 60, in: \.offsetHours, field)
      try store(abs(minutes) % 60, in: \.offsetMinutes, field)
      scanner.offset += length
      return
    }
    throw SQLError(.invalidDatetimeFormat, "invalid value \"\(String(utf8: letters))\" for \"\(field.spelling)\"")
  }

  private mutating func readNumeric(_ field: Field) throws {
    let width = field.spelling.utf8.count
    switch field.pattern {
    case .hour12, .hour24: try readNumber(into: \.hour, width: 2, field)
    case .minute: try readNumber(into: \.minute, width: width, field)
    case .second: try readNumber(into: \.second, width: width, field)
    case .secondOfDay: try readNumber(into: \.secondOfDay, width: width, field)
    case .millisecond: try readFraction(into: \.millisecond, width: 3, scale: 3, field)
    case .microsecond: try readFraction(into: \.microsecond, width: 6, scale: 6, field)
    case .fraction(let digits): try readFraction(into: \.microsecond, width: digits, scale: 6, field)
    case .century: try readNumber(into: \.century, width: width, field)
    case .yearWithComma: try readYearWithComma(field)
    case .year(let digits), .isoYear(let digits):
      let length = try readNumber(into: \.year, width: digits, field)
      if digits < 4, length < 4 { fields.year = Self.yearNear2020(endingIn: fields.year) }
    case .quarter: _ = try takeNumber(width: width, for: field)
    case .month: try readNumber(into: \.month, width: width, field)
    case .weekOfYear, .isoWeek: try readNumber(into: \.weekOfYear, width: width, field)
    case .weekOfMonth: try readNumber(into: \.weekOfMonth, width: width, field)
    case .dayOfYear, .isoDayOfYear: try readNumber(into: \.dayOfYear, width: 3, field)
    case .day: try readNumber(into: \.day, width: width, field)
    case .weekday: try readNumber(into: \.weekday, width: 1, field)
    case .isoWeekday:
      try readNumber(into: \.weekday, width: 1, field)
      fields.weekday = fields.weekday >= 7 ? 1 : fields.weekday + 1
    case .julianDay: try readNumber(into: \.julianDay, width: width, field)
    default: preconditionFailure("the pattern is a number")
    }
  }

  private static func yearNear2020(endingIn digits: Int) -> Int {
    switch digits {
    case ..<70, 100..<520: digits + 2000
    case 70..<100: digits + 1900
    case 520..<1000: digits + 1000
    default: digits
    }
  }

  /// The digits follow a decimal point, so `3` for milliseconds means 300.
  private mutating func readFraction(into slot: TemplateFields.Slot, width: Int, scale: Int, _ field: Field) throws {
    let length = try readNumber(into: slot, width: width, field)
    fields[keyPath: slot] *= DateTimeFormatter.powersOfTen[max(scale - length, 0)]
  }

  private mutating func readYearWithComma(_ field: Field) throws {
    scanner.skipSpaces()
    guard let thousands = try scanner.takeField(as: Int32.self), scanner.take(",") else { throw invalidValue(field) }
    scanner.skipSpaces()
    var rest = TextScanner(Array(scanner.text[scanner.offset...].prefix(3)))
    guard let years = try rest.takeField(as: Int32.self) else { throw invalidValue(field) }
    guard Int32(exactly: thousands * 1_000 + years) != nil else { throw DateTimeInputError.fieldOutOfRange }
    scanner.offset += rest.offset
    try store(thousands * 1_000 + years, in: \.year, field)
  }

  /// Returns the number of characters that were read.
  @discardableResult
  private mutating func readNumber(into slot: TemplateFields.Slot, width: Int, _ field: Field) throws -> Int {
    let start = scanner.offset
    try store(takeNumber(width: width, for: field), in: slot, field)
    return scanner.offset - start
  }

  private mutating func store(_ value: Int, in slot: TemplateFields.Slot, _ field: Field) throws {
    guard fields[keyPath: slot] == 0 || fields[keyPath: slot] == value else {
      throw SQLError(
        .invalidDatetimeFormat, "conflicting values for \"\(field.spelling)\" field in formatting string",
        detail: "This value contradicts a previous setting for the same field type.")
    }
    fields[keyPath: slot] = value
  }

  // MARK: Text

  private mutating func takeNumber(width: Int, for field: Field) throws -> Int {
    scanner.skipSpaces()
    if isDelimited {
      guard let value = try scanner.takeField(as: Int32.self) else { throw invalidValue(field) }
      return value
    }
    let text = scanner.text[scanner.offset...].prefix(width)
    guard text.count == width, let value = Int(String(utf8: text)) else {
      var error = invalidValue(field)
      error.detail = "The field requires \(width) digits."
      error.hint = "If your source string is not fixed-width, try using the \"FM\" modifier."
      throw error
    }
    scanner.offset += width
    return value
  }

  private mutating func takeName(_ names: [String], isShort: Bool, for field: Field) throws -> Int {
    try takeChoice(isShort ? names.map { String($0.prefix(3)) } : names, for: field)
  }

  /// Returns the index of the first word that matches, in any case.
  private mutating func takeChoice(_ words: [String], for field: Field) throws -> Int {
    let rest = scanner.text[scanner.offset...].lazy.map(\.lowercased)
    guard let index = words.firstIndex(where: { rest.starts(with: $0.asciiLowercased.utf8) }) else {
      throw invalidValue(field)
    }
    scanner.offset += words[index].utf8.count
    return index
  }

  private func invalidValue(_ field: Field) -> SQLError {
    let text = String(utf8: scanner.text[scanner.offset...].prefix { !$0.isSpace }.prefix(20))
    return SQLError(.invalidDatetimeFormat, "invalid value \"\(text)\" for \"\(field.spelling)\"")
  }
}
