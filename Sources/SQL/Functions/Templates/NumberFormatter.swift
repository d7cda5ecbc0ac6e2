import FSSQLTypes
import Glibc

/// `to_char` for numbers.
///
/// The number is first rounded and printed plainly. Its characters are then dealt out to the template's *places*, which are
/// the digits and the point. The first places are padding if the number is shorter than the template:
///
///     template   9 9 0 9 . 9 9
///     number           5 . 2 0      three places of padding
///     result       - 0 5 . 2 0      the sign takes one more column, next to the first character that is shown
struct NumberFormatter {
  private static let point = UInt8(ascii: ".")
  private static let zero = UInt8(ascii: "0")
  private static let overflowMark = UInt8(ascii: "#")

  private let template: NumberTemplate
  private let isNegative: Bool
  /// The number without its sign, or `#` in each place if it does not fit.
  private let characters: [UInt8]
  private let padding: Int
  private let placeCount: Int
  /// With `FM`, the index of the last character that is not a trailing zero to be dropped.
  private var lastShown: Int?

  private var out: [UInt8] = []
  private var place = 0
  private var needsLeadingSign: Bool
  /// Whether the last place showed a digit, so that a group separator may follow.
  private var followsDigit = false

  /// The value has a numeric type. Throws 22003 if `V` makes an integer overflow.
  static func format(_ value: Datum, of type: SQLType, by template: NumberTemplate) throws -> [UInt8] {
    guard !template.isScientific else { return scientific(value, of: type, by: template) }
    var formatter: NumberFormatter
    if template.isRoman {
      if type == .numeric, !value.numeric.isFinite { throw SQLError.unsupported("RN for NaN or an infinity") }
      let integer = type.isFloat ? Int64(exactly: value.float.rounded(.toNearestOrEven)) : exact(value, of: type).int64
      let numeral = integer.flatMap { RomanNumeral.text(Int($0)) } ?? String(repeating: "#", count: 15)
      return roman(numeral, by: template)
    } else if type.isFloat {
      // Digits beyond the precision of the type are not shown.
      let factor = pow(10, Double(template.shift ?? 0))
      let scaled = type == .float4 ? Double(Float(value.float) * Float(factor)) : value.float * factor
      let wholeDigits = FloatText.fixed(abs(scaled), places: 0).count
      let places = max(0, min(template.fractionDigits, (type == .float4 ? 6 : 15) - wholeDigits))
      formatter = NumberFormatter(FloatText.fixed(scaled, places: places), places: places, template)
    } else {
      let shift = min(template.shift ?? 0, Numeric.integerDigitsMax)
      let number = try (exact(value, of: type) * Numeric(1, scale: -shift)).checked()
      if type.isInteger { _ = try Cast.convert(number, to: type) }
      let places = min(template.fractionDigits, Numeric.scaleMax)
      formatter = NumberFormatter(number.rounded(to: places).text, places: places, template)
    }
    try formatter.write()
    return formatter.out
  }

  private static func exact(_ value: Datum, of type: SQLType) -> Numeric {
    type.isInteger ? Numeric(value.int) : value.numeric
  }

  /// `places` is the number of digits after the point.
  private init(_ text: [UInt8], places: Int, _ template: NumberTemplate) {
    self.template = template
    isNegative = text.first == UInt8(ascii: "-")
    let digits = Array(text.dropFirst(isNegative ? 1 : 0))
    let wholePlaces = template.wholeDigits + (template.shift ?? 0)
    let length = digits.firstIndex(of: Self.point) ?? digits.count
    characters = length <= wholePlaces ? digits : Self.overflow(whole: wholePlaces, fraction: places)
    padding = max(0, wholePlaces - length)
    placeCount = wholePlaces + places + (template.hasPoint ? 1 : 0)
    needsLeadingSign = !template.hasMinus
    if template.isCompact, template.hasPoint, let point = characters.firstIndex(of: Self.point) {
      let lastNonzero = characters.lastIndex { $0 != Self.zero } ?? point
      lastShown = max(lastNonzero, min(template.zeroEnd - padding, characters.count - 1))
    }
  }

  private static func overflow(whole: Int, fraction: Int) -> [UInt8] {
    Array(repeating: overflowMark, count: whole) + [point] + Array(repeating: overflowMark, count: fraction)
  }

  // MARK: Positional notation

  private mutating func write() throws {
    let blank = template.isCompact ? "" : " "
    for item in template.items {
      switch item {
      case .digit, .point:
        // As in PostgreSQL, the output ends at a place for which the number has no character.
        guard writePlace(isZeroPattern: item == .digit(showsZero: true)) else { return }
      case .group: out.append(followsDigit ? "," : blank)
      case .currency: out.append(" ")
      case .sign(let showsMinus, let showsPlus):
        out.append(isNegative ? (showsMinus ? "-" : blank) : (showsPlus ? "+" : blank))
      case .ordinal(let letterCase):
        guard !isNegative, !template.hasPoint, characters.first != Self.overflowMark else { continue }
        guard characters.last?.isDigit == true else {
          throw SQLError(.invalidTextRepresentation, "\"\(String(utf8: characters))\" is not a number")
        }
        out.append(letterCase.ordinalSuffix(of: characters))
      case .literal(let character): out += character
      case .anchoredSign, .brackets, .roman, .shift, .exponent, .compact, .reserved: break
      }
    }
  }

  /// Returns false if the number has no character for the place.
  private mutating func writePlace(isZeroPattern: Bool) -> Bool {
    let index = place - padding
    // The zero of `0.5` is left out, unless the template asks for it or nothing else would be shown.
    let isOptionalZero =
      index <= 0 && template.firstZero == nil && characters.first == Self.zero && placeCount > padding + 2
    let endsAtPoint = lastShown.map { characters[$0] == Self.point } ?? false
    if needsLeadingSign, index >= 0 || template.firstZero == place, !isOptionalZero || endsAtPoint {
      writeLeadingSign()
    }

    followsDigit = false
    if index < 0 {
      followsDigit = place >= template.firstZero ?? .max
      out.append(followsDigit ? "0" : template.isCompact ? "" : " ")
    } else if let lastShown, index > lastShown, !isZeroPattern {
      // A trailing zero is dropped.
    } else if index >= characters.count {
      return false
    } else if isOptionalZero {
      out.append(!template.isCompact ? " " : endsAtPoint ? "0" : "")
    } else {
      out.append(characters[index])
      followsDigit = characters[index] != Self.point
    }
    place += 1
    if place == placeCount { writeTrailingSign() }
    return true
  }

  private mutating func writeLeadingSign() {
    needsLeadingSign = false
    if template.anchoredSignPosition != nil {
      if template.hasLeadingAnchoredSign { out.append(isNegative ? "-" : "+") }
    } else if isNegative {
      out.append(template.hasBrackets ? "<" : "-")
    } else if !template.isCompact {
      out.append(" ")
    }
  }

  private mutating func writeTrailingSign() {
    if template.hasBrackets, !needsLeadingSign {
      out.append(isNegative ? ">" : template.isCompact ? "" : " ")
    } else if template.anchoredSignPosition != nil, !template.hasLeadingAnchoredSign {
      out.append(isNegative ? "-" : "+")
    }
  }

  // MARK: Other notations

  /// A numeral is aligned to the right of 15 columns. Digits and signs show nothing.
  private static func roman(_ numeral: String, by template: NumberTemplate) -> [UInt8] {
    let blank = template.isCompact ? "" : " "
    var out: [UInt8] = []
    for item in template.items {
      switch item {
      case .roman(let letterCase):
        out.append(String(repeating: blank, count: 15 - numeral.utf8.count) + letterCase.apply(to: numeral))
      case .sign(showsMinus: true, showsPlus: true): return out
      case .group, .sign: out.append(blank)
      case .currency: out.append(" ")
      case .literal(let character): out += character
      default: break
      }
    }
    return out
  }

  /// Only the number of digits after the point matters. Literal text is not shown.
  private static func scientific(_ value: Datum, of type: SQLType, by template: NumberTemplate) -> [UInt8] {
    let space = [UInt8(ascii: " ")]
    let places = min(template.fractionDigits, Numeric.scaleMax)
    guard type.isFloat ? value.float.isFinite : exact(value, of: type).isFinite else {
      return space + overflow(whole: template.wholeDigits, fraction: places + 4)
    }
    var text: [UInt8]
    if type.isFloat || type == .int4 {
      text = FloatText.scientific(type.isFloat ? value.float : Double(value.int), places: places)
    } else {
      let number = exact(value, of: type)
      let exponent = number.isZero ? 0 : number.integerDigits - 1
      let significand = Numeric(number.magnitude, isNegative: number.isNegative, scale: number.scale + exponent)
      text = significand.rounded(to: places).text
      text.append(exponent < 0 ? "e-" : "e+")
      text.append(number: abs(exponent), width: 2)
    }
    return text.first == UInt8(ascii: "-") ? text : space + text
  }
}
