// The less common clauses of queries.

extension Syntax {
  package enum GroupingKind: Sendable {
    /// Expressions in parentheses, which form one set. There may be none.
    case list
    case rollup, cube, sets
  }

  package struct TableSample: Sendable {
    package var method: Name
    package var arguments: [Expression]
    /// The argument of REPEATABLE.
    package var seed: Expression?
  }

  /// A query in a WITH clause.
  package struct WithQuery: Sendable {
    package var alias: Alias
    package var statement: Statement
    package var location: Int
    /// Nil without the keyword MATERIALIZED.
    package var isMaterialized: Bool?
    package var search: SearchClause?
    package var cycle: CycleClause?
  }

  package struct SearchClause: Sendable {
    package var isBreadthFirst: Bool
    package var columns: [String]
    package var sequenceColumn: String
  }

  package struct CycleClause: Sendable {
    package var columns: [String]
    package var markColumn: String
    /// TO and DEFAULT, which are true and false if they are omitted.
    package var markValue: Expression
    package var markDefault: Expression
    package var pathColumn: String
  }
}

extension Syntax.Name {
  /// Splits the operator of an expression, which is `schema.symbol` if it was written with the keyword OPERATOR.
  package init(operator text: String) {
    guard let dot = text.utf8.lastIndex(of: UInt8(ascii: ".")) else {
      self.init(name: text)
      return
    }
    self.init(
      schema: String(decoding: text.utf8[..<dot], as: UTF8.self),
      name: String(decoding: text.utf8[dot...].dropFirst(), as: UTF8.self))
    isWritten = true
  }
}

extension Syntax.Query {
  /// Returns the query with a further locking clause for all of its tables. A list of VALUES has none to lock.
  package func adding(_ lock: RowLock) -> Syntax.Query {
    if case .values = body { return self }
    return Syntax.Query(
      with: with, body, order: order, limit: limit, offset: offset, includesTies: includesTies,
      locking: locking + [Syntax.Locking(tables: [], lock: lock)])
  }
}
