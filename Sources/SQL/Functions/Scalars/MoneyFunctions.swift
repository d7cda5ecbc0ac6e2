import FSSQLTypes

/// The functions and operators of `money`. Division by an integer truncates, and operations with floats round.
enum MoneyFunctions {
  static func add(to table: inout FunctionTable) {
    table.add("+", [.money, .money], .money) { try amount(wide($0[0]) + wide($0[1])) }
    table.add("-", [.money, .money], .money) { try amount(wide($0[0]) - wide($0[1])) }
    table.addReduction("sum", .money) { try amount(wide($0) + wide($1)) }
    table.add("/", [.money, .money], .float8) { call in
      guard call[1].int != 0 else { throw SQLError.divisionByZero }
      return .float(Double(call[0].int) / Double(call[1].int))
    }
    for type in [SQLType.int2, .int4, .int8, .float4, .float8] {
      table.add("*", [.money, type], .money) { try product($0[0], $0[1]) }
      table.add("*", [type, .money], .money) { try product($0[1], $0[0]) }
      table.add("/", [.money, type], .money) { try quotient($0[0], $0[1]) }
    }
    table.add("cash_words", [.money], .text) { .text(words(cents: $0[0].int)) }
  }

  private static func wide(_ value: Datum) -> Int128 { Int128(value.int) }

  private static func amount(_ cents: Int128?) throws -> Datum {
    guard let cents, let narrow = Int64(exactly: cents) else { throw SQLError.outOfRange(.money) }
    return .int(narrow)
  }

  private static func amount(rounding cents: Double) throws -> Datum {
    try amount(Int128(exactly: cents.rounded(.toNearestOrEven)))
  }

  private static func product(_ money: Datum, _ factor: Datum) throws -> Datum {
    guard case .float(let float) = factor else { return try amount(wide(money) * wide(factor)) }
    return try amount(rounding: Double(money.int) * float)
  }

  private static func quotient(_ money: Datum, _ divisor: Datum) throws -> Datum {
    switch divisor {
    case .float(let float) where float != 0: try amount(rounding: Double(money.int) / float)
    case .int(let integer) where integer != 0: try amount(wide(money) / Int128(integer))
    default: throw SQLError.divisionByZero
    }
  }

  // MARK: Words

  private static let units = """
    zero one two three four five six seven eight nine ten eleven twelve thirteen fourteen fifteen sixteen seventeen \
    eighteen nineteen
    """.split(separator: " ")
  private static let tens = "twenty thirty forty fifty sixty seventy eighty ninety".split(separator: " ")
  private static let scales: [String] = ["", " thousand ", " million ", " billion ", " trillion ", " quadrillion "]

  private static func words(cents signed: Int64) -> String {
    let dollars = Int(signed.magnitude / 100)
    let cents = Int(signed.magnitude % 100)
    var text = dollars == 0 ? "zero" : ""
    var rest = dollars
    for scale in scales {
      if rest % 1_000 > 0 { text = "\(words(belowThousand: rest % 1_000))\(scale)\(text)" }
      rest /= 1_000
    }
    if signed < 0 { text = "minus " + text }
    text += dollars == 1 ? " dollar and " : " dollars and "
    text += words(belowThousand: cents) + (cents == 1 ? " cent" : " cents")
    return text.prefix(1).uppercased() + text.dropFirst()
  }

  private static func words(belowThousand number: Int) -> String {
    var parts: [Substring] = []
    var rest = number % 100
    if number >= 100 { parts = [units[number / 100], "hundred"] }
    if number >= 100, (1..<20).contains(rest) { parts.append("and") }
    if rest >= 20 {
      parts.append(tens[rest / 10 - 2])
      rest %= 10
    }
    if rest > 0 || parts.isEmpty { parts.append(units[rest]) }
    return parts.joined(separator: " ")
  }
}
