/// Parses dates, times and timestamps as PostgreSQL's manual describes in appendix B.
///
///     text ─► DateTimeToken ─► DateTimeParser ─► DateTimeInput ─► value
///             shapes           meanings, zone    fields
///
/// The tokens are read from left to right. All types accept all fields and ignore those that they do not store, but a `time`
/// reads ambiguous tokens as times where the other types read them as dates.
struct DateTimeParser {
  private typealias Label = DateTimeKeyword.Label

  private enum Zone {
    case session
    /// Seconds east of Greenwich, from a number or an abbreviation. Only this kind can be followed by `DST`.
    case offset(Int)
    case abbreviationOfRegion(SQLTimeZone)
    case fullName(SQLTimeZone)
  }

  private let tokens: [DateTimeToken]
  private let type: SQLType
  private let context: any TypeContext
  private var input: DateTimeInput
  private var zone = Zone.session
  /// The seconds that `DST` adds.
  private var daylightSavingShift = 0
  /// Applies to the next number.
  private var label: Label?
  private var constant: DateTimeKeyword.Constant?

  /// Throws 22007 for bad syntax, 22008 or 22009 for a value that is out of range, and 22023 for an unknown region.
  static func parse(_ text: [UInt8], as type: SQLType, _ context: any TypeContext) throws -> Int64 {
    do {
      let parser = try DateTimeParser(reading: text, as: type, context)
      return type == .time ? try parser.timeOfDay() : try parser.dateOrTimestamp()
    } catch let error as DateTimeInputError {
      throw error.sqlError(for: text, as: type)
    }
  }

  /// Like `parse`, for `timetz`. Without a date, a region has the offset of today.
  static func parseZonedTime(_ text: [UInt8], _ context: any TypeContext) throws -> ZonedTime {
    do {
      let parser = try DateTimeParser(reading: text, as: .time, context)
      let date = parser.input.given.isSuperset(of: .date) ? parser.input.date : parser.localNow.date
      return try ZonedTime(time: parser.timeOfDay(), days: date.days, in: parser.resolvedZone())
    } catch let error as DateTimeInputError {
      throw error.sqlError(for: text, as: .timetz)
    }
  }

  private init(reading text: [UInt8], as type: SQLType, _ context: any TypeContext) throws {
    tokens = try DateTimeToken.split(text, bytesMax: type == .date || type == .time ? 129 : 153)
    self.type = type
    self.context = context
    input = DateTimeInput(order: context.dateTimeStyle.dates.order)
    for position in tokens.indices { try readToken(at: position) }
    try input.resolve()
  }

  // MARK: Tokens

  private mutating func readToken(at position: Int) throws {
    let text = tokens[position].text
    switch tokens[position].shape {
    case .clock: try readClock(text)
    case .signed: try readOffset(text)
    case .word: try readWord(text, before: position + 1 < tokens.count ? tokens[position + 1].shape : nil)
    case .compound where type == .time:
      let isDate = position == 0 && tokens.count > 1 && (tokens.last?.shape == .compound || tokens[1].shape == .clock)
      if isDate { try input.readDate(text) } else { try readZoneOrTimeWithOffset(text) }
    case .compound: try readCompound(text)
    case .number:
      if let pending = label {
        label = nil
        constant = nil
        try input.read(text, labeled: pending)
      } else if type != .time {
        try input.readNumber(text)
      } else if position == 0, tokens.last?.shape == .compound, text.contains(UInt8(ascii: ".")) {
        try input.readDate(text)
      } else {
        try input.readRunTogether(text, mayBeDate: false)
      }
    }
  }

  private mutating func readClock(_ text: [UInt8]) throws {
    if type != .time { try consumeTimeLabel() }
    let time = try ClockTime(parsing: text)
    guard type == .time ? time.hour <= Int32.max : time.isTimeOfDay else { throw DateTimeInputError.fieldOutOfRange }
    try input.setTime(time)
  }

  private mutating func consumeTimeLabel() throws {
    guard label == nil || label == .time else { throw DateTimeInputError.syntax }
    label = nil
  }

  private mutating func readCompound(_ text: [UInt8]) throws {
    if label == .julianDay {
      // The day is followed by an offset, as in `J2452271-08`.
      var scanner = TextScanner(text)
      let day = try scanner.takeField(as: Int32.self) ?? 0
      try setZone(.offset(scanner.takeFinalOffset()))
      try input.setJulianDay(day)
      try input.setTime(ClockTime())
      label = nil
    } else if label != nil {
      try consumeTimeLabel()
      try readTimeWithOffset(text)
    } else if input.given.isSuperset(of: [.month, .day]) {
      try readZoneOrTimeWithOffset(text)
    } else {
      try input.readDate(text)
    }
  }

  private mutating func readZoneOrTimeWithOffset(_ text: [UInt8]) throws {
    guard !text[0].isDigit else { return try readTimeWithOffset(text) }
    let name = String(utf8: text)
    context.leaveLane()
    guard let named = try SQLTimeZone.find(fullName: name) else { throw SQLTimeZone.unrecognized(name) }
    try setZone(.fullName(named))
  }

  /// Reads `hhmmss-zz`.
  private mutating func readTimeWithOffset(_ text: [UInt8]) throws {
    guard !input.given.isSuperset(of: .time), let sign = text.firstIndex(of: UInt8(ascii: "-")) else {
      throw DateTimeInputError.syntax
    }
    try readOffset(Array(text[sign...]))
    try input.readRunTogether(Array(text[..<sign]), mayBeDate: type != .time)
  }

  private mutating func readOffset(_ text: [UInt8]) throws {
    var scanner = TextScanner(text)
    try setZone(.offset(scanner.takeFinalOffset()))
  }

  private mutating func setZone(_ zone: Zone) throws {
    try input.claim(.zone)
    self.zone = zone
    daylightSavingShift = 0
  }

  /// No keyword is also an abbreviation, and an abbreviation takes precedence over a region of the same name.
  private mutating func readWord(_ text: [UInt8], before next: DateTimeToken.Shape?) throws {
    if let keyword = DateTimeKeyword(text) { return try read(keyword, before: next) }
    let name = String(utf8: text)
    if !ZoneAbbreviation.isFixed(name) { context.leaveLane() }
    if let abbreviated = try ZoneAbbreviation.zone(named: name) {
      guard !abbreviated.hasVaryingOffset else { return try setZone(.abbreviationOfRegion(abbreviated)) }
      if abbreviated.type(at: 0).isDaylightSaving { try input.claim(.daylightSaving) }
      return try setZone(.offset(abbreviated.offset(at: 0)))
    }
    guard let named = try SQLTimeZone.find(fullName: name) else { throw DateTimeInputError.syntax }
    try setZone(.fullName(named))
  }

  private mutating func read(_ keyword: DateTimeKeyword, before next: DateTimeToken.Shape?) throws {
    switch keyword {
    case .noise: break
    case .meridiem(let isPM): try input.setMeridiem(isPM: isPM)
    case .era(let isBC): try input.setEra(isBC: isBC)
    case .daylightSaving:
      try input.claim(.daylightSaving)
      daylightSavingShift = 3_600
    case .label(.time):
      guard type == .time || input.given.isSuperset(of: .date), next == .number || next == .clock || next == .compound
      else { throw DateTimeInputError.syntax }
      label = .time
    case .label(let other): label = other
    case .midnight:
      try input.setTime(ClockTime())
      try setZone(.offset(0))
      constant = nil
    case .now:
      try input.setTime(microseconds: localNow.time)
      guard type != .time else { return }
      try input.setDate(days: localNow.date.days)
      try setZone(.offset(context.timeZone.offset(at: context.transactionTime)))
      constant = nil
    case _ where type == .time: throw DateTimeInputError.syntax
    case .month(let month): try input.setMonth(named: month)
    case .weekday: try input.claim(.weekday)
    case .relativeDay(let distance):
      try input.setDate(days: localNow.date.days + distance)
      constant = nil
    case .constant(let value):
      try input.claim(.constant)
      constant = value
    }
  }

  private var localNow: (date: CivilDate, time: Int64) {
    DateTimeValue.split(context.timeZone.local(context.transactionTime))
  }

  // MARK: Values

  private func timeOfDay() throws -> Int64 {
    guard input.time.isTimeOfDay else { throw DateTimeInputError.fieldOutOfRange }
    guard input.given.isSuperset(of: .time) else { throw DateTimeInputError.syntax }
    // The zone is ignored, but its offset must be known.
    let needsDate =
      switch zone {
      case .offset: false
      case .fullName(let named): named.hasVaryingOffset
      case .session, .abbreviationOfRegion: !input.given.isDisjoint(with: .date)
      }
    guard !needsDate || input.given.isSuperset(of: .date) else { throw DateTimeInputError.syntax }
    _ = try resolvedZone()
    return input.time.microseconds
  }

  private func dateOrTimestamp() throws -> Int64 {
    switch constant {
    case .infinity: return .max
    case .negativeInfinity: return .min
    case .epoch: return -Microseconds.unixEpoch / (type == .date ? Microseconds.day : 1)
    case nil: break
    }
    guard input.given.isSuperset(of: .date) else { throw DateTimeInputError.syntax }
    let zone = try resolvedZone()
    guard type != .date else { return try DateTimeValue.date(input.date.days) }
    guard input.time.microseconds < .max / 2 else { throw SQLError.outOfRange(type) }
    return try (type == .timestamp ? .utc : zone).absolute(days: input.date.days, time: input.time.microseconds)
  }

  private func resolvedZone() throws -> SQLTimeZone {
    switch zone {
    case .offset(let seconds):
      return seconds + daylightSavingShift == 0 ? .utc : SQLTimeZone(offset: seconds + daylightSavingShift)
    case _ where input.given.contains(.daylightSaving): throw DateTimeInputError.syntax
    case .session: return context.timeZone
    case .abbreviationOfRegion(let named), .fullName(let named): return named
    }
  }
}
