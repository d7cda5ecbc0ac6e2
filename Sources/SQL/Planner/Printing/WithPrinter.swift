import FSSQLSyntax
import FSSQLTypes

/// Prints a WITH clause.
struct WithPrinter {
  final class Query {
    let name: String
    fileprivate var text = ""
    fileprivate var outputs: [Output] = []
    /// Within the query itself: the columns of SEARCH and CYCLE, which `*` leaves out there.
    fileprivate(set) var addedOutputs: [Output] = []
    /// Set until printing begins. With RECURSIVE, that can be when an earlier query reads this one.
    fileprivate var print: (() throws -> Void)?

    fileprivate init(name: String) { self.name = name }

    func columns() throws -> [Output] {
      try print.take()?()
      return outputs
    }
  }

  let printer: QueryPrinter
  let scope: Scope

  /// Returns the clause with the line break after it, and adds its queries to the surroundings.
  func text(_ clause: Syntax.With?, _ surroundings: inout QueryPrinter.Surroundings) throws -> String {
    guard let clause else { return "" }
    let queries: [Query] = clause.tables.map { Query(name: $0.alias.name) }
    defer { for query in queries { query.print = nil } }
    if clause.isRecursive { surroundings.withQueries += queries }
    for (query, syntax) in zip(queries, clause.tables) {
      query.print = { [surroundings] in try define(query, syntax, surroundings) }
      if !clause.isRecursive { surroundings.withQueries.append(query) }
    }
    for query in queries { _ = try query.columns() }
    let list = TextLayout.indented(queries.map { $0.text }.joined(separator: ", "))
    return "\(TextLayout.margin)WITH \(clause.isRecursive ? "RECURSIVE " : "")\(list)\(TextLayout.line())"
  }

  private func define(_ query: Query, _ syntax: Syntax.WithQuery, _ surroundings: QueryPrinter.Surroundings) throws {
    let (clauses, added) = try searchAndCycle(syntax)
    func note(_ outputs: [Output]) throws {
      let typed: [Output] = try outputs.map {
        Output(name: $0.name, value: try printer.binder.resolvingUnknown($0.value))
      }
      query.outputs = try Binder.rename(typed, syntax.alias)
      guard let search = syntax.search, search.isBreadthFirst else { return }
      let keys: [Output] = search.columns.compactMap { name in query.outputs.first { $0.name === name } }
      query.addedOutputs[0].value.fields = [Field("*DEPTH*", .int8)] + keys.map { Field($0.name, $0.value.type) }
    }
    var select = SelectPrinter(printer, surroundings, in: scope, labels: .visible)
    select.noteFirstPart = note
    query.addedOutputs = added
    let printed = try select.print(syntax.statement)
    try note(printed.outputs)
    query.outputs += exchange(&query.addedOutputs, with: [])
    let columns = syntax.alias.columns.isEmpty ? "" : "(\(QueryPrinter.list(names: syntax.alias.columns)))"
    let keyword: String = syntax.isMaterialized.map { $0 ? "MATERIALIZED " : "NOT MATERIALIZED " } ?? ""
    let line = TextLayout.line()
    query.text =
      "\(Quoting.identifier(query.name))\(columns) AS \(keyword)(\(line)\(try printed.text(printer.binder))\(line))\(clauses)"
  }

  /// Returns the clauses, and the columns that they add.
  private func searchAndCycle(_ syntax: Syntax.WithQuery) throws -> (String, [Output]) {
    var text = ""
    var columns: [Output] = []
    if let search = syntax.search {
      text +=
        " SEARCH \(search.isBreadthFirst ? "BREADTH" : "DEPTH") FIRST BY \(QueryPrinter.list(names: search.columns))"
      text += " SET " + Quoting.identifier(search.sequenceColumn)
      let type: SQLType = try search.isBreadthFirst ? .record : SQLType.record.arrayType()
      columns.append(Output(name: search.sequenceColumn, value: Expression(.null, type: type)))
    }
    guard let cycle = syntax.cycle else { return (text, columns) }
    let written: [Expression] = try [cycle.markValue, cycle.markDefault].map {
      try printer.binder.bind($0, in: Scope())
    }
    let marks = try printer.binder.unify(written, in: "CYCLE").values
    // The grammar allows only constants here, so a type precedes its literal.
    let texts: [String] = try zip([cycle.markValue, cycle.markDefault], written).map {
      (mark: Syntax.Expression, value: Expression) -> String in
      if case .number(let digits) = mark.kind { return digits }
      guard case .cast(let literal, _) = mark.kind, case .string(let bytes) = literal.kind else {
        return try printer.text(value)
      }
      return "\(printer.name(ofType: value)) \(Quoting.standardLiteral(String(utf8: bytes)))"
    }
    text += " CYCLE \(QueryPrinter.list(names: cycle.columns)) SET \(Quoting.identifier(cycle.markColumn))"
    if texts != ["true", "false"] { text += " TO \(texts[0]) DEFAULT \(texts[1])" }
    text += " USING " + Quoting.identifier(cycle.pathColumn)
    columns.append(Output(name: cycle.markColumn, value: marks[0]))
    columns.append(Output(name: cycle.pathColumn, value: Expression(.null, type: try SQLType.record.arrayType())))
    return (text, columns)
  }
}
