import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// The range of strings that can match a pattern of LIKE.
///
///     name LIKE 'ab\_c%'   ─►   name >= 'ab_c' AND name < 'ab_d'
///
/// The bounds are computed when the scan starts, so one plan serves all patterns that have a prefix.
enum LikePrefix {
  /// Returns nil if the pattern starts with a wildcard, or is not known before the statement runs.
  static func bounds(of pattern: Expression, _ estimator: Estimator) -> (lower: Expression, upper: Expression)? {
    if let constant = pattern.constant {
      guard case let start = prefix(of: constant), !start.isEmpty else { return nil }
      return (Expression(.bytes(start), type: .text), Expression(.bytes(end(of: start)), type: .text))
    }
    guard estimator.literals?.decide("prefix", on: [pattern], { !prefix(of: $0[0]).isEmpty }) == true else {
      return nil
    }
    return (Expression(.call(lower), [pattern], type: .text), Expression(.call(upper), [pattern], type: .text))
  }

  /// Returns the bytes before the first wildcard.
  static func prefix(of pattern: Datum) -> [UInt8] {
    guard case .bytes(let bytes) = pattern else { return [] }
    var rest = bytes.prefix(bytesMax)
    var start: [UInt8] = []
    while let byte = rest.popFirst(), !byte.is("%"), !byte.is("_") {
      guard let plain = byte.is("\\") ? rest.popFirst() : byte else { break }
      start.append(plain)
    }
    return start
  }

  /// Returns a bound above all strings with a prefix. It need not be valid UTF-8, in which no byte is FF.
  static func end(of prefix: [UInt8]) -> [UInt8] { prefix.dropLast() + [min(prefix.last ?? 0xFE, 0xFE) + 1] }

  private static let bytesMax = 1_024

  private static let lower = Function(
    "like_start", [.text], .text, [], .scalar { .bytes(prefix(of: $0[0])) }, countsOwnWork: true)
  private static let upper = Function(
    "like_end", [.text], .text, [], .scalar { .bytes(end(of: prefix(of: $0[0]))) }, countsOwnWork: true)
}
