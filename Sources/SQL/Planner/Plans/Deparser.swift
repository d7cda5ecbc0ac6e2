import FSEncoding
import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes

/// Writes expressions as SQL, in the form that PostgreSQL's `pg_get_expr` uses. Without subqueries, the text can be parsed and
/// bound again with the same result.
package struct Deparser {
  enum Layout {
    case oneLine
    /// Each branch of CASE has a line.
    case lines
    /// The same with the marks of `TextLayout`, which the caller replaces.
    case marked
  }

  package let columns: [ColumnInfo]
  package let context: any PlanningContext
  /// Whether parentheses that precedence makes unnecessary are omitted.
  var isPretty = false
  /// Whether the text is for the catalog, and so has numbers in place of names.
  var isStored = false
  package var qualifiesColumns = false
  /// Whether each column belongs to `old` or `new`, and a whole row is written by that name.
  var isTriggerCondition = false
  /// The expressions to show in place of computed columns. Never iterated.
  package var definitions: [ColumnID: String] = [:]
  /// The form of each definition that is a placeholder of `QueryPrinter`. Never iterated.
  var placeholders: [ColumnID: OperandForm] = [:]
  /// The values to show in place of parameters.
  package var parameters: [Datum] = []
  var layout = Layout.oneLine

  package init(
    columns: [ColumnInfo], context: any PlanningContext, isPretty: Bool = false, isStored: Bool = false,
    qualifiesColumns: Bool = false, definitions: [ColumnID: String] = [:]
  ) {
    self.columns = columns
    self.context = context
    self.isPretty = isPretty
    self.isStored = isStored
    self.qualifiesColumns = qualifiesColumns
    self.definitions = definitions
  }

  package func text(_ expression: Expression) throws -> String {
    guard layout == .lines else { return try node(expression) }
    var marking = self
    marking.layout = .marked
    return TextLayout(width: 0).finish(try marking.node(expression))
  }

  /// Writes an operand. Unless the text is pretty, every operation has its own parentheses.
  func text(_ expression: Expression, within parent: OperandForm, isFirst: Bool = false) throws -> String {
    let text = try text(expression)
    return isPretty && form(of: expression).needsParentheses(within: parent, isFirst: isFirst) ? "(\(text))" : text
  }

  func form(of expression: Expression) -> OperandForm {
    guard expression.collation == nil else { return .quantified }
    let isInvisible =
      expression.collationConversion != nil
      || expression.operation == .domainCheck && expression.arguments[0].type.oid == expression.type.oid
    if isInvisible { return form(of: expression.arguments[0]) }
    return expression.column.flatMap { placeholders[$0] } ?? OperandForm(expression)
  }

  func hasSubquery(_ expression: Expression) -> Bool {
    expression.contains { $0.column.flatMap { definitions[$0] }?.contains(TextLayout.margin) == true }
  }

  func wrapped(_ text: String) -> String { isPretty ? text : "(\(text))" }

  package func list(_ expressions: some Sequence<Expression>) throws -> String {
    try expressions.map(text).joined(separator: ", ")
  }

  func name(ofType expression: Expression) -> String {
    guard let object = expression.type.dependency else {
      return expression.type.displayName(modifier: expression.modifier)
    }
    guard isStored else { return context.cachedNames.displayName(expression.type, modifier: expression.modifier) }
    let member: String = expression.type.memberName.map { "." + $0 } ?? ""
    let hasDimensions = expression.modifier >= 0 && expression.type.provider == .vector
    let dimensions: String = hasDimensions ? "(\(expression.modifier))" : ""
    return "\"\(object)\"" + member + dimensions + (expression.type.isArrayOfDefinition ? "[]" : "")
  }

  package func name(of column: ColumnID) -> String {
    let isQualified = qualifiesColumns || isTriggerCondition
    let qualifier = isQualified ? columns[column].qualifier.map { Quoting.identifier($0) + "." } : nil
    if isStored, let origin = columns[column].origin { return (qualifier ?? "") + "\"\(origin.column)\"" }
    return definitions[column] ?? (qualifier ?? "") + Quoting.identifier(columns[column].name)
  }

  private func node(_ expression: Expression) throws -> String {
    try StackGuard.check()
    if let collation = expression.collation {
      var operand = expression
      operand.collation = nil
      let clause =
        isStored && collation.dependency != nil
        ? " COLLATE \"\(collation.oid)\"" : context.cachedNames.collateClause(collation)
      return wrapped(try text(operand, within: .operation) + clause)
    }
    if expression.collationConversion != nil { return try text(expression.arguments[0]) }
    if let construct = expression.function?.construct {
      return try JSONPrinter(self, arguments: expression.arguments).text(construct)
    }
    var arguments = expression.arguments
    // PostgreSQL shows the conversion of a domain to the type of a parameter.
    for (position, parameter) in zip(arguments.indices, expression.function?.parameters ?? []) where !isStored {
      guard arguments[position].type.isDomain, arguments[position].type == parameter, !parameter.isDomain else {
        continue
      }
      arguments[position] = Expression(.cast(isExplicit: false), [arguments[position]], type: parameter)
    }
    if isTriggerCondition, expression.operation == .wholeRow, let id = arguments.last?.column {
      return (columns[id].qualifier ?? "") + ".*"
    }
    let form = OperandForm(expression)
    func operand(_ position: Int) throws -> String {
      try text(arguments[position], within: form, isFirst: position == 0)
    }
    func infix(_ symbol: String) throws -> String {
      wrapped(try arguments.indices.map(operand).joined(separator: " \(symbol) "))
    }
    switch expression.operation {
    case .constant(let constant): return try literal(constant.value, expression)
    case .column(let id): return name(of: id)
    case .parameter(let number):
      return try number < parameters.count ? literal(parameters[number], expression) : "$\(number + 1)"
    case .rowComparison: return try placeholders.isEmpty ? text(arguments[0]) : rowComparison(expression)
    case .keyword(let keyword):
      return keyword.uppercased() + (expression.modifier >= 0 ? "(\(expression.modifier))" : "")
    case .call(let function) where form == .call:
      if let routine = expression.routine { return try text(of: routine, arguments) }
      if context.systemColumns.isColumn(function), let hidden = arguments[0].column {
        let qualifier = qualifiesColumns ? columns[hidden].qualifier.map { Quoting.identifier($0) + "." } : nil
        return (qualifier ?? "") + function.name
      }
      if function.traits.contains(.takesArray), let array = arguments.last {
        let items: [String] = try arguments.dropLast().map(text) + ["VARIADIC " + text(array)]
        return "\(Quoting.identifier(function.name))(\(items.joined(separator: ", ")))"
      }
      if function.name == "extract", let field = arguments[0].constant, !field.isNull,
        field.bytes.allSatisfy(\.isLetter)
      {
        return "EXTRACT(\(field.string) FROM \(try text(arguments[1])))"
      }
      let schema =
        FunctionTable.informationSchemaNames.contains(function.name)
        ? "information_schema." : versionMarker(of: function)
      let call = "\(schema)\(Quoting.identifier(function.name))(\(try list(arguments)))"
      // See `Binder.withPreviousType`.
      return isStored && expression.type == .xid8 && arguments.isEmpty ? "(\(call)::xid8)" : call
    case .call(let function):
      guard arguments.count == 2 else { return wrapped("\(symbol(of: function)) \(try operand(0))") }
      arguments = expression.with(arguments).writtenOperands
      return try infix(symbol(of: function))
    case .domainCheck where arguments[0].type.oid == expression.type.oid: return try text(arguments[0])
    case .cast, .domainCheck: return try cast(arguments[0], to: expression)
    case .and: return try infix("AND")
    case .or: return try infix("OR")
    case .not: return wrapped("NOT " + (try operand(0)))
    case .isNull(let isNegated): return wrapped("\(try operand(0)) IS \(isNegated ? "NOT " : "")NULL")
    case .isTruth(let value, let isNegated):
      return wrapped(
        "\(try operand(0)) IS \(isNegated ? "NOT " : "")\(value.map { $0 ? "TRUE" : "FALSE" } ?? "UNKNOWN")")
    case .isDistinct: return try infix("IS DISTINCT FROM")
    case .nullIf where isStored && arguments[1].routine != nil:
      return "CASE WHEN \(try text(arguments[1])) THEN NULL ELSE \(try text(arguments[0])) END"
    case .nullIf: return "NULLIF(\(try list(expression.nullIfOperands)))"
    case .conditional: return try conditional("CASE", arguments)
    case .simpleCase: return try conditional("CASE " + text(arguments[0]), Array(arguments.dropFirst()))
    case .coalesce: return "COALESCE(\(try list(arguments)))"
    case .extremum(let isGreatest): return "\(isGreatest ? "GREATEST" : "LEAST")(\(try list(arguments)))"
    case .array: return "ARRAY[\(try list(arguments))]" + (arguments.isEmpty ? "::" + name(ofType: expression) : "")
    case .row:
      return "ROW(\(try list(placeholders.isEmpty ? arguments : arguments.map { $0.unexpandable })))"
        + (expression.type == .record ? "" : "::" + name(ofType: expression))
    case .wholeRow where arguments[0].column.flatMap({ placeholders[$0] }) != nil: return try text(arguments[0])
    case .wholeRow: return "ROW(\(try list(arguments.dropFirst())))"
    case .field(let position):
      let field = arguments[0].recordFields.element(wrapping: position) ?? Field("f\(position + 1)", .unknown)
      let name = isStored && arguments[0].type.isComposite ? "\"\(field.id)\"" : Quoting.identifier(field.name)
      switch arguments[0].operation {
      case .field where !isStored, .element where !isStored: return "\(try text(arguments[0])).\(name)"
      default: return "(\(try text(arguments[0]))).\(name)"
      }
    case .element, .slice:
      var isBare = arguments[0].column != nil && self.form(of: arguments[0]) == .atom
      if case .field = arguments[0].operation { isBare = !isStored && arguments[0].collation == nil }
      let array = isBare ? try text(arguments[0]) : "(\(try text(arguments[0])))"
      return array + (try subscripts(of: expression))
    case .replacePart: return "\(try operand(0))[…] := \(try text(arguments[1]))"
    case .arrayComparison(let function, let isAll):
      if function.definition == nil {
        arguments = expression.quantifiedOperands(function.name, showsDomains: !isStored)
      }
      // Without a cast, the subquery would be taken for the list of values.
      let isSubquery = arguments[1].column != nil && self.form(of: arguments[1]) == .operation
      let array =
        try isSubquery ? text(arguments[1], within: .cast) + "::" + name(ofType: arguments[1]) : text(arguments[1])
      return wrapped(
        "\(try operand(0)) \(symbol(of: function)) \(isAll ? "ALL" : "ANY") (\(array))")
    case .subquery: return "(SubPlan)"
    }
  }

  private func cast(_ operand: Expression, to result: Expression) throws -> String {
    let suffix = "::" + name(ofType: result)
    let text = try text(operand, within: .cast)
    // A literal that only gets a length has one cast, and so does a whole row.
    if !isStored, operand.type.oid == result.type.oid, operand.collation == nil,
      operand.constant != nil || operand.operation == .wholeRow
    {
      let own = "::" + name(ofType: operand)
      return (text.hasSuffix(own) ? String(text.dropLast(own.count)) : text) + suffix
    }
    return wrapped(text) + suffix
  }

  /// The arguments are pairs of a condition and a result, and finally the default.
  private func conditional(_ start: String, _ arguments: [Expression]) throws -> String {
    let line = layout == .oneLine ? " " : TextLayout.line()
    var branches = start
    for position in stride(from: 0, to: arguments.count - 1, by: 2) {
      branches += try "\(line)WHEN \(text(arguments[position])) THEN \(text(arguments[position + 1]))"
    }
    branches += "\(line)ELSE \(try text(arguments[arguments.count - 1]))"
    return layout == .oneLine ? branches + " END" : "\(line)\(TextLayout.indented(branches, by: 4))\(line)END"
  }

  /// The comparison of the last fields has the operator that was written.
  private func rowComparison(_ expression: Expression) throws -> String {
    var last = expression.arguments[0]
    while last.function == nil, let next = last.arguments.last { last = next }
    let rows: [String] = try [1, 2].map { (first: Int) -> String in
      try list(stride(from: first, to: expression.arguments.count, by: 2).map { expression.arguments[$0].unexpandable })
    }
    return "(ROW(\(rows[0])) \(last.function.map(symbol) ?? "") ROW(\(rows[1])))"
  }

  private func subscripts(of expression: Expression) throws -> String {
    let operands = Array(expression.arguments.dropFirst())
    guard expression.operation == .slice else { return try operands.map { "[\(try text($0))]" }.joined() }
    func bound(_ value: Expression, omitted: Int32) throws -> String {
      value.constant == .integer(omitted) ? "" : try text(value)
    }
    return try stride(from: 0, to: operands.count, by: 2).map { (start: Int) -> String in
      "[\(try bound(operands[start], omitted: .min)):\(try bound(operands[start + 1], omitted: .max))]"
    }.joined()
  }

  private func literal(_ value: Datum, _ expression: Expression) throws -> String {
    let type = expression.type
    let cast = type == .unknown ? "" : "::" + name(ofType: expression)
    guard !value.isNull else { return "NULL" + cast }
    guard type != .bool else { return value.isTrue ? "true" : "false" }
    let text = String(utf8: try isStored ? storedText(value, type) : TextFormat.format(value, as: type, context))
    let isDecimal = type == .numeric && text.first?.isNumber == true && text.contains(".")
    if isDecimal, expression.modifier >= 0, !isStored { return text + cast }
    let isBare = type == .int4 && value.int >= 0 || isDecimal && expression.modifier < 0
    return isBare ? text : Quoting.standardLiteral(text) + cast
  }

  /// The text does not depend on settings or on names.
  private func storedText(_ value: Datum, _ type: SQLType) throws -> [UInt8] {
    // Definitions since release 1.0 have this configuration by its name.
    if type == .regconfig, value.int == OID.simpleConfiguration { return Array("simple".utf8) }
    if type.hasStoredLiterals {
      var bytes: [UInt8] = []
      try StoredFormat.append(value, as: type, to: &bytes)
      return Array(Hex.encode(bytes[...]).utf8)
    }
    let base = type.element ?? type
    let isNumbered = base.isEnum || base.isOID && base != .oid
    guard isNumbered else { return try TextFormat.format(value, as: type, StandardStyleContext(context)) }
    guard case .array(var array) = value else { return Array(String(value.int).utf8) }
    array.elementType = .int8
    return try TextFormat.format(.array(array), as: .int8.arrayType(), context)
  }
}

extension Deparser {
  init(_ binder: Binder, isPretty: Bool = false, isStored: Bool = false) {
    self.init(columns: binder.columns, context: binder.context, isPretty: isPretty, isStored: isStored)
    if !isStored { layout = .lines }
  }
}

extension Expression {
  /// The operands of an infix operator. PostgreSQL has operators for some mixed types, and shows no cast for those.
  var writtenOperands: [Expression] {
    let plain: [Expression] = arguments.map { $0.writtenOperand }
    let types: [OID] = plain.map { $0.type.oid }
    guard types != arguments.map({ $0.type.oid }), let symbol = function?.name else { return arguments }
    return PostgresBuiltins.operators(named: symbol).contains { $0.signature.inputs == types } ? plain : arguments
  }

  private var writtenOperand: Expression {
    operation == .cast(isExplicit: false) && collation == nil ? arguments[0] : self
  }

  /// Returns the value and the array of ANY or ALL with the casts that PostgreSQL's operator needs, which may be fewer than ours does.
  /// With `showsDomains`, these include the conversion of a domain to its base type.
  fileprivate func quantifiedOperands(_ symbol: String, showsDomains: Bool) -> [Expression] {
    let operators = PostgresBuiltins.operators(named: symbol)
    for value in [arguments[0].writtenOperand, arguments[0]] {
      for array in [arguments[1].writtenOperand, arguments[1]] {
        guard let element = array.type.element else { continue }
        let types: [OID] = [value.type.base.oid, element.base.oid]
        guard operators.contains(where: { $0.signature.inputs == types }) else { continue }
        var operands = [value, array]
        if showsDomains, value.type.isDomain {
          operands[0] = Expression(.cast(isExplicit: false), [value], type: value.type.base)
        }
        if showsDomains, array.type.isDomain || element.isDomain, let type = element.base.array {
          operands[1] = Expression(.cast(isExplicit: false), [array], type: type)
        }
        return operands
      }
    }
    return arguments
  }

  /// The operands of NULLIF. If its comparison has been folded, that takes the place of the second one.
  fileprivate var nullIfOperands: [Expression] {
    let test = arguments[1]
    guard test.arguments.count == 2 else { return arguments }
    let written = test.writtenOperands
    return [arguments[0], written[0].type == arguments[0].type ? written[1] : test.arguments[1]]
  }

  /// Casts a whole row to its own type, for a list in which `t.*` would stand for the columns.
  var unexpandable: Expression {
    operation == .wholeRow ? Expression(.cast(isExplicit: true), [self], type: type) : self
  }
}
