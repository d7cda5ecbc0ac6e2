import FSSQLSyntax
import FSSQLTypes

/// A query that is printed except for its outputs, because the enclosing statement decides the types of their literals.
struct PrintedQuery {
  var outputs: [Output]
  /// Takes the values of the outputs, with all literals typed.
  var write: ([Expression]) throws -> String

  func values(_ binder: Binder) throws -> [Expression] { try outputs.map { try binder.resolvingUnknown($0.value) } }
  func text(_ binder: Binder) throws -> String { try write(values(binder)) }
}

/// Prints SELECT, VALUES and set operations.
struct SelectPrinter {
  /// What the names of the outputs are for.
  enum Labels {
    /// Nothing can refer to them.
    case hidden
    case visible
    /// They are replaced with the current names of a view's columns.
    case named([String])
  }

  private let printer: QueryPrinter
  private let surroundings: QueryPrinter.Surroundings
  private let parent: Scope
  private let labels: Labels
  private var binder: Binder { printer.binder }
  /// For a query of WITH RECURSIVE: takes the outputs of the first part, which the second part reads.
  var noteFirstPart: (([Output]) throws -> Void)?

  init(_ printer: QueryPrinter, _ surroundings: QueryPrinter.Surroundings, in parent: Scope, labels: Labels) {
    self.printer = printer
    self.surroundings = surroundings
    self.parent = parent
    self.labels = labels
  }

  func text(_ query: Syntax.Query) throws -> String { try print(query).text(binder) }

  func print(_ statement: Syntax.Statement) throws -> PrintedQuery {
    switch statement {
    case .query(let query): return try print(query)
    case .modification(let change):
      return try ModificationPrinter(change, printer, surroundings, in: parent).print(returning: self)
    default: throw SQLError.invalidCatalog
    }
  }

  func print(_ query: Syntax.Query) throws -> PrintedQuery {
    try StackGuard.check()
    var inner = surroundings
    var items: [FromItem] = []
    if case .select(let select) = query.body { items = try select.from.map { try FromItem($0, printer, &inner) } }
    let with = try WithPrinter(printer: printer, scope: parent).text(query.with, &inner)
    let expressions = ExpressionPrinter(printer, inner, inside: parent)
    let body: PrintedQuery
    var indentation = TextLayout.step
    switch query.body {
    case .select(let select): body = try self.select(select, from: items, expressions)
    case .values(let rows): body = try values(rows, expressions)
    case .setOperation(let kind, let isAll, let left, let right):
      body = try setOperation(kind, isAll: isAll, left, right, expressions)
      indentation = 0
    }
    let ending = try orderAndLimit(of: query, body.outputs, expressions) + locks(query.locking, items)
    return PrintedQuery(outputs: body.outputs) { [indentation] in
      try with + TextLayout.indented(body.write($0) + ending, by: indentation)
    }
  }

  // MARK: - SELECT

  private func select(_ select: Syntax.Select, from items: [FromItem], _ expressions: ExpressionPrinter) throws
    -> PrintedQuery
  {
    let from = FromPrinter(expressions)
    try from.bind(items)
    let outputs = try binder.bind(select.targets, in: expressions.scope, clause: .select)
    var start = TextLayout.margin + "SELECT"
    if let distinct = select.distinct {
      let keys: [String] = try distinct.map { try sortKey($0, outputs, expressions) }
      start += keys.isEmpty ? " DISTINCT" : " DISTINCT ON (\(keys.joined(separator: ", ")))"
    }
    var rest = try from.clause("FROM", items) + expressions.clause("WHERE", select.condition)
    if !select.groups.isEmpty {
      rest += TextLayout.clause(select.hasDistinctGroups ? "GROUP BY DISTINCT " : "GROUP BY ", 2)
      rest += try groups(select.groups, within: nil, outputs, expressions)
    }
    rest += try expressions.clause("HAVING", select.having, spaces: 1)
    let windows: [String] = try select.windows.map {
      "\(Quoting.identifier($0.name ?? "")) AS \(try expressions.window($0))"
    }
    if !windows.isEmpty { rest += TextLayout.clause("WINDOW ", 2) + windows.joined(separator: ", ") }
    return PrintedQuery(outputs: outputs) { [start, rest] in try start + targets(outputs, $0) + rest }
  }

  private func names(of outputs: [Output]) -> [String] {
    if case .named(let names) = labels, names.count == outputs.count { return names }
    return outputs.map { $0.name }
  }

  /// Returns the list after SELECT or RETURNING, with the space before it.
  func targets(_ outputs: [Output], _ values: [Expression]) throws -> String {
    let items: [String] = try zip(names(of: outputs), values).map { (name: String, value: Expression) -> String in
      var text = try printer.text(value)
      if let column = printer.column(of: value) {
        return text + TextLayout.label(Quoting.identifier(name), ofColumn: column.number)
      }
      // Without a cast, `t.*` would be expanded.
      if value.operation == .wholeRow { text += "::" + printer.name(ofType: value) }
      if case .hidden = labels, name == "?column?" { return text }
      return "\(text) AS \(Quoting.identifier(name))"
    }
    return items.isEmpty ? "" : " " + TextLayout.list(items)
  }

  /// Returns the position of the output that a plain name or a number refers to.
  private func position(of syntax: Syntax.Expression, in outputs: [Output]) -> Int? {
    switch syntax.kind {
    case .column(let parts): outputs.firstIndex { [$0.name] === parts }
    case .number(let text): outputs.indices.first { $0 + 1 == Int(text) }
    default: nil
    }
  }

  private func sortKey(_ syntax: Syntax.Expression, _ outputs: [Output], _ expressions: ExpressionPrinter) throws
    -> String
  {
    guard let position = position(of: syntax, in: outputs) else { return try expressions.key(expressions.bind(syntax)) }
    let value = outputs[position].value
    // The binder does not recognize a repeated subquery as the same expression, and an output can hide an unqualified column.
    let mayBeHidden =
      printer.column(of: value).map { $0.isUnqualified && $0.name !== names(of: outputs)[position] } ?? false
    return mayBeHidden || printer.deparser.hasSubquery(value) ? String(position + 1) : try expressions.key(value)
  }

  private func groups(
    _ items: [Syntax.Expression], within parent: Syntax.GroupingKind?, _ outputs: [Output],
    _ expressions: ExpressionPrinter
  ) throws -> String {
    try StackGuard.check()
    return try items.map { (item: Syntax.Expression) -> String in
      guard case .groupingSet(let kind, let members) = item.kind else {
        // In GROUP BY, a column of the input hides an output of the same name.
        var isInput = false
        if case .column(let parts) = item.kind { isInput = expressions.scope.visible.contains { [$0.name] === parts } }
        let key = try sortKey(item, isInput ? [] : outputs, expressions)
        return parent == .sets ? "(\(key))" : key
      }
      let list = try groups(members, within: kind, outputs, expressions)
      switch kind {
      case .list: return !members.isEmpty && (parent == nil || parent == .list) ? list : "(\(list))"
      case .rollup: return "ROLLUP(\(list))"
      case .cube: return "CUBE(\(list))"
      case .sets: return parent == .sets ? list : "GROUPING SETS (\(list))"
      }
    }.joined(separator: ", ")
  }

  // MARK: - VALUES and set operations

  private func values(_ syntax: [[Syntax.Expression]], _ expressions: ExpressionPrinter) throws -> PrintedQuery {
    var rows: [[Expression]] = try binder.bind(rows: syntax, in: expressions.scope).map { $0.compactMap { $0 } }
    var outputs: [Output] = []
    for position in rows[0].indices {
      let (values, type, modifier) = try binder.unify(rows.map { $0[position] }, in: "VALUES")
      for row in rows.indices where rows[row][position].type == .unknown { rows[row][position] = values[row] }
      outputs.append(Output(name: "column\(position + 1)", value: Expression(.null, type: type, modifier: modifier)))
    }
    let lists: [String] = try rows.map { "(\(try printer.list($0.map { $0.unexpandable }, separator: ",")))" }
    var text = "VALUES " + lists.joined(separator: ", ")
    let range: String? = names(of: outputs) === outputs.map({ $0.name }) ? nil : "*VALUES*"
    for (position, output) in outputs.enumerated() {
      outputs[position].value =
        printer.newColumn(named: output.name, of: range, like: output.value, in: expressions.scope).value
    }
    expressions.scope.add([], visible: outputs)
    if let range {
      text =
        "SELECT\(try targets(outputs, outputs.map { $0.value }))\(TextLayout.clause("FROM", 3)) (\(text)) \(Quoting.identifier(range))"
    }
    return PrintedQuery(outputs: outputs) { [text] _ in TextLayout.margin + text }
  }

  private func setOperation(
    _ kind: SetOperator, isAll: Bool, _ left: Syntax.Query, _ right: Syntax.Query, _ expressions: ExpressionPrinter
  ) throws -> PrintedQuery {
    let first = try SelectPrinter(printer, expressions.surroundings, in: parent, labels: labels).print(left)
    try noteFirstPart?(first.outputs)
    let secondLabels: Labels = if case .named = labels { labels } else { .hidden }
    let second = try SelectPrinter(printer, expressions.surroundings, in: parent, labels: secondLabels).print(right)
    // ORDER BY refers to the outputs by their numbers.
    var outputs: [Output] = []
    for (output, other) in zip(first.outputs, second.outputs) {
      let (_, type, modifier) = try binder.unify([output.value, other.value], in: kind.rawValue)
      let column = Expression(.null, type: type, modifier: modifier)
      outputs.append(
        Output(
          name: output.name,
          value: printer.placeholder(String(outputs.count + 1), .atom, like: column, in: expressions.scope)))
    }
    func operand(_ query: PrintedQuery, _ syntax: Syntax.Query) throws -> String {
      let text = try query.write(
        zip(query.outputs, outputs).map { try expressions.typing($0.value, as: $1.value.type) })
      return syntax.isPlain ? text : "(\(text))"
    }
    let line = TextLayout.line()
    func nested(_ text: String) -> String { "(\(TextLayout.indented(line + text))\(line))" }
    var text = try operand(first, left)
    if left.isPlain, case .setOperation(let leftKind, let leftIsAll, _, _) = left.body,
      leftKind != kind || leftIsAll != isAll
    {
      text = nested(text) + " "
    } else {
      text += line
    }
    text += kind.rawValue + (isAll ? " ALL " : " ")
    let secondText = try operand(second, right)
    if right.isPlain, case .setOperation = right.body { text += nested(secondText) } else { text += line + secondText }
    return PrintedQuery(outputs: outputs) { [text] _ in text }
  }

  // MARK: - Final clauses

  private func orderAndLimit(of query: Syntax.Query, _ outputs: [Output], _ expressions: ExpressionPrinter) throws
    -> String
  {
    var text = ""
    if !query.order.isEmpty {
      text +=
        try TextLayout.clause("ORDER BY ", 2) + expressions.order(query.order) { try sortKey($0, outputs, expressions) }
    }
    if let offset = query.offset { text += try TextLayout.clause("OFFSET ", 1) + expressions.text(offset, as: .int8) }
    guard let limit = query.limit else { return text }
    if case .null = limit.kind { return text + TextLayout.clause("LIMIT ALL", 1) }
    let count = try expressions.text(limit, as: .int8)
    return text + TextLayout.clause(query.includesTies ? "FETCH FIRST " : "LIMIT ", 1)
      + (query.includesTies ? "(\(count)) ROWS WITH TIES" : count)
  }

  private func locks(_ clauses: [Syntax.Locking], _ items: [FromItem]) -> String {
    var text = ""
    for item in items.flatMap({ $0.leaves }) where item.isLockable {
      let locks: [RowLock] = clauses.filter { $0.tables.isEmpty || $0.tables.contains { $0.name === item.writtenName } }
        .map { $0.lock }
      guard let strength = locks.map({ $0.strength }).max(), let waiting = locks.map({ $0.waiting }).max() else {
        continue
      }
      text += TextLayout.clause("\(strength.clause) OF \(Quoting.identifier(item.name ?? ""))", 1)
      text += waiting == .fails ? " NOWAIT" : waiting == .skips ? " SKIP LOCKED" : ""
    }
    return text
  }
}
