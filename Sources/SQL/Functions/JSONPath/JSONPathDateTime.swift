import FSSQLTypes

/// The result of the `jsonpath` method `.datetime()`. The fields of its template decide which of the five types it has.
struct JSONPathDateTime {
  let type: SQLType
  /// Since 2000-01-01.
  private let days: Int64
  /// The offset is 0 for a type without a zone.
  private let clock: ZonedTime

  /// The forms of ISO 8601 that need no template.
  private static let standardTemplates: [DateTimeTemplate] = {
    var texts: [String] = ["YYYY-MM-DD"]
    for date in ["YYYY-MM-DD\"T\"", "YYYY-MM-DD ", ""] {
      for zone in ["TZH:TZM", "TZH", ""] {
        for fraction in [".US", ""] { texts.append("\(date)HH24:MI:SS\(fraction)\(zone)") }
      }
    }
    return texts.compactMap { try? DateTimeTemplate(Array($0.utf8)) }
  }()

  /// Throws `JSONPathFailure`, or 22007 for a bad template.
  static func parse(_ text: [UInt8], template: [UInt8]?) throws -> JSONPathDateTime {
    if let template = try template.map(DateTimeTemplate.init) {
      guard template.isStandard else {
        throw SQLError(
          .invalidDatetimeFormat, "invalid datetime format separator", hint: "Put literal text in double quotes.")
      }
      return try JSONPathFailure.converting { try JSONPathDateTime(text, by: template) }
    }
    for template in standardTemplates {
      if let value = try? JSONPathDateTime(text, by: template) { return value }
    }
    throw JSONPathFailure(.invalidDateTime, "datetime format is not recognized: \"\(String(utf8: text))\"")
  }

  private init(_ text: [UInt8], by template: DateTimeTemplate) throws {
    let value = try DateTimeTemplateReader.readExactly(text, by: template)
    type = try Self.type(of: template)
    days = try DateTimeValue.date(value.days)
    let time = try TypeModifier.apply(Int32(value.precision), to: .int(value.time), of: .time, isExplicit: true)
    clock = ZonedTime(time: time.int, offset: value.offset ?? 0)
    if hasDate, type != .date { _ = try timestamp() }
  }

  private static func type(of template: DateTimeTemplate) throws -> SQLType {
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
