import FSEncoding

/// A `timetz` value.
///
/// Values sort by their time in UTC, which does not wrap around at midnight, and then from east to west. The datum has these two
/// numbers, big-endian and with the sign bit inverted.
package struct ZonedTime {
  /// The local time, in microseconds since midnight.
  package let time: Int64
  /// Seconds east of Greenwich.
  package let offset: Int

  private static let offsetMax = 16 * 3_600 - 1

  package init(time: Int64, offset: Int) {
    self.time = time
    self.offset = offset
  }

  /// Takes the offset that a zone has at this time of a day.
  init(time: Int64, days: Int64, in zone: SQLTimeZone) throws {
    let timestamp = try zone.absolute(days: days, time: time)
    let local: Int64 = days &* Microseconds.day &+ time
    self.init(time: time, offset: Int((local &- timestamp) / Microseconds.second))
  }

  package init(today time: Int64, in zone: SQLTimeZone, _ context: any TypeContext) throws {
    try self.init(
      time: time, days: DateTimeValue.split(context.timeZone.local(context.transactionTime)).date.days, in: zone)
  }

  package init(_ value: Datum) {
    let universal: Int64 = value.bytes.withUnsafeBytes { $0.bigEndian(0, as: Int64.self) } ^ Int64.min
    let west: Int32 = value.bytes.withUnsafeBytes { $0.bigEndian(8, as: Int32.self) } ^ Int32.min
    self.init(time: universal &- Int64(west) * Microseconds.second, offset: -Int(west))
  }

  package var datum: Datum {
    var bytes: [UInt8] = []
    bytes.appendBigEndian(universalTime ^ Int64.min)
    bytes.appendBigEndian(Int32(-offset) ^ Int32.min)
    return .bytes(bytes)
  }

  /// Microseconds since midnight in UTC. They can be negative or exceed a day.
  package var universalTime: Int64 { time - Int64(offset) * Microseconds.second }

  /// Wraps around at midnight.
  package func adding(microseconds: Int64) -> ZonedTime {
    ZonedTime(time: (time + microseconds).floorDivided(by: Microseconds.day).remainder, offset: offset)
  }

  /// Returns the same instant in another zone.
  package func moved(toOffset new: Int) -> ZonedTime {
    ZonedTime(time: universalTime, offset: new).adding(microseconds: Int64(new) * Microseconds.second)
  }

  package func text(forcingMinutes: Bool = false) -> [UInt8] {
    var out: [UInt8] = []
    DateTimeText.appendTime(time.magnitude, to: &out)
    DateTimeText.appendOffset(seconds: offset, forcingMinutes: forcingMinutes, to: &out)
    return out
  }

  init(from reader: inout BinaryReader) throws {
    time = try reader.read(Int64.self)
    offset = -Int(try reader.read(Int32.self))
    guard (0...Microseconds.day).contains(time) else { throw SQLError(.datetimeFieldOverflow, "time out of range") }
    guard abs(offset) <= Self.offsetMax else {
      throw SQLError(.invalidTimeZoneDisplacement, "time zone displacement out of range")
    }
  }

  func appendBinary(to out: inout [UInt8]) {
    out.appendBigEndian(time)
    out.appendBigEndian(Int32(-offset))
  }
}
