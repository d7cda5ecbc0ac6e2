extension Syntax.Expression {
  /// Whether this is a constant such as `B'01'`, which the parser turns into a cast without a place in the text.
  private var isBitString: Bool {
    if case .cast(_, let type) = kind { type.name.location < 0 && type.name.name == "bit" } else { false }
  }

  /// The name of the result column. A weak name gives way to that of an enclosing cast.
  package var columnName: (name: String, isWeak: Bool)? {
    switch kind {
    case .column(let parts): return (parts[parts.count - 1], false)
    case .call(let call): return (call.name.name, false)
    case .keyword(let name, _), .field(_, let name?): return (name, false)
    case .subscripts(let inner, _), .collate(let inner, _): return inner.columnName
    case .cast where isBitString: return nil
    case .cast(let inner, let type): return inner.columnName.flatMap { $0.isWeak ? nil : $0 } ?? (type.name.name, true)
    case .conditional(_, _, let otherwise):
      return otherwise?.columnName.flatMap { $0.isWeak ? nil : $0 } ?? ("case", true)
    case .nullIf: return ("nullif", false)
    case .coalesce: return ("coalesce", false)
    case .extremum(_, let isGreatest): return (isGreatest ? "greatest" : "least", false)
    case .array, .arraySubquery: return ("array", false)
    case .row: return ("row", false)
    case .grouping: return ("grouping", false)
    case .json(let construct): return construct.columnName.map { ($0, false) }
    case .exists: return ("exists", false)
    case .scalarSubquery(let query): return (query.firstColumnName, false)
    default: return nil
    }
  }
}

extension Syntax.Query {
  fileprivate var firstColumnName: String {
    switch body {
    case .select(let select): select.targets.first.flatMap { $0.name ?? $0.expression.columnName?.name } ?? "?column?"
    case .values: "column1"
    case .setOperation(_, _, let left, _): left.firstColumnName
    }
  }
}
