import Foundation

/// A time zone: a fixed offset, or a region of the IANA database, which Foundation provides.
struct SQLTimeZone: Sendable {
  let name: String
  private let region: TimeZone?
  /// Seconds east of Greenwich.
  private let fixedOffset: Int

  static let utc = SQLTimeZone(offset: 0, name: "UTC")

  private static let abbreviations: [String: Int] = [
    "z": 0, "zulu": 0, "utc": 0, "ut": 0, "uct": 0, "gmt": 0, "wet": 0, "bst": 60, "cet": 60, "met": 60, "cest": 120,
    "eet": 120,
    "eest": 180, "msk": 180, "jst": 540, "kst": 540, "aest": 600, "aedt": 660, "nzst": 720, "nzdt": 780, "ast": -240,
    "adt": -180, "est": -300, "edt": -240, "cst": -360, "cdt": -300, "mst": -420, "mdt": -360, "pst": -480, "pdt": -420,
    "akst": -540, "akdt": -480, "hst": -600,
  ]
  private static let regions = Dictionary(
    TimeZone.knownTimeZoneIdentifiers.map { ($0.asciiLowercased, $0) }, uniquingKeysWith: { first, _ in first })

  init(offset: Int, name: String) { self.init(name, region: nil, offset: offset) }
  private init(_ name: String, region: TimeZone?, offset: Int) {
    (self.name, self.region, fixedOffset) = (name, region, offset)
  }

  /// Accepts an abbreviation, a region, or a POSIX zone without daylight saving time. In the last, such as `UTC+5`, positive
  /// offsets lie west of Greenwich.
  init?(name: String) {
    let lower = name.asciiLowercased
    if let minutes = Self.abbreviations[lower] ?? (["etc/utc", "etc/gmt"].contains(lower) ? 0 : nil) {
      self.init(offset: minutes * 60, name: lower.utf8.count <= 4 ? name.uppercased() : name)
    } else if let offset = Self.posixOffset(lower) {
      self.init(offset: offset, name: name)
    } else {
      guard !name.isEmpty, let region = TimeZone(identifier: Self.regions[lower] ?? name) else { return nil }
      self.init(Self.regions[lower] ?? name, region: region, offset: 0)
    }
  }

  private static func posixOffset(_ name: String) -> Int? {
    var scanner = TextScanner(Array(name.utf8))
    if scanner.take("<") {
      _ = scanner.take { !$0.is(">") }
      guard scanner.take(">") else { return nil }
    } else {
      _ = scanner.take(while: \.isLetter)
    }
    let isEast = scanner.takeSign()
    guard let hours = scanner.takeNumber(), hours < 168, let minutes = scanner.take(":") ? scanner.takeNumber() : 0,
      minutes < 60,
      scanner.isAtEnd
    else { return nil }
    return (isEast ? 60 : -60) * (hours * 60 + minutes)
  }

  /// Throws 22023 if there is no such zone.
  static func named(_ name: String) throws -> SQLTimeZone {
    guard let zone = SQLTimeZone(name: name) else {
      throw SQLError(.invalidParameterValue, "time zone \"\(name)\" not recognized")
    }
    return zone
  }

  /// The seconds by which the local time is ahead of UTC at a timestamp.
  func offset(at timestamp: Int64) -> Int {
    guard let region else { return fixedOffset }
    // Foundation counts from 2001, and the calendar repeats every 400 years.
    let (cycle, seconds) = (
      Int64(146_097 * 86_400), timestamp.floorDivided(by: Microseconds.second).quotient - 366 * 86_400
    )
    let near = seconds > 2 * cycle ? cycle + seconds % cycle : max(seconds, -cycle)
    return region.secondsFromGMT(for: Date(timeIntervalSinceReferenceDate: Double(near)))
  }

  /// Converts a timestamp to the local time. The result may lie slightly outside the range of timestamps.
  func local(_ timestamp: Int64) -> Int64 {
    timestamp.isInfiniteTime ? timestamp : timestamp + Int64(offset(at: timestamp)) * Microseconds.second
  }

  /// Converts a local time to a timestamp. A time that occurs twice is the later one, and a skipped time has the offset
  /// from before the change, as in PostgreSQL.
  func absolute(_ local: Int64) throws -> Int64 {
    guard !local.isInfiniteTime else { return local }
    let (before, after) = (offset(at: local - Microseconds.day), offset(at: local + Microseconds.day))
    let seconds = before == after || offset(at: local - Int64(after) * Microseconds.second) == after ? after : before
    return try DateTimeValue.timestamp(Int128(local) - Int128(seconds) * Int128(Microseconds.second))
  }
}
