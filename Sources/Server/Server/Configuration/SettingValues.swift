// Parsers and formatters for setting values. Each error states the expected format.

import FSTables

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
