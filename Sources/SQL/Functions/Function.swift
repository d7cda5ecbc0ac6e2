import FSSQLTypes
import FSVectors

/// One signature of a built-in function, operator, aggregate or window function. Operators are named by their symbols.
@usableFromInline package final class Function: Sendable, Equatable {
  package typealias Scalar = @Sendable (Call) throws -> Datum
  /// Returns the next row of a set-returning function, or nil after the last.
  package typealias RowIterator = () throws -> [Datum]?

  package enum Body: Sendable {
    case scalar(Scalar)
    /// A set-returning function. It has named columns if `fields` is not empty.
    case rows(fields: [Field], @Sendable (Call) throws -> RowIterator)
    case aggregate(@Sendable () -> any Accumulator)
    case window(WindowFunction)
  }

  package struct Traits: OptionSet, Sendable {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// Other modules would call the standard library's generic form.
    package func contains(_ member: Traits) -> Bool { rawValue & member.rawValue == member.rawValue }

    /// The result depends on the session or the transaction, but not on the row.
    package static let stable = Traits(rawValue: 1)
    /// The result can differ between calls, or the call has an effect.
    package static let volatile = Traits(rawValue: 2)
    /// The body sees null arguments. Otherwise the result is null, or an aggregate skips the row.
    package static let acceptsNull = Traits(rawValue: 4)
    /// The last parameter can be repeated.
    package static let variadic = Traits(rawValue: 8)
    /// The repeated arguments come as one array (`takingArray`).
    package static let takesArray = Traits(rawValue: 16)
    /// A stable function that depends on the session only through the casts of its arguments to `text`.
    package static let castsToText = Traits(rawValue: 32)
    /// The body checks the domains in a row's fields, whose constraints can call any function of a user.
    package static let checksDomains = Traits(rawValue: 64)
    /// The body runs statements, as a user-defined function of the same volatility may.
    package static let runsStatements = Traits(rawValue: 128)
    /// The body matches a regular expression that it makes from the second argument. The result then depends on the collation, and on
    /// the version of regular expressions (Docs/Decisions/0381).
    package static let matchesPattern = Traits(rawValue: 256)
  }

  package let name: String
  package let parameters: [SQLType]
  package let result: SQLType
  package let traits: Traits
  package let body: Body
  /// Set for the six comparison operators. Points have a `<>` that is none of them, because it has a tolerance. Nor are the
  /// `CheckedComparisons`, which take any type and can fail.
  package let comparison: Comparison?
  /// Set for the signatures of rare types, which are candidates only if an argument has the first parameter's type.
  package let needsTypedArgument: Bool
  /// Set for a polymorphic signature that is a candidate only if an argument is a range or a multirange.
  package let needsRange: Bool
  /// Like `needsTypedArgument`, but any argument that `revealsHiddenSignatures` is enough.
  package let needsSpecialArgument: Bool
  /// Whether the function may run on the event loop. See `BoundedFunctions`.
  package let isBounded: Bool
  /// Computes the same results as `body` for a batch of typed values.
  package let kernel: ScalarKernel?
  /// Set for a distance of the extension `vector`, both as an operator and as a function.
  package let metric: Metric?
  /// For a user-defined function: its `BoundRoutine`, which this module cannot name.
  package let definition: (any AnyObject & Sendable)?
  /// Set for one of the `CollatedFunctions`.
  package let collator: Collator?
  /// Set for a construct of SQL/JSON.
  package let construct: JSONConstruct?
  /// Whether release 1.1 lacks this signature. See `FunctionTable.addNew`.
  package let isNew: Bool
  /// The fields of the result, if a scalar function returns a record.
  private let recordFields: [Field]
  /// For a result of `checking`: the function without the check.
  private let unchecked: Function?
  /// Set for a result of `pinned`.
  package let patternPin: PatternPin?

  package init(
    _ name: String, _ parameters: [SQLType], _ result: SQLType, _ traits: Traits, _ body: Body,
    kernel: ScalarKernel? = nil, definition: (any AnyObject & Sendable)? = nil, collator: Collator? = nil,
    construct: JSONConstruct? = nil, countsOwnWork: Bool = false, isNew: Bool = false, recordFields: [Field] = [],
    unchecked: Function? = nil, patternPin: PatternPin? = nil
  ) {
    self.name = name
    self.parameters = parameters
    self.result = result
    self.traits = traits
    self.body = body
    self.kernel = kernel
    self.definition = definition
    self.collator = collator
    self.construct = construct
    self.isNew = isNew
    self.recordFields = recordFields
    self.unchecked = unchecked
    comparison = parameters.first == .point || parameters.first == .any ? nil : Comparison(rawValue: name)
    self.patternPin = patternPin
    needsSpecialArgument = SpecialScalarFunctions.isHidden(name, parameters)
    needsTypedArgument = parameters.first == .citext || Comparison(rawValue: name) != nil && parameters[0].isTextSearch
    needsRange = parameters.contains { $0.isPolymorphicRange }
    metric = definition == nil ? EmbeddingFunctions.metric(of: name, parameters) : nil
    isBounded = countsOwnWork || metric != nil || BoundedFunctions.contains(name, parameters)
  }

  /// A signature of the function table exists once. The binder makes the others for each call.
  @usableFromInline package static func == (a: Function, b: Function) -> Bool {
    guard a.patternPin == nil, b.patternPin == nil else { return PatternPin.areEqual(a, b) }
    if let first = a.unchecked, let second = b.unchecked { return first == second }
    guard a !== b, a.definition != nil || a.collator != nil || a.traits.contains(.takesArray) else {
      return a === b || a.construct != nil && a.construct == b.construct
    }
    return a.name === b.name && a.traits == b.traits && a.collator?.identity == b.collator?.identity
  }

  /// Returns this function with a check before each call. An aggregate or a window function is returned unchanged.
  package func checking(_ check: @escaping @Sendable (Call) throws -> Void) -> Function {
    let checked: Body
    switch body {
    case .scalar(let scalar):
      checked = .scalar { call in
        try check(call)
        return try scalar(call)
      }
    case .rows(let fields, let start):
      checked = .rows(fields: fields) { call in
        try check(call)
        return try start(call)
      }
    case .aggregate, .window: return self
    }
    return Function(
      name, parameters, result, traits, checked, definition: definition, collator: collator, construct: construct,
      isNew: isNew, recordFields: recordFields, unchecked: self)
  }

  /// Returns a function that runs this one, and all that it calls, with one version of regular expressions. Only a scalar function is
  /// changed, because a stored expression has no others.
  package func pinned(to version: PatternVersion, isForeign: Bool) -> Function {
    guard case .scalar(let scalar) = body else { return self }
    let pinned = Body.scalar { call in
      var result = Datum.null
      try call.context.withPatternVersion(version) { result = try scalar(call) }
      return result
    }
    return Function(
      name, parameters, result, traits, pinned, definition: definition, collator: collator, construct: construct,
      countsOwnWork: isBounded, isNew: isNew, recordFields: recordFields,
      patternPin: PatternPin(version, isForeign: isForeign, original: self))
  }

  package var isOperator: Bool {
    name.utf8.first.map { !$0.isLetter && !$0.is("_") } == true || self === CheckedComparisons.isDistinct
  }
  package var returnsSet: Bool { if case .rows = body { true } else { false } }
  package var fields: [Field] { if case .rows(let fields, _) = body { fields } else { recordFields } }

  package func makeAccumulator() -> any Accumulator {
    guard case .aggregate(let make) = body else { preconditionFailure("the function is an aggregate") }
    return make()
  }

  /// Whether PostgreSQL would choose a signature that FileStore lacks, and so give an untyped argument another type.
  package func isShadowedInPostgres(for arguments: [SQLType]) -> Bool {
    // With an untyped operand, PostgreSQL compares two polygons, or cannot choose among the shapes that can contain a point.
    if parameters.contains(.point), parameters.contains(.polygon) { return true }
    // Geometric types and pg_trgm have this operator too.
    return result == .tsquery && name == "<->" && !arguments.contains(.tsquery)
  }

  /// Returns the aggregate that combines the partial results of this one, or nil if it can do so itself.
  package static func combining(_ aggregate: Function) -> Function? {
    FunctionTable.combining.functions[aggregate.name]?.first
  }
}

/// The arguments of one call.
@usableFromInline package struct Call {
  @usableFromInline package var values: [Datum]
  package let types: [SQLType]
  package let resultType: SQLType
  package let context: any FunctionContext
  /// The number of further calls that are about to follow for the same batch of rows.
  package var remaining: Int
  /// For an aggregate: pays for the state that it keeps.
  package var memory: Optional<MemoryReservation>
  /// Set if the arguments have a collation other than the database's (`CollationDerivation`).
  package var collationLetters: Optional<Letters>

  // No property has an initial value, not even an implicit nil. Replacing one would make this copy the whole result.
  package init(
    values: [Datum], types: [SQLType], resultType: SQLType, context: any FunctionContext, remaining: Int = 0,
    memory: MemoryReservation? = nil, collationLetters: Letters? = nil
  ) {
    self.values = values
    self.types = types
    self.resultType = resultType
    self.context = context
    self.remaining = remaining
    self.memory = memory
    self.collationLetters = collationLetters
  }

  /// The characters that have a case, and that regular expressions treat as letters.
  var letters: Letters { collationLetters ?? context.letters }

  @inlinable package subscript(position: Int) -> Datum { values[position] }

  /// Returns nil if an optional argument was omitted.
  package func optional(_ position: Int) -> Datum? { position < values.count ? values[position] : nil }
}

package enum Comparison: String, CaseIterable, Sendable {
  case equal = "="
  case notEqual = "<>"
  case less = "<"
  case lessOrEqual = "<="
  case greater = ">"
  case greaterOrEqual = ">="

  package func holds(for order: Int) -> Bool {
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
  package var commuted: Comparison {
    switch self {
    case .equal, .notEqual: self
    case .less: .greater
    case .lessOrEqual: .greaterOrEqual
    case .greater: .less
    case .greaterOrEqual: .lessOrEqual
    }
  }
}

/// All functions by name. Each family of functions has a file that adds it.
package struct FunctionTable: Sendable {
  /// Iterated only if followed by a sort.
  package private(set) var functions: [String: [Function]] = [:]
  /// The functions and operators that each extension adds. Never iterated.
  package var extensions: [BuiltInExtension: FunctionTable] = [:]
  private var isAddingNew = false

  package init() {}

  /// The functions of this module, which compute their results from their arguments and a `FunctionContext`.
  package static let standard: FunctionTable = {
    var table = FunctionTable()
    table.addComparisons()
    BytewiseComparisons.add(to: &table)
    table.addArithmetic()
    table.addMathFunctions()
    table.addStringFunctions()
    table.addSendFunctions()
    UnicodeFunctions.add(to: &table)
    table.addNew(UnicodeFunctions.addProperties)
    table.addPatternFunctions()
    table.addDateTimeFunctions()
    table.addFormattingFunctions()
    JSONFunctions.add(to: &table)
    table.addArrayFunctions()
    table.addNew(ArrayOrder.add)
    table.addNew(UUIDFields.add)
    table.addNew(HashFunctions.add)
    table.addAggregates()
    table.addWindowFunctions()
    table.addEnumFunctions()
    RangeFunctions.add(to: &table)
    table.addTextSearchFunctions()
    table.addCitextOperators()
    SpecialScalarFunctions.add(to: &table)
    return table
  }()

  /// Returns all signatures with this name.
  package func named(_ name: String) -> [Function] { functions[name] ?? [] }

  /// Returns the signatures that pass a test, sorted by name.
  package func all(where isIncluded: (Function) -> Bool) -> [Function] {
    functions.filter { $0.value.contains(where: isIncluded) }.keys.sorted().flatMap { named($0).filter(isIncluded) }
  }

  /// Adds signatures that release 1.1 lacks. If PostgreSQL 15 lacks one too, a user's routine takes precedence (`CallResolver`).
  package mutating func addNew(_ addFunctions: (inout FunctionTable) -> Void) {
    let wasAddingNew = exchange(&isAddingNew, with: true)
    addFunctions(&self)
    isAddingNew = wasAddingNew
  }

  /// Adds a function under each of the space-separated names. The last `optional` parameters can be omitted.
  package mutating func add(
    _ names: String, _ parameters: [SQLType], _ result: SQLType, _ traits: Function.Traits = [], optional: Int = 0,
    body: Function.Body
  ) {
    for name in names.split(separator: " ").map(String.init) {
      let body = traits.contains(.volatile) ? VolatileFunctions.guarding(body, named: name) : body
      for omitted in 0...optional {
        let required = Array(parameters.dropLast(omitted))
        let kernel = ScalarKernel.forFunction(name, required)
        functions[name, default: []].append(
          Function(name, required, result, traits, body, kernel: kernel, isNew: isAddingNew))
      }
    }
  }

  package mutating func add(
    _ names: String, _ parameters: [SQLType], _ result: SQLType, _ traits: Function.Traits = [], optional: Int = 0,
    _ scalar: @escaping Function.Scalar
  ) {
    add(names, parameters, result, traits, optional: optional, body: .scalar(scalar))
  }

  /// Adds a stable function that returns one record. `values` returns a value for each field.
  package mutating func addRecord(
    _ name: String, _ parameters: [SQLType], fields: [Field], _ traits: Function.Traits = [],
    _ values: @escaping @Sendable (Call) throws -> [Datum]
  ) {
    let body = Function.Body.scalar { .record(try Record(fields, values($0))) }
    functions[name, default: []].append(
      Function(name, parameters, .record, traits.union(.stable), body, isNew: isAddingNew, recordFields: fields))
  }

  /// Adds a set-returning function that computes all its rows at once.
  package mutating func addRows(
    _ names: String, _ parameters: [SQLType], _ result: SQLType, _ traits: Function.Traits = [], fields: [Field] = [],
    optional: Int = 0,
    _ rows: @escaping @Sendable (Call) throws -> [[Datum]]
  ) {
    let body = Function.Body.rows(fields: fields) { call in
      var iterator = try rows(call).makeIterator()
      return { iterator.next() }
    }
    add(names, parameters, result, traits, optional: optional, body: body)
  }

  private mutating func addComparisons() {
    let types: [SQLType] = [
      .bool, .bytea, .byte, .name, .int2, .int4, .int8, .text, .oid, .float4, .float8, .bpchar, .date, .time,
      .timestamp,
      .timestamptz, .interval, .numeric, .uuid, .jsonb, .anyArray, .anyEnum, .record, .tsvector, .tsquery, .citext,
    ]
    for pair in types.map({ [$0, $0] }) + [[.float4, .float8], [.float8, .float4]] {
      for comparison in Comparison.allCases {
        add(comparison.rawValue, pair, .bool) { .bool(comparison.holds(for: $0[0].compare($0[1]))) }
      }
    }
    add("num_nulls", [.any], .int4, [.acceptsNull, .variadic]) { .integer($0.values.count(where: \.isNull)) }
    add("num_nonnulls", [.any], .int4, [.acceptsNull, .variadic]) { .integer($0.values.count { !$0.isNull }) }
  }

  /// The functions that belong to `information_schema` instead of `pg_catalog`.
  package static let informationSchemaNames = [
    "_pg_expandarray", "_pg_char_max_length", "_pg_char_octet_length", "_pg_numeric_precision",
    "_pg_numeric_precision_radix", "_pg_numeric_scale", "_pg_datetime_precision", "_pg_truetypid", "_pg_truetypmod",
    "_pg_index_position", "_pg_interval_type",
  ]
}
