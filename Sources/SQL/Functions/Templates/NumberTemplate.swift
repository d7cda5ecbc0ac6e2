import FSSQLTypes

/// A template for numbers, such as `FM999,990.00` (PostgreSQL's manual, table 9.28). `NumberFormatter` writes values with it,
/// and `NumberTemplateReader` reads them. The symbols are those of the locale C, whose currency is a space.
struct NumberTemplate {
  enum Item: Equatable {
    /// `0` shows a leading or trailing zero, and `9` does not.
    case digit(showsZero: Bool)
    case point, group, currency
    /// `S`, which stands next to the digits.
    case anchoredSign
    /// `MI`, `PL` and `SG`, which stand where they are written.
    case sign(showsMinus: Bool, showsPlus: Bool)
    /// `PR`: angle brackets around a negative number.
    case brackets
    case roman(LetterCase)
    case ordinal(LetterCase)
    /// `V`: the number is multiplied by 10 for each `9` that follows.
    case shift
    case exponent
    /// `FM`, which suppresses padding and trailing zeros.
    case compact
    /// `B`, `C` and `SP`, which PostgreSQL reserves and ignores.
    case reserved
    case literal(ArraySlice<UInt8>)
  }

  private(set) var items: [Item] = []
  /// The digits before the point. They do not include those that `shift` counts.
  private(set) var wholeDigits = 0
  private(set) var fractionDigits = 0
  /// The power of ten of `V`, if there is one.
  private(set) var shift: Int?
  /// The position among the digits of the first `0`, if it lies before the point.
  private(set) var firstZero: Int?
  /// The number of digits up to and including the last `0`.
  private(set) var zeroEnd = 0
  /// The number of digits before `S`, if there is one.
  private(set) var anchoredSignPosition: Int?
  private(set) var hasPoint = false
  private(set) var hasMinus = false
  private(set) var hasPlus = false
  private(set) var hasBrackets = false
  private(set) var isCompact = false
  private(set) var isRoman = false
  private(set) var isScientific = false

  /// Whether `S` precedes a digit of the whole part. Otherwise it follows the number.
  var hasLeadingAnchoredSign: Bool { anchoredSignPosition.map { $0 < wholeDigits + (shift ?? 0) } ?? false }

  /// Longer patterns come before their prefixes.
  private static let patterns: [(spelling: String, item: Item)] = {
    let caseless: [(String, Item)] = [
      ("9", .digit(showsZero: false)), ("0", .digit(showsZero: true)), (".", .point), ("D", .point), (",", .group),
      ("G", .group), ("L", .currency), ("MI", .sign(showsMinus: true, showsPlus: false)),
      ("PL", .sign(showsMinus: false, showsPlus: true)), ("SG", .sign(showsMinus: true, showsPlus: true)),
      ("SP", .reserved), ("S", .anchoredSign), ("PR", .brackets), ("V", .shift), ("EEEE", .exponent), ("FM", .compact),
      ("B", .reserved), ("C", .reserved),
    ]
    let cased: [(String, Item)] = [
      ("RN", .roman(.upper)), ("rn", .roman(.lower)), ("TH", .ordinal(.upper)), ("th", .ordinal(.lower)),
    ]
    return caseless + caseless.map { ($0.asciiLowercased, $1) } + cased
  }()

  /// Throws 42601 for patterns that do not go together, and 54000 if the template is too long.
  init(_ template: [UInt8]) throws {
    var scanner = try TemplateScanner(template)
    while !scanner.isAtEnd {
      if let pattern = Self.patterns.first(where: { scanner.take($0.spelling) }) {
        if let conflict = conflict(with: pattern.item) { throw SQLError(.syntaxError, conflict) }
        append(pattern.item)
      } else {
        items += (scanner.takeQuoted() ?? [scanner.takeLiteral()]).map(Item.literal)
      }
    }
  }

  /// Returns why a pattern cannot follow the earlier ones.
  private func conflict(with item: Item) -> String? {
    let hasAnchoredSign = anchoredSignPosition != nil
    switch item {
    case _ where isScientific: return "\"EEEE\" must be the last pattern used"
    case .digit where hasBrackets: return "digits must be ahead of \"PR\""
    case .point where hasPoint: return "multiple decimal points"
    case .point where shift != nil, .shift where hasPoint: return "cannot use \"V\" and decimal point together"
    case .anchoredSign where hasAnchoredSign: return "cannot use \"S\" twice"
    case .anchoredSign where hasMinus || hasPlus || hasBrackets, .sign where hasAnchoredSign:
      return "cannot use \"S\" and \"PL\"/\"MI\"/\"SG\"/\"PR\" together"
    case .brackets where hasAnchoredSign || hasMinus || hasPlus:
      return "cannot use \"PR\" and \"S\"/\"PL\"/\"MI\"/\"SG\" together"
    case .exponent where isCompact || hasAnchoredSign || hasBrackets || hasMinus || hasPlus || isRoman || shift != nil:
      return "\"EEEE\" may only be used together with digit and decimal point patterns"
    default: return nil
    }
  }

  private mutating func append(_ item: Item) {
    items.append(item)
    switch item {
    case .digit(showsZero: false) where shift != nil: shift? += 1
    case .digit(let showsZero):
      if showsZero, !hasPoint, firstZero == nil { firstZero = wholeDigits }
      if hasPoint { fractionDigits += 1 } else { wholeDigits += 1 }
      if showsZero { zeroEnd = wholeDigits + fractionDigits }
    case .point: hasPoint = true
    case .anchoredSign: anchoredSignPosition = wholeDigits + fractionDigits
    case .sign(let showsMinus, let showsPlus):
      hasMinus = hasMinus || showsMinus
      hasPlus = hasPlus || showsPlus
    case .brackets: hasBrackets = true
    case .roman: isRoman = true
    case .shift: shift = shift ?? 0
    case .exponent: isScientific = true
    case .compact: isCompact = true
    case .group, .currency, .ordinal, .reserved, .literal: break
    }
  }
}
