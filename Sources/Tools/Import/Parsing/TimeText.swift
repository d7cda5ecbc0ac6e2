import FSAdmin
import FSSchema

/// A date and time as databases write them: `YYYY-MM-DD[( |T)HH:MM[:SS[.fraction]][ ][Z|UTC|±HH[:MM[:SS]]]]`.
struct TimeText {
  /// The wall clock time in microseconds since 1970, as if it were UTC.
  private(set) var local: Int64 = 0
  /// Seconds east of UTC; nil if the text names no zone.
  private(set) var offsetSeconds: Int?
  private(set) var hasTimeOfDay = false
  /// The fraction has nonzero digits beyond microseconds, which `local` omits.
  private(set) var isTruncated = false

  /// Nil unless all of `text` is a date that exists, with an optional time.
  init?(_ text: Bytes) {
    var cursor = Cursor(text: text)
    guard let year = cursor.number(digits: 4), cursor.take("-"), let month = cursor.number(), cursor.take("-"),
      let day = cursor.number(), let midnight = DateTime(year: year, month: month, day: day)
    else { return nil }
    local = midnight.microseconds
    if cursor.isAtEnd { return }
    guard cursor.take(" ") || cursor.take("T") || cursor.take("t"), readTimeOfDay(&cursor) else { return nil }
    if cursor.isAtEnd { return }
    _ = cursor.take(" ")
    guard let offset = cursor.offset(), cursor.isAtEnd else { return nil }
    offsetSeconds = offset
  }

  /// The instant at `offset` seconds east of UTC; nil outside the years 0000 to 9999.
  func instant(offset: Int) -> DateTime? {
    let instant = DateTime(microseconds: local - Int64(offset) * 1_000_000)
    return instant.isPrintable ? instant : nil
  }

  private mutating func readTimeOfDay(_ cursor: inout Cursor) -> Bool {
    guard let hour = cursor.number(), hour < 24, cursor.take(":"), let minute = cursor.number(), minute < 60 else {
      return false
    }
    hasTimeOfDay = true
    local += Int64(hour * 3600 + minute * 60) * 1_000_000
    guard cursor.take(":") else { return true }
    guard let second = cursor.number(), second < 60 else { return false }
    local += Int64(second) * 1_000_000
    guard cursor.take(".") else { return true }
    var weight: Int64 = 1_000_000
    while let digit = cursor.number(digits: 1) {
      weight /= 10
      local += Int64(digit) * weight
      if weight == 0, digit != 0 { isTruncated = true }
    }
    return weight < 1_000_000
  }
}

extension DateTime {
  /// Reads a time in RFC 3339, or as SQL prints it, such as `2027-01-05 09:30:00.5+00`. Returns nil if the text has no zone, or is
  /// more precise than a microsecond.
  package init?(zonedText: String) {
    let parsed: TimeText? = Array(zonedText.utf8).withBytes { TimeText($0) }
    guard let time = parsed, !time.isTruncated, let offset = time.offsetSeconds,
      let instant = time.instant(offset: offset)
    else { return nil }
    self = instant
  }
}

private struct Cursor {
  let text: Bytes
  var index = 0

  var isAtEnd: Bool { index == text.count }

  mutating func take(_ character: Unicode.Scalar) -> Bool {
    guard !isAtEnd, text[index] == UInt8(ascii: character) else { return false }
    index += 1
    return true
  }

  mutating func number(digits: Int = 2) -> Int? {
    guard index + digits <= text.count, text[index..<index + digits].allSatisfy(ASCII.isDigit) else { return nil }
    index += digits
    return text[index - digits..<index].reduce(0) { $0 * 10 + Int($1 - ASCII.zero) }
  }

  /// Seconds east of UTC.
  mutating func offset() -> Int? {
    if take("Z") || take("z") { return 0 }
    if take("U") { return take("T") && take("C") ? 0 : nil }
    let isWest = take("-")
    guard isWest || take("+"), let hours = number(), hours < 24 else { return nil }
    var seconds = hours * 3600
    for unit in [60, 1] where !isAtEnd {
      _ = take(":")
      guard let count = number(), count < 60 else { return nil }
      seconds += count * unit
    }
    return isWest ? -seconds : seconds
  }
}

/// The time zone of times that do not name one.
package enum SourceTimeZone {
  case fixed(seconds: Int)
  /// The zone that `ProcessTimeZone` has selected.
  case named

  /// Accepts `UTC`, an offset such as `+05:30`, or an IANA name. Abbreviations such as `IST` are ambiguous and are rejected.
  ///
  /// An IANA name becomes the time zone of the whole process, so call this once, before any thread starts.
  package init(_ name: String) throws(CommandError) {
    let offset = Array(name.utf8).withBytes { text in
      var cursor = Cursor(text: text)
      return cursor.offset().flatMap { cursor.isAtEnd ? $0 : nil }
    }
    if let offset {
      self = .fixed(seconds: offset)
    } else if ProcessTimeZone.exists(name) {
      ProcessTimeZone.select(name)
      self = .named
    } else {
      var hint = "Use UTC, an offset such as +05:30, or a name such as Europe/Berlin."
      if !ProcessTimeZone.isDatabaseInstalled { hint += " Names need the package tzdata, which is not installed." }
      throw .usage("unknown time zone `\(name)`", next: hint)
    }
  }

  /// The offsets in seconds at which clocks show `time`: none if a clock change skips it, two if one repeats it.
  func offsets(at time: TimeText) -> [Int] {
    switch self {
    case .fixed(let seconds): return [seconds]
    case .named:
      let local = Int(time.local / 1_000_000) - (time.local % 1_000_000 < 0 ? 1 : 0)
      let before = ProcessTimeZone.offset(at: local - 86_400)
      let after = ProcessTimeZone.offset(at: local + 86_400)
      return (before == after ? [before] : [before, after]).filter { ProcessTimeZone.offset(at: local - $0) == $0 }
    }
  }
}
