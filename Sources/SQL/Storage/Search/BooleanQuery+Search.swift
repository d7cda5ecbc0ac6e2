import FSSQLTypes

extension BooleanQuery {
  /// The parts of a query below this many changes between `&` and `|` are left to the check of the rows.
  private static var depthMax: Int { 16 }

  /// Returns the terms that a matching row must have, or nil if any row can match. `find` returns those for an operand.
  func search(for find: (Operand) -> InvertedTerms.Search?) -> InvertedTerms.Search? {
    search(at: nodes.count - 1, depth: 0, find)
  }

  private func search(at position: Int, depth: Int, _ find: (Operand) -> InvertedTerms.Search?) -> InvertedTerms.Search?
  {
    guard depth < Self.depthMax else { return nil }
    func parts() -> [InvertedTerms.Search?] {
      inputs(ofChainAt: position).map { search(at: $0, depth: depth + 1, find) }
    }
    switch nodes[position] {
    case .operand(let operand): return find(operand)
    case .not: return nil
    case .and: return .every(parts().compactMap { $0 })
    case .or: return InvertedTerms.Search.anyOf(parts())
    }
  }

  /// Returns all inputs of a chain of one operator, such as `a & b & c`, from left to right.
  private func inputs(ofChainAt root: Int) -> [Int] {
    var found: [Int] = []
    var pending = [root]
    while let position = pending.popLast() {
      switch (nodes[root], nodes[position]) {
      case (.and, .and(let left, let right)), (.or, .or(let left, let right)): pending += [right, left]
      default: found.append(position)
      }
    }
    return found
  }
}
