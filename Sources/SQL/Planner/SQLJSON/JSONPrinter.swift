import FSSQLFunctions
import FSSQLTypes

/// Writes the call of a `JSONConstruct` in its own syntax. Binding the text gives an equal call.
struct JSONPrinter {
  private let deparser: Deparser
  private let arguments: [Expression]

  init(_ deparser: Deparser, arguments: [Expression]) {
    self.deparser = deparser
    self.arguments = arguments
  }

  /// For an aggregate, `order` is its clause ORDER BY, after a space.
  func text(_ construct: JSONConstruct, order: String = "") throws -> String {
    var contents: String
    switch construct {
    case .container(let container), .aggregate(let container): contents = try text(container, order: order)
    case .parse(let hasUniqueKeys):
      contents =
        try value(at: 0, arguments[0].type == .bytea ? .json : nil) + (hasUniqueKeys ? " WITH UNIQUE KEYS" : "")
    case .scalar: contents = try value(at: 0, nil)
    case .serialize(let format, let returning): contents = try value(at: 0, format) + clause(returning)
    case .test(let type, let hasUniqueKeys):
      let operand = try deparser.text(arguments[0], within: .operation)
      return deparser.wrapped("\(operand) IS \(type.rawValue)\(hasUniqueKeys ? " WITH UNIQUE KEYS" : "")")
    case .query(let query, let input):
      contents = try value(at: 0, input.format) + ", "
      if case .bytes(let path)? = arguments[1].constant {
        contents += literal(path)
      } else {
        contents += try value(at: 1, nil)
      }
      if !input.names.isEmpty { contents += try " PASSING " + variables(input, from: 2).joined(separator: ", ") }
      if query.kind != .exists { contents += clause(query.returning) }
      contents += try options(query)
    case .table(let table, let input): contents = try text(table, input)
    }
    return "\(construct.name.uppercased())(\(contents))"
  }

  private func value(at position: Int, _ format: SQLJSON.Format?) throws -> String {
    try deparser.text(arguments[position]) + (format.map { " " + $0.rawValue } ?? "")
  }

  private func literal(_ text: [UInt8]) -> String { Quoting.standardLiteral(String(utf8: text)) }

  private func typeName(_ returning: JSONReturning) -> String {
    deparser.name(ofType: Expression(.null, type: returning.type, modifier: returning.modifier))
  }

  private func clause(_ returning: JSONReturning) -> String {
    let hasFormat = returning.type.oid == SQLType.jsonb.oid && !returning.isBinary
    return " RETURNING " + typeName(returning) + (hasFormat ? " FORMAT JSON" : "")
  }

  private func text(_ container: JSONContainer, order: String) throws -> String {
    let options = container.options
    var text = ""
    for position in arguments.indices {
      let isKey = options.isObject && position % 2 == 0
      if position > 0 { text += options.isObject && !isKey ? " : " : ", " }
      if isKey, arguments[position].type.oid == SQLType.text.oid, case .bytes(let key)? = arguments[position].constant {
        text += literal(key)
      } else {
        text += try value(at: position, container.formats[position])
      }
    }
    text += order
    // The grammar has these clauses only after an item.
    if !arguments.isEmpty {
      if options.omitsNulls == options.isObject { text += options.omitsNulls ? " ABSENT ON NULL" : " NULL ON NULL" }
      if options.hasUniqueKeys { text += " WITH UNIQUE KEYS" }
    }
    return text + clause(container.returning)
  }

  private func variables(_ input: JSONInput, from start: Int) throws -> [String] {
    try input.names.indices.map {
      try value(at: start + $0, input.formats[$0]) + " AS " + Quoting.identifier(String(utf8: input.names[$0]))
    }
  }

  private func options(_ query: JSONQuery) throws -> String {
    func clause(_ behavior: SQLJSON.Behavior, on condition: String, default position: Int) throws -> String {
      try " \(behavior.rawValue)\(behavior == .default ? " " + value(at: position, nil) : "") ON \(condition)"
    }
    var text = query.kind == .query ? " \(query.wrapper.rawValue) \(query.omitsQuotes ? "OMIT" : "KEEP") QUOTES" : ""
    if query.onEmpty != .null { text += try clause(query.onEmpty, on: "EMPTY", default: query.firstDefault) }
    if query.onError != (query.kind == .exists ? .false : .null) {
      text += try clause(query.onError, on: "ERROR", default: query.firstDefault + query.defaultCount - 1)
    }
    return text
  }

  // MARK: - JSON_TABLE

  private var isOneLine: Bool { deparser.layout == .oneLine }
  private var line: String { isOneLine ? " " : TextLayout.line() }

  /// Gives each item a line of its own, further to the right.
  private func block(_ items: [String]) -> String {
    isOneLine
      ? items.joined(separator: ", ") : TextLayout.indented(items.map { line + $0 }.joined(separator: ","), by: 4)
  }

  private func text(_ table: JSONTable, _ input: JSONInput) throws -> String {
    var text = try value(at: 0, input.format) + ", " + path(of: table.levels[0])
    if !input.names.isEmpty { text += try "\(line)PASSING \(block(variables(input, from: 1)))" }
    text += try columns(of: table.levels[0], in: table) + (table.raisesErrors ? " ERROR ON ERROR" : "")
    return block([text]) + (isOneLine ? "" : line)
  }

  private func path(of level: JSONTable.Level) -> String {
    "\(literal(level.path.text)) AS \(Quoting.identifier(level.name))"
  }

  private func columns(of level: JSONTable.Level, in table: JSONTable) throws -> String {
    try StackGuard.check()
    var items = try table.columns[level.columns].map { (column: JSONTable.Column) -> String in
      let name = Quoting.identifier(column.name)
      guard let query = column.query, let path = column.path else { return name + " FOR ORDINALITY" }
      let hasFormat = query.kind == .query && query.returning.type.category == .string
      let kind = query.kind == .exists ? " EXISTS" : hasFormat ? " FORMAT JSON" : ""
      return try "\(name) \(typeName(query.returning))\(kind) PATH \(literal(path.text))\(options(query))"
    }
    for child in level.children {
      items.append(try "NESTED PATH " + path(of: table.levels[child]) + columns(of: table.levels[child], in: table))
    }
    return "\(line)COLUMNS (\(block(items))\(isOneLine ? "" : line))"
  }
}
