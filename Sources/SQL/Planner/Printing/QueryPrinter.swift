import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// Writes the query of a view or the body of a routine in PostgreSQL's canonical form (Docs/Decisions/0143).
///
/// A plan no longer has the structure of its query, and a syntax tree has no types. So the printer walks the syntax tree, has the
/// binder resolve one expression at a time, and has `Deparser` write the result. Whatever `Deparser` cannot write becomes a
/// *placeholder*: a column that has the right type, and stands for a text. The columns of FROM, subqueries and aggregates are such.
///
///     SelectPrinter, ModificationPrinter ──► FromPrinter ──► FromNames
///            ▲   └──► Binder ──► ExpressionPrinter ──► Deparser              all text ──► TextLayout
///            └───────── subqueries ──────┘
///
/// The text has current names, qualified as the search path requires, so it means the same when a dump is loaded.
package final class QueryPrinter {
  /// What the enclosing queries have named, apart from the columns in a `Scope`.
  struct Surroundings {
    /// The printed names of the items in FROM.
    var rangeNames: [String] = []
    /// The innermost is last.
    var withQueries: [WithPrinter.Query] = []
  }

  let binder: Binder
  let isPretty: Bool
  /// Indexed by `FromColumn.number`.
  private var columns: [FromColumn] = []
  /// These three describe the placeholders. Never iterated.
  private var texts: [ColumnID: String] = [:]
  private var forms: [ColumnID: OperandForm] = [:]
  private var origins: [ColumnID: FromColumn] = [:]
  /// The routine whose parameters the text can use.
  private(set) var routine: RoutineDescriptor?
  private var copiedBytes = 0

  /// ORDER BY and IN repeat texts, which nesting multiplies.
  private static let copiedBytesMax = 64 << 20

  private init(_ view: ViewDescriptor, _ binder: Binder, isPretty: Bool) {
    self.binder = binder
    self.isPretty = isPretty
    binder.view = view
    binder.context.leaveLane()
  }

  // MARK: - Definitions. Each takes a new binder, and throws 54000 if the text is too long.

  /// Returns the query with a semicolon. Lists are wrapped at the column `width`.
  package static func definition(of view: ViewDescriptor, _ binder: Binder, isPretty: Bool, width: Int) throws -> String
  {
    let printer = QueryPrinter(view, binder, isPretty: isPretty)
    // PostgreSQL reserves these names, because it stores a view as a rule.
    let select = SelectPrinter(
      printer, Surroundings(rangeNames: ["old", "new"]), in: Scope(), labels: .named(view.columns.map { $0.name }))
    return printer.finish(try select.text(Parser.query(text: view.text)) + ";", TextLayout(width: width))
  }

  /// Returns the condition of `SELECT FROM table WHERE condition`. Only subqueries qualify the table's columns.
  package static func condition(of view: ViewDescriptor, _ binder: Binder, isPretty: Bool) throws -> String {
    guard case .select(let select) = try Parser.query(text: view.text).body, let condition = select.condition else {
      throw SQLError.invalidCatalog
    }
    let printer = QueryPrinter(view, binder, isPretty: isPretty)
    var surroundings = Surroundings()
    let items = try select.from.map { try FromItem($0, printer, &surroundings) }
    let expressions = ExpressionPrinter(printer, surroundings, inside: Scope())
    try FromPrinter(expressions).bind(items)
    let value = try binder.require(expressions.bind(condition), toBe: .bool, in: "WHERE")
    return printer.finish(try printer.text(printer.unqualified(value)), TextLayout(width: 0))
  }

  /// Returns `RETURN …` or `BEGIN ATOMIC … END`. The binder must know the routine's parameters.
  package static func body(of routine: RoutineDescriptor, _ binder: Binder) throws -> String {
    let printer = QueryPrinter(routine.body, binder, isPretty: false)
    printer.routine = routine
    let statements = try Parser.parse(Array(routine.source.utf8))
    if routine.bodyForm != .atomic, case .query(let query)? = statements.first, case .select(let select) = query.body,
      let result = select.targets.first?.expression
    {
      let value = try binder.resolvingUnknown(ExpressionPrinter(printer, Surroundings(), inside: Scope()).bind(result))
      return printer.finish("RETURN " + (try printer.text(value)), TextLayout(width: nil))
    }
    let select = SelectPrinter(printer, Surroundings(), in: Scope(), labels: .hidden)
    let lines: [String] = try statements.map { try select.print($0).text(binder) + ";\n" }
    return printer.finish("BEGIN ATOMIC\n\(lines.joined())END", TextLayout(width: 0, indentation: 1))
  }

  private func finish(_ text: String, _ layout: TextLayout) -> String {
    layout.finish(text, columnNames: columns.map { Quoting.identifier($0.name) })
  }

  // MARK: - Placeholders

  func placeholder(_ text: String, _ form: OperandForm, like value: Expression, in scope: Scope) -> Expression {
    let id = binder.newColumn("", like: value, depth: scope.depth)
    texts[id] = text
    forms[id] = form
    return binder.reference(id)
  }

  func newColumn(named name: String, of range: String?, like value: Expression, in scope: Scope) -> FromColumn {
    let text = (range.map { Quoting.identifier($0) + "." } ?? "") + TextLayout.column(columns.count)
    let column = FromColumn(
      number: columns.count, ownName: name, value: placeholder(text, .atom, like: value, in: scope))
    columns.append(column)
    if let id = column.value.column { origins[id] = column }
    return column
  }

  /// Returns the column of FROM that an expression consists of.
  func column(of value: Expression) -> FromColumn? {
    value.collation == nil ? value.column.flatMap { origins[$0] } : nil
  }

  func unqualified(_ value: Expression) -> Expression {
    value.replacing { node in
      column(of: node).map { placeholder(TextLayout.column($0.number), .atom, like: node, in: Scope()) }
    }
  }

  // MARK: - Expressions

  var deparser: Deparser {
    var deparser = Deparser(binder, isPretty: isPretty)
    deparser.definitions = texts
    deparser.placeholders = forms
    deparser.layout = .marked
    return deparser
  }

  /// `parent` is the operation of which the expression is an operand.
  func text(_ value: Expression, within parent: OperandForm? = nil) throws -> String {
    value.forEach { node in
      if let id = node.column { copiedBytes += texts[id]?.utf8.count ?? 0 }
      if let constant = node.constant { copiedBytes += constant.byteCount }
    }
    copiedBytes += value.size
    guard copiedBytes <= Self.copiedBytesMax else {
      throw SQLError(.programLimitExceeded, "the definition of \"\(binder.view?.name ?? "")\" is too large to print")
    }
    try binder.context.checkInterruptOccasionally()
    guard let parent else { return try deparser.text(value) }
    return try deparser.text(value, within: parent)
  }

  func list(_ values: some Sequence<Expression>, separator: String = ", ") throws -> String {
    try values.map { try text($0) }.joined(separator: separator)
  }

  func name(ofType value: Expression) -> String { binder.names.displayName(value.type, modifier: value.modifier) }

  static func list(names: [String]) -> String { names.map(Quoting.identifier).joined(separator: ", ") }
}
