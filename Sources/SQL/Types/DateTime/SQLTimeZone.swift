/// A time zone: a fixed offset, a region of the IANA database, a POSIX zone, or an abbreviation.
package final class SQLTimeZone: Sendable {
  package let name: String
  private let rules: ZoneRules
  /// Set if the zone is an abbreviation of a region, such as `MSK`, whose offset depends on the date.
  private let abbreviation: String?

  package static let utc = SQLTimeZone(
    name: "UTC", rules: ZoneRules(fixed: LocalTimeType(offset: 0, abbreviation: "UTC")))

  init(name: String, rules: ZoneRules, abbreviation: String? = nil) {
    self.name = name
    self.rules = rules
    self.abbreviation = abbreviation
  }

  /// `offset` counts seconds east of Greenwich.
  package convenience init(offset: Int) { self.init(name: "", rules: ZoneRules(fixed: LocalTimeType(offset: offset))) }

  /// Returns the zone that has the offset which `abbreviation` stands for in this region.
  func abbreviated(_ abbreviation: String) -> SQLTimeZone {
    SQLTimeZone(name: name, rules: rules, abbreviation: abbreviation)
  }

  /// For an abbreviation of a region, the region itself.
  package var region: SQLTimeZone { abbreviation == nil ? self : SQLTimeZone(name: name, rules: rules) }

  var hasVaryingOffset: Bool { rules.hasVaryingOffset }

  // MARK: Names

  /// Finds a region or parses a POSIX zone, but accepts no abbreviation. Throws 58030 if `tzdata` cannot be read.
  package static func find(fullName name: String) throws -> SQLTimeZone? {
    guard name.utf8.count <= 255 else { return nil }
    let upper = name.utf8.map(\.uppercased)
    if upper.elementsEqual("UTC".utf8) { return .utc }
    if let region = try ZoneDatabase.system.zone(named: name) { return region }
    return PosixZone(upper).map { SQLTimeZone(name: String(utf8: upper), rules: ZoneRules($0)) }
  }

  /// Accepts an abbreviation or a full name, as AT TIME ZONE does. Throws 22023 if there is no such zone.
  package static func named(_ name: String) throws -> SQLTimeZone {
    guard let zone = try ZoneAbbreviation.zone(named: name.asciiLowercased) ?? find(fullName: name) else {
      throw unrecognized(name)
    }
    return zone
  }

  /// As `named`, but a signed number is an offset east of Greenwich, as in a timestamp's text, and not a POSIX zone.
  package static func offsetOrNamed(_ name: String) throws -> SQLTimeZone {
    var scanner = TextScanner(Array(name.utf8))
    guard !scanner.next.isDigit else {
      throw SQLError(
        .invalidParameterValue, "invalid input syntax for numeric time zone: \"\(name)\"",
        hint: "Numeric time zones must have \"-\" or \"+\" as first character.")
    }
    do {
      return SQLTimeZone(offset: try scanner.takeFinalOffset())
    } catch DateTimeInputError.offsetOutOfRange {
      throw SQLError.invalidParameter("numeric time zone \"\(name)\" out of range")
    } catch DateTimeInputError.syntax {
      return try named(name)
    }
  }

  static func unrecognized(_ name: String) -> SQLError { .invalidParameter("time zone \"\(name)\" not recognized") }

  /// Parses a value of the parameter `TimeZone`: a full name, or a number of hours or an `INTERVAL '…'` east of Greenwich.
  /// Returns nil if it is invalid.
  package static func find(setting value: String) throws -> SQLTimeZone? {
    var name = value
    if let east = try secondsEast(setting: value) {
      var text: [UInt8] = [UInt8(ascii: "<")]
      DateTimeText.appendOffset(seconds: east, to: &text)
      text.append(east < 0 ? ">+" : ">-")
      name = String(utf8: text + text.dropFirst(2).dropLast(2))
    }
    return try find(fullName: name).flatMap { $0.offset(at: 0) % 60 == 0 ? $0 : nil }
  }

  private static func secondsEast(setting value: String) throws -> Int? {
    guard value.asciiLowercased.hasPrefix("interval") else {
      return Double(value).flatMap { Int32(exactly: ($0 * 3_600).rounded(.towardZero)) }.map(Int.init)
    }
    let quoted = Array(value.utf8.dropFirst("interval".count)).trimmed
    guard quoted.count >= 2, quoted.first == UInt8(ascii: "'"), quoted.last == quoted.first else { return nil }
    let interval = try IntervalParser.parse(Array(quoted.dropFirst().dropLast()), modifier: -1, style: .postgres)
    return interval.months == 0 && interval.days == 0 ? Int(interval.microseconds / Microseconds.second) : nil
  }

  // MARK: Conversions

  package func type(at timestamp: Int64) -> LocalTimeType {
    let time = timestamp.floorDivided(by: Microseconds.second).quotient
    return abbreviatedType(at: time) ?? rules.type(at: time)
  }

  /// The seconds by which the local time is ahead of UTC at a timestamp.
  package func offset(at timestamp: Int64) -> Int { self === Self.utc ? 0 : type(at: timestamp).offset }

  /// Converts a timestamp to the local time. The result may lie slightly outside the range of timestamps.
  package func local(_ timestamp: Int64) -> Int64 {
    timestamp.isInfiniteTime ? timestamp : timestamp + Int64(offset(at: timestamp)) * Microseconds.second
  }

  /// Converts a local time to a timestamp. Throws 22008 if that is out of range.
  package func absolute(_ local: Int64) throws -> Int64 {
    local.isInfiniteTime ? local : try absolute(days: 0, time: local)
  }

  /// Converts a local day and the microseconds since its start to a timestamp. Only the result must be in range.
  package func absolute(days: Int64, time: Int64) throws -> Int64 {
    let seconds = days * 86_400 + time.floorDivided(by: Microseconds.second).quotient
    let offset = self === Self.utc ? 0 : offset(atLocal: seconds)
    return try DateTimeValue.timestamp(days: days, time: time - offset * Microseconds.second)
  }

  /// A time that occurs twice is the later one, and a skipped time has the offset from before the change, as in PostgreSQL.
  private func offset(atLocal time: Int64) -> Int64 {
    let before = Int64(rules.type(at: time - 86_400).offset)
    let after = Int64(rules.type(at: time + 86_400).offset)
    let offset = before == after || rules.type(at: time - after).offset == after ? after : before
    return abbreviatedType(at: time - offset).map { Int64($0.offset) } ?? offset
  }

  private func abbreviatedType(at time: Int64) -> LocalTimeType? {
    abbreviation.flatMap { rules.type(abbreviated: $0, at: time) }
  }
}
