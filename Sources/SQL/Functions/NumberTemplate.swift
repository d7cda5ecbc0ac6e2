/// A template of `to_char` for numbers, such as `FM999,990.00`.
struct NumberTemplate {
  private enum Item: Equatable {
    /// `0` shows a leading or trailing zero, and `9` does not.
    case digit(showsZero: Bool)
    case point, group, sign, minus
    case literal(UInt8)
  }

  private var items: [Item] = []
  private var isCompact = false

  /// Throws 0A000 for the patterns of currencies, exponents, brackets, ordinals and Roman numerals.
  init(_ template: [UInt8]) throws {
    try SQLLimits.checkArrayLength(template.count)
    var rest = template[...]
    func take(_ pattern: String) -> Bool {
      guard rest.lazy.map(\.lowercased).starts(with: pattern.utf8) else { return false }
      rest = rest.dropFirst(pattern.utf8.count)
      return true
    }
    let patterns: [(String, Item)] = [
      ("9", .digit(showsZero: false)), ("0", .digit(showsZero: true)), (".", .point), ("d", .point), (",", .group),
      ("g", .group),
      ("mi", .minus), ("s", .sign),
    ]
    while let byte = rest.first {
      if let pattern = ["sg", "pl", "pr", "rn", "th", "eeee", "l", "v", "b", "c", "\""].first(where: take) {
        throw SQLError.unsupported("the template pattern \(pattern.uppercased())")
      } else if take("fm") {
        isCompact = true
      } else if let (_, item) = patterns.first(where: { take($0.0) }) {
        items.append(item)
      } else {
        items.append(.literal(byte))
        rest.removeFirst()
      }
    }
    guard items.count(where: { $0 == .point }) <= 1, items.count(where: { $0 == .sign || $0 == .minus }) <= 1 else {
      throw SQLError(.syntaxError, "the template has more than one decimal point or sign")
    }
  }

  func format(_ number: Numeric) throws -> [UInt8] {
    guard number.kind == .finite else { throw SQLError.unsupported("formatting NaN or an infinity with a template") }
    let point = items.firstIndex(of: .point) ?? items.count
    let places = items.indices.filter { if case .digit = items[$0] { true } else { false } }
    let (whole, fraction) = (places.filter { $0 < point }, places.filter { $0 > point })
    let rounded = number.rounded(to: min(fraction.count, Numeric.scaleMax))
    var digits = rounded.magnitude.isZero ? [] : rounded.magnitude.digits
    let overflows = digits.count > places.count
    let significant = overflows ? places.count : max(digits.count, fraction.count, fraction.isEmpty ? 1 : 0)
    digits = overflows ? places.map { _ in 0x23 } : repeatElement(0x30, count: places.count - digits.count) + digits

    // Only the digits from `first` to `last` are shown.
    let zeros = places.filter { items[$0] == .digit(showsZero: true) }
    let first = min(places.suffix(significant).first ?? point, zeros.first ?? point, point)
    let nonzero = Array(zip(places, digits)).last { $1 != 0x30 }?.0
    let last = isCompact ? max(nonzero ?? point, zeros.last ?? point, point) : items.count
    if isCompact, first == point, last == point, let unit = whole.last {
      return render(digits, from: unit, to: last, rounded.isNegative)
    }
    return render(digits, from: first, to: last, rounded.isNegative)
  }

  private func render(_ digits: [UInt8], from first: Int, to last: Int, _ isNegative: Bool) -> [UInt8] {
    let blank = isCompact ? "" : " "
    var (out, digits) = ([UInt8](), digits.makeIterator())
    for (position, item) in items.enumerated() {
      // A leading sign stands next to the first digit.
      if position == first, !items.contains(.minus), !items[first...].contains(.sign) {
        out.append(isNegative ? "-" : items.contains(.sign) ? "+" : blank)
      }
      switch item {
      case .digit:
        guard let digit = digits.next() else { continue }
        if (first...last).contains(position) { out.append(digit) } else { out.append(blank) }
      case .point: out.append(0x2E)
      case .group: out.append(position > first ? "," : blank)
      case .sign: if position > first { out.append(isNegative ? "-" : "+") }
      case .minus: out.append(isNegative ? "-" : blank)
      case .literal(let byte): out.append(byte)
      }
    }
    return out
  }
}
