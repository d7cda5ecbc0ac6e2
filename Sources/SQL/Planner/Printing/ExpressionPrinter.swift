import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Binds and prints the expressions of one query. The binder hands each node to it, so that it can put placeholders in place of
/// the constructs whose syntax binding would lose.
struct ExpressionPrinter {
  let printer: QueryPrinter
  let surroundings: QueryPrinter.Surroundings
  let scope: Scope
  var binder: Binder { printer.binder }

  init(_ printer: QueryPrinter, _ surroundings: QueryPrinter.Surroundings, scope: Scope) {
    self.printer = printer
    self.surroundings = surroundings
    self.scope = scope
  }

  /// Starts the scope of a new query.
  init(_ printer: QueryPrinter, _ surroundings: QueryPrinter.Surroundings, inside parent: Scope) {
    self.init(printer, surroundings, scope: Scope(parent: parent))
    scope.level.interceptor = { try ExpressionPrinter(printer, surroundings, scope: $1).intercept($0) }
  }

  func extended(with ranges: [Scope.Range], visible: [Output]) -> ExpressionPrinter {
    ExpressionPrinter(printer, surroundings, scope: scope.extended(with: ranges, visible: visible))
  }

  func bind(_ syntax: Syntax.Expression) throws -> Expression { try binder.bind(syntax, in: scope, clause: .select) }

  /// Prints the argument of a clause. A literal gets the type, and any other conversion to it stays implicit.
  func text(_ syntax: Syntax.Expression, as type: SQLType?) throws -> String {
    try printer.text(typing(bind(syntax), as: type))
  }

  func typing(_ value: Expression, as type: SQLType?) throws -> Expression {
    guard value.type == .unknown, let type else { return value }
    return try binder.coerce(value, to: type.base) ?? value
  }

  func clause(_ keyword: String, _ condition: Syntax.Expression?, spaces: Int = 2) throws -> String {
    try condition.map { try TextLayout.clause(keyword + " ", spaces) + text($0, as: .bool) } ?? ""
  }

  // MARK: - Placeholders

  private func placeholder(_ text: String, _ form: OperandForm, like value: Expression) -> Expression {
    printer.placeholder(text, form, like: value, in: scope)
  }

  /// Returns nil for a node that the binder and `Deparser` handle.
  private func intercept(_ syntax: Syntax.Expression) throws -> Expression? {
    func bound() throws -> Expression { try binder.bind(syntax.kind, at: syntax.location, in: scope) }
    switch syntax.kind {
    case .column, .parameter: return printer.routine == nil ? nil : try bound().replacing(parameter)
    case .call(let call): return try self.call(call)
    case .json(.aggregate(let container, let clauses)):
      var simplified = clauses
      if clauses.window != nil { simplified.window = .empty }
      return try printingAggregate(JSONBinder(binder, in: scope).bind(.aggregate(container, simplified)), clauses)
    case .conditional(.some, _, _): return simpleCase(try bound())
    case .field(let record, let name?):
      guard case .row = record.kind else { return nil }
      let row = try bind(record)
      return row.recordFields.contains { $0.name === name } ? try field(named: name, ofConstructor: row) : nil
    case .grouping(let keys):
      return placeholder("GROUPING(\(try printer.list(keys.map(bind))))", .call, like: Expression(.null, type: .int4))
    case .exists(let query):
      return placeholder("(EXISTS (\(try subquery(query).text)))", .operation, like: Expression(.null, type: .bool))
    case .scalarSubquery(let query):
      let (text, values) = try subquery(query)
      return values.first.map { placeholder("(\(text))", .operation, like: $0) }
    case .arraySubquery(let query):
      let (text, values) = try subquery(query)
      let type = try binder.arrayType(of: values.first?.type ?? .text)
      return placeholder("ARRAY(\(text))", .operation, like: Expression(.null, type: type))
    case .subqueryComparison(let symbol, let operand, let query, let isAll):
      return try comparison(symbol, operand, query, isAll: isAll)
    case .operation(let symbol, let operands) where operands.count == 2:
      guard case .row = operands[0].kind, case .scalarSubquery(let query) = operands[1].kind else { return nil }
      return try comparison(symbol, operands[0], query, isAll: nil)
    default: return nil
    }
  }

  /// The binder keeps only the selected field, but an aggregate or a set-returning function in another one changes the result.
  private func field(named name: String, ofConstructor row: Expression) throws -> Expression {
    let value = try binder.field(named: name, of: row)
    // A placeholder cannot stand for a value whose type or fields are yet to be resolved.
    guard value.type != .unknown, value.type != .record else { return value }
    let text: String = try printer.text(row)
    return placeholder("(\(text)).\(Quoting.identifier(name))", .call, like: value)
  }

  /// A parameter is qualified wherever a column could hide it.
  private func parameter(_ node: Expression) -> Expression? {
    guard case .parameter(let number) = node.operation, let routine = printer.routine else { return nil }
    let position = binder.variables[number].slot
    let qualifier = surroundings.rangeNames.isEmpty ? "" : Quoting.identifier(routine.name) + "."
    let name = surroundings.rangeNames.contains(exactly: routine.name) ? nil : routine.inputs[position].name
    return placeholder(name.map { qualifier + Quoting.identifier($0) } ?? "$\(position + 1)", .call, like: node)
  }

  /// Returns an operand without the conversions that the binder has added.
  private func written(_ operand: Expression) -> Expression {
    let plain = operand.withoutCollationKey
    return plain.operation == .cast(isExplicit: false) && plain.collation == nil ? plain.arguments[0] : plain
  }

  /// Turns `CASE WHEN a = b` back into `CASE a WHEN b`, unless the operator needs a schema.
  private func simpleCase(_ value: Expression) -> Expression {
    guard value.operation == .conditional else { return value }
    var arguments = value.arguments
    for position in stride(from: 0, to: arguments.count - 1, by: 2) {
      guard arguments[position].function.map(printer.deparser.symbol) == "=" else { return value }
      arguments[position] = written(arguments[position].arguments[1])
    }
    return Expression(
      .simpleCase, [written(value.arguments[0].arguments[0])] + arguments, type: value.type, modifier: value.modifier)
  }

  // MARK: - Subqueries

  func subquery(_ syntax: Syntax.Query) throws -> (text: String, values: [Expression]) {
    let query = try SelectPrinter(printer, surroundings, in: scope, labels: .hidden).print(syntax)
    let values = try query.values(binder)
    return (try query.write(values), values)
  }

  /// `isAll` is nil for the comparison of a row with a subquery's only row.
  private func comparison(_ symbol: String, _ operand: Syntax.Expression, _ query: Syntax.Query, isAll: Bool?) throws
    -> Expression
  {
    let (text, columns) = try subquery(query)
    let value = try bind(operand)
    var fields = [value]
    if case .row = operand.kind, value.arguments.count == columns.count { fields = value.arguments }
    let tests: [Expression] = try zip(fields, columns).map {
      try UserOperators(binder).apply(symbol, [$0, placeholder("", .atom, like: $1)])
    }
    let operands: [Expression] = tests.map { $0.writtenOperands[0].withoutCollationKey }
    let name = tests.first?.function.map(printer.deparser.symbol) ?? symbol
    let keyword: String = isAll.map { $0 ? name + " ALL" : name == "=" ? "IN" : name + " ANY" } ?? name
    let left = try operands.count == 1 ? printer.text(operands[0], within: .operation) : "(\(printer.list(operands)))"
    return placeholder("(\(left) \(keyword) (\(text)))", .operation, like: Expression(.null, type: .bool))
  }

  // MARK: - Calls

  private func call(_ syntax: Syntax.Call) throws -> Expression {
    if let action = try binder.mergeAction(syntax, in: scope) { return action }
    var simplified = syntax
    // Only the text of a window matters here.
    if syntax.window != nil { simplified.window = .empty }
    let value = try binder.bind(simplified, in: scope)
    if syntax.hasKeywords, value.function != nil,
      let text = try keywordCall(syntax.name.name, value.arguments.map(written))
    {
      return placeholder(text, .call, like: value)
    }
    return try printingAggregate(value, syntax)
  }

  /// Returns any value other than the result of an aggregate or a window function unchanged.
  private func printingAggregate(_ value: Expression, _ syntax: Syntax.Call) throws -> Expression {
    guard let id = value.column else { return value }
    let calls: [AggregateCall] = scope.chain.flatMap { $0.level.aggregates } + scope.level.windows.flatMap { $0.calls }
    guard let call = calls.first(where: { $0.column == id }) else { return value }
    return placeholder(try aggregate(call, syntax), .call, like: value)
  }

  private func aggregate(_ call: AggregateCall, _ syntax: Syntax.Call) throws -> String {
    var name =
      binder.names.qualifier(for: call.function.parameters.first?.provider) + Quoting.identifier(syntax.name.name)
    var arguments = try printer.list(call.arguments.prefix(syntax.arguments.count))
    if let routine = call.function.definition as? BoundRoutine {
      name = binder.names.displayName(routine.declared)
      if !syntax.isWithinGroup { arguments = try printer.deparser.arguments(of: routine, call.arguments) }
    }
    var text = name + "(" + (syntax.isDistinct ? "DISTINCT " : "") + (syntax.hasStar ? "*" : arguments)
    var ordering = ""
    if !syntax.order.isEmpty {
      ordering = syntax.isWithinGroup ? ") WITHIN GROUP (ORDER BY " : " ORDER BY "
      // With DISTINCT, a key must repeat an argument together with its cast.
      var values = call.orderValues[...]
      ordering += try order(syntax.order) { (expression: Syntax.Expression) -> String in
        let value: Expression = try values.popFirst() ?? bind(expression)
        return try key(call.arguments.first { written($0) == value } ?? value)
      }
    }
    text += ordering + ")"
    if let construct = call.function.construct {
      text = try JSONPrinter(printer.deparser, arguments: call.arguments).text(construct, order: ordering)
    }
    if let filter = call.filter { text += " FILTER (WHERE \(try printer.text(filter)))" }
    if let over = syntax.window { text += " OVER " + (try over.name.map(Quoting.identifier) ?? window(over)) }
    return text
  }

  /// Writes a function that the standard calls with keywords. Returns nil if it has no such form.
  private func keywordCall(_ name: String, _ arguments: [Expression]) throws -> String? {
    let texts: [String] = try arguments.map { try printer.text($0) }
    func separated(by keywords: [String]) -> String { zip([""] + keywords, texts).map { $0 + $1 }.joined() }
    func normalForm(after separator: String) -> String {
      arguments.dropFirst().first?.constant.map { separator + $0.string } ?? ""
    }
    switch (name, texts.count) {
    case ("timezone", 2):
      return try
        "(\(printer.text(arguments[1], within: .cast)) AT TIME ZONE \(printer.text(arguments[0], within: .cast)))"
    case ("timezone", 1): return "(\(try printer.text(arguments[0], within: .cast)) AT LOCAL)"
    case ("overlaps", 4): return "((\(separated(by: [", ", ") OVERLAPS (", ", "]))))"
    case ("is_normalized", 1...2):
      return "(\(try printer.text(arguments[0], within: .cast)) IS\(normalForm(after: " ")) NORMALIZED)"
    case ("normalize", 1...2): return "NORMALIZE(\(texts[0])\(normalForm(after: ", ")))"
    case ("pg_collation_for", 1): return "COLLATION FOR (\(texts[0]))"
    case ("overlay", 3...4): return "OVERLAY(\(separated(by: [" PLACING ", " FROM ", " FOR "])))"
    case ("position", 2): return "POSITION((\(texts[1])) IN (\(texts[0])))"
    case ("substring", 2...3) where arguments[1].type.isInteger:
      return "SUBSTRING(\(separated(by: [" FROM ", " FOR "])))"
    case ("substring", 3): return "SUBSTRING(\(separated(by: [" SIMILAR ", " ESCAPE "])))"
    case ("btrim", 1...2), ("ltrim", 1...2), ("rtrim", 1...2):
      let side = name == "btrim" ? "BOTH" : name == "ltrim" ? "LEADING" : "TRAILING"
      return "TRIM(\(side)\(texts.count == 2 ? " " + texts[1] : "") FROM \(texts[0]))"
    default: return nil
    }
  }

  // MARK: - Keys and windows

  /// Writes a key for sorting or grouping so that it is not mistaken for a column's number, or for CUBE or ROLLUP.
  func key(_ given: Expression) throws -> String {
    let value = try binder.resolvingUnknown(given)
    let text = try printer.text(value)
    if value.constant != nil { return text.contains("::") ? text : "\(text)::\(printer.name(ofType: value))" }
    let form = printer.deparser.form(of: value)
    let isCall = form == .call && (value.function != nil || value.column != nil) || value.isFunctionCast
    return isCall || printer.isPretty && form != .atom ? "(\(text))" : text
  }

  /// `write` returns the text of a key's expression.
  func order(_ keys: [Syntax.SortKey], write: ((Syntax.Expression) throws -> String)? = nil) throws -> String {
    try keys.map { (sortKey: Syntax.SortKey) -> String in
      let text = try write?(sortKey.expression) ?? key(bind(sortKey.expression))
      let nulls = sortKey.nullsFirst ? " NULLS FIRST" : " NULLS LAST"
      if let symbol = sortKey.usingOperator.map({ Syntax.Name(operator: $0).name }), symbol != "<", symbol != ">" {
        return "\(text) USING \(symbol)\(nulls)"
      }
      return text + (sortKey.isDescending ? " DESC" : "") + (sortKey.nullsFirst == sortKey.isDescending ? "" : nulls)
    }.joined(separator: ", ")
  }

  func window(_ window: Syntax.Window) throws -> String {
    var parts: [String] = window.base.map { [Quoting.identifier($0)] } ?? []
    if !window.partition.isEmpty {
      parts.append("PARTITION BY " + (try window.partition.map { try key(bind($0)) }).joined(separator: ", "))
    }
    if !window.order.isEmpty { parts.append("ORDER BY " + (try order(window.order))) }
    if let frame = window.frame { parts.append(try self.frame(frame, of: window)) }
    return "(\(parts.joined(separator: " ")))"
  }

  private func frame(_ frame: WindowFrame<Syntax.Expression>, of window: Syntax.Window) throws -> String {
    func bound(_ bound: WindowFrame<Syntax.Expression>.Bound, _ direction: String) throws -> String {
      switch bound {
      case .unbounded: return "UNBOUNDED " + direction
      case .currentRow: return "CURRENT ROW"
      case .offset(let offset, let isPreceding):
        let sorted: SQLType? =
          try frame.unit == .range ? window.order.first.map { try bind($0.expression).type } : .int8
        return try text(offset, as: sorted?.category == .dateTime ? .interval : sorted)
          + (isPreceding ? " PRECEDING" : " FOLLOWING")
      }
    }
    let unit = frame.unit == .rows ? "ROWS" : frame.unit == .range ? "RANGE" : "GROUPS"
    let start = try bound(frame.start, "PRECEDING")
    let extent = window.hasBetween ? "BETWEEN \(start) AND \(try bound(frame.end, "FOLLOWING"))" : start
    let exclusion: String =
      switch frame.exclusion {
      case .nothing: ""
      case .currentRow: " EXCLUDE CURRENT ROW"
      case .group: " EXCLUDE GROUP"
      case .ties: " EXCLUDE TIES"
      }
    return "\(unit) \(extent)\(exclusion)"
  }
}

extension Expression {
  /// Whether PostgreSQL has a function for this cast, as opposed to relabeling the value or converting its text.
  fileprivate var isFunctionCast: Bool {
    guard case .cast = operation else { return false }
    return modifier >= 0 || type.category != .string && arguments[0].type.category != .string
  }
}
