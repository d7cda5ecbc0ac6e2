import FSSQLTypes

/// The flags of a function such as `regexp_match`, and the embedded options of a pattern, such as `(?i)`.
struct PatternOptions {
  enum Syntax { case advanced, extended, basic, literal }

  var syntax = Syntax.advanced
  var ignoresCase = false
  /// Whether `^` and `$` also match at the ends of lines.
  var anchorsAtLines = false
  /// Whether `.` and `[^…]` never match a newline.
  var excludesNewline = false
  /// Whether white space and comments are ignored.
  var isExpanded = false

  /// Throws 22023 for an unknown flag, and 2201B for flags that contradict each other. The flag `g` is left to the caller.
  init(flags: String) throws {
    for flag in flags.unicodeScalars where flag != "g" {
      // In PostgreSQL, only the embedded option `e` selects the extended syntax. The flag selects the basic one.
      guard apply(flag == "e" ? "b" : flag) else {
        throw SQLError.invalidParameter("invalid regular expression option: \"\(flag)\"")
      }
    }
    guard syntax != .literal || !(isExpanded || anchorsAtLines || excludesNewline) else {
      throw SQLError.invalidPattern("invalid argument to regex function")
    }
  }

  /// Returns false for an unknown letter.
  mutating func apply(_ letter: Unicode.Scalar) -> Bool {
    switch letter {
    case "b": syntax = .basic
    case "e": syntax = .extended
    case "q": syntax = .literal
    case "i", "c": ignoresCase = letter == "i"
    case "x", "t": isExpanded = letter == "x"
    case "n", "m", "p", "w", "s":
      anchorsAtLines = letter != "p" && letter != "s"
      excludesNewline = letter != "w" && letter != "s"
    default: return false
    }
    return true
  }
}

extension SQLError {
  static func invalidPattern(_ reason: String) -> SQLError {
    SQLError(.invalidRegularExpression, "invalid regular expression: \(reason)")
  }
}
