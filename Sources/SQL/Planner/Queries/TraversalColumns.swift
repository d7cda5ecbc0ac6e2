import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Adds the columns of SEARCH and CYCLE to both terms of a recursive query (PostgreSQL's manual, section 7.8.2).
///
///     column                 first term         recursive term
///     DEPTH FIRST, path      ARRAY[ROW(…)]      previous || ARRAY[ROW(…)]
///     BREADTH FIRST          ROW(0, …)          ROW(previous depth + 1, …)
///     mark                   its default        whether ROW(…) is in the previous path
///
/// The recursion does not continue from a marked row.
struct TraversalColumns {
  private let syntax: Syntax.WithQuery
  /// The names of the query's own columns.
  private let names: [String]
  /// The mark of a cycle, and its default.
  private var marks: [Expression] = []
  private var addedNames: [String] = []
  private let binder: Binder

  /// Returns nil if the query has neither clause.
  init?(_ syntax: Syntax.WithQuery, firstTerm: [Output], in scope: Scope, _ binder: Binder) throws {
    guard syntax.search != nil || syntax.cycle != nil else { return nil }
    self.syntax = syntax
    self.binder = binder
    names = try Binder.rename(firstTerm, syntax.alias).map { $0.name }
    if let search = syntax.search { addedNames.append(search.sequenceColumn) }
    if let cycle = syntax.cycle {
      addedNames += [cycle.markColumn, cycle.pathColumn]
      let values = try [cycle.markValue, cycle.markDefault].map { try binder.bind($0, in: scope) }
      marks = try binder.unify(values, in: "CYCLE").values.map { try binder.comparable($0) }
    }
  }

  var count: Int { addedNames.count }

  static func checkTerms(_ first: Syntax.Query, _ recursive: Syntax.Query) throws {
    let message = "with a SEARCH or CYCLE clause, each side of the UNION must be a SELECT"
    if case .setOperation = first.body { throw SQLError(.featureNotSupported, message) }
    if case .setOperation = recursive.body { throw SQLError(.syntaxError, message) }
  }

  func firstTerm(_ query: BoundQuery) throws -> BoundQuery {
    var result = try materialized(query)
    var added: [Expression] = []
    if let search = syntax.search {
      let depth: Expression? = search.isBreadthFirst ? Expression(.int(0), type: .int8) : nil
      let row = try row(search.columns, of: result, depth: depth)
      added.append(search.isBreadthFirst ? row : try path(of: row))
    }
    if let cycle = syntax.cycle { added += [marks[1], try path(of: row(cycle.columns, of: result))] }
    for (position, name) in addedNames.enumerated()
    where names.contains(exactly: name) || addedNames[..<position].contains(exactly: name) {
      throw SQLError(.syntaxError, "column name \"\(name)\" of SEARCH or CYCLE is already used", at: syntax.location)
    }
    result.outputs += zip(addedNames, added).map { Output(name: $0, value: $1) }
    return result
  }

  /// The outputs of `query` end with the added columns of the previous round (`Scope.Level.carriedColumns`).
  func recursiveTerm(_ query: BoundQuery, after first: BoundQuery) throws -> BoundQuery {
    guard query.outputs.count == first.outputs.count else { return query }
    var typed = query
    for position in names.indices {
      let pair = [first.outputs[position].value, query.outputs[position].value]
      typed.outputs[position].value = try binder.unify(pair, in: "UNION").values[1]
    }
    var result = try materialized(typed)
    let previous: [Expression] = result.outputs.map { $0.value }
    if let search = syntax.search {
      let value: Expression
      if search.isBreadthFirst {
        let depth = Expression(.field(0), [previous[names.count]], type: .int8)
        value = try row(search.columns, of: result, depth: binder.call("+", [depth, Expression(.int(1), type: .int8)]))
      } else {
        value = try binder.call("array_cat", [previous[names.count], path(of: row(search.columns, of: result))])
      }
      result.outputs[names.count].value = value
    }
    guard let cycle = syntax.cycle else { return result }
    let last = previous.count - 1
    let row = try row(cycle.columns, of: result)
    for field in row.arguments { _ = try binder.comparable(field) }
    guard let equals = try binder.call("=", [row, row]).function else { preconditionFailure("a comparison is a call") }
    let isRepeated = Expression(.arrayComparison(equals, isAll: false), [row, previous[last]], type: .bool)
    result.plan = result.plan.filtered(by: [try binder.call("<>", [previous[last - 1], marks[0]])])
    result.outputs[last - 1].value = Expression(
      .conditional, [isRepeated] + marks, type: marks[1].type, modifier: marks[1].modifier)
    result.outputs[last].value = try binder.call("array_cat", [previous[last], path(of: row)])
    return result
  }

  private func materialized(_ query: BoundQuery) throws -> BoundQuery {
    let (plan, ids) = try binder.materialize(query)
    return BoundQuery(
      plan: plan, outputs: zip(query.outputs, ids).map { Output(name: $0.name, value: binder.reference($1)) })
  }

  private func path(of row: Expression) throws -> Expression {
    Expression(.array, [row], type: try row.type.arrayType())
  }

  private func row(_ columns: [String], of query: BoundQuery, depth: Expression? = nil) throws -> Expression {
    var items: [Output] = depth.map { [Output(name: "*DEPTH*", value: $0)] } ?? []
    for name in columns {
      guard let position = names.firstIndex(exactly: name) else {
        throw SQLError(.syntaxError, "column \"\(name)\" not in WITH query column list", at: syntax.location)
      }
      guard !items.contains(where: { $0.name === name }) else {
        throw SQLError(.duplicateColumn, "column \"\(name)\" specified more than once", at: syntax.location)
      }
      items.append(Output(name: name, value: query.outputs[position].value))
    }
    return binder.row(items)
  }
}
