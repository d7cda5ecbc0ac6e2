import FSSQLTypes

/// What the templates of dates and of numbers have in common (PostgreSQL's manual, section 9.8): patterns in upper or lower
/// case, and literal text between them.
struct TemplateScanner {
  private var scanner: TextScanner

  /// Throws 54000 if the template is too long.
  init(_ template: [UInt8]) throws {
    try SQLLimits.checkArrayLength(template.count)
    scanner = TextScanner(template)
  }

  var isAtEnd: Bool { scanner.isAtEnd }

  /// Takes exactly this spelling.
  mutating func take(_ spelling: String) -> Bool {
    guard scanner.next == spelling.utf8.first, scanner.text[scanner.offset...].starts(with: spelling.utf8) else {
      return false
    }
    scanner.offset += spelling.utf8.count
    return true
  }

  /// Takes text in double quotes, in which a backslash escapes any character. Returns its characters.
  mutating func takeQuoted() -> [ArraySlice<UInt8>]? {
    guard scanner.take("\"") else { return nil }
    var characters: [ArraySlice<UInt8>] = []
    while !scanner.isAtEnd, !scanner.take("\"") {
      if scanner.peek(1) != 0 { _ = scanner.take("\\") }
      characters.append(scanner.takeCharacter())
    }
    return characters
  }

  /// Takes one character outside quotes, where a backslash escapes only a double quote.
  mutating func takeLiteral() -> ArraySlice<UInt8> {
    if scanner.peek(1).is("\"") { _ = scanner.take("\\") }
    return scanner.takeCharacter()
  }
}

extension TextScanner {
  /// Takes all bytes of the next character.
  mutating func takeCharacter() -> ArraySlice<UInt8> {
    let start = offset
    offset = text.offset(ofCharacter: 1, from: start)
    return text[start..<offset]
  }
}

/// The case in which a pattern is written, and in which its words are shown.
enum LetterCase {
  case upper, lower, capitalized

  /// The word must be capitalized or in upper case.
  func apply(to word: String) -> String {
    switch self {
    case .upper: word.uppercased()
    case .lower: word.asciiLowercased
    case .capitalized: word
    }
  }

  /// Returns the English ordinal suffix of a number, such as `nd` for 22.
  func ordinalSuffix(of digits: [UInt8]) -> String {
    let isTeen = digits.dropLast().last == UInt8(ascii: "1")
    switch isTeen ? 0 : digits.last ?? 0 {
    case "1": return apply(to: "ST")
    case "2": return apply(to: "ND")
    case "3": return apply(to: "RD")
    default: return apply(to: "TH")
    }
  }
}

enum RomanNumeral {
  private static let symbols = [
    (1000, "M"), (900, "CM"), (500, "D"), (400, "CD"), (100, "C"), (90, "XC"), (50, "L"), (40, "XL"), (10, "X"),
    (9, "IX"), (5, "V"), (4, "IV"), (1, "I"),
  ]

  /// Returns nil unless the number lies from 1 to 3999.
  static func text(_ number: Int) -> String? {
    guard (1...3999).contains(number) else { return nil }
    var rest = number
    var text = ""
    for (value, symbol) in symbols {
      text += String(repeating: symbol, count: rest / value)
      rest %= value
    }
    return text
  }
}
