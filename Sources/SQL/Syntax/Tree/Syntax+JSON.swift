import FSSQLTypes

// SQL/JSON.

extension Syntax {
  package indirect enum JSON: Sendable {
    /// JSON_OBJECT or JSON_ARRAY.
    case container(JSONContainer)
    /// JSON_OBJECTAGG or JSON_ARRAYAGG. The call has the clauses of the aggregate, but no arguments.
    case aggregate(JSONContainer, Call)
    /// `JSON(…)`.
    case parse(JSONValue, hasUniqueKeys: Bool)
    case scalar(Expression)
    case serialize(JSONValue, JSONOutput?)
    /// IS JSON.
    case test(Expression, SQLJSON.ItemType, hasUniqueKeys: Bool)
    case query(JSONInput, path: Expression, JSONQuery)

    var columnName: String? {
      switch self {
      case .container(let container): container.options.isObject ? "json_object" : "json_array"
      case .aggregate(_, let call): call.name.name
      case .parse: "json"
      case .scalar: "json_scalar"
      case .serialize: "json_serialize"
      case .test: nil
      case .query(_, _, let query): query.kind.rawValue
      }
    }
  }

  package struct JSONValue: Sendable {
    package var expression: Expression
    package var format: SQLJSON.Format?
  }

  /// The clause RETURNING, or the type of a column.
  package struct JSONOutput: Sendable {
    package var type: TypeName
    package var format: SQLJSON.Format?
  }

  package struct JSONContainer: Sendable {
    package var options: SQLJSON.Container
    /// The elements, or keys and values in turn.
    package var items: [JSONValue]
    package var output: JSONOutput?
    /// Whether this is the aggregate that stands for `JSON_ARRAY(query)`, whose query must have one column.
    package var collectsQuery = false
  }

  package struct JSONInput: Sendable {
    package var document: JSONValue
    package var variables: [(name: String, value: JSONValue)] = []
  }

  package struct JSONBehavior: Sendable {
    package var kind: SQLJSON.Behavior
    /// The expression after DEFAULT.
    package var value: Expression?
    package var location: Int
  }

  /// The clauses that follow the path of a query function or of a column. Each is nil if it was omitted.
  package struct JSONQuery: Sendable {
    package var kind: SQLJSON.QueryKind
    package var output: JSONOutput?
    package var wrapper: SQLJSON.Wrapper?
    package var omitsQuotes: Bool?
    package var onEmpty: JSONBehavior?
    package var onError: JSONBehavior?
  }

  package struct JSONTable: Sendable {
    package struct Path: Sendable {
      package var text: [UInt8]
      package var location: Int
    }

    package struct Column: Sendable {
      package var name: String
      package var path: Path?
      /// Nil for FOR ORDINALITY.
      package var query: JSONQuery?
      package var location: Int
    }

    /// The path of the rows, or a NESTED PATH.
    package struct Level: Sendable {
      package var path: Path
      package var name: String?
      package var columns: [Column] = []
      package var children: [Level] = []
    }

    package var input: JSONInput
    package var root: Level
    package var onError: JSONBehavior?
    /// Whether the keyword was written. The arguments can refer to earlier items in any case.
    package var isLateral: Bool
    package var location: Int
  }
}

extension Syntax.JSON {
  /// Returns the construct that a call stands for unless a user's function has its name. Without a clause of its own, a construct
  /// looks like a call, and is parsed as one (Docs/Decisions/0226).
  package init?(_ call: Syntax.Call) {
    guard call.name.name.utf8.first == UInt8(ascii: "j"), call.name.schema == nil, call.argumentNames.isEmpty,
      !call.isVariadic, !call.hasStar,
      !call.isDistinct, !call.isWithinGroup
    else { return nil }
    let values = call.arguments.map { Syntax.JSONValue(expression: $0) }
    let elements = Syntax.JSONContainer(options: .init(isObject: false, omitsNulls: true), items: values)
    if call.name.name == "json_arrayagg", values.count == 1 {
      var clauses = call
      clauses.arguments = []
      self = .aggregate(elements, clauses)
      return
    }
    guard call.order.isEmpty, call.filter == nil, call.window == nil else { return nil }
    switch (call.name.name, values.count) {
    case ("json_array", _): self = .container(elements)
    case ("json_object", 0):
      self = .container(Syntax.JSONContainer(options: .init(isObject: true, omitsNulls: false), items: []))
    case ("json_scalar", 1): self = .scalar(call.arguments[0])
    case ("json_serialize", 1): self = .serialize(values[0], nil)
    case (let name, let count):
      guard count == 2, let kind = SQLJSON.QueryKind(rawValue: name) else { return nil }
      self = .query(Syntax.JSONInput(document: values[0]), path: call.arguments[1], Syntax.JSONQuery(kind: kind))
    }
  }
}
