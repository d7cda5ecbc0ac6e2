import FSSQLTypes

/// A date or a time in a `jsonpath`. For the method `.datetime()`, the fields of its template decide which of the five types it has.
struct JSONPathDateTime {
  let type: SQLType
  /// Since 2000-01-01.
  private let days: Int64
  /// The offset is 0 for a type without a zone.
  private let clock: ZonedTime

  /// The forms of ISO 8601 that need no template, by their text. Never iterated.
  private static let standardTemplates: [String: DateTimeTemplate] = {
    var texts: [String] = ["YYYY-MM-DD"]
    for date in ["YYYY-MM-DD\"T\"", "YYYY-MM-DD ", ""] {
      for zone in ["TZH:TZM", "TZH", ""] {
        for fraction in [".US", ""] { texts.append("\(date)HH24:MI:SS\(fraction)\(zone)") }
      }
    }
    return texts.reduce(into: [:]) { $0[$1] = try? DateTimeTemplate(Array($1.utf8)) }
  }()

  /// Throws `JSONPathFailure`, or 22007 for a bad template.
  static func parse(_ text: [UInt8], template: [UInt8]) throws -> JSONPathDateTime {
    let template = try DateTimeTemplate(template)
    guard template.isStandard else {
      throw SQLError(
        .invalidDatetimeFormat, "invalid datetime format separator", hint: "Put literal text in double quotes.")
    }
    return try JSONPathFailure.converting { try JSONPathDateTime(text, by: template) }
  }

  /// Reads a form of ISO 8601, whose zone can also be an abbreviation such as `Z`. Throws `JSONPathFailure`.
  static func parse(standard text: [UInt8], for method: String) throws -> JSONPathDateTime {
    var local = text[...]
    while local.last?.isSpace == true { local.removeLast() }
    let end = local.endIndex
    while local.last?.isLetter == true { local.removeLast() }
    let abbreviation = String(utf8: text[local.endIndex..<end]).asciiLowercased
    guard let template = standardTemplates[standardForm(of: local)],
      let value = try? JSONPathDateTime(Array(local), by: template)
    else { throw notRecognized(text, by: method) }
    guard !abbreviation.isEmpty else { return value }
    guard value.type == .time || value.type == .timestamp, local.last?.isDigit == true,
      let zone = try ZoneAbbreviation.zone(named: abbreviation),
      let instant = try? zone.absolute(days: value.days, time: value.clock.time)
    else { throw notRecognized(text, by: method) }
    return JSONPathDateTime(
      value.hasDate ? .timestamptz : .timetz, days: value.days,
      ZonedTime(time: value.clock.time, offset: zone.offset(at: instant)))
  }

  /// Returns the only standard template that the separators of a text allow.
  private static func standardForm(of text: ArraySlice<UInt8>) -> String {
    guard let colon = text.firstIndex(where: { $0.is(":") }) else { return "YYYY-MM-DD" }
    let head = text[..<colon]
    let date = head.contains { $0.is("T") } ? "YYYY-MM-DD\"T\"" : head.contains { $0.is("-") } ? "YYYY-MM-DD " : ""
    let tail = text[colon...]
    let zone = tail.drop { $0.isDigit || $0.is(":") || $0.is(".") }
    let offset = zone.contains { $0.is(":") } ? "TZH:TZM" : zone.contains { $0.isDigit } ? "TZH" : ""
    return "\(date)HH24:MI:SS\(tail.contains { $0.is(".") } ? ".US" : "")\(offset)"
  }

  private static func notRecognized(_ text: [UInt8], by method: String) -> JSONPathFailure {
    JSONPathFailure(.invalidDateTime, "\(method) format is not recognized: \"\(String(utf8: text))\"")
  }

  private init(_ type: SQLType, days: Int64, _ clock: ZonedTime) {
    self.type = type
    self.days = days
    self.clock = clock
  }

  private init(_ text: [UInt8], by template: DateTimeTemplate) throws {
    let value = try DateTimeTemplateReader.readExactly(text, by: template)
    type = try Self.type(of: template)
    days = try DateTimeValue.date(value.days)
    let time = try TypeModifier.apply(Int32(value.precision), to: .int(value.time), of: .time, isExplicit: true)
    clock = ZonedTime(time: time.int, offset: value.offset ?? 0)
    if hasDate, type != .date { _ = try timestamp() }
  }

  /// Takes a value of one of the five types. A `timestamptz` is shown with the offset, in seconds. Throws 0A000 for infinity.
  init(_ value: Datum, of type: SQLType, offset: Int = 0) throws {
    guard !type.hasCalendarDate || !value.int.isInfiniteTime else {
      throw SQLError.unsupported("an infinite date or timestamp in a jsonpath")
    }
    switch type {
    case .date: self.init(.date, days: value.int, ZonedTime(time: 0, offset: 0))
    case .time: self.init(.time, days: 0, ZonedTime(time: value.int, offset: 0))
    case .timetz: self.init(.timetz, days: 0, ZonedTime(value))
    default:
      let offset = type == .timestamptz ? offset : 0
      let (date, time) = DateTimeValue.split(value.int + Int64(offset) * Microseconds.second)
      self.init(type.base, days: date.days, ZonedTime(time: time, offset: offset))
    }
  }

  /// The value in SQL.
  func datum() throws -> Datum {
    switch type {
    case .date: .int(days)
    case .time: .int(clock.time)
    case .timetz: clock.datum
    default: .int(try timestamp())
    }
  }

  /// Applies a method such as `.timestamp(2)` to a text. Throws `JSONPathFailure`, or 0A000 if the conversion needs the session's
  /// zone and that is not allowed.
  static func convert(
    _ text: [UInt8], by method: JSONPath.DateTimeMethod, precision: Numeric?, usesZone: Bool,
    _ context: any FunctionContext
  ) throws -> JSONPathDateTime {
    guard let digits = Int32(exactly: precision.map { $0.int64 ?? .max } ?? -1) else {
      throw JSONPathFailure(
        .invalidDateTime,
        "time precision of jsonpath item method .\(method.rawValue)() is out of range for type integer")
    }
    let source = try parse(standard: text, for: method.rawValue)
    let target = method.type
    let isPossible =
      switch method {
      case .date, .timestamp, .zonedTimestamp: source.hasDate
      case .time: source.type != .date
      case .zonedTime: !source.hasDate || source.hasZone
      }
    guard isPossible else { throw notRecognized(text, by: method.rawValue) }
    guard usesZone || source.hasZone == (method == .zonedTime || method == .zonedTimestamp) else {
      throw SQLError(
        .featureNotSupported, "cannot convert \(source.type.name) to \(target.name) without a time zone",
        hint: "Use the function whose name ends in _tz.")
    }
    let exact = try Cast.convert(source.datum(), from: source.type, to: target, context)
    let offset =
      target == .timestamptz && !source.hasZone ? context.timeZone.offset(at: exact.int) : source.clock.offset
    return try JSONPathDateTime(
      TypeModifier.apply(min(digits, 6), to: exact, of: target, isExplicit: true), of: target, offset: offset)
  }

  /// Throws 22007 if the template has no field of a date or a time.
  static func type(of template: DateTimeTemplate) throws -> SQLType {
    var hasDate = false
    var hasTime = false
    var hasZone = false
    for case .field(let field) in template.items {
      switch field.pattern {
      case .fixedFormat: break
      case .zoneAbbreviation, .offset, .offsetHours, .offsetMinutes: hasZone = true
      case .hour12, .hour24, .minute, .second, .secondOfDay, .millisecond, .microsecond, .fraction, .meridiem:
        hasTime = true
      default: hasDate = true
      }
    }
    if hasTime { return hasDate ? (hasZone ? .timestamptz : .timestamp) : (hasZone ? .timetz : .time) }
    guard hasDate, !hasZone else { throw SQLError(.invalidDatetimeFormat, "datetime format has no field of a time") }
    return .date
  }

  private var hasDate: Bool { type != .time && type != .timetz }
  private var hasZone: Bool { type == .timetz || type == .timestamptz }
  private func timestamp() throws -> Int64 { try DateTimeValue.timestamp(days: days, time: clock.universalTime) }

  /// A value keeps the offset that it was written with.
  func text(_ context: any FunctionContext) throws -> [UInt8] {
    guard hasDate else {
      return hasZone ? clock.text(forcingMinutes: true) : try TextFormat.format(.int(clock.time), as: .time, context)
    }
    return DateTimeText.format(
      type == .date ? days : try timestamp(), as: type, in: SQLTimeZone(offset: clock.offset), forJSON: true)
  }

  /// Returns nil if only one value has a date. If only one has a zone, the other is in the session's; unless that is allowed, this
  /// throws 0A000.
  func compare(_ other: JSONPathDateTime, usesZone: Bool, _ context: any FunctionContext) throws -> Int? {
    guard hasDate == other.hasDate else { return nil }
    guard hasZone == other.hasZone || usesZone else {
      throw SQLError(
        .featureNotSupported, "cannot compare \(type.name) with \(other.type.name) without a time zone",
        hint: "Use the function whose name ends in _tz.")
    }
    let zone: SQLTimeZone? = hasZone == other.hasZone ? nil : context.timeZone
    return try sortKey(in: zone, context).compare(other.sortKey(in: zone, context))
  }

  private func sortKey(in zone: SQLTimeZone?, _ context: any FunctionContext) throws -> Datum {
    if let zone, !hasZone {
      guard hasDate else { return try ZonedTime(today: clock.time, in: zone, context).datum }
      if let timestamp = try? zone.absolute(days: days, time: clock.time) { return .numeric(Numeric(timestamp)) }
    }
    // A date can lie beyond all timestamps.
    let midnight = Int128(days) * Int128(Microseconds.day)
    return hasDate ? .numeric(Numeric(midnight + Int128(clock.universalTime))) : clock.datum
  }
}
