/// A five-character error code. The names are those of PostgreSQL's manual, appendix A.
package struct SQLState: Hashable, Sendable {
  package let code: String

  package init(_ code: String) { self.code = code }

  package static let successfulCompletion = SQLState("00000")
  package static let warning = SQLState("01000")
  package static let privilegeNotRevoked = SQLState("01006")
  package static let privilegeNotGranted = SQLState("01007")
  package static let connectionFailure = SQLState("08006")
  package static let protocolViolation = SQLState("08P01")
  package static let triggeredActionException = SQLState("09000")
  package static let featureNotSupported = SQLState("0A000")
  package static let invalidGrantOperation = SQLState("0LP01")
  package static let cardinalityViolation = SQLState("21000")
  package static let dataException = SQLState("22000")
  package static let stringDataRightTruncation = SQLState("22001")
  package static let numericValueOutOfRange = SQLState("22003")
  package static let nullValueNotAllowed = SQLState("22004")
  package static let invalidDatetimeFormat = SQLState("22007")
  package static let datetimeFieldOverflow = SQLState("22008")
  package static let invalidTimeZoneDisplacement = SQLState("22009")
  package static let sequenceLimitExceeded = SQLState("2200H")
  package static let substringError = SQLState("22011")
  package static let divisionByZero = SQLState("22012")
  package static let invalidPrecedingOrFollowingSize = SQLState("22013")
  package static let invalidArgumentForNtile = SQLState("22014")
  package static let intervalFieldOverflow = SQLState("22015")
  package static let invalidArgumentForNthValue = SQLState("22016")
  package static let invalidRegularExpression = SQLState("2201B")
  package static let invalidArgumentForLogarithm = SQLState("2201E")
  package static let invalidArgumentForPower = SQLState("2201F")
  package static let invalidArgumentForWidthBucket = SQLState("2201G")
  package static let invalidRowCountInLimit = SQLState("2201W")
  package static let invalidRowCountInOffset = SQLState("2201X")
  package static let characterNotInRepertoire = SQLState("22021")
  package static let invalidParameterValue = SQLState("22023")
  package static let invalidEscapeSequence = SQLState("22025")
  package static let stringDataLengthMismatch = SQLState("22026")
  package static let arraySubscriptError = SQLState("2202E")
  package static let invalidTextRepresentation = SQLState("22P02")
  package static let invalidBinaryRepresentation = SQLState("22P03")
  package static let badCopyFileFormat = SQLState("22P04")
  package static let untranslatableCharacter = SQLState("22P05")
  package static let notNullViolation = SQLState("23502")
  package static let foreignKeyViolation = SQLState("23503")
  package static let uniqueViolation = SQLState("23505")
  package static let checkViolation = SQLState("23514")
  package static let exclusionViolation = SQLState("23P01")
  package static let activeTransaction = SQLState("25001")
  package static let readOnlyTransaction = SQLState("25006")
  package static let noActiveTransaction = SQLState("25P01")
  package static let inFailedTransaction = SQLState("25P02")
  package static let idleInTransactionSessionTimeout = SQLState("25P03")
  package static let transactionTimeout = SQLState("25P04")
  package static let invalidStatementName = SQLState("26000")
  package static let triggeredDataChangeViolation = SQLState("27000")
  package static let invalidAuthorization = SQLState("28000")
  package static let invalidPassword = SQLState("28P01")
  package static let dependentObjectsStillExist = SQLState("2BP01")
  package static let invalidCursorName = SQLState("34000")
  package static let triggerProtocolViolated = SQLState("39P01")
  package static let invalidSavepoint = SQLState("3B001")
  package static let invalidCatalogName = SQLState("3D000")
  package static let invalidSchemaName = SQLState("3F000")
  package static let serializationFailure = SQLState("40001")
  package static let statementCompletionUnknown = SQLState("40003")
  package static let deadlockDetected = SQLState("40P01")
  package static let insufficientPrivilege = SQLState("42501")
  package static let syntaxError = SQLState("42601")
  package static let invalidName = SQLState("42602")
  package static let invalidColumnDefinition = SQLState("42611")
  package static let duplicateColumn = SQLState("42701")
  package static let ambiguousColumn = SQLState("42702")
  package static let undefinedColumn = SQLState("42703")
  package static let undefinedObject = SQLState("42704")
  package static let duplicateObject = SQLState("42710")
  package static let duplicateAlias = SQLState("42712")
  package static let ambiguousFunction = SQLState("42725")
  package static let groupingError = SQLState("42803")
  package static let datatypeMismatch = SQLState("42804")
  package static let invalidForeignKey = SQLState("42830")
  package static let wrongObjectType = SQLState("42809")
  package static let cannotCoerce = SQLState("42846")
  package static let undefinedFunction = SQLState("42883")
  package static let generatedAlways = SQLState("428C9")
  package static let reservedName = SQLState("42939")
  package static let undefinedTable = SQLState("42P01")
  package static let undefinedParameter = SQLState("42P02")
  package static let duplicateCursor = SQLState("42P03")
  package static let duplicateDatabase = SQLState("42P04")
  package static let duplicatePreparedStatement = SQLState("42P05")
  package static let duplicateSchema = SQLState("42P06")
  package static let duplicateTable = SQLState("42P07")
  package static let ambiguousParameter = SQLState("42P08")
  package static let ambiguousAlias = SQLState("42P09")
  package static let invalidColumnReference = SQLState("42P10")
  package static let invalidTableDefinition = SQLState("42P16")
  package static let invalidObjectDefinition = SQLState("42P17")
  package static let indeterminateDatatype = SQLState("42P18")
  package static let invalidRecursion = SQLState("42P19")
  package static let windowingError = SQLState("42P20")
  package static let checkOptionViolation = SQLState("44000")
  package static let insufficientResources = SQLState("53000")
  package static let diskFull = SQLState("53100")
  package static let outOfMemory = SQLState("53200")
  package static let tooManyConnections = SQLState("53300")
  package static let configurationLimitExceeded = SQLState("53400")
  package static let programLimitExceeded = SQLState("54000")
  package static let statementTooComplex = SQLState("54001")
  package static let tooManyColumns = SQLState("54011")
  package static let objectNotInPrerequisiteState = SQLState("55000")
  package static let objectInUse = SQLState("55006")
  package static let cannotChangeParameter = SQLState("55P02")
  package static let lockNotAvailable = SQLState("55P03")
  package static let queryCanceled = SQLState("57014")
  package static let adminShutdown = SQLState("57P01")
  package static let cannotConnectNow = SQLState("57P03")
  package static let idleSessionTimeout = SQLState("57P05")
  package static let ioError = SQLState("58030")
  package static let snapshotTooOld = SQLState("72000")
  package static let internalError = SQLState("XX000")
  package static let dataCorrupted = SQLState("XX001")
}

/// An error or a notice, with the fields of PostgreSQL's ErrorResponse message. The message follows PostgreSQL's style: it
/// starts in lower case and has no final period, while the detail and the hint are sentences.
@usableFromInline package struct SQLError: Error, Sendable {
  package enum Severity: String, Sendable {
    case debug = "DEBUG"
    case log = "LOG"
    case info = "INFO"
    case notice = "NOTICE"
    case warning = "WARNING"
    case error = "ERROR"
    /// The connection is closed after the error.
    case fatal = "FATAL"
  }

  package var state: SQLState
  package var message: String
  package var detail: String?
  package var hint: String?
  package var severity = Severity.error
  /// Whether the error has interrupted a routine that may have written. It must then be neither ignored nor deferred, because
  /// the transaction could commit a part of the routine's work.
  package var requiresRollback = false
  /// For 53200: whether the session alone needs more than any role can get, so that a retry would fail too.
  package var exceedsWholeBudget = false
  /// The offset of the cause in the statement's text, in bytes from 0.
  package var location: Int?
  /// The same place in characters from 1, as clients expect it.
  package var position: Int?
  /// What was being processed, such as a line of COPY data.
  package var context: String?
  package var schema: String?
  package var table: String?
  package var column: String?
  package var constraint: String?
  package var dataType: String?
  /// The name of the corresponding function in PostgreSQL. It is set only where drivers depend on it.
  package var routine: String?
  /// The error of a lower layer, if this is its translation.
  package var underlyingError: (any Error)?

  package init(
    _ state: SQLState, _ message: String, detail: String? = nil, hint: String? = nil, at location: Int? = nil
  ) {
    self.state = state
    self.message = message
    self.detail = detail
    self.hint = hint
    self.location = location.flatMap { $0 < 0 ? nil : $0 }
  }

  /// Returns `error` if it is an `SQLError`, which all errors of this module are.
  package init(_ error: any Error) { self = error as? SQLError ?? SQLError(.internalError, "\(error)") }

  package static func unsupported(_ feature: String, hint: String? = nil, at location: Int? = nil) -> SQLError {
    SQLError(.featureNotSupported, "\(feature) is not supported", hint: hint, at: location)
  }

  package static func invalidText(_ type: SQLType, _ text: some Sequence<UInt8>) -> SQLError {
    SQLError(.invalidTextRepresentation, "invalid input syntax for type \(type.displayName): \"\(String(utf8: text))\"")
  }

  @usableFromInline package static func outOfRange(_ type: SQLType) -> SQLError {
    SQLError(
      type.category == .number ? .numericValueOutOfRange : .datetimeFieldOverflow, "\(type.rangeName) out of range")
  }

  package static let divisionByZero = SQLError(.divisionByZero, "division by zero")
  package static let tooComplex = SQLError(
    .statementTooComplex, "stack depth limit exceeded",
    hint: "Simplify the statement, or reduce the nesting of its values.")

  /// Returns the error with this location, unless it has one.
  package func located(at location: Int) -> SQLError {
    var error = self
    if error.location == nil, location >= 0 { error.location = location }
    return error
  }

  /// Appends a line to the context, unless deep recursion has already made that long.
  package func adding(context line: String) -> SQLError {
    guard context?.utf8.count ?? 0 < 16 << 10 else { return self }
    var error = self
    error.context = context.map { $0 + "\n" + line } ?? line
    return error
  }

  package func with(severity: Severity) -> SQLError {
    var error = self
    error.severity = severity
    return error
  }

  /// Converts the location to a position in `text`.
  package func positioned(in text: [UInt8]) -> SQLError {
    var error = self
    if let location { error.position = text.prefix(location).characterCount + 1 }
    error.location = nil
    return error
  }
}

/// The limits that keep one statement from exhausting a node.
@usableFromInline package enum SQLLimits {
  /// The number of rows that an operator produces at once. Only tests change it, before any SQL runs (Docs/Decisions/0292).
  nonisolated(unsafe) package static var batchRowsMax = 1_000
  /// The default of that number. The optimizer assumes it, so that plans do not depend on the size of batches.
  package static let plannedBatchRows = 1_000
  /// Bytes of a value in a table, and of all values of a row.
  package static let valueBytesMax = 64 << 20
  package static let rowBytesMax = 256 << 20
  /// Bytes of a computed value, a parameter or a field of COPY. The text of the largest `bytea` fits.
  package static let textBytesMax = 129 << 20
  /// Bytes of a message, a line of COPY, or a row of a result.
  package static let messageBytesMax = 272 << 20
  /// Bytes of the text of one query, which may contain several statements. Its long string constants do not count.
  package static let queryBytesMax = 4 << 20
  /// Bytes of memory for an array, a record or a JSON document, whose parts have an overhead.
  private static let treeBytesMax = 2 << 30
  /// A smaller value is built without asking for memory first.
  private static let unreservedBytesMax = 1 << 20
  /// A step on a value up to this size counts as one unit of work (`WorkCounter`).
  @inlinable package static var smallValueBytes: Int { 256 }
  /// Bytes of a string in a typed vector. Copies of such small values need no accounting, and larger ones are shared as `Datum`s.
  @inlinable package static var typedValueBytesMax: Int { smallValueBytes }
  /// The fewest rows that repay the preparation of a typed vector or a kernel. Only tests change it, like `batchRowsMax`.
  nonisolated(unsafe) package static var kernelRowsMin = 16
  /// Bytes of a table from which on the optimizer does not expect it in the cache. Only tests change it, like `batchRowsMax`.
  nonisolated(unsafe) package static var largeTableBytes = 32 << 20
  /// Levels of nesting in a statement or a value.
  package static let depthMax = 1_000
  /// Levels of an expression or a common table after binding, together with those of the queries that it uses.
  package static let heightMax = 5_000
  /// Tables, subqueries and common table expressions in one statement.
  package static let relationsMax = 1_000
  /// Nodes of one expression, after constructs such as BETWEEN have been expanded.
  package static let expressionSizeMax = 1_000_000
  static let arrayElementsMax = 1_000_000
  package static let columnsMax = 1_600
  package static let parametersMax = 65_535
  /// The stack that a session needs for the deepest statement, even in an instrumented build. See `StackGuard`.
  package static let stackBytes = 128 << 20

  /// Checks the size of a string that is being built, and reserves its memory. Throws 54000 or 53200.
  package static func checkLength(_ bytes: Int) throws {
    guard bytes > unreservedBytesMax else { return }
    try checkLimit(ofLength: bytes)
    try MemoryAccount.current?.reserveTransient(bytes)
  }

  /// Like `checkLength`, for a string whose memory is already reserved.
  package static func checkLimit(ofLength bytes: Int) throws {
    guard bytes > textBytesMax else { return }
    throw SQLError(
      .programLimitExceeded, "requested length too large", detail: "A string has at most \(textBytesMax) bytes.")
  }

  /// Like `checkLength`, for the memory of a value of any type.
  package static func checkMemory(_ bytes: Int) throws {
    guard bytes > unreservedBytesMax else { return }
    guard bytes <= treeBytesMax else {
      throw SQLError(
        .programLimitExceeded, "value is too large", detail: "A value can take at most \(treeBytesMax) bytes of memory."
      )
    }
    try MemoryAccount.current?.reserveTransient(bytes)
  }

  package static func checkArrayLength(_ count: Int) throws {
    guard count > arrayElementsMax else { return }
    throw SQLError(.programLimitExceeded, "array size exceeds the maximum allowed (\(arrayElementsMax))")
  }
}

extension SQLError {
  package static func invalidParameter(_ message: String) -> SQLError { SQLError(.invalidParameterValue, message) }

  /// The `routine` of an error that RAISE has made. Its code is the author's choice, and says nothing about the node.
  package static let raiseRoutine = "exec_stmt_raise"
  package var isRaised: Bool { routine == Self.raiseRoutine }

  package var isDataException: Bool { state.code.hasPrefix("22") }
}
