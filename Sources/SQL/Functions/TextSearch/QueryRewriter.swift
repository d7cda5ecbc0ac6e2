import FSSQLTypes

/// `ts_rewrite`, which replaces a part of a query (PostgreSQL's manual, section 12.4.2.1).
///
/// `&` and `|` are associative and commutative. Chains of them are therefore flattened and sorted, and a target also matches a subset
/// of a chain. Terms are compared without their labels.
package struct QueryRewriter {
  private struct Tree {
    let kind: TSQuery.Kind
    /// From right to left.
    var operands: [Tree]

    var isChain: Bool { kind == .and || kind == .or }

    init(_ query: TSQuery) throws {
      try StackGuard.check()
      kind = query.kind
      operands = try query.operands.reversed().map(Tree.init)
    }

    func compare(_ other: Tree) -> Int {
      var order = (Int(kind.rank) - Int(other.kind.rank)).or(other.operands.count - operands.count)
      for (a, b) in zip(operands, other.operands) where order == 0 { order = a.compare(b) }
      switch (kind, other.kind) {
      case (.term(let a), .term(let b)): return (Int(a.sortKey) - Int(b.sortKey)).or(a.lexeme.compare(b.lexeme))
      case (.phrase(let a), .phrase(let b)): return order.or(b - a)
      default: return order
      }
    }

    func canonical(flattens: Bool = true) throws -> Tree {
      try StackGuard.check()
      var tree = self
      tree.operands = []
      var waiting = Array(operands.reversed())
      while let operand = waiting.popLast() {
        if flattens, isChain, operand.kind == kind {
          waiting += operand.operands.reversed()
        } else {
          tree.operands.append(try operand.canonical(flattens: flattens))
        }
      }
      if isChain { tree.operands.sort { $0.compare($1) < 0 } }
      return tree
    }

    func query() throws -> TSQuery {
      try StackGuard.check()
      guard operands.count > 1 else { return try TSQuery(kind, operands.map { try $0.query() }) }
      let others: [Tree] = [operands[1]] + operands[2...].reversed()
      return try others.reduce(operands[0].query()) { try TSQuery(kind, [$1.query(), $0]) }
    }
  }

  private let target: Tree
  private let substitute: Tree?
  private let context: any FunctionContext

  /// All values are of type `tsquery`. An empty substitute removes the target.
  package static func rewrite(
    _ value: Datum, target: Datum, substitute: Datum, sortsResult: Bool = false, _ context: any FunctionContext
  ) throws -> Datum {
    guard let query = try TSQuery.decode(value), let target = try TSQuery.decode(target) else { return value }
    let rewriter = QueryRewriter(
      target: try Tree(target).canonical(), substitute: try TSQuery.decode(substitute).map(Tree.init), context: context)
    let result = try rewriter.rewrite(Tree(query).canonical())?.query()
    return try TSQuery.datum(sortsResult ? result.map { try Tree($0).canonical().query() } : result)
  }

  private func rewrite(_ original: Tree) throws -> Tree? {
    try StackGuard.check()
    try context.checkInterruptOccasionally()
    guard original.compare(target) != 0 else { return substitute }
    guard !original.operands.isEmpty else { return original }
    var tree = original
    let rest = operandsBesideTarget(in: original)
    tree.operands = try (rest ?? original.operands).compactMap(rewrite)
    if rest != nil, let substitute {
      tree.operands.append(try substitute.canonical(flattens: false))
      tree.operands.sort { $0.compare($1) < 0 }
      // Fails early if the copies of the substitute are too large.
      _ = try tree.query()
    }
    return tree.operands.count < (tree.kind == .not ? 1 : 2) ? tree.operands.first : tree
  }

  /// Returns nil unless the tree is a chain that includes the target's.
  private func operandsBesideTarget(in tree: Tree) -> [Tree]? {
    guard tree.isChain, tree.kind == target.kind else { return nil }
    var missing = target.operands[...]
    var rest: [Tree] = []
    for operand in tree.operands {
      if missing.first?.compare(operand) == 0 { missing.removeFirst() } else { rest.append(operand) }
    }
    return missing.isEmpty ? rest : nil
  }
}
