import FSSQLTypes

/// Decides whether a document, or a part of one, matches a `tsquery`.
///
/// Outside a phrase, the operators are those of logic. Inside one, each operand yields the set of positions at which its matches end.
/// `!` takes the complement, `&` the intersection and `|` the union, and `<N>` intersects after shifting its left operand.
package struct QueryMatcher {
  private struct Matches {
    /// In ascending order.
    var ends: [Int] = []
    /// Whether the operand matches everywhere except at `ends`.
    var isComplement = false
    /// The distance from the first lexeme of a match to its last.
    var width = 0

    var isEmpty: Bool { ends.isEmpty && !isComplement }
  }

  let context: any FunctionContext
  /// Returns the distinct positions of a term in ascending order, or nil if it occurs at unknown positions.
  let positions: (TSQuery.Term) -> [Int]?

  /// The operator `@@`.
  package static func matches(vector: Datum, _ query: TSQuery?, _ context: any FunctionContext) throws -> Bool {
    try matches(vector: vector, prepared: query.map(SearchQuery.init), context)
  }

  static func matches(vector: Datum, prepared query: SearchQuery?, _ context: any FunctionContext) throws -> Bool {
    guard let query else { return false }
    let document = query.relevantEntries(of: vector)
    let matcher = QueryMatcher(context: context) { term in
      let entries = document.entries(for: term)
      guard entries.allSatisfy({ !$0.positions.isEmpty }) else { return nil }
      var found: [Int] = []
      for entry in entries {
        for position in entry.positions where term.accepts(weight: position.weight) { found.append(position.number) }
      }
      return entries.count > 1 ? found.sorted().withoutRepeats : found
    }
    return try matcher.matches(query.root)
  }

  func matches(_ node: TSQuery) throws -> Bool {
    try StackGuard.check()
    try context.checkInterruptOccasionally()
    switch node.kind {
    case .term(let term): return positions(term)?.isEmpty != true
    case .not: return try !matches(node.operands[0])
    case .and: return try matches(node.operands[0]) && matches(node.operands[1])
    case .or: return try matches(node.operands[0]) || matches(node.operands[1])
    case .phrase: return try locate(node)?.isEmpty == false
    }
  }

  /// Returns nil if the result depends on unknown positions.
  private func locate(_ node: TSQuery) throws -> Matches? {
    try StackGuard.check()
    try context.checkInterruptOccasionally()
    if case .term(let term) = node.kind { return positions(term).map { Matches(ends: $0) } }
    var first = try locate(node.operands[0])
    guard node.kind != .not else {
      first?.isComplement.toggle()
      return first
    }
    let second = try locate(node.operands[1])
    if node.kind != .or, first?.isEmpty == true || second?.isEmpty == true { return Matches() }
    guard let left = first, let right = second else { return nil }
    if case .phrase(let distance) = node.kind {
      var result = merge(shifted(left, by: distance + right.width), right) { $0 && $1 }
      result.width = left.width + distance + right.width
      return result
    }
    // The matches of both operands start at the same position.
    let width = max(left.isEmpty ? 0 : left.width, right.isEmpty ? 0 : right.width)
    let isUnion = node.kind == .or
    var result = merge(shifted(left, by: width - left.width), shifted(right, by: width - right.width)) {
      isUnion ? $0 || $1 : $0 && $1
    }
    result.width = width
    return result
  }

  private func shifted(_ matches: Matches, by distance: Int) -> Matches {
    Matches(ends: matches.ends.map { $0 + distance }, isComplement: matches.isComplement)
  }

  /// Lists the positions whose outcome differs from that of a position in neither list.
  private func merge(_ left: Matches, _ right: Matches, _ combine: (Bool, Bool) -> Bool) -> Matches {
    var result = Matches(isComplement: combine(left.isComplement, right.isComplement))
    var lefts = left.ends[...]
    var rights = right.ends[...]
    while !lefts.isEmpty || !rights.isEmpty {
      let end = min(lefts.first ?? .max, rights.first ?? .max)
      let isLeft = lefts.first == end
      let isRight = rights.first == end
      if isLeft { lefts.removeFirst() }
      if isRight { rights.removeFirst() }
      if combine(isLeft != left.isComplement, isRight != right.isComplement) != result.isComplement {
        result.ends.append(end)
      }
    }
    return result
  }
}

/// A place in a document at which terms of a query occur.
struct Occurrence {
  let position: Int
  var terms: [TSQuery.Term]
}

extension QueryMatcher {
  /// Matches a part of a document. Its occurrences are in ascending order.
  init(_ occurrences: ArraySlice<Occurrence>, _ context: any FunctionContext) {
    self.init(context: context) { term in
      occurrences.compactMap { $0.terms.contains(term) ? $0.position : nil }.withoutRepeats
    }
  }
}

extension Array where Element: Equatable {
  /// Keeps one of each run of equal elements.
  var withoutRepeats: [Element] {
    var result: [Element] = []
    for element in self where element != result.last { result.append(element) }
    return result
  }
}
