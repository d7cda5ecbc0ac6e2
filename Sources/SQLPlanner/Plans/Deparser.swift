import FSEncoding
import FSSQLTypes

/// Writes expressions as SQL, in the form that PostgreSQL's `pg_get_expr` uses. Without subqueries, the text can be parsed and
/// bound again with the same result.
package struct Deparser {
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

  package func text(_ expression: Expression) throws -> String { try text(expression, within: 0) }

  package func list(_ expressions: some Sequence<Expression>) throws -> String {
    try expressions.map(text).joined(separator: ", ")
  }

  private func name(ofType expression: Expression) -> String {
    guard let object = expression.type.dependency else {
      return expression.type.displayName(modifier: expression.modifier)
    }
    guard isStored else { return context.cachedNames.displayName(expression.type, modifier: -1) }
    return "\"\(object)\"" + (expression.type.isArrayOfDefinition ? "[]" : "")
  }

  package func name(of column: ColumnID) -> String {
    let isQualified = qualifiesColumns || isTriggerCondition
    let qualifier = isQualified ? columns[column].qualifier.map { Quoting.identifier($0) + "." } : nil
    if isStored, let origin = columns[column].origin { return (qualifier ?? "") + "\"\(origin.column)\"" }
    return definitions[column] ?? (qualifier ?? "") + Quoting.identifier(columns[column].name)
  }

  /// `outer` is the precedence of the enclosing operator.
  private func text(_ expression: Expression, within outer: Int) throws -> String {
    try StackGuard.check()
    if let collation = expression.collation {
      var operand = expression
      operand.collation = nil
      return "(\(try text(operand, within: 9))\(collation.clause))"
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
    func operand(_ position: Int) throws -> String { try text(arguments[position], within: 9) }
    func wrapped(_ precedence: Int, _ text: String) -> String { isPretty && precedence > outer ? text : "(\(text))" }
    func infix(_ symbol: String, _ precedence: Int) throws -> String {
      wrapped(
        precedence,
        try arguments.enumerated().map { try text($1, within: $0 == 0 && precedence > 5 ? precedence - 1 : precedence) }
          .joined(separator: " \(symbol) "))
    }
    switch expression.operation {
    case .constant(let constant): return try literal(constant.value, expression)
    case .column(let id): return name(of: id)
    case .parameter(let number): return "$\(number + 1)"
    case .rowComparison: return try text(expression.arguments[0])
    case .keyword(let keyword):
      return keyword.uppercased() + (expression.modifier >= 0 ? "(\(expression.modifier))" : "")
    case .call(let function) where !function.isOperator:
      if let routine = expression.routine { return try text(of: routine, arguments) }
      if function.traits.contains(.takesArray), let array = arguments.last {
        let items: [String] = try arguments.dropLast().map(text) + ["VARIADIC " + text(array)]
        return "\(Quoting.identifier(function.name))(\(items.joined(separator: ", ")))"
      }
      if function.name == "extract", let field = arguments[0].constant, !field.isNull,
        field.bytes.allSatisfy(\.isLetter)
      {
        return "EXTRACT(\(field.string) FROM \(try text(arguments[1])))"
      }
      return "\(versionMarker(of: function))\(Quoting.identifier(function.name))(\(try list(arguments)))"
    case .call(let function):
      guard arguments.count == 2 else { return "(\(function.name) \(try operand(0)))" }
      // PostgreSQL has operators for integers of different widths, and so shows no cast.
      if let narrow = arguments.firstIndex(where: \.widensInteger),
        arguments[1 - narrow].type == arguments[narrow].type,
        !arguments[1 - narrow].widensInteger
      {
        return try text(expression.with(arguments.map { $0.widensInteger ? $0.arguments[0] : $0 }), within: outer)
      }
      let symbol = symbol(of: function)
      return try infix(symbol, ["+": 6, "-": 6, "*": 7, "/": 7, "%": 7][symbol] ?? 5)
    case .domainCheck where arguments[0].type.oid == expression.type.oid: return try text(arguments[0], within: outer)
    case .cast, .domainCheck:
      let isBare =
        isPretty && arguments[0].operation != .conditional
        && !(arguments[0].constant != nil && arguments[0].type != .int4)
      return (isBare ? try operand(0) : "(\(try text(arguments[0])))") + "::"
        + name(ofType: expression)
    case .and: return try infix("AND", 2)
    case .or: return try infix("OR", 1)
    case .not: return wrapped(3, "NOT " + (try text(arguments[0], within: 3)))
    case .isNull(let isNegated): return wrapped(4, "\(try operand(0)) IS \(isNegated ? "NOT " : "")NULL")
    case .isTruth(let value, let isNegated):
      return wrapped(
        4, "\(try operand(0)) IS \(isNegated ? "NOT " : "")\(value.map { $0 ? "TRUE" : "FALSE" } ?? "UNKNOWN")")
    case .isDistinct: return try infix("IS DISTINCT FROM", 4)
    case .nullIf: return "NULLIF(\(try list(arguments[1].arguments.count == 2 ? arguments[1].arguments : arguments)))"
    case .conditional, .simpleCase:
      let subject = expression.operation == .simpleCase ? try text(arguments.removeFirst()) + " " : ""
      let branches = try stride(from: 0, to: arguments.count - 1, by: 2).map {
        "WHEN \(try text(arguments[$0])) THEN \(try text(arguments[$0 + 1])) "
      }
      return "CASE \(subject)\(branches.joined())ELSE \(try text(arguments[arguments.count - 1])) END"
    case .coalesce: return "COALESCE(\(try list(arguments)))"
    case .extremum(let isGreatest): return "\(isGreatest ? "GREATEST" : "LEAST")(\(try list(arguments)))"
    case .array: return "ARRAY[\(try list(arguments))]" + (arguments.isEmpty ? "::" + name(ofType: expression) : "")
    case .row:
      return "ROW(\(try list(arguments)))" + (expression.type == .record ? "" : "::" + name(ofType: expression))
    case .wholeRow: return "ROW(\(try list(arguments.dropFirst())))"
    case .field(let position):
      let field = arguments[0].recordFields.element(wrapping: position) ?? Field("f\(position + 1)", .unknown)
      let name = isStored && arguments[0].type.isComposite ? "\"\(field.id)\"" : Quoting.identifier(field.name)
      return "(\(try text(arguments[0]))).\(name)"
    case .element, .slice:
      let array = arguments[0].column == nil ? "(\(try text(arguments[0])))" : try text(arguments[0])
      return array + (try subscripts(of: expression))
    case .replacePart: return "\(try operand(0))[…] := \(try text(arguments[1]))"
    case .arrayComparison(let function, let isAll):
      return wrapped(
        5, "\(try operand(0)) \(symbol(of: function)) \(isAll ? "ALL" : "ANY") (\(try text(arguments[1])))")
    case .subquery: return "(SubPlan)"
    }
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
    let isBare =
      type == .int4 && value.int >= 0
      || type == .numeric && text.first?.isNumber == true && text.contains(".") && expression.modifier < 0
    return isBare ? text : Quoting.standardLiteral(text) + cast
  }

  /// The text does not depend on settings or on names.
  private func storedText(_ value: Datum, _ type: SQLType) throws -> [UInt8] {
    if type.isFloat { return FloatText.format(value.float, as: type, extraDigits: 1) }
    // Release 1.0 knows this configuration only by its name.
    if type == .regconfig, value.int == OID.simpleConfiguration { return Array("simple".utf8) }
    if type.isEnum || type.isOID && type != .regtype && type != .regnamespace { return Array(String(value.int).utf8) }
    if type.hasStoredLiterals {
      var bytes: [UInt8] = []
      try StoredFormat.append(value, as: type, to: &bytes)
      return Array(Hex.encode(bytes[...]).utf8)
    }
    guard type.element?.isEnum == true, case .array(var array) = value else {
      return try TextFormat.format(value, as: type, StandardStyleContext(context))
    }
    array.elementType = .int8
    return try TextFormat.format(.array(array), as: .int8.arrayType(), context)
  }
}

extension Deparser {
  init(_ binder: Binder, isPretty: Bool = false, isStored: Bool = false) {
    self.init(columns: binder.columns, context: binder.context, isPretty: isPretty, isStored: isStored)
  }
}

extension Expression {
  fileprivate var widensInteger: Bool {
    operation == .cast(isExplicit: false) && type.isInteger && arguments[0].type.isInteger
      && arguments[0].type.length < type.length
  }
}
