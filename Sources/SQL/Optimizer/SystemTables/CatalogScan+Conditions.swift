import FSSQLPlanner
import FSSQLTypes

// Derives the lookups of a system table from the conditions on its rows (Docs/Decisions/0107).

extension CatalogScan {
  /// Returns the narrowest lookups that find every row that satisfies all conditions. Returns none if no key applies.
  func bestLookups(for conditions: [Expression]) throws -> [Lookup] {
    try StackGuard.check()
    var best: [Lookup] = []
    for condition in conditions {
      let candidate = try derivedLookups(from: condition)
      if candidate.isNarrower(than: best) { best = candidate }
    }
    return best
  }

  private func derivedLookups(from condition: Expression) throws -> [Lookup] {
    let arguments = condition.arguments
    let found: Lookup?
    switch condition.operation {
    case .or:
      let branches = try arguments.map { try bestLookups(for: $0.conjuncts) }
      return branches.contains { $0.isEmpty } ? [] : branches.flatMap { $0 }
    case .arrayComparison(let function, isAll: false) where function.comparison == .equal:
      found = lookup(of: arguments[0], by: arguments[1], isList: true)
    case .call(let function) where function.comparison == .equal:
      found = lookup(of: arguments[0], by: arguments[1]) ?? lookup(of: arguments[1], by: arguments[0])
    case .call(let function) where arguments.count == 2 && (function.name == "~~" || function.name == "~"):
      guard arguments[0].underlyingColumn.flatMap(key) != nil, case .bytes(let pattern)? = arguments[1].pinValue(),
        let name = function.name == "~" ? Self.onlyMatch(ofRegex: pattern) : Self.onlyMatch(ofLike: pattern)
      else { return [] }
      found = lookup(of: arguments[0], by: Expression(.bytes(name), type: .text))
    default: found = nil
    }
    return found.map { [$0] } ?? []
  }

  /// Returns the text that a pattern of LIKE matches, if the pattern has no wildcard.
  private static func onlyMatch(ofLike pattern: [UInt8]) -> [UInt8]? {
    var rest = pattern[...]
    var text: [UInt8] = []
    while let byte = rest.popFirst() {
      guard !byte.is("%"), !byte.is("_"), let literal = byte.is("\\") ? rest.popFirst() : byte else { return nil }
      text.append(literal)
    }
    return text
  }

  /// Returns the text of a regular expression `^text$` or `^(text)$`, if the text has no special character.
  private static func onlyMatch(ofRegex pattern: [UInt8]) -> [UInt8]? {
    guard pattern.first?.is("^") == true, pattern.last?.is("$") == true else { return nil }
    var text = pattern.dropFirst().dropLast()
    if text.first?.is("(") == true, text.last?.is(")") == true { text = text.dropFirst().dropLast() }
    return text.contains { "\\^$.|?*+()[]{}".utf8.contains($0) } ? nil : Array(text)
  }
}
