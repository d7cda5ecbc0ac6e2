import FSEncoding
import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// The rule `pattern_prefix` reads the range of an index in which the matches of a pattern lie.
///
///     v LIKE 'ab%c',  v ~ '^ab.*c',  starts_with(v, 'ab')     ─►   v >= 'ab' AND v < 'ac'
///
/// It is valid because every match starts with these bytes, and an index without a collator is sorted by bytes. The filter still
/// applies the pattern. The bounds are computed when the scan starts, so one plan serves all patterns that have a prefix.
///
/// It must not apply to `v ~ '^ab|c'` or `v ~* '^ab'`, and the prefix of `'^ab?'` is only `a`.
enum PatternPrefix {
  enum Syntax: String, CaseIterable { case like, regularExpression, plain }

  static func restrictions(of condition: Expression, on scan: Scan, _ estimator: Estimator) -> [Restriction] {
    guard let syntax = syntax(of: condition), estimator.rules.allows(.patternPrefix),
      case let target = condition.arguments[0].withoutCasts, scan.hasKey(target),
      case let pattern = condition.arguments[1], scan.isFixed(pattern), hasPrefix(pattern, syntax, estimator),
      let functions = boundFunctions[syntax]
    else { return [] }
    return zip([Comparison.greaterOrEqual, .less], functions).map {
      Restriction(
        target: target, kind: .comparison($0), value: Expression(.call($1), [pattern], type: .text), source: condition,
        isEquivalent: false, rule: .patternPrefix)
    }
  }

  static func syntax(of condition: Expression) -> Syntax? {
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

  /// Without a prefix, the range would be the whole index.
  private static func hasPrefix(_ pattern: Expression, _ syntax: Syntax, _ estimator: Estimator) -> Bool {
    guard syntax != .plain else { return true }
    if let constant = pattern.constant { return !prefix(of: constant, syntax).isEmpty }
    return estimator.literals?.decide(syntax.rawValue, on: [pattern]) { !prefix(of: $0[0], syntax).isEmpty } == true
  }

  /// The functions for the lower and the upper bound. Never iterated.
  private static let boundFunctions = Dictionary(
    uniqueKeysWithValues: Syntax.allCases.map { (syntax: Syntax) -> (Syntax, [Function]) in
      let lower: Function.Scalar = { .bytes(prefix(of: $0[0], syntax)) }
      let upper: Function.Scalar = { .bytes(end(of: prefix(of: $0[0], syntax))) }
      return (
        syntax, [lower, upper].map { Function("prefix_bound", [.text], .text, [], .scalar($0), countsOwnWork: true) }
      )
    })

  /// Returns a bound above all strings with a prefix. It need not be valid UTF-8, in which no byte is FF.
  static func end(of prefix: [UInt8]) -> [UInt8] { prefix.dropLast() + [min(prefix.last ?? 0xFE, 0xFE) + 1] }

  // MARK: - Parsing

  private static let patternBytesMax = 1_024

  /// Returns bytes with which every match starts.
  static func prefix(of pattern: Datum, _ syntax: Syntax) -> [UInt8] {
    guard case .bytes(let bytes) = pattern else { return [] }
    return switch syntax {
    case .plain: Array(bytes.prefix(patternBytesMax))
    case .like: prefix(ofLike: bytes)
    case .regularExpression: bytes.count <= patternBytesMax ? prefix(ofRegularExpression: bytes) : []
    }
  }

  private static func prefix(ofLike pattern: [UInt8]) -> [UInt8] {
    var rest = pattern.prefix(patternBytesMax)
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
