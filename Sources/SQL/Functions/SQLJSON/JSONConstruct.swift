import FSSQLTypes

/// A construct of SQL/JSON with all its clauses (Docs/Decisions/0226).
///
/// The binder makes a `Function` for each use. Its arguments are the construct's expressions as they were written, so the optimizer
/// and the executor see an ordinary call, and the call can be printed in its own syntax again.
package indirect enum JSONConstruct: Equatable, Sendable {
  /// JSON_OBJECT or JSON_ARRAY. The arguments are the elements, or keys and values in turn.
  case container(JSONContainer)
  /// JSON_OBJECTAGG or JSON_ARRAYAGG, with the same arguments for each row.
  case aggregate(JSONContainer)
  /// `JSON(…)`.
  case parse(hasUniqueKeys: Bool)
  case scalar
  case serialize(SQLJSON.Format?, JSONReturning)
  /// IS JSON.
  case test(SQLJSON.ItemType, hasUniqueKeys: Bool)
  /// The arguments are the document, the path, the variables, and finally the `defaultCount` expressions after DEFAULT.
  case query(JSONQuery, JSONInput)
  /// The arguments are the same, but without a path.
  case table(JSONTable, JSONInput)

  /// The number of arguments at the end that are evaluated only if they are needed.
  package var defaultCount: Int {
    switch self {
    case .query(let query, _): query.defaultCount
    case .table(let table, _): table.defaultCount
    case .container, .aggregate, .parse, .scalar, .serialize, .test: 0
    }
  }

  /// The name of the function. In upper case it is the keyword.
  package var name: String {
    switch self {
    case .container(let container): container.options.isObject ? "json_object" : "json_array"
    case .aggregate(let container): container.options.isObject ? "json_objectagg" : "json_arrayagg"
    case .parse: "json"
    case .scalar: "json_scalar"
    case .serialize: "json_serialize"
    case .test: "is_json"
    case .query(let query, _): query.kind.rawValue
    case .table: "json_table"
    }
  }

  package var returning: JSONReturning {
    switch self {
    case .container(let container), .aggregate(let container): container.returning
    case .parse, .scalar: JSONReturning(.json)
    case .serialize(_, let returning): returning
    case .test: JSONReturning(.bool)
    case .query(let query, _): query.returning
    case .table: JSONReturning(.record)
    }
  }

  /// Returns the function for arguments of these types.
  package func function(of parameters: [SQLType], isStable: Bool) -> Function {
    var traits: Function.Traits = isStable ? [.stable, .acceptsNull] : .acceptsNull
    let body: Function.Body
    switch self {
    case .container(let container): body = .scalar { try container.value(of: $0.values, $0) }
    case .aggregate(let container): body = container.aggregate
    case .query(let query, let input):
      body = .scalar { call in
        let path = try call[1].isNull ? nil : call.context.path(call[1].bytes)
        return try query.value(of: call, path: path, input) { call[$0] }
      }
    case .table(let table, let input):
      body = .rows(fields: table.fields) { call in try table.rows(of: call, input) { call[$0] } }
    case .parse, .scalar, .serialize, .test:
      traits.remove(.acceptsNull)
      body = .scalar { try convert($0) }
    }
    return Function(name, parameters, returning.type, traits, body, construct: self, countsOwnWork: true, isNew: true)
  }

  /// Computes a construct that has one argument.
  private func convert(_ call: Call) throws -> Datum {
    let type = call.types[0]
    switch self {
    case .parse(let hasUniqueKeys):
      let text = try JSONInput.text(call[0], of: type, call.context)
      guard try !hasUniqueKeys || JSONText.hasUniqueKeys(text) else { throw SQLError.duplicateJSONKey(nil) }
      return .bytes(text)
    case .scalar: return .bytes(try JSONWriter.text(call[0], of: type, call.context))
    case .serialize(_, let returning):
      return try returning.convert(.bytes(JSONInput.text(call[0], of: type, call.context)), from: .json, call.context)
    case .test(let wanted, let hasUniqueKeys):
      guard let kind = try Self.kind(ofDocument: call, hasUniqueKeys: hasUniqueKeys) else { return .bool(false) }
      let found: SQLJSON.ItemType = kind == .object ? .object : kind == .array ? .array : .scalar
      return .bool(wanted == .value || wanted == found)
    case .container, .aggregate, .query, .table: preconditionFailure("the construct has one argument")
    }
  }

  /// Returns nil unless the argument is JSON. Every scalar in a text counts as a string.
  private static func kind(ofDocument call: Call, hasUniqueKeys: Bool) throws -> JSONB.Kind? {
    if case .jsonb(let document) = call[0] { return document.kind }
    let text = call.types[0] == .bytea ? try call[0].bytes.validatedText() : call[0].bytes
    do {
      _ = try TextFormat.parse(text, as: .json, call.context)
      guard try !hasUniqueKeys || JSONText.hasUniqueKeys(text) else { return nil }
    } catch let error as SQLError where error.isDataException {
      return nil
    }
    let first = text.first { !$0.isSpace } ?? 0
    return first.is("{") ? .object : first.is("[") ? .array : .string
  }
}

/// The clause RETURNING.
package struct JSONReturning: Equatable, Sendable {
  package let type: SQLType
  package let modifier: Int32
  /// Whether the value is built as `jsonb`, and not as text.
  package let isBinary: Bool

  package init(_ type: SQLType, modifier: Int32 = -1, hasFormat: Bool = false) {
    self.type = type
    self.modifier = modifier
    isBinary = type.oid == SQLType.jsonb.oid && !hasFormat
  }

  /// Unlike the equality of types, this tells a domain from its base type.
  package static func == (a: JSONReturning, b: JSONReturning) -> Bool {
    a.type.oid == b.type.oid && a.modifier == b.modifier && a.isBinary == b.isBinary
  }

  /// Converts the `json` or `jsonb` that a constructor has built.
  func convert(_ document: Datum, from source: SQLType, _ context: any FunctionContext) throws -> Datum {
    try fit(type == .bytea ? document : Cast.convert(document, from: source, to: type, context), context)
  }

  /// Applies the modifier and the domains, as an assignment does.
  func fit(_ value: Datum, _ context: any FunctionContext) throws -> Datum {
    let fitted = try TypeModifier.apply(modifier, to: value, of: type, isExplicit: false)
    return type.definition == nil ? fitted : try context.conform(fitted, to: type)
  }
}

/// The document and the variables of a query function or of JSON_TABLE.
package struct JSONInput: Equatable, Sendable {
  package let format: SQLJSON.Format?
  /// One element for each variable of PASSING.
  package let names: [[UInt8]]
  package let formats: [SQLJSON.Format?]

  package init(format: SQLJSON.Format?, names: [[UInt8]], formats: [SQLJSON.Format?]) {
    self.format = format
    self.names = names
    self.formats = formats
  }

  /// Returns the text of a document that is given as a string, as `bytea` in UTF-8, or as JSON. Throws 22021 or 22P02.
  static func text(_ value: Datum, of type: SQLType, _ context: any FunctionContext) throws -> [UInt8] {
    guard type == .bytea else { return try Cast.convert(value, from: type, to: .json, context).bytes }
    return try TextFormat.parse(value.bytes.validatedText(), as: .json, context).bytes
  }

  /// Like `text`. Returns nil for null.
  static func document(_ value: Datum, of type: SQLType, _ context: any FunctionContext) throws -> JSONB? {
    if case .jsonb(let document) = value { return document }
    guard !value.isNull else { return nil }
    return try TextFormat.parse(type == .bytea ? value.bytes.validatedText() : value.bytes, as: .jsonb, context).jsonb
  }

  func timeUse(of path: PreparedPath, variableTypes: [SQLType]) throws -> JSONPathTimeUse {
    try JSONPathTimeUse(of: path.parsed) { name in names.firstIndex(of: name).map { variableTypes[$0] } }
  }

  /// Whether the items of a path can depend on the session's time zone.
  package func usesZone(in path: PreparedPath, variableTypes: [SQLType]) throws -> Bool {
    try timeUse(of: path, variableTypes: variableTypes).usesZone
  }

  /// Combines the path of a query function with the variables that follow it in a call.
  package func bind(_ path: PreparedPath, toVariablesOf call: Call) throws -> BoundPath {
    BoundPath(path: path, variables: path.prepare(try variables(of: call, from: 2), call.context))
  }

  /// Returns the variables, which are the arguments from `start` on.
  func variables(of call: Call, from start: Int) throws -> JSONPathVariables {
    guard !names.isEmpty else { return .members(of: .emptyObject) }
    var values = call.values[start..<start + names.count]
    var types = call.types[start..<start + names.count]
    for position in formats.indices where formats[position] != nil {
      let document = try Self.document(values[start + position], of: types[start + position], call.context)
      values[start + position] = document.map(Datum.jsonb) ?? .null
      types[start + position] = .jsonb
    }
    return .passed(names: names, values: values, types: types)
  }
}

extension SQLError {
  static func duplicateJSONKey(_ key: [UInt8]?) -> SQLError {
    SQLError(SQLState("22030"), "duplicate JSON object key value" + (key.map { ": \"\(String(utf8: $0))\"" } ?? ""))
  }
}
