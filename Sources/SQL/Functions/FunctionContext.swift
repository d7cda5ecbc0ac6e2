import FSSQLTypes

/// All that a function can use apart from its arguments: the settings, the clock, memory, and the check for interruptions.
///
/// It gives no access to rows or locks. Only the lookups of names and of the cluster version in `TypeContext` can send a
/// request to the node.
package protocol FunctionContext: TypeContext {
  /// The letters of the database on which the session is working.
  var letters: Letters { get }
  /// The start of the client's statement, and the current time, in microseconds since 2000.
  var statementTime: Int64 { get }
  var clockTime: Int64 { get }
  /// The session's share of the node's memory for statements.
  var memory: MemoryAccount { get }
  /// The implementation of regular expressions for the code that is running.
  var patternVersion: PatternVersion { get }
  var regularExpressions: RegularExpressionCache { get }
  var parsedArguments: ParsedArguments { get }

  /// Throws 23502 or 23514 if a value violates the constraints of a domain, not counting those of its underlying type.
  func check(_ value: Datum, against domain: UserType) throws

  /// Runs `body` with this `patternVersion`, which also applies to the statements of the routines that it calls.
  func withPatternVersion(_ version: PatternVersion, _ body: () throws -> Void) rethrows

  /// Takes the locks that earlier statements of a routine have left pending. Throws the error of such a statement.
  func awaitLocks() throws
  /// Precedes an effect of a function, after which the statement cannot be planned again. Throws if the plan is out of date.
  func beginEffect() throws

  func random() -> UInt64
  /// Throws 57014 or 57P01 if the statement has to stop. It counts as work, so it may switch threads (`WorkCounter`).
  func checkInterrupt() throws
  /// Like `checkInterrupt`, for loops whose steps are short. Most calls check nothing.
  func checkInterruptOccasionally() throws
}

extension FunctionContext {
  /// Reads a text as a value of a column, where nil stands for null. Returns the error if the type, its modifier or a domain rejects the
  /// text. Any other error is thrown, such as a cancellation or a division by zero in a domain's check.
  package func input(_ text: [UInt8]?, as type: SQLType, modifier: Int32) throws -> Result<Datum, SQLError> {
    var value = Datum.null
    do {
      if let text { value = try TextFormat.parse(text, as: type, modifier: modifier, self) }
      value = try TypeModifier.apply(modifier, to: value, of: type, isExplicit: false)
    } catch let error as SQLError where error.rejectsInput { return .failure(error) }
    do { return .success(try conform(value, to: type)) } catch let error as SQLError
      where ["23502", "23514", "22001", "22003", "22026"].contains(error.state.code)
    {
      return .failure(error)
    }
  }

  /// Makes a value that has the representation of a type into a value of that type, which may be null. Applies the modifiers and
  /// constraints of all domains in the type, from the inside out. Throws 23502 or 23514.
  package func conform(_ value: Datum, to type: SQLType) throws -> Datum {
    guard type.hasDomains, let definition = type.definition else { return value }
    try StackGuard.check()
    try checkInterruptOccasionally()
    if let underlying = type.underlying {
      let fitted = try TypeModifier.apply(
        underlying.modifier, to: conform(value, to: underlying.type), of: underlying.type, isExplicit: false)
      try check(fitted, against: definition)
      return fitted
    }
    guard !value.isNull else { return value }
    if let subtype = type.rangeSubtype {
      return .ranges(try value.ranges.mappingBounds(as: type) { try conform($0, to: subtype) })
    }
    if let fields = type.fields {
      let values = try value.record.values(for: fields)
      return .record(try Record(fitting: fields) { try conform(values[$0], to: fields[$0].type) })
    }
    var array = value.array
    var bytes = 0
    for position in array.elements.indices {
      array.elements[position] = try conform(array.elements[position], to: SQLType(definition))
      bytes += array.elements[position].byteCount
      try SQLLimits.checkMemory(bytes)
    }
    return .array(array)
  }

}

extension SQLError {
  /// Whether an input function has found its text invalid. Those of `regclass` and `tsquery`, among others, use the class 42.
  fileprivate var rejectsInput: Bool {
    isDataException || ["3F", "42"].contains(state.code.prefix(2)) && state != .insufficientPrivilege
  }
}
