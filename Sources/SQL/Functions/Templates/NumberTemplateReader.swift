import FSSQLTypes

/// `to_number`: reads text by a template.
///
/// Each pattern consumes about one character, and keeps it only if it is a digit, the point or a sign. So `999` reads at most
/// three digits, and text that does not match is skipped without an error.
struct NumberTemplateReader {
  private let template: NumberTemplate
  private var scanner: TextScanner
  /// Nil until a sign has been read.
  private var isNegative: Bool?
  private var whole: [UInt8] = []
  /// Nil until the point has been read.
  private var fraction: [UInt8]?

  /// Throws 22P02 if there are no digits, 22003 if there are too many, and 0A000 for `RN` and `EEEE`.
  static func read(_ text: [UInt8], by template: NumberTemplate) throws -> Numeric {
    guard !template.isRoman, !template.isScientific else {
      throw SQLError.unsupported("\"\(template.isRoman ? "RN" : "EEEE")\" for input")
    }
    var reader = NumberTemplateReader(text, template)
    for item in template.items where !reader.scanner.isAtEnd { reader.read(item) }
    guard reader.hasDigits else { throw SQLError.invalidText(.numeric, text) }
    let shift = template.shift ?? 0
    let fraction = reader.fraction ?? []
    let number = try Numeric(
      text: Array((reader.isNegative == true ? "-" : "").utf8) + reader.whole + ".".utf8 + fraction
    )
    .fitted(precision: template.wholeDigits + shift + fraction.count, scale: fraction.count)
    // The divisor has at least 16 digits after the point, like any negative power.
    return template.shift == nil
      ? number : try (number * Numeric(1, scale: shift).rounded(to: max(16, shift))).checked()
  }

  private init(_ text: [UInt8], _ template: NumberTemplate) {
    self.template = template
    scanner = TextScanner(text)
  }

  private var hasDigits: Bool { !whole.isEmpty || fraction?.isEmpty == false }

  private mutating func read(_ item: NumberTemplate.Item) {
    switch item {
    case .digit, .point:
      readPlace(isPoint: item == .point)
      scanner.offset += 1
    case .group: if !template.isCompact { _ = scanner.take(",") }
    case .currency: skipSymbol()
    case .ordinal where !template.hasPoint:
      skipSymbol()
      skipSymbol()
    case .sign(let showsMinus, let showsPlus):
      if showsMinus, scanner.take("-") {
        isNegative = true
      } else if showsPlus, scanner.take("+") {
        isNegative = false
      } else {
        skipSymbol()
      }
    case .literal: _ = scanner.takeCharacter()
    default: break
    }
  }

  /// Skips one character unless it could belong to the number.
  private mutating func skipSymbol() {
    if !scanner.next.isDigit, !".,+-".utf8.contains(scanner.next) { _ = scanner.takeCharacter() }
  }

  /// Leaves the scanner at the last character that the place consumes.
  private mutating func readPlace(isPoint: Bool) {
    _ = scanner.take(" ")
    if isNegative == nil, !isPoint, !hasDigits {
      isNegative =
        scanner.take("-") || template.hasBrackets && scanner.take("<") ? true : scanner.take("+") ? false : nil
    }
    var isPartOfNumber = true
    if scanner.next.isDigit {
      guard fraction?.count != template.fractionDigits else { return }
      if fraction == nil { whole.append(scanner.next) } else { fraction?.append(scanner.next) }
    } else if scanner.next.is("."), template.hasPoint, fraction == nil {
      fraction = []
    } else {
      isPartOfNumber = false
    }

    // A sign can also follow the digits.
    guard isNegative == nil, hasDigits else { return }
    if template.anchoredSignPosition != nil, isPartOfNumber, let sign = Self.sign(scanner.peek(1)) {
      isNegative = sign
      scanner.offset += 1
    } else if template.hasMinus || template.hasPlus, !isPartOfNumber {
      isNegative = Self.sign(scanner.next)
    }
  }

  /// Returns true for a minus, false for a plus, and otherwise nil.
  private static func sign(_ byte: UInt8) -> Bool? { byte.is("-") ? true : byte.is("+") ? false : nil }
}
