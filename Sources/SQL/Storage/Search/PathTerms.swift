import FSSQLTypes

/// Derives from a `jsonpath` the terms that a matching document must have.
///
///     $.a[*] ? (@.b == 1 || @.c == "x")     ─►     (a.b, 1) or (a.c, "x")
///
/// A term is a scalar with the keys that lead to it. Arrays are no part of it, so it is the same in lax and strict mode. Only `==`
/// with a literal yields a term. Nothing follows from a negation, or from a value after a wildcard or a method.
struct PathTerms {
  typealias Search = InvertedTerms.Search
  /// The keys that lead to an item. Nil if they are not known.
  private typealias Keys = [[UInt8]]?

  /// Returns the search for a scalar under some keys.
  let term: ([[UInt8]], JSONB) -> Search

  /// For `@?`.
  func search(forItemsOf path: JSONPath) throws -> Search? {
    .every(try follow(path.expression, from: nil).required)
  }

  /// For `@@`.
  func search(forTruthOf path: JSONPath) throws -> Search? {
    guard case .predicate(let predicate) = path.expression else { return nil }
    return .every(try requirements(of: predicate, at: nil))
  }

  /// Returns where the items of an expression lie, and what is required for there to be any.
  private func follow(_ expression: JSONPath.Expression, from current: Keys) throws -> (keys: Keys, required: [Search])
  {
    switch expression {
    case .root: return ([], [])
    case .current: return (current, [])
    case .literal, .last, .variable, .signed, .arithmetic, .predicate: return (nil, [])
    case .path(let start, let steps):
      var (keys, required) = try follow(start, from: current)
      for step in steps {
        switch step {
        case .member(let key): keys?.append(key)
        case .allElements, .elements: break
        case .filter(let predicate): required += try requirements(of: predicate, at: keys)
        case .allMembers, .descendants, .method, .dateTime, .decimal, .conversion: keys = nil
        }
      }
      return (keys, required)
    }
  }

  /// Returns what is required for a predicate to be true.
  private func requirements(of predicate: JSONPath.Predicate, at current: Keys) throws -> [Search] {
    try StackGuard.check()
    switch predicate {
    case .junction(let left, let right, let isAnd):
      let first = try requirements(of: left, at: current)
      let second = try requirements(of: right, at: current)
      if isAnd { return first + second }
      return first.isEmpty || second.isEmpty ? [] : [.atLeast(1, of: [.all(first), .all(second)])]
    case .comparison(let items, .equal, .literal(let value)), .comparison(.literal(let value), .equal, let items):
      let (keys, required) = try follow(items, from: current)
      return keys.map { required + [term($0, value)] } ?? required
    case .exists(let items), .comparison(let items, _, _), .startsWith(let items, _), .matches(let items, _, _):
      return try follow(items, from: current).required
    case .not, .isUnknown: return []
    }
  }
}
