import FSEncoding
import FSSQLTypes

/// JSON_EXISTS, JSON_VALUE or JSON_QUERY, or a column of JSON_TABLE (PostgreSQL's manual, section 9.16.3).
///
/// It applies a path to a document, and converts the items to its type. If there is no item, ON EMPTY gives the result. ON ERROR
/// does so if the path or the conversion fails because of the data. An argument that is not valid JSON always raises its error.
package struct JSONQuery: Equatable, Sendable {
  /// Evaluates the argument at a position. It is called only for the expressions after DEFAULT, each time that one is needed.
  package typealias Defaults = (Int) throws -> Datum

  package let kind: SQLJSON.QueryKind
  package let returning: JSONReturning
  package var wrapper = SQLJSON.Wrapper.without
  package var omitsQuotes = false
  package var onEmpty = SQLJSON.Behavior.null
  package var onError: SQLJSON.Behavior
  /// The position of its first DEFAULT among the arguments of the call. That of ON EMPTY comes first.
  package let firstDefault: Int
  /// The name of the column of JSON_TABLE, for messages.
  package var column: String?

  package init(_ kind: SQLJSON.QueryKind, returning: JSONReturning, firstDefault: Int) {
    self.kind = kind
    self.returning = returning
    self.firstDefault = firstDefault
    onError = kind == .exists ? .false : .null
  }

  package var defaultCount: Int { (onEmpty == .default ? 1 : 0) + (onError == .default ? 1 : 0) }

  /// Whether the result can depend on the session although the arguments do not. `path` is nil if it is not known.
  package func isStable(path: PreparedPath?, _ input: JSONInput, variableTypes: [SQLType]) throws -> Bool {
    let type = returning.type
    guard let path, !type.hasDomains, !Cast.isStable(from: .text, to: type) else { return true }
    let use = try input.timeUse(of: path, variableTypes: variableTypes)
    // JSON_VALUE writes a date in the session's style.
    return use.usesZone || use.returnsTimes && kind == .value && !isJSON
  }

  /// Computes a call of the function. `path` is its second argument, or nil for null.
  package func value(of call: Call, path: PreparedPath?, _ input: JSONInput, defaults: Defaults) throws -> Datum {
    guard let document = try JSONInput.document(call[0], of: call.types[0], call.context), let path else {
      return try handlingErrors(call.context, defaults) { try fit(.null, call.context) }
    }
    return try value(in: JSONBSlice(document), input.bind(path, toVariablesOf: call), call.context, defaults: defaults)
  }

  func value(in document: JSONBSlice, _ path: BoundPath, _ context: any FunctionContext, defaults: Defaults) throws
    -> Datum
  {
    try document.withView { try value(in: $0.part, path, context, defaults: defaults) { document } }
  }

  /// Validates only the items that it uses, and throws `DocumentPart.Damage` for an invalid one. `whole` returns the same document as
  /// a value. It is called only for a path that `JSONPathWalker` cannot follow.
  package func value(
    in document: DocumentPart, _ bound: BoundPath, _ context: any FunctionContext, defaults: Defaults,
    whole: () throws -> JSONBSlice
  ) throws -> Datum {
    try handlingErrors(context, defaults) {
      if kind != .exists, wrapper == .without, let member = try bound.path.member(of: document) {
        return try convert(member, context)
      }
      let walked = try bound.path.walk(document, bound.variables, context) { try evaluate($0, context) }
      if let walked { return walked }
      // SQL/JSON may always use the session's time zone.
      return try evaluate(bound.path.evaluator(of: whole(), bound.variables, usesZone: true, context), context)
    }
  }

  // MARK: - Items

  /// Returns nil if there is no item. Throws `JSONPathFailure` for an error that ON ERROR handles.
  private func evaluate<Results: JSONPathResults>(_ results: Results, _ context: any FunctionContext) throws -> Datum? {
    guard kind != .exists else { return try convert(exists: results.hasResult(), context) }
    var first: Results.Result?
    var count = 0
    func note(_ item: Results.Result) {
      count += 1
      if count == 1 { first = item }
    }
    if wrapper == .without {
      try results.forEachResult(note)
    } else {
      let array = try JSONB.build { builder in
        let container = builder.begin(.array)
        try results.forEachResult { item in
          note(item)
          item.withView { builder.append($0) }
          try builder.checkSize()
        }
        try builder.end(container)
      }
      if count > (wrapper == .conditional ? 1 : 0) { return try array.withView { try convert($0, context) } }
    }
    guard let first else { return nil }
    guard count == 1 else {
      var error = JSONPathFailure(.severalItems, "the path of \(subject) must return a single item").error
      if kind == .query { error.hint = "Use WITH WRAPPER to get an array of the items." }
      throw JSONPathFailure(error)
    }
    if kind == .value, let time = first.dateTime, !isJSON, !returning.type.hasDomains {
      return try parse(TextFormat.format(time.datum(), as: time.type, context), context)
    }
    return try first.withView { try convert($0, context) }
  }

  private var subject: String { column.map { "column \"\($0)\"" } ?? kind.rawValue.uppercased() }
  private var isJSON: Bool { returning.type == .json || returning.type == .jsonb }

  // MARK: - Conversion

  private func convert(exists: Bool, _ context: any FunctionContext) throws -> Datum {
    if returning.type == .bool { return try fit(.bool(exists), context) }
    if returning.type == .int4 { return try fit(.int(exists ? 1 : 0), context) }
    return try JSONB.bool(exists).withView { try convert(document: $0, context) }
  }

  private func convert(_ item: JSONBView, _ context: any FunctionContext) throws -> Datum {
    guard kind == .value else { return try convert(document: item, context) }
    switch item.kind {
    case .array, .object: throw JSONPathFailure(.scalarRequired, "the path of \(subject) must return a scalar item")
    case .null: return try fit(.null, context)
    case _ where isJSON && returning.type.definition == nil: return try parse(item.text, context)
    case .boolean where returning.type == .bool: return try fit(.bool(item.isTrue), context)
    case .boolean where !returning.type.hasDomains: return try parse(Array((item.isTrue ? "t" : "f").utf8), context)
    case .boolean: return try parse(item.text, context)
    case .number where returning.type == .numeric: return try fit(.numeric(item.number), context)
    case .number, .string:
      if let integer = TextFormat.plainInteger(item.payload, as: returning.type) {
        return try fit(.int(integer), context)
      }
      if returning.type == .date, let days = CanonicalText.date(item.payload) { return try fit(.int(days), context) }
      return try parse([UInt8](copying: item.payload), context)
    }
  }

  /// An array or a row is filled from the parts of a document, and any other type reads its text.
  private func convert(document: JSONBView, _ context: any FunctionContext) throws -> Datum {
    let type = returning.type
    if omitsQuotes || kind == .value {
      return try parse(document.kind == .string ? [UInt8](copying: document.payload) : document.text, context)
    }
    if type == .jsonb { return try fit(document.datum, context) }
    guard type.isRow || type.element != nil else { return try parse(document.text, context) }
    return try fit(converting { try JSONRecords.parts(of: JSONDocument(document.text), as: type, context) }, context)
  }

  private func parse(_ text: [UInt8], _ context: any FunctionContext) throws -> Datum {
    try fit(
      converting { try TextFormat.parse(text, as: returning.type, modifier: returning.modifier, context) }, context)
  }

  @inline(__always) private func fit(_ value: Datum, _ context: any FunctionContext) throws -> Datum {
    guard returning.modifier >= 0 || returning.type.definition != nil else { return value }
    do {
      return try returning.fit(value, context)
    } catch let error as SQLError where !error.isRaised && Self.misfits.contains(error.state) {
      throw JSONPathFailure(error)
    }
  }

  /// The errors of a modifier or a constraint. Any other one comes from the expression of a domain's check, and is not handled.
  private static let misfits: [SQLState] = [
    .checkViolation, .notNullViolation, .stringDataRightTruncation, .stringDataLengthMismatch, .numericValueOutOfRange,
    .datetimeFieldOverflow,
  ]

  /// Turns the errors of invalid input into failures.
  @inline(__always) private func converting(_ body: () throws -> Datum) throws -> Datum {
    do {
      return try body()
    } catch let error as SQLError where isInvalidInput(error) {
      throw JSONPathFailure(error)
    }
  }

  private func isInvalidInput(_ error: SQLError) -> Bool {
    guard !error.isInvalidValue else { return true }
    let type = returning.type.element ?? returning.type
    return error.state.code.hasPrefix("42") && error.state != .insufficientPrivilege
      && (type.isOID || type.isTextSearch || type == .jsonpath)
  }

  // MARK: - ON EMPTY and ON ERROR

  /// `body` returns nil if there is no item.
  @inline(__always) private func handlingErrors(
    _ context: any FunctionContext, _ defaults: Defaults, _ body: () throws -> Datum?
  ) throws -> Datum {
    do {
      if let value = try body() { return value }
    } catch let failure as JSONPathFailure {
      guard onError != .error else { throw failure.error }
      return try result(of: onError, on: "ERROR", default: firstDefault + defaultCount - 1, context, defaults)
    }
    guard onEmpty != .error else { throw JSONPathFailure(.noItem, "the path of \(subject) has found no item").error }
    return try result(of: onEmpty, on: "EMPTY", default: firstDefault, context, defaults)
  }

  /// Throws 42804 if the behavior's own value does not fit the type.
  private func result(
    of behavior: SQLJSON.Behavior, on condition: StaticString, default position: Int, _ context: any FunctionContext,
    _ defaults: Defaults
  ) throws -> Datum {
    do {
      switch behavior {
      case .null, .unknown: return try fit(.null, context)
      case .true, .false: return try convert(exists: behavior == .true, context)
      case .emptyArray, .emptyObject:
        let empty = try JSONB(text: Array((behavior == .emptyObject ? "{}" : "[]").utf8))
        return try empty.withView { try convert(document: $0, context) }
      case .default:
        return try defaultValue(at: position, context, defaults)
      case .error: preconditionFailure("the caller raises the error")
      }
    } catch let failure as JSONPathFailure {
      guard onError != .error else { throw failure.error }
      throw SQLError(
        .datatypeMismatch, "could not coerce ON \(condition) expression (\(behavior.rawValue)) to the RETURNING type",
        detail: failure.error.message)
    }
  }

  private func defaultValue(at position: Int, _ context: any FunctionContext, _ defaults: Defaults) throws -> Datum {
    let value: Datum
    do {
      value = try defaults(position)
    } catch let error as SQLError
      where [SQLState.invalidTextRepresentation, .checkViolation, .notNullViolation].contains(error.state)
    {
      throw JSONPathFailure(error)
    }
    if case .jsonb(let document) = value, returning.type != .jsonb {
      return try document.withView { try convert(document: $0, context) }
    }
    // As in PostgreSQL, a default that does not fit the modifier raises that error itself.
    let modifier = max(returning.modifier, returning.type.baseModifier)
    return try fit(TypeModifier.apply(modifier, to: value, of: returning.type, isExplicit: false), context)
  }
}
