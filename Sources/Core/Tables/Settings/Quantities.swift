// The spelling of sizes, durations and switches in settings. Each error states the expected format.

import FSPrimitives

/// The reason why a value could not be parsed.
package struct ValueError: Error, Equatable {
  package let reason: String
  package init(_ reason: String) { self.reason = reason }
}

/// The largest size that `parseSize` accepts.
let sizeMax: UInt64 = 1 << 50

/// Parses a number of bytes with an optional binary unit: `4096`, `256MiB`, `1GiB`.
package func parseSize(_ text: String) throws(ValueError) -> UInt64 {
  let digits = text.prefix { $0.isASCII && $0.isNumber }
  let unit = text.dropFirst(digits.count)
  let factors: [(Substring, UInt64)] = [
    ("", 1), ("B", 1), ("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30), ("TiB", 1 << 40),
  ]
  guard let number = UInt64(digits), let factor = factors.first(where: { $0.0 == unit })?.1 else {
    throw ValueError("expected a number of bytes, optionally followed by KiB, MiB, GiB or TiB, such as 256MiB")
  }
  let (bytes, overflow) = number.multipliedReportingOverflow(by: factor)
  guard !overflow, bytes <= sizeMax else { throw ValueError("must be at most 1024TiB") }
  return bytes
}

/// Formats a size with the largest unit that divides it.
package func formatSize(_ bytes: UInt64) -> String {
  for (unit, shift) in [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)]
  where bytes > 0 && bytes & (1 << shift - 1) == 0 {
    return "\(bytes >> shift)\(unit)"
  }
  return String(bytes)
}

/// Parses a duration such as `30s`, `5m` or `2h`. Returns nil for anything else.
package func parseTime(_ text: String) -> Nanoseconds? {
  guard let unit = text.last, let length = timeUnits.first(where: { $0.name == unit })?.seconds,
    let number = UInt64(text.dropLast()), number <= 1_000_000
  else { return nil }
  return .seconds(number * length)
}

/// Like `parseTime`, but also accepts milliseconds, such as `250ms`.
package func parseShortTime(_ text: String) -> Nanoseconds? {
  guard text.hasSuffix("ms") else { return parseTime(text) }
  return UInt32(text.dropLast(2)).map { .milliseconds(UInt64($0)) }
}

/// Formats a whole number of milliseconds with the largest unit that divides it.
package func formatTime(_ time: Nanoseconds) -> String {
  guard time.rawValue.isMultiple(of: 1_000_000_000) else { return "\(time.wholeMilliseconds)ms" }
  let seconds = time.rawValue / 1_000_000_000
  let unit = timeUnits.first { seconds % $0.seconds == 0 } ?? ("s", 1)
  return "\(seconds / unit.seconds)\(unit.name)"
}

/// Sorted from longest to shortest.
private let timeUnits: [(name: Character, seconds: UInt64)] = [("h", 3600), ("m", 60), ("s", 1)]

package func parseSwitch(_ text: String) throws(ValueError) -> Bool {
  switch text.lowercased() {
  case "on", "true", "yes": return true
  case "off", "false", "no": return false
  default: throw ValueError("expected `on` or `off`")
  }
}
