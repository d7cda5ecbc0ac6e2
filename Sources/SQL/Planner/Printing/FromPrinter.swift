import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// Gives the items of a FROM clause their columns, and prints them.
struct FromPrinter {
  private let expressions: ExpressionPrinter
  private var printer: QueryPrinter { expressions.printer }
  private var scope: Scope { expressions.scope }

  init(_ expressions: ExpressionPrinter) { self.expressions = expressions }

  // MARK: - Columns

  /// Adds the items to the query's scope.
  func bind(_ items: [FromItem]) throws {
    var ranges: [Scope.Range] = []
    var visible: [Output] = []
    for item in items {
      try bind(item, lateral: expressions.extended(with: ranges, visible: visible))
      ranges += item.ranges
      visible += item.outputs
    }
    scope.add(ranges, visible: visible)
    FromNames.assign(to: items)
  }

  /// `lateral` also sees the items to the left.
  private func bind(_ item: FromItem, lateral: ExpressionPrinter) throws {
    try StackGuard.check()
    switch item.syntax {
    case .table(let name, _): try bindTable(item, name)
    case .sample(let name, _, let sample):
      try bindTable(item, name)
      let arguments: [String] = try sample.arguments.map { try lateral.text($0, as: .float4) }
      item.suffix = " TABLESAMPLE \(Quoting.identifier(sample.method.name)) (\(arguments.joined(separator: ", ")))"
      if let seed = sample.seed { item.suffix += " REPEATABLE (\(try lateral.text(seed, as: .float8)))" }
    case .subquery(let syntax, _, let isLateral):
      let query = try SelectPrinter(
        printer, expressions.surroundings, in: isLateral ? lateral.scope : scope, labels: .visible
      ).print(syntax)
      item.text = "\(isLateral ? "LATERAL " : "")(\(try query.text(printer.binder)))"
      try addColumns(query.outputs, to: item)
      addRange(to: item)
    case .functions(let calls, _, let hasOrdinality):
      try bindFunctions(item, calls, hasOrdinality: hasOrdinality, in: lateral.scope)
    case .jsonTable(let syntax, _):
      let call = try JSONTableBinder.call(syntax, printer.binder, in: lateral.scope)
      try addColumns(
        call.fields.map { Output(name: $0.name, value: Expression(.null, type: $0.type, modifier: $0.modifier)) },
        to: item)
      addRange(to: item)
      item.text = try (syntax.isLateral || usesEarlierItems(call) ? "LATERAL " : "") + printer.text(call)
    case .join(let join):
      try bind(item.inputs[0], lateral: lateral)
      try bind(item.inputs[1], lateral: lateral.extended(with: item.inputs[0].ranges, visible: item.inputs[0].outputs))
      try bindJoin(item, join)
    }
  }

  private func addColumns(_ outputs: [Output], to item: FromItem) throws {
    for output in outputs {
      let column = printer.newColumn(
        named: output.name, of: item.name, like: try printer.binder.resolvingUnknown(output.value), in: scope)
      item.columns.append(column)
      item.visible.append((output.name, column))
    }
  }

  /// Applies the aliases of the columns, and lets the query refer to the item by its name.
  private func addRange(to item: FromItem) {
    for (position, alias) in zip(item.visible.indices, item.alias?.columns ?? []) {
      item.visible[position].name = alias
      item.visible[position].column.alias = alias
    }
    var range = Scope.Range(alias: item.writtenName ?? "", columns: item.outputs)
    // `Deparser` writes a whole row as this column.
    let text = Quoting.identifier(item.name ?? "") + ".*"
    range.presence = printer.placeholder(text, .atom, like: Expression(.null, type: .bool), in: scope).column
    item.ranges = [range]
  }

  private func bindTable(_ item: FromItem, _ name: Syntax.Name) throws {
    let withQueries = expressions.surroundings.withQueries
    guard let (relation, reference) = item.relation else {
      guard let query = withQueries.last(where: { $0.name === name.name }) else { throw SQLError.invalidCatalog }
      item.text = Quoting.identifier(name.name)
      try addColumns(query.columns() + query.addedOutputs, to: item)
      scope.level.carriedColumns += item.columns.suffix(query.addedOutputs.count).compactMap { $0.value.column }
      return addRange(to: item)
    }
    let isHidden = withQueries.contains { $0.name === relation.identity.name }
    // A dump loads a distributed table as an ordinary partitioned one, in which ONLY would find no rows.
    let catalog = printer.binder.names.catalog.stored
    let isOnly: Bool = relation.asTable.map { catalog.excludesChildren(of: $0, named: name) } ?? name.isOnly
    item.text = (isOnly ? "ONLY " : "") + printer.binder.names.displayName(relation, isQualified: isHidden)
    let current = relation.columns
    try addColumns(
      current.map { Output(name: $0.name, value: Expression(.null, type: $0.type, modifier: $0.modifier)) }, to: item)
    let fields = item.outputs
    if let stored = reference?.columns {
      // A column that was dropped since is not used, but still counts for a list of aliases.
      let byID = Dictionary(zip(current.map { $0.id }, item.columns)) { first, _ in first }
      item.visible = stored.map {
        ($0.name, byID[$0.id] ?? FromColumn(number: -1, ownName: $0.name, value: Expression(.null, type: .text)))
      }
    }
    addRange(to: item)
    item.ranges[0].rowFields = fields
    item.ranges[0].relation = relation.identity.oid
    item.ranges[0].tableOID =
      printer.newColumn(named: "tableoid", of: item.name, like: Expression(.null, type: .oid), in: scope).value.column
    if relation.hasSystemColumns {
      item.ranges[0].printedSystemColumns = [("ctid", SQLType.tid), ("xmin", .xid), ("xmax", .xid)].map { name, type in
        let column = printer.newColumn(named: name, of: item.name, like: Expression(.null, type: type), in: scope)
        return Output(name: name, value: column.value)
      }
    }
    if item.alias == nil {
      item.ranges[0].schema = name.schema ?? printer.binder.names.catalog.schema(relation.identity.schema)?.name
    }
  }

  private func bindFunctions(_ item: FromItem, _ syntax: [Syntax.TableFunction], hasOrdinality: Bool, in lateral: Scope)
    throws
  {
    let binder = printer.binder
    let bound = try TableFunctionBinder(
      binder, syntax, alias: item.alias?.name, hasOrdinality: hasOrdinality, in: lateral)
    try addColumns(bound.columns.map { Output(name: binder.columns[$0].name, value: binder.reference($0)) }, to: item)
    addRange(to: item)
    item.ranges[0].isScalar = bound.columns.count == 1 && bound.type?.isRow != true
    item.ranges[0].relation = bound.type?.base.dependency
    let calls: [Expression] = bound.calls.map { $0.call }
    let lists = try syntax.flatMap(TableFunctionBinder.splittingUnnest).map { $0.columns }
    func typeName(_ syntax: Syntax.TypeName) throws -> String {
      let (type, modifier) = try binder.resolve(syntax)
      return binder.names.displayName(type, modifier: modifier)
    }
    if calls.count == 1, lists[0].isEmpty || !hasOrdinality {
      item.text = try text(ofCall: calls[0])
      item.columnTypes = try lists[0].map { try typeName($0.type) }
    } else if lists.allSatisfy({ $0.isEmpty }), calls.allSatisfy({ $0.function?.name == "unnest" }) {
      item.text = "UNNEST(\(try printer.list(calls.flatMap { $0.arguments })))"
    } else {
      let texts: [String] = try calls.indices.map { (position: Int) -> String in
        let definitions: [String] = try lists[position].map {
          "\(Quoting.identifier($0.name)) \(try typeName($0.type))"
        }
        return try text(ofCall: calls[position])
          + (definitions.isEmpty ? "" : " AS (\(definitions.joined(separator: ", ")))")
      }
      item.text = "ROWS FROM(\(texts.joined(separator: ", ")))"
    }
    let isLateral = calls.contains(where: usesEarlierItems)
    item.text = (isLateral ? "LATERAL " : "") + item.text + (hasOrdinality ? " WITH ORDINALITY" : "")
  }

  private func usesEarlierItems(_ call: Expression) -> Bool {
    call.contains { printer.column(of: $0)?.value.column.map { printer.binder.columns[$0].depth } == scope.depth }
  }

  /// The grammar requires something that looks like a call.
  private func text(ofCall value: Expression) throws -> String {
    let text = try printer.text(value)
    switch value.operation {
    case .call, .column, .coalesce, .nullIf, .extremum, .keyword:
      if printer.deparser.form(of: value) == .call, !text.hasPrefix("(") { return text }
    default: break
    }
    return "CAST(\(text) AS \(printer.name(ofType: value)))"
  }

  private func bindJoin(_ item: FromItem, _ join: Syntax.Join) throws {
    let left = item.inputs[0]
    let right = item.inputs[1]
    item.ranges = left.ranges + right.ranges
    var names: [String] = []
    switch join.condition {
    case .none: break
    case .on(let condition):
      let text = try expressions.extended(with: item.ranges, visible: left.outputs + right.outputs).text(
        condition, as: .bool)
      item.text = printer.isPretty ? " ON \(text)" : " ON (\(text))"
    case .using(let listed): names = listed
    case .natural: names = left.visible.map { $0.name }.filter { name in right.visible.contains { $0.name === name } }
    }
    for name in names { try merge(name, in: item, kind: join.kind) }
    if !names.isEmpty {
      item.text = " USING (\(item.merged.map { TextLayout.column($0.number) }.joined(separator: ", ")))"
    }
    if let alias = join.usingAlias {
      item.text +=
        " AS "
        + Quoting.identifier(FromNames.unique(alias, among: Set(expressions.surroundings.rangeNames.map(Name.init))))
      item.ranges.append(Scope.Range(alias: alias, columns: item.outputs))
    }
    let consumed = Set(item.merged.flatMap { $0.inputs }.map { $0.number })
    var copies: [Int: FromColumn] = [:]
    for column in left.columns + right.columns where !consumed.contains(column.number) {
      if item.name != nil {
        copies[column.number] = printer.newColumn(named: "", of: item.name, like: column.value, in: scope)
        copies[column.number]?.inputs = [column]
      }
      item.columns.append(copies[column.number] ?? column)
    }
    for (name, column) in left.visible + right.visible where !names.contains(exactly: name) {
      item.visible.append((name, copies[column.number] ?? column))
    }
    if item.name != nil { addRange(to: item) }
  }

  /// Adds a column of USING. If it always has the value of one input, references to it are printed as that input.
  private func merge(_ name: String, in item: FromItem, kind: JoinKind) throws {
    let pair: [FromColumn] = item.inputs.compactMap { input in input.visible.first { $0.name === name }?.column }
    guard pair.count == 2 else { throw SQLError.invalidCatalog }
    let (values, type, modifier) = try printer.binder.unify(pair.map { $0.value }, in: "JOIN/USING")
    let column = printer.newColumn(
      named: name, of: item.name, like: Expression(.null, type: type, modifier: modifier), in: scope)
    column.inputs = pair
    column.alias = name
    if item.name == nil {
      let equals: [Expression] = kind == .inner ? values : kind == .full ? [] : [values[kind == .left ? 0 : 1]]
      if let same = equals.first(where: { $0.column != nil && $0.modifier == modifier }) {
        column.value = same
      } else {
        column.isUnqualified = true
      }
    }
    item.columns.append(column)
    item.visible.append((name, column))
    item.mergedCount += 1
  }

  // MARK: - Text

  /// The items must be bound.
  func clause(_ keyword: String, _ items: [FromItem]) -> String {
    items.isEmpty ? "" : TextLayout.clause(keyword + " ", 3) + TextLayout.list(items.map { text($0) })
  }

  /// `separator` precedes an alias.
  func text(_ item: FromItem, separator: String = " ") -> String {
    guard case .join(let join) = item.syntax else { return item.text + alias(of: item, after: separator) + item.suffix }
    let isCross = join.kind == .inner && item.text.isEmpty
    let kinds: [JoinKind: String] = [.left: "LEFT ", .right: "RIGHT ", .full: "FULL "]
    let keyword: String = (isCross ? "CROSS " : kinds[join.kind] ?? "") + "JOIN "
    var right = text(item.inputs[1])
    if printer.isPretty, item.inputs[1].name == nil { right = "(\(right))" }
    let condition = item.text.isEmpty && !isCross ? " ON TRUE" : item.text
    let joined = "\(text(item.inputs[0]))\(TextLayout.clause(keyword, 5))\(right)\(condition)"
    return printer.isPretty && item.name == nil ? joined : "(\(joined))" + alias(of: item, after: separator)
  }

  private func alias(of item: FromItem, after separator: String) -> String {
    guard let name = item.name else { return "" }
    var listsColumns = item.columns.contains { $0.name !== $0.defaultName }
    if item.relation == nil, item.alias?.columns.isEmpty == false { listsColumns = true }
    if case .functions = item.syntax { listsColumns = !item.columns.isEmpty }
    guard listsColumns else {
      let isImplied = item.alias == nil && name === item.relation?.current.identity.name ?? item.writtenName
      return isImplied ? "" : separator + Quoting.identifier(name)
    }
    var columns: [String] = item.columns.map { Quoting.identifier($0.name) }
    for (position, type) in zip(columns.indices, item.columnTypes) { columns[position] += " " + type }
    return "\(separator)\(Quoting.identifier(name))(\(columns.joined(separator: ", ")))"
  }
}
