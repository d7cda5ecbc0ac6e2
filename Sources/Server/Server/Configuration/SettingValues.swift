// Parsers and formatters for setting values. Each error states the expected format.

import FSPrimitives

/// The reason why a value could not be parsed.
struct ValueError: Error, Equatable {
  let reason: String
  init(_ reason: String) { self.reason = reason }
}

/// Parses a number of bytes with an optional binary unit: `4096`, `256MiB`, `1GiB`.
func parseSize(_ text: String) throws(ValueError) -> UInt64 {
  let digits = text.prefix { $0.isASCII && $0.isNumber }
  let unit = text.dropFirst(digits.count)
  let factors: [(Substring, UInt64)] = [
    ("", 1), ("B", 1), ("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30), ("TiB", 1 << 40),
  ]
  guard let number = UInt64(digits), let factor = factors.first(where: { $0.0 == unit })?.1 else {
    throw ValueError("expected a number of bytes, optionally followed by KiB, MiB, GiB or TiB, such as 256MiB")
  }
  let (bytes, overflow) = number.multipliedReportingOverflow(by: factor)
  guard !overflow, bytes <= 1 << 50 else { throw ValueError("must be at most 1024TiB") }
  return bytes
}

/// Formats a size with the largest unit that divides it.
func formatSize(_ bytes: UInt64) -> String {
  for (unit, shift) in [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)]
  where bytes > 0 && bytes & (1 << shift - 1) == 0 {
    return "\(bytes >> shift)\(unit)"
  }
  return String(bytes)
}

/// Parses a duration such as `30s`, `5m` or `2h`. Returns nil for anything else.
func parseTime(_ text: String) -> Nanoseconds? {
  guard let unit = text.last, let length = timeUnits.first(where: { $0.name == unit })?.seconds,
    let number = UInt64(text.dropLast()), number <= 1_000_000
  else { return nil }
  return .seconds(number * length)
}

/// Formats a whole number of seconds with the largest unit that divides it.
func formatTime(_ time: Nanoseconds) -> String {
  let seconds = time.rawValue / 1_000_000_000
  let unit = timeUnits.first { seconds % $0.seconds == 0 } ?? ("s", 1)
  return "\(seconds / unit.seconds)\(unit.name)"
}

/// Sorted from longest to shortest.
private let timeUnits: [(name: Character, seconds: UInt64)] = [("h", 3600), ("m", 60), ("s", 1)]

/// Formats a YAML scalar. It is quoted if it contains anything that YAML could interpret.
func formatText(_ text: String) -> String {
  func isLetter(_ byte: UInt8) -> Bool { byte >= 0x30 && byte <= 0x39 || byte | 0x20 >= 0x61 && byte | 0x20 <= 0x7A }
  let isPlain =
    text.utf8.first.map { isLetter($0) || $0 == UInt8(ascii: "/") } ?? false && text.utf8.last != UInt8(ascii: ":")
    && text.utf8.allSatisfy { isLetter($0) || "/._-:".utf8.contains($0) }
  return isPlain ? text : formatQuoted(text)
}

/// Formats a quoted YAML scalar. Everything except printable ASCII is escaped like `\U0000007F`.
func formatQuoted(_ text: String) -> String {
  var quoted = "\""
  for scalar in text.unicodeScalars {
    switch scalar.value {
    case 0x22, 0x5C: quoted += "\\\(scalar)"
    case 0x20...0x7E: quoted.unicodeScalars.append(scalar)
    default: quoted += "\\U" + String(String(UInt64(scalar.value) + 1 << 32, radix: 16, uppercase: true).suffix(8))
    }
  }
  return quoted + "\""
}

func parseSwitch(_ text: String) throws(ValueError) -> Bool {
  switch text.lowercased() {
  case "on", "true", "yes": return true
  case "off", "false", "no": return false
  default: throw ValueError("expected `on` or `off`")
  }
}

func parseLabel(_ text: String) throws(ValueError) -> String {
  guard (1...63).contains(text.utf8.count), text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") })
  else {
    throw ValueError("expected 1 to 63 letters, digits or hyphens")
  }
  return text
}

func parseCount(_ text: String, in range: ClosedRange<Int>) throws(ValueError) -> Int {
  guard let value = Int(text), range.contains(value) else {
    throw ValueError("expected an integer from \(range.lowerBound) to \(range.upperBound)")
  }
  return value
}

/// Converts `path`, which appears in a file in `directory`, to a path that is valid from the current directory.
func resolve(_ path: String, in directory: String) -> String {
  if path.hasPrefix("/") || directory == "." { return path }
  return directory == "/" ? "/" + path : directory + "/" + path
}
