/// One signature of a built-in function, operator, aggregate or window function. Operators are named by their symbols.
final class Function: Sendable, Equatable {
  typealias Scalar = @Sendable (Call) throws -> Datum
  /// Returns the next row of a set-returning function, or nil after the last.
  typealias RowIterator = () throws -> [Datum]?

  enum Body: Sendable {
    case scalar(Scalar)
    /// A set-returning function. It has named columns if `fields` is not empty.
    case rows(fields: [Field], @Sendable (Call) throws -> RowIterator)
    case aggregate(@Sendable () -> any Accumulator)
    case window(WindowFunction)
  }

  struct Traits: OptionSet, Sendable {
    let rawValue: UInt8

    /// The result depends on the session or the transaction, but not on the row.
    static let stable = Traits(rawValue: 1)
    /// The result can differ between calls, or the call has an effect.
    static let volatile = Traits(rawValue: 2)
    /// The body sees null arguments. Otherwise the result is null, or an aggregate skips the row.
    static let acceptsNull = Traits(rawValue: 4)
    /// The last parameter can be repeated.
    static let variadic = Traits(rawValue: 8)
  }

  let name: String
  let parameters: [SQLType]
  let result: SQLType
  let traits: Traits
  let body: Body
  /// Set for the six comparison operators.
  let comparison: Comparison?
  /// See `FunctionVersions`.
  let requiresSecondVersion: Bool

  init(_ name: String, _ parameters: [SQLType], _ result: SQLType, _ traits: Traits, _ body: Body) {
    (self.name, self.parameters, self.result, self.traits, self.body) = (name, parameters, result, traits, body)
    comparison = Comparison(rawValue: name)
    requiresSecondVersion = FunctionVersions.requiresSecondVersion(name, parameters)
  }

  static func == (a: Function, b: Function) -> Bool { a === b }

  var isOperator: Bool { name.utf8.first.map { !$0.isLetter && !$0.is("_") } ?? false }
  var returnsSet: Bool { if case .rows = body { true } else { false } }
  var fields: [Field] { if case .rows(let fields, _) = body { fields } else { [] } }

  /// Returns all signatures with this name.
  static func named(_ name: String) -> [Function] { FunctionTable.builtIn.functions[name] ?? [] }
}

/// The arguments of one call.
struct Call {
  var values: [Datum]
  let types: [SQLType]
  let resultType: SQLType
  let session: SessionState
  /// The number of further calls that are about to follow for the same batch of rows.
  var remaining = 0
  /// For an aggregate: pays for the state that it keeps.
  var memory: MemoryReservation?
  /// Set if the arguments have a collation other than the database's (`CollationDerivation`).
  var collationLetters: Letters?

  /// The characters that have a case, and that regular expressions treat as letters.
  var letters: Letters { collationLetters ?? session.letters }

  subscript(position: Int) -> Datum { values[position] }

  /// Returns nil if an optional argument was omitted.
  func optional(_ position: Int) -> Datum? { position < values.count ? values[position] : nil }

  /// Returns the text form of an argument that is not null.
  func text(_ position: Int) throws -> [UInt8] { try TextFormat.format(values[position], as: types[position], session) }
}

enum Comparison: String, CaseIterable, Sendable {
  case equal = "="
  case notEqual = "<>"
  case less = "<"
  case lessOrEqual = "<="
  case greater = ">"
  case greaterOrEqual = ">="

  func holds(for order: Int) -> Bool {
    switch self {
    case .equal: order == 0
    case .notEqual: order != 0
    case .less: order < 0
    case .lessOrEqual: order <= 0
    case .greater: order > 0
    case .greaterOrEqual: order >= 0
    }
  }

  /// The operator that gives the same result with the operands exchanged.
  var commuted: Comparison {
    switch self {
    case .equal, .notEqual: self
    case .less: .greater
    case .lessOrEqual: .greaterOrEqual
    case .greater: .less
    case .greaterOrEqual: .lessOrEqual
    }
  }
}

/// All functions by name. Each file of this folder adds one family.
struct FunctionTable: Sendable {
  /// Iterated only if followed by a sort.
  private(set) var functions: [String: [Function]] = [:]

  static let builtIn: FunctionTable = {
    var table = FunctionTable()
    table.addComparisons()
    table.addArithmetic()
    table.addMathFunctions()
    table.addStringFunctions()
    table.addSendFunctions()
    table.addPatternFunctions()
    table.addDateTimeFunctions()
    table.addFormattingFunctions()
    table.addJSONFunctions()
    table.addArrayFunctions()
    table.addAggregates()
    table.addWindowFunctions()
    table.addSessionFunctions()
    table.addCatalogFunctions()
    table.addRoutineFunctions()
    table.addAccessFunctions()
    table.addEnumFunctions()
    table.addTextSearchFunctions()
    table.addAdvisoryLockFunctions()
    table.addMonitoringFunctions()
    return table
  }()

  /// Adds a function under each of the space-separated names. The last `optional` parameters can be omitted.
  mutating func add(
    _ names: String, _ parameters: [SQLType], _ result: SQLType, _ traits: Function.Traits = [], optional: Int = 0,
    body: Function.Body
  ) {
    for name in names.split(separator: " ").map(String.init) {
      for omitted in 0...optional {
        functions[name, default: []].append(Function(name, Array(parameters.dropLast(omitted)), result, traits, body))
      }
    }
  }

  mutating func add(
    _ names: String, _ parameters: [SQLType], _ result: SQLType, _ traits: Function.Traits = [], optional: Int = 0,
    _ scalar: @escaping Function.Scalar
  ) {
    add(names, parameters, result, traits, optional: optional, body: .scalar(scalar))
  }

  /// Adds a set-returning function that computes all its rows at once.
  mutating func addRows(
    _ names: String, _ parameters: [SQLType], _ result: SQLType, fields: [Field] = [], optional: Int = 0,
    _ rows: @escaping @Sendable (Call) throws -> [[Datum]]
  ) {
    let body = Function.Body.rows(fields: fields) { call in
      var iterator = try rows(call).makeIterator()
      return { iterator.next() }
    }
    add(names, parameters, result, optional: optional, body: body)
  }

  private mutating func addComparisons() {
    let types: [SQLType] = [
      .bool, .bytea, .byte, .name, .int2, .int4, .int8, .text, .oid, .float4, .float8, .bpchar, .date, .time,
      .timestamp,
      .timestamptz, .interval, .numeric, .uuid, .jsonb, .anyArray, .anyEnum, .record,
    ]
    for pair in types.map({ [$0, $0] }) + [[.float4, .float8], [.float8, .float4]] {
      for comparison in Comparison.allCases {
        add(comparison.rawValue, pair, .bool) { .bool(comparison.holds(for: $0[0].compare($0[1]))) }
      }
    }
    add("num_nulls", [.any], .int4, [.acceptsNull, .variadic]) { .integer($0.values.count(where: \.isNull)) }
    add("num_nonnulls", [.any], .int4, [.acceptsNull, .variadic]) { .integer($0.values.count { !$0.isNull }) }
  }
}

extension SQLError {
  static func invalidParameter(_ message: String) -> SQLError { SQLError(.invalidParameterValue, message) }
}
