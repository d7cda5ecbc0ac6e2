import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// Prints an INSERT, UPDATE, DELETE or MERGE in the body of a routine.
struct ModificationPrinter {
  private let syntax: Syntax.Modification
  private let target: FromItem
  private let sources: [FromItem]
  private let with: String
  /// These see the target with the sources, and neither of them.
  private let expressions: ExpressionPrinter
  private let independent: ExpressionPrinter
  private var printer: QueryPrinter { expressions.printer }

  init(_ syntax: Syntax.Modification, _ printer: QueryPrinter, _ outer: QueryPrinter.Surroundings, in parent: Scope)
    throws
  {
    var surroundings = outer
    self.syntax = syntax
    target = try FromItem(
      .table(syntax.table, syntax.alias.map { Syntax.Alias(name: $0, columns: []) }), printer, &surroundings)
    sources = try syntax.from.map { try FromItem($0, printer, &surroundings) }
    with = try WithPrinter(printer: printer, scope: parent).text(syntax.with, &surroundings)
    expressions = ExpressionPrinter(printer, surroundings, inside: parent)
    independent = ExpressionPrinter(printer, surroundings, inside: parent)
  }

  func print(returning select: SelectPrinter) throws -> PrintedQuery {
    let from = FromPrinter(expressions)
    try from.bind([target] + sources)
    let text: String
    switch syntax.action {
    case .insert(_, _, _, let onConflict):
      let rows = try insertion(syntax.action, paths: syntax.paths, independent)
      text = "INSERT INTO \(from.text(target, separator: " AS ")) \(rows)\(try onConflict.map(conflictClause) ?? "")"
    case .update(let list):
      text = try
        "UPDATE \(from.text(target)) SET \(assignments(list, expressions))\(from.clause("FROM", sources))\(condition())"
    case .delete: text = "DELETE FROM \(from.text(target))\(from.clause("USING", sources))\(try condition())"
    case .merge(let clauses):
      let join = try from.clause("USING", sources) + expressions.clause("ON", syntax.condition, spaces: 3)
      text = "MERGE INTO \(from.text(target))\(join)\(try clauses.map(mergeClause).joined())"
    }
    let outputs = try printer.binder.bind(syntax.returning, in: scopeOfReturning(), clause: .select)
    return PrintedQuery(outputs: outputs) { values in
      let returning: String =
        try outputs.isEmpty ? "" : TextLayout.clause("RETURNING", 2) + select.targets(outputs, values)
      return with + TextLayout.margin + TextLayout.indented(text + returning)
    }
  }

  private func scopeOfReturning() -> Scope {
    var scope = expressions.scope
    if case .merge = syntax.action {
      scope.level.mergeAction = printer.placeholder(
        "MERGE_ACTION()", .call, like: Expression(.null, type: .text), in: scope)
      let sides = sources + [target]
      scope = Scope(parent: scope.parent, level: scope.level)
      scope.add(sides.flatMap { $0.ranges }, visible: sides.flatMap { $0.outputs })
    }
    let versions = ["old", "new"].map { range(named: $0, in: scope) }
    scope.rowVersion = { name in versions.first { $0.alias === name } }
    return scope
  }

  /// Returns another row of the target, such as `excluded`.
  private func range(named name: String, in scope: Scope) -> Scope.Range {
    let columns: [Output] = target.outputs.map {
      Output(name: $0.name, value: printer.newColumn(named: $0.name, of: name, like: $0.value, in: scope).value)
    }
    var range = Scope.Range(alias: name, columns: columns)
    range.relation = target.ranges.first?.relation
    range.presence = printer.placeholder(name + ".*", .atom, like: Expression(.null, type: .bool), in: scope).column
    return range
  }

  private func condition() throws -> String {
    guard let cursor = syntax.cursor else { return try expressions.clause("WHERE", syntax.condition) }
    return TextLayout.clause("WHERE CURRENT OF ", 2) + Quoting.identifier(cursor)
  }

  /// Returns the text of an assigned column or of a part of one. Only a whole column has a type for its literals.
  private func destination(_ name: String, _ path: [Syntax.Indirection], _ expressions: ExpressionPrinter) throws -> (
    text: String, type: SQLType?
  ) {
    func bound(_ value: Syntax.Expression?) throws -> String {
      try value.map { try expressions.text($0, as: nil) } ?? ""
    }
    var text = Quoting.identifier(name)
    let columnType: SQLType? = target.visible.first { $0.name === name }?.column.value.type
    var type = columnType
    for step in path {
      if case .field(let written?) = step {
        // The field may have been renamed.
        let fields: [Field] = type?.fields ?? []
        let field: Field? = type.flatMap { expressions.binder.position(ofField: written, in: fields, of: $0) }.map {
          fields[$0]
        }
        text += "." + Quoting.identifier(field?.name ?? written)
        type = field?.type
      }
      guard case .subscripts(let subscripts) = step else { continue }
      type = type?.element
      for item in subscripts {
        switch item {
        case .index(let index): text += "[\(try bound(index))]"
        case .slice(let lower, let upper): text += try "[\(bound(lower)):\(bound(upper))]"
        }
      }
    }
    return (text, path.isEmpty ? columnType : nil)
  }

  /// A nil value stands for DEFAULT.
  private func texts(_ values: [Expression?], as types: [SQLType?]) throws -> [String] {
    try zip(values, types).map { (value: Expression?, type: SQLType?) -> String in
      try value.map { try printer.text(expressions.typing($0, as: type).unexpandable) } ?? "DEFAULT"
    }
  }

  /// Returns the columns and the source of an INSERT.
  private func insertion(
    _ action: Syntax.Modification.Action, paths: [[Syntax.Indirection]], _ expressions: ExpressionPrinter
  ) throws -> String {
    guard case .insert(let listed, let query?, let overriding, _) = action else { return "DEFAULT VALUES" }
    let names: [String] = listed.isEmpty ? target.visible.map { $0.name } : listed.map { $0.name }
    let columns = try names.indices.map { try destination(names[$0], paths.isEmpty ? [] : paths[$0], expressions) }
    let types: [SQLType?] = columns.map { $0.type }
    let count: Int
    let source: String
    if query.isPlain, case .values(let lists) = query.body {
      expressions.scope.level.isInsertedRow = true
      let rows: [[String]] = try printer.binder.bind(rows: lists, in: expressions.scope).map {
        try texts($0, as: types)
      }
      let list = rows.map { "(\($0.joined(separator: rows.count == 1 ? ", " : ",")))" }.joined(separator: ", ")
      count = rows[0].count
      source = (rows.count == 1 ? TextLayout.clause("VALUES ", 2) : "VALUES ") + list
    } else {
      let printed = try SelectPrinter(printer, expressions.surroundings, in: expressions.scope, labels: .hidden).print(
        query)
      count = printed.outputs.count
      source = try printed.write(printed.outputs.map { $0.value })
    }
    let list = count == 0 ? "" : "(\(columns.prefix(count).map { $0.text }.joined(separator: ", "))) "
    return list + (overriding.map { "OVERRIDING \($0 == .systemValue ? "SYSTEM" : "USER") VALUE " } ?? "") + source
  }

  private func assignments(_ list: [Syntax.Assignment], _ expressions: ExpressionPrinter) throws -> String {
    try list.flatMap { (assignment: Syntax.Assignment) -> [String] in
      let columns = try zip(assignment.columns, assignment.paths).map { try destination($0.name, $1, expressions) }
      let values: [Expression?]
      switch assignment.value.kind {
      case .scalarSubquery(let query) where assignment.isMultiple:
        return ["(\(columns.map { $0.text }.joined(separator: ", "))) = (\(try expressions.subquery(query).text))"]
      case .row(let items) where assignment.isMultiple:
        values = try printer.binder.bind(rows: [items], in: expressions.scope)[0]
      case .defaultValue: values = [nil]
      default: values = [try expressions.bind(assignment.value)]
      }
      return zip(columns, try texts(values, as: columns.map { $0.type })).map { "\($0.text) = \($1)" }
    }.joined(separator: ", ")
  }

  private func conflictClause(_ conflict: Syntax.OnConflict) throws -> String {
    var text = " ON CONFLICT" + (conflict.constraint.map { " ON CONSTRAINT " + Quoting.identifier($0) } ?? "")
    let keys: [String] = try conflict.columns.map { (key: Syntax.IndexColumn) -> String in
      let value = printer.unqualified(try expressions.bind(key.value))
      if case .column = key.value.kind { return try printer.text(value) }
      return "(\(try printer.text(value)))"
    }
    if !keys.isEmpty { text += "(\(keys.joined(separator: ", ")))" }
    if let predicate = conflict.predicate {
      text += try TextLayout.clause("WHERE ", 2) + printer.text(printer.unqualified(expressions.bind(predicate)))
    }
    guard let list = conflict.assignments else { return text + " DO NOTHING" }
    let both = expressions.extended(with: [range(named: "excluded", in: expressions.scope)], visible: [])
    return try "\(text) DO UPDATE SET \(assignments(list, both))\(both.clause("WHERE", conflict.condition))"
  }

  private func mergeClause(_ clause: Syntax.MergeClause) throws -> String {
    let side: [FromItem] = clause.match == .sourceOnly ? sources : [target]
    let visible =
      clause.match == .both
      ? expressions : independent.extended(with: side.flatMap { $0.ranges }, visible: side.flatMap { $0.outputs })
    var text = TextLayout.clause("WHEN " + clause.match.rawValue, 3)
    text += try visible.clause("AND", clause.condition, spaces: 4) + TextLayout.clause("THEN ", 4)
    switch clause.action {
    case nil: return text + "DO NOTHING"
    case .delete?: return text + "DELETE"
    case .update(let list)?: return "\(text)UPDATE SET \(try assignments(list, visible))"
    case let action?:
      return "\(text)INSERT \(TextLayout.indented(try insertion(action, paths: clause.paths, visible), by: 3))"
    }
  }
}
