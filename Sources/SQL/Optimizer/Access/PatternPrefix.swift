import FSEncoding
import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// The rule `pattern_prefix` reads the range of an index in which the matches of a pattern lie.
///
///     v LIKE 'ab%c',  v ~ '^ab.*c',  starts_with(v, 'ab')     ─►   v >= 'ab' AND v < 'ac'
///
/// It is valid because every match starts with these bytes, and an index without a collator is sorted by bytes. The filter still
/// applies the pattern.
///
/// It must not apply to `v ~ '^ab|c'` or `v ~* '^ab'`, and the prefix of `'^ab?'` is only `a`.
enum PatternPrefix {
  private enum Syntax { case like, regularExpression, plain }

  static func restrictions(of condition: Expression, on scan: Scan, _ estimator: Estimator) -> [Restriction] {
    guard let syntax = syntax(of: condition), estimator.rules.allows(.patternPrefix),
      case let target = condition.arguments[0].withoutCasts, scan.hasKey(target),
      let (lower, upper) = bounds(of: condition.arguments[1], syntax, estimator)
    else { return [] }
    return [(Comparison.greaterOrEqual, lower), (.less, upper)].map {
      Restriction(
        target: target, kind: .comparison($0), value: $1, source: condition, isEquivalent: false, rule: .patternPrefix)
    }
  }

  private static func syntax(of condition: Expression) -> Syntax? {
    guard let function = condition.function, function.definition == nil, condition.arguments.count == 2,
      condition.arguments[0].type == .text
    else { return nil }
    return switch function.name {
    case "~~": .like
    case "~": .regularExpression
    case "^@", "starts_with": .plain
    default: nil
    }
  }

  private static func bounds(of pattern: Expression, _ syntax: Syntax, _ estimator: Estimator) -> (
    Expression, Expression
  )? {
    guard case .bytes(let text)? = pattern.pinValue(), case let start = prefix(of: text, syntax), let last = start.last
    else { return nil }
    // The upper bound need not be valid UTF-8, in which no byte is FF.
    return (Expression(.bytes(start), type: .text), Expression(.bytes(start.dropLast() + [last + 1]), type: .text))
  }

  // MARK: - Parsing

  private static func prefix(of pattern: [UInt8], _ syntax: Syntax) -> [UInt8] {
    switch syntax {
    case .plain: pattern
    case .like: prefix(ofLike: pattern)
    case .regularExpression: prefix(ofRegularExpression: pattern)
    }
  }

  private static func prefix(ofLike pattern: [UInt8]) -> [UInt8] {
    var rest = pattern[...]
    var prefix: [UInt8] = []
    while let byte = rest.popFirst(), !byte.is("%"), !byte.is("_"), let literal = byte.is("\\") ? rest.popFirst() : byte
    {
      prefix.append(literal)
    }
    return prefix
  }

  private static func prefix(ofRegularExpression pattern: [UInt8]) -> [UInt8] {
    guard pattern.first?.is("^") == true, !pattern.contains(where: { $0.is("|") }) else { return [] }
    var rest = pattern.dropFirst()
    // SIMILAR TO and psql put the whole pattern in one group.
    if rest.first?.is("(") == true, rest.drop(while: { !$0.is(")") }).elementsEqual(")$".utf8) {
      rest = rest.dropFirst(rest.starts(with: "(?:".utf8) ? 3 : 1)
    }
    var prefix: [UInt8] = []
    while let byte = rest.first, !".[](){}*+?^$".utf8.contains(byte) {
      if byte.is("\\") {
        rest.removeFirst()
        guard let escaped = rest.first, escaped < 0x80, !escaped.isLetter, !escaped.isDigit else { return prefix }
      }
      prefix.append(rest.removeFirst())
    }
    // A quantifier can make the last character optional, also after a comment.
    if rest.first.map({ "*?{".utf8.contains($0) }) == true || rest.starts(with: "(?#".utf8) {
      while let byte = prefix.popLast(), byte & 0xC0 == 0x80 {}
    }
    return prefix
  }
}
