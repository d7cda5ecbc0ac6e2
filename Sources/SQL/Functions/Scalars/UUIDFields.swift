import FSEncoding
import FSSQLTypes

/// The versions and the times of UUIDs (RFC 9562).
enum UUIDFields {
  static let microsecondsFrom1582To2000: Int64 = 13_165_977_600_000_000

  static func add(to table: inout FunctionTable) {
    table.add("uuidv4", [], .uuid, .volatile) { .uuid($0.context.randomUUIDBytes(), version: 4) }
    table.add("uuid_extract_version", [.uuid], .int2) { version(of: $0[0].bytes).map { .integer($0) } ?? .null }
    table.add("uuid_extract_timestamp", [.uuid], .timestamptz) { call in
      let bytes = call[0].bytes
      func number(_ range: Range<Int>) -> Int64 { bytes[range].reduce(0) { $0 << 8 | Int64($1) } }
      switch version(of: bytes) {
      case 1:
        let high: Int64 = (number(6..<8) & 0xFFF) << 48
        let ticks: Int64 = high | number(4..<6) << 32 | number(0..<4)
        return .int(ticks / 10 - microsecondsFrom1582To2000)
      case 7: return .int(number(0..<6) * 1_000 - Microseconds.unixEpoch)
      default: return .null
      }
    }
  }

  /// Returns nil for another variant than that of the RFC.
  private static func version(of bytes: [UInt8]) -> UInt8? { bytes[8] & 0xC0 == 0x80 ? bytes[6] >> 4 : nil }
}

/// Makes UUIDs of version 7 that increase strictly, even if the clock stands still or steps back.
///
/// The time has 48 bits of milliseconds since 1970, and 12 bits for the fraction of a millisecond (RFC 9562, section 6.2, method 3).
package struct OrderedUUIDs {
  /// The time of the last value, in nanoseconds since 2000.
  private var last = Int64.min

  /// The smallest step that changes the fraction.
  private static let stepNanoseconds: Int64 = 1_000_000 / 4_096 + 1

  package init() {}

  /// Throws 22008 if the shifted time does not fit.
  package mutating func next(shiftedBy shift: Interval?, _ context: any FunctionContext) throws -> Datum {
    last = max(context.clockTime * 1_000, last + Self.stepNanoseconds)
    let (now, nanoseconds) = last.floorDivided(by: 1_000)
    let time = try shift.map { try DateTimeValue.add($0, to: now, in: context.timeZone) } ?? now
    let sinceEpoch = Int128(time) + Int128(Microseconds.unixEpoch)
    guard sinceEpoch >= 0, sinceEpoch / 1_000 < 1 << 48 else {
      throw SQLError(.datetimeFieldOverflow, "timestamp out of range for UUID version 7")
    }
    let (milliseconds, microseconds) = Int64(sinceEpoch).quotientAndRemainder(dividingBy: 1_000)
    let fraction: Int64 = (microseconds * 1_000 + nanoseconds) * 4_096 / 1_000_000
    var bytes: [UInt8] = []
    bytes.appendBigEndian(UInt64(milliseconds) << 16 | UInt64(fraction))
    bytes.appendBigEndian(context.random())
    return .uuid(bytes, version: 7)
  }
}

extension FunctionContext {
  func randomUUIDBytes() -> [UInt8] {
    var bytes: [UInt8] = []
    for _ in 0..<2 { bytes.appendBigEndian(random()) }
    return bytes
  }
}
